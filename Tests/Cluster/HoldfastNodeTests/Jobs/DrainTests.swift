import HoldfastCore
import HoldfastGuardCore
import HoldfastRecords
import MemoryGuard
import TestSupport
import Testing

@testable import HoldfastNode

/// Tests draining hosts and rebalancing services (C9).
@Suite("Draining and rebalancing")
struct DrainTests {
    private static func service(_ change: (inout JobSpec) -> Void = { _ in }) -> JobSpec {
        var spec = JobSpec(command: ["/bin/sleep"])
        change(&spec)
        return spec
    }

    private static func pinned(_ host: HostName) -> Placement {
        Placement(require: [Label(name: "host", value: host.text)])
    }

    private static func declare(_ key: Key, _ spec: JobSpec, _ cluster: inout TestCluster) {
        let response = cluster.perform(.change(key, .declare(spec)), at: name("a"))
        guard case .changed = response else {
            Issue.record("\(key) was not declared: \(String(describing: response))")
            return
        }
    }

    private static func drain(
        _ host: HostName, _ drain: HostRecord.Drain?, _ cluster: inout TestCluster
    ) {
        let response = cluster.perform(.drain(host, drain), at: name("a"))
        guard case .membership(.done) = response else {
            Issue.record("\(host) was not drained: \(String(describing: response))")
            return
        }
    }

    private static func events(
        _ kind: ClusterEventLogEntry.Kind, _ cluster: TestCluster, at host: HostName = name("a")
    ) -> [ClusterEventLogEntry] {
        cluster.events.filter { $0.host == host && $0.event.kind == kind }.map(\.event)
    }

