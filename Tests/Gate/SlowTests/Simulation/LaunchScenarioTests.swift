import HoldfastCore
import HoldfastRecords
import HoldfastSimulation
import Testing

/// Rows 30 and 33 of the table: what comes between the order and the exec, or the kill and the end.
@Suite struct LaunchScenarioTests {
    @Test(
        "30: a launch that takes longer than its lease comes to nothing", arguments: UInt64(1)...10)
    func slowLaunches(seed: UInt64) {
        var settings = WorldSettings.calm(seed: seed, keyCount: 2)
        settings.faultPhase = .seconds(120)
        settings.plan.slowLaunches = 0.5
        settings.plan.slowPreparations = 0.5
        settings.plan.isolations = 3
        settings.plan.shortLives = 0.5
        settings.plan.requests = 1
        var world = World(settings)
        world.runToEnd()
        #expect(world.violation == nil)
        #expect(world.figures.slowLaunches > 0)
        #expect(world.figures.slowPreparations > 0)
    }

    @Test("32: guards that wake beyond G are overtaken by the kernel's timer")
    func lateGuards() {
        var killed = 0
        for seed in UInt64(1)...10 {
            var settings = WorldSettings.calm(seed: seed, keyCount: 2)
            settings.faultPhase = .seconds(120)
            settings.plan.lateGuards = 1
            settings.plan.isolations = 4
            settings.plan.requests = 1
            var world = World(settings)
            world.runToEnd()
            #expect(world.violation == nil)
            killed += world.figures.guardsKilledByTimer
        }
        #expect(killed > 0)
    }

    /// A holder that is cut off, and whose children take so long to die.
    private func unkillable(for span: Duration) throws -> (Scenario, holder: Int) {
        var settings = WorldSettings.calm()
        settings.plan.undying = 1
        settings.plan.undyingLength = span
        var scenario = Scenario(settings)
        var spec = Scenario.spec
        spec.onQuorumLoss = .kill
        let holder = try scenario.begin(spec)
        scenario.world.isolate(holder, for: .seconds(20))
        return (scenario, holder)
    }

    @Test("33: a child that takes all of K to die is dead in time")
    func slowToDie() throws {
        var (scenario, holder) = try self.unkillable(for: .milliseconds(1_200))
        let moved = scenario.moves(from: holder, within: .seconds(8))
        #expect(moved)
        scenario.conclude()
    }

    @Test("33: one that can't be killed until after T is what K assumes away")
    func undying() throws {
        var (scenario, _) = try self.unkillable(for: .seconds(30))
        scenario.world.run(for: .seconds(12))
        let rule = scenario.world.violation?.rule
        #expect(rule == .onePerKey || rule == .closedIsOver)
    }

    @Test("33: a reset of the machine before T ends what no kill can")
    func reset() throws {
        var (scenario, holder) = try self.unkillable(for: .seconds(30))
        // F + G + K, as a watchdog that is fed only while the lease is valid would have it.
        scenario.world.run(for: .milliseconds(5_700) - .seconds(1))
        #expect(scenario.world.hosts(executing: scenario.key) == [holder])
        scenario.world.cutPower(holder)
        let moved = scenario.moves(from: holder, within: .seconds(4))
        #expect(moved)
        scenario.world.restartGuard(holder, after: .seconds(5))
        scenario.world.restartAgent(holder, after: .seconds(5))
        scenario.conclude()
    }

    @Test("33: while it can't be killed its key is nobody else's, as long as the lease holds")
    func undyingUnderLease() throws {
        var settings = WorldSettings.calm()
        settings.plan.undying = 1
        settings.plan.undyingLength = .seconds(30)
        var scenario = Scenario(settings)
        let holder = try scenario.begin()
        let run = scenario.world.run(executing: scenario.key)
        scenario.world.plan.stubbornness = 1
        scenario.world.request(.change(scenario.key, .restart), on: scenario.other(than: holder))
        scenario.world.endChild(of: scenario.key, code: 1)
        scenario.world.run(for: .seconds(2))
        let second = scenario.world.run(executing: scenario.key)
        #expect(second != run)
        let host = try #require(scenario.world.holder(of: scenario.key))
        scenario.world.request(.change(scenario.key, .restart), on: scenario.other(than: host))
        for _ in 0..<25 {
            scenario.world.run(for: .seconds(1))
            #expect(scenario.world.run(executing: scenario.key) == second)
        }
        scenario.world.run(for: .seconds(10))
        let third = scenario.world.run(executing: scenario.key)
        #expect(third?.token ?? 0 > second?.token ?? 0)
        scenario.conclude()
    }
}
