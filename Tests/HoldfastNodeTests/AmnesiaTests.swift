import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import Testing

@testable import HoldfastNode

/// D4: who may have forgotten what it said says nothing until the others have said otherwise.
@Suite("A disk that may have forgotten")
struct AmnesiaTests {
    private let a = name("a")
    private let b = name("b")
    private let c = name("c")

    private static let spec = JobSpec(
        command: ["/bin/true"], restart: RestartPolicy(delay: .zero, maximumDelay: .zero))

    private func vote(_ cluster: Cluster, _ host: HostName) -> NodeStatus.Vote? {
        cluster.hosts[host]?.node?.status(at: cluster.moment).vote
    }

    /// What a host said that only a voter may say.
    private func votes(_ recorder: Recorder, of host: HostName) -> [PeerMessage] {
        recorder.messages.filter { $0.from == host }.map(\.message).filter {
            switch $0 {
            case .promise, .accepted, .nack, .report, .heartbeatAcknowledged, .heartbeatRefused,
                .probeAnswered, .wouldCloseAnswer:
                true
            default: false
            }
        }
    }

    @Test("a host of one asks nobody and votes at once")
    func alone() {
        var cluster = Cluster(size: 1)
        cluster.start()
        cluster.run(for: .milliseconds(10))
        #expect(self.vote(cluster, self.a) == .voting)
    }

    @Test("a starting voter votes after one round trip to a quorum")
    func oneRoundTrip() throws {
        var cluster = try Cluster.serving()
        cluster.crashAgent(self.a)
        let recorder = Recorder()
        cluster.passes = recorder.passing
        cluster.start(self.a)
        let begin = cluster.now
        let isVoting = cluster.run(
            until: { self.vote($0, self.a) == .voting }, within: .seconds(1))
        #expect(isVoting)
        #expect(cluster.now - begin == 2_000_000)
        let questions = recorder.messages.filter {
            if case .recall = $0.message { $0.from == self.a } else { false }
        }
        #expect(questions.map(\.to) == [self.b, self.c])
    }

    @Test("until the others have answered it neither promises, accepts, reports nor acknowledges")
    func silent() throws {
        var cluster = try Cluster.serving()
        cluster.crashAgent(self.a)
        let recorder = Recorder()
        cluster.passes = { envelope, from, to in
            if case .recalled = envelope.message { return false }
            return recorder.passing(envelope, from, to)
        }
        cluster.start(self.a)
        let answer = cluster.answer(.change(key("k"), .declare(Self.spec)), at: self.b)
        guard case .chosen = answer else {
            Issue.record("two voters are a quorum: \(String(describing: answer))")
            return
        }
        cluster.run(for: .seconds(10))
        #expect(self.vote(cluster, self.a) == .asking(answers: 0, need: 1))
        #expect(self.votes(recorder, of: self.a) == [])
        #expect(cluster.hosts[self.a]?.disk.registers[.key(key("k"))] == nil)
        // It heard the heartbeats all the same: once it votes, it takes nobody for gone.
        cluster.passes = recorder.passing
        let isVoting = cluster.run(
            until: { self.vote($0, self.a) == .voting }, within: .seconds(2))
        #expect(isVoting)
        cluster.run(for: .seconds(8))
        #expect(!cluster.events.contains { $0.event.kind == .hostGone })
        #expect(!self.votes(recorder, of: self.a).isEmpty)
    }

    @Test("answers about another directory of the same name let nobody vote")
    func aboutAnother() throws {
        var cluster = try Cluster.serving()
        cluster.crashAgent(self.a)
        let recorder = Recorder()
        cluster.passes = { envelope, from, to in
            if case .recalled = envelope.message { return false }
            return recorder.passing(envelope, from, to)
        }
        cluster.start(self.a)
        cluster.run(for: .milliseconds(500))
        let attempts = recorder.messages.compactMap { said -> UInt64? in
            guard said.from == self.a, case .recall(let attempt) = said.message else { return nil }
            return attempt
        }
        let attempt = try #require(attempts.last)
        let disks = cluster.hosts.mapValues(\.disk.acceptor)
        let configuration = try #require(cluster.hosts[self.a]?.node?.configuration)
        for (receiver, votes) in [(disks[self.b], false), (disks[self.a], true)] {
            for other in [self.b, self.c] {
                let envelope = Envelope(
                    cluster: configuration.cluster, version: configuration.version,
                    acceptor: try #require(disks[other]), seen: 0, receiver: receiver,
                    message: .recalled(attempt: attempt))
                cluster.deliver(.received(envelope, from: other), to: self.a, after: .zero)
            }
            cluster.run(for: .milliseconds(10))
            #expect((self.vote(cluster, self.a) == .voting) == votes)
        }
    }

    @Test("one answer of two is enough, after the other has been asked three times")
    func oneDown() throws {
        var cluster = try Cluster.serving()
        cluster.crashMachine(self.c)
        cluster.crashAgent(self.a)
        cluster.start(self.a)
        let begin = cluster.now
        let isVoting = cluster.run(
            until: { self.vote($0, self.a) == .voting }, within: .seconds(2))
        #expect(isVoting)
        #expect(cluster.now - begin == 350_000_000)
    }

