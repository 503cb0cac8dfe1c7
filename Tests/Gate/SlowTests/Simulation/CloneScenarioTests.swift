import HoldfastCore
import HoldfastRecords
import HoldfastSimulation
import Testing

/// Row 27 of the table: a machine is saved, and loaded beside the original.
@Suite struct CloneScenarioTests {
    private static func settings(
        seed: UInt64 = 1, hasVMClock: Bool = true, countsCopies: Bool = true
    ) -> WorldSettings {
        var settings = WorldSettings.calm(seed: seed)
        settings.hasVMClock = hasVMClock
        settings.countsCopies = countsCopies
        return settings
    }

    @Test(
        "27: a copy that can't know what it is runs a key, or votes, beside the original",
        arguments: [false, true])
    func uncounted(hasVMClock: Bool) throws {
        var scenario = Scenario(Self.settings(hasVMClock: hasVMClock, countsCopies: false))
        let holder = try scenario.begin()
        scenario.world.cloneMachine(holder, after: .seconds(1))
        scenario.world.run(for: .seconds(20))
        // With vmclock alone it fences at once, as after a move, but its voter answers for another.
        let rule = scenario.world.violation?.rule
        #expect(rule == (hasVMClock ? .amnesiacIsSilent : .onePerKey))
    }

    @Test(
        "M4, S11 (27): a copy that knows what it is ends what it runs, and says nothing",
        arguments: UInt64(1)...10)
    func counted(seed: UInt64) throws {
        var scenario = Scenario(Self.settings(seed: seed))
        let holder = try scenario.begin()
        let run = scenario.world.run(executing: scenario.key)
        let session = scenario.world.chosenSession(of: holder)
        // Something is under way most of the time.
        for host in 0..<3 { scenario.world.request(.read(scenario.key), on: host) }
        let clone = scenario.world.cloneMachine(
            holder, after: .milliseconds(Int64(seed * seed) * 100))
        scenario.world.run(for: .seconds(20))
        #expect(scenario.world.figures.staleResumes == 1)
        #expect(scenario.world.figures.copiesFound > 1, "and each agent after the first")
        #expect(scenario.world.disk(of: clone).isCopy)
        #expect(!scenario.world.disk(of: holder).isCopy)
        #expect(scenario.world.run(executing: scenario.key) == run)
        #expect(scenario.world.chosenSession(of: holder) == session)
        #expect(scenario.world.figures.staleWrites == 0)
        scenario.conclude()
        #expect(scenario.world.holder(of: scenario.key) == holder)
    }

    @Test("S10 (27): a copy whose guard dies gives back nothing that the original holds")
    func guardOfCopyDies() throws {
        var scenario = Scenario(Self.settings())
        let holder = try scenario.begin()
        let session = scenario.world.chosenSession(of: holder)
        let clone = scenario.world.cloneMachine(holder, after: .seconds(1))
        scenario.world.run(for: .milliseconds(1_001))
        scenario.world.killGuard(clone)
        scenario.world.restartGuard(clone, after: .milliseconds(10))
        scenario.world.run(for: .seconds(20))
        #expect(scenario.world.chosenSession(of: holder) == session)
        scenario.conclude()
    }

    @Test(
        "P2 (27): a copy in the middle of a crowd uses no ballot of the original",
        arguments: UInt64(1)...10)
    func busy(seed: UInt64) {
        var settings = WorldSettings.calm(seed: seed, keyCount: 3)
        settings.countsCopies = true
        settings.plan.requests = 20
        settings.plan.syncDelay = .milliseconds(30)
        settings.faultPhase = .seconds(20)
        var world = World(settings)
        world.run(for: .seconds(5))
        world.cloneMachine(Int(seed % 3), after: .milliseconds(Int64(seed) * 37))
        world.runToEnd()
        #expect(world.violation == nil)
        #expect(world.figures.copiesFound > 0)
    }
}
