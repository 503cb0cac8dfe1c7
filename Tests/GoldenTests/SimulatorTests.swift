import Foundation
import HoldfastSimulation
import Synchronization
import TestSupport
import Testing

/// Records the simulator's trace hashes for fixed seeds.
///
/// A refactoring must not change the hashes.
///
/// Each line of the golden files holds a hash and the `holdfast-simulate` options that replay it.
@Suite("Golden files: simulator")
struct SimulatorTests {
    private static let mixedSeconds = 20
    private static let sequenceSeeds: [UInt64] = [1, 2, 3, 4, 5, 6]

    /// Returns the seeds for a fault profile, and the counters that prove that its faults occurred.
    ///
    /// Seeds that are multiples of four produce larger clusters, so they take longer.
    private static func plan(
        for profile: FaultProfile
    ) -> (seeds: [UInt64], faults: [KeyPath<SimulationStatistics, Int>]) {
        switch profile {
        case .mixed: ([2, 3], [\.lostMessages, \.agentCrashes])
        case .crowd: ([1], [\.lostMessages, \.duplicatedMessages, \.delayedMessages, \.conflicts])
        case .crashes: ([1], [\.agentCrashes])
        case .partitions: ([2, 4], [\.oneWayCuts, \.partialCuts, \.isolations, \.failovers])
        case .guards: ([2], [\.guardKills, \.guardStops, \.guardDisconnections])
        case .forgetful: ([3], [\.diskRollbacks, \.amnesias])
        case .schedules: ([1], [\.wallClockSteps, \.powerCuts, \.launches])
        case .ticks: ([1], [\.launches, \.slowLaunches])
        case .entries: ([2], [\.agentCrashes, \.isolations, \.bindingEnds])
        case .locks: ([1], [\.agentCrashes, \.isolations, \.lockGrants])
        case .queues: ([5], [\.tasks, \.taskRuns, \.poisonTaskCrashes, \.rivalOperations])
        case .templates: ([1], [\.agentCrashes, \.launches])
        case .controllers:
            (
                [1],
                [
                    \.taskRuns, \.alerts, \.recordedRuns, \.savedRevisions, \.invitedHosts,
                    \.agreedNumbers,
                ]
            )
        case .supervision: ([1], [\.hooksAndProbes, \.isolations])
        case .members: ([1, 3], [\.admissions, \.removals, \.reconfigurations])
        case .recovery: ([1, 3], [\.backups, \.recoveries, \.restores])
        case .stores: ([1, 2, 6], [\.recoveries, \.repairs])
        case .outages: ([1], [\.storeOutages, \.promisedRenewals, \.takeovers])
        case .distance: ([1, 3], [\.sharedWrites, \.largeWrites])
        case .clocks: ([1, 2], [\.wallClockSteps, \.agentCrashes])
        case .servers: ([1], [\.lockGrants])
        case .drains: ([1, 3], [\.powerCuts, \.launches, \.taskRuns])
        case .pools: ([1], [\.hooksAndProbes, \.launches])
        case .sets: ([2], [\.deployments])
        case .together: ([1, 3], [\.deployments, \.ticks, \.windowCommands, \.taskRuns])
        case .deployments: ([2], [\.deployments, \.agentCrashes])
        case .addresses: ([3], [\.linkFlaps, \.launches])
        case .durations: ([1], [\.reconfigurations, \.isolations, \.agentCrashes])
        case .releases: ([1, 5], [\.unreadableAnswers, \.taskRuns])
        case .collections: ([1], [\.reconfigurations, \.conflicts, \.agentCrashes])
        case .departures: ([1, 3, 5], [\.departures])
        case .twins: ([1, 4, 9, 14, 17, 21, 24, 28, 32], [\.refusedHandshakes, \.diskRollbacks])
        case .undying: ([7], [\.slowKills])
        }
    }

