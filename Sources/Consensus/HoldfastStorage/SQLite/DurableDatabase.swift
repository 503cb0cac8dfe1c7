internal import CHoldfastStorage
internal import Glibc
internal import HoldfastSystem
internal import SystemPackage

/// A SQLite database that shows only what is on the disk, and detects lost commits (D1, D2).
///
/// Every database of the agent is opened and written through this type. Use it from one thread at a
/// time.
final class DurableDatabase {
    /// The numbers in the header of the file that identify its contents.
    struct Format {
        var applicationID: Int64
        var version: Int64
        /// Whether a commit may follow one that found the disk full.
        var survivesFullDisk = false
    }

    private typealias Watermark = CommitWatermarkFile.Watermark

    /// The size of the write-ahead log that triggers a checkpoint, in pages (4 MB).
    static let checkpointPages: CInt = 1000
    /// The minimum size of a valid file, in bytes, which is SQLite's smallest page size.
    static let minimumFileBytes = 512

    let connection: SQLiteConnection
    /// Whether the database was empty when it was opened, so that `create` must come first.
    let isNew: Bool
    let isLogMissing: Bool
    /// Whether the log ends before a commit that was durable.
    ///
    /// The next commit erases the evidence.
    private(set) var hasLostCommits: Bool

    private let format: Format
    private let watermarkFile: CommitWatermarkFile
    private var watermark: Watermark
    private let begin: SQLiteStatement
    private let commit: SQLiteStatement
    /// Whether the next commit may give the log a new salt.
    private var mayRestartLog = true
    private var failure: FatalStoreError?

    var path: String { self.connection.path }
    var watermarkPath: String { self.watermarkFile.path }
    /// The number of the latest commit that is known to have been durable.
    var watermarkNumber: UInt64 { self.watermark.commitNumber }

    /// Opens a database, or creates an empty file.
    ///
    /// - Parameters:
    ///   - path: The path of the file, which ends in `.db`, in a directory that this process has locked.
    ///   - format: The expected contents.
    ///   - directory: The lock, unless another object keeps it.
    /// - Throws: `FatalStoreError` if the file is inaccessible, truncated or of another format.
    init(path: String, _ format: Format, keeping directory: DataDirectory?) throws(FatalStoreError)
    {
        let (size, hasLog) = (
            DataDirectory.size(of: path), DataDirectory.size(of: path + "-wal") > 0
        )
        // SQLite would treat a truncated file as empty and delete the write-ahead log.
        guard size >= Self.minimumFileBytes || size == 0 && !hasLog else {
            throw .corrupt(path: path, detail: "the file is missing or truncated")
        }
        guard size == 0 || access(path, W_OK) == 0 else {
            throw .systemCallFailed(.writeStore, path: path, errorNumber: errno)
        }
        let file = try CommitWatermarkFile(path: path.dropLast("db".count) + "mark")
        var mark = file.read() ?? Watermark(isWriting: true)
        guard size > 0 || mark.position.frames == 0 else {
            throw .corrupt(
                path: path, detail: "the file is missing, but its watermark shows commits")
        }
        let hasLostCommits = try Self.recover(path, &mark, file)
        let connection = try SQLiteConnection(at: path, keeping: directory)
        let isNew = try Self.isEmpty(connection, format)
        let (begin, commit) = (
            try connection.prepare("BEGIN IMMEDIATE"), try connection.prepare("COMMIT")
        )
        if !isNew { try connection.configure() }
        (self.connection, self.begin, self.commit) = (connection, begin, commit)
        (self.isNew, self.isLogMissing, self.hasLostCommits) = (
            isNew, !isNew && !hasLog, hasLostCommits
        )
        (self.format, self.watermark) = (format, mark)
        self.watermarkFile = file
    }

    // MARK: Starting

    /// Prepares the files before SQLite reads them, and returns whether the log has lost commits.
    ///
    /// After a completed write it does not wait for the disk, so a restart on a busy disk costs no lease.
    private static func recover(
        _ path: String, _ mark: inout Watermark, _ file: borrowing CommitWatermarkFile
    ) throws(FatalStoreError) -> Bool {
        let (log, recorded) = (path + "-wal", mark)
        var found = try Self.scan(log)
        if mark.isWriting || found.frames > 0 && found != mark.position {
            // D2: Linux keeps a page that it failed to write, and marks it clean. Only writing it again
            // makes the disk agree. The next checkpoint overwrites the pages of a failed one, except
            // that those at the end of the database may need new blocks.
            let extent = (Int(found.frames) + Int(Self.checkpointPages)) * (4096 + 24)
            let size = DataDirectory.size(of: path)
            mark.isWriting = true
            try file.write(mark)
            for (name, start) in [(log, 0), (path, max(0, size - extent)), (file.path, 0)] {
                try Self.ifPresent(name) {
                    holdfast_rewrite($0, Int64(start), Int64(start + extent))
                }
            }
            try DataDirectory.sync(parentOf: path)
            found = try Self.scan(log)
            mark.isWriting = false
        }
        let intactFrames = found.salt == mark.position.salt ? found.frames : 0
        let hasLostCommits = !mark.isCheckpointed && intactFrames < mark.position.frames
        if mark.isCheckpointed, intactFrames > 0, intactFrames <= mark.position.frames {
            // The database has all of this log. If the log is damaged, now or later, its intact start
            // would hide newer pages. Without its magic number, SQLite starts it again.
            try Self.ifPresent(log) { pwrite($0, [UInt8(0)], 1, 0) < 0 ? -errno : 0 }
        } else if !hasLostCommits, found.frames > 0 {
            (mark.position, mark.isCheckpointed) = (found, false)
        }
        if mark != recorded { try file.write(mark) }
        return hasLostCommits
    }

