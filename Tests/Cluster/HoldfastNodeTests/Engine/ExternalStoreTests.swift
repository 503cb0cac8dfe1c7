import HoldfastCore
import HoldfastEngine
import HoldfastPaxos
import HoldfastRecords
import MemoryStore
import Testing

@testable import HoldfastNode

@Suite("External store")
struct ExternalStoreTests {
    private static let names = ["a", "b", "c"].map { name($0) }
    private let a = Self.names[0]
    private let b = Self.names[1]
    private let c = Self.names[2]

    private func cluster(standbys: Int = 2) throws -> TestCluster {
        try .joined(Self.names) { $0.storeHosts = Set(Self.names.prefix(1 + standbys)) }
    }

    private func head(_ cluster: TestCluster) throws -> StoreHead {
        try StoreHead(bytes: #require(cluster.store.head))
    }

    private func health(_ cluster: TestCluster, _ host: HostName) -> StoreHealth? {
        cluster.hosts[host]?.node?.value.status(at: cluster.currentTime).store
    }

    /// Starts a job that prefers `host`, and returns its key.
    private func startJob(on host: HostName, _ cluster: inout TestCluster) throws -> Key {
        var spec = JobSpec(command: ["/bin/job"])
        spec.placement.prefer = [Label(name: "host", value: host.text)]
        let job = key("on-\(host)")
        _ = cluster.perform(.change(job, .declare(spec)), at: host)
        let isRunning = cluster.run(until: { $0.runners(of: job) == [host] }, within: .seconds(5))
        try #require(isRunning)
        return job
    }

    @Test("A standby takes over with all rows, and only the dead voter's jobs move (V4, V5)")
    func takeover() throws {
        var cluster = try self.cluster(standbys: 1)
        let moved = try self.startJob(on: a, &cluster)
        let kept = try self.startJob(on: c, &cluster)
        let run = cluster.liveRun(of: kept, on: c)
        cluster.set("x", to: "1", at: c)
        #expect(self.health(cluster, c)?.standbys == [b])
        let version = try self.head(cluster).version
        cluster.crashMachine(a)
        cluster.run(for: .seconds(5))
        #expect(cluster.runners(of: moved).isEmpty)
        #expect(try self.head(cluster).version == version + 2 && cluster.voterNames(at: c) == "b")
        cluster.run(for: .seconds(2))
        #expect(cluster.runners(of: moved).count == 1 && cluster.liveRun(of: kept, on: c) == run)
        #expect(cluster.value(of: "x", at: c) == "1")
        #expect(cluster.hosts[b]?.node?.value.members.map(\.host) == Self.names)
    }

    @Test("A voter whose configuration has lost the engine does not vote from its disk (V4)")
    func lostEngine() throws {
        var cluster = try self.cluster(standbys: 0)
        cluster.crashAgent(a)
        cluster.storeHosts = []
        cluster.start(a)
        cluster.run(for: .seconds(5))
        #expect(cluster.perform(.read(key("x")), at: a) == .noQuorum)
        #expect(self.health(cluster, a)?.problem == .notConfigured)
    }

    @Test("A burst of changes is split into commits that the store accepts (V6)")
    func largeBatch() throws {
        var cluster = try self.cluster()
        let requests = (0..<600).map { number in
            let put = EntryPut(
                value: Array(repeating: 1, count: number < 40 ? 60_000 : 1), condition: .any,
                at: cluster.currentTime.wall)
            return cluster.submit(
                .changeEntry(EntryID(key: key("k\(number)")), .put(put), within: nil), at: a)
        }
        cluster.run(for: .seconds(1))
        #expect(
            requests.allSatisfy {
                if case .entry(_?, nil) = cluster.responses[$0] { true } else { false }
            })
        #expect(self.health(cluster, a)?.failureCount == 0)
        cluster.crashMachine(a)
        cluster.run(for: .seconds(3))
        #expect(cluster.value(of: "k599", at: b) == "\u{1}")
    }

    @Test("An idle cluster writes nothing to its own disks, and heartbeats share commits")
    func idle() throws {
        let names = (1...14).map { name("h\($0)") }
        var cluster = try TestCluster.joined(names) { $0.storeHosts = Set(names.prefix(2)) }
        // The replica records from time to time that its copy is complete (R10).
        func writeCounts() -> [UInt64?] {
            names.filter { $0 != names[1] }.map { cluster.hosts[$0]?.disk.commitNumber }
        }
        let disks = writeCounts()
        let before = try self.head(cluster)
        cluster.run(for: .seconds(20))
        #expect(writeCounts() == disks)
        #expect(try (40...211).contains(self.head(cluster).commitNumber - before.commitNumber))
    }

    @Test("In a store that is nearly full, reads cause at most ten commits in each interval (D5)")
    func pacedReads() throws {
        var cluster = try self.cluster()
        cluster.hosts[a]?.node?.value.externalStore.isNearlyFull = true
        let before = try self.head(cluster).commitNumber
        for number in 0..<200 {
            _ = cluster.submit(.read(key("k\(number)")), at: a)
            cluster.run(for: .milliseconds(10))
        }
        #expect(try self.head(cluster).commitNumber - before <= 32)
        cluster.set("x", to: "1", at: b)
        #expect(cluster.value(of: "x", at: c) == "1")
    }

