import HoldfastCore
import HoldfastGuardCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions
import Testing

@testable import HoldfastNode

/// Tests a host's proposer with responses that are late, lost or meant for an earlier incarnation.
@Suite("Proposals")
struct ProposalTests {
    private let spec = JobSpec(command: ["/bin/true"], start: .onDemand)
    private let a = name("a")
    private let b = name("b")
    private let c = name("c")

    /// Returns a key whose primary is `host` (P7).
    private func primaryKey(_ host: HostName) -> Key {
        (0..<100).lazy.map { key("k\($0)") }.first { key in
            host
                == TestCluster.names.max {
                    (StableHash.of(key.text, $0.text), $0) < (StableHash.of(key.text, $1.text), $1)
                }
        } ?? key("none")
    }

    private func proposals(_ recorder: MessageRecorder, from host: HostName) -> [(
        Accepted, KeyRecord
    )] {
        recorder.messages.compactMap { sent in
            guard sent.from == host, case .accept(_, _, let accepted, _) = sent.message,
                let record = try? KeyRecord(bytes: accepted.value)
            else { return nil }
            return (accepted, record)
        }
    }

    private func attempts(_ recorder: MessageRecorder, from host: HostName) -> [UInt64] {
        recorder.messages.compactMap { sent in
            guard sent.from == host else { return nil }
            switch sent.message {
            case .prepare(let attempt, _, _), .accept(let attempt, _, _, _): return attempt
            default: return nil
            }
        }
    }

    /// Returns the highest counter that the primary may use for the first forwarded change of
    /// `key`.
    private func forwardedCounterLimit(_ recorder: MessageRecorder, _ key: Key) -> UInt64? {
        recorder.messages.lazy.compactMap { sent -> UInt64? in
            guard case .forward(_, key, _, let limits) = sent.message else { return nil }
            return limits.through
        }.first
    }

    @Test("P2: Responses to an earlier incarnation of the agent are ignored")
    func ignoresResponsesToEarlierIncarnation() throws {
        var cluster = TestCluster()
        let recorder = MessageRecorder()
        cluster.shouldDeliver = recorder.deliveringAll
        cluster.start()
        cluster.run(for: .seconds(2))
        cluster.shouldDeliver = recorder.isolating(self.a)
        let keys = (0..<40).map { key("late\($0)") }
        for key in keys { _ = cluster.submit(.change(key, .declare(self.spec)), at: self.a) }
        cluster.run(for: .seconds(3))
        let earlier = Set(self.attempts(recorder, from: self.a)).sorted()
        #expect(earlier.count > 40)
        cluster.crashAgent(self.a)
        cluster.start(self.a)
        cluster.run(for: .milliseconds(50))
        let requests = keys.map { cluster.submit(.change($0, .declare(self.spec)), at: self.a) }
        for _ in 0..<80 {
            for attempt in earlier {
                // The restarted host does not vote yet (D4), so a majority needs both others.
                for response in [
                    PeerMessage.promise(attempt: attempt, accepted: nil),
                    .accepted(attempt: attempt),
                ] {
                    for voter in [self.b, self.c] {
                        cluster.inject(response, from: voter, to: self.a)
                    }
                }
            }
            cluster.run(for: .milliseconds(20))
        }
        #expect(requests.allSatisfy { cluster.responses[$0] == nil })
        #expect(keys.allSatisfy { cluster.cachedRecord($0, on: self.a) == nil })
    }

    @Test("P7 °: A primary proposes a forwarded change only within the given counter range")
    func primaryRespectsCounterRange() throws {
        var cluster = try TestCluster.serving()
        let recorder = MessageRecorder()
        cluster.shouldDeliver = recorder.isolating(self.a)
        let key = self.primaryKey(self.a)
        _ = cluster.submit(.change(key, .declare(self.spec)), at: self.a)
        cluster.run(for: .milliseconds(20))
        // A ballot is in flight, so a change that is forwarded now must wait for a later one.
        let nonce = Nonce(high: 1, low: 1)
        let above = cluster.baseCounter + 40
        let through = cluster.baseCounter + 60
        cluster.inject(
            .forward(
                attempt: 5, key, .run(self.spec, request: nonce),
                ForwardLimits(above: above, through: through)),
            from: self.b, to: self.a)
        cluster.run(for: .milliseconds(5))
        for attempt in self.attempts(recorder, from: self.a) {
            cluster.inject(.promise(attempt: attempt, accepted: nil), from: self.b, to: self.a)
        }
        cluster.run(for: .milliseconds(20))
        let first = try #require(self.proposals(recorder, from: self.a).first)
        #expect(first.0.ballot.counter <= above)
        for (accepted, record) in self.proposals(recorder, from: self.a)
        where record.lastRequest == nonce {
            #expect(accepted.ballot.counter > above && accepted.ballot.counter <= through)
        }
    }

