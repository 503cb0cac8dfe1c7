import Glibc
import TestSupport

@testable import ClusterHarness

/// The settings of a chaos test, read from environment variables.
struct ChaosSettings {
    let seed: UInt64
    let seconds: Double
    /// The sets of faults to choose from.
    ///
    /// The faults in one set are injected in the same round.
    let faults: [[ChaosFault]]
    /// The faults that may be added at random to a round that has only one fault.
    let partners: [ChaosFault]
    let firstRound: Int
    let hostCount: Int
    /// Whether the test checks recovery time limits in addition to safety.
    let checksTiming: Bool
    /// The sets of faults for the first rounds, which run however long they take.
    let leading: [[ChaosFault]]

    /// Returns the test duration in seconds from `HOLDFAST_CHAOS_SECONDS`, if it is set.
    ///
    /// The value `360,120` means 360 s on several hosts and 120 s on a single host.
    private static func seconds(_ hostCount: Int) -> Double? {
        let durations = Self.environmentValue("HOLDFAST_CHAOS_SECONDS")?.split(separator: ",")
        return (hostCount > 1 ? durations?.first : durations?.last).flatMap { Double($0) }
    }

    /// Reads the settings from the environment.
    ///
    /// Throws if `HOLDFAST_CHAOS_FAULTS` names an unknown fault.
    init(hostCount: Int, engine: ChaosFault.Requirement, seconds: Double, checksTiming: Bool) throws
    {
        self.checksTiming = checksTiming
        self.seed = TestRandom().seed
        self.hostCount = hostCount
        self.seconds = Self.seconds(hostCount) ?? seconds
        self.firstRound = Self.environmentValue("HOLDFAST_CHAOS_ROUND").flatMap { Int($0) } ?? 1
        let supported = Self.supportedFaults(hostCount, engine: engine)
        guard let text = Self.environmentValue("HOLDFAST_CHAOS_FAULTS") else {
            // On an external store, the first rounds are for the faults of that store.
            let leading = supported.filter { engine != .voters && $0.requirements.contains(engine) }
            self.leading = leading.map { [$0] }
            self.faults = supported.map { [$0] }
            self.partners = supported.filter { !$0.isExclusive }
            return
        }
        (self.leading, self.partners) = ([], [])
        let sets = try text.split(separator: ",").map { set in
            try set.split(separator: "+").map { try Self.fault(String($0)) }
        }
        self.faults = sets.filter { set in
            set.allSatisfy { fault in supported.contains { $0.name == fault.name } }
        }
    }

    func plan(_ number: Int, leaseSeconds: Double) -> ChaosRoundPlan {
        ChaosRoundPlan(
            number, of: number <= self.leading.count ? self.leading : self.faults,
            partners: self.partners, hostCount: self.hostCount,
            leaseSeconds: leaseSeconds, seed: self.seed)
    }

    private static func fault(_ text: String) throws -> ChaosFault {
        let name = text.split(separator: " ").joined(separator: " ")
        guard let fault = ChaosFault.all.first(where: { $0.name == name }) else {
            let names = ChaosFault.all.map(\.name).joined(separator: ", ")
            throw HarnessError("unknown fault '\(name)'; the faults are: \(names)")
        }
        return fault
    }

    private static func supportedFaults(_ hostCount: Int, engine: ChaosFault.Requirement)
        -> [ChaosFault]
    {
        var available: Set<ChaosFault.Requirement> = [.clock, engine]
        if hostCount > 1 { available.insert(.otherHosts) }
        if hostCount > 1, Privileges.canCreateNetworkNamespaces { available.insert(.network) }
        if Privileges.canStallDisks { available.insert(.disk) }
        return ChaosFault.all.filter { $0.requirements.isSubset(of: available) }
    }

    private static func environmentValue(_ name: String) -> String? {
        getenv(name).map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 }
    }
}