    private static func scan(_ log: String) throws(FatalStoreError)
        -> CommitWatermarkFile.LogPosition
    {
        var (salt, frames): (UInt64, UInt32) = (0, 0)
        try Self.ifPresent(log) { holdfast_scan_log($0, &salt, &frames) }
        return .init(salt: salt, frames: frames)
    }

    /// Passes an existing file to a function that returns 0 or `-errno`.
    private static func ifPresent(_ path: String, _ call: (CInt) -> CInt) throws(FatalStoreError) {
        let file = open(path, O_RDWR | O_CLOEXEC)
        let result = file < 0 ? -errno : call(file)
        if file >= 0 { close(file) }
        guard result == 0 || result == -ENOENT else {
            throw .systemCallFailed(.writeStore, path: path, errorNumber: -result)
        }
    }

    private static func isEmpty(_ connection: SQLiteConnection, _ format: Format)
        throws(FatalStoreError) -> Bool
    {
        let application = try connection.queryInteger("PRAGMA application_id")
        let version = try connection.queryInteger("PRAGMA user_version")
        if application == format.applicationID {
            guard version == format.version else {
                throw .unknownFormat(path: connection.path, found: version)
            }
            return false
        }
        let tables = try connection.queryInteger("SELECT count(*) FROM sqlite_schema")
        guard application == 0, version == 0, tables == 0 else {
            throw .notAStore(path: connection.path)
        }
        return true
    }

    /// Formats a new database, in one transaction with the statements of `body`.
    func create(canShrink: Bool = false, _ body: () throws(FatalStoreError) -> Void)
        throws(FatalStoreError)
    {
        try self.watermarkFile.beginWrite()
        // This setting takes effect only on an empty database.
        if canShrink { try self.connection.run("PRAGMA auto_vacuum = INCREMENTAL") }
        try self.connection.configure()
        try self.transaction { () throws(FatalStoreError) in
            try body()
            try self.connection.run("PRAGMA application_id = \(self.format.applicationID)")
            try self.connection.run("PRAGMA user_version = \(self.format.version)")
            try DataDirectory.sync(parentOf: self.path)
        }
        // With its format in the main file, a database that has lost its log does not look unused.
        try self.checkpoint(atPages: 1)
    }

    /// Checks the structure of the database.
    func verify() throws(FatalStoreError) {
        let result = try self.connection.queryText("PRAGMA quick_check(1)")
        guard result == "ok" else { throw .corrupt(path: self.path, detail: result) }
    }

    // MARK: Writing

    /// Runs the statements of `body` in one transaction, and returns once it is durable.
    ///
    /// `number` becomes `watermarkNumber`.
    func transaction(
        number: UInt64? = nil, _ body: () throws(FatalStoreError) -> Void
    ) throws(FatalStoreError) {
        try self.checkpoint()
        try self.withStickyFailure { () throws(FatalStoreError) in
            try self.watermarkFile.beginWrite()
            try self.begin.run()
            try body()
            try self.commit.run()
        }
        try self.withStickyFailure(isRepeatable: false) { () throws(FatalStoreError) in
            if let number { self.watermark.commitNumber = number }
            if self.connection.logPageCount > 0 {
                if self.mayRestartLog {
                    self.watermark.position.salt = try self.connection.logSalt()
                }
                self.watermark.position.frames = UInt32(self.connection.logPageCount)
                (self.watermark.isCheckpointed, self.mayRestartLog) = (false, false)
            }
            // The watermark is written last, because it must never be ahead of the durable state.
            try self.watermarkFile.write(self.watermark)
            if exchange(&self.hasLostCommits, with: false) { try self.watermarkFile.sync() }
        }
    }

    /// Copies the write-ahead log into the database if the log has at least `pages` pages.
    func checkpoint(atPages pages: CInt = checkpointPages) throws(FatalStoreError) {
        guard self.connection.logPageCount >= pages || self.failure != nil else { return }
        // A partly copied log is needed in full, so its length must survive a power failure.
        try self.syncWatermark()
        try self.withStickyFailure(self.connection.checkpoint)
        (self.watermark.isCheckpointed, self.mayRestartLog) = (true, true)
        // Otherwise a restart of the log would look like its loss.
        try self.syncWatermark()
        try self.withStickyFailure { () throws(FatalStoreError) in
            try self.watermarkFile.write(self.watermark)
        }
    }

    private func syncWatermark() throws(FatalStoreError) {
        var mark = self.watermark
        mark.isWriting = true
        try self.withStickyFailure(isRepeatable: false) { () throws(FatalStoreError) in
            try self.watermarkFile.write(mark)
            try self.watermarkFile.sync()
        }
    }

    /// Runs `body`, unless an earlier failure is permanent, in which case it rethrows that one (D2).
    ///
    /// Only a repeatable step that finds the disk full can have a failure that is not permanent.
    func withStickyFailure<Result>(
        isRepeatable: Bool = true, _ body: () throws(FatalStoreError) -> Result
    ) throws(FatalStoreError) -> Result {
        if let failure = self.failure { throw failure }
        do {
            return try body()
        } catch {
            var failure = error
            if error.isOutOfSpace, self.format.survivesFullDisk {
                // On a thinly provisioned disk, even a sync can fail for lack of space.
                if isRepeatable, !self.connection.hasSyncFailed {
                    self.connection.rollBack()
                    throw .diskFull(path: self.path)
                }
                failure = .inputOutput(path: self.path, detail: error.why)
            }
            self.failure = failure
            throw failure
        }
    }
}
