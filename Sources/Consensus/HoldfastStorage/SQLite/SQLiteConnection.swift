internal import CSQLite
internal import Glibc
internal import HoldfastSystem
internal import SystemPackage

/// An exclusive connection to a SQLite database, configured for durability (D1).
///
/// It is independent of the schema. Use it from one thread at a time.
final class SQLiteConnection {
    let path: String
    private let handle: OpaquePointer
    /// The data directory, which is retained to hold its lock until the connection closes.
    ///
    /// `nil` if another object holds the lock.
    private let directory: DataDirectory?
    /// The number of pages in the write-ahead log after the last commit.
    ///
    /// SQLite's WAL hook updates it.
    private let logPages: UnsafeMutablePointer<CInt>

    /// Turns off SQLite's memory statistics, once and before the first connection is opened.
    ///
    /// They make every allocation take a process-wide lock. The committer has real-time priority,
    /// and must not wait for a thread that writes to another database.
    private static let disableMemoryStatistics: Void = holdfast_sqlite_disable_memory_statistics()

    /// The number of pages in the write-ahead log, or 0 if nothing was committed since the last
    /// checkpoint or since the connection was opened.
    var logPageCount: CInt { self.logPages.pointee }
    private(set) var hasSyncFailed = false
    private var log: FileDescriptor?

    init(at path: String, keeping directory: DataDirectory?) throws(FatalStoreError) {
        self.path = path
        self.directory = directory
        Self.disableMemoryStatistics
        var handle: OpaquePointer?
        let flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX
        let code = sqlite3_open_v2(path, &handle, flags, nil)
        guard let handle, code == SQLITE_OK else {
            let failure = Self.failure(code, on: handle, path: path)
            sqlite3_close_v2(handle)
            throw failure
        }
        self.handle = handle
        self.logPages = .allocate(capacity: 1)
        self.logPages.initialize(to: 0)
        sqlite3_extended_result_codes(handle, 1)
        // SQLite silently falls back to read-only mode if it cannot write to the file.
        guard sqlite3_db_readonly(handle, "main") == 0 else {
            throw .systemCallFailed(.writeStore, path: self.path, errorNumber: EACCES)
        }
        let result = holdfast_sqlite_leave_log_on_close(handle)
        guard result == SQLITE_OK else { throw self.failure(result) }
        // Apply these settings first, so that SQLite never creates a shared-memory file for the
        // log.
        try self.setPragma("locking_mode", "EXCLUSIVE", expecting: "exclusive")
        try self.setPragma("mmap_size", "0", expecting: "0")
    }

    deinit {
        sqlite3_close_v2(self.handle)
        self.logPages.deallocate()
        try? self.log?.close()
    }

    func prepare(_ sql: String) throws(FatalStoreError) -> SQLiteStatement {
        var statement: OpaquePointer?
        let code = sqlite3_prepare_v3(
            self.handle, sql, -1, UInt32(SQLITE_PREPARE_PERSISTENT), &statement, nil)
        guard let statement, code == SQLITE_OK else { throw self.failure(code) }
        return SQLiteStatement(statement, of: self)
    }

    func run(_ sql: String) throws(FatalStoreError) {
        try self.prepare(sql).run()
    }

    /// Runs a query and returns the first column of the first row as text, or an empty string if
    /// there are no rows.
    func queryText(_ sql: String) throws(FatalStoreError) -> String {
        let statement = try self.prepare(sql)
        guard try statement.step() else { return "" }
        return statement.text(0)
    }

    func queryInteger(_ sql: String) throws(FatalStoreError) -> Int64 {
        let statement = try self.prepare(sql)
        guard try statement.step() else { return 0 }
        return statement.integer(0)
    }

    /// Resets all statements, and ends the transaction if SQLite has not done so.
    func rollBack() {
        var statement = sqlite3_next_stmt(self.handle, nil)
        while statement != nil {
            sqlite3_reset(statement)
            statement = sqlite3_next_stmt(self.handle, statement)
        }
        try? self.run("ROLLBACK")
    }

    /// Reads the salt in the header of the write-ahead log.
    func logSalt() throws(FatalStoreError) -> UInt64 {
        try FatalStoreError.attempt(.openStore, self.path + "-wal") {
            let log = try self.log ?? .openFile(self.path + "-wal", .readOnly)
            self.log = log
            guard let salt = UInt64(bigEndianBytes: try log.read(upTo: 8, at: 16)) else {
                throw Errno.ioError
            }
            return salt
        }
    }

    /// Copies the write-ahead log into the database.
    ///
    /// SQLite then reuses the log from its start.
    ///
    /// SQLite's automatic checkpoint is disabled because it ignores errors. After a failed fsync,
    /// the next fsync would appear to succeed (D2).
    func checkpoint() throws(FatalStoreError) {
        var (total, copied): (CInt, CInt) = (0, 0)
        let code = sqlite3_wal_checkpoint_v2(
            self.handle, "main", SQLITE_CHECKPOINT_PASSIVE, &total, &copied)
        guard code == SQLITE_OK else { throw self.failure(code) }
        guard total == copied else {
            throw .inputOutput(path: self.path, detail: "the checkpoint did not complete")
        }
        self.logPages.pointee = 0
    }

