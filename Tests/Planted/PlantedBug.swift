import HoldfastCore
import HoldfastSimulation

/// One clause of a rule, left out on purpose, and the trial that notices it.
///
/// A trial is tried under one seed after another, up to `limit`. It must break a promise with the
/// clause left out, and keep every promise, under that very seed, with the clause in place.
struct PlantedBug: Sendable {
    /// - Returns: The promise that was broken; `nil`: none.
    typealias Trial = @Sendable (_ seed: UInt64) -> Violation?

    /// Where a trial takes place.
    enum Place: Sendable, CustomStringConvertible {
        /// A random world of this kind.
        case weather(Weather)
        /// A random world of sequences.
        case sequences
        /// A world to which something definite is done.
        case schedule(String)
        /// One core alone: what no world leads to.
        case core(String)

        /// Whether no world is needed.
        var isCore: Bool {
            if case .core = self { true } else { false }
        }

        var description: String {
            switch self {
            case .weather(let weather): "weather \(weather.rawValue)"
            case .sequences: "sequences"
            case .schedule(let name): "schedule: \(name)"
            case .core(let name): "core: \(name)"
            }
        }
    }

    struct Catch: Sendable {
        let seed: UInt64
        let violation: Violation
    }

    let mutant: Mutant
    let place: Place
    /// The promises of which one must be seen to be broken.
    let breaks: Set<Violation.Rule>
    /// How many seeds may be needed.
    let limit: UInt64
    private let trial: Trial

    init(
        _ mutant: Mutant, _ place: Place, breaks: Set<Violation.Rule>, within limit: UInt64,
        _ trial: @escaping Trial
    ) {
        self.mutant = mutant
        self.place = place
        self.breaks = breaks
        self.limit = limit
        self.trial = trial
    }

    /// Where a long search has ended, which is tried first.
    ///
    /// One that is out of date costs one world.
    private static let likelySeeds: [Mutant: UInt64] = [
        .c2RecordsAreScanned: 11, .g8LeftOversEmptied: 15, .m1FirstSuccessorStays: 182,
        .n2HigherBallot: 17, .n4MineIsKnown: 13, .n6LostIsNotTold: 13, .n9BothWays: 38,
        .p2CachedBallotOnce: 14, .p8AskedBefore: 19, .p8CacheIsNoAnswer: 29,
    ]

    /// Leaves the clause out, seed after seed.
    ///
    /// - Returns: What was noticed first; `nil`: nothing up to the limit.
    func hunt() -> Catch? {
        for seed in [Self.likelySeeds[self.mutant]].compactMap(\.self) + (1...self.limit) {
            guard let violation = self.mutated(seed) else { continue }
            return Catch(seed: seed, violation: violation)
        }
        return nil
    }

    /// The same with every rule in place: nothing may be noticed.
    func control(_ seed: UInt64) -> Violation? { self.trial(seed) }

    private func mutated(_ seed: UInt64) -> Violation? {
        #if MUTANTS
            HoldfastCore.Mutant.$active.withValue(self.mutant.rawValue) { self.trial(seed) }
        #else
            self.trial(seed)
        #endif
    }

    /// In the order of the rules.
    static let all: [PlantedBug] =
        (Self.inWeather + Self.inSchedules + Self.inCores + Self.aboutAmnesia
        + Self.aboutClocks + Self.aboutEntries + Self.aboutTicks + Self.aboutLocks
        + Self.aboutQueues + Self.aboutSequences + Self.aboutMembers + Self.aboutSuccessions
        + Self.aboutVersions + Self.aboutSweeps + Self.aboutRecoveries
        + Self.aboutAvailability)
        .sorted { $0.mutant.rawValue < $1.mutant.rawValue }
}
