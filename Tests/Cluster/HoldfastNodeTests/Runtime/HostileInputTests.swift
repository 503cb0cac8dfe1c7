import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions
import TestSupport
import Testing

@testable import HoldfastNode

/// Checks that no input makes a node crash or report a broken rule.
///
/// A stopping assertion crashes the test process, and `TestCluster` fails on a reported violation.
/// The peers lie, so the cluster itself may lose data or stop making progress.
@Suite("Hostile input to a node")
struct HostileInputTests {
    @Test("No decodable peer message, request or disk rollback triggers an assertion")
    func arbitraryInput() throws {
        let cluster = try TestCluster.joined(NodeFuzzer.hosts) { $0.tombstoneThreshold = 1 }
        var forgedCount = 0
        for seed in 1...UInt64(ReleaseGate.isRunning ? 120 : 6) {
            var fuzzer = NodeFuzzer(cluster, seed: seed)
            for _ in 0..<100 { fuzzer.step() }
            forgedCount += fuzzer.forgedCount
        }
        #expect(forgedCount > 1500)
    }

    @Test("P1: A response from a non-voter does not count toward a quorum")
    func nonVoterResponse() throws {
        var cluster = try TestCluster.joined(NodeFuzzer.hosts)
        let (voter, nonVoter) = (NodeFuzzer.hosts[0], NodeFuzzer.hosts[3])
        try #require(cluster.voterNames(at: voter) == "abc")
        let recorder = MessageRecorder()
        cluster.shouldDeliver = recorder.isolating(voter)
        let id = cluster.submit(.read(key("job")), at: voter)
        cluster.run(for: .milliseconds(5))
        let attempts = recorder.messages.compactMap { sent -> UInt64? in
            if case .read(let attempt, .key(key("job"))) = sent.message { attempt } else { nil }
        }
        let response = PeerMessage.readResponse(
            attempt: try #require(attempts.first), accepted: nil)
        cluster.inject(response, from: nonVoter, to: voter)
        cluster.run(for: .milliseconds(5))
        #expect(cluster.responses[id] == nil)
        cluster.inject(response, from: NodeFuzzer.hosts[1], to: voter)
        cluster.run(for: .milliseconds(5))
        #expect(cluster.responses[id] == .chosen(nil))
    }

    @Test("P5, M6: A proposal under a ballot that no proposer uses is ignored")
    func unusableBallots() throws {
        var cluster = try TestCluster.serving()
        let (voter, register) = (TestCluster.names[0], RegisterID.key(key("new")))
        for ballot in [
            Ballot(counter: 0, incarnation: 1), Ballot(counter: Limits.counter, incarnation: 1),
            Ballot(counter: cluster.baseCounter, incarnation: .max),
        ] {
            let proposal = Accepted(ballot: ballot, value: KeyRecord().bytes)
            cluster.inject(
                .accept(attempt: 1, register, proposal, promiseNext: true),
                from: TestCluster.names[1], to: voter)
        }
        cluster.run(for: .milliseconds(10))
        #expect(cluster.hosts[voter]?.disk.registers[register] == nil)
    }

    @Test("P1: A configuration that lists a host twice is rejected")
    func duplicateVoter() {
        var configuration = EncodingSamples.configuration
        configuration.voters = [configuration.voters[0], configuration.voters[0]]
        #expect(throws: WireFormatError.self) {
            try ClusterConfiguration(bytes: configuration.bytes)
        }
    }
}

/// Runs a cluster while it forges messages, makes requests, and restarts hosts from old disks.
///
/// Most forgeries are corrupted copies of real traffic, so they carry the IDs of pending requests.
private struct NodeFuzzer {
    static let hosts = ["a", "b", "c", "d"].map(name)
    private static let keys = ["job", "other"].map(key)

    private var cluster: TestCluster
    private let original: TestCluster
    private var random: SeededRandom
    private var recorder = MessageRecorder()
    private(set) var forgedCount = 0

    init(_ cluster: TestCluster, seed: UInt64) {
        self.cluster = cluster
        self.original = cluster
        self.random = SeededRandom(seed: seed)
        self.cluster.hasLyingPeers = true
    }

    mutating func step() {
        let host = self.random.choose(Self.hosts)
        if self.cluster.hosts[host]?.node == nil || self.isOne(in: 60) { self.restart(host) }
        _ = self.cluster.submit(self.request(), at: host)
        if self.isOne(in: 10) { self.cluster.exit(Self.keys[0], on: host, code: 1) }
        self.recorder = MessageRecorder()
        self.cluster.shouldDeliver =
            self.isOne(in: 4) ? self.recorder.isolating(host) : self.recorder.deliveringAll
        self.run(for: self.isOne(in: 20) ? .seconds(3) : .milliseconds(self.random.next() % 4 + 1))
        for sent in self.recorder.messages.suffix(6) {
            let sender = self.isOne(in: 4) ? self.random.choose(Self.hosts) : sent.from
            self.forge(sent.message, isCorrupted: true, from: sender, to: sent.to)
        }
        let message = self.message(to: host)
        let sender = self.random.choose(Self.hosts)
        for receiver in self.isOne(in: 2) ? Self.hosts : [host] {
            self.forge(message, isCorrupted: self.isOne(in: 3), from: sender, to: receiver)
        }
    }

    private mutating func isOne(in count: UInt64) -> Bool { self.random.next() % count == 0 }

    /// Runs for `duration`, or for a limited number of steps if the hosts are very busy.
    private mutating func run(for duration: Duration) {
        var steps = 0
        _ = self.cluster.run(
            until: { _ in
                steps += 1
                return steps > 100
            }, within: duration)
    }