    @Test("a restart of all hosts at once, each as silent as the others, ends with all voting")
    func everybody() throws {
        var cluster = try Cluster.serving()
        for host in Cluster.names { cluster.crashMachine(host) }
        for host in Cluster.names { cluster.hosts[host]?.guardProcess = TestGuard() }
        cluster.start()
        cluster.run(for: .milliseconds(20))
        #expect(Cluster.names.allSatisfy { self.vote(cluster, $0) == .voting })
    }

    @Test("a disk that steps back is found out by the first who saw more, and never votes again")
    func forgets() throws {
        var cluster = try Cluster.serving()
        let before = try #require(cluster.hosts[self.a]?.disk)
        _ = cluster.answer(.change(key("k"), .declare(Self.spec)), at: self.b)
        cluster.run(for: .seconds(2))
        let now = try #require(cluster.hosts[self.a]?.disk)
        #expect(now.operation > before.operation)
        cluster.crashAgent(self.a)
        cluster.hosts[self.a]?.disk = before
        let recorder = Recorder()
        cluster.passes = recorder.passing
        cluster.start(self.a)
        cluster.run(for: .seconds(10))
        let amnesia = Amnesia(seen: now.operation, held: before.operation)
        #expect(self.vote(cluster, self.a) == .amnesic(amnesia))
        #expect(cluster.hosts[self.a]?.disk.amnesia == amnesia)
        #expect(self.votes(recorder, of: self.a) == [])
        let said = cluster.events.filter { $0.event.kind == .amnesic }
        #expect(said.map(\.host) == [self.a])
        #expect(said.first?.event.text == amnesia.text)
        // Its job and its session go on: two other voters are a quorum.
        #expect(cluster.isServing(self.a))

        // The others forget what they saw of it; it does not forget that it forgot.
        for host in Cluster.names {
            cluster.crashAgent(host)
            cluster.hosts[host]?.disk.heard = [:]
        }
        cluster.start()
        cluster.run(for: .seconds(5))
        #expect(self.vote(cluster, self.a) == .amnesic(amnesia))
        #expect(self.votes(recorder, of: self.a) == [])
    }

