import Glibc
import HoldfastCore
import HoldfastRecords
import HoldfastSystem
import SystemPackage

/// Writes one job's output to log files of bounded size and rotates them.
///
/// Not thread-safe. Output that cannot be written is counted and dropped, because a full disk must
/// stop neither the job nor the agent.
final class RotatingLogWriter {
    let files: LogFileSet
    var policy: LogPolicy
    private var descriptor: FileDescriptor?
    private var openError = Errno.badFileDescriptor
    private var statistics: LogWriteStatistics?
    private var size = 0
    private var inode: UInt64 = 0
    /// The run and time of the latest output.
    ///
    /// `isIndexed` tells whether the current file's index has this entry.
    private var indexEntry: LogIndex.Entry?
    private var isIndexed = false
    private var indexEntryCount = 0
    /// Whether the next byte is known to start a line.
    private var isAtLineStart = false
    /// The number of bytes written since this writer was created.
    private(set) var writtenBytes = 0
    /// The number of bytes dropped because of write errors since this writer was created.
    private(set) var lostBytes = 0

    /// The number of bytes by which a file may exceed its size limit to keep its last line whole.
    static let maxOverrunBytes = 64 * 1024
    /// The lower bound for the size limit of a file's index.
    ///
    /// The index may otherwise be as large as the file's limit.
    private static let minIndexLimitBytes: UInt64 = 1024 * 1024

    init(
        _ files: LogFileSet, policy: LogPolicy = LogPolicy(), statistics: LogWriteStatistics? = nil
    ) {
        self.statistics = statistics
        self.files = files
        self.policy = policy
    }

    deinit {
        try? self.descriptor?.close()
    }

    /// Appends output of the run with token `run`, and indexes it by run and second.
    func append(_ bytes: UnsafeRawBufferPointer, of run: Token, at time: WallTime) {
        let isContinuation = self.indexEntry?.run == run
        if !isContinuation
            || self.indexEntry.map({ $0.time.milliseconds / 1000 }) != time.milliseconds / 1000
        {
            self.indexEntry = LogIndex.Entry(
                offset: 0, run: run, time: time, isContinuation: isContinuation)
            self.isIndexed = false
        }
        self.append(bytes)
    }

    /// Appends a line that is not the job's, and whose loss does not count.
    ///
    /// - Returns: Whether it was written.
    func append(notice: String, of run: Token, at time: WallTime) -> Bool {
        let (lost, statistics) = (self.lostBytes, self.statistics.take())
        defer { (self.lostBytes, self.statistics) = (lost, statistics) }
        self.reopenIfNeeded()
        Array(((self.isAtLineStart ? "" : "\n") + notice).utf8).withUnsafeBytes {
            self.append($0, of: run, at: time)
        }
        return self.lostBytes == lost
    }

    /// Appends bytes under the latest index entry.
    ///
    /// A file that no run writes to has no index.
    func append(_ bytes: UnsafeRawBufferPointer) {
        self.reopenIfNeeded()
        var remaining = bytes
        while !remaining.isEmpty {
            let count = self.fittingByteCount(remaining)
            if count > 0 { self.write(UnsafeRawBufferPointer(rebasing: remaining[..<count])) }
            remaining = UnsafeRawBufferPointer(rebasing: remaining[count...])
            guard !remaining.isEmpty else { return }
            self.rotate()
            // If the file could not be renamed, let it exceed its limit.
            guard self.size == 0 else { return self.write(remaining) }
        }
    }

    /// Returns how many of `bytes` belong in the current file.
    ///
    /// Lines are kept whole unless they are too long.
    private func fittingByteCount(_ bytes: UnsafeRawBufferPointer) -> Int {
        let indexBytes = self.indexEntryCount * LogIndex.Entry.byteCount
        if indexBytes > max(self.policy.fileBytes, Self.minIndexLimitBytes), self.isAtLineStart {
            return 0
        }
        let capacity = Int(clamping: self.policy.fileBytes) - self.size
        guard bytes.count > capacity else { return bytes.count }
        if capacity > 0, let end = bytes[..<capacity].lastIndex(of: 0x0A) { return end + 1 }
        if self.isAtLineStart, self.size > 0 { return 0 }
        // Finish a line in the file in which it started.
        let limit = min(bytes.count, max(0, capacity + Self.maxOverrunBytes))
        if let end = bytes[..<limit].firstIndex(of: 0x0A) { return end + 1 }
        return limit
    }

    private func write(_ bytes: UnsafeRawBufferPointer) {
        self.statistics?.recordProgress()
        if !self.isIndexed, self.descriptor != nil, var entry = self.indexEntry {
            let index = self.files.index(of: self.inode, forWriting: true)
            entry.offset = self.size
            self.isIndexed = index.add(entry)
            self.indexEntryCount = index.count
            self.indexEntry?.isContinuation = true
        }
        var remaining = bytes
        while !remaining.isEmpty {
            self.statistics?.recordProgress()
            let written: Int
            do {
                guard let descriptor else { throw self.openError }
                written = try descriptor.write(remaining)
                guard written > 0 else { throw Errno.noSpace }
            } catch {
                if remaining.count < bytes.count {
                    self.isAtLineStart = bytes[bytes.count - remaining.count - 1] == 0x0A
                }
                self.lostBytes += remaining.count
                self.statistics?.recordLoss(
                    of: remaining.count, cause: (error as? Errno ?? .ioError).fragment)
                return
            }
            self.size += written
            self.writtenBytes += written
            remaining = UnsafeRawBufferPointer(rebasing: remaining[written...])
        }
        self.isAtLineStart = bytes.last == 0x0A
    }

    /// Opens a new file if the current one was moved or deleted, and detects truncation.
    private func reopenIfNeeded() {
        let current = self.files.identity(0)
        if let current, current.isSame(as: LogFileSet.Identity(self.descriptor)) {
            if current.byteCount < self.size { self.isIndexed = false }
            self.size = current.byteCount
        } else {
            self.open()
        }
    }

    private func open() {
        try? self.descriptor?.close()
        do {
            self.descriptor = try self.files.openForWriting()
        } catch {
            self.openError = error
            // The log directory may also have been deleted.
            let canRetry =
                error == .noSuchFileOrDirectory && mkdir(self.files.directory, 0o750) == 0
            self.descriptor = canRetry ? try? self.files.openForWriting() : nil
        }
        let file = LogFileSet.Identity(self.descriptor)
        (self.size, self.inode) = (file?.byteCount ?? 0, file?.inode ?? 0)
        (self.isIndexed, self.indexEntryCount) = (false, 0)
        if file?.byteCount == 0 { self.files.removeStaleIndexes() }
        self.isAtLineStart = self.size == 0
    }

    private func rotate() {
        let count = Int(self.policy.fileCount)
        for number in stride(from: count - 1, through: 1, by: -1) {
            rename(self.files.path(number - 1), self.files.path(number))
            self.statistics?.recordProgress()
        }
        if count == 1 { unlink(self.files.path) }
        self.open()
    }
}
