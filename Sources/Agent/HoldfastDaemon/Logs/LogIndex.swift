import HoldfastCore
import SystemPackage

/// The index of one log file, which records the run and time of each byte range.
///
/// The entries are stored in a separate file, ordered by offset, and are binary-searched on disk.
/// The log itself stays exactly as the job wrote it and remains readable without the index.
final class LogIndex {
    /// The offset at which the output of one run within one second starts.
    struct Entry: Equatable {
        var offset: Int
        var run: Token = 0
        var time = WallTime(milliseconds: 0)
        /// Whether the same run is known to have written earlier output.
        var isContinuation = false

        static let byteCount = 25

        fileprivate var bytes: [UInt8] {
            var out = ByteWriter(reserving: Self.byteCount)
            out.write(Int64(self.offset))
            out.write(self.run)
            out.write(self.time)
            out.write(self.isContinuation)
            return out.bytes
        }
    }

    /// The number of index entries that are read in one step.
    private static let entriesPerPage = 512

    private let descriptor: FileDescriptor?

    /// Takes ownership of the descriptor of an index file.
    ///
    /// `nil` represents a missing index.
    init(_ descriptor: FileDescriptor?) { self.descriptor = descriptor }

    deinit {
        try? self.descriptor?.close()
    }

    var count: Int { (LogFileSet.Identity(self.descriptor)?.byteCount ?? 0) / Entry.byteCount }

    /// Appends an entry.
    ///
    /// Existing entries at or after its offset are discarded, because the log was truncated.
    ///
    /// - Returns: Whether the entry was written.
    func add(_ entry: Entry) -> Bool {
        guard let file = self.descriptor else { return false }
        let position = Int64(self.count(through: entry.offset - 1) * Entry.byteCount)
        return (try? file.resize(to: position)) != nil
            && (try? file.writeAll(toAbsoluteOffset: position, entry.bytes)) != nil
    }

    /// Returns the entry that covers `offset`, followed by up to a page of later entries.
    ///
    /// - Returns: At least one entry, and the offset up to which the entries describe the log.
    func entries(from offset: Int) -> (marks: [Entry], end: Int) {
        let next = self.count(through: offset)
        var later = self.read(next..<next + Self.entriesPerPage).filter { $0.offset > offset }
        let end = later.count == Self.entriesPerPage ? later.removeLast().offset : .max
        return ([self.read(max(0, next - 1)..<next).first ?? Entry(offset: 0)] + later, end)
    }

    /// Returns up to a page of the entries that precede `offset`.
    ///
    /// The result is never empty.
    func entries(before offset: Int) -> [Entry] {
        let next = self.count(through: offset - 1)
        let marks = self.read(max(0, next - Self.entriesPerPage)..<next).filter {
            $0.offset < offset
        }
        return marks.isEmpty ? [Entry(offset: 0)] : marks
    }

    /// Returns the number of entries at or before `offset`.
    private func count(through offset: Int) -> Int {
        var range = 0..<self.count
        // Probe the last entry first, because writers and followers are at the end of the log.
        var middle = range.upperBound - 1
        while !range.isEmpty {
            let isBefore = self.read(middle..<middle + 1).first?.offset ?? .max <= offset
            range = isBefore ? middle + 1..<range.upperBound : range.lowerBound..<middle
            middle = range.lowerBound + range.count / 2
        }
        return range.lowerBound
    }

    private func read(_ range: Range<Int>) -> [Entry] {
        var input = ByteReader(
            LogFileSet.bytes(
                of: self.descriptor, at: range.lowerBound * Entry.byteCount,
                range.count * Entry.byteCount))
        var entries: [Entry] = []
        // Stop at the first truncated or corrupt entry.
        while let entry = try? Entry(
            offset: Int(input.integer(in: 0...Int64.max)), run: input.integer(),
            time: input.wallTime(), isContinuation: input.bool())
        {
            entries.append(entry)
        }
        return entries
    }
}
