import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import MemoryGuard
import Testing

@testable import HoldfastNode

/// Tests that a voter does not vote until its peers confirm that its disk has lost no writes (D4).
@Suite("Detection of disk rollback (amnesia)")
struct AmnesiaTests {
    private let a = name("a")
    private let b = name("b")
    private let c = name("c")

    private static let spec = JobSpec(
        command: ["/bin/true"], restart: RestartPolicy(delay: .zero, maximumDelay: .zero))

    private func voteStatus(_ cluster: TestCluster, _ host: HostName) -> NodeStatus.VotingState? {
        cluster.hosts[host]?.node?.value.status(at: cluster.currentTime).votingState
    }

    /// Returns the recorded messages from `host` that only a voter may send.
    private func voterMessages(_ recorder: MessageRecorder, of host: HostName) -> [PeerMessage] {
        recorder.messages.filter { $0.from == host }.map(\.message).filter {
            switch $0 {
            case .promise, .accepted, .nack, .readResponse, .heartbeatAcknowledged,
                .heartbeatRefused,
                .probeResponse, .preCloseResponse:
                true
            default: false
            }
        }
    }

    @Test("The only host of a cluster votes immediately")
    func soleVoterVotesImmediately() {
        var cluster = TestCluster(size: 1)
        cluster.start()
        cluster.run(for: .milliseconds(10))
        #expect(self.voteStatus(cluster, self.a) == .voting)
    }

    @Test("A restarted voter votes after one round trip to a quorum")
    func votesAfterOneRoundTrip() throws {
        var cluster = try TestCluster.serving()
        cluster.crashAgent(self.a)
        let recorder = MessageRecorder()
        cluster.shouldDeliver = recorder.deliveringAll
        cluster.start(self.a)
        let startTime = cluster.nowNanoseconds
        let isVoting = cluster.run(
            until: { self.voteStatus($0, self.a) == .voting }, within: .seconds(1))
        #expect(isVoting)
        #expect(cluster.nowNanoseconds - startTime == 2_000_000)
        let requests = recorder.messages.filter {
            if case .watermarkRequest = $0.message { $0.from == self.a } else { false }
        }
        #expect(requests.map(\.to) == [self.b, self.c])
    }

    @Test("A restarted voter sends no votes until its peers report their watermarks")
    func silentUntilPeersRespond() throws {
        var cluster = try TestCluster.serving()
        cluster.crashAgent(self.a)
        let recorder = MessageRecorder()
        cluster.shouldDeliver = { envelope, from, to in
            if case .watermarkResponse = envelope.message { return false }
            return recorder.deliveringAll(envelope, from, to)
        }
        cluster.start(self.a)
        let response = cluster.perform(.change(key("k"), .declare(Self.spec)), at: self.b)
        guard case .changed = response else {
            Issue.record("two voters are a quorum: \(String(describing: response))")
            return
        }
        cluster.run(for: .seconds(10))
        #expect(self.voteStatus(cluster, self.a) == .verifying(responses: 0, required: 1))
        #expect(self.voterMessages(recorder, of: self.a) == [])
        #expect(cluster.hosts[self.a]?.disk.registers[.key(key("k"))] == nil)
        // The voter recorded heartbeats while it was silent, so it expires no session once it
        // votes.
        cluster.shouldDeliver = recorder.deliveringAll
        let isVoting = cluster.run(
            until: { self.voteStatus($0, self.a) == .voting }, within: .seconds(2))
        #expect(isVoting)
        cluster.run(for: .seconds(8))
        #expect(!cluster.events.contains { $0.event.kind == .hostDown })
        #expect(!self.voterMessages(recorder, of: self.a).isEmpty)
    }