    @Test("D4: what is written at the start makes up for nothing that was lost")
    func writesAtStart() throws {
        var cluster = try Cluster.serving()
        _ = cluster.answer(.change(key("k"), .declare(Self.spec)), at: self.b)
        cluster.run(for: .seconds(2))
        let now = try #require(cluster.hosts[self.a]?.disk)
        cluster.crashAgent(self.a)
        // The newest batch is gone, and the first that is written is the machine's name.
        cluster.hosts[self.a]?.disk.operation = now.operation - 1
        cluster.machine = MachineImage(boot: Identifier128(high: 1, low: 2), generation: 5)
        cluster.start(self.a)
        cluster.run(for: .seconds(10))
        #expect(cluster.hosts[self.a]?.disk.machine == cluster.machine)
        #expect(
            self.vote(cluster, self.a)
                == .amnesic(Amnesia(seen: now.operation, held: now.operation - 1)))
    }

    @Test("D4: nothing is named that was written before the others have answered")
    func namedBeforeVoting() {
        var cluster = Cluster(apart: [self.a, self.b])
        let named = Named()
        // It joins the cluster, and its questions are lost.
        cluster.passes = { [a = self.a] envelope, from, _ in
            if from == a { named.operations.append(envelope.operation) }
            if case .recall = envelope.message { return from != a }
            return true
        }
        cluster.start()
        _ = cluster.answer(.found(name: "test"), at: self.b)
        cluster.join(self.a, through: self.b)
        cluster.run(for: .seconds(3))
        #expect(cluster.hosts[self.a]?.disk.configuration != nil)
        #expect(cluster.hosts[self.a]?.disk.operation ?? 0 > 0)
        #expect(named.operations.count > 10)
        #expect(named.operations.allSatisfy { $0 == 0 })
    }

    private final class Named {
        var operations: [UInt64] = []
    }

    @Test("D4: what a life wrote that never voted makes up for nothing that was lost before")
    func unvotedLife() throws {
        var cluster = try Cluster.serving()
        _ = cluster.answer(.change(key("k"), .declare(Self.spec)), at: self.b)
        cluster.run(for: .seconds(2))
        let now = try #require(cluster.hosts[self.a]?.disk)
        cluster.crashAgent(self.a)
        cluster.hosts[self.a]?.disk.operation = now.operation - 1
        // Nobody answers it in this life, which writes the machine's name and ends.
        cluster.machine = MachineImage(boot: Identifier128(high: 1, low: 2), generation: 5)
        cluster.passes = { _, from, to in from != self.a && to != self.a }
        cluster.start(self.a)
        cluster.run(for: .seconds(1))
        #expect(cluster.hosts[self.a]?.disk.operation == now.operation)
        cluster.crashAgent(self.a)
        cluster.passes = { _, _, _ in true }
        cluster.start(self.a)
        cluster.run(for: .seconds(10))
        #expect(
            self.vote(cluster, self.a)
                == .amnesic(Amnesia(seen: now.operation, held: now.operation - 1)))
    }

    @Test("who has forgotten answers nobody's question: its memory of others may be gone too")
    func worthless() throws {
        var cluster = try Cluster.serving()
        let before = try #require(cluster.hosts[self.a]?.disk)
        _ = cluster.answer(.change(key("k"), .declare(Self.spec)), at: self.b)
        cluster.run(for: .seconds(2))
        cluster.crashAgent(self.a)
        cluster.hosts[self.a]?.disk = before
        cluster.start(self.a)
        cluster.run(for: .seconds(1))
        cluster.crashMachine(self.c)
        cluster.crashAgent(self.b)
        cluster.start(self.b)
        cluster.run(for: .seconds(5))
        #expect(self.vote(cluster, self.b) == .asking(answers: 0, need: 1))
    }

    @Test("a voter that is shown more than its disk holds falls silent at once, in the midst of it")
    func laterOn() throws {
        var cluster = try Cluster.serving()
        let held = try #require(cluster.hosts[self.a]?.disk.operation)
        let configuration = try #require(cluster.hosts[self.a]?.node?.configuration)
        let envelope = Envelope(
            cluster: configuration.cluster, version: configuration.version,
            acceptor: try #require(cluster.hosts[self.b]?.disk.acceptor), operation: 1,
            seen: held + 1, message: .digest([]))
        cluster.deliver(.received(envelope, from: self.b), to: self.a, after: .zero)
        cluster.run(for: .milliseconds(10))
        #expect(
            self.vote(cluster, self.a) == .amnesic(Amnesia(seen: held + 1, held: held)))
        let recorder = Recorder()
        cluster.passes = recorder.passing
        cluster.run(for: .seconds(5))
        #expect(self.votes(recorder, of: self.a) == [])
    }

    @Test("what leaves early names only what is durable: a crash then is no amnesia")
    func earlyReply() throws {
        var cluster = try Cluster.serving()
        let recorder = EnvelopeRecorder()
        cluster.passes = recorder.passing
        // From here on nothing that a is asked to write becomes durable before it dies.
        cluster.diskDelay = .seconds(60)
        let held = try #require(cluster.hosts[self.a]?.disk.operation)
        _ = cluster.ask(.change(key("k"), .declare(Self.spec)), at: self.b)
        cluster.run(for: .seconds(1))
        let node = try #require(cluster.hosts[self.a]?.node)
        #expect(node.acceptor.newestWrite > held)
        let said = recorder.envelopes.filter { $0.from == self.a }
        #expect(said.count > 3)
        #expect(said.allSatisfy { $0.envelope.operation <= held })
        cluster.crashAgent(self.a)
        cluster.diskDelay = .milliseconds(1)
        cluster.start(self.a)
        cluster.run(for: .seconds(1))
        #expect(self.vote(cluster, self.a) == .voting)
    }

    @Test("what was seen of others reaches the disk with other writes, once a second at most")
    func notes() {
        let (own, other) = (Identifier128(high: 1, low: 1), Identifier128(high: 1, low: 2))
        let voters = [
            ClusterConfiguration.Voter(host: self.a, acceptor: own),
            ClusterConfiguration.Voter(host: self.b, acceptor: other),
        ]
        func moment(_ milliseconds: Int64) -> Moment {
            let time = milliseconds * 1_000_000
            return Moment(boot: time, monotonic: time, raw: time)
        }
        var memory = PeerMemory(restoring: [other: 5])
        #expect(memory.takeNotes(of: voters, at: moment(0)) == [])
        memory.heard(4, of: other)
        #expect(memory.takeNotes(of: voters, at: moment(1)) == [])
        memory.heard(8, of: other)
        #expect(memory.takeNotes(of: voters, at: moment(2)) == [.heard(other, operation: 8)])
        memory.heard(9, of: other)
        #expect(memory.takeNotes(of: voters, at: moment(1001)) == [])
        #expect(memory.seen(of: other) == 9)
        #expect(memory.takeNotes(of: voters, at: moment(1002)) == [.heard(other, operation: 9)])
    }

    @Test("what was seen of others is on disk after a second of writes")
    func notesOnDisk() throws {
        var cluster = try Cluster.serving()
        for _ in 0..<3 {
            _ = cluster.answer(.change(key("k"), .declare(Self.spec)), at: self.b)
            _ = cluster.answer(.change(key("k"), .remove), at: self.b)
            cluster.run(for: .seconds(2))
        }
        for host in Cluster.names {
            let heard = cluster.hosts[host]?.disk.heard ?? [:]
            for other in Cluster.names where other != host {
                let disk = try #require(cluster.hosts[other]?.disk)
                let found = try #require(heard[disk.acceptor])
                #expect(found > disk.operation / 2 && found <= disk.operation)
            }
        }
    }
}

/// What hosts said, with its envelope.
private final class EnvelopeRecorder {
    private(set) var envelopes: [(from: HostName, envelope: Envelope)] = []

    var passing: (Envelope, HostName, HostName) -> Bool {
        { envelope, from, _ in
            self.envelopes.append((from, envelope))
            return true
        }
    }
}
