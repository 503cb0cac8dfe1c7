import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSimulation
import Testing

/// Scenarios that reproduce bugs which the simulator has found.
///
/// A seed of a random simulation cannot do that, because any change of the protocol gives it other faults.
@Suite struct SimulationRegressionTests {
    @Test(
        "A run whose stop is chosen before its launch is stopped after the launch",
        arguments: 1...20)
    func stopBeforeLaunch(seed: UInt64) {
        // On a single host with a fast disk, a change is chosen before the launch is prepared.
        var scenario = Scenario(seed: seed, hosts: 1)
        scenario.simulation.plan.syncDelay = .microseconds(100)
        scenario.simulation.run(for: .seconds(3))
        let key = scenario.key
        scenario.simulation.request(.change(key, .declare(Scenario.spec)), on: 0)
        let isClaimed = scenario.simulation.run(within: .seconds(5)) {
            $0.chosen(key)?.holder != nil
        }
        #expect(isClaimed)
        scenario.simulation.request(.change(key, .restart), on: 0)
        scenario.expectConvergence()
        #expect(scenario.simulation.chosen(key)?.job?.generation ?? 0 > 1)
    }

    @Test(
        "Two hosts that lost contact form a majority again after they reconnect", arguments: 1...10)
    func twoHostsReconnect(seed: UInt64) throws {
        var scenario = Scenario(seed: seed)
        let holder = try scenario.startJob()
        // With the third voter down, the two remaining hosts need each other for a majority.
        scenario.simulation.cutPower(scenario.host(otherThan: holder))
        // The other host accepts a session close that never reaches the holder's own voter.
        scenario.simulation.intercept = { envelope, from, to in
            switch envelope.message {
            case .heartbeat, .probe: from == holder ? .drop : .pass
            case .preCloseResponse: to == holder ? .drop : .pass
            default: from != holder && envelope.message.isAcceptForSession ? .drop : .pass
            }
        }
        scenario.simulation.isolate(holder, for: .seconds(12))
        scenario.simulation.run(for: .seconds(14))
        scenario.simulation.intercept = { envelope, from, _ in
            from != holder && envelope.message.isAcceptForSession ? .drop : .pass
        }
        scenario.simulation.run(for: .seconds(3))
        scenario.simulation.intercept = nil
        scenario.simulation.run(for: .seconds(20))
        #expect(scenario.simulation.holder(of: scenario.key) != nil)
        scenario.expectConvergence()
    }

    @Test(
        "A host whose guard dies without a quorum recovers when the quorum returns",
        arguments: 1...5)
    func guardDiesWithoutQuorum(seed: UInt64) throws {
        var scenario = Scenario(seed: seed)
        let holder = try scenario.startJob()
        scenario.simulation.isolate(holder, for: .seconds(5))
        scenario.simulation.run(for: .milliseconds(Int64(seed) * 500))
        scenario.simulation.killGuard(holder)
        scenario.simulation.restartGuard(holder, after: .milliseconds(100))
        scenario.simulation.run(for: .seconds(20))
        scenario.expectConvergence()
        #expect(scenario.simulation.chosenSession(of: holder)?.isOpen == true)
    }

    @Test("A host that lost its session opens a new one and keeps it", arguments: 1...5)
    func nextSessionStaysOpen(seed: UInt64) throws {
        var scenario = Scenario(seed: seed)
        let holder = try scenario.startJob()
        // A guard without runs has no kernel timer armed, so it survives a long stop.
        let idle = scenario.host(otherThan: holder)
        scenario.simulation.isolate(idle, for: .milliseconds(6500))
        scenario.simulation.run(for: .milliseconds(3000 + Int64(seed) * 300))
        scenario.simulation.stopGuard(idle, for: .seconds(6))
        scenario.simulation.run(for: .seconds(20))
        let before = scenario.simulation.chosenSession(of: idle)
        scenario.simulation.run(for: .seconds(30))
        #expect(scenario.simulation.chosenSession(of: idle) == before)
        #expect(before?.isOpen == true)
        scenario.expectConvergence()
    }

    @Test("Responses to an earlier incarnation of an agent are ignored", arguments: 1...10)
    func responsesToEarlierIncarnation(seed: UInt64) {
        var settings = SimulationSettings.faultFree(seed: seed, keyCount: 3)
        settings.faultPhase = .seconds(60)
        settings.plan.longDelays = 0.3
        settings.plan.longDelay = .seconds(5)
        settings.plan.agentCrashes = 15
        settings.plan.restartDelay = .milliseconds(100)
        settings.plan.requests = 6
        var simulation = Simulation(settings)
        simulation.runToEnd()
        #expect(simulation.violation == nil)
    }
}
