import HoldfastCore
import HoldfastRecords
import HoldfastSimulation
import Testing

/// Rows 25 and 26 of the table: hosts that stop altogether and go on.
@Suite struct SleepScenarioTests {
    @Test(
        "25: a suspended holder is fenced by the kernel before its children go on",
        arguments: UInt64(1)...5)
    func suspendedHolder(seed: UInt64) throws {
        var scenario = Scenario(seed: seed)
        let holder = try scenario.begin()
        scenario.world.suspend(holder, for: .seconds(15))
        let moved = scenario.moves(from: holder, within: .seconds(8))
        #expect(moved, "within T, a few round trips and a launch")
        let run = scenario.world.run(executing: scenario.key)
        scenario.world.run(for: .seconds(20))
        #expect(scenario.world.figures.guardsKilledByTimer == 1)
        #expect(scenario.world.run(executing: scenario.key) == run)
        #expect(scenario.world.figures.refusedWrites == 0)
        scenario.conclude()
    }

    @Test("25: a suspension shorter than the lease changes nothing")
    func shortSuspension() throws {
        var scenario = Scenario()
        let holder = try scenario.begin()
        let run = scenario.world.run(executing: scenario.key)
        for _ in 0..<10 {
            scenario.world.suspend(holder, for: .milliseconds(2_500))
            scenario.world.run(for: .seconds(8))
        }
        #expect(scenario.world.run(executing: scenario.key) == run)
        scenario.conclude()
    }

    @Test("25: a voter that was suspended counts nothing of it")
    func suspendedVoter() throws {
        var scenario = Scenario()
        let holder = try scenario.begin()
        let run = scenario.world.run(executing: scenario.key)
        let voter = scenario.other(than: holder)
        let deaf = scenario.other(than: holder, voter)
        // The lease hangs on this one voter: the other would close the session at any time.
        scenario.world.cut(holder, deaf, for: .seconds(60))
        scenario.world.cut(deaf, holder, for: .seconds(60))
        scenario.world.run(for: .seconds(8))
        for error in [0, 86_400, 31_536_000] {
            scenario.world.suspend(
                voter, for: .milliseconds(1_500), clockError: .seconds(error))
            scenario.world.run(for: .seconds(6))
            #expect(scenario.world.chosenSession(of: holder)?.isOpen == true)
        }
        #expect(scenario.world.run(executing: scenario.key) == run)
        scenario.conclude()
    }

    @Test("25: an RTC that makes a moment out to have been a year fences early, and no worse")
    func longSuspension() throws {
        var scenario = Scenario()
        let holder = try scenario.begin()
        scenario.world.suspend(
            holder, for: .milliseconds(100), clockError: .seconds(365 * 86_400))
        scenario.world.run(for: .seconds(1))
        #expect(scenario.world.hosts(executing: scenario.key) != [holder])
        scenario.world.run(for: .seconds(15))
        scenario.conclude()
        #expect(scenario.world.holder(of: scenario.key) != nil)
    }

    /// What §6 doesn't promise; the token is left.
    @Test("25: an RTC that went back, or children quicker than the kernel, are found out")
    func beyondThePromise() throws {
        for (error, gap) in [(Duration.seconds(-15), Duration.zero), (.zero, .milliseconds(2))] {
            var settings = WorldSettings.calm()
            settings.resumeGap = gap
            var scenario = Scenario(settings)
            let holder = try scenario.begin()
            scenario.world.suspend(holder, for: .seconds(15), clockError: error)
            scenario.world.run(for: .seconds(20))
            #expect(scenario.world.violation?.rule == .onePerKey)
        }
    }

    /// The guard isn't woken by an agent: it looks again at its own deadline.
    private func pausedHolder(_ settings: WorldSettings) throws -> (Scenario, holder: Int) {
        var scenario = Scenario(settings)
        let holder = try scenario.begin()
        scenario.world.hangAgent(holder, for: .seconds(30))
        scenario.world.pause(holder, for: .seconds(12))
        let moved = scenario.moves(from: holder, within: .seconds(8))
        #expect(moved)
        scenario.world.run(for: .seconds(12))
        return (scenario, holder)
    }

