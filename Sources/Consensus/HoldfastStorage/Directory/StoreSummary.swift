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
        guard DataDirectory.size(of: path + "/store.db") >= DurableDatabase.minimumFileBytes,
            !DecommissionMarker.isMarked(path), let directory = try? DataDirectory(path)
        else { return nil }
        do throws(FatalStoreError) {
            let file = try DurableDatabase(
                path: directory.storePath, AcceptorStore.format, keeping: directory)
            guard !file.isNew else { return nil }
            let (database, watermark) = (file.connection, file.watermarkNumber)
            let metadata = try MetadataTable(reading: database)
            self.host = metadata.host
            self.members = metadata.configuration == nil ? nil : metadata.members
            self.isUnused =
                metadata.configuration == nil && !file.isLogMissing && !file.hasLostCommits
                && (try? metadata.latestCommitNumber(in: database)).map { watermark <= $0 } == true
        } catch {
            return nil
        }
    }
}
