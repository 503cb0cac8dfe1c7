import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import Testing

@testable import HoldfastNode

@Suite("The replica of a sole voter, and recovery from any host with data (R10 to R12)")
struct ReplicaTests {
    private let a = name("a")
    private let b = name("b")
    private let c = name("c")
    private let d = name("d")

    /// Returns a cluster in which only `a` votes, with pages so small that a scan takes several
    /// updates.
    private func cluster(_ names: [HostName], waiting: [HostName] = []) throws -> TestCluster {
        var cluster = try TestCluster.joined(names, waiting: waiting) {
            $0.tombstoneThreshold = 5
            $0.stepLimit = 1
        }
        guard names.count > 2 else { return cluster }
        try cluster.changeMembership(.setVoters(1, [self.a]), at: self.a)
        cluster.run(for: .seconds(4))
        return cluster
    }

    private func isInSync(_ cluster: TestCluster, _ host: HostName) -> Bool {
        cluster.hosts[host]?.disk.registers == cluster.hosts[self.a]?.disk.registers
    }

    private func status(_ cluster: TestCluster, _ host: HostName) -> NodeStatus? {
        cluster.hosts[host]?.node?.value.status(at: cluster.currentTime)
    }

    private func crashAndWait(_ hosts: [HostName], _ cluster: inout TestCluster) {
        for host in hosts { cluster.crashMachine(host) }
        cluster.run(for: .seconds(6))
    }

    private func recover(
        on host: HostName, without lost: [HostName], _ cluster: inout TestCluster,
        _ location: SourceLocation = #_sourceLocation
    ) throws {
        try cluster.changeMembership(.recover(lost: lost), at: host, location)
        cluster.run(for: .seconds(10))
    }

    private func recoveryRejection(
        on host: HostName, without lost: [HostName], _ cluster: inout TestCluster
    ) -> MembershipRefusal? {
        guard
            case .membership(.refused(let refusal)) = cluster.perform(
                .recover(lost: lost), at: host)
        else { return nil }
        return refusal
    }

