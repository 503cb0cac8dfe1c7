import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import Testing

@testable import HoldfastNode

@Suite("The replica, and recovery from any host with data (R10 to R12)")
struct ReplicaTests {
    private let a = name("a")
    private let b = name("b")
    private let c = name("c")
    private let d = name("d")

    /// Hosts of which only `a` votes, with pages so small that a scan takes several updates.
    private func cluster(_ names: [HostName], waiting: [HostName] = []) throws -> Cluster {
        var cluster = try Cluster.joined(names, waiting: waiting) {
            ($0.sweepCount, $0.stepLimit) = (5, 1)
        }
        guard names.count > 2 else { return cluster }
        try cluster.change(.seats(1, [self.a]), at: self.a)
        cluster.run(for: .seconds(4))
        return cluster
    }

    private func isMirror(_ cluster: Cluster, _ host: HostName) -> Bool {
        cluster.hosts[host]?.disk.registers == cluster.hosts[self.a]?.disk.registers
    }

    private func status(_ cluster: Cluster, _ host: HostName) -> NodeStatus? {
        cluster.hosts[host]?.node?.status(at: cluster.moment)
    }

    private func lose(_ hosts: [HostName], _ cluster: inout Cluster) {
        for host in hosts { cluster.crashMachine(host) }
        cluster.run(for: .seconds(6))
    }

    private func recover(
        on host: HostName, without lost: [HostName], _ cluster: inout Cluster,
        _ place: SourceLocation = #_sourceLocation
    ) throws {
        try cluster.change(.recover(lost: lost), at: host, place)
        cluster.run(for: .seconds(10))
    }

    private func refusal(
        on host: HostName, without lost: [HostName], _ cluster: inout Cluster
    ) -> MembershipRefusal? {
        guard
            case .membership(.refused(let refusal)) = cluster.answer(.recover(lost: lost), at: host)
        else { return nil }
        return refusal
    }

    /// Deletes `names` and enough other entries for their tombstones to be collected.
    private func deleteAndCollect(_ names: [String], _ cluster: inout Cluster) throws {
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

    @Test("the replica has each change on disk within 20 ms, and collects tombstones")
    func follows() throws {
        var cluster = try self.cluster([self.a, self.b])
        for value in ["1", "2", nil, "3"] {
            cluster.set("x", to: value, at: self.a)
            cluster.run(for: .milliseconds(20))
            #expect(self.isMirror(cluster, self.b))
        }
        try self.deleteAndCollect(["x"], &cluster)
        #expect(self.isMirror(cluster, self.b))
        #expect([self.a, self.b].allSatisfy { self.status(cluster, $0)?.replica == self.b })
    }

    @Test("the replica catches up on collected deletions", arguments: ["partition", "a", "b"])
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
        #expect(self.isMirror(cluster, self.b))
        #expect(self.status(cluster, self.a)?.replica == self.b)
    }

    @Test("a replica whose disk hangs does not delay the voter, and is replaced")
    func hangingReplica() throws {
        var cluster = try self.cluster([self.a, self.b, self.c])
        #expect(self.status(cluster, self.c)?.replica == self.b)
        cluster.hangingDisks = [self.b]
        let began = cluster.now
        for number in 0..<10 { cluster.set("x\(number)", to: "1", at: self.a) }
        #expect(cluster.now - began < 50_000_000)
        cluster.run(for: .seconds(8))
        #expect(self.isMirror(cluster, self.c) && self.status(cluster, self.c)?.replica == self.c)
    }

    @Test("an idle replica does not write, and other hosts get no replica messages")
    func idleCost() throws {
        var cluster = try self.cluster([self.a, self.b, self.c, self.d])
        let recorder = Recorder()
        cluster.passes = recorder.passing
        let operation = try #require(cluster.hosts[self.b]?.disk.operation)
        cluster.run(for: .seconds(10))
        let messages = recorder.messages.filter {
            if case .replica = $0.message { true } else { false }
        }
        #expect(messages.allSatisfy { Set([$0.from, $0.to]) == [self.a, self.b] })
        #expect((18...30).contains(messages.count))
        #expect(cluster.hosts[self.b]?.disk.operation ?? 0 <= operation + 1)
    }

    // MARK: Recovery

    @Test("after a removal leaves one voter, the restarted replica recovers everything")
    func afterRemoval() throws {
        var cluster = try Cluster.joined([self.a, self.b, self.c])
        cluster.set("before", to: "1", at: self.a)
        self.lose([self.c], &cluster)
        try cluster.change(.remove(self.c), at: self.b)
        cluster.run(for: .seconds(2))
        cluster.set("after", to: "2", at: self.a)
        let written = cluster.moment.wall
        cluster.run(for: .milliseconds(50))
        #expect(self.refusal(on: self.b, without: [self.a], &cluster) == .isAlive(self.a))
        cluster.crashAgent(self.b)
        cluster.start(self.b)
        self.lose([self.a], &cluster)
        let mark = try #require(self.status(cluster, self.b)?.dataHolders.first?.mark)
        #expect(mark.isComplete && mark.time >= written)
        try self.recover(on: self.b, without: [self.a], &cluster)
        #expect(cluster.value(of: "before", at: self.b) == "1")
        #expect(cluster.value(of: "after", at: self.b) == "2")
    }

