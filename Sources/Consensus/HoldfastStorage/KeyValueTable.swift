internal import HoldfastCore

/// A durable table of binary keys and values, in a SQLite file separate from the acceptor store.
///
/// Commits survive a power failure. A full disk rolls back only the current commit, and a later
/// commit may succeed. Any other failure is permanent: later calls rethrow it without accessing the
/// disk (D2). Use the table from one thread at a time.
package final class KeyValueTable {
    package struct Row: Hashable, Sendable {
        package var key: [UInt8]
        /// The value, or `nil` to delete the row.
        package var value: [UInt8]?

        package init(key: [UInt8], value: [UInt8]?) {
            self.key = key
            self.value = value
        }
    }

    /// The application ID is "HOLR" in ASCII.
    private static let format = DurableDatabase.Format(
        applicationID: 0x484F_4C52, version: 1, survivesFullDisk: true)

    private let file: DurableDatabase
    private var database: SQLiteConnection { self.file.connection }
    private let save: SQLiteStatement
    private let delete: SQLiteStatement

    /// Opens the database file, or creates it if it does not exist.
    ///
    /// - Parameter path: The path of the file, in a directory that this process has locked.
    /// - Throws: `FatalStoreError` if the file is inaccessible, is corrupt or has an unknown
    ///   format.
    package init(path: String) throws(FatalStoreError) {
        let file = try DurableDatabase(path: path, Self.format, keeping: nil)
        let database = file.connection
        guard !file.isLogMissing, !file.hasLostCommits else {
            let state = file.isLogMissing ? "missing" : "damaged or truncated"
            throw .corrupt(
                path: path, detail: "the write-ahead log with the latest writes is \(state)")
        }
        if file.isNew {
            try file.create { () throws(FatalStoreError) in
                try database.run(
                    """
                    CREATE TABLE rows (key BLOB PRIMARY KEY, value BLOB NOT NULL,
                        checksum INTEGER NOT NULL) STRICT, WITHOUT ROWID
                    """)
            }
        }
        self.file = file
        self.save = try database.prepare(
            """
            INSERT INTO rows (key, value, checksum) VALUES (?1, ?2, ?3)
            ON CONFLICT (key) DO UPDATE SET value = excluded.value, checksum = excluded.checksum
            """)
        self.delete = try database.prepare("DELETE FROM rows WHERE key = ?1")
    }

    /// Loads all rows in key order and verifies their checksums.
    ///
    /// - Throws: `.corrupt` if a check fails, or another `FatalStoreError` if the file cannot be
    ///   read.
    package func load() throws(FatalStoreError) -> [Row] {
        try self.file.withStickyFailure { () throws(FatalStoreError) in
            try self.file.verify()
            let query = try self.database.prepare(
                "SELECT key, value, checksum FROM rows ORDER BY key")
            var rows: [Row] = []
            while try query.step() {
                let (key, value) = (query.bytes(0), query.bytes(1))
                guard Int64(RowChecksum.ofRow(key: key, value: value)) == query.integer(2) else {
                    throw .corrupt(path: self.database.path, detail: "checksum mismatch in a row")
                }
                rows.append(Row(key: key, value: value))
            }
            return rows
        }
    }

    /// Writes rows in one atomic transaction, and returns once they are durable.
    ///
    /// - Parameter rows: The rows, in the order in which to write them. A key may occur more than
    ///   once.
    /// - Throws: `.diskFull` if the disk is full, in which case nothing was written and a later
    ///   commit may succeed. Any other `FatalStoreError` is permanent.
    package func commit(_ rows: [Row]) throws(FatalStoreError) {
        try self.file.transaction { () throws(FatalStoreError) in
            for row in rows { try self.write(row) }
        }
    }

    private func write(_ row: Row) throws(FatalStoreError) {
        guard let value = row.value else {
            try self.delete.bind(1, row.key)
            return try self.delete.run()
        }
        try self.save.bind(1, row.key)
        try self.save.bind(2, value)
        try self.save.bind(3, Int64(RowChecksum.ofRow(key: row.key, value: value)))
        try self.save.run()
    }
}