    /// Runs the cluster, and expects that none of `hosts` reaches its soft deadline.
    private func expectLeases(
        _ cluster: inout TestCluster, _ hosts: [HostName] = Self.names, for time: Duration,
        sourceLocation: SourceLocation = #_sourceLocation
    ) {
        let hasLostLease = cluster.run(
            until: { cluster in hosts.contains { cluster.hosts[$0]?.node?.value.mayLaunch != true }
            },
            within: time)
        #expect(!hasLostLease, sourceLocation: sourceLocation)
    }

    @Test(
        "During an outage every lease is renewed, and no request is answered or kept (V12)",
        arguments: 0...2)
    func outage(standbys: Int) throws {
        var cluster = try self.cluster(standbys: standbys)
        let job = try self.startJob(on: c, &cluster)
        let run = cluster.liveRun(of: job, on: c)
        cluster.isStoreDown = true
        self.expectLeases(&cluster, for: .seconds(5))
        #expect(Self.names.allSatisfy { cluster.hosts[$0]?.node?.value.quorum.awaitsStore == true })
        #expect(cluster.perform(.read(key("x")), at: a) == .noQuorum)
        func size() -> Int { "\(cluster.hosts[a]?.node?.value.externalStore as Any)".utf8.count }
        let before = size()
        for number in 0..<100 { _ = cluster.submit(.read(key("k\(number)")), at: b) }
        self.expectLeases(&cluster, for: .seconds(30))
        #expect(size() < before + 2000)
        cluster.isStoreDown = false
        self.expectLeases(&cluster, for: .seconds(8))
        #expect(Self.names.allSatisfy(cluster.isServing) && cluster.liveRun(of: job, on: c) == run)
        for host in Self.names {
            let outage = try #require(self.health(cluster, host)?.lastOutage)
            #expect((35...42).contains(outage.duration.components.seconds))
        }
    }

    @Test(
        "An outage that begins as the term rises ends no lease (M19, V12)",
        arguments: [false, true])
    func outageAsTermRises(hasRisen: Bool) throws {
        var cluster = try self.cluster(standbys: 1)
        cluster.lease = .defaults(leaseDuration: .seconds(12))
        for host in Self.names {
            cluster.run(for: .seconds(5))
            cluster.crashAgent(host)
            cluster.start(host)
        }
        let isReached = cluster.run(
            until: { [a] in
                let node = $0.hosts[a]?.node
                let configuration =
                    hasRisen ? node?.value.configuration : node?.value.voterChange.next
                return configuration?.leaseDuration == .seconds(12)
            }, within: .seconds(20))
        try #require(isReached)
        cluster.isStoreDown = true
        cluster.run(for: .seconds(1))
        self.expectLeases(&cluster, for: .seconds(20))
        cluster.isStoreDown = false
        self.expectLeases(&cluster, for: .seconds(20))
        #expect(try self.head(cluster).leaseDuration == .seconds(12))
    }

    @Test("Leases end while a standby is down, but not while a host without the engine is (V12)")
    func secondFailure() throws {
        var cluster = try self.cluster(standbys: 1)
        cluster.isStoreDown = true
        cluster.crashMachine(c)
        self.expectLeases(&cluster, [a, b], for: .seconds(10))
        cluster.crashAgent(b)
        cluster.start(b)
        self.expectLeases(&cluster, [a], for: .seconds(10))
        cluster.crashAgent(b)
        cluster.run(for: .seconds(4))
        #expect(cluster.hosts[a]?.node?.value.mayLaunch == false)
        #expect(self.health(cluster, a)?.missingStandby == b)
        cluster.run(for: .seconds(20))
        cluster.start(b)
        cluster.run(for: .seconds(3))
        self.expectLeases(&cluster, [a, b], for: .seconds(5))
    }

    @Test(
        "If the store returns for only one host, no lease ends (V12)",
        arguments: Self.names.prefix(2))
    func partialReturn(host: HostName) throws {
        var cluster = try self.cluster()
        cluster.cutFromStore = Set(Self.names)
        cluster.run(for: .seconds(10))
        cluster.cutFromStore.remove(host)
        self.expectLeases(&cluster, for: .seconds(10))
        #expect(cluster.voterNames(at: c) == host.text && cluster.isServing(c))
    }

