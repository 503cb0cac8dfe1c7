/// The identity and membership that a store records, read without the checks that guard its use.
package struct StoreSummary: Sendable {
    /// The name of the host for which the directory was formatted.
    package let host: String
    /// The encoded list of members; `nil` if the store records no cluster.
    package let members: [UInt8]?
    /// Whether the host is certainly in no cluster, so that the directory holds nothing of value.
    package let isUnused: Bool

    /// Reads the summary; `nil` if there is no store, or if it is locked or unreadable.
    package init?(directory path: String) {
        guard DataDirectory.size(of: path + "/store.db") >= AcceptorStore.leastStoreBytes,
            !DepartedDirectory.isAbandoned(path), let directory = try? DataDirectory(path)
        else { return nil }
        let hasLog = directory.logSize > 0
        do throws(StoreFailure) {
            let database = try Database(in: directory)
            guard try AcceptorStore.isFormatted(database) else { return nil }
            // Without this, SQLite would delete the log when the database is closed.
            if hasLog { try database.configure() }
            let facts = try Facts(reading: database)
            let written = try OperationMark(in: directory).read() ?? 0
            self.host = facts.host
            self.members = facts.configuration == nil ? nil : facts.members
            self.isUnused = facts.configuration == nil && hasLog && written <= facts.operation
        } catch {
            return nil
        }
    }
}