    @Test(
        "D6: A host whose disk hangs keeps exactly the services that no other host can run",
        arguments: [true, false], [true, false])
    func hungDisk(isDataDirectory: Bool, isShared: Bool) throws {
        var cluster = try TestCluster.serving()
        let (host, pinned, free) = (name("a"), key("pinned"), key("free"))
        Self.declare(pinned, Self.service { $0.placement = Self.pinned(host) }, &cluster)
        Self.declare(
            free, Self.service { $0.placement.prefer = Self.pinned(host).require }, &cluster)
        cluster.run(for: .seconds(2))
        try #require(cluster.runners(of: free) == [host])
        func setStalled(_ isStalled: Bool) {
            for (delay, other) in [host, name("b"), name("c")].prefix(isShared ? 3 : 1).enumerated()
            {
                cluster.deliver(
                    isDataDirectory ? .diskStalled(isStalled) : .directoryStalled(isStalled),
                    to: other, after: .seconds(delay))
            }
        }
        setStalled(true)
        for second in 1...30 {
            cluster.run(for: .seconds(1))
            #expect(cluster.runners(of: pinned) == [host])
            if isShared || second < 10 { #expect(cluster.runners(of: free) == [host]) }
        }
        #expect(cluster.runners(of: free).map { $0 == host } == [isShared])
        setStalled(false)
        cluster.run(for: .seconds(8))
        #expect(cluster.hosts[name("b")]?.node?.value.candidates.count { !$0.hasFailedDisk } == 3)
    }

    @Test("D6: A host whose disk hangs keeps its lease through reconfigurations, and does not vote")
    func hungDiskDuringReconfiguration() throws {
        var cluster = try TestCluster.serving()
        let (host, other, pinned) = (name("a"), name("b"), key("pinned"))
        Self.declare(pinned, Self.service { $0.placement = Self.pinned(host) }, &cluster)
        cluster.run(for: .seconds(8))
        let run = try #require(cluster.liveRun(of: pinned, on: host))
        cluster.hangingDisks = [host]
        cluster.deliver(.diskStalled(true), to: host, after: .zero)
        let changes: [NodeRequest] = [
            .setReplacementDelay(.seconds(100)), .setReplacementDelay(nil), .setVoters(1, [other]),
        ]
        for change in changes {
            try cluster.changeMembership(change, at: other)
            let hasLostLease = cluster.run(until: { !$0.isServing(host) }, within: .seconds(8))
            #expect(!hasLostLease && cluster.hosts[host]?.node?.value.mayVote == false)
        }
        #expect(cluster.liveRun(of: pinned, on: host) == run)
    }

    /// Returns a three-host cluster that runs `count` services, and the keys of those services.
    private static func running(_ count: Int) throws -> (TestCluster, [Key]) {
        var cluster = try TestCluster.serving()
        let keys = (0..<count).map { key("service/\($0)") }
        for key in keys { Self.declare(key, Self.service(), &cluster) }
        let isUp = cluster.run(
            until: { cluster in keys.allSatisfy { cluster.runners(of: $0).count == 1 } },
            within: .seconds(5))
        try #require(isUp)
        cluster.run(for: .seconds(1))
        return (cluster, keys)
    }

    @Test("C9: Services leave a drained host immediately, and none start there during the drain")
    func servicesLeaveDrainedHost() throws {
        var (cluster, keys) = try Self.running(12)
        let host = cluster.runners(of: keys[0])[0]
        let keysOnHost = keys.filter { cluster.runners(of: $0) == [host] }
        Self.drain(host, HostRecord.Drain(until: nil), &cluster)
        let startTime = cluster.nowNanoseconds
        let haveMoved = cluster.run(
            until: { cluster in
                keysOnHost.allSatisfy { cluster.runners(of: $0).first.map { $0 != host } ?? false }
            }, within: .seconds(5))
        #expect(haveMoved)
        #expect(cluster.nowNanoseconds - startTime < 300_000_000)
        cluster.run(for: .seconds(10))
        for key in keysOnHost {
            let record = try #require(cluster.cachedRecord(key, on: host))
            #expect(record.restarts == 0)
            #expect(record.lastOutcome?.cause == .moved)
        }
        let moves = Self.events(.moved, cluster)
        #expect(moves.compactMap(\.key).sorted() == keysOnHost.sorted())
        #expect(moves.allSatisfy { $0.from == host && $0.host != host })
        #expect(moves.allSatisfy { $0.downtime.map { $0 < .milliseconds(300) } ?? false })
        #expect(Self.events(.hostDrained, cluster).map(\.host) == [host])
        // New services start on other hosts.
        for index in 0..<6 { Self.declare(key("late/\(index)"), Self.service(), &cluster) }
        cluster.run(for: .seconds(3))
        #expect(cluster.hosts[host]?.guardProcess?.liveRuns.isEmpty == true)
        Self.declare(key("bound"), Self.service { $0.placement = Self.pinned(host) }, &cluster)
        cluster.run(for: .seconds(3))
        #expect(cluster.runners(of: key("bound")).isEmpty)
        Self.drain(host, nil, &cluster)
        cluster.run(for: .seconds(1))
        #expect(cluster.runners(of: key("bound")) == [host])
        #expect(Self.events(.hostUndrained, cluster).map(\.host) == [host])
    }

    @Test("C9: A drained host runs ticks and new jobs only while the other eligible host is down")
    func lastResort() throws {
        var cluster = try TestCluster.serving()
        let (a, b, c, tick, once) = (name("a"), name("b"), name("c"), key("tick"), key("once"))
        for host in [a, b] { Self.drain(host, HostRecord.Drain(until: nil), &cluster) }
        let schedule = JobSchedule(.every(.seconds(2), anchor: cluster.currentTime.wall))
        Self.declare(tick, Self.service { $0.schedule = schedule }, &cluster)
        Self.declare(
            key("pinned"),
            Self.service { ($0.schedule, $0.placement) = (schedule, Self.pinned(a)) }, &cluster)
        cluster.run(for: .seconds(3))
        #expect(cluster.runners(of: tick) == [c])
        cluster.crashMachine(c)
        Self.declare(once, Self.service { $0.restart.condition = .never }, &cluster)
        cluster.run(for: .seconds(11))
        #expect(cluster.runners(of: tick).count == 1 && cluster.runners(of: once).count == 1)
        let outcomes = cluster.cachedRecord(key("pinned"), on: b)?.schedule?.outcomes
        #expect(outcomes?.map(\.kind) == [.missed(.drained)])
        #expect(cluster.hosts[a]?.node?.value.lockView.drainedJobs == nil)
    }

    @Test("C9: A rebalance moves every job that a drain would, and counts the others")
    func movableJobs() throws {
        var cluster = try TestCluster.serving()
        let others = [name("b"), name("c")]
        for host in others { Self.drain(host, HostRecord.Drain(until: nil), &cluster) }
        for index in 0..<6 {
            let spec = Self.service { $0.restart.condition = index < 2 ? .never : .onFailure }
            Self.declare(key("\(index)"), spec, &cluster)
        }
        cluster.run(for: .seconds(2))
        for host in others { Self.drain(host, nil, &cluster) }
        guard
            case .membership(.moves(let moves)) = cluster.perform(
                .rebalance(isDryRun: true), at: name("a"))
        else { throw CancellationError() }
        #expect(moves.map(\.key.text) == ["2", "3", "4", "5"])
    }

    @Test("C9: A timed drain expires even if the agent restarted in the meantime")
    func drainExpiresAcrossRestart() throws {
        var cluster = try TestCluster.serving()
        let (b, pinned) = (name("b"), key("pinned"))
        let until = WallTime(milliseconds: cluster.currentTime.wall.milliseconds + 30_000)
        Self.drain(b, HostRecord.Drain(until: until), &cluster)
        Self.declare(pinned, Self.service { $0.placement = Self.pinned(b) }, &cluster)
        cluster.run(for: .seconds(5))
        cluster.crashAgent(b)
        cluster.start(b)
        cluster.run(for: .seconds(20))
        #expect(cluster.runners(of: pinned).isEmpty)
        cluster.run(for: .seconds(6))
        #expect(cluster.runners(of: pinned) == [b])
    }

    @Test("C9: The duration of a drain is not affected by one host's wrong clock")
    func drainDurationIgnoresClockSkew() throws {
        for skewedHost in ["a", "b"].map(name(_:)) {
            var cluster = try TestCluster.serving()
            let (b, pinned) = (name("b"), key("pinned"))
            cluster.clockSkewMilliseconds[skewedHost] = 3_600_000
            let local = cluster.currentTime(of: name("a"))
            let now = try unwrap(cluster.hosts[name("a")]?.node?.value.clusterTime(at: local))
            let until = WallTime(milliseconds: now.milliseconds + 30_000)
            Self.drain(b, HostRecord.Drain(until: until), &cluster)
            Self.declare(pinned, Self.service { $0.placement = Self.pinned(b) }, &cluster)
            cluster.run(for: .seconds(25))
            #expect(cluster.runners(of: pinned).isEmpty)
            cluster.run(for: .seconds(6))
            #expect(cluster.runners(of: pinned) == [b])
        }
    }

    /// A non-voter can learn key records and host records in any order.
    @Test("C9: A drained host claims no free key after it restarts")
    func restartedDrainedHostClaimsNothing() throws {
        let names = ["a", "b", "c", "d"].map(name(_:))
        let (a, d) = (names[0], names[3])
        var cluster = TestCluster(standalone: names)
        cluster.start()
        _ = cluster.perform(.createCluster(name: "prod"), at: a)
        for host in names.dropFirst() {
            let acceptor = try #require(cluster.hosts[host]?.disk.acceptor)
            let admission = AdmissionRequest(host: host, acceptor: acceptor, address: "\(host):1")
            guard case .membership(.admitted(let grant)) = cluster.perform(.admit(admission), at: a)
            else {
                Issue.record("\(host) was not admitted")
                return
            }
            _ = cluster.perform(.join(grant), at: host)
        }
        cluster.run(for: .seconds(10))
        for host in names { Self.drain(host, HostRecord.Drain(until: nil), &cluster) }
        for index in 0..<30 { Self.declare(key("free/\(index)"), Self.service(), &cluster) }
        for _ in 0..<3 {
            cluster.crashAgent(d)
            cluster.start(d)
            cluster.run(for: .seconds(10))
            #expect(cluster.isServing(d))
        }
        #expect(cluster.launches.isEmpty)
    }

    @Test("C9: A service that fits no other host stays, is reported, and restarts after a failure")
    func pinnedServiceStays() throws {
        var cluster = try TestCluster.serving()
        let (b, pinned) = (name("b"), key("pinned"))
        Self.declare(pinned, Self.service { $0.placement = Self.pinned(b) }, &cluster)
        cluster.run(for: .seconds(1))
        let first = try #require(cluster.liveRun(of: pinned, on: b))
        Self.drain(b, HostRecord.Drain(until: nil), &cluster)
        cluster.run(for: .seconds(10))
        #expect(cluster.liveRun(of: pinned, on: b) == first)
        #expect(Self.events(.moveBlocked, cluster, at: b).map(\.key) == [pinned])
        cluster.exit(pinned, on: b, code: 1)
        cluster.run(for: .seconds(5))
        #expect(cluster.liveRun(of: pinned, on: b).map { $0.token > first.token } == true)
    }

    @Test(
        "C9: A service that fails on all other hosts returns, and stays until the drain is repeated",
        arguments: [UInt32?.some(3), nil])
    func serviceReturns(moveAfter: UInt32?) throws {
        var cluster = try TestCluster.serving()
        let (a, job) = (name("a"), key("job"))
        let spec = Self.service {
            ($0.placement.prefer, $0.restart.delay) = (Self.pinned(a).require, .seconds(30))
            ($0.restart.moveAfter, $0.restart.limit) = (
                moveAfter, .init(count: 1, within: .seconds(60))
            )
        }
        Self.declare(job, spec, &cluster)
        cluster.run(for: .seconds(1))
        Self.drain(a, HostRecord.Drain(until: nil), &cluster)
        var failureCount = 0
        for _ in 0..<30 {
            cluster.run(for: .milliseconds(500))
            guard let host = cluster.runners(of: job).first, host != a else { continue }
            cluster.exit(job, on: host, code: 1)
            failureCount += 1
        }
        #expect(cluster.runners(of: job) == [a] && failureCount == (moveAfter == nil ? 1 : 2))
        #expect(cluster.cachedRecord(job, on: a)?.move?.phase == .recovered)
        Self.drain(a, HostRecord.Drain(until: nil), &cluster)
        cluster.run(for: .seconds(6))
        #expect(
            cluster.runners(of: job) != [a]
                && cluster.cachedRecord(job, on: a)?.move?.phase == .done)
    }