    @Test(
        "A host that gets the engine after the voter's loss needs a recovery, which keeps all rows (V12)"
    )
    func unrecordedStandby() throws {
        var cluster = try self.cluster(standbys: 0)
        cluster.set("x", to: "1", at: a)
        let survivor = cluster.hosts[a]?.node?.value.replicaHost == b ? c : b
        let lost = Self.names.filter { $0 != survivor }
        for host in lost { cluster.crashMachine(host) }
        cluster.crashAgent(survivor)
        cluster.storeHosts.insert(survivor)
        cluster.start(survivor)
        cluster.run(for: .seconds(10))
        #expect(
            try self.health(cluster, survivor)?.problem == .notStandby
                && self.head(cluster).voter.host == a)
        try cluster.changeMembership(.recover(lost: lost), at: survivor)
        cluster.run(for: .seconds(15))
        #expect(cluster.value(of: "x", at: survivor) == "1")
    }

    @Test("A recovery that could not mark the head does not stop the cluster later (V12)")
    func abortedRecovery() throws {
        var cluster = try self.cluster(standbys: 0)
        for host in [a, b] { cluster.crashAgent(host) }
        cluster.storeHosts.insert(b)
        cluster.start(b)
        cluster.run(for: .seconds(10))
        let request = cluster.submit(.recover(lost: [a]), at: b)
        cluster.isStoreDown = true
        cluster.run(for: .seconds(10))
        #expect(cluster.responses[request] != nil)
        cluster.isStoreDown = false
        cluster.run(for: .seconds(2))
        cluster.start(a)
        cluster.run(for: .seconds(15))
        #expect(Self.names.allSatisfy(cluster.isServing))
    }

    @Test("A host that reconnects later than the store keeps its session (S13, V12)")
    func graceAfterOutage() throws {
        var cluster = try self.cluster(standbys: 0)
        let session = try unwrap(cluster.hosts[c]?.node?.value.localSessionID)
        cluster.isolate(c)
        cluster.isStoreDown = true
        cluster.run(for: .seconds(15))
        cluster.isStoreDown = false
        cluster.run(for: .seconds(2))
        cluster.shouldDeliver = { _, _, _ in true }
        cluster.run(for: .seconds(10))
        #expect(cluster.hosts[c]?.node?.value.localSessionID == session)
    }

    @Test("With commits of a fifth of the lease, everything works and nothing is repeated (V11)")
    func slowStore() throws {
        var cluster = try self.cluster(standbys: 1)
        let kept = try self.startJob(on: b, &cluster)
        let moved = try self.startJob(on: c, &cluster)
        let run = cluster.liveRun(of: kept, on: b)
        let version = try self.head(cluster).version
        cluster.commitTime = .milliseconds(1200)
        self.expectLeases(&cluster, for: .seconds(20))
        for host in Self.names {
            cluster.set("\(host)", to: "1", at: host)
            #expect(cluster.value(of: "\(host)", at: c) == "1")
        }
        let backup = cluster.perform(.backup(1, after: nil), at: b)
        #expect({ if case .backup = backup { true } else { false } }())
        for host in [a, b] {
            var spec = JobSpec(command: ["/bin/job"])
            spec.placement.prefer = [Label(name: "host", value: host.text)]
            let job = key("slow-\(host)")
            _ = cluster.submit(.change(job, .declare(spec)), at: c)
            cluster.run(for: .seconds(11))
            #expect(cluster.runners(of: job) == [host])
        }
        cluster.crashMachine(c)
        let hasMoved = cluster.run(
            until: { $0.runners(of: moved).count == 1 }, within: .seconds(30))
        cluster.start(c)
        cluster.replaceGuard(c)
        let hasReturned = cluster.run(until: { $0.isServing(c) }, within: .seconds(30))
        #expect(hasMoved && hasReturned)
        #expect(
            try cluster.liveRun(of: kept, on: b) == run && self.head(cluster).version == version)
        #expect(self.health(cluster, a)?.failureCount == 0)
    }

    @Test("A voter that is cut off from the store is replaced before any lease ends (V5)")
    func cutVoter() throws {
        var cluster = try self.cluster(standbys: 1)
        cluster.cutFromStore = [a]
        self.expectLeases(&cluster, for: .seconds(10))
        #expect(cluster.voterNames(at: c) == "b")
    }

    @Test("A voter whose disk hangs is replaced, and keeps the job that only it can run (D6, V9)")
    func hungVoter() throws {
        var cluster = try self.cluster(standbys: 1)
        let free = try self.startJob(on: a, &cluster)
        let pinned = key("pinned")
        var spec = JobSpec(command: ["/bin/job"])
        spec.placement.require = [Label(name: "host", value: a.text)]
        _ = cluster.perform(.change(pinned, .declare(spec)), at: a)
        cluster.run(for: .seconds(2))
        let run = try #require(cluster.liveRun(of: pinned, on: a))
        cluster.hangingDisks = [a]
        cluster.deliver(.diskStalled(true), to: a, after: .zero)
        self.expectLeases(&cluster, for: .seconds(30))
        #expect(cluster.voterNames(at: c) == "b" && cluster.liveRun(of: pinned, on: a) == run)
        #expect(cluster.runners(of: free).map { $0 == a } == [false])
        cluster.set("x", to: "1", at: c)
        cluster.hangingDisks = []
        cluster.crashAgent(a)
        cluster.start(a)
        cluster.run(for: .seconds(10))
        #expect(cluster.value(of: "x", at: a) == "1" && cluster.liveRun(of: pinned, on: a) == run)
    }

    @Test("A replica whose disk hangs as the version changes is replaced (D6, R10)")
    func hungReplica() throws {
        var cluster = try self.cluster(standbys: 0)
        let replica = try unwrap(cluster.hosts[a]?.node?.value.replicaHost)
        var spec = JobSpec(command: ["/bin/job"])
        spec.placement.require = [Label(name: "host", value: replica.text)]
        _ = cluster.perform(.change(key("pinned"), .declare(spec)), at: a)
        cluster.run(for: .seconds(2))
        cluster.crashAgent(a)
        cluster.hangingDisks = [replica]
        cluster.deliver(.diskStalled(true), to: replica, after: .zero)
        cluster.start(a)
        cluster.run(for: .seconds(20))
        #expect(cluster.hosts[a]?.node?.value.replicaHost == (replica == b ? c : b))
    }

    @Test("A voter that reaches only the store gives way before other hosts lose their leases (V9)")
    func isolatedVoter() throws {
        var cluster = try self.cluster()
        let job = try self.startJob(on: c, &cluster)
        let run = cluster.liveRun(of: job, on: c)
        cluster.isolate(a)
        cluster.run(for: .seconds(30))
        #expect(try self.head(cluster).voter.host != a && self.head(cluster).version == 3)
        #expect(cluster.liveRun(of: job, on: c) == run)
    }

    @Test("Hosts that cannot reach each other settle on one voter (V9)")
    func fragments() throws {
        var cluster = try self.cluster()
        let job = try self.startJob(on: c, &cluster)
        cluster.shouldDeliver = { _, _, _ in false }
        cluster.run(for: .seconds(25))
        #expect(try cluster.runners(of: job) == [self.head(cluster).voter.host])
    }

    @Test("A removed voter is replaced, unless it has no standby (V9)", arguments: [0, 1])
    func removal(standbys: Int) throws {
        var cluster = try self.cluster(standbys: standbys)
        let response = cluster.perform(.remove(a), at: c)
        cluster.run(for: .seconds(1))
        #expect((response == .membership(.refused(.noStandby(a, .etcd)))) == (standbys == 0))
        #expect(cluster.voterNames(at: c) == (standbys == 0 ? "a" : "b"))
    }

    @Test(
        "The voter repairs a store that has lost its commits, and no lease ends (V13)",
        arguments: 0...2)
    func repair(standbys: Int) throws {
        var cluster = try self.cluster(standbys: standbys)
        cluster.set("deleted", to: "1", at: a)
        let snapshot = cluster.store
        let deletion = EntryDeletion(at: cluster.currentTime.wall)
        _ = cluster.perform(
            .changeEntry(EntryID(key: key("deleted")), .delete(deletion), within: nil), at: a)
        let large = String(repeating: "x", count: 60_000)
        for number in 0..<150 { cluster.set("k\(number)", to: number < 20 ? large : "1", at: a) }
        cluster.store = snapshot
        cluster.isStoreDown = true
        self.expectLeases(&cluster, for: .seconds(5))
        cluster.isStoreDown = false
        self.expectLeases(&cluster, for: .seconds(5))
        #expect(try self.head(cluster).state == .serving)
        cluster.crashAgent(a)
        cluster.start(a)
        cluster.run(for: .seconds(3))
        #expect(
            ["k19", "k99", "deleted"].map { cluster.value(of: $0, at: c) } == [large, "1", nil])
    }

    @Test(
        "A repair waits for a standby that is down, unless the operator recovers (V13)",
        arguments: [false, true])
    func unconfirmedRepair(recovers: Bool) throws {
        var cluster = try self.cluster(standbys: 1)
        let snapshot = cluster.store
        cluster.set("x", to: "1", at: a)
        cluster.crashAgent(b)
        cluster.store = snapshot
        cluster.run(for: .seconds(15))
        #expect(try self.head(cluster).state == .restored && !cluster.isServing(a))
        if recovers {
            try cluster.changeMembership(.recover(lost: [b]), at: a)
        } else {
            cluster.start(b)
        }
        cluster.run(for: .seconds(15))
        #expect(cluster.value(of: "x", at: c) == "1")
    }

    private static let rowOfX = EntryID(key: key("x")).register.storeKey

    @Test(
        "The voter finds a row that is missing, changed or added, and no lease ends (V15)",
        arguments: 0...2)
    func damagedRow(kind: Int) throws {
        var cluster = try self.cluster()
        cluster.set("x", to: "1", at: a)
        let intact = try #require(cluster.store[Self.rowOfX])
        cluster.store[kind == 2 ? [1] : Self.rowOfX] = kind == 0 ? nil : intact.dropLast() + [7]
        self.expectLeases(&cluster, for: .seconds(30))
        #expect(cluster.store[Self.rowOfX] == intact && cluster.store[[1]] == nil)
    }

    @Test(
        "Wrong rows are repaired although writes continue, or the voter dies in one (V13, V15)",
        arguments: [false, true])
    func damageUnderWrites(restarts: Bool) throws {
        var cluster = try self.cluster(standbys: 1)
        for name in ["x"] + (0..<15).map({ "k\($0)" }) { cluster.set(name, to: "1", at: a) }
        for row in cluster.store.allRows { cluster.store[row.key] = nil }
        if restarts {
            cluster.commitTime = .milliseconds(100)
            _ = cluster.submit(.change(key("job"), .declare(JobSpec(command: ["/bin/job"]))), at: a)
            let isVisible = cluster.run(until: { !$0.store.allRows.isEmpty }, within: .seconds(2))
            try #require(isVisible)
            cluster.crashAgent(a)
            cluster.start(a)
        }
        for number in 0..<15 {
            cluster.run(for: .seconds(2))
            cluster.set("k\(number)", to: "2", at: a)
        }
        #expect(cluster.store[Self.rowOfX] != nil)
    }

    @Test("A copy from before a recovery is repaired, even if a standby reads it first (V14)")
    func copyOfEarlierCluster() throws {
        var cluster = try self.cluster(standbys: 1)
        cluster.crashAgent(a)
        cluster.start(a)
        cluster.run(for: .seconds(3))
        let snapshot = exchange(&cluster.store, with: .init())
        cluster.run(for: .seconds(8))
        try cluster.changeMembership(.recover(lost: []), at: a)
        cluster.run(for: .seconds(20))
        cluster.set("x", to: "1", at: a)
        cluster.store = snapshot
        cluster.cutFromStore = [a]
        self.expectLeases(&cluster, for: .seconds(2))
        cluster.cutFromStore = []
        self.expectLeases(&cluster, for: .seconds(8))
        #expect(cluster.store[Self.rowOfX] != nil)
    }

    enum Remedy: CaseIterable { case restoreEnds, voterReturns, recovery }

    @Test(
        "A standby serves no rows that do not match, and keeps its own (V4)",
        arguments: Remedy.allCases)
    func halfRestored(remedy: Remedy) throws {
        var cluster = try self.cluster(standbys: 1)
        cluster.set("x", to: "1", at: a)
        cluster.run(for: .seconds(2))
        cluster.crashAgent(a)
        let row = exchange(&cluster.store[Self.rowOfX], with: nil)
        cluster.run(for: .seconds(15))
        #expect(self.health(cluster, b)?.problem == .mismatched && !cluster.isServing(b))
        switch remedy {
        case .restoreEnds: cluster.store[Self.rowOfX] = row
        case .voterReturns: cluster.start(a)
        case .recovery: try cluster.changeMembership(.recover(lost: [a]), at: b)
        }
        cluster.run(for: .seconds(15))
        #expect(cluster.value(of: "x", at: c) == "1" && cluster.store[Self.rowOfX] != nil)
    }

    @Test("A restarted voter resumes its repair, however often it is interrupted (V13)")
    func interruptedRepair() throws {
        var cluster = try self.cluster()
        let snapshot = cluster.store
        cluster.set("x", to: "1", at: a)
        cluster.store = snapshot
        cluster.commitTime = .milliseconds(100)
        let lastChange = try self.head(cluster).lastChange
        for state in [StoreHead.State.restored, .loading, .incomplete, .loading, .incomplete] {
            let isReached = cluster.run(
                until: {
                    (try? self.head($0)).map { $0.state == state && $0.lastChange > lastChange }
                        == true
                },
                within: .seconds(15))
            try #require(isReached)
            cluster.crashAgent(a)
            cluster.start(a)
        }
        cluster.run(for: .seconds(15))
        cluster.crashMachine(a)
        cluster.run(for: .seconds(5))
        #expect(cluster.value(of: "x", at: c) == "1")
    }

    @Test(
        "The voter outlasts an empty store, and repairs a copy from before its takeover (V13, V14)")
    func copyOfEarlierVoter() throws {
        var cluster = try self.cluster(standbys: 1)
        let snapshot = cluster.store
        cluster.cutFromStore = [a]
        cluster.run(for: .seconds(6))
        cluster.set("x", to: "1", at: b)
        cluster.store = .init()
        cluster.cutFromStore = []
        self.expectLeases(&cluster, for: .seconds(15))
        cluster.store = snapshot
        self.expectLeases(&cluster, for: .seconds(10))
        #expect(try self.head(cluster).voter.host == b && cluster.store[Self.rowOfX] != nil)
    }

    @Test("After a fork, a recovery takes the new rows of both histories, and no deleted one (R11)")
    func mergeOfFork() {
        var merger = SurvivorRowMerger()
        func add(version: UInt64, floor: UInt64, _ rows: [String: UInt64]) {
            merger.add(
                rows.map {
                    RegisterRow(
                        register: .key(key($0)),
                        accepted: Accepted(ballot: Ballot(counter: $1, incarnation: 1), value: [1]))
                }, mark: .init(version: version, floor: floor, time: WallTime(milliseconds: 0)))
        }
        add(version: 1, floor: 0, ["deleted": 5])
        add(version: 2, floor: 30, ["kept": 7])
        add(version: 3, floor: 10, ["deleted": 5, "forked": 11])
        merger.fork = .init(versions: 3...3, floor: 10)
        #expect(merger.merged.map(\.key.key) == ["forked", "kept"])
    }

    @Test("The voter does not repair a head that another host has marked for a restore (V13, R4)")
    func repairDuringRestore() throws {
        var cluster = try self.cluster(standbys: 0)
        var marked = try self.head(cluster)
        cluster.set("x", to: "1", at: a)
        marked.state = .restored
        marked.voter = .init(host: name("z"), acceptor: marked.voter.acceptor)
        marked.nonce = 0
        _ = try cluster.store.perform(
            .commit(StoreCommit(expected: cluster.store.head, head: marked.bytes)))
        cluster.run(for: .seconds(5))
        #expect(try self.head(cluster) == marked)
    }

    @Test("A recovery ends the wait for a standby that promises, but cannot read the store (V13)")
    func recoveryInsteadOfRepair() throws {
        var cluster = try self.cluster(standbys: 1)
        let snapshot = cluster.store
        cluster.set("x", to: "1", at: a)
        cluster.store = snapshot
        cluster.cutFromStore = [b]
        self.expectLeases(&cluster, for: .seconds(10))
        #expect(self.health(cluster, c)?.missingStandby == b)
        try cluster.changeMembership(.recover(lost: []), at: a)
        cluster.run(for: .seconds(15))
        #expect(cluster.value(of: "x", at: c) == "1")
    }

    @Test(
        "After a restart of the voter, a restored store needs a recovery, which loses nothing (V7)")
    func restoredStore() throws {
        var cluster = try self.cluster()
        let snapshot = cluster.store
        let refusal = NodeResponse.membership(.refused(.storeIsIntact(.etcd)))
        #expect(cluster.perform(.recover(lost: []), at: a) == refusal)
        cluster.set("x", to: "1", at: b)
        cluster.run(for: .seconds(2))
        cluster.store = snapshot
        for host in Self.names {
            cluster.crashAgent(host)
            cluster.start(host)
        }
        cluster.run(for: .seconds(15))
        #expect(try self.head(cluster).state == .restored)
        #expect(!Self.names.contains(where: cluster.isServing))
        try cluster.changeMembership(.recover(lost: []), at: a)
        cluster.run(for: .seconds(15))
        #expect(Self.names.allSatisfy(cluster.isServing))
        cluster.crashMachine(a)
        cluster.run(for: .seconds(3))
        #expect(cluster.value(of: "x", at: b) == "1")
    }

    @Test(
        "A recovery keeps the voter's writes, although a standby took over the restored store (V7)")
    func fork() throws {
        var cluster = try self.cluster(standbys: 1)
        cluster.set("x", to: "old", at: a)
        for host in [b, c] { cluster.crashAgent(host) }
        let snapshot = cluster.store
        for key in ["x", "y"] + (1...30).map({ "z\($0)" }) { cluster.set(key, to: "new", at: a) }
        cluster.run(for: .seconds(2))
        cluster.crashAgent(a)
        cluster.store = snapshot
        cluster.start(b)
        cluster.run(for: .seconds(2))
        for host in [a, c] { cluster.start(host) }
        cluster.run(for: .seconds(15))
        #expect(try self.head(cluster).state == .diverged)
        try cluster.changeMembership(.recover(lost: []), at: b)
        cluster.run(for: .seconds(15))
        #expect(["x", "y"].map { cluster.value(of: $0, at: c) } == ["new", "new"])
    }

    @Test("A recovery undoes no deletion, although the fork has had many takeovers (V7)")
    func longFork() throws {
        var cluster = try TestCluster.joined([a, b]) {
            $0.storeHosts = Set(Self.names)
            $0.tombstoneThreshold = 0
        }
        let deleted = ["deleted", "second", "third"].map { EntryID(key: key($0)) }
        for entry in deleted { cluster.set(entry.key.text, to: "1", at: a) }
        cluster.crashAgent(b)
        let snapshot = cluster.store
        let deletion = EntryDeletion(at: cluster.currentTime.wall)
        for entry in deleted {
            _ = cluster.perform(.changeEntry(entry, .delete(deletion), within: nil), at: a)
        }
        cluster.run(for: .seconds(120))
        try #require(cluster.store[deleted[0].register.storeKey] == nil)
        cluster.set("kept", to: "1", at: a)
        cluster.crashAgent(a)
        cluster.store = snapshot
        for number in 1...6 {
            cluster.crashAgent(b)
            cluster.start(b)
            cluster.run(for: .seconds(number == 1 ? 5 : 2))
            cluster.set("forked\(number)", to: "1", at: b)
        }
        cluster.start(a)
        cluster.run(for: .seconds(15))
        #expect(try self.head(cluster).state == .diverged)
        try cluster.changeMembership(.recover(lost: []), at: b)
        cluster.run(for: .seconds(15))
        let values = ["deleted", "kept", "forked1", "forked6"].map { cluster.value(of: $0, at: b) }
        #expect(values == [nil, "1", "1", "1"])
        cluster.crashAgent(b)
        cluster.start(b)
        cluster.run(for: .seconds(10))
        #expect(try self.head(cluster).takeoverVersion > 0 && self.head(cluster).takeovers.isEmpty)
    }

    @Test(
        "A fork is found even after more commits than were lost, and further takeovers (V7)",
        arguments: [1, 3])
    func shortFork(takeovers: Int) throws {
        var cluster = try self.cluster(standbys: 1)
        for host in [b, c] { cluster.crashAgent(host) }
        let snapshot = cluster.store
        cluster.set("x", to: "lost", at: a)
        cluster.run(for: .seconds(2))
        cluster.crashAgent(a)
        cluster.store = snapshot
        for _ in 1...takeovers {
            cluster.crashAgent(b)
            cluster.start(b)
            cluster.run(for: .seconds(15))
            cluster.set("forked", to: "1", at: b)
        }
        for host in [c, a] {
            cluster.start(host)
            cluster.run(for: .seconds(15))
        }
        #expect(try self.head(cluster).state == .diverged)
        try cluster.changeMembership(.recover(lost: []), at: b)
        cluster.run(for: .seconds(15))
        #expect(["x", "forked"].map { cluster.value(of: $0, at: c) } == ["lost", "1"])
    }

    enum Witness: CaseIterable { case restartedVoter, lateVoter, worker, restartedWorker }

    @Test(
        "The loss of one commit is noticed if any living host knows it (V7)",
        arguments: Witness.allCases)
    func smallLoss(witness: Witness) throws {
        var cluster = try self.cluster(standbys: 1)
        cluster.set("x", to: "early", at: a)
        let replica = cluster.store
        let version = try self.head(cluster).version
        let hasVoter = witness == .restartedVoter || witness == .lateVoter
        cluster.cutFromStore = [b]
        cluster.shouldDeliver = { [b] _, to, _ in to != b }
        cluster.set("x", to: "lost", at: hasVoter ? a : c)
        cluster.store = replica
        cluster.cutFromStore = witness == .lateVoter ? [a] : []
        if witness == .restartedWorker { cluster.run(for: .milliseconds(20)) }
        cluster.crashAgent(hasVoter ? c : a)
        for host in witness == .restartedVoter ? [a] : witness == .restartedWorker ? [c] : [] {
            cluster.crashAgent(host)
            cluster.start(host)
        }
        cluster.shouldDeliver = { _, _, _ in true }
        cluster.run(for: .seconds(10))
        #expect(try self.head(cluster).state == .restored && self.head(cluster).version == version)
    }

    @Test("The loss of commits that only renewed leases needs no recovery (V7)")
    func harmlessLoss() throws {
        var cluster = try self.cluster()
        let job = try self.startJob(on: c, &cluster)
        cluster.run(for: .seconds(3))
        let replica = cluster.store
        let run = cluster.liveRun(of: job, on: c)
        cluster.run(for: .seconds(3))
        cluster.store = replica
        cluster.run(for: .seconds(10))
        #expect(Self.names.allSatisfy(cluster.isServing) && cluster.liveRun(of: job, on: c) == run)
    }

    @Test("If the recovering host fails before its upload, the others recover without it (V10)")
    func abandonedRecovery() throws {
        var cluster = try self.cluster()
        cluster.set("x", to: "1", at: a)
        cluster.run(for: .seconds(2))
        let replica = try unwrap(cluster.hosts[a]?.node?.value.replicaHost)
        cluster.store = .init()
        cluster.run(for: .seconds(15))
        _ = cluster.submit(.recover(lost: []), at: a)
        cluster.run(for: .seconds(2))
        #expect(try self.head(cluster).state == .uploading)
        cluster.crashMachine(a)
        cluster.run(for: .seconds(20))
        try cluster.changeMembership(.recover(lost: [a]), at: replica)
        cluster.run(for: .seconds(15))
        #expect(cluster.value(of: "x", at: replica) == "1")
    }

    @Test("A voter remains if the voter and its last standby are removed at once (V9)")
    func simultaneousRemovals() throws {
        var cluster = try self.cluster(standbys: 1)
        cluster.set("x", to: "1", at: a)
        cluster.cutFromStore = [b]
        _ = cluster.perform(.remove(a), at: c)
        cluster.run(for: .milliseconds(200))
        // The standby takes over just after its own removal, of which it has not heard.
        cluster.isolate(b)
        let checksum = try self.head(cluster).checksum
        _ = cluster.submit(.remove(b), at: c)
        _ = cluster.run(
            until: { (try? self.head($0))?.checksum != checksum }, within: .seconds(1))
        cluster.cutFromStore = [a]
        cluster.run(for: .seconds(3))
        cluster.heal()
        cluster.cutFromStore = []
        cluster.run(for: .seconds(15))
        #expect(try self.head(cluster).voter.host == b)
        #expect(cluster.value(of: "x", at: c) == "1")
        let isRemoved = [a, b].map {
            cluster.hosts[$0]?.node?.value.health(at: cluster.currentTime).isRemoved
        }
        #expect(isRemoved == [true, false])
    }

    @Test("A removed standby that has restarted does not serve (V9)")
    func removedStandby() throws {
        var cluster = try self.cluster(standbys: 1)
        cluster.crashAgent(b)
        cluster.run(for: .seconds(10))
        try cluster.changeMembership(.remove(b), at: a)
        cluster.crashAgent(a)
        cluster.start(b)
        cluster.run(for: .seconds(15))
        #expect(!cluster.isServing(b) && !cluster.isServing(c))
        cluster.start(a)
        cluster.run(for: .seconds(15))
        #expect(try self.head(cluster).voter.host == a && cluster.isServing(c))
    }

    @Test("A recovery uses the rows of a restored store that no surviving host has (V7)")
    func salvage() throws {
        var cluster = try self.cluster()
        cluster.set("x", to: "1", at: a)
        let snapshot = cluster.store
        cluster.set("y", to: "lost", at: a)
        cluster.run(for: .seconds(2))
        let survivor = cluster.hosts[a]?.node?.value.replicaHost == b ? c : b
        let lost = Self.names.filter { $0 != survivor }
        for host in lost { cluster.crashMachine(host) }
        cluster.store = snapshot
        cluster.run(for: .seconds(7))
        try cluster.changeMembership(.recover(lost: lost), at: survivor)
        cluster.run(for: .seconds(15))
        #expect(cluster.value(of: "x", at: survivor) == "1")
    }

    @Test("A second cluster is not created over the first, and voters cannot be chosen (V10)")
    func refusals() throws {
        let other = name("z")
        var cluster = try TestCluster.joined(Self.names, waiting: [other]) {
            $0.storeHosts = [Self.names[0], other]
        }
        cluster.set("x", to: "1", at: a)
        #expect(
            cluster.perform(.createCluster(name: "prod"), at: other)
                == .membership(.refused(.store(.etcd, .foreign))))
        #expect(cluster.hosts[other]?.disk.configuration == nil)
        #expect(cluster.value(of: "x", at: b) == "1")
        #expect(
            cluster.perform(.setVoters(3, []), at: a)
                == .membership(.refused(.voterIsAutomatic(.etcd))))
    }

    @Test("The voter asks the other hosts for their clocks (C7)")
    func clockSources() throws {
        var cluster = try self.cluster(standbys: 0)
        let recorder = MessageRecorder()
        cluster.shouldDeliver = recorder.deliveringAll
        cluster.run(for: .seconds(12))
        var asked: Set<HostName> = []
        for sent in recorder.messages where sent.from == a {
            if case .clock(_, _, true, _) = sent.message { asked.insert(sent.to) }
        }
        #expect(asked == [b, c])
    }

    @Test("A host whose clock is left behind adopts the voter's cluster time (C7)")
    func timekeeper() throws {
        var cluster = try self.cluster(standbys: 0)
        cluster.clockSkewMilliseconds = [a: 3_600_000, b: 3_600_000]
        cluster.run(for: .seconds(30))
        let time = try unwrap(
            cluster.hosts[c]?.node?.value.clock.wall(at: cluster.currentTime(of: c)))
        #expect(abs(time.milliseconds - cluster.currentTime(of: a).wall.milliseconds) < 100)
    }

    @Test("A second recovery does not reserve the store for the cluster that it replaces (V10)")
    func secondRecovery() throws {
        var cluster = try self.cluster(standbys: 0)
        cluster.store = .init()
        cluster.run(for: .seconds(15))
        try cluster.changeMembership(.recover(lost: []), at: a)
        cluster.run(for: .seconds(20))
        cluster.crashAgent(a)
        cluster.store = .init()
        cluster.start(a)
        cluster.run(for: .seconds(15))
        let old = try unwrap(cluster.hosts[a]?.node?.value.configuration)
        try #require(old.isRecovered && cluster.store.head == nil)
        // The host polls the store while it writes the recovery.
        cluster.diskDelay = .seconds(1)
        _ = cluster.submit(.recover(lost: []), at: a)
        _ = cluster.run(until: { $0.store.head != nil }, within: .seconds(10))
        #expect(try self.head(cluster).cluster != old.cluster)
    }

    @Test("A standby whose disk hangs does not use a takeover that is only a swap (D6, V4)")
    func hungSuccessor() throws {
        var cluster = try self.cluster(standbys: 1)
        cluster.crashMachine(a)
        _ = cluster.run(until: { (try? self.head($0))?.state == .loading }, within: .seconds(10))
        cluster.hangingDisks = [b]
        let isSealing = cluster.run(
            until: { $0.hosts[b]?.node?.value.membership.isSealing == true }, within: .seconds(1))
        cluster.cutFromStore = [b]
        cluster.deliver(.diskStalled(true), to: b, after: .zero)
        cluster.run(for: .milliseconds(100))
        #expect(try isSealing && self.head(cluster).state == .loading)
        #expect([b, c].map { cluster.voterNames(at: $0) } == ["a", "a"])
    }
}