    /// Deletes `names` and enough other entries for their tombstones to be collected.
    private func deleteAndCollect(_ names: [String], _ cluster: inout TestCluster) throws {
        let others = (0..<30).map { "temporary\($0)" }
        for name in others { cluster.set(name, to: "", at: self.a) }
        for name in names + others { cluster.set(name, to: nil, at: self.a) }
        cluster.run(for: .seconds(4))
        for name in names {
            try #require(
                cluster.hosts[self.a]?.disk.registers[EntryID(key: key(name)).register] == nil)
        }
    }

    // MARK: Replication

    @Test("The replica persists each change within 20 ms, and collects tombstones")
    func replicatesChanges() throws {
        var cluster = try self.cluster([self.a, self.b])
        for value in ["1", "2", nil, "3"] {
            cluster.set("x", to: value, at: self.a)
            cluster.run(for: .milliseconds(20))
            #expect(self.isInSync(cluster, self.b))
        }
        try self.deleteAndCollect(["x"], &cluster)
        #expect(self.isInSync(cluster, self.b))
        #expect([self.a, self.b].allSatisfy { self.status(cluster, $0)?.replica == self.b })
    }

    @Test(
        "The replica catches up on deletions whose tombstones were already collected",
        arguments: ["partition", "a", "b"])
    func catchesUp(after interruption: String) throws {
        var cluster = try self.cluster([self.a, self.b])
        for number in 0..<40 { cluster.set("x\(number)", to: "old", at: self.a) }
        cluster.run(for: .seconds(1))
        cluster.isolate(self.b)
        try self.deleteAndCollect(["x0", "x25", "x9"], &cluster)
        cluster.set("x1", to: "new", at: self.a)
        #expect(self.status(cluster, self.a)?.replica == nil)
        if interruption != "partition" {
            cluster.crashAgent(name(interruption))
            cluster.start(name(interruption))
        }
        cluster.heal()
        cluster.run(for: .seconds(10))
        #expect(self.isInSync(cluster, self.b))
        #expect(self.status(cluster, self.a)?.replica == self.b)
    }

    @Test("A replica whose disk hangs does not delay the voter, and is replaced")
    func hangingReplicaIsReplaced() throws {
        var cluster = try self.cluster([self.a, self.b, self.c])
        #expect(self.status(cluster, self.c)?.replica == self.b)
        cluster.hangingDisks = [self.b]
        let startTime = cluster.nowNanoseconds
        for number in 0..<10 { cluster.set("x\(number)", to: "1", at: self.a) }
        #expect(cluster.nowNanoseconds - startTime < 50_000_000)
        cluster.run(for: .seconds(8))
        #expect(self.isInSync(cluster, self.c) && self.status(cluster, self.c)?.replica == self.c)
    }

    @Test("An idle replica does not write, and other hosts receive no replica messages")
    func idleReplicaIsCheap() throws {
        var cluster = try self.cluster([self.a, self.b, self.c, self.d])
        let recorder = MessageRecorder()
        cluster.shouldDeliver = recorder.deliveringAll
        let operation = try #require(cluster.hosts[self.b]?.disk.commitNumber)
        cluster.run(for: .seconds(10))
        let messages = recorder.messages.filter {
            if case .replica = $0.message { true } else { false }
        }
        #expect(messages.allSatisfy { Set([$0.from, $0.to]) == [self.a, self.b] })
        #expect((18...30).contains(messages.count))
        #expect(cluster.hosts[self.b]?.disk.commitNumber ?? 0 <= operation + 1)
    }

    // MARK: Recovery

    @Test("After a removal leaves one voter, the restarted replica recovers all values")
    func replicaRecoversAfterRemoval() throws {
        var cluster = try TestCluster.joined([self.a, self.b, self.c])
        cluster.set("before", to: "1", at: self.a)
        self.crashAndWait([self.c], &cluster)
        try cluster.changeMembership(.remove(self.c), at: self.b)
        cluster.run(for: .seconds(2))
        cluster.set("after", to: "2", at: self.a)
        let written = cluster.currentTime.wall
        cluster.run(for: .milliseconds(50))
        #expect(
            self.recoveryRejection(on: self.b, without: [self.a], &cluster) == .hostIsAlive(self.a))
        cluster.crashAgent(self.b)
        cluster.start(self.b)
        self.crashAndWait([self.a], &cluster)
        let completeness = try #require(self.status(cluster, self.b)?.recoverySources.first?.mark)
        #expect(completeness.isComplete && completeness.time >= written)
        try self.recover(on: self.b, without: [self.a], &cluster)
        #expect(cluster.value(of: "before", at: self.b) == "1")
        #expect(cluster.value(of: "after", at: self.b) == "2")
    }

    @Test("Either previous voter can recover when the only new voter dies", arguments: ["b", "c"])
    func nextVoterDies(on host: String) throws {
        var cluster = try TestCluster.joined([self.a, self.b, self.c])
        // Each survivor lacks one value.
        for missing in [self.b, self.c] {
            cluster.shouldDeliver = { envelope, _, to in
                if case .accept(_, let register, _, _) = envelope.message, register.isEntry {
                    return to != missing || register != EntryID(key: key("not-\(missing)")).register
                }
                return true
            }
            cluster.set("not-\(missing)", to: "1", at: self.a)
        }
        cluster.heal()
        _ = cluster.submit(.setVoters(1, [self.a]), at: self.b)
        let isChosen = cluster.run(until: { $0.voterNames(at: self.b) == "a" }, within: .seconds(1))
        try #require(isChosen)
        self.crashAndWait([self.a], &cluster)
        try self.recover(on: name(host), without: [self.a], &cluster)
        for reader in [self.b, self.c] {
            #expect(cluster.value(of: "not-b", at: reader) == "1")
            #expect(cluster.value(of: "not-c", at: reader) == "1")
        }
    }

    @Test("A former voter recovers with the replica's rows, and deleted values stay deleted")
    func formerVoterUsesReplicaRows() throws {
        var cluster = try TestCluster.joined([self.a, self.b, self.c]) { $0.tombstoneThreshold = 5 }
        for name in ["deleted", "changed"] { cluster.set(name, to: "old", at: self.a) }
        try cluster.changeMembership(.setVoters(1, [self.a]), at: self.a)
        try self.deleteAndCollect(["deleted"], &cluster)
        cluster.set("changed", to: "new", at: self.a)
        cluster.run(for: .milliseconds(50))
        self.crashAndWait([self.a], &cluster)
        #expect(self.status(cluster, self.c)?.recoverySources.map(\.host) == [self.b, self.c])
        try self.recover(on: self.c, without: [self.a], &cluster)
        #expect(cluster.value(of: "deleted", at: self.b) == nil)
        #expect(cluster.value(of: "changed", at: self.b) == "new")
    }

    @Test("All rows survive the loss of the voter at any stage of growing to three voters")
    func rowsSurviveLossWhileGrowing() throws {
        var start = try self.cluster([self.a, self.b], waiting: [self.c])
        for number in 0..<40 { start.set("x\(number)", to: "1", at: self.a) }
        start.run(for: .seconds(1))
        start.join(self.c, through: self.a)
        let conditions: [(TestCluster) -> Bool] = [
            { $0.hosts[self.b]?.node?.value.acceptor.hasStaleRows == true },
            { $0.voterNames(at: self.a) == "abc" },
        ]
        for condition in conditions {
            var cluster = start
            let isReached = cluster.run(until: condition, within: .seconds(5))
            try #require(isReached)
            self.crashAndWait([self.a], &cluster)
            try self.recover(on: self.b, without: [self.a], &cluster)
            for number in 0..<40 { #expect(cluster.value(of: "x\(number)", at: self.c) == "1") }
        }
    }

    @Test("A host without data cannot recover, and lists the hosts that have data")
    func hostWithoutDataCannotRecover() throws {
        var cluster = try self.cluster([self.a, self.b, self.c, self.d])
        self.crashAndWait([self.a], &cluster)
        #expect(
            self.recoveryRejection(on: self.d, without: [self.a], &cluster)
                == .hasNoData(others: [self.b, self.c]))
        let lost = [self.a, self.b, self.c]
        self.crashAndWait(lost, &cluster)
        #expect(
            self.recoveryRejection(on: self.d, without: lost, &cluster) == .hasNoData(others: []))
    }

    @Test("A host without data recovers from a voter that was removed just before the loss")
    func recoversFromRemovedVoter() throws {
        var cluster = try self.cluster([self.a, self.b], waiting: [self.c])
        try cluster.changeMembership(.setVoters(1, [self.a]), at: self.a)
        cluster.join(self.c, through: self.a)
        cluster.run(for: .seconds(4))
        cluster.set("x", to: "1", at: self.a)
        try cluster.changeMembership(.remove(self.a), at: self.a)
        let isChosen = cluster.run(until: { $0.voterNames(at: self.a) == "b" }, within: .seconds(5))
        try #require(isChosen)
        self.crashAndWait([self.b], &cluster)
        #expect(
            self.recoveryRejection(on: self.a, without: [self.b], &cluster) == .recoverOn(self.c))
        try self.recover(on: self.c, without: [self.b], &cluster)
        #expect(cluster.value(of: "x", at: self.c) == "1")
    }

    @Test("Two survivors never both recover")
    func onlyOneSurvivorRecovers() throws {
        var cluster = try self.cluster([self.a, self.b, self.c])
        cluster.isolate(self.c)
        self.crashAndWait([self.a], &cluster)
        #expect(
            self.recoveryRejection(on: self.b, without: [self.a], &cluster)
                == .unreachableMembers([self.c]))
        #expect(
            self.recoveryRejection(on: self.c, without: [self.a], &cluster)
                == .unreachableMembers([self.b]))
        cluster.heal()
        cluster.run(for: .seconds(2))
        let requests = [self.b, self.c].map { cluster.submit(.recover(lost: [self.a]), at: $0) }
        cluster.run(for: .seconds(12))
        #expect(cluster.responses[requests[1]] == .membership(.refused(.recoverOn(self.b))))
        #expect(cluster.voterNames(at: self.c) == "b")
    }

    @Test("A partitioned voter cannot recover while former non-voters may have a quorum")
    func partitionedVoterCannotRecover() throws {
        let e = name("e")
        var cluster = try TestCluster.joined([self.a, self.b, self.c, self.d, e])
        cluster.isolate(self.a)
        cluster.run(for: .seconds(8))
        try cluster.changeMembership(.setVoters(3, [self.b, self.d, e]), at: self.b)
        cluster.run(for: .seconds(2))
        self.crashAndWait([self.b, self.c], &cluster)
        cluster.set("x", to: "1", at: self.d)
        try #require(cluster.voterNames(at: self.a) == "abc")
        #expect(self.status(cluster, self.a)?.unreachableMembers == [self.b, self.c, self.d, e])
        #expect(
            self.recoveryRejection(on: self.a, without: [self.b, self.c], &cluster)
                == .unreachableMembers([self.d, e]))
    }

    @Test("Only unresponsive non-voters must be named as lost, and they are removed")
    func silentNonVotersAreRemoved() throws {
        let e = name("e")
        var cluster = try TestCluster.joined([self.a, self.b, self.c, self.d, e])
        self.crashAndWait([self.b, self.c, e], &cluster)
        #expect(
            self.recoveryRejection(on: self.a, without: [self.b, self.c], &cluster)
                == .unreachableMembers([e]))
        try self.recover(on: self.a, without: [self.b, self.c, e], &cluster)
        cluster.start(e)
        cluster.run(for: .seconds(10))
        #expect(cluster.isServing(self.d) && self.status(cluster, e)?.removedAt != nil)
    }

    @Test("A host that missed two recoveries cannot recover, and reports that it was removed")
    func missedTwoRecoveries() throws {
        var cluster = try TestCluster.joined([self.a, self.b, self.c, self.d])
        self.crashAndWait([self.b, self.c], &cluster)
        try self.recover(on: self.a, without: [self.b, self.c], &cluster)
        cluster.run(for: .seconds(10))
        self.crashAndWait([self.a], &cluster)
        try self.recover(on: self.d, without: [self.a], &cluster)
        cluster.start(self.c)
        cluster.run(for: .seconds(4))
        for lost in [[self.a, self.b, self.d], [self.a, self.b]] {
            #expect(
                self.recoveryRejection(on: self.c, without: lost, &cluster) == .hostIsAlive(self.d))
        }
        let health = try unwrap(
            cluster.hosts[self.c]?.node?.value.health(at: cluster.currentTime))
        #expect(health.isRejectedByPeers && health.foreignHosts.isEmpty)
        #expect(
            cluster.hosts[self.d]?.node?.value.health(at: cluster.currentTime).isRemoved == false)
    }

    @Test("A lost host that learns of its recovery reports no split brain")
    func lostHostLearnsOfRecovery() throws {
        var cluster = try TestCluster.joined([self.a, self.b, self.c])
        self.crashAndWait([self.b, self.c], &cluster)
        try self.recover(on: self.a, without: [self.b, self.c], &cluster)
        cluster.run(for: .seconds(10))
        let recovered = try unwrap(self.status(cluster, self.a)?.configuration)
        cluster.isolate(self.c)
        cluster.start(self.c)
        cluster.run(for: .seconds(1))
        for message in [PeerMessage.probe(sequence: 0), .configuration(recovered)] {
            let envelope = Envelope(
                cluster: recovered.cluster, version: recovered.version,
                acceptor: recovered.voters[0].acceptor, messages: [message])
            cluster.deliver(.received(envelope, from: self.a), to: self.c, after: .zero)
            cluster.run(for: .milliseconds(100))
            let health = try unwrap(
                cluster.hosts[self.c]?.node?.value.health(at: cluster.currentTime))
            #expect(health.isRemoved && health.foreignHosts.isEmpty)
        }
        #expect(self.status(cluster, self.c)?.configuration?.cluster == recovered.cluster)
    }

    @Test("R7: Recovery is rejected if the clock is behind the data", arguments: [2, 3])
    func rejectsClockBehindData(hostCount: Int) throws {
        let names = Array([self.a, self.b, self.c].prefix(hostCount))
        let lost = names.filter { $0 != self.b }
        var cluster = try TestCluster.joined(names)
        // A replica has a time in its completeness mark, but a voter has one only in its rows.
        if hostCount == 3 {
            var spec = JobSpec(command: ["tick"])
            spec.schedule = JobSchedule(.every(.seconds(60), anchor: WallTime(milliseconds: 0)))
            _ = cluster.perform(.change(key("tick"), .declare(spec)), at: self.a)
        }
        cluster.run(for: .seconds(1))
        for host in names { cluster.crashMachine(host) }
        cluster.clockSkewMilliseconds[self.b] = -3_600_000
        cluster.start(self.b)
        cluster.run(for: .seconds(6))
        var copy = try #require(cluster.hosts[self.b]?.node)
        #expect(throws: RecoveryCounterBase.ClockError.self) {
            try copy.value.adoptCopy(above: nil)
        }
        guard
            case .wrongClock(.beforeBackup) = self.recoveryRejection(
                on: self.b, without: lost, &cluster)
        else {
            Issue.record("the clock was not refused")
            return
        }
        try cluster.changeMembership(.recover(lost: lost, above: 1), at: self.b)
    }

    @Test("Recovery is rejected while another survivor can reach the voter")
    func rejectedWhileVoterIsReachable() throws {
        var cluster = try self.cluster([self.a, self.b, self.c])
        cluster.shouldDeliver = { _, from, to in Set([from, to]) != [self.a, self.b] }
        cluster.run(for: .seconds(8))
        #expect(
            self.recoveryRejection(on: self.b, without: [self.a], &cluster)
                == .reachesQuorum(self.c))
    }

    @Test("A voter that was only partitioned stops when it reaches the recovered cluster")
    func partitionedVoterStopsAfterRecovery() throws {
        var cluster = try self.cluster([self.a, self.b])
        cluster.isolate(self.a)
        cluster.run(for: .seconds(6))
        try self.recover(on: self.b, without: [self.a], &cluster)
        cluster.set("x", to: "new", at: self.b)
        cluster.set("x", to: "old", at: self.a)
        cluster.heal()
        cluster.run(for: .seconds(10))
        #expect(self.status(cluster, self.a)?.removedAt != nil && !cluster.isServing(self.a))
        #expect(cluster.value(of: "x", at: self.b) == "new")
    }

    @Test("A recovery stores an unchanged record under its own ballot (R6, X4)")
    func unchangedRecordIsRewritten() throws {
        var cluster = try self.cluster([self.a, self.b])
        cluster.set("x", to: "1", at: self.a)
        let ballot = Ballot(counter: 1 << 50, incarnation: 1)
        let rows = RecoveryRowChanges(
            of: try unwrap(cluster.hosts[self.a]?.node?.value.acceptor), hosts: [], ballot: ballot,
            time: cluster.currentTime.wall
        ).rows
        #expect(
            rows.first { $0.register == EntryID(key: key("x")).register }?.accepted.ballot == ballot
        )
    }
}