    @Test("C9: Ticks and jobs that never restart run to completion on a drained host")
    func oneShotRunsFinishOnDrainedHost() throws {
        var cluster = try TestCluster.serving()
        let (b, once, tick) = (name("b"), key("once"), key("tick"))
        Self.declare(
            once,
            Self.service {
                $0.restart.condition = .never
                $0.placement.prefer = Self.pinned(b).require
            }, &cluster)
        Self.declare(
            tick,
            Self.service {
                $0.schedule = JobSchedule(
                    .every(.seconds(10), anchor: WallTime(milliseconds: 0)), historyLimit: 100)
                $0.placement.prefer = Self.pinned(b).require
            }, &cluster)
        let areThere = cluster.run(
            until: { $0.runners(of: once) == [b] && $0.runners(of: tick) == [b] },
            within: .seconds(20))
        try #require(areThere)
        Self.drain(b, HostRecord.Drain(until: nil), &cluster)
        cluster.run(for: .seconds(15))
        #expect(cluster.runners(of: once) == [b])
        #expect(cluster.runners(of: tick) == [b])
        cluster.exit(tick, on: b, code: 0)
        cluster.exit(once, on: b, code: 0)
        cluster.run(for: .seconds(12))
        #expect(cluster.runners(of: once).isEmpty)
        #expect(cluster.runners(of: tick).first.map { $0 != b } == true)
    }

