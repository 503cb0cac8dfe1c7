import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSimulation
import Testing

/// Rows 11 to 16 of the table: disks that lose, disks that fail and disks that forget.
@Suite struct DiskScenarioTests {
    // MARK: Losing what was not synced

    /// Goal: no moment of a host's life with its disk is one at which a power cut breaks a promise.
    ///
    /// Method: one life is run once to count those moments (a write is asked for, its sync begins,
    /// is over, is durable and not yet reported), from `init` or `join` to the last change; then
    /// again for each of them, with the power cut there, and of what was not synced nothing or
    /// everything on the disk afterwards.
    @Test(
        "11: a power cut at every boundary of a disk breaks no promise", arguments: 0..<3,
        [0, 99])
    func everyBoundary(host: Int, kept: Int) {
        let count = Self.life(DiskTrap(host: host, boundary: .max, kept: 0)).diskTrap?.passed ?? 0
        #expect(count > 40)
        for boundary in 1...max(1, count) {
            let world = Self.life(DiskTrap(host: host, boundary: boundary, kept: kept))
            #expect(world.violation == nil, "boundary \(boundary)")
            #expect(world.diskTrap?.passed ?? 0 >= boundary)
            #expect(world.disorder(of: world.key(0)) == nil, "boundary \(boundary)")
            #expect(!world.observed.contains { $0.event.kind == .amnesic })
        }
    }

    /// A cluster forms; a job is declared, restarted, stopped and started; all comes to rest.
    private static func life(_ trap: DiskTrap) -> World {
        var settings = WorldSettings.calm(seed: 11)
        settings.founderCount = 1
        // A short lease lets the other hosts get their votes sooner.
        settings.lease = .defaults(term: .seconds(2))
        var world = World(settings)
        world.plan.syncDelay = .milliseconds(8)
        world.plan.restartDelay = .milliseconds(100)
        world.diskTrap = trap
        for host in 1..<3 { world.join(host) }
        let hasGrown = world.run(within: .seconds(20)) { $0.chosenConfiguration?.voters.count == 3 }
        #expect(hasGrown, "boundary \(trap.boundary)")
        for change in [.declare(Scenario.spec), .restart, .stop, .start] as [RequestedChange] {
            for host in 0..<3 { world.request(.change(world.key(0), change), on: host) }
            world.run(for: .milliseconds(900))
        }
        world.endFaults()
        world.run(for: .seconds(3))
        let key = world.key(0)
        _ = world.run(within: .seconds(9)) { $0.disorder(of: key) == nil }
        return world
    }

    @Test(
        "12: a promise that was only in memory holds after a crash, by the ceiling (P5)",
        arguments: 1...5)
    func volatilePromise(seed: UInt64) throws {
        var scenario = Scenario(seed: seed)
        let holder = try scenario.begin()
        let late = scenario.other(than: holder)
        // One host's accept is under way for seconds; meanwhile others promise higher ballots,
        // write nothing of it, and lose their power.
        scenario.world.intercept = { envelope, from, _ in
            from == holder && envelope.message.isAcceptOfKey ? .hold(.seconds(3)) : .pass
        }
        scenario.world.request(.change(scenario.key, .restart), on: holder)
        scenario.world.run(for: .milliseconds(300))
        scenario.world.intercept = nil
        scenario.world.request(.read(scenario.key), on: late)
        scenario.world.request(.change(scenario.key, .stop), on: late)
        scenario.world.run(for: .milliseconds(20))
        for host in 0..<3 where host != holder {
            scenario.world.cutPower(host)
            scenario.world.restartGuard(host)
            scenario.world.restartAgent(host)
        }
        scenario.world.run(for: .seconds(5))
        scenario.conclude()
    }

    // MARK: Forgetting

    @Test(
        "13: a voter whose log lost its last few commits says so, and votes no more",
        arguments: 1...8, [1, 2, 5])
    func lostTail(seed: UInt64, batches: Int) throws {
        var scenario = Scenario(seed: seed)
        let holder = try scenario.begin()
        let host = Int(seed) % 3
        scenario.world.request(.change(scenario.key, .restart), on: (holder + 1) % 3)
        scenario.world.run(for: .seconds(3))
        scenario.strike(host) { $0.loseTail(host, batches: batches) }
        scenario.expectAmnesia(of: host)
        scenario.conclude()
    }

