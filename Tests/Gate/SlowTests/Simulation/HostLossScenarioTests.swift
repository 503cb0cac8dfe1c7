import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastSimulation
import Testing

@Suite("Scenarios: work that takes its host down (C12)")
struct HostLossScenarioTests {
    @Test("a service that kills every guard fails over at once ten times, and then backs off")
    func poisonService() throws {
        var settings = WorldSettings.calm()
        settings.lease = .defaults(term: .seconds(2))
        settings.quietPhase = .seconds(10)
        var scenario = Scenario(settings)
        var spec = Scenario.spec
        spec.restart = RestartPolicy(delay: .seconds(10))
        var host = try scenario.begin(spec)
        let key = scenario.key
        // A schedule makes the hosts compare their wall clocks, which differ by hours here.
        var yearly = Scenario.spec
        yearly.schedule = JobSchedule(.cron("0 0 1 1 *"))
        yearly.restart = RestartPolicy()
        scenario.world.request(.change(try Key("yearly"), .declare(yearly)), on: 0)
        scenario.world.run(for: .seconds(3))
        // The first run began before the clocks were compared.
        scenario.world.request(.change(key, .restart), on: 0)
        scenario.world.run(for: .seconds(2))
        host = try #require(scenario.world.holder(of: key))
        for loss in 1...11 {
            let (start, token) = (scenario.world.now, scenario.world.chosen(key)?.token ?? 0)
            scenario.world.killGuard(host)
            scenario.world.restartGuard(host)
            let runs = scenario.world.run(within: .seconds(20)) {
                $0.run(executing: key).map { $0.token > token } == true
            }
            try #require(runs)
            #expect(scenario.world.chosen(key)?.last?.how == .lost)
            #expect((scenario.world.now - start >= .seconds(9)) == (loss == 11), "loss \(loss)")
            host = try #require(scenario.world.holder(of: key))
        }
        scenario.conclude()
    }
}
