@testable import ClusterHarness

/// Something that can befall a host, and how it is undone.
///
/// To add one: a constant in a file of `Faults`, and its name in the list above it.
struct StormFault: Sendable {
    enum Need: Sendable {
        /// Other hosts, which go on meanwhile or know what this one has forgotten.
        case otherHosts
        /// A network of each host's own, which the test carries.
        case network
        /// A disk of each host's own.
        case disk
        /// A clock of its own; only the last host has one.
        case clock
    }

    /// What a host may lose by it; whatever it may not lose is missed by the witnesses.
    enum Cost: Int, Comparable, Sendable {
        /// Nothing: no lease, no job, no exit status; nothing pauses.
        case nothing
        /// What runs there may pause, end, or go elsewhere.
        case processes
        /// The same, and the host has no part in any quorum until it is undone.
        case quorum
        /// The same, and it may have to say that it has forgotten something, and votes no more.
        case vote
        /// The cluster may lose acknowledged writes.
        case data

        static func < (left: Cost, right: Cost) -> Bool { left.rawValue < right.rawValue }
    }

    typealias Undoing = () throws -> Void

    let name: String
    let cost: Cost
    let needs: Set<Need>
    /// Never in a pair.
    let comesAlone: Bool
    /// Does it, and returns how it is undone.
    ///
    /// Nothing in it may wait for an end that another fault can put off. Agents and guards that have
    /// ended need no undoing: they are started again, as a service manager does.
    let strike: @Sendable (StormPlace) throws -> Undoing

    init(
        _ name: String, costs cost: Cost, needs: Set<Need> = [], comesAlone: Bool = false,
        _ strike: @escaping @Sendable (StormPlace) throws -> Undoing
    ) {
        self.name = name
        self.cost = cost
        self.needs = needs
        self.comesAlone = comesAlone
        self.strike = strike
    }

    static let all: [StormFault] =
        Self.ofProcesses + Self.ofNetworks + Self.ofDisks + Self.ofClocks + Self.ofClients
        + Self.ofMembership
}
