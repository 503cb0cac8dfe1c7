import HoldfastCore
import HoldfastGuardCore
import HoldfastRecords
import TestSupport
import Testing

@testable import HoldfastNode

/// Tests moves, readiness, dependencies and the order of a drain on a cluster (C15 to C18).
@Suite("Moves, readiness and dependencies")
struct SupervisionTests {
    private let a = name("a")
    private let b = name("b")
    private let c = name("c")
    private let db = key("db")
    private let app = key("app")

    @Test("C15: A job leaves its preferred host after three failures, and the event says why")
    func failingJobMoves() throws {
        var cluster = try TestCluster.serving()
        cluster.declare(self.app, preferring: self.b)
        for count in 1...3 {
            // The other hosts learn of the last failure later than the delay between two ranks.
            if count == 3 {
                cluster.latency = { _, _ in .milliseconds(100) }
                // Until a heartbeat has measured the new latency, the other hosts look unresponsive.
                cluster.run(for: .seconds(2))
            }
            #expect(cluster.runners(of: self.app) == [self.b])
            cluster.exit(self.app, on: self.b, code: 1)
            cluster.run(for: .seconds(count == 3 ? 8 : 3))
        }
        let host = try #require(cluster.runners(of: self.app).first)
        #expect(
            cluster.texts(of: .moved) == ["b → \(host), because it failed 3 times in a row on b"])
    }

    @Test("C9: A move by hand wins against 'prefer' and ends a backoff")
    func manualMove() throws {
        var cluster = try TestCluster.serving()
        cluster.declare(self.app, preferring: self.b) { $0.restart.delay = .seconds(600) }
        _ = cluster.perform(.change(self.app, .move(to: self.c)), at: self.a)
        cluster.run(for: .milliseconds(100))
        #expect(cluster.runners(of: self.app) == [self.c])
        cluster.exit(self.app, on: self.c, code: 1)
        cluster.run(for: .seconds(2))
        _ = cluster.perform(.change(self.app, .move(to: self.a)), at: self.b)
        cluster.run(for: .milliseconds(100))
        #expect(cluster.runners(of: self.app) == [self.a])
    }

    @Test("C16: Readiness is recorded across an agent restart, and texts are rate-limited")
    func readiness() throws {
        var cluster = try TestCluster.serving()
        cluster.declare(self.db, preferring: self.b, waitsForReadiness: true)
        #expect(cluster.cachedRecord(self.db, on: self.a)?.holder?.phase == .starting)
        cluster.report(self.db, RunStatus(processID: 6, isReady: false))
        cluster.run(for: .milliseconds(100))
        let launched = try #require(cluster.cachedRecord(self.db, on: self.a)?.holder)
        #expect(launched.status?.isReady == false)
        cluster.crashAgent(self.b)
        cluster.report(self.db, RunStatus(processID: 7, isReady: true, text: "up"))
        cluster.start(self.b)
        cluster.run(for: .seconds(2))
        let ready = try #require(cluster.cachedRecord(self.db, on: self.a)?.holder)
        #expect(ready.status == RunStatus(processID: 7, isReady: true, text: "up"))
        #expect(ready.since == launched.since)
        var texts: Set<String?> = []
        for index in 1...20 {
            cluster.report(self.db, RunStatus(processID: 7, isReady: true, text: "\(index)"))
            cluster.run(for: .milliseconds(100))
            texts.insert(cluster.cachedRecord(self.db, on: self.a)?.holder?.statusText)
        }
        cluster.run(for: .seconds(1))
        #expect(texts.count <= 3)
        #expect(cluster.cachedRecord(self.db, on: self.a)?.holder?.statusText == "20")
        #expect(cluster.texts(of: .started).count == 1 && cluster.texts(of: .ready).count == 1)
    }

    @Test(
        "C17: A dependent starts when its dependency is ready, and a restart waits again",
        arguments: ["c", "d"])
    func serviceDependency(host: String) throws {
        var cluster = host == "d" ? try TestCluster.withNonVoters() : try TestCluster.serving()
        let host = name(host)
        cluster.declare(self.db, preferring: self.b, waitsForReadiness: true) {
            $0.start = .onDemand
        }
        cluster.declare(self.app, preferring: host) { $0.dependencies = [self.db] }
        for _ in 0..<2 {
            #expect(
                cluster.runners(of: self.db) == [self.b] && cluster.runners(of: self.app).isEmpty)
            cluster.report(self.db)
            cluster.run(for: .milliseconds(100))
            #expect(cluster.runners(of: self.app) == [host])
            _ = cluster.perform(.change(self.db, .restart), at: self.a)
            cluster.run(for: .seconds(1))
            #expect(cluster.runners(of: self.app) == [host], "a running job is not affected")
            cluster.exit(self.app, on: host, code: 0)
            cluster.run(for: .seconds(3))
        }
    }

    @Test("C17: A job that ends must have succeeded once, and a new definition does not undo that")
    func finishedDependency() throws {
        var cluster = try TestCluster.serving()
        func reasons() -> [UnmetDependency.Reason]? {
            let dependency = cluster.cachedRecord(self.db, on: self.a) ?? KeyRecord()
            return dependency.reasonToWait(for: nil, nil) { _ in false }.map { [$0] } ?? []
        }
        cluster.declare(self.app, preferring: self.c) { $0.dependencies = [self.db] }
        #expect(reasons() == [.missing])
        for code in [1, 0] as [UInt8] {
            cluster.declare(self.db, preferring: self.b) {
                $0.command = ["/bin/migrate\(code)"]
                $0.restart.condition = .never
            }
            #expect(reasons() == [.notFinished] && cluster.runners(of: self.app).isEmpty)
            cluster.exit(self.db, on: self.b, code: code)
            cluster.run(for: .milliseconds(100))
            #expect(reasons() == (code == 0 ? [] : [.failed]))
        }
        #expect(cluster.runners(of: self.app) == [self.c])
        _ = cluster.perform(.change(self.db, .stop), at: self.a)
        #expect(reasons() == [])
        cluster.declare(self.db, preferring: self.b) { $0.restart.condition = .never }
        #expect(reasons() == [])
        _ = cluster.perform(.change(self.db, .start), at: self.a)
        cluster.run(for: .seconds(1))
        cluster.exit(self.db, on: self.b, code: 1)
        cluster.crashMachine(self.c)
        cluster.run(for: .seconds(10))
        #expect(cluster.runners(of: self.app).count == 1, "the dependent fails over")
        #expect(cluster.cachedRecord(self.db, on: self.a)?.delaysChange(ofDependent: nil) == true)
    }

    @Test(
        "C17: A tick waits for a dependency until it is missed",
        arguments: ["c", "d"], ReleaseGate.isRunning ? [3, 35] : [3])
    func tickDependency(host: String, seconds: Int) throws {
        var cluster = host == "d" ? try TestCluster.withNonVoters() : try TestCluster.serving()
        cluster.declare(self.db, preferring: self.b, waitsForReadiness: true)
        // A tick is missed when the next one is due, or after 30 seconds.
        let anchor = cluster.currentTime.wall
        cluster.declare(self.app, preferring: name(host)) {
            $0.dependencies = [self.db]
            $0.placement.require = $0.placement.prefer
            $0.schedule = JobSchedule(.every(.seconds(seconds), anchor: anchor))
        }
        cluster.run(for: .seconds(2 * seconds))
        let outcomes = cluster.cachedRecord(self.app, on: self.a)?.schedule?.outcomes
        #expect(outcomes?.map(\.kind) == [.missed(.dependency)])
        #expect(cluster.runners(of: self.app).isEmpty)
        cluster.report(self.db)
        cluster.run(for: .milliseconds(100))
        #expect(cluster.runners(of: self.app) == [name(host)])
    }

    @Test("C17: A tick waits for the latest tick of a scheduled dependency", arguments: ["c", "d"])
    func scheduledDependency(host: String) throws {
        var cluster = host == "d" ? try TestCluster.withNonVoters() : try TestCluster.serving()
        let schedule = JobSchedule(.every(.seconds(4), anchor: cluster.currentTime.wall))
        cluster.declare(self.db, preferring: self.b) { $0.schedule = schedule }
        cluster.declare(self.app, preferring: name(host)) {
            $0.dependencies = [self.db]
            $0.placement.require = $0.placement.prefer
            $0.schedule = schedule
        }
        for (code, seconds) in [(0, 1), (1, 1), (0, 3)] as [(UInt8, Int)] {
            let isRunning = cluster.run(
                until: { !$0.runners(of: self.db).isEmpty }, within: .seconds(5))
            try #require(isRunning)
            cluster.run(for: .seconds(seconds))
            #expect(cluster.runners(of: self.app).isEmpty)
            cluster.exit(self.db, on: cluster.runners(of: self.db)[0], code: code)
            cluster.run(for: .milliseconds(300))
            #expect(cluster.runners(of: self.app) == (code == 0 ? [name(host)] : []))
            if code == 0 { cluster.exit(self.app, on: name(host), code: 0) }
        }
        let outcomes = cluster.cachedRecord(self.app, on: self.a)?.schedule?.outcomes
        #expect(outcomes?.filter { $0.kind == .missed(.dependency) }.map(\.count) == [1])
    }

    @Test(
        "C18: A drain moves dependents first, and each move waits for the one before",
        arguments: ["c", "d"])
    func drainOrder(host: String) throws {
        var cluster = host == "d" ? try TestCluster.withNonVoters() : try TestCluster.serving()
        let host = name(host)
        let keys = [key("1"), key("2"), key("3")]
        for (index, key) in keys.enumerated() {
            cluster.declare(key, preferring: host, waitsForReadiness: true) {
                $0.dependencies = keys[..<index].suffix(1)
            }
            cluster.report(key)
        }
        _ = cluster.perform(.drain(host, HostRecord.Drain(until: nil)), at: self.a)
        for index in keys.indices.reversed() {
            cluster.run(for: .seconds(3) + ServiceCondition.minimumHealthyTime)
            #expect(keys.filter { cluster.runners(of: $0) == [host] } == Array(keys[..<index]))
            try #require(cluster.runners(of: keys[index]).count == 1)
            cluster.report(keys[index])
        }
    }

    @Test(
        "C18: The first service that does not stay up on its new host ends the drain",
        arguments: [true, false])
    func firstFailureEndsDrain(exitsWithZero: Bool) throws {
        var cluster = try TestCluster.serving()
        let keys = [key("1"), key("2")]
        for key in keys {
            cluster.declare(key, preferring: self.c, waitsForReadiness: true)
            cluster.report(key)
        }
        cluster.hosts[self.c]?.guardProcess?.runDuration = .seconds(6)
        _ = cluster.perform(.drain(self.c, HostRecord.Drain(until: nil)), at: self.a)
        cluster.run(for: .seconds(2))
        cluster.report(keys[0])
        cluster.exit(
            keys[0], on: try #require(cluster.runners(of: keys[0]).first),
            code: exitsWithZero ? 0 : 1)
        cluster.run(for: .seconds(10))
        #expect(cluster.runners(of: keys[1]) == [self.c])
        #expect(
            keys.map { cluster.cachedRecord($0, on: self.a)?.move?.phase } == [.failed, .refused])
    }

    @Test("C18: After the first move, a drain leaves at most a quarter of its services unproven")
    func drainPace() throws {
        var cluster = try TestCluster.serving()
        let host = name("c")
        let keys = (10..<22).map { key("s\($0)") }
        for key in keys {
            cluster.declare(key, preferring: host, waitsForReadiness: true)
            cluster.report(key)
        }
        func movedCount() -> Int { keys.count { cluster.runners(of: $0) != [host] } }
        _ = cluster.perform(.drain(host, HostRecord.Drain(until: nil)), at: name("a"))
        cluster.run(for: .seconds(1))
        cluster.report(keys[0])
        #expect(movedCount() == 1)
        cluster.run(for: ServiceCondition.minimumHealthyTime + .seconds(1))
        for (index, count) in [(1, 3), (2, 4), (3, 4)] {
            // Only one is down at a time.
            #expect(movedCount() == index + 1)
            cluster.report(keys[index])
            cluster.run(for: .milliseconds(300))
            #expect(movedCount() == count)
        }
    }

    @Test("C17: A drain keeps a service whose dependency is stopped, and says so")
    func drainWithStoppedDependency() throws {
        var cluster = try TestCluster.serving()
        cluster.declare(self.db, preferring: self.b)
        cluster.declare(self.app, preferring: self.a) { $0.dependencies = [self.db] }
        _ = cluster.perform(.change(self.db, .stop), at: self.a)
        _ = cluster.perform(.drain(self.a, HostRecord.Drain(until: nil)), at: self.a)
        cluster.run(for: .seconds(1))
        #expect(cluster.texts(of: .moveBlocked).first?.hasSuffix("db, which is stopped") == true)
        _ = cluster.perform(.change(self.db, .start), at: self.a)
        cluster.run(for: .seconds(1))
        #expect(cluster.runners(of: self.app).contains { $0 != self.a })
    }

    @Test("C32: The age of a run does not include the restart delay before it")
    func ageExcludesDelay() throws {
        var cluster = try TestCluster.serving()
        var spec = JobSpec(command: ["/bin/job"])
        spec.restart.delay = .seconds(5)
        _ = cluster.perform(.change(self.app, .declare(spec)), at: self.a)
        cluster.run(for: .seconds(1))
        let host = try #require(cluster.runners(of: self.app).first)
        cluster.exit(self.app, on: host, code: 1)
        _ = cluster.run(until: { $0.launches.count == 2 }, within: .seconds(15))
        cluster.run(for: .milliseconds(100))
        let cached = try unwrap(cluster.hosts[self.a]?.node?.value.cache.keys[self.app])
        try #require(cached.record.holder != nil && cached.record.delay > .seconds(1))
        #expect(cluster.currentTime.clocks.holderElapsed(since: cached.learnedAt) < .seconds(1))
    }
}