    @Test(
        "P7 °: A change taken back from the primary is proposed above the primary's counter range")
    func reclaimedChangeUsesHigherCounter() throws {
        var cluster = try TestCluster.serving()
        let recorder = MessageRecorder()
        cluster.shouldDeliver = recorder.isolating(self.a)
        let key = self.primaryKey(self.b)
        _ = cluster.submit(.change(key, .run(self.spec)), at: self.a)
        cluster.run(for: .milliseconds(20))
        let winner = Ballot(counter: cluster.baseCounter + 5, incarnation: 1)
        for attempt in Set(self.attempts(recorder, from: self.a)).sorted() {
            for voter in [self.b, self.c] {
                cluster.inject(.nack(attempt: attempt, promised: winner), from: voter, to: self.a)
            }
        }
        cluster.run(for: .milliseconds(100))
        let through = try #require(self.forwardedCounterLimit(recorder, key))
        // A second change starts a ballot while the first is with the primary. Its promise arrives
        // after the first change was taken back.
        _ = cluster.submit(.change(key, .declare(self.spec)), at: self.a)
        cluster.run(for: .milliseconds(20))
        cluster.loseForwardedChange(recorder, of: self.a, at: self.b)
        cluster.run(for: .milliseconds(20))
        let attempt = try #require(self.attempts(recorder, from: self.a).last)
        cluster.inject(.promise(attempt: attempt, accepted: nil), from: self.b, to: self.a)
        cluster.run(for: .milliseconds(20))
        for (accepted, record) in self.proposals(recorder, from: self.a)
        where record.job?.isTransient == true {
            #expect(accepted.ballot.counter > through)
        }
        #expect(!self.proposals(recorder, from: self.a).isEmpty)
    }

    @Test("P7: A change taken back from the primary does not wait behind ballots that are too low")
    func reclaimedChangeIsNotStarved() throws {
        var cluster = try TestCluster.serving()
        let recorder = MessageRecorder()
        cluster.shouldDeliver = recorder.isolating(self.a)
        let key = self.primaryKey(self.b)
        _ = cluster.submit(.change(key, .run(self.spec)), at: self.a)
        cluster.run(for: .milliseconds(20))
        let first = try #require(self.attempts(recorder, from: self.a).last)
        for voter in [self.b, self.c] {
            let winner = Ballot(counter: cluster.baseCounter + 5, incarnation: 1)
            cluster.inject(.nack(attempt: first, promised: winner), from: voter, to: self.a)
        }
        cluster.run(for: .milliseconds(100))
        // One change is in flight when the first is taken back, and another is queued behind it.
        _ = cluster.submit(.change(key, .declare(self.spec)), at: self.a)
        cluster.run(for: .milliseconds(20))
        cluster.loseForwardedChange(recorder, of: self.a, at: self.b)
        cluster.run(for: .milliseconds(20))
        let second = try #require(self.attempts(recorder, from: self.a).last)
        try #require(second != first)
        cluster.inject(.promise(attempt: second, accepted: nil), from: self.b, to: self.a)
        cluster.run(for: .milliseconds(10))
        _ = cluster.submit(.change(key, .start), at: self.a)
        cluster.inject(.accepted(attempt: second), from: self.b, to: self.a)
        cluster.run(for: .milliseconds(10))
        let through = try #require(self.forwardedCounterLimit(recorder, key))
        let next = recorder.messages.compactMap { sent -> Ballot? in
            switch sent.message {
            case .prepare(let attempt, .key(key), let ballot) where attempt > second: ballot
            case .accept(let attempt, .key(key), let proposal, _) where attempt > second:
                proposal.ballot
            default: nil
            }
        }
        #expect(try #require(next.first).counter > through)
    }

    @Test("P9 °: A change that may have been proposed is not forwarded to another proposer")
    func proposedChangeIsNotForwarded() throws {
        var cluster = try TestCluster.serving()
        let recorder = MessageRecorder()
        cluster.shouldDeliver = recorder.isolating(self.a)
        let key = self.primaryKey(self.b)
        _ = cluster.submit(.change(key, .run(self.spec)), at: self.a)
        cluster.run(for: .milliseconds(20))
        let attempt = try #require(self.attempts(recorder, from: self.a).last)
        cluster.inject(.promise(attempt: attempt, accepted: nil), from: self.b, to: self.a)
        cluster.run(for: .milliseconds(20))
        #expect(!self.proposals(recorder, from: self.a).isEmpty)
        let winner = Ballot(counter: cluster.baseCounter + 9, incarnation: 1)
        for voter in [self.b, self.c] {
            cluster.inject(.nack(attempt: attempt, promised: winner), from: voter, to: self.a)
        }
        cluster.run(for: .seconds(1))
        let isForwarded = recorder.messages.contains { sent in
            if case .forward(_, key, _, _) = sent.message { true } else { false }
        }
        #expect(!isForwarded)
    }

