import Glibc
import HoldfastAPI
import HoldfastCore
import SystemPackage

/// Reads one key's log from its files in chunks, starting a given number of lines or bytes before
/// the end.
///
/// Output that a slow reader has not read stays in the files, not in memory. Output that is rotated
/// away first is replaced by a notice. Must be used on the thread of the `RotatingLogWriter`.
final class LogReader {
    enum Step {
        case read(LogChunk)
        /// The step produced no output, but more work remains.
        case inProgress
        /// The reader has read all output that was written so far.
        case caughtUp
        /// The log has ended.
        ///
        /// A reader that follows the log never returns this step.
        case finished
    }

    private enum Phase {
        /// The reader is searching backward for its first line, with this many lines and at most
        /// this many bytes to go.
        case searching(lines: Int, bytes: Int)
        case reading
    }

    private let files: LogFileSet
    private var index = LogIndex(nil)
    let filter: JobLogReadOptions
    private let follows: Bool
    private var phase: Phase
    private var descriptor: FileDescriptor?
    private var inode: UInt64 = 0
    private var offset = 0
    /// The value that `RotatingLogWriter.writtenBytes` had when the log ended at `offset`.
    private var position: Int
    /// The number of bytes from `offset` to the end that the log had when this reader was created.
    private var remainingBytes = 0
    private var isAtLineStart = true
    /// The token of the run whose output was read last.
    private var run: Token?
    /// The run of the last matching output that the backward search has passed.
    private var searchedRun: Token?
    /// The run whose first output is no longer in any file.
    ///
    /// It is cleared once the client has been notified.
    private var truncatedRun: Token?
    /// The number of lines that the backward search has passed.
    private var lineCount: UInt32 = 0
    private let requestedLines: Int

    private static let searchBytes = 256 * 1024

    /// Creates a reader that is positioned at the end of a log.
    ///
    /// - Parameters:
    ///   - files: The key's log files.
    ///   - filter: The selection of output to read.
    ///   - lines: The number of lines before the end at which to start.
    ///   - bytes: The maximum number of bytes before the end at which to start.
    ///   - written: The current `RotatingLogWriter.writtenBytes`.
    ///   - follows: Whether to continue with new output.
    init(
        _ files: LogFileSet, _ filter: JobLogReadOptions, lines: Int, bytes: Int, written: Int,
        follows: Bool
    ) {
        self.files = files
        self.filter = filter
        self.requestedLines = lines
        self.follows = follows
        self.position = written
        self.phase = .searching(lines: lines, bytes: bytes)
        if self.open(0) { self.offset = LogFileSet.Identity(self.descriptor)?.byteCount ?? 0 }
        if self.offset == 0, !follows, lines > 0, self.descriptor == nil || files.identity(1) == nil
        {
            self.truncatedRun = files.lastIndexEntries.filter(self.matches).map(\.run).max()
            self.lineCount = self.truncatedRun == nil ? 0 : 1
        }
    }

    deinit {
        try? self.descriptor?.close()
    }

    /// Performs one bounded step of searching or reading.
    ///
    /// - Parameters:
    ///   - limit: The maximum number of bytes to return, greater than 0. Notices and timestamps may
    ///     exceed it.
    ///   - written: The current `RotatingLogWriter.writtenBytes`.
    /// - Returns: The result of the step.
    func next(_ limit: Int, written: Int) -> Step {
        switch self.phase {
        case .searching(let lines, let bytes):
            self.search(lines, bytes)
            return .inProgress
        case .reading:
            return self.read(limit, written)
        }
    }

    /// Makes a new reader continue where another has stopped, or at the oldest output if that file is gone.
    func resume(after cursor: LogChunk.Cursor) {
        let numbers = (0..<LogFileSet.maxFiles).prefix { $0 == 0 || self.files.identity($0) != nil }
        guard let number = numbers.first(where: { self.files.identity($0)?.inode == cursor.inode }),
            let size = self.files.identity(number)?.byteCount, cursor.offset <= size
        else {
            self.truncatedRun = 0
            return self.phase = .searching(lines: .max, bytes: .max)
        }
        let count = self.files.byteCount(through: number) - Int(cursor.offset)
        self.phase = .searching(lines: .max, bytes: count)
    }

    // MARK: - Backward search

