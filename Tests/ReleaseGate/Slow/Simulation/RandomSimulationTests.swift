import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastSessions
import HoldfastSimulation
import Testing

/// Checks that random simulations are deterministic and that the invariant checker detects
/// violations.
@Suite struct RandomSimulationTests {
    @Test("The same seed produces the same trace")
    func sameSeed() {
        for seed in UInt64(1)...2 {
            var first = Simulation(.random(seed: seed, faultPhase: .seconds(20)))
            var second = Simulation(.random(seed: seed, faultPhase: .seconds(20)))
            first.runToEnd()
            second.runToEnd()
            #expect(first.trace.hash == second.trace.hash)
            #expect(first.statistics == second.statistics)
        }
    }

    @Test("Recording the trace does not change the simulation")
    func recordingTraceHasNoEffect() {
        var settings = SimulationSettings.random(seed: 3, faultPhase: .seconds(10))
        var unrecorded = Simulation(settings)
        settings.recordsTrace = true
        var recorded = Simulation(settings)
        unrecorded.runToEnd()
        recorded.runToEnd()
        #expect(unrecorded.trace.hash == recorded.trace.hash)
        #expect(unrecorded.trace.lines.isEmpty)
        #expect(recorded.trace.lines.count > 100)
    }

    @Test("Different seeds produce different traces")
    func differentSeeds() {
        var hashes: Set<UInt64> = []
        for seed in UInt64(1)...10 {
            var simulation = Simulation(.random(seed: seed, faultPhase: .seconds(2)))
            simulation.run(for: .seconds(5))
            hashes.insert(simulation.trace.hash)
        }
        #expect(hashes.count == 10)
    }

    /// Runs a few fixed seeds.
    ///
    /// `Tests/gate` runs many more with `holdfast-simulate`.
    @Test("All invariants hold in random simulations of one minute", arguments: UInt64(1)...12)
    func invariantsHold(seed: UInt64) {
        var simulation = Simulation(.random(seed: seed))
        simulation.runToEnd()
        #expect(simulation.violation == nil, "holdfast-simulate --seed \(seed)")
    }

    @Test("Some random simulations clone machines, and the clones detect it")
    func clonedMachines() throws {
        let all = (UInt64(1)...100).map {
            SimulationSettings.random(seed: $0, faultPhase: .seconds(20))
        }
        let withClones = all.filter { $0.plan.clones > 0 }
        #expect((5...40).contains(withClones.count))
        #expect(withClones.allSatisfy { $0.hasGenerationCounter })
        var settings = try #require(withClones.first)
        settings.plan.clones = 60
        var simulation = Simulation(settings)
        simulation.runToEnd()
        #expect(simulation.violation == nil)
        #expect(simulation.statistics.clones == 2)
        #expect(simulation.statistics.detectedClones >= 2)
    }

    @Test("Duplicated and delayed messages violate no invariant", arguments: 1...5)
    func duplicatedMessages(seed: UInt64) {
        var settings = SimulationSettings.faultFree(seed: seed, hostCount: 4, keyCount: 2)
        settings.faultPhase = .seconds(60)
        settings.plan.duplication = 0.8
        settings.plan.longDelays = 0.1
        settings.plan.requests = 8
        settings.plan.agentCrashes = 2
        settings.plan.restartDelay = .seconds(1)
        var simulation = Simulation(settings)
        simulation.runToEnd()
        #expect(simulation.violation == nil)
    }

    /// Returns whether a job outlives its lease, without the checks of the state that would fail first.
    private static func runsTwice(_ settings: SimulationSettings) -> Bool {
        var simulation = Simulation.$checksState.withValue(false) { Simulation(settings) }
        simulation.runToEnd()
        return [.mutualExclusion, .noExecutionAfterClose].contains(simulation.violation?.rule)
    }

    @Test("The checker detects lease settings that violate S6")
    func unsafeLeaseSettings() {
        let found = (UInt64(1)...20).contains { seed in
            var settings = SimulationSettings.faultFree(seed: seed, keyCount: 2)
            settings.lease.hardDeadline = settings.lease.leaseDuration * 2
            settings.faultPhase = .seconds(120)
            settings.plan.isolations = 4
            settings.plan.requests = 1
            return Self.runsTwice(settings)
        }
        #expect(found)
    }

    @Test("The checker detects clock drift beyond the assumed bound")
    func driftBeyondBound() {
        let found = (UInt64(1)...40).contains { seed in
            var settings = SimulationSettings.faultFree(seed: seed, keyCount: 2)
            // The simulation draws clock rates within this bound, which is far more than S6 allows.
            settings.lease.clockRateBound = 0.5
            settings.faultPhase = .seconds(240)
            settings.plan.isolations = 4
            settings.plan.requests = 1
            return Self.runsTwice(settings)
        }
        #expect(found)
    }

    @Test(
        "C32: Moves in a large pool overlap no further than I40 allows",
        arguments: 1...12 as ClosedRange<UInt64>)
    func largePools(seed: UInt64) {
        var settings = FaultProfile.pools.settings(seed: seed)
        settings.keyCount = 8 + Int(seed % 6)
        settings.hasTemplate = true
        var simulation = Simulation(settings)
        simulation.runToEnd()
        #expect(simulation.violation == nil)
    }

    @Test(
        "The invariants hold with a witness",
        arguments: [FaultProfile.controllers, .members, .supervision])
    func witness(profile: FaultProfile) {
        var settings = profile.settings(seed: 1)
        settings.hasWitness = true
        var simulation = Simulation(settings)
        simulation.runToEnd()
        #expect(simulation.violation == nil)
    }
}