    @Test("Watermark responses for another data directory do not let a host vote")
    func ignoresWatermarksForOtherDirectory() throws {
        var cluster = try TestCluster.serving()
        cluster.crashAgent(self.a)
        let recorder = MessageRecorder()
        cluster.shouldDeliver = { envelope, from, to in
            if case .watermarkResponse = envelope.message { return false }
            return recorder.deliveringAll(envelope, from, to)
        }
        cluster.start(self.a)
        cluster.run(for: .milliseconds(500))
        let attempts = recorder.messages.compactMap { sent -> UInt64? in
            guard sent.from == self.a, case .watermarkRequest(let attempt) = sent.message else {
                return nil
            }
            return attempt
        }
        let attempt = try #require(attempts.last)
        let disks = cluster.hosts.mapValues(\.disk.acceptor)
        let configuration = try unwrap(cluster.hosts[self.a]?.node?.value.configuration)
        for (receiver, shouldVote) in [(disks[self.b], false), (disks[self.a], true)] {
            for other in [self.b, self.c] {
                let envelope = Envelope(
                    cluster: configuration.cluster, version: configuration.version,
                    acceptor: try #require(disks[other]), receiverWatermark: 0, receiver: receiver,
                    messages: [.watermarkResponse(attempt: attempt)])
                cluster.deliver(.received(envelope, from: other), to: self.a, after: .zero)
            }
            cluster.run(for: .milliseconds(10))
            #expect((self.voteStatus(cluster, self.a) == .voting) == shouldVote)
        }
    }

    @Test(
        "One response of two suffices after three requests to the other peer, or under the same guard",
        arguments: [(true, Int64(350_000_000)), (false, 2_000_000)])
    func votesWithOnePeerDown(hasRebooted: Bool, nanoseconds: Int64) throws {
        var cluster = try TestCluster.serving()
        cluster.crashMachine(self.c)
        if hasRebooted { cluster.crashMachine(self.a) } else { cluster.crashAgent(self.a) }
        cluster.start(self.a)
        let startTime = cluster.nowNanoseconds
        let isVoting = cluster.run(
            until: { self.voteStatus($0, self.a) == .voting }, within: .seconds(2))
        #expect(isVoting)
        #expect(cluster.nowNanoseconds - startTime == nanoseconds)
    }

    @Test("All hosts vote again after they restart at the same time")
    func allVoteAfterSimultaneousRestart() throws {
        var cluster = try TestCluster.serving()
        for host in TestCluster.names { cluster.crashMachine(host) }
        for host in TestCluster.names { cluster.hosts[host]?.guardProcess = MemoryGuard() }
        cluster.start()
        cluster.run(for: .milliseconds(20))
        #expect(TestCluster.names.allSatisfy { self.voteStatus(cluster, $0) == .voting })
    }

    @Test("A voter whose disk was rolled back is detected and never votes again")
    func rollbackSilencesVoterPermanently() throws {
        var cluster = try TestCluster.serving()
        let before = try #require(cluster.hosts[self.a]?.disk)
        _ = cluster.perform(.change(key("k"), .declare(Self.spec)), at: self.b)
        cluster.run(for: .seconds(2))
        let current = try #require(cluster.hosts[self.a]?.disk)
        #expect(current.commitNumber > before.commitNumber)
        cluster.crashAgent(self.a)
        cluster.hosts[self.a]?.disk = before
        let recorder = MessageRecorder()
        cluster.shouldDeliver = recorder.deliveringAll
        cluster.start(self.a)
        cluster.run(for: .seconds(10))
        let amnesia = Amnesia(
            peerWatermark: current.commitNumber, storedCommitNumber: before.commitNumber)
        #expect(self.voteStatus(cluster, self.a) == .amnesic(amnesia))
        #expect(cluster.hosts[self.a]?.disk.amnesia == amnesia)
        #expect(self.voterMessages(recorder, of: self.a) == [])
        let amnesiaEvents = cluster.events.filter { $0.event.kind == .amnesic }
        #expect(amnesiaEvents.map(\.host) == [self.a])
        #expect(amnesiaEvents.first?.event.text == amnesia.text)
        // The host keeps its job and its session, because the other two voters form a quorum.
        #expect(cluster.isServing(self.a))

        // The host stays amnesic even after all peers have lost their watermarks.
        for host in TestCluster.names {
            cluster.crashAgent(host)
            cluster.hosts[host]?.disk.peerWatermarks = [:]
        }
        cluster.start()
        cluster.run(for: .seconds(5))
        #expect(self.voteStatus(cluster, self.a) == .amnesic(amnesia))
        #expect(self.voterMessages(recorder, of: self.a) == [])
    }

