import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import Testing

@testable import HoldfastNode

/// Tests that the work of one node step does not grow with the number of keys.
///
/// A long step would delay lease renewal.
@Suite("The work per step is bounded, regardless of the number of keys")
struct BoundedStepTests {
    private let a = name("a")
    private let c = name("c")
    private static let time = WallTime(milliseconds: 0)

    /// The upper bound on the records that one step examines and on the effects that it returns.
    ///
    /// The bound is several times the size of a scan batch. Work that grows with the number of keys
    /// far exceeds it.
    private static let workLimit = 100
    private static let keyCount = 300

    private static func entry(_ index: Int) -> EntryID { EntryID(key: key("e\(index)")) }

    private static func record(
        _ value: UInt8, _ bindings: EntryLifetimeBindings = EntryLifetimeBindings()
    )
        -> [UInt8]
    {
        var record = EntryRecord()
        record.token = 1
        record.version = 1
        record.value = [value]
        record.bindings = bindings
        return record.bytes
    }

    private static func job() -> [UInt8] {
        var record = KeyRecord()
        record.token = 1
        record.job = JobDefinition(
            spec: JobSpec(command: ["/bin/true"], start: .onDemand), generation: 1,
            isWanted: false, isTransient: false)
        return record.bytes
    }

    /// Returns a stopped cluster whose disks hold `count` keys and `count` entries, all chosen.
    private static func populatedCluster(
        _ count: Int, _ bindings: EntryLifetimeBindings = EntryLifetimeBindings(), size: Int = 3
    ) -> TestCluster {
        var cluster = TestCluster(size: size)
        cluster.stepLimit = 4
        cluster.start()
        cluster.run(for: .seconds(1))
        let ballot = Ballot(counter: cluster.baseCounter + 1, incarnation: 1)
        var registers: [RegisterID: Accepted] = [:]
        for index in 0..<count {
            registers[.key(key("k\(index)"))] = Accepted(ballot: ballot, value: Self.job())
            registers[Self.entry(index).register] = Accepted(
                ballot: ballot, value: Self.record(1, bindings))
        }
        for host in TestCluster.names.prefix(size) {
            cluster.crashAgent(host)
            cluster.hosts[host]?.disk.registers.merge(registers) { $1 }
        }
        return cluster
    }

    @Test(
        "Hosts that start with many keys learn all of them in small batches", arguments: [1, 3])
    func startupLearnsKeysIncrementally(size: Int) {
        var cluster = Self.populatedCluster(Self.keyCount, size: size)
        cluster.start()
        let names = TestCluster.names.prefix(size)
        let haveLearned = cluster.run(
            until: { cluster in
                names.allSatisfy {
                    cluster.hosts[$0]?.node?.value.cache.entries.count == Self.keyCount
                        && cluster.hosts[$0]?.node?.value.cache.keys.count == Self.keyCount
                        && cluster.isServing($0)
                }
            }, within: .seconds(4))
        #expect(haveLearned)
        // Opening or closing a session triggers another scan of all keys.
        if size > 1 { cluster.crashMachine(self.c) }
        cluster.run(for: .seconds(15))
        let plan = cluster.perform(.rebalance(isDryRun: true), at: self.a)
        #expect(plan == .membership(.moves([])))
        #expect(cluster.maxExaminedPerStep < Self.workLimit)
        #expect(cluster.maxEffectsPerStep < Self.workLimit)
    }

    /// Returns a two-host cluster in which `b` is stopped and has many rows that the voter `a`
    /// lacks.
    private func withObsoleteRows() throws -> TestCluster {
        let b = name("b")
        var cluster = try TestCluster.joined([self.a, b], waiting: [self.c]) { $0.stepLimit = 1 }
        cluster.set("kept", to: "1", at: self.a)
        cluster.crashAgent(b)
        for index in 0..<Self.keyCount {
            cluster.hosts[b]?.disk.registers[Self.entry(index).register] = Accepted(
                ballot: Ballot(counter: 1, incarnation: 1), value: Self.record(1))
        }
        return cluster
    }

