import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import Testing

@testable import HoldfastNode

/// Tests the key-value store on the node state machines of three hosts.
@Suite("Key-value entries")
struct EntryTests {
    private let a = name("a")
    private let b = name("b")
    private let entry = EntryID(key: key("leader"))
    private static let time = WallTime(milliseconds: 0)

    private func putRequest(
        _ value: String, _ condition: EntryCondition = .absent,
        _ bindings: EntryLifetimeBindings = EntryLifetimeBindings()
    ) -> NodeRequest {
        .changeEntry(
            self.entry,
            .put(
                EntryPut(
                    value: Array(value.utf8), bindings: bindings, condition: condition,
                    at: Self.time)), within: nil)
    }

    private func value(_ response: NodeResponse?) -> String? {
        guard case .entry(let record, _)? = response else { return nil }
        return record?.value.map { String(decoding: $0, as: UTF8.self) }
    }

    private func get(_ cluster: inout TestCluster, at host: HostName) -> String? {
        self.value(cluster.perform(.readEntry(self.entry, within: nil), at: host))
    }

    @Test("P1, P7: One of many concurrent puts wins, and every client gets the winning value")
    func concurrentPutsHaveOneWinner() throws {
        var cluster = try TestCluster.serving()
        let ids = TestCluster.names.flatMap { host in
            (0..<4).map { cluster.submit(self.putRequest("\(host)\($0)"), at: host) }
        }
        cluster.run(for: .seconds(8))
        let responses = ids.map { cluster.responses[$0] }
        let winners = responses.filter {
            if case .entry(_, nil)? = $0 { true } else { false }
        }
        #expect(winners.count == 1)
        let winningValue = try #require(self.value(winners[0]))
        for response in responses { #expect(self.value(response) == winningValue) }
        for host in TestCluster.names { #expect(self.get(&cluster, at: host) == winningValue) }
    }

    @Test("P9: Exactly one compare-and-swap on the same token wins, and no outcome is unknown")
    func concurrentSwapsHaveOneWinner() throws {
        var cluster = try TestCluster.serving()
        guard case .entry(let first?, nil)? = cluster.perform(self.putRequest("0"), at: self.a)
        else {
            Issue.record("not written")
            return
        }
        let ids = TestCluster.names.flatMap { host in
            (0..<3).map {
                cluster.submit(self.putRequest("\(host)\($0)", .token(first.token)), at: host)
            }
        }
        cluster.run(for: .seconds(8))
        var winnerCount = 0
        for id in ids {
            switch cluster.responses[id] {
            case .entry(_, nil)?: winnerCount += 1
            case .entry(let record?, .otherToken)?: #expect(record.token > first.token)
            default: Issue.record("\(String(describing: cluster.responses[id]))")
            }
        }
        #expect(winnerCount == 1)
    }

    @Test("P9: A rejected put that raises the fence has an unknown outcome if it is unconfirmed")
    func unconfirmedFenceRaiseIsUnknown() throws {
        var cluster = try TestCluster.serving()
        #expect(self.value(cluster.perform(self.putRequest("0"), at: self.a)) == "0")
        cluster.run(for: .milliseconds(100))
        let a = self.a
        let isProposed = SharedFlag()
        cluster.shouldDeliver = { envelope, from, to in
            if from == a, case .accept = envelope.message { isProposed.isSet = true }
            guard to == a, isProposed.isSet else { return true }
            switch envelope.message {
            case .promise, .accepted: return false
            default: return true
            }
        }
        let late = NodeRequest.changeEntry(
            self.entry, .put(EntryPut(value: [1], fence: 9, at: Self.time)), within: .seconds(2))
        let id = cluster.submit(late, at: self.a)
        cluster.run(for: .seconds(4))
        #expect(cluster.responses[id] == .unknown)
    }

    /// Returns the latest attempt of `a` to change an entry.
    private func attempt(_ entry: EntryID, _ recorder: MessageRecorder) throws -> UInt64 {
        let all = recorder.messages.compactMap { sent -> UInt64? in
            guard sent.from == self.a,
                case .prepare(let attempt, entry.register, _) = sent.message
            else { return nil }
            return attempt
        }
        return try #require(all.last)
    }

    /// Isolates `a`, and preempts its change of an entry whose primary is `b`.
    private func preempt(_ cluster: inout TestCluster) throws -> (MessageRecorder, EntryID) {
        let recorder = MessageRecorder()
        cluster.shouldDeliver = recorder.isolating(self.a)
        let entries = (0..<100).lazy.map { EntryID(key: key("e\($0)")) }
        let found = entries.first { entry in
            let text = entry.register.key
            return self.b
                == TestCluster.names.max {
                    (StableHash.of(text, $0.text), $0) < (StableHash.of(text, $1.text), $1)
                }
        }
        let entry = try #require(found)
        _ = cluster.submit(
            .changeEntry(entry, .delete(EntryDeletion(at: Self.time)), within: nil), at: self.a)
        cluster.run(for: .milliseconds(20))
        for voter in [self.b, name("c")] {
            let winner = Ballot(counter: cluster.baseCounter + 5, incarnation: 1)
            cluster.inject(
                .nack(attempt: try self.attempt(entry, recorder), promised: winner), from: voter,
                to: self.a)
        }
        cluster.run(for: .milliseconds(20))
        return (recorder, entry)
    }

    @Test("P18: A change is not forwarded over a congested link")
    func congestedPrimary() throws {
        var cluster = try TestCluster.serving()
        cluster.latency = { _, _ in .milliseconds(120) }
        let isCongested = cluster.run(
            until: {
                $0.hosts[self.a]?.node?.value.failureDetector.roundTrip(to: self.b)?.isCongested
                    == true
            },
            within: .seconds(3))
        try #require(isCongested)
        let (recorder, _) = try self.preempt(&cluster)
        #expect(self.forwardedAttempts(recorder).isEmpty)
    }

    @Test("P7: A change that its primary has not proposed is proposed again, with a known outcome")
    func forwardedInVain() throws {
        var cluster = try TestCluster.serving()
        let (recorder, entry) = try self.preempt(&cluster)
        let attempt = try #require(self.forwardedAttempts(recorder).first)
        cluster.inject(.forwardResponse(attempt: attempt, .notProposed), from: self.b, to: self.a)
        cluster.run(for: .milliseconds(20))
        let change = cluster.hosts[self.a]?.node?.value.proposals.states[entry.register]?.queue
            .first
        #expect(try #require(change).firstProposed == nil)
    }

    private func forwardedAttempts(_ recorder: MessageRecorder) -> [UInt64] {
        recorder.messages.compactMap { sent in
            if case .forwardEntry(let attempt, _, _, _) = sent.message { attempt } else { nil }
        }
    }

    @Test("P9: A forwarded change is not assumed to be absent from a record that is found later")
    func forwardedChangeHasConservativeMarker() throws {
        var cluster = try TestCluster.serving()
        let (recorder, entry) = try self.preempt(&cluster)
        cluster.loseForwardedChange(recorder, of: self.a, at: self.b)
        cluster.run(for: .milliseconds(20))
        let minorityValue = Accepted(
            ballot: Ballot(counter: cluster.baseCounter + 4, incarnation: 1),
            value: self.record("x", version: 10, by: [1, 2, 3]).bytes)
        cluster.inject(
            .promise(attempt: try self.attempt(entry, recorder), accepted: minorityValue),
            from: self.b, to: self.a)
        cluster.run(for: .milliseconds(20))
        let change = cluster.hosts[self.a]?.node?.value.proposals.states[entry.register]?.queue
            .first
        #expect(try #require(change).firstProposed != nil)
        #expect(change?.marker?.version == 0)
    }

    @Test("C5: A value bound to a host exists exactly until the close of its session is chosen")
    func hostBindingEndsWithSession() throws {
        var cluster = try TestCluster.serving()
        let session = try unwrap(cluster.hosts[self.b]?.node?.value.openSession)
        _ = cluster.perform(
            self.putRequest("v", .absent, EntryLifetimeBindings(host: session)), at: self.a)
        cluster.run(for: .seconds(10))
        #expect(self.get(&cluster, at: self.a) == "v")
        cluster.crashMachine(self.b)
        cluster.run(for: .seconds(4))
        #expect(self.get(&cluster, at: self.a) == "v")
        let isGone = cluster.run(
            until: {
                $0.hosts[self.a]?.node?.value.cache.entries[self.entry]?.record.deletionCause
                    == .host
            },
            within: .seconds(6))
        #expect(isGone)
        #expect(self.get(&cluster, at: self.a) == nil)
    }

    @Test("C5: Only a bound process's own host watches it, and resumes after an agent restart")
    func processBindingSurvivesAgentRestart() throws {
        var cluster = try TestCluster.serving()
        let session = try unwrap(cluster.hosts[self.b]?.node?.value.openSession)
        let identity = ProcessIdentity(
            bootID: Identifier128(high: 0, low: 1), processID: 77, startTicks: 5)
        let bindings = EntryLifetimeBindings(
            process: EntryBoundProcess(session: session, identity: identity))
        _ = cluster.perform(self.putRequest("v", .absent, bindings), at: self.b)
        cluster.run(for: .seconds(1))
        #expect(cluster.watchedProcesses.map(\.host) == [self.b])
        cluster.crashAgent(self.b)
        cluster.start(self.b)
        cluster.run(for: .seconds(4))
        #expect(cluster.watchedProcesses.map(\.host) == [self.b, self.b])
        #expect(self.get(&cluster, at: self.a) == "v")
        cluster.deliver(.processExited(identity), to: self.b, after: .zero)
        cluster.run(for: .milliseconds(200))
        #expect(self.get(&cluster, at: self.a) == nil)
        #expect(
            cluster.hosts[self.a]?.node?.value.cache.entries[self.entry]?.record.deletionCause
                == .process
        )
    }

    @Test("C5: A value bound to a key is deleted when the holding ends")
    func keyBindingEndsWithHolding() throws {
        var cluster = try TestCluster.serving()
        let job = key("job")
        let spec = JobSpec(command: ["/bin/true"])
        _ = cluster.perform(.change(job, .declare(spec)), at: self.a)
        cluster.run(for: .seconds(2))
        let token = try #require(cluster.cachedRecord(job, on: self.a)?.token)
        let bindings = EntryLifetimeBindings(key: EntryBoundKeyHolding(key: job, token: token))
        _ = cluster.perform(self.putRequest("v", .absent, bindings), at: self.b)
        cluster.run(for: .seconds(2))
        #expect(self.get(&cluster, at: self.b) == "v")
        _ = cluster.perform(.change(job, .stop), at: self.a)
        cluster.run(for: .seconds(1))
        #expect(self.get(&cluster, at: self.b) == nil)
        let late = cluster.perform(self.putRequest("w", .absent, bindings), at: self.b)
        let record = cluster.hosts[self.b]?.node?.value.cache.entries[self.entry]?.record
        #expect(late == .entry(record, .bindingEnded))
    }

    @Test("C5: A value bound to a frequently changing key is deleted when the holding ends")
    func keyBindingEndsUnderContention() throws {
        var cluster = try TestCluster.serving()
        // This host would be the first to delete the value, and is crashed below.
        let first = try #require(
            TestCluster.names.min {
                (StableHash.of(self.entry.description, $0.text), $0)
                    < (StableHash.of(self.entry.description, $1.text), $1)
            })
        let host = try #require(TestCluster.names.last { $0 != first })
        let lock = key("lock")
        func requestLock(_ id: LockID) {
            let request = LockRequest(
                key: lock, processID: Int32(id) + 100, startTime: 1, hold: .processOnly)
            cluster.deliver(.lock(.requested(id, request)), to: host, after: .zero)
        }
        requestLock(1)
        cluster.run(for: .milliseconds(100))
        guard case .held(_, let token, _)? = cluster.lockUpdates.last?.update else {
            Issue.record("\(cluster.lockUpdates)")
            return
        }
        let bindings = EntryLifetimeBindings(key: EntryBoundKeyHolding(key: lock, token: token))
        _ = cluster.perform(self.putRequest("v", .absent, bindings), at: host)
        cluster.crashMachine(first)
        for id in LockID(2)...100 {
            if id == 50 { cluster.deliver(.lock(.releaseRequested(1)), to: host, after: .zero) }
            requestLock(id)
            cluster.run(for: .milliseconds(20))
            cluster.deliver(.lock(.releaseRequested(id)), to: host, after: .zero)
        }
        #expect(
            cluster.lockUpdates.count { if case .held = $0.update { true } else { false } } > 40)
        let record = cluster.hosts[host]?.node?.value.cache.entries[self.entry]?.record
        #expect(record?.deletionCause == .key)
    }

    @Test("C5: A TTL expires even if the bound key changes faster than the voters respond")
    func ttlExpiresUnderContention() throws {
        var cluster = try TestCluster.serving()
        let lock = key("lock")
        let bindings = EntryLifetimeBindings(
            key: EntryBoundKeyHolding(key: lock, token: 1), timeToLive: .seconds(1))
        _ = cluster.perform(self.putRequest("v", .absent, bindings), at: self.a)
        cluster.latency = { _, _ in .milliseconds(100) }
        func deletionCause() -> EntryDeletionCause? {
            cluster.hosts[self.a]?.node?.value.cache.entries[self.entry]?.record.deletionCause
        }
        var held = KeyRecord()
        held.token = 1
        held.holder = Holder(
            session: SessionID(host: name("z"), epoch: 1), nonce: Nonce(high: 0, low: 1),
            phase: .starting, generation: 0, since: WallTime(milliseconds: 0))
        for count in 1...1000 where deletionCause() == nil {
            let record = Accepted(
                ballot: Ballot(counter: cluster.baseCounter + UInt64(count), incarnation: 1),
                value: held.bytes)
            for host in TestCluster.names {
                let other = host == self.a ? self.b : self.a
                cluster.inject(.chosen(.key(lock), record), from: other, to: host)
            }
            cluster.run(for: .milliseconds(5))
        }
        #expect(deletionCause() == .until)
    }

    @Test("C5: A value exists for its TTL, which starts again when all hosts restart")
    func ttlRestartsWithCluster() throws {
        var cluster = try TestCluster.serving()
        _ = cluster.perform(
            self.putRequest("v", .absent, EntryLifetimeBindings(timeToLive: .seconds(5))),
            at: self.a)
        for _ in 0..<9 {
            cluster.run(for: .milliseconds(500))
            #expect(self.get(&cluster, at: self.b) == "v")
        }
        cluster.run(for: .milliseconds(800))
        #expect(self.get(&cluster, at: self.b) == nil)

        _ = cluster.perform(
            self.putRequest("w", .absent, EntryLifetimeBindings(timeToLive: .seconds(5))),
            at: self.a)
        cluster.run(for: .seconds(3))
        for host in TestCluster.names {
            cluster.crashAgent(host)
            cluster.start(host)
        }
        cluster.run(for: .milliseconds(4500))
        #expect(self.get(&cluster, at: self.a) == "w")
        cluster.run(for: .seconds(2))
        #expect(self.get(&cluster, at: self.a) == nil)
    }

    @Test("C5: A TTL expires even if a round trip takes longer than the pre-vote interval")
    func ttlExpiresOnSlowNetwork() throws {
        var cluster = try TestCluster.serving()
        _ = cluster.perform(
            self.putRequest("v", .absent, EntryLifetimeBindings(timeToLive: .seconds(1))),
            at: self.a)
        cluster.latency = { _, _ in .milliseconds(320) }
        cluster.run(for: .seconds(20))
        #expect(
            cluster.hosts[self.a]?.node?.value.cache.entries[self.entry]?.record.deletionCause
                == .until)
    }

    // MARK: Batching in one ballot

    private static func nonce(_ number: UInt64) -> Nonce { Nonce(high: 0, low: number) }

    private static func pending(
        _ id: UInt64, _ change: EntryRecordChange, first: UInt64? = nil,
        base: LastRequestMarker? = nil
    ) -> PendingChange {
        PendingChange(
            id: id, change: .entry(change), origin: .background, deadlineNanoseconds: 0,
            firstProposed: first.map { Ballot(counter: $0, incarnation: 1) }, marker: base)
    }

    private func record(_ value: String, version: UInt64, by requests: [UInt64]) -> EntryRecord {
        var record = EntryRecord()
        record.token = 30
        record.version = version
        record.value = Array(value.utf8)
        record.recentRequests = requests.map(Self.nonce)
        return record
    }

    private func makeBatcher(_ record: EntryRecord) -> RegisterChangeBatcher {
        RegisterChangeBatcher(
            register: self.entry.register,
            found: Accepted(
                ballot: Ballot(counter: 40, incarnation: 1), value: record.bytes),
            isChosen: true, ballot: Ballot(counter: 50, incarnation: 1))
    }

    @Test("A value that is reported to a client is not deleted by the same ballot")
    func reportedValueSurvivesBallot() {
        var batcher = self.makeBatcher(self.record("v", version: 1, by: [1]))
        let put = EntryRecordChange.put(EntryPut(value: [1], at: Self.time), request: Self.nonce(2))
        let delete = EntryRecordChange.delete(EntryDeletion(at: Self.time), request: Self.nonce(3))
        #expect(batcher.add(Self.pending(1, put)) { _ in false } == .refused(.entry(.exists)))
        #expect(batcher.add(Self.pending(2, delete)) { _ in false } == .deferred)
        #expect(!batcher.didChange)
        // A retry that finds its own nonce must also receive its own value.
        var other = self.makeBatcher(self.record("v", version: 1, by: [2]))
        #expect(other.add(Self.pending(1, put)) { _ in false } == .alreadyApplied)
        #expect(other.add(Self.pending(2, delete)) { _ in false } == .deferred)
    }

    @Test("P9: A retry is applied only if the recent nonces prove that it was never applied")
    func retryUsesRecentNonces() {
        let swap = EntryRecordChange.put(
            EntryPut(value: [1], condition: .any, at: Self.time), request: Self.nonce(2))
        let rows: [(EntryRecord, LastRequestMarker, RegisterChangeBatcher.Decision)] = [
            // The only change since the first attempt came from another request.
            (
                self.record("v", version: 5, by: [9, 1]),
                LastRequestMarker(lastRequest: nil, version: 4),
                .applied
            ),
            // There were more changes than the record has nonces.
            (
                self.record("v", version: 5, by: [9]),
                LastRequestMarker(lastRequest: nil, version: 3), .deferred
            ),
            // The first attempt was applied and then overwritten.
            (
                self.record("v", version: 5, by: [9, 2]),
                LastRequestMarker(lastRequest: nil, version: 3),
                .deferred
            ),
        ]
        for (record, base, verdict) in rows {
            var batcher = self.makeBatcher(record)
            let pending = Self.pending(1, swap, first: 35, base: base)
            #expect(batcher.add(pending) { _ in false } == verdict)
            #expect(batcher.indeterminate == (verdict == .deferred ? [1] : []))
        }
    }

    @Test("P9: The shared nonce of internal changes is never used as the last request marker")
    func markerIgnoresInternalNonce() throws {
        let cluster = try TestCluster.serving()
        var node = try #require(cluster.hosts.values.first?.node)
        let accepted = Accepted(
            ballot: Ballot(counter: 40, incarnation: 1),
            value: self.record("v", version: 4, by: [0, 7]).bytes)
        _ = node.value.learner.learn(self.entry.register, accepted, at: cluster.currentTime.clocks)
        #expect(Self.nonce(0) == EntryRecordChange.internalNonce)
        #expect(
            node.value.localView.lastRequestMarker(of: self.entry.register)
                == LastRequestMarker(lastRequest: Self.nonce(7), version: 4))
    }

    // The host had cached version 4, which request 1 wrote. The entry was then deleted and its
    // tombstone collected. The primary applied the change as a new version 1, and eight other
    // changes followed.
    @Test("P9, X1: A cached entry proves nothing after its version numbers have restarted")
    func markerIsInvalidAfterCollection() {
        let put = EntryRecordChange.put(
            EntryPut(value: [1], condition: .any, at: Self.time), request: Self.nonce(2))
        var pending = Self.pending(
            1, put, first: 35, base: LastRequestMarker(lastRequest: Self.nonce(1), version: 4))
        pending.wasForwarded = true
        var recreated = self.makeBatcher(self.record("v", version: 9, by: Array(11...18)))
        #expect(recreated.add(pending) { _ in false } == .deferred)
        #expect(recreated.indeterminate == [1])
        var same = self.makeBatcher(self.record("v", version: 9, by: Array(11...15) + [1, 21, 22]))
        #expect(same.add(pending) { _ in false } == .applied)
    }
}