    @Test("13: a voter that only crashed is not taken for one that forgot", arguments: 1...8)
    func onlyCrashed(seed: UInt64) throws {
        var scenario = Scenario(seed: seed)
        scenario.world.plan.syncDelay = .milliseconds(40)
        let holder = try scenario.begin()
        for _ in 0..<6 {
            let host = Int(seed) % 3
            scenario.world.request(.change(scenario.key, .restart), on: holder)
            scenario.world.run(for: .milliseconds(7 + 11 * Int64(seed)))
            scenario.strike(host) { _ in }
            scenario.world.run(for: .seconds(2))
        }
        scenario.conclude()
        #expect(!scenario.world.observed.contains { $0.event.kind == .amnesic })
    }

    @Test(
        "14: a directory restored from yesterday's backup votes no more, whoever restarts then",
        arguments: 1...6)
    func backup(seed: UInt64) throws {
        var scenario = Scenario(seed: seed)
        let host = Int(seed) % 3
        scenario.world.run(for: .seconds(3))
        let yesterday = scenario.world.disk(of: host)
        #expect(yesterday.configuration != nil)
        let holder = try scenario.begin()
        for _ in 0..<4 {
            scenario.world.request(.change(scenario.key, .restart), on: holder)
            scenario.world.run(for: .seconds(2))
        }
        // Everybody restarts: what was seen of others is found on their disks.
        for other in 0..<3 { scenario.world.cutPower(other) }
        scenario.world.restoreDisk(host, yesterday)
        for other in 0..<3 { scenario.restart(other) }
        scenario.expectAmnesia(of: host)
        // And again: it is written down where the disk forgot, too.
        for other in 0..<3 { scenario.world.cutPower(other) }
        for other in 0..<3 { scenario.restart(other) }
        scenario.expectAmnesia(of: host)
        scenario.conclude()
    }

    @Test("14: a directory restored from before `join` does not vote when it joins again")
    func backupBeforeJoining() throws {
        var scenario = Scenario()
        let fresh = DurableState(acceptor: scenario.world.disk(of: 1).acceptor)
        _ = try scenario.begin()
        scenario.strike(1) { $0.restoreDisk(1, fresh) }
        scenario.world.join(1)
        scenario.expectAmnesia(of: 1)
        scenario.conclude()
    }

    @Test("14: the host of an amnesic voter still answers, and runs what it is given")
    func amnesicWorks() throws {
        var scenario = Scenario()
        _ = try scenario.begin()
        scenario.strike(2) { $0.loseTail(2, batches: 3) }
        scenario.expectAmnesia(of: 2)
        var spec = Scenario.spec
        spec.placement = Placement(require: [Label(name: "host", value: "h2")])
        scenario.world.request(.change(scenario.key, .declare(spec)), on: 2)
        let key = scenario.key
        let runs = scenario.world.run(within: .seconds(20)) {
            $0.disorder(of: key) == nil && $0.holder(of: key) == 2
        }
        #expect(runs)
        scenario.conclude()
    }

    @Test("14: without the amnesic voter two of three are a quorum, and one is none")
    func amnesicDoesNotCount() throws {
        var scenario = Scenario()
        _ = try scenario.begin()
        scenario.strike(2) { $0.loseTail(2, batches: 3) }
        scenario.expectAmnesia(of: 2)
        scenario.world.cutPower(1)
        scenario.world.run(for: .seconds(1))
        let question = scenario.world.request(.read(scenario.key), on: 0)
        let id = try #require(question)
        scenario.world.run(for: .seconds(11))
        #expect(scenario.world.answers[id] == .noQuorum)
        scenario.conclude()
    }

    @Test("15: an empty directory under an old name gets no vote", arguments: 1...3)
    func emptyDisk(seed: UInt64) throws {
        var scenario = Scenario(seed: seed)
        let holder = try scenario.begin()
        let host = Int(seed) % 3
        let old = scenario.world.disk(of: host).acceptor
        scenario.strike(host) { $0.emptyDisk(host) }
        scenario.world.run(for: .seconds(20))
        #expect(scenario.world.disk(of: host).acceptor != old)
        #expect(scenario.world.disk(of: host).registers.isEmpty)
        scenario.world.request(.change(scenario.key, .restart), on: (holder + 1) % 3)
        scenario.conclude()
    }

    // MARK: Failing

