import HoldfastCore
import HoldfastRecords
import HoldfastSimulation
import Testing

/// Guards that die and are not restarted, and jobs that are slow to die.
@Suite struct GuardScenarioTests {
    @Test(
        "S10: the key of a dead guard moves within half a second, without a new guard",
        arguments: [false, true])
    func fastFailover(withSentinel: Bool) throws {
        var scenario = Scenario()
        let holder = try scenario.begin()
        if withSentinel {
            scenario.world.killGuardAndSentinel(holder)
        } else {
            scenario.world.killGuard(holder)
        }
        let moved = scenario.moves(from: holder, within: .milliseconds(500))
        #expect(moved)
        scenario.conclude()
    }

    @Test("S10: the key of a dead guard stays until its job is gone")
    func slowJobOfDeadGuard() throws {
        var settings = WorldSettings.calm()
        (settings.plan.undying, settings.plan.undyingLength) = (1, .seconds(1))
        var scenario = Scenario(settings)
        let holder = try scenario.begin()
        scenario.world.killGuard(holder)
        let movedEarly = scenario.moves(from: holder, within: .milliseconds(990))
        let moved = scenario.moves(from: holder, within: .milliseconds(500))
        #expect(!movedEarly && moved)
        scenario.conclude()
    }

    @Test(
        "G11: a job that takes all of K to freeze or die does not cost the guard",
        arguments: [false, true])
    func slowJob(isKilled: Bool) throws {
        var settings = WorldSettings.calm()
        (settings.plan.undying, settings.plan.undyingLength) = (1, settings.lease.kill)
        var scenario = Scenario(settings)
        var spec = Scenario.spec
        spec.onQuorumLoss = isKilled ? .kill : .freeze
        let holder = try scenario.begin(spec)
        scenario.world.isolate(holder, for: .seconds(10))
        let moved = scenario.moves(from: holder, within: .seconds(8))
        #expect(moved && scenario.world.figures.guardsKilledByTimer == 0)
        scenario.conclude()
    }
}
