/// The host name and cluster membership recorded in a store, read without the safety checks of
/// `AcceptorStore`.
package struct StoreSummary: Sendable {
    /// The name of the host for which the directory was formatted.
    package let host: String
    /// The encoded member list, or `nil` if the store does not belong to a cluster.
    package let members: [UInt8]?
    /// Whether the host definitely belongs to no cluster, so that the directory holds no valuable
    /// data.
    package let isUnused: Bool

    /// Reads the summary of a data directory.
    ///
    /// Returns `nil` if the store is missing, locked or unreadable.
    package init?(directory path: String) {
        guard DataDirectory.size(of: path + "/store.db") >= AcceptorStore.minimumStoreBytes,
            !DecommissionMarker.isMarked(path), let directory = try? DataDirectory(path)
        else { return nil }
        let hasLog = directory.logSize > 0
        do throws(FatalStoreError) {
            let database = try SQLiteConnection(in: directory)
            guard try AcceptorStore.isFormatted(database) else { return nil }
            // Without this, SQLite would delete the log when the database is closed.
            if hasLog { try database.configure() }
            let metadata = try MetadataTable(reading: database)
            let watermark = try CommitWatermarkFile(in: directory).read() ?? 0
            self.host = metadata.host
            self.members = metadata.configuration == nil ? nil : metadata.members
            self.isUnused =
                metadata.configuration == nil && hasLog
                && (try? metadata.latestCommitNumber(in: database)).map { watermark <= $0 } == true
        } catch {
            return nil
        }
    }
}