    @Test("26: a machine that was paused and can't know it runs a key beside the next holder")
    func pausedWithoutVMClock() throws {
        var settings = WorldSettings.calm()
        settings.hasVMClock = false
        let (scenario, _) = try self.pausedHolder(settings)
        #expect(scenario.world.violation?.rule == .onePerKey)
    }

    @Test("26: with vmclock the guard fences, and the token stops the child until then")
    func pausedWithVMClock() throws {
        var (scenario, holder) = try self.pausedHolder(.calm())
        #expect(scenario.world.figures.staleResumes == 1)
        #expect(scenario.world.figures.pausesNoticed == 1)
        #expect(scenario.world.figures.staleWrites == 0)
        #expect(scenario.world.holder(of: scenario.key) != holder)
        scenario.conclude()
        let refused = try self.sum(\.refusedWrites) { _ in }
        #expect(refused > 0)
    }

    /// Adds up a figure of some worlds: whether the child writes before its guard looks again is chance.
    private func sum(
        _ figure: KeyPath<Figures, Int>, _ prepare: (inout WorldSettings) -> Void
    ) throws -> Int {
        try (UInt64(1)...10).reduce(0) { sum, seed in
            var settings = WorldSettings.calm(seed: seed)
            prepare(&settings)
            return sum + (try self.pausedHolder(settings).0.world.figures[keyPath: figure])
        }
    }

    @Test(
        "S8, I8 (26, 30): paused between the last look and the exec, a child is ended by the next look",
        arguments: UInt64(1)...5)
    func pausedBeforeExec(seed: UInt64) throws {
        var settings = WorldSettings.calm(seed: seed)
        settings.plan.pauses = .leastNonzeroMagnitude
        settings.plan.pausesBeforeExec = 1
        settings.plan.sleepLength = .seconds(20)
        var scenario = Scenario(settings)
        scenario.world.run(for: .seconds(3))
        scenario.world.request(.change(scenario.key, .declare(Scenario.spec)), on: 0)
        let key = scenario.key
        let isPaused = scenario.world.run(within: .seconds(5)) { $0.figures.pausesBeforeExec > 0 }
        #expect(isPaused)
        scenario.world.plan.pausesBeforeExec = 0
        // Where its lease was over meanwhile, another host runs the key by now.
        let isStale = scenario.world.run(within: .seconds(21)) { $0.figures.staleResumes > 0 }
        #expect(isStale)
        scenario.world.run(for: .seconds(2))
        #expect(scenario.world.figures.pausesNoticed > 0)
        #expect(scenario.world.hosts(executing: key).count <= 1)
        scenario.conclude()
        #expect(scenario.world.figures.staleWrites == 0)
    }

    @Test("26: what takes any token is written to by both")
    func pausedWithoutTokens() throws {
        var settings = WorldSettings.calm()
        settings.checksTokens = false
        let (scenario, _) = try self.pausedHolder(settings)
        #expect(scenario.world.violation == nil)
        let stale = try self.sum(\.staleWrites) { $0.checksTokens = false }
        #expect(stale > 0)
    }

    @Test("26: a short pause costs a freeze, and the run goes on under a lease that began later")
    func shortPause() throws {
        var settings = WorldSettings.calm()
        // A freeze that takes longer than half of G costs the guard its life (G4).
        settings.lease.kill = settings.lease.wakeUp / 3
        var scenario = Scenario(settings)
        let holder = try scenario.begin()
        let run = scenario.world.run(executing: scenario.key)
        scenario.world.pause(holder, for: .milliseconds(1_500))
        scenario.world.run(for: .seconds(6))
        #expect(scenario.world.figures.pausesNoticed == 1)
        #expect(scenario.world.figures.freezes == 1)
        #expect(scenario.world.run(executing: scenario.key) == run)
        scenario.conclude()
    }
}