    @Test("P9: A primary's refusal is not reported while an earlier proposal can still be chosen")
    func refusalOfProposedStep() throws {
        var cluster = try TestCluster.serving()
        let key = self.primaryKey(self.b)
        _ = cluster.submit(.change(key, .declare(self.spec)), at: self.a)
        cluster.run(for: .milliseconds(100))
        let recorder = MessageRecorder()
        cluster.shouldDeliver = recorder.isolating(self.a)
        let step = DeploymentStep(1, .stage(.delete, .init()))
        let request = cluster.submit(.change(key, .deploy(step)), at: self.a)
        cluster.run(for: .milliseconds(20))
        let winner = Ballot(counter: cluster.baseCounter + 9, incarnation: 1)
        for case .accept(let attempt, .key(key), _, _) in recorder.messages.map(\.message) {
            for voter in [self.b, self.c] {
                cluster.inject(.nack(attempt: attempt, promised: winner), from: voter, to: self.a)
            }
        }
        cluster.run(for: .milliseconds(100))
        try #require(self.forwardedCounterLimit(recorder, key) != nil)
        for case .forward(let attempt, key, _, _) in recorder.messages.map(\.message) {
            cluster.inject(
                .forwardResponse(attempt: attempt, .refused(.locked, nil)), from: self.b, to: self.a
            )
        }
        cluster.run(for: .milliseconds(10))
        #expect(cluster.responses[request] == nil)
    }

    // Regression test for seed 19544. A rejected change had been proposed on top of another record,
    // and that proposal was chosen later.
    @Test("P9: A change that was already proposed is rejected only after a write-back")
    func rejectionRequiresWriteBack() throws {
        var cluster = try TestCluster.serving()
        let recorder = MessageRecorder()
        cluster.shouldDeliver = recorder.isolating(self.a)
        let (key, register) = (key("gone"), RegisterID.key(key("gone")))
        let request = cluster.submit(.change(key, .remove), at: self.a)
        cluster.run(for: .milliseconds(5))
        // Host a has promised a higher ballot to another proposer, so only b can accept this
        // proposal.
        let low = Ballot(counter: cluster.baseCounter + 1, incarnation: 0)
        let high = Ballot(counter: cluster.baseCounter + 9, incarnation: 1)
        cluster.inject(.prepare(attempt: 1, register, high), from: self.c, to: self.a)
        cluster.run(for: .milliseconds(5))
        var record = KeyRecord()
        record.job = JobDefinition(
            spec: self.spec, generation: 1, isWanted: true, isTransient: false)
        let declared = Accepted(ballot: low, value: record.bytes)
        let first = try #require(self.attempts(recorder, from: self.a).last)
        cluster.inject(.promise(attempt: first, accepted: declared), from: self.b, to: self.a)
        cluster.run(for: .milliseconds(5))
        #expect(self.proposals(recorder, from: self.a).last?.1.job == nil)
        cluster.inject(.nack(attempt: first, promised: high), from: self.c, to: self.a)
        cluster.run(for: .milliseconds(100))

        let second = try #require(self.attempts(recorder, from: self.a).last)
        try #require(second != first)
        cluster.inject(.promise(attempt: second, accepted: nil), from: self.c, to: self.a)
        cluster.run(for: .milliseconds(20))
        #expect(cluster.responses[request] == nil)
        cluster.inject(.accepted(attempt: second), from: self.c, to: self.a)
        cluster.run(for: .milliseconds(20))
        #expect(cluster.responses[request] == .refused(.unknownKey, KeyRecord()))
    }

    @Test("A change that is queued while another one times out is not lost")
    func changeQueuedDuringTimeoutIsKept() throws {
        var cluster = try TestCluster.serving()
        cluster.shouldDeliver = { _, _, _ in false }
        let register = RegisterID.session(of: self.a)
        let nonce = Nonce(high: 3, low: 3)
        var node = try #require(cluster.hosts[self.a]?.node)
        node.value.session = LocalSession(
            settings: node.value.settings, acceptor: node.value.membership.acceptor, after: 0,
            phase: .releasing(1, nonce), guardLink: node.value.session.guardLink)
        node.value.submit(.identity, to: register, for: .background, within: .seconds(60))
        node.value.submit(
            .session(.close(epoch: 1, nonce: nonce, .byHolder)), to: register,
            for: .releaseSession(1, nonce), within: .seconds(1))
        cluster.hosts[self.a]?.node = node
        cluster.run(for: .seconds(10))
        // After each timeout, the host proposes the release again.
        let isQueued = cluster.run(
            until: { [a] in
                $0.hosts[a]?.node?.value.proposals.isQueued(.releaseSession(1, nonce), at: register)
                    ?? false
            }, within: .seconds(1))
        #expect(isQueued)
        #expect(cluster.hosts[self.a]?.node?.value.session.phase == .releasing(1, nonce))
    }

