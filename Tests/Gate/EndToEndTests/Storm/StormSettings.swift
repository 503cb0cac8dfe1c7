import Glibc
import TestSupport

@testable import ClusterHarness

/// What a storm is to be: from the environment.
struct StormSettings {
    let seed: UInt64
    let seconds: Double
    /// What may come together, in sets.
    let faults: [[StormFault]]
    /// What may join a fault that comes by itself.
    let partners: [StormFault]
    let firstRound: Int
    let hostCount: Int
    /// Whether time limits are judged in addition to safety.
    let judgesTiming: Bool

    /// `HOLDFAST_STORM_SECONDS=360,120`: on several hosts, and on one.
    private static func seconds(_ hostCount: Int) -> Double? {
        let spans = Self.value("HOLDFAST_STORM_SECONDS")?.split(separator: ",")
        return (hostCount > 1 ? spans?.first : spans?.last).flatMap { Double($0) }
    }

    /// - Throws: `Trouble` for a fault that there is not.
    init(hostCount: Int, seconds: Double, judgesTiming: Bool) throws {
        self.judgesTiming = judgesTiming
        self.seed = Chance().seed
        self.hostCount = hostCount
        self.seconds = Self.seconds(hostCount) ?? seconds
        self.firstRound = Self.value("HOLDFAST_STORM_ROUND").flatMap { Int($0) } ?? 1
        let possible = Self.possible(hostCount)
        guard let text = Self.value("HOLDFAST_STORM_FAULTS") else {
            self.faults = possible.map { [$0] }
            self.partners = possible.filter { !$0.comesAlone }
            return
        }
        self.partners = []
        let sets = try text.split(separator: ",").map { set in
            try set.split(separator: "+").map { try Self.fault(String($0)) }
        }
        self.faults = sets.filter { set in
            set.allSatisfy { fault in possible.contains { $0.name == fault.name } }
        }
    }

    func plan(_ number: Int, term: Double) -> StormPlan {
        StormPlan(
            number, of: self.faults, partners: self.partners, hostCount: self.hostCount,
            term: term, seed: self.seed)
    }

    private static func fault(_ text: String) throws -> StormFault {
        let name = text.split(separator: " ").joined(separator: " ")
        guard let fault = StormFault.all.first(where: { $0.name == name }) else {
            let names = StormFault.all.map(\.name).joined(separator: ", ")
            throw Trouble("there is no fault '\(name)', but these: \(names)")
        }
        return fault
    }

    private static func possible(_ hostCount: Int) -> [StormFault] {
        var given: Set<StormFault.Need> = [.clock]
        if hostCount > 1 { given.insert(.otherHosts) }
        if hostCount > 1, Privileges.canMakeNetworks { given.insert(.network) }
        if Privileges.canStallDisks { given.insert(.disk) }
        return StormFault.all.filter { $0.needs.isSubset(of: given) }
    }

    private static func value(_ name: String) -> String? {
        getenv(name).map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 }
    }
}
