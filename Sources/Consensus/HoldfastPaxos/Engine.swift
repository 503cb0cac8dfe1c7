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

/// The latest change that a host has seen in its cluster's external store.
///
/// A store whose head is older has lost commits (V7).
package struct StoreWatermark: Hashable, Sendable {
    package var cluster: ClusterID
    package var commitNumber: UInt64
    /// The version in the head of that commit.
    package var version: UInt64

    package init(cluster: ClusterID, commitNumber: UInt64, version: UInt64) {
        self.version = version
        self.cluster = cluster
        self.commitNumber = commitNumber
    }
}