    @Test(
        "Fixed seeds of every profile satisfy the invariants and reproduce their trace hashes",
        .enabled(if: ReleaseGate.isRunning || GoldenSet.isUpdating, "slow: runs in Tests/gate"))
    func traceHashes() throws {
        try GoldenSet.simulator.check([
            "simulator/fault-profiles.txt": Self.hashes(of: FaultProfile.allCases),
            "simulator/sequences.txt": Self.sequenceHashes(),
        ])
    }

    @Test("Fixed seeds of the main profiles satisfy the invariants and reproduce their hashes")
    func mainTraceHashes() throws {
        let file = GoldenSet.repository.appending(path: "Tests/Golden/simulator/fault-profiles.txt")
        let stored = try String(contentsOf: file, encoding: .utf8).split(separator: "\n")
        for line in Self.hashes(of: [.mixed, .guards, .locks, .queues]).split(separator: "\n") {
            #expect(stored.contains(line) || GoldenSet.isUpdating, "\(GoldenSet.hint)")
        }
    }

    private static func hashes(of profiles: [FaultProfile]) -> String {
        let cases = profiles.flatMap { profile in
            Self.plan(for: profile).seeds.map { (profile: profile, seed: $0) }
        }
        let simulations = Self.mapConcurrently(cases) { profile, seed in
            var settings = profile.settings(seed: seed)
            if profile == .mixed { settings.faultPhase = .seconds(Self.mixedSeconds) }
            var simulation = Simulation(settings)
            simulation.runToEnd()
            return simulation
        }
        var text = ""
        var totals: [FaultProfile: SimulationStatistics] = [:]
        for ((profile, seed), simulation) in zip(cases, simulations) {
            let selection =
                profile == .mixed ? "--seconds \(Self.mixedSeconds)" : "--profile \(profile)"
            let options = "--seed \(seed) \(selection)"
            if profile == .undying {
                // This profile breaks an assumption of the protocol, and the checker must notice.
                #expect(simulation.violation != nil, "holdfast-simulate \(options)")
            } else {
                #expect(simulation.violation == nil, "holdfast-simulate \(options)")
            }
            totals[profile, default: SimulationStatistics()].add(simulation.statistics)
            text += Self.line(simulation.trace.hash, options)
        }
        for profile in profiles {
            let counts = Self.plan(for: profile).faults.map { totals[profile]?[keyPath: $0] ?? 0 }
            #expect(!counts.contains(0), "a fault of '\(profile)' never occurred: \(counts)")
        }
        return text
    }

    private static func sequenceHashes() -> String {
        let simulations = Self.mapConcurrently(Self.sequenceSeeds) { seed in
            var simulation = SequenceSimulation(SequenceSimulationSettings(seed: seed))
            simulation.runToEnd()
            return simulation
        }
        var text = ""
        var total = SequenceStatistics()
        for simulation in simulations {
            let options = "sequences --seed \(simulation.settings.seed)"
            #expect(simulation.violation == nil, "holdfast-simulate \(options)")
            total.add(simulation.statistics)
            text += Self.line(simulation.trace.hash, options)
        }
        #expect(total.partitions > 0 && total.restarts > 0 && total.renumberings > 0)
        return text
    }

    private static func line(_ hash: UInt64, _ options: String) -> String {
        "\(String(format: "%016lx", hash)) \(options)\n"
    }

    /// Maps `inputs` on all cores, without occupying the cooperative thread pool.
    private static func mapConcurrently<Input: Sendable, Output: Sendable>(
        _ inputs: [Input], _ transform: @Sendable (Input) -> Output
    ) -> [Output] {
        let outputs = Mutex([Output?](repeating: nil, count: inputs.count))
        DispatchQueue.concurrentPerform(iterations: inputs.count) { index in
            let output = transform(inputs[index])
            outputs.withLock { $0[index] = output }
        }
        return outputs.withLock { $0.compactMap(\.self) }
    }
}