    @Test(
        "16: after a failed fsync the agent ends, and the next goes on from what it finds",
        arguments: 0..<3, [0, 1, 99])
    func failedSync(host: Int, kept: Int) throws {
        var scenario = Scenario(seed: UInt64(host + 1))
        scenario.world.plan.restartDelay = .milliseconds(100)
        let holder = try scenario.begin()
        for _ in 0..<5 {
            let before = scenario.world.figures.failedSyncs
            scenario.world.failNextSync(host, keeping: kept)
            scenario.world.request(.change(scenario.key, .restart), on: holder)
            let failed = scenario.world.run(within: .seconds(5)) {
                $0.figures.failedSyncs > before
            }
            #expect(failed)
            scenario.world.run(for: .seconds(3))
        }
        #expect(!scenario.world.observed.contains { $0.event.kind == .amnesic })
        scenario.conclude()
    }

    /// After a failed fsync the cache may show as written what the disk never gets: the next agent
    /// builds on it, and a power cut takes it away with all that was written after it.
    @Test("16: what only the cache held after a failed fsync is missed later", arguments: 0..<3)
    func cacheLied(host: Int) throws {
        var scenario = Scenario(seed: UInt64(host + 1))
        scenario.world.plan.restartDelay = .milliseconds(100)
        let holder = try scenario.begin()
        let before = scenario.world.disk(of: host)
        scenario.world.failNextSync(host, keeping: 99)
        scenario.world.request(.change(scenario.key, .restart), on: holder)
        let failed = scenario.world.run(within: .seconds(5)) { $0.figures.failedSyncs > 0 }
        #expect(failed)
        scenario.world.run(for: .seconds(3))
        scenario.world.request(.change(scenario.key, .restart), on: holder)
        scenario.world.run(for: .seconds(3))
        scenario.strike(host) { $0.restoreDisk(host, before) }
        scenario.expectAmnesia(of: host)
        scenario.conclude()
    }

    @Test("a host whose directory is corrupt stays down, and the others go on")
    func corrupt() throws {
        var scenario = Scenario()
        let holder = try scenario.begin()
        scenario.strike(holder) { $0.corruptDisk(holder) }
        scenario.world.run(for: .seconds(30))
        #expect(scenario.world.holder(of: scenario.key) != holder)
        scenario.conclude()
    }

    // MARK: What nobody can notice

    /// The limit of D4, which is why random worlds step back only as far as they do.
    ///
    /// One host proposed what it and another accepted; it is down when the other restarts, and the
    /// third never heard of it. Nobody who could be asked knows that anything is missing.
    @Test("what only a host that is down has seen of a disk cannot be missed", arguments: 1...3)
    func unnoticed(seed: UInt64) throws {
        var scenario = Scenario(seed: seed)
        let holder = try scenario.begin()
        let (forgets, apart) = ((holder + 1) % 3, (holder + 2) % 3)
        scenario.world.isolate(apart, for: .seconds(3))
        let before = scenario.world.disk(of: forgets)
        scenario.world.request(.change(scenario.key, .stop), on: holder)
        scenario.world.run(for: .seconds(1))
        #expect(scenario.world.chosen(scenario.key)?.isRunWanted == false)
        scenario.world.cutPower(holder)
        scenario.world.cutPower(forgets)
        scenario.world.restoreDisk(forgets, before)
        scenario.restart(forgets)
        scenario.world.run(for: .seconds(20))
        #expect(scenario.world.violation != nil)
    }
}

extension Scenario {
    /// Cuts the power of a host, does something to its disk, and starts it again.
    fileprivate mutating func strike(_ host: Int, _ body: (inout World) -> Void) {
        self.world.cutPower(host)
        body(&self.world)
        self.restart(host)
    }

    fileprivate mutating func restart(_ host: Int) {
        self.world.restartGuard(host, after: .milliseconds(100))
        self.world.restartAgent(host, after: .milliseconds(100))
    }

    /// It finds out, says so, and writes it down.
    fileprivate mutating func expectAmnesia(of host: Int) {
        let count = self.world.figures.amnesias
        let isKnown = self.world.run(within: .seconds(5)) { $0.figures.amnesias > count }
        #expect(isKnown)
        self.world.run(for: .seconds(2))
        #expect(self.world.disk(of: host).amnesia != nil)
        let said = self.world.observed.last { $0.event.kind == .amnesic }
        #expect(said?.host == host)
    }
}