    @Test("either old voter recovers when the only next voter dies", arguments: ["b", "c"])
    func nextVoterDies(on host: String) throws {
        var cluster = try Cluster.joined([self.a, self.b, self.c])
        // Each survivor lacks one value.
        for missing in [self.b, self.c] {
            cluster.passes = { envelope, _, to in
                if case .accept(_, let register, _, _) = envelope.message, register.isOfEntries {
                    return to != missing || register != EntryID(key: key("not-\(missing)")).register
                }
                return true
            }
            cluster.set("not-\(missing)", to: "1", at: self.a)
        }
        cluster.heal()
        _ = cluster.ask(.seats(1, [self.a]), at: self.b)
        let isChosen = cluster.run(until: { $0.voterNames(at: self.b) == "a" }, within: .seconds(1))
        try #require(isChosen)
        self.lose([self.a], &cluster)
        try self.recover(on: name(host), without: [self.a], &cluster)
        for reader in [self.b, self.c] {
            #expect(cluster.value(of: "not-b", at: reader) == "1")
            #expect(cluster.value(of: "not-c", at: reader) == "1")
        }
    }

    @Test("a former voter recovers with the replica's rows, and deleted values stay deleted")
    func formerVoter() throws {
        var cluster = try Cluster.joined([self.a, self.b, self.c]) { $0.sweepCount = 5 }
        for name in ["deleted", "changed"] { cluster.set(name, to: "old", at: self.a) }
        try cluster.change(.seats(1, [self.a]), at: self.a)
        try self.deleteAndCollect(["deleted"], &cluster)
        cluster.set("changed", to: "new", at: self.a)
        cluster.run(for: .milliseconds(50))
        self.lose([self.a], &cluster)
        #expect(self.status(cluster, self.c)?.dataHolders.map(\.host) == [self.b, self.c])
        try self.recover(on: self.c, without: [self.a], &cluster)
        #expect(cluster.value(of: "deleted", at: self.b) == nil)
        #expect(cluster.value(of: "changed", at: self.b) == "new")
    }

    @Test("the rows survive the loss of the voter at any step from one vote to three")
    func lossWhileGrowing() throws {
        var start = try self.cluster([self.a, self.b], waiting: [self.c])
        for number in 0..<40 { start.set("x\(number)", to: "1", at: self.a) }
        start.run(for: .seconds(1))
        start.join(self.c, through: self.a)
        let conditions: [(Cluster) -> Bool] = [
            { $0.hosts[self.b]?.node?.acceptor.hasStaleRows == true },
            { $0.voterNames(at: self.a) == "abc" },
        ]
        for condition in conditions {
            var cluster = start
            let isReached = cluster.run(until: condition, within: .seconds(5))
            try #require(isReached)
            self.lose([self.a], &cluster)
            try self.recover(on: self.b, without: [self.a], &cluster)
            for number in 0..<40 { #expect(cluster.value(of: "x\(number)", at: self.c) == "1") }
        }
    }

    @Test("a host without data names the hosts that have some")
    func noData() throws {
        var cluster = try self.cluster([self.a, self.b, self.c, self.d])
        self.lose([self.a], &cluster)
        #expect(
            self.refusal(on: self.d, without: [self.a], &cluster)
                == .hasNoData(others: [self.b, self.c]))
        let lost = [self.a, self.b, self.c]
        self.lose(lost, &cluster)
        #expect(self.refusal(on: self.d, without: lost, &cluster) == .hasNoData(others: []))
    }

    @Test("a host without data recovers for a voter that was removed just before the loss")
    func removedHolder() throws {
        var cluster = try self.cluster([self.a, self.b], waiting: [self.c])
        try cluster.change(.seats(1, [self.a]), at: self.a)
        cluster.join(self.c, through: self.a)
        cluster.run(for: .seconds(4))
        cluster.set("x", to: "1", at: self.a)
        try cluster.change(.remove(self.a), at: self.a)
        let isChosen = cluster.run(until: { $0.voterNames(at: self.a) == "b" }, within: .seconds(5))
        try #require(isChosen)
        self.lose([self.b], &cluster)
        #expect(self.refusal(on: self.a, without: [self.b], &cluster) == .recoverOn(self.c))
        try self.recover(on: self.c, without: [self.b], &cluster)
        #expect(cluster.value(of: "x", at: self.c) == "1")
    }

    @Test("two survivors never both recover")
    func onlyOne() throws {
        var cluster = try self.cluster([self.a, self.b, self.c])
        cluster.isolate(self.c)
        self.lose([self.a], &cluster)
        #expect(self.refusal(on: self.b, without: [self.a], &cluster) == .isSilent([self.c]))
        #expect(self.refusal(on: self.c, without: [self.a], &cluster) == .isSilent([self.b]))
        cluster.heal()
        cluster.run(for: .seconds(2))
        let requests = [self.b, self.c].map { cluster.ask(.recover(lost: [self.a]), at: $0) }
        cluster.run(for: .seconds(12))
        #expect(cluster.responses[requests[1]] == .membership(.refused(.recoverOn(self.b))))
        #expect(cluster.voterNames(at: self.c) == "b")
    }