    private func obsoleteRowCount(_ cluster: TestCluster) -> Int {
        (0..<Self.keyCount).count {
            cluster.hosts[name("b")]?.disk.registers[Self.entry($0).register] != nil
        }
    }

    @Test("R10: A replica drops obsolete rows page by page")
    func replicaDropsObsoleteRowsInPages() throws {
        var cluster = try self.withObsoleteRows()
        cluster.start(name("b"))
        cluster.run(for: .seconds(5))
        #expect(cluster.hosts[name("b")]?.disk.registers == cluster.hosts[self.a]?.disk.registers)
        #expect(cluster.maxDroppedPerWrite < Self.workLimit)
    }

    @Test("R10: A new voter drops stale rows page by page, and votes only after the last one")
    func newVoterDropsStaleRowsInPages() throws {
        let b = name("b")
        var cluster = try self.withObsoleteRows()
        // Host b learns that it is a voter without having prefetched any rows.
        let old = try unwrap(cluster.hosts[self.a]?.node?.value.configuration)
        let voterSlot = ClusterConfiguration.Voter(
            host: b, acceptor: try #require(cluster.hosts[b]?.disk.acceptor))
        let next = old.next(voters: [voterSlot], desiredVoterCount: 1)
        cluster.shouldDeliver = { envelope, _, _ in
            if case .replica = envelope.message { false } else { true }
        }
        cluster.start(b)
        cluster.hosts[self.a]?.node?.value.seal(for: next)
        let didActivate = cluster.run(
            until: {
                $0.hosts[b]?.node?.value.acceptor.activeConfiguration.version == next.version
            },
            within: .seconds(5))
        try #require(didActivate)
        #expect(cluster.hosts[b]?.node?.value.acceptor.hasStaleRows == false)
        cluster.run(for: .seconds(1))
        #expect(self.obsoleteRowCount(cluster) == 0 && cluster.maxDroppedPerWrite < Self.workLimit)
        #expect(cluster.value(of: "kept", at: b) == "1")
    }

    @Test("X3: A voter evicts tombstones that other voters have collected, page by page")
    func collectedTombstonesAreEvictedInPages() throws {
        var cluster = try TestCluster.joined([self.a]) { $0.stepLimit = 1 }
        var node = try #require(cluster.hosts[self.a]?.node)
        let tombstone = Accepted(
            ballot: Ballot(counter: 1, incarnation: 1), value: EntryRecord().bytes)
        for index in 0..<Self.keyCount {
            _ = node.value.learner.learn(
                Self.entry(index).register, tombstone, at: cluster.currentTime.clocks)
        }
        let old = try unwrap(node.value.configuration)
        node.value.seal(for: old.next(voters: old.voters, desiredVoterCount: old.desiredVoterCount))
        cluster.hosts[self.a]?.node = node
        cluster.run(for: .seconds(2))
        #expect(cluster.hosts[self.a]?.node?.value.learner.tombstones.count == 0)
        #expect((1..<Self.workLimit).contains(cluster.maxEvictedPerEffect))
    }

    @Test("P10: Successive inventories list every register that concerns a non-voter")
    func inventoriesCoverEveryRegister() throws {
        var node = try #require(try TestCluster.serving().hosts[self.a]?.node)
        let session = SessionID(host: name("worker"), epoch: 1)
        var held = KeyRecord()
        held.holder = Holder(
            session: session, nonce: Nonce(high: 0, low: 1), phase: .starting, generation: 1,
            since: Self.time)
        var values: [RegisterID: [UInt8]] = [:]
        for index in 0..<1200 {
            values[.key(key("k\(index)"))] = held.bytes
            values[Self.entry(index).register] = Self.record(
                1, EntryLifetimeBindings(host: session))
        }
        for (register, value) in values {
            let accepted = Accepted(ballot: Ballot(counter: 1, incarnation: 1), value: value)
            _ = node.value.learner.learn(register, accepted, at: node.value.now.clocks)
        }
        let buckets = (Learner.commonBuckets.upperBound..<Learner.bucketCount).map { UInt8($0) }
        let listed = (0..<3).flatMap { _ in
            node.value.inventory(of: buckets, for: session.host, including: [], isResponse: false)
        }
        #expect(listed.map(\.register).sorted() == values.keys.sorted())
    }

    @Test("A scan that is restarted repeatedly does not starve other scans")
    func restartedScanDoesNotStarveOthers() {
        var scans = IncrementalScanQueue()
        scans.enqueue(.keys)
        scans.enqueue(.schedules)
        scans.current?.lastKey = key("k")
        scans.enqueue(.keys)
        #expect(scans.current?.scope == .keys && scans.current?.needsRepeat == true)
        scans.current = IncrementalScan(scope: .keys)
        #expect(scans.current?.scope == .schedules)
    }

    @Test("Closing a session deletes all values bound to it, in small batches")
    func boundValuesAreDeletedIncrementally() {
        let bindings = EntryLifetimeBindings(host: SessionID(host: name("c"), epoch: 1))
        var cluster = Self.populatedCluster(150, bindings)
        cluster.start()
        cluster.run(for: .seconds(4))
        cluster.crashMachine(self.c)
        let a = self.a
        let areGone = cluster.run(
            until: { cluster in
                cluster.hosts[a]?.node?.value.cache.entries.allSatisfy {
                    $0.value.record.value == nil
                } ?? false
            }, within: .seconds(60))
        #expect(areGone)
        #expect(cluster.maxExaminedPerStep < Self.workLimit)
    }

    @Test("P11: Records chosen while a host was down are repaired on its disk automatically")
    func missedWritesAreRepaired() throws {
        var cluster = try TestCluster.serving()
        cluster.crashAgent(self.c)
        for index in 0..<50 {
            let put = EntryPut(value: [1], at: Self.time)
            _ = cluster.perform(
                .changeEntry(Self.entry(index), .put(put), within: nil), at: self.a)
        }
        cluster.start(self.c)
        let c = self.c
        let isRepaired = cluster.run(
            until: { cluster in
                (0..<50).allSatisfy {
                    cluster.hosts[c]?.disk.registers[Self.entry($0).register] != nil
                }
            }, within: .seconds(5))
        #expect(isRepaired)
        // After the repair, the hosts send no further Paxos or anti-entropy requests.
        cluster.run(for: .seconds(5))
        let recorder = MessageRecorder()
        cluster.shouldDeliver = recorder.deliveringAll
        cluster.run(for: .seconds(10))
        let hasRepairTraffic = recorder.messages.contains {
            switch $0.message {
            case .prepare, .accept, .read, .listBallots: true
            default: false
            }
        }
        #expect(!hasRepairTraffic)
    }

    @Test("The proposer keeps state only for the most recently used idle registers")
    func idleProposerStateIsBounded() throws {
        var cluster = TestCluster()
        cluster.idleRegisterLimit = 10
        cluster.start()
        cluster.run(for: .seconds(3))
        for index in 0..<60 {
            let put = EntryPut(value: [1], at: Self.time)
            let response = cluster.perform(
                .changeEntry(Self.entry(index % 30), .put(put), within: nil), at: self.a)
            guard case .entry(_?, let refusal)? = response else {
                Issue.record("\(String(describing: response))")
                return
            }
            #expect((refusal == nil) == (index < 30))
        }
        let node = try #require(cluster.hosts[self.a]?.node)
        #expect(node.value.proposals.states.count <= 11)
        #expect(node.value.proposals.attempts.count <= 22)
    }

    @Test("A register that was idle keeps a change that waits for its ballot")
    func queuedChangeIsNotEvicted() {
        var cluster = TestCluster()
        cluster.idleRegisterLimit = 2
        cluster.start()
        cluster.run(for: .seconds(3))
        let register = Self.entry(0).register
        for index in 0..<5 {
            let put = EntryPut(value: [1], at: Self.time)
            _ = cluster.perform(.changeEntry(Self.entry(index), .put(put), within: nil), at: self.a)
            guard index == 0 else { continue }
            cluster.hosts[self.a]?.node?.value.enqueue(
                .rewrite, to: register, for: .background, within: .seconds(5))
        }
        #expect(cluster.hosts[self.a]?.node?.value.proposals.states[register]?.queue.count == 1)
    }

    @Test("P2: No ballot is reused after a register's proposer state is evicted")
    func evictedRegisterReusesNoBallot() throws {
        var cluster = TestCluster()
        cluster.idleRegisterLimit = 0
        cluster.start()
        cluster.run(for: .seconds(3))
        let recorder = MessageRecorder()
        let (a, register) = (self.a, Self.entry(0).register)
        // Host a proposes changes but never receives a response.
        cluster.shouldDeliver = { envelope, from, to in
            _ = recorder.deliveringAll(envelope, from, to)
            guard to == a else { return true }
            switch envelope.message {
            case .accepted, .promise, .nack, .readResponse, .listBallotsResponse: return false
            default: return true
            }
        }
        for value in UInt8(1)...3 {
            let put = EntryPut(value: [value], at: Self.time)
            _ = cluster.submit(
                .changeEntry(Self.entry(0), .put(put), within: .milliseconds(900)), at: self.a)
            cluster.run(for: .seconds(2))
        }
        var values: [Ballot: Set<[UInt8]>] = [:]
        var prepared: [UInt64] = []
        for sent in recorder.messages where sent.from == a && sent.to == self.c {
            switch sent.message {
            case .accept(_, register, let proposal, _):
                values[proposal.ballot, default: []].insert(proposal.value)
            case .prepare(_, register, let ballot): prepared.append(ballot.counter)
            default: break
            }
        }
        #expect(prepared.count > 3)
        #expect(prepared == Set(prepared).sorted())
        #expect(values.values.allSatisfy { $0.count == 1 })
    }

    @Test("A delayed clock message does not change the cluster time")
    func delayedClockMessageKeepsClusterTime() throws {
        var cluster = try TestCluster.serving()
        let spec = JobSpec(command: ["/bin/true"], schedule: JobSchedule(.cron(["0 0 1 1 *"])))
        _ = cluster.perform(.change(key("s"), .declare(spec)), at: self.a)
        cluster.run(for: .seconds(5))
        let before = try #require(cluster.hosts[self.a]?.node?.value.clock.changeCount)
        cluster.latency = { _, to in to == name("a") ? .milliseconds(800) : .milliseconds(1) }
        cluster.run(for: .seconds(1.5))
        cluster.latency = { _, _ in .milliseconds(1) }
        cluster.run(for: .seconds(5))
        #expect(cluster.hosts[self.a]?.node?.value.clock.changeCount == before)
    }

    // MARK: Lost writes (D2, D4)

    private static func lostWrites() -> LostWriteEvidence {
        LostWriteEvidence(
            expectedCommitNumber: 90, storedCommitNumber: 70, evidenceFile: "/data/store.mark")
    }

    @Test("D2: A sole voter halts if its disk shows that writes were lost")
    func soleVoterHaltsAfterLostWrites() {
        var cluster = TestCluster(size: 1)
        cluster.start()
        cluster.crashAgent(self.a)
        cluster.hosts[self.a]?.disk.lostWrites = Self.lostWrites()
        cluster.start()
        cluster.run(for: .seconds(1))
        #expect(cluster.failures == [.lostWrites(Self.lostWrites())])
        #expect(cluster.failures.first?.next.contains("keep the data directory") == true)
    }

    @Test("D4: One of several voters stops voting permanently if its disk shows lost writes")
    func voterStopsVotingAfterLostWrites() throws {
        var cluster = try TestCluster.serving()
        cluster.crashAgent(self.c)
        let commitNumber = try #require(cluster.hosts[self.c]?.disk.commitNumber)
        cluster.hosts[self.c]?.disk.lostWrites = LostWriteEvidence(
            expectedCommitNumber: commitNumber + 5, storedCommitNumber: commitNumber,
            evidenceFile: "/data/store.mark")
        cluster.start(self.c)
        cluster.run(for: .seconds(2))
        let vote = cluster.hosts[self.c]?.node?.value.status(at: cluster.currentTime).votingState
        #expect(
            vote
                == .amnesic(
                    Amnesia(peerWatermark: commitNumber + 5, storedCommitNumber: commitNumber)))
        #expect(
            cluster.hosts[self.c]?.disk.amnesia
                == Amnesia(peerWatermark: commitNumber + 5, storedCommitNumber: commitNumber))
    }
}