    @Test("D4: Writes at startup do not mask a rollback")
    func startupWritesDoNotMaskRollback() throws {
        var cluster = try TestCluster.serving()
        _ = cluster.perform(.change(key("k"), .declare(Self.spec)), at: self.b)
        cluster.run(for: .seconds(2))
        let current = try #require(cluster.hosts[self.a]?.disk)
        cluster.crashAgent(self.a)
        // The last commit is lost. The first new commit records the machine's identity.
        cluster.hosts[self.a]?.disk.commitNumber = current.commitNumber - 1
        cluster.vmGeneration = VMGeneration(bootID: Identifier128(high: 1, low: 2), generation: 5)
        cluster.start(self.a)
        cluster.run(for: .seconds(10))
        #expect(cluster.hosts[self.a]?.disk.vmGeneration == cluster.vmGeneration)
        #expect(
            self.voteStatus(cluster, self.a)
                == .amnesic(
                    Amnesia(
                        peerWatermark: current.commitNumber,
                        storedCommitNumber: current.commitNumber - 1)))
    }

    @Test("D4: A host advertises no commit number until its peers have responded")
    func advertisesNoCommitBeforeVoting() {
        var cluster = TestCluster(standalone: [self.a, self.b])
        let advertised = CommitNumberLog()
        // Host a joins the cluster, but its watermark requests are dropped.
        cluster.shouldDeliver = { [a = self.a] envelope, from, _ in
            if from == a { advertised.commitNumbers.append(envelope.commitNumber) }
            if case .watermarkRequest = envelope.message { return from != a }
            return true
        }
        cluster.start()
        _ = cluster.perform(.createCluster(name: "test"), at: self.b)
        cluster.join(self.a, through: self.b)
        cluster.run(for: .seconds(3))
        #expect(cluster.hosts[self.a]?.disk.configuration != nil)
        #expect(cluster.hosts[self.a]?.disk.commitNumber ?? 0 > 0)
        #expect(advertised.commitNumbers.count > 10)
        #expect(advertised.commitNumbers.allSatisfy { $0 == 0 })
    }

    private final class CommitNumberLog {
        var commitNumbers: [UInt64] = []
    }

    @Test("D4: Writes by an incarnation that never voted do not mask a rollback")
    func nonVotingWritesDoNotMaskRollback() throws {
        var cluster = try TestCluster.serving()
        _ = cluster.perform(.change(key("k"), .declare(Self.spec)), at: self.b)
        cluster.run(for: .seconds(2))
        let current = try #require(cluster.hosts[self.a]?.disk)
        cluster.crashAgent(self.a)
        cluster.hosts[self.a]?.disk.commitNumber = current.commitNumber - 1
        // This incarnation gets no responses. It records the machine's identity and then crashes.
        cluster.vmGeneration = VMGeneration(bootID: Identifier128(high: 1, low: 2), generation: 5)
        cluster.shouldDeliver = { _, from, to in from != self.a && to != self.a }
        cluster.start(self.a)
        cluster.run(for: .seconds(1))
        #expect(cluster.hosts[self.a]?.disk.commitNumber == current.commitNumber)
        cluster.crashAgent(self.a)
        cluster.shouldDeliver = { _, _, _ in true }
        cluster.start(self.a)
        cluster.run(for: .seconds(10))
        #expect(
            self.voteStatus(cluster, self.a)
                == .amnesic(
                    Amnesia(
                        peerWatermark: current.commitNumber,
                        storedCommitNumber: current.commitNumber - 1)))
    }

    @Test("An amnesic voter reports no watermarks, because it may have lost them too")
    func amnesicVoterReportsNoWatermarks() throws {
        var cluster = try TestCluster.serving()
        let before = try #require(cluster.hosts[self.a]?.disk)
        _ = cluster.perform(.change(key("k"), .declare(Self.spec)), at: self.b)
        cluster.run(for: .seconds(2))
        cluster.crashAgent(self.a)
        cluster.hosts[self.a]?.disk = before
        cluster.start(self.a)
        cluster.run(for: .seconds(1))
        cluster.crashMachine(self.c)
        cluster.crashAgent(self.b)
        cluster.start(self.b)
        cluster.run(for: .seconds(5))
        #expect(self.voteStatus(cluster, self.b) == .verifying(responses: 0, required: 1))
    }

    @Test("A running voter stops voting when a peer has seen a commit that its disk lacks")
    func runningVoterDetectsRollback() throws {
        var cluster = try TestCluster.serving()
        let commitNumber = try #require(cluster.hosts[self.a]?.disk.commitNumber)
        let configuration = try unwrap(cluster.hosts[self.a]?.node?.value.configuration)
        let envelope = Envelope(
            cluster: configuration.cluster, version: configuration.version,
            acceptor: try #require(cluster.hosts[self.b]?.disk.acceptor), commitNumber: 1,
            receiverWatermark: commitNumber + 1, messages: [.digest([])])
        cluster.deliver(.received(envelope, from: self.b), to: self.a, after: .zero)
        cluster.run(for: .milliseconds(10))
        #expect(
            self.voteStatus(cluster, self.a)
                == .amnesic(
                    Amnesia(peerWatermark: commitNumber + 1, storedCommitNumber: commitNumber)))
        let recorder = MessageRecorder()
        cluster.shouldDeliver = recorder.deliveringAll
        cluster.run(for: .seconds(5))
        #expect(self.voterMessages(recorder, of: self.a) == [])
    }

    @Test("Messages advertise only durable commits, so a crash is not mistaken for amnesia")
    func advertisesOnlyDurableCommits() throws {
        var cluster = try TestCluster.serving()
        let recorder = EnvelopeRecorder()
        cluster.shouldDeliver = recorder.deliveringAll
        // From here on, no write of host a becomes durable before it crashes.
        cluster.diskDelay = .seconds(60)
        let commitNumber = try #require(cluster.hosts[self.a]?.disk.commitNumber)
        _ = cluster.submit(.change(key("k"), .declare(Self.spec)), at: self.b)
        cluster.run(for: .seconds(1))
        let node = try #require(cluster.hosts[self.a]?.node)
        #expect(node.value.acceptor.newestWrite > commitNumber)
        let sent = recorder.envelopes.filter { $0.from == self.a }
        #expect(sent.count > 3)
        #expect(sent.allSatisfy { $0.envelope.commitNumber <= commitNumber })
        cluster.crashAgent(self.a)
        cluster.diskDelay = .milliseconds(1)
        cluster.start(self.a)
        cluster.run(for: .seconds(1))
        #expect(self.voteStatus(cluster, self.a) == .voting)
    }

    @Test("Peer watermarks are persisted with other writes, at most once per second")
    func watermarkWritesAreRateLimited() {
        let (local, other) = (Identifier128(high: 1, low: 1), Identifier128(high: 1, low: 2))
        let voters = [
            ClusterConfiguration.Voter(host: self.a, acceptor: local),
            ClusterConfiguration.Voter(host: self.b, acceptor: other),
        ]
        func moment(_ milliseconds: Int64) -> ClockReading {
            let time = milliseconds * 1_000_000
            return ClockReading(boot: time, monotonic: time, raw: time)
        }
        var watermarks = PeerCommitWatermarks(restoring: [other: 5])
        #expect(watermarks.popWrites(of: voters, at: moment(0)) == [])
        watermarks.record(4, of: other)
        #expect(watermarks.popWrites(of: voters, at: moment(1)) == [])
        watermarks.record(8, of: other)
        #expect(
            watermarks.popWrites(of: voters, at: moment(2)) == [
                .peerWatermark(other, commitNumber: 8)
            ])
        watermarks.record(9, of: other)
        #expect(watermarks.popWrites(of: voters, at: moment(1001)) == [])
        #expect(watermarks.watermark(of: other) == 9)
        #expect(
            watermarks.popWrites(of: voters, at: moment(1002)) == [
                .peerWatermark(other, commitNumber: 9)
            ])
    }

    @Test("Peer watermarks are on disk after a second of writes")
    func watermarksArePersisted() throws {
        var cluster = try TestCluster.serving()
        for _ in 0..<3 {
            _ = cluster.perform(.change(key("k"), .declare(Self.spec)), at: self.b)
            _ = cluster.perform(.change(key("k"), .remove), at: self.b)
            cluster.run(for: .seconds(2))
        }
        for host in TestCluster.names {
            let watermarks = cluster.hosts[host]?.disk.peerWatermarks ?? [:]
            for other in TestCluster.names where other != host {
                let disk = try #require(cluster.hosts[other]?.disk)
                let watermark = try #require(watermarks[disk.acceptor])
                #expect(watermark > disk.commitNumber / 2 && watermark <= disk.commitNumber)
            }
        }
    }
}

/// Records the envelope and the sender of every message in a `TestCluster`.
private final class EnvelopeRecorder {
    private(set) var envelopes: [(from: HostName, envelope: Envelope)] = []

    var deliveringAll: (Envelope, HostName, HostName) -> Bool {
        { envelope, from, _ in
            self.envelopes.append((from, envelope))
            return true
        }
    }
}
