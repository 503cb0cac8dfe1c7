import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSimulation
import Testing

@Suite("Changes of the lease duration (M19)")
struct LeaseDurationScenarioTests {
    private static func scenario(on engine: Engine = .builtin, hosts: Int = 3) -> Scenario {
        var settings = SimulationSettings.faultFree(hostCount: hosts)
        settings.lease = .defaults(leaseDuration: .seconds(2))
        return Scenario(settings.on(engine))
    }

    @Test(
        "No lease is interrupted by a change, and a failover then takes the new duration",
        arguments: [Engine.builtin, .etcd], [3, 5])
    func changes(engine: Engine, hosts: Int) throws {
        var scenario = Self.scenario(on: engine, hosts: hosts)
        let holder = try scenario.startJob()
        let (key, eventCount) = (scenario.key, scenario.simulation.observed.count)
        for duration in [Duration.seconds(120), .seconds(2)] {
            for host in 0..<hosts {
                scenario.simulation.configureLeaseDuration(duration, on: host)
                scenario.simulation.run(for: .seconds(3))
            }
            scenario.simulation.run(for: .seconds(190))
            for host in 0..<hosts {
                #expect(scenario.simulation.leaseAndQuarantine(on: host) == [duration, duration])
            }
        }
        let kinds = Set(scenario.simulation.observed.dropFirst(eventCount).map(\.event.kind))
        #expect(kinds.isDisjoint(with: [.hostDown, .frozen]))
        #expect(scenario.simulation.holder(of: key) == holder)
        scenario.simulation.cutPower(holder)
        let hasMoved = scenario.waitForFailover(from: holder, within: .milliseconds(2600))
        #expect(hasMoved)
        scenario.expectConvergence()
    }

    @Test("A short lease survives the loss of the first heartbeats under a much longer duration")
    func lostHeartbeats() throws {
        var scenario = Self.scenario()
        _ = try scenario.startJob()
        for host in 0..<3 { scenario.simulation.configureLeaseDuration(.seconds(600), on: host) }
        let hasChanged = scenario.simulation.run(within: .seconds(5)) { simulation in
            (0..<3).contains { simulation.leaseAndQuarantine(on: $0).first == .seconds(600) }
        }
        try #require(hasChanged)
        scenario.simulation.intercept = { envelope, _, _ in
            envelope.messages[0].isHeartbeat ? .drop : .pass
        }
        scenario.simulation.run(for: .milliseconds(300))
        scenario.simulation.intercept = nil
        scenario.simulation.run(for: .seconds(10))
        #expect(!scenario.simulation.observed.contains { $0.event.kind == .frozen })
    }

    @Test("The duration stays until every host is up and has the new one")
    func waitsForEveryHost() throws {
        var scenario = Self.scenario()
        _ = try scenario.startJob()
        scenario.simulation.cutPower(2)
        for host in 0..<3 { scenario.simulation.configureLeaseDuration(.seconds(4), on: host) }
        scenario.simulation.run(for: .seconds(20))
        #expect(scenario.simulation.leaseAndQuarantine(on: 0) == [.seconds(2), .seconds(2)])
        scenario.simulation.restartAll(2)
        scenario.simulation.run(for: .seconds(10))
        #expect(scenario.simulation.leaseAndQuarantine(on: 0) == [.seconds(4), .seconds(4)])
        scenario.expectConvergence()
    }
}
