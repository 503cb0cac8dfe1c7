package import HoldfastCore
package import HoldfastNode

/// A command that takes a host out of its cluster (M22).
package enum Departure: Hashable, Sendable {
    /// This host stops its work, is removed, and discards its data.
    case leave
    /// This host deletes the named cluster, or abandons it if nobody can recover it.
    case destroy(String)
    case remove(HostName)

    package enum Step: Sendable {
        case check, drain, stopRuns, releaseSession, revokeInvitations, remove, awaitHandover
        /// The steps that let a host stay after a failure.
        case resume, restoreDrain
    }

    /// How the agent disposes of its data.
    package enum Disposal: Sendable {
        /// A quorum has just taken over, so the files are deleted.
        case delete
        /// The files may be the last copy, so they are set aside.
        case setAside
        /// The cluster ends. Its external store is erased, and the files are set aside.
        case destroyCluster
    }

    package enum Outcome: Equatable, Sendable {
        case notInCluster
        case removed
        /// No process of this host is left, and the agent must restart without its data.
        case left(Disposal)
        /// `isPartial` says whether an earlier step has taken effect.
        case failed(Step, NodeResponse, isPartial: Bool)
        /// Another command that concerns this host is in progress.
        case busy
        /// The cluster to destroy has another name, or other members.
        case notDestroyed
        /// Every host that could run jobs was removed, and this one still has the data.
        case hasLastCopy
    }
}