    /// Searches one block of a file backward for the start position.
    private func search(_ lines: Int, _ bytes: Int) {
        guard lines > 0, bytes > 0, self.descriptor != nil else { return self.phase = .reading }
        guard self.offset > 0 else {
            guard let file = LogFileSet.Identity(self.descriptor),
                let number = self.files.number(of: file), self.open(number + 1)
            else { return self.didReachLogStart() }
            self.offset = LogFileSet.Identity(self.descriptor)?.byteCount ?? 0
            return
        }
        let (start, run, isSelected) = self.precedingSegment()
        let count = min(self.offset - start, bytes, isSelected ? Self.searchBytes : .max)
        let block = lines == .max || !isSelected ? [] : self.bytes(at: self.offset - count, count)
        var (lines, found) = (lines, count)
        var end = block.count
        // The end of a run also ends a line.
        if let later = self.searchedRun, later != run, let last = block.last, last != 0x0A {
            lines -= 1
            if lines == 0 { found = 0 }
        }
        while lines > 0, let index = block[..<end].lastIndex(of: 0x0A) {
            end = index
            // This newline terminates the last line of the log, so no line starts after it.
            if self.searchedRun == nil, index == block.count - 1 { continue }
            lines -= 1
            if lines == 0 { found = block.count - 1 - index }
        }
        if isSelected { self.searchedRun = run }
        self.advance(by: -found)
        self.phase = .searching(lines: lines, bytes: bytes - found)
        self.lineCount = UInt32(clamping: self.requestedLines - lines + (lines > 0 ? 1 : 0))
    }

    /// Returns the start of the range before `offset` that is entirely excluded by the filter, or
    /// is selected output of one run.
    private func precedingSegment() -> (start: Int, run: Token, isSelected: Bool) {
        let entries = self.index.entries(before: self.offset).reversed()
        let isSelected = entries.first.map(self.matches) ?? false
        let run = entries.first?.run ?? 0
        let segment = entries.prefix {
            self.matches($0) == isSelected && (!isSelected || $0.run == run)
        }
        return (segment.last?.offset ?? 0, run, isSelected)
    }

    private func matches(_ entry: LogIndex.Entry) -> Bool {
        self.filter.includes(entry.run, at: entry.time)
    }

    /// Ends the search at the start of the oldest file, and records whether earlier output of a
    /// requested run is gone.
    private func didReachLogStart() {
        self.phase = .reading
        let first = self.index.entries(from: 0).marks[0]
        guard self.filter.isRestrictive || !self.follows, first.isContinuation, self.matches(first)
        else { return }
        self.truncatedRun = first.run
        self.lineCount = UInt32(clamping: Int(self.lineCount) + 1)
    }

    private func advance(by count: Int) {
        self.offset += count
        self.position += count
        self.remainingBytes -= count
    }

    private func bytes(at offset: Int, _ count: Int) -> [UInt8] {
        LogFileSet.bytes(of: self.descriptor, at: offset, count)
    }

    /// Switches to the file with this rotation number.
    ///
    /// - Returns: Whether the file exists. If not, the current file stays open.
    private func open(_ number: Int) -> Bool {
        guard let file = self.files.open(number) else { return false }
        try? self.descriptor?.close()
        self.descriptor = file
        self.inode = LogFileSet.Identity(file)?.inode ?? 0
        self.index = self.files.index(of: self.inode)
        self.offset = 0
        return true
    }

    // MARK: - Reading

    private func read(_ limit: Int, _ written: Int) -> Step {
        guard self.follows || self.remainingBytes > 0 || self.truncatedRun != nil else {
            return .finished
        }
        if let run = self.truncatedRun.take() {
            return .read(
                LogChunk(LogDocument.truncationNotice, run: run, lineCount: self.lineCount))
        }
        let file = LogFileSet.Identity(self.descriptor)
        let remaining = min(
            (file?.byteCount ?? 0) - self.offset, self.follows ? .max : self.remainingBytes)
        if remaining > 0, let step = self.readSegment(limit, of: remaining) { return step }
        if let file, file.byteCount < self.offset {
            // The file was truncated.
            self.offset = 0
            self.position = written - file.byteCount
            return .inProgress
        }
        guard let next = self.successor(of: file, written), self.open(next) else {
            return self.follows ? .caughtUp : .finished
        }
        let start = written - self.files.byteCount(through: next)
        let missed = start - self.position
        self.position = start
        self.remainingBytes -= max(0, missed)
        return missed > 0
            ? .read(self.skipNotice(missed, "rotated away before they were read")) : .inProgress
    }