    @Test("a partitioned voter does not recover beside spares that have become voters")
    func sparesHaveQuorum() throws {
        let e = name("e")
        var cluster = try Cluster.joined([self.a, self.b, self.c, self.d, e])
        cluster.isolate(self.a)
        cluster.run(for: .seconds(8))
        try cluster.change(.seats(3, [self.b, self.d, e]), at: self.b)
        cluster.run(for: .seconds(2))
        self.lose([self.b, self.c], &cluster)
        cluster.set("x", to: "1", at: self.d)
        try #require(cluster.voterNames(at: self.a) == "abc")
        #expect(self.status(cluster, self.a)?.silentMembers == [self.b, self.c, self.d, e])
        #expect(
            self.refusal(on: self.a, without: [self.b, self.c], &cluster) == .isSilent([self.d, e]))
    }

    @Test("only silent non-voters must be named, and they are removed")
    func silentSpare() throws {
        let e = name("e")
        var cluster = try Cluster.joined([self.a, self.b, self.c, self.d, e])
        self.lose([self.b, self.c, e], &cluster)
        #expect(self.refusal(on: self.a, without: [self.b, self.c], &cluster) == .isSilent([e]))
        try self.recover(on: self.a, without: [self.b, self.c, e], &cluster)
        cluster.start(e)
        cluster.run(for: .seconds(10))
        #expect(cluster.isServing(self.d) && self.status(cluster, e)?.removed != nil)
    }

    @Test("a host that missed two recoveries cannot recover, and reports that it was removed")
    func missedTwoRecoveries() throws {
        var cluster = try Cluster.joined([self.a, self.b, self.c, self.d])
        self.lose([self.b, self.c], &cluster)
        try self.recover(on: self.a, without: [self.b, self.c], &cluster)
        cluster.run(for: .seconds(10))
        self.lose([self.a], &cluster)
        try self.recover(on: self.d, without: [self.a], &cluster)
        cluster.start(self.c)
        cluster.run(for: .seconds(4))
        for lost in [[self.a, self.b, self.d], [self.a, self.b]] {
            #expect(self.refusal(on: self.c, without: lost, &cluster) == .isAlive(self.d))
        }
        let vitals = try #require(cluster.hosts[self.c]?.node?.vitals(at: cluster.moment))
        #expect(vitals.isShutOut && vitals.foreignHosts.isEmpty)
        #expect(cluster.hosts[self.d]?.node?.vitals(at: cluster.moment).isRemoved == false)
    }

    @Test("a clock that is behind the data is refused (R7)", arguments: [2, 3])
    func slowClock(hostCount: Int) throws {
        let names = Array([self.a, self.b, self.c].prefix(hostCount))
        let lost = names.filter { $0 != self.b }
        var cluster = try Cluster.joined(names)
        // A replica has the time in its mark; a voter has it only in its rows.
        if hostCount == 3 {
            var spec = JobSpec(command: ["tick"])
            spec.schedule = JobSchedule(.every(.seconds(60), anchor: WallTime(milliseconds: 0)))
            _ = cluster.answer(.change(key("tick"), .declare(spec)), at: self.a)
        }
        cluster.run(for: .seconds(1))
        for host in names { cluster.crashMachine(host) }
        cluster.wallShift[self.b] = -3_600_000
        cluster.start(self.b)
        cluster.run(for: .seconds(6))
        var copy = try #require(cluster.hosts[self.b]?.node)
        #expect(throws: RecoveryBase.ClockError.self) { try copy.adoptCopy(above: nil) }
        guard case .wrongClock(.beforeBackup) = self.refusal(on: self.b, without: lost, &cluster)
        else {
            Issue.record("the clock was not refused")
            return
        }
        try cluster.change(.recover(lost: lost, above: 1), at: self.b)
    }

    @Test("recovery is refused while another survivor reaches the voter")
    func voterIsAlive() throws {
        var cluster = try self.cluster([self.a, self.b, self.c])
        cluster.passes = { _, from, to in Set([from, to]) != [self.a, self.b] }
        cluster.run(for: .seconds(8))
        #expect(self.refusal(on: self.b, without: [self.a], &cluster) == .reachesQuorum(self.c))
    }

    @Test("a voter that was only partitioned stops when it meets the recovered cluster")
    func voterReturns() throws {
        var cluster = try self.cluster([self.a, self.b])
        cluster.isolate(self.a)
        cluster.run(for: .seconds(6))
        try self.recover(on: self.b, without: [self.a], &cluster)
        cluster.set("x", to: "new", at: self.b)
        cluster.set("x", to: "old", at: self.a)
        cluster.heal()
        cluster.run(for: .seconds(10))
        #expect(self.status(cluster, self.a)?.removed != nil && !cluster.isServing(self.a))
        #expect(cluster.value(of: "x", at: self.b) == "new")
    }
}