    /// Appends zeros to the write-ahead log until it has room for `pages` pages.
    ///
    /// SQLite ignores the zeros, like the stale frames of a reused log. fallocate(2) would not
    /// help, because the first write to each of its blocks still changes metadata. The log keeps
    /// its size if space is scarce or a write fails.
    func preallocateLog(pages: CInt) throws(FatalStoreError) {
        let path = self.path + "-wal"
        let pageBytes = Int(try self.queryInteger("PRAGMA page_size"))
        // Each page has a frame header of 24 bytes.
        let (start, end) = (DataDirectory.size(of: path), Int(pages) * (pageBytes + 24))
        var space = statvfs()
        guard start < end, statvfs(path, &space) == 0,
            space.f_bavail > 16 * UInt(end) / max(space.f_frsize, 1)
        else { return }
        let zeros = [UInt8](repeating: 0, count: pageBytes)
        try FatalStoreError.attempt(.writeStore, path) {
            try FileDescriptor.withFile(path, .writeOnly) { file in
                do {
                    // Larger writes would create large folios, which every commit would dirty.
                    for offset in stride(from: start, to: end, by: pageBytes) {
                        try file.writeAll(toAbsoluteOffset: Int64(offset), zeros)
                    }
                } catch {
                    try file.resize(to: Int64(start))
                }
                try file.sync()
            }
        }
    }

    func failure(_ code: CInt) -> FatalStoreError {
        // SQLITE_IOERR_FSYNC.
        if code == SQLITE_IOERR | 4 << 8 { self.hasSyncFailed = true }
        return Self.failure(code, on: self.handle, path: self.path)
    }

    /// Enables the settings that make every commit durable.
    ///
    /// This modifies the file, so call it only for a Holdfast store or an empty database.
    func configure() throws(FatalStoreError) {
        try self.setPragma("journal_mode", "WAL", expecting: "wal")
        try self.run("PRAGMA synchronous = FULL")
        let synchronous = try self.queryText("PRAGMA synchronous")
        guard synchronous == "2" else {
            throw .settingIgnored(
                path: self.path, setting: "synchronous = FULL", found: synchronous)
        }
        try self.run("PRAGMA cell_size_check = ON")
        try self.run("PRAGMA trusted_schema = OFF")
        // All rows are in the agent's memory and all pages in the kernel's cache, so 256 KiB suffice.
        // A transaction still keeps SQLite's default of 500 modified pages until it commits.
        try self.run("PRAGMA cache_size = -256")
        try self.run("PRAGMA cache_spill = 500")
        sqlite3_wal_hook(
            self.handle,
            { context, _, _, pages in
                context?.assumingMemoryBound(to: CInt.self).pointee = pages
                return SQLITE_OK
            }, self.logPages)
        // Later, the process may have no descriptor to spare.
        self.log = try? .openFile(self.path + "-wal", .readOnly)
    }

    /// Sets a pragma and verifies that SQLite reports the expected value.
    private func setPragma(
        _ setting: String, _ value: String, expecting expected: String
    ) throws(FatalStoreError) {
        let found = try self.queryText("PRAGMA \(setting) = \(value)")
        // A SQLite build without memory mapping returns no value for `mmap_size`.
        guard found == expected || (setting == "mmap_size" && found.isEmpty) else {
            throw .settingIgnored(
                path: self.path, setting: "\(setting) = \(value)", found: found)
        }
    }

    private static func failure(
        _ code: CInt, on handle: OpaquePointer?, path: String
    ) -> FatalStoreError {
        // SQLite does not retain the errno of a failed commit, so fall back to this thread's errno.
        let lastErrorNumber = errno
        let recordedErrorNumber = handle.map { sqlite3_system_errno($0) } ?? 0
        let errorNumber =
            recordedErrorNumber == 0 && code & 0xFF == SQLITE_IOERR
            ? lastErrorNumber : recordedErrorNumber
        let message = handle.map { String(cString: sqlite3_errmsg($0)) } ?? "out of memory"
        switch code & 0xFF {
        case SQLITE_FULL: return .diskFull(path: path)
        case SQLITE_IOERR where FatalStoreError.isOutOfSpace(errorNumber):
            return .diskFull(path: path)
        case SQLITE_NOTADB: return .notAStore(path: path)
        case SQLITE_CORRUPT: return .corrupt(path: path, detail: message)
        case SQLITE_READONLY, SQLITE_PERM, SQLITE_AUTH:
            return .systemCallFailed(
                .writeStore, path: path, errorNumber: errorNumber == 0 ? EACCES : errorNumber)
        case SQLITE_CANTOPEN where errorNumber != 0:
            return .systemCallFailed(.openStore, path: path, errorNumber: errorNumber)
        case SQLITE_BUSY, SQLITE_LOCKED:
            return .inUse(directory: path, process: nil)
        default:
            let cause = errorNumber == 0 ? "" : ": " + Errno(rawValue: errorNumber).description
            return .inputOutput(path: path, detail: "\(message) (SQLite \(code))\(cause)")
        }
    }
}
