internal import Glibc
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

    /// The SQLite application ID that marks a file as a key-value table: "HOLR" in ASCII.
    private static let applicationID: Int64 = 0x484F_4C52
    private static let formatVersion: Int64 = 1
    /// The size of the write-ahead log that triggers a checkpoint, in pages (4 MB).
    private static let checkpointPages: CInt = 1000
    /// The minimum size of a valid file, in bytes, which is SQLite's smallest page size.
    private static let minimumFileBytes = 512

    private let database: SQLiteConnection
    private let begin: SQLiteStatement
    private let commit: SQLiteStatement
    private let save: SQLiteStatement
    private let delete: SQLiteStatement
    private var failure: FatalStoreError?

    /// Opens the database file, or creates it if it does not exist.
    ///
    /// - Parameter path: The path of the file, in a directory that this process has locked.
    /// - Throws: `FatalStoreError` if the file is inaccessible, is corrupt or has an unknown
    ///   format.
    package init(path: String) throws(FatalStoreError) {
        let hadLog = DataDirectory.size(of: path + "-wal") > 0
        let size = DataDirectory.size(of: path)
        // SQLite would treat a truncated file as empty and delete the write-ahead log.
        guard size >= Self.minimumFileBytes || size == 0 && !hadLog else {
            throw .corrupt(path: path, detail: "the file is missing or truncated")
        }
        let database = try SQLiteConnection(at: path, keeping: nil)
        if try Self.isFormatted(database) {
            guard hadLog else {
                throw .corrupt(
                    path: path, detail: "the write-ahead log with the latest writes is missing")
            }
            try database.configure()
        } else {
            try database.configure()
            try Self.format(database)
        }
        self.database = database
        self.begin = try database.prepare("BEGIN IMMEDIATE")
        self.commit = try database.prepare("COMMIT")
        self.save = try database.prepare(
            """
            INSERT INTO rows (key, value, checksum) VALUES (?1, ?2, ?3)
            ON CONFLICT (key) DO UPDATE SET value = excluded.value, checksum = excluded.checksum
            """)
        self.delete = try database.prepare("DELETE FROM rows WHERE key = ?1")
    }

    private static func isFormatted(_ database: SQLiteConnection) throws(FatalStoreError) -> Bool {
        let application = try database.queryInteger("PRAGMA application_id")
        let version = try database.queryInteger("PRAGMA user_version")
        if application == Self.applicationID {
            guard version == Self.formatVersion else {
                throw .unknownFormat(path: database.path, found: version)
            }
            return true
        }
        let tables = try database.queryInteger("SELECT count(*) FROM sqlite_schema")
        guard application == 0, version == 0, tables == 0 else {
            throw .notAStore(path: database.path)
        }
        return false
    }

    private static func format(_ database: SQLiteConnection) throws(FatalStoreError) {
        try database.run("BEGIN IMMEDIATE")
        try database.run(
            """
            CREATE TABLE rows (key BLOB PRIMARY KEY, value BLOB NOT NULL,
                checksum INTEGER NOT NULL) STRICT, WITHOUT ROWID
            """)
        try database.run("PRAGMA application_id = \(Self.applicationID)")
        try database.run("PRAGMA user_version = \(Self.formatVersion)")
        try database.run("COMMIT")
        try database.checkpoint(atPages: 0)
        let directoryPath = database.path.split(separator: "/", omittingEmptySubsequences: false)
            .dropLast().joined(separator: "/")
        try DataDirectory.sync(directoryPath.isEmpty ? "/" : directoryPath)
    }

    /// Loads all rows in key order and verifies their checksums.
    ///
    /// - Throws: `.corrupt` if a check fails, or another `FatalStoreError` if the file cannot be
    ///   read.
    package func load() throws(FatalStoreError) -> [Row] {
        try self.withStickyFailure { () throws(FatalStoreError) in
            let checkResult = try self.database.queryText("PRAGMA quick_check(1)")
            guard checkResult == "ok" else {
                throw .corrupt(path: self.database.path, detail: checkResult)
            }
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
        try self.withStickyFailure { () throws(FatalStoreError) in
            try self.database.checkpoint(atPages: Self.checkpointPages)
            do throws(FatalStoreError) {
                try self.begin.run()
                for row in rows { try self.write(row) }
                try self.commit.run()
            } catch {
                for statement in [self.begin, self.save, self.delete, self.commit] {
                    statement.reset()
                }
                // Ignore errors, because SQLite may have rolled back already.
                try? self.database.run("ROLLBACK")
                throw error
            }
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

    private func withStickyFailure<Result>(
        _ body: () throws(FatalStoreError) -> Result
    ) throws(FatalStoreError) -> Result {
        if let failure = self.failure { throw failure }
        do {
            return try body()
        } catch {
            if case .diskFull = error { throw error }
            self.failure = error
            throw error
        }
    }
}