extension TestCluster {
    /// Defines a job, and lets the cluster run for a second.
    fileprivate mutating func declare(
        _ key: Key, preferring host: HostName, waitsForReadiness: Bool = false,
        _ change: (inout JobSpec) -> Void = { _ in }
    ) {
        var spec = JobSpec(command: ["/bin/sleep"])
        spec.placement.prefer = [Label(name: "host", value: host.text)]
        if waitsForReadiness { spec.plan.ready = ReadinessCheck(waitsForNotification: true) }
        change(&spec)
        _ = self.perform(.change(key, .declare(spec)), at: name("a"))
        self.run(for: .seconds(1))
    }

    /// Makes the runner of `key` report a status.
    fileprivate mutating func report(
        _ key: Key, _ status: RunStatus = RunStatus(processID: 7, isReady: true)
    ) {
        for host in self.runners(of: key) {
            for report in self.hosts[host]?.guardProcess?.report(key.text, .status(status)) ?? [] {
                self.deliver(.guardReported(report), to: host, after: .milliseconds(1))
            }
        }
    }

    /// Returns the texts of the events of one kind that the host "a" has logged.
    fileprivate func texts(of kind: ClusterEventLogEntry.Kind) -> [String] {
        self.events.filter { $0.host == name("a") && $0.event.kind == kind }.map(\.event.text)
    }
}