    /// Reads or skips the next range of one run's output.
    ///
    /// Returns `nil` if the file has just been truncated.
    private func readSegment(_ limit: Int, of remaining: Int) -> Step? {
        // A file that was empty when it was opened had no index yet.
        if self.index.count == 0 { self.index = self.files.index(of: self.inode) }
        let (entries, indexedEnd) = self.index.entries(from: self.offset)
        let (run, isSelected) = (entries[0].run, self.matches(entries[0]))
        let next = entries.first { self.matches($0) != isSelected || isSelected && $0.run != run }
        let count = min(remaining, (next?.offset ?? indexedEnd) - self.offset)
        guard isSelected else {
            self.advance(by: count)
            return .inProgress
        }
        var bytes = self.bytes(at: self.offset, min(count, limit))
        guard !bytes.isEmpty else {
            guard LogFileSet.Identity(self.descriptor)?.byteCount ?? 0 > self.offset, count > 0
            else { return nil }
            self.advance(by: count)
            return .read(self.skipNotice(count, "the log file cannot be read"))
        }
        if run != self.run { (self.run, self.isAtLineStart) = (run, true) }
        if self.filter.hasTimestamps {
            bytes = self.addTimestamps(bytes[...], by: entries[...], limit)
        } else {
            self.advance(by: bytes.count)
        }
        self.isAtLineStart = bytes.last == 0x0A
        var chunk = LogChunk(bytes, run: run, lineCount: self.lineCount)
        chunk.cursor = LogChunk.Cursor(inode: self.inode, offset: UInt64(self.offset))
        return .read(chunk)
    }

    /// Prefixes lines with their timestamps and advances past them, until the result reaches
    /// `limit`.
    private func addTimestamps(
        _ bytes: ArraySlice<UInt8>, by entries: ArraySlice<LogIndex.Entry>, _ limit: Int
    ) -> [UInt8] {
        var (unread, entries, stamped) = (bytes, entries, [UInt8]())
        var stamp = ""
        while !unread.isEmpty, stamped.count < limit {
            while let entry = entries.first, entry.offset <= self.offset {
                stamp = entry.run == 0 ? "" : Timestamp.format(entry.time) + " "
                entries.removeFirst()
            }
            if self.isAtLineStart || !stamped.isEmpty { stamped += stamp.utf8 }
            let line = unread[..<(unread.firstIndex(of: 0x0A).map { $0 + 1 } ?? unread.endIndex)]
            stamped += line
            unread = unread.dropFirst(line.count)
            self.advance(by: line.count)
        }
        return stamped
    }

    /// Returns the rotation number of the file that follows `file`, or `nil` while `file` is the
    /// newest.
    private func successor(of file: LogFileSet.Identity?, _ written: Int) -> Int? {
        // The log had no file when the read started, so read all files that were written since.
        guard let file else {
            return (1..<LogFileSet.maxFiles).prefix {
                self.files.identity($0) != nil
                    && self.files.byteCount(through: $0) <= written - self.position
            }.last ?? 0
        }
        guard let newest = self.files.identity(0), !newest.isSame(as: file) else { return nil }
        if let number = self.files.number(of: file) { return number - 1 }
        // The file was either moved while it was the newest, or deleted by rotation. After
        // rotation, all remaining files are newer.
        guard !file.isLinked else { return 0 }
        return (1..<LogFileSet.maxFiles).last {
            guard let other = self.files.identity($0) else { return false }
            return !other.modificationTime.lexicographicallyPrecedes(file.modificationTime)
        } ?? 0
    }

    /// Returns a one-line notice that stands in for skipped output.
    func skipNotice(_ byteCount: Int, _ reason: String) -> LogChunk {
        defer { self.isAtLineStart = true }
        let start = self.isAtLineStart ? "" : "\n"
        return LogChunk(Array("\(start)[holdfast: \(byteCount) bytes skipped: \(reason)]\n".utf8))
    }
}