    @Test("C9: A host that starts with a wrong clock stays drained")
    func skewedHostStaysDrained() throws {
        var cluster = try TestCluster.serving()
        let b = name("b")
        let until = cluster.currentTime.wall.milliseconds + 60_000
        Self.drain(b, HostRecord.Drain(until: WallTime(milliseconds: until)), &cluster)
        cluster.crashMachine(b)
        cluster.hosts[b]?.guardProcess = MemoryGuard()
        cluster.clockSkewMilliseconds[b] = 3_600_000
        cluster.start(b)
        cluster.run(for: .seconds(10))
        let preferred = key("preferred")
        Self.declare(
            preferred, Self.service { $0.placement.prefer = Self.pinned(b).require }, &cluster)
        cluster.run(for: .seconds(5))
        #expect(cluster.runners(of: preferred).count == 1)
        #expect(cluster.runners(of: preferred) != [b])
    }

    /// Drains, rebalances and crashes hosts at random, and then waits for the cluster to converge.
    ///
    /// `TestCluster` checks that no key runs twice and that tokens increase.
    @Test(
        "C9: Each service runs exactly once while jobs move and hosts fail",
        arguments: UInt64(1)...(ReleaseGate.isRunning ? 6 : 2))
    func randomDrainsAndCrashes(seed: UInt64) throws {
        var (cluster, keys) = try Self.running(8)
        let pinned = key("pinned")
        Self.declare(pinned, Self.service { $0.placement = Self.pinned(name("b")) }, &cluster)
        var random = SeededRandom(seed: seed)
        for _ in 0..<40 {
            let host = TestCluster.names[Int(random.next() % 3)]
            let receiver = TestCluster.names[Int(random.next() % 3)]
            switch random.next() % 8 {
            case 0, 1: _ = cluster.submit(.drain(host, HostRecord.Drain(until: nil)), at: receiver)
            case 2:
                let until = cluster.currentTime.wall.milliseconds + 3000
                let drain = HostRecord.Drain(until: WallTime(milliseconds: until))
                _ = cluster.submit(.drain(host, drain), at: receiver)
            case 3: _ = cluster.submit(.drain(host, nil), at: receiver)
            case 4, 5: _ = cluster.submit(.rebalance(isDryRun: false), at: receiver)
            case 6:
                cluster.crashAgent(host)
                cluster.start(host)
            default:
                cluster.crashMachine(host)
                cluster.hosts[host]?.guardProcess = MemoryGuard()
                cluster.start(host)
            }
            cluster.run(for: random.duration(upTo: .seconds(2)))
        }
        cluster.run(for: .seconds(15))
        for host in TestCluster.names { Self.drain(host, nil, &cluster) }
        cluster.run(for: .seconds(5))
        for key in keys + [pinned] { #expect(cluster.runners(of: key).count == 1, "\(key)") }
        Self.drain(name("b"), HostRecord.Drain(until: nil), &cluster)
        cluster.run(for: .seconds(2))
        #expect(cluster.hosts[name("b")]?.guardProcess?.liveRuns.keys.map(\.key) == [pinned.text])
        #expect(cluster.failures.isEmpty)
    }

    // MARK: Locks

    private static func requestLock(
        _ id: LockID, for text: String, at host: HostName, inside process: Int32? = nil,
        _ cluster: inout TestCluster
    ) {
        var request = LockRequest(
            key: key(text), processID: 1000 + Int32(id), startTime: 1, hold: .treeImmediately)
        request.ancestors = [process].compactMap(\.self)
        cluster.deliver(.lock(.requested(id, request)), to: host, after: .zero)
        cluster.run(for: .milliseconds(500))
    }

    private static func lastUpdate(_ id: LockID, _ cluster: TestCluster) -> LockUpdate? {
        cluster.lockUpdates.last { $0.id == id }?.update
    }

    private static func holds(_ id: LockID, _ cluster: TestCluster) -> Bool {
        if case .held = Self.lastUpdate(id, cluster) { true } else { false }
    }

    @Test("C9: A drained host keeps its held locks, and rejects and dequeues its waiters")
    func drainKeepsHoldersAndRejectsWaiters() throws {
        var cluster = try TestCluster.serving()
        let (b, c) = (name("b"), name("c"))
        Self.requestLock(1, for: "kept", at: b, &cluster)
        Self.requestLock(2, for: "wanted", at: c, &cluster)
        Self.requestLock(3, for: "wanted", at: b, &cluster)
        Self.requestLock(4, for: "wanted", at: c, &cluster)
        Self.drain(b, HostRecord.Drain(until: nil), &cluster)
        cluster.run(for: .seconds(1))
        #expect(Self.holds(1, cluster))
        #expect(Self.lastUpdate(3, cluster) == .refused(.drained))
        #expect(cluster.cachedRecord(key("wanted"), on: c)?.lock?.waiters.count == 1)
        Self.requestLock(5, for: "new", at: b, &cluster)
        #expect(Self.lastUpdate(5, cluster) == .refused(.drained))
        Self.requestLock(6, for: "inner", at: b, inside: 1001, &cluster)
        #expect(Self.holds(6, cluster), "the holder needs the nested lock to finish")
    }

    // MARK: Rebalancing

    @Test("C9: Rebalancing after two drains spreads the services again, one at a time")
    func rebalanceMovesOneServiceAtATime() throws {
        var (cluster, keys) = try Self.running(12)
        let (a, b, c) = (name("a"), name("b"), name("c"))
        for host in [b, c] { Self.drain(host, HostRecord.Drain(until: nil), &cluster) }
        cluster.run(for: .seconds(2))
        for host in [b, c] { Self.drain(host, nil, &cluster) }
        cluster.run(for: .seconds(2))
        #expect(keys.allSatisfy { cluster.runners(of: $0) == [a] })
        let moved = Self.events(.moved, cluster).count

        let dryRun = cluster.perform(.rebalance(isDryRun: true), at: c)
        guard case .membership(.moves(let plan)) = dryRun else {
            Issue.record("\(String(describing: dryRun))")
            return
        }
        #expect(plan.count == 8)
        cluster.run(for: .seconds(3))
        #expect(keys.allSatisfy { cluster.runners(of: $0) == [a] })

        #expect(cluster.perform(.rebalance(isDryRun: false), at: c) == dryRun)
        let refusal = cluster.perform(.rebalance(isDryRun: true), at: c)
        #expect(refusal == .membership(.refused(.rebalancing(remaining: 8))))
        var maxStopped = 0
        let isOver = cluster.run(
            until: { cluster in
                maxStopped = max(maxStopped, keys.count { cluster.runners(of: $0).isEmpty })
                return !Self.events(.balanced, cluster, at: c).isEmpty
            }, within: .seconds(60))
        #expect(isOver)
        #expect(maxStopped == 1)
        for move in plan { #expect(cluster.runners(of: move.key) == [move.to]) }
        for host in [a, b, c] { #expect(cluster.hosts[host]?.guardProcess?.liveRuns.count == 4) }
        #expect(Self.events(.moved, cluster).count == moved + 8)
        #expect(cluster.perform(.rebalance(isDryRun: false), at: b) == .membership(.moves([])))
    }

    @Test("C9: Rebalancing stops if a service does not start on its new host")
    func rebalanceStopsWhenServiceDoesNotStart() throws {
        var (cluster, keys) = try Self.unbalancedCluster()
        let a = name("a")
        // Every launch takes much longer than the rebalance waits.
        cluster.launchDelay = .seconds(300)
        _ = cluster.perform(.rebalance(isDryRun: false), at: a)
        let isOver = cluster.run(
            until: { !Self.events(.balanced, $0).isEmpty }, within: .seconds(60))
        #expect(isOver)
        #expect(keys.count { cluster.runners(of: $0) == [a] } == 11)
    }

    /// Returns a three-host cluster with twelve services on the first host and no drained hosts.
    private static func unbalancedCluster() throws -> (TestCluster, [Key]) {
        var (cluster, keys) = try Self.running(12)
        let others = [name("b"), name("c")]
        for host in others { Self.drain(host, HostRecord.Drain(until: nil), &cluster) }
        cluster.run(for: .seconds(2))
        for host in others { Self.drain(host, nil, &cluster) }
        cluster.run(for: .seconds(2))
        return (cluster, keys)
    }

    @Test("C9: A service that fails on its new host moves back to its previous host")
    func failingServiceMovesBack() throws {
        var (cluster, keys) = try Self.unbalancedCluster()
        let a = name("a")
        let response = cluster.perform(.rebalance(isDryRun: false), at: a)
        guard case .membership(.moves(let plan)) = response, let first = plan.first else {
            Issue.record("\(String(describing: response))")
            return
        }
        for _ in 0..<200 {
            cluster.run(for: .milliseconds(500))
            if cluster.runners(of: first.key) == [first.to] {
                cluster.exit(first.key, on: first.to, code: 1)
            }
        }
        #expect(
            Self.events(.balanced, cluster).map(\.text) == [
                "\(first.key) did not move: it failed on \(first.to): exited with status 1. "
                    + "Balancing stopped (moves canceled: 7)", "0 services moved",
            ])
        #expect(keys.allSatisfy { cluster.runners(of: $0) == [a] })
    }

    @Test(
        "C9: A rebalance waits briefly for a host that has a lease but has not responded",
        arguments: [true, false])
    func rebalanceAwaitsDestination(responds: Bool) throws {
        var (cluster, keys) = try Self.unbalancedCluster()
        let (a, b, c) = (name("a"), name("b"), name("c"))
        Self.drain(c, HostRecord.Drain(until: nil), &cluster)
        cluster.shouldDeliver = { _, from, to in from != b || to != a }
        cluster.run(for: .seconds(5))
        _ = cluster.perform(.rebalance(isDryRun: false), at: a)
        cluster.run(for: .milliseconds(200))
        if responds { cluster.heal() }
        let isOver = cluster.run(
            until: { !Self.events(.balanced, $0).isEmpty }, within: .seconds(responds ? 60 : 5))
        #expect(isOver)
        #expect(keys.count { cluster.runners(of: $0) == [b] } == (responds ? 6 : 0))
    }

    @Test("C9: Planned moves do not time out while there is no quorum")
    func rebalanceSurvivesQuorumLoss() throws {
        var (cluster, keys) = try Self.unbalancedCluster()
        let (a, b, c) = (name("a"), name("b"), name("c"))
        _ = cluster.perform(.rebalance(isDryRun: false), at: a)
        for host in [b, c] { cluster.crashAgent(host) }
        cluster.run(for: .seconds(2))
        for host in [b, c] { cluster.start(host) }
        let isOver = cluster.run(
            until: { !Self.events(.balanced, $0).isEmpty }, within: .seconds(60))
        #expect(isOver)
        #expect(Self.events(.balanced, cluster).allSatisfy { $0.text.hasSuffix(" moved") })
        cluster.run(for: .seconds(2))
        #expect(keys.allSatisfy { cluster.runners(of: $0).count == 1 })
        #expect(
            keys.count { cluster.runners(of: $0) == [a] } == 4, "all planned services have left")
        // Until a restarted agent has renewed its lease, other hosts take the services meant for it.
        _ = cluster.perform(.rebalance(isDryRun: false), at: a)
        cluster.run(for: .seconds(10))
        for host in [a, b, c] { #expect(keys.count { cluster.runners(of: $0) == [host] } == 4) }
    }
}
