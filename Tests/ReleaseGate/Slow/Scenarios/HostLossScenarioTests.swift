import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastSimulation
import Testing

@Suite("Jobs that take down their host (C12)")
struct HostLossScenarioTests {
    @Test("A service that kills every guard fails over immediately ten times, then backs off")
    func poisonService() throws {
        var settings = SimulationSettings.faultFree()
        settings.lease = .defaults(leaseDuration: .seconds(2))
        settings.convergencePhase = .seconds(10)
        var scenario = Scenario(settings)
        var spec = Scenario.spec
        spec.restart = RestartPolicy(delay: .seconds(10))
        var host = try scenario.startJob(spec)
        let key = scenario.key
        // A schedule makes the hosts compare their wall clocks, which differ by hours here.
        var yearly = Scenario.spec
        yearly.schedule = JobSchedule(.cron(["0 0 1 1 *"]))
        yearly.restart = RestartPolicy()
        scenario.simulation.request(.change(try Key("yearly"), .declare(yearly)), on: 0)
        scenario.simulation.run(for: .seconds(3))
        // The first run began before the clocks were compared.
        scenario.simulation.request(.change(key, .restart), on: 0)
        scenario.simulation.run(for: .seconds(2))
        host = try #require(scenario.simulation.holder(of: key))
        for loss in 1...11 {
            let (start, token) = (
                scenario.simulation.now, scenario.simulation.chosen(key)?.token ?? 0
            )
            scenario.simulation.killGuard(host)
            scenario.simulation.restartGuard(host)
            let isRunning = scenario.simulation.run(within: .seconds(20)) {
                $0.run(executing: key).map { $0.token > token } == true
            }
            try #require(isRunning)
            #expect(scenario.simulation.chosen(key)?.lastOutcome?.termination == .lost)
            #expect(
                (scenario.simulation.now - start >= .seconds(9)) == (loss == 11), "loss \(loss)")
            host = try #require(scenario.simulation.holder(of: key))
        }
        scenario.expectConvergence()
    }
}
