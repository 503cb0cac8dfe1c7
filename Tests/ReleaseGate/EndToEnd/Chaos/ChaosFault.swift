@testable import ClusterHarness

/// A fault that the chaos test can inject into a host and later revert.
///
/// To add a fault, declare a constant in one of the files in `Faults`, and add it to the list at
/// the top of that file.
struct ChaosFault: Sendable {
    /// A feature that the test cluster must have for a fault to be injected.
    enum Requirement: Sendable {
        /// The cluster has other hosts, which keep running during the fault or retain the data that
        /// this host loses.
        case otherHosts
        /// Each host has its own network namespace, and the test forwards the packets.
        case network
        /// Each host has its own disk, which the test can fill or stall.
        case disk
        /// The host has an adjustable clock.
        ///
        /// Only the last host has one.
        case clock
        /// The cluster is on the built-in engine.
        case voters
        /// The cluster is on an etcd of three members, each with its own network and disk.
        case etcd
        /// The cluster is on a PostgreSQL primary and its standby, each with its own network and disk.
        case postgresql
    }

    /// The worst effect that a fault is allowed to have.
    ///
    /// The workloads report any greater effect as a failure.
    enum Impact: Int, Comparable, Sendable {
        /// The fault must not end a lease, pause or restart a job, or lose an exit status.
        case harmless
        /// The host's jobs and lock holders may pause, exit or move to another host.
        case disruptsProcesses
        /// The host's processes may be disrupted, and the host takes part in no quorum until the
        /// fault is reverted.
        case leavesQuorum
        /// The host is unavailable during the fault, and may then detect lost writes and
        /// permanently stop voting.
        case losesVote
        /// No job on any host may execute, from the end of the injection until it is reverted.
        case stopsStore
        /// The cluster may lose acknowledged writes.
        case losesData

        static func < (left: Impact, right: Impact) -> Bool { left.rawValue < right.rawValue }
    }

    /// A closure that reverts an injected fault.
    typealias Revert = () throws -> Void

    let name: String
    let impact: Impact
    let requirements: Set<Requirement>
    /// Whether the fault must never be paired with a second random fault.
    let isExclusive: Bool
    /// Injects the fault and returns a closure that reverts it.
    ///
    /// It must not wait indefinitely for an exit that another fault can delay. Exited agents and
    /// guards need no reverting, because the runner restarts them as a service manager would.
    let inject: @Sendable (FaultContext) throws -> Revert

    init(
        _ name: String, impact cost: Impact, requirements: Set<Requirement> = [],
        isExclusive: Bool = false,
        _ inject: @escaping @Sendable (FaultContext) throws -> Revert
    ) {
        self.name = name
        self.impact = cost
        self.requirements = requirements
        self.isExclusive = isExclusive
        self.inject = inject
    }

    static let all: [ChaosFault] =
        Self.processFaults + Self.networkFaults + Self.diskFaults + Self.clockFaults
        + Self.clientFaults
        + Self.membershipFaults + Self.etcdFaults + Self.postgresqlFaults
}
