import HoldfastCore
import HoldfastSimulation

/// A mutant and the trial that must detect it.
///
/// The trial runs with successive seeds, up to `maxSeeds`. It must violate an expected invariant
/// with the mutant enabled. With the same seed and the mutant disabled, it must violate none.
struct MutationTest: Sendable {
    /// A function that runs the test with one seed, and returns the invariant violation or `nil`.
    typealias Trial = @Sendable (_ seed: UInt64) -> Violation?

    /// The way in which a mutation test exercises its mutant.
    enum Kind: Sendable, CustomStringConvertible {
        /// A random simulation with the given fault profile.
        case randomized(FaultProfile)
        /// A random simulation of sequence allocation.
        case sequences
        /// A scripted scenario or a model check, with its description.
        case scenario(String)
        /// A test of a single state machine, for a clause that no simulation reaches.
        case unit(String)

        /// Whether the test runs without a simulation.
        var isUnit: Bool {
            if case .unit = self { true } else { false }
        }

        var description: String {
            switch self {
            case .randomized(let profile): "profile \(profile.rawValue)"
            case .sequences: "sequences"
            case .scenario(let name): "scenario: \(name)"
            case .unit(let name): "unit: \(name)"
            }
        }
    }

    /// The violation that detected a mutant, and the seed that produced it.
    struct Detection: Sendable {
        let seed: UInt64
        let violation: Violation
    }

    /// The number of seeds for a random search.
    ///
    /// Any change of the protocol moves the seeds that detect a mutant, so this is far above the
    /// usual need. Only a mutant that survives pays for it.
    static let searchLimit: UInt64 = 500

    let mutant: Mutant
    let kind: Kind
    /// The invariants that may detect the mutant.
    ///
    /// The trial must violate one of them.
    let expectedInvariants: Set<Violation.Rule>
    /// The maximum number of seeds to try.
    let maxSeeds: UInt64
    private let trial: Trial

    init(
        _ mutant: Mutant, _ kind: Kind, violates: Set<Violation.Rule>, maxSeeds limit: UInt64,
        _ trial: @escaping Trial
    ) {
        self.mutant = mutant
        self.kind = kind
        self.expectedInvariants = violates
        self.maxSeeds = limit
        self.trial = trial
    }

    /// Runs the trial with the mutant enabled, seed by seed, until an invariant is violated.
    ///
    /// - Returns: The first violation, or `nil` if no seed up to `maxSeeds` produces one.
    ///
    /// A run ends at its first violation, which may hide the expected one. The search then continues.
    func detectMutant() -> Detection? {
        var unexpected: Detection?
        for seed in 1...self.maxSeeds {
            guard let violation = self.runWithMutant(seed) else { continue }
            let detection = Detection(seed: seed, violation: violation)
            if self.expectedInvariants.contains(violation.rule) { return detection }
            unexpected = unexpected ?? detection
        }
        return unexpected
    }

    /// Runs the trial with the mutant disabled.
    ///
    /// This control run must find no violation.
    func runControl(_ seed: UInt64) -> Violation? { self.trial(seed) }

    /// Runs the trial with the mutant enabled.
    ///
    /// Most tests show the harm that the mutant does, which a check of the state would forestall.
    private func runWithMutant(_ seed: UInt64) -> Violation? {
        Simulation.$checksState.withValue(self.expectedInvariants.contains(where: \.concernsState))
        {
            #if MUTANTS
                HoldfastCore.Mutant.$active.withValue(self.mutant.rawValue) { self.trial(seed) }
            #else
                self.trial(seed)
            #endif
        }
    }

    /// All mutation tests, in the order of the protocol rules.
    static let all: [MutationTest] =
        (Self.faultProfileTests + Self.scenarioTests + Self.stateMachineTests + Self.amnesiaTests
        + Self.clockTests + Self.entryTests + Self.tickTests + Self.lockScenarioTests
        + Self.queueTests + Self.controllerTests + Self.deploymentTests + Self.addressTests
        + Self.sequenceTests
        + Self.membershipTests
        + Self.stateTransferTests
        + Self.reconfigurationTests + Self.tombstoneTests + Self.recoveryTests + Self.messageTests
        + Self.availabilityTests + Self.supervisionTests + Self.externalStoreTests
        + Self.leaseDurationTests)
        .sorted { $0.mutant.rawValue < $1.mutant.rawValue }
}