    private mutating func restart(_ host: HostName) {
        self.cluster.crashAgent(host)
        if self.isOne(in: 4), let disk = self.original.hosts[host]?.disk {
            self.cluster.hosts[host]?.disk = disk
        }
        self.cluster.start(host)
    }

    private mutating func forge(
        _ message: PeerMessage, isCorrupted: Bool, from sender: HostName, to receiver: HostName
    ) {
        let bytes = Envelope(
            cluster: nil, version: 0, acceptor: EncodingSamples.nonce, messages: [message]
        ).bytes
        for _ in 0..<8 {
            let frame = isCorrupted ? bytes.mutated(using: &self.random) : bytes
            guard let forged = try? Envelope(bytes: frame).messages[0],
                !isCorrupted || forged != message
            else { continue }
            var cluster: ClusterID?
            if case .configuration(let configuration) = forged { cluster = configuration.cluster }
            self.cluster.inject(forged, from: sender, to: receiver, cluster: cluster)
            self.forgedCount += 1
            return
        }
    }

    /// Returns a message that no correct host would send to `host`.
    private mutating func message(to host: HostName) -> PeerMessage {
        let target = self.random.choose(Self.keys)
        let base = self.cluster.baseCounter
        let attempt = self.random.next()
        let (register, value) = self.row(of: target)
        let ballot = Ballot(
            counter: self.isOne(in: 20)
                ? Limits.counter - self.random.next() % 4
                : self.random.choose([0, base, base + 1, base + self.random.next() % 3000]),
            incarnation: self.random.choose([0, attempt, .max]))
        let accepted = Accepted(ballot: ballot, value: value)
        switch self.random.next() % 25 {
        case 0..<2: return .prepare(attempt: attempt, register, ballot)
        case 2..<7: return .accept(attempt: attempt, register, accepted, promiseNext: true)
        case 7: return .acceptChosen(attempt: attempt, register, accepted)
        case 8..<10: return .chosen(register, accepted)
        case 10..<14:
            let change = self.random.choose(EncodingSamples.changes)
            return .forward(
                attempt: attempt, target, change, ForwardLimits(above: 0, through: Limits.counter))
        case 14..<16:
            let change = self.random.choose(EncodingSamples.entryChanges)
            return .forwardEntry(
                attempt: attempt, EntryID(key: target), change,
                ForwardLimits(above: 0, through: Limits.counter))
        case 16: return .configuration(self.configuration(after: host))
        default: return self.random.choose(EncodingSamples.messages)
        }
    }

    private mutating func row(of key: Key) -> (RegisterID, [UInt8]) {
        switch self.random.next() % 5 {
        case 0:
            let record = self.random.choose(EncodingSamples.sessionRecords)
            return (.session(of: self.random.choose(Self.hosts)), record.bytes)
        case 1:
            let record = self.random.choose(EncodingSamples.entryRecords)
            return (EntryID(key: key).register, record.bytes)
        default: return (.key(key), self.random.choose(EncodingSamples.keyRecords).bytes)
        }
    }

    /// Returns an arbitrary successor of the configuration of `host`, or a recovery from it.
    private mutating func configuration(after host: HostName) -> ClusterConfiguration {
        let current =
            self.cluster.hosts[host]?.node?.value.configuration ?? EncodingSamples.configuration
        let all = Self.hosts.compactMap { host in
            self.cluster.hosts[host].map {
                ClusterConfiguration.Voter(host: host, acceptor: $0.disk.acceptor)
            }
        }
        let some = all.filter { _ in !self.isOne(in: 3) }
        guard self.isOne(in: 2) else { return current.next(voters: some, desiredVoterCount: 3) }
        var recovered = current.recovered(
            by: self.random.choose(all), without: some, nonce: self.random.nextIdentifier(),
            base: self.random.choose([0, 1 << 50, Limits.counter]), time: EncodingSamples.time)
        if self.isOne(in: 3) { recovered.version = self.random.next() % (current.version + 1) }
        return recovered
    }

    private mutating func request() -> NodeRequest {
        let (target, host) = (self.random.choose(Self.keys), self.random.choose(Self.hosts))
        let (entry, now) = (EntryID(key: target), self.cluster.currentTime.wall)
        var scheduled = EncodingSamples.plain
        scheduled.schedule = JobSchedule(.every(.seconds(1), anchor: WallTime(milliseconds: 0)))
        let put = EntryPut(
            value: [1], condition: .any, fence: self.random.choose([nil, 1, .max]), at: now)
        guard self.isOne(in: 8) else {
            let change: RequestedJobChange = self.random.choose([
                .declare(EncodingSamples.plain), .declare(scheduled), .run(EncodingSamples.plain),
                .remove, .start, .stop, .restart, .schedule(.runNow(at: nil)), .schedule(.resume),
                .schedule(.pause(for: .seconds(1), note: "")), .schedule(.acknowledge(again: true)),
            ])
            return self.random.choose([
                .change(target, change), .change(target, change), .read(target),
                .changeEntry(entry, .put(put), within: nil), .readEntry(entry, within: .zero),
                .changeEntry(entry, .delete(EntryDeletion(at: now)), within: nil),
            ])
        }
        let others = Self.hosts.filter { $0 != host }
        return self.random.choose([
            .listUnlearned(RegisterID(bucket: ".tasks", key: "q/")),
            .listKeys, .syncAll, .syncClock, .backup(1, after: nil), .rebalance(isDryRun: false),
            .setVoters(1, [host]), .setVoters(3, others), .setVoters(3, []), .remove(host),
            .setReplacementDelay(.seconds(1)), .drain(host, HostRecord.Drain(until: nil)),
            .recover(lost: others, above: .max), .recover(lost: [host]), .restore([], nil),
            .rekey(EncodingSamples.nonce), .createCluster(name: "again"),
        ])
    }
}
