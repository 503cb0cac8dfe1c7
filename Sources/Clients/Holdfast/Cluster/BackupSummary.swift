internal import HoldfastAPI
package import HoldfastCore

/// The description of a complete, valid backup.
package struct BackupSummary: Hashable, Sendable {
    /// The name of the cluster.
    package var cluster: String
    /// The identity of the cluster, which differs between clusters of one name.
    package var clusterID: ClusterID?
    /// The cluster time at which the backup was created, in RFC 3339 format.
    package var time: String
    /// The number of records in the backup.
    package var recordCount: UInt64
    /// The size of the backup file in bytes.
    package var byteCount: Int

    init(_ reader: BackupReader) {
        self.cluster = reader.header?.name ?? ""
        self.clusterID = reader.header?.cluster
        self.time = Timestamp.format(reader.header?.createdAt ?? WallTime(milliseconds: 0))
        self.recordCount = reader.rowCount
        self.byteCount = reader.byteCount
    }
}
