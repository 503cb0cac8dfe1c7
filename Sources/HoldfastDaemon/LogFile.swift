import Glibc
import HoldfastCore
import HoldfastRecords

/// Writes the output of one job into files of bounded size.
///
/// Used from one thread. Output whose write fails is lost and counted: a full disk must stop
/// neither the job nor the agent.
final class LogFile {
    let files: LogFiles
    var policy: LogPolicy
    private var descriptor: Int32 = -1
    private var size = 0
    private var inode: UInt64 = 0
    /// Who writes and when, and whether the marks of the current file say so.
    private var mark: LogMarks.Mark?
    private var isMarked = false
    private var markCount = 0
    /// Whether the next byte is known to begin a line.
    private var isAtLineStart = false
    /// Bytes written since this object was made.
    private(set) var writtenBytes = 0
    /// Bytes lost since this object was made.
    private(set) var lostBytes = 0

    /// How much longer than allowed a file may get to keep its last line whole.
    static let lineBytes = 64 * 1024
    /// The marks of a file may have as many bytes as the file itself, and at least so many.
    private static let markBytes: UInt64 = 1024 * 1024

    init(_ files: LogFiles, policy: LogPolicy = LogPolicy()) {
        self.files = files
        self.policy = policy
    }

    deinit {
        if self.descriptor >= 0 { close(self.descriptor) }
    }

    /// Writes what the run with this token has written.
    func append(_ bytes: UnsafeRawBufferPointer, of run: Token, at time: WallTime) {
        let goesOn = self.mark?.run == run
        if !goesOn || self.mark.map({ $0.time.milliseconds / 1000 }) != time.milliseconds / 1000 {
            self.mark = LogMarks.Mark(offset: 0, run: run, time: time, goesOn: goesOn)
            self.isMarked = false
        }
        self.append(bytes)
    }

    /// Writes bytes under the last mark; a file that no run writes has none.
    func append(_ bytes: UnsafeRawBufferPointer) {
        self.look()
        var rest = bytes
        while !rest.isEmpty {
            let count = self.fitting(rest)
            if count > 0 { self.write(UnsafeRawBufferPointer(rebasing: rest[..<count])) }
            rest = UnsafeRawBufferPointer(rebasing: rest[count...])
            guard !rest.isEmpty else { return }
            self.rotate()
            // If the file could not be renamed, it grows.
            guard self.size == 0 else { return self.write(rest) }
        }
    }

    /// How many of `bytes` go into the current file: whole lines, unless they are too long.
    private func fitting(_ bytes: UnsafeRawBufferPointer) -> Int {
        let markBytes = self.markCount * LogMarks.Mark.byteCount
        if markBytes > max(self.policy.fileBytes, Self.markBytes), self.isAtLineStart { return 0 }
        let room = Int(clamping: self.policy.fileBytes) - self.size
        guard bytes.count > room else { return bytes.count }
        if room > 0, let end = bytes[..<room].lastIndex(of: 0x0A) { return end + 1 }
        if self.isAtLineStart, self.size > 0 { return 0 }
        // A line that was begun in this file ends there, too.
        let limit = min(bytes.count, max(0, room + Self.lineBytes))
        if let end = bytes[..<limit].firstIndex(of: 0x0A) { return end + 1 }
        return limit
    }

    private func write(_ bytes: UnsafeRawBufferPointer) {
        if !self.isMarked, self.descriptor >= 0, var mark = self.mark {
            let marks = self.files.marks(of: self.inode, forWriting: true)
            mark.offset = self.size
            self.isMarked = marks.add(mark)
            self.markCount = marks.count
            self.mark?.goesOn = true
        }
        var rest = bytes
        while !rest.isEmpty {
            let written = Glibc.write(self.descriptor, rest.baseAddress, rest.count)
            if written < 0, errno == EINTR { continue }
            guard written > 0 else {
                self.lostBytes += rest.count
                return
            }
            self.size += written
            self.writtenBytes += written
            rest = UnsafeRawBufferPointer(rebasing: rest[written...])
        }
        self.isAtLineStart = bytes.last == 0x0A
    }

    /// Opens a new file if the current one was moved or deleted, and notices if it was shortened.
    private func look() {
        let current = self.files.identity(0)
        if let current, current.isSame(as: LogFiles.Identity(self.descriptor)) {
            if current.byteCount < self.size { self.isMarked = false }
            self.size = current.byteCount
        } else {
            self.open()
        }
    }

    private func open() {
        if self.descriptor >= 0 { close(self.descriptor) }
        self.descriptor = self.files.openForWriting()
        // The folder may have been deleted, too.
        if self.descriptor < 0, errno == ENOENT, mkdir(self.files.folder, 0o750) == 0 {
            self.descriptor = self.files.openForWriting()
        }
        let file = LogFiles.Identity(self.descriptor)
        (self.size, self.inode) = (file?.byteCount ?? 0, file?.inode ?? 0)
        (self.isMarked, self.markCount) = (false, 0)
        if file?.byteCount == 0 { self.files.tidyMarks() }
        self.isAtLineStart = self.size == 0
    }

    private func rotate() {
        let count = Int(self.policy.fileCount)
        for number in stride(from: count - 1, through: 1, by: -1) {
            rename(self.files.path(number - 1), self.files.path(number))
        }
        if count == 1 { unlink(self.files.path) }
        self.open()
    }
}
