package import HoldfastCore

/// The system that stores a cluster's state.
///
/// It is fixed when the cluster is created.
package enum Engine: UInt8, Hashable, Sendable, CaseIterable, CustomStringConvertible {
    /// A majority of the voters stores each record on its own disks.
    case builtin = 0
    /// A sole voter stores each record in etcd.
    case etcd = 1
    /// A sole voter stores each record in PostgreSQL.
    case postgresql = 2

    /// The name by which users select the engine.
    package var description: String {
        switch self {
        case .builtin: "builtin"
        case .etcd: "etcd"
        case .postgresql: "postgresql"
        }
    }
}

/// A commit that changed the rows or the voter in a cluster's external store.
///
/// Each host keeps the latest one that it knows of. A store that lacks it has lost commits (V7).
package struct StoreWatermark: Hashable, Sendable {
    /// The version of a takeover, and the first commit number that it could have used for a change.
    package struct Takeover: Hashable, Sendable {
        package var version: UInt64
        package var commit: UInt64

        package init(version: UInt64, commit: UInt64) {
            (self.version, self.commit) = (version, commit)
        }
    }

    package var cluster: ClusterID
    package var commitNumber: UInt64
    /// The version and the commit number of the latest takeover up to that commit.
    package var takeoverVersion: UInt64
    package var takeoverCommit: UInt64
    /// The first of the earlier takeovers that some member had not confirmed at the latest one.
    package var unconfirmedTakeover: Takeover?

    package init(
        cluster: ClusterID, commitNumber: UInt64, takeoverVersion: UInt64, takeoverCommit: UInt64,
        unconfirmedTakeover: Takeover? = nil
    ) {
        self.unconfirmedTakeover = unconfirmedTakeover
        (self.cluster, self.commitNumber) = (cluster, commitNumber)
        (self.takeoverVersion, self.takeoverCommit) = (takeoverVersion, takeoverCommit)
    }

    /// Returns a watermark that no store of the cluster ever reaches (R9).
    package static func unreachable(in cluster: ClusterID) -> Self {
        Self(cluster: cluster, commitNumber: .max, takeoverVersion: .max, takeoverCommit: .max)
    }

    /// Returns whether the history up to this commit can contain `other`, a commit of the same cluster.
    package func includes(_ other: Self) -> Bool {
        if let first = self.unconfirmedTakeover, first.version > other.takeoverVersion {
            return first.commit > other.commitNumber
        }
        guard self.takeoverVersion == other.takeoverVersion else {
            return self.takeoverVersion > other.takeoverVersion
                && self.takeoverCommit > other.commitNumber
        }
        return self.takeoverCommit == other.takeoverCommit
            && self.commitNumber >= other.commitNumber
    }

    /// Returns the later of two commits.
    ///
    /// If neither includes the other, the history has forked. The commit from before the takeover is
    /// then the one that proves the loss.
    package func merged(with other: Self) -> Self {
        guard self.cluster == other.cluster, !other.includes(self) else { return other }
        return self.includes(other) || self.takeoverVersion <= other.takeoverVersion ? self : other
    }
}