    @Test(
        "P7: A voter that restarts with a ceiling above all counters accepts writes again",
        arguments: [1, 9])
    func restartedVoterCatchesUp(delay: Int) throws {
        var cluster = try TestCluster.serving()
        let job = key("often")
        let a = self.a
        let c = self.c
        cluster.latency = { from, to in
            from == c || to == c ? .milliseconds(delay) : .milliseconds(1)
        }
        for index in 0..<5 {
            let spec = JobSpec(command: ["/bin/\(index)"], start: .onDemand)
            _ = cluster.perform(.change(job, .declare(spec)), at: a)
        }
        cluster.crashAgent(c)
        cluster.start(c)
        cluster.run(for: .seconds(1))
        for index in 0..<5 {
            let spec = JobSpec(command: ["/sbin/\(index)"], start: .onDemand)
            _ = cluster.perform(.change(job, .declare(spec)), at: a)
            cluster.run(for: .milliseconds(100))
        }
        let register = RegisterID.key(job)
        #expect(
            cluster.hosts[c]?.disk.registers[register] == cluster.hosts[a]?.disk.registers[register]
        )
    }

    @Test("P7: Proposals make progress on a slow network")
    func progressesOnSlowNetwork() {
        var cluster = TestCluster()
        cluster.latency = { _, _ in .milliseconds(250) }
        cluster.start()
        let isUp = cluster.run(
            until: { cluster in TestCluster.names.allSatisfy(cluster.isServing) },
            within: .seconds(30))
        #expect(isUp)
        let response = cluster.perform(.change(key("slow"), .declare(self.spec)), at: self.a)
        #expect(response != nil && response != .noQuorum && response != .unknown)
    }

    @Test("Requests that were lost without a quorum are retried when the quorum returns")
    func retriesWhenQuorumReturns() throws {
        var cluster = try TestCluster.serving()
        let isPartitioned = SharedFlag()
        let a = self.a
        cluster.shouldDeliver = { _, from, to in !isPartitioned.isSet || (from != a && to != a) }
        isPartitioned.isSet = true
        cluster.run(for: .milliseconds(900))
        let id = cluster.submit(.change(key("k"), .declare(self.spec)), at: self.a)
        cluster.run(for: .milliseconds(3300))
        #expect(cluster.responses[id] == nil)
        isPartitioned.isSet = false
        // The next heartbeats, up to a second later, show that the quorum is back.
        let isDone = cluster.run(
            until: { $0.responses[id] != nil }, within: .milliseconds(1300))
        #expect(isDone)
        guard case .changed? = cluster.responses[id] else {
            Issue.record("\(String(describing: cluster.responses[id]))")
            return
        }
    }

    @Test("P13: A host halts when a read or a promise reports a second value at a known ballot")
    func haltsOnTwoValuesAtOneBallot() throws {
        for isRead in [true, false] {
            var cluster = try TestCluster.serving()
            let job = key("two")
            _ = cluster.perform(.change(job, .declare(self.spec)), at: self.b)
            cluster.run(for: .milliseconds(100))
            let recorder = MessageRecorder()
            cluster.shouldDeliver = recorder.isolating(self.a)
            _ = cluster.submit(isRead ? .read(job) : .change(job, .stop), at: self.a)
            cluster.run(for: .milliseconds(2))
            var other = try #require(cluster.hosts[self.a]?.disk.registers[.key(job)])
            other.value = KeyRecord().bytes
            for sent in recorder.messages where sent.from == self.a {
                switch sent.message {
                case .read(let attempt, .key(job)):
                    cluster.inject(
                        .readResponse(attempt: attempt, accepted: other), from: self.b, to: self.a)
                case .prepare(let attempt, .key(job), _):
                    cluster.inject(
                        .promise(attempt: attempt, accepted: other), from: self.b, to: self.a)
                default: break
                }
            }
            cluster.run(for: .milliseconds(5))
            #expect(Set(cluster.failures) == [.twoValuesAtOneBallot(.key(job), other.ballot)])
        }
    }
}
