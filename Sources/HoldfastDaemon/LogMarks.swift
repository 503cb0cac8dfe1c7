import Glibc
import HoldfastCore

/// Says of one file of a log which run wrote which part, and when.
///
/// The marks are in a file of their own, in the order of their offsets, and are searched there: the log
/// stays as the job wrote it, and nothing of it is lost without them.
final class LogMarks {
    /// The place from which on one run wrote, within one second.
    struct Mark: Equatable {
        var offset: Int
        var run: Token = 0
        var time = WallTime(milliseconds: 0)
        /// Whether the run is known to have written before.
        var goesOn = false

        static let byteCount = 25

        fileprivate var bytes: [UInt8] {
            var out = ByteWriter(reserving: Self.byteCount)
            out.write(Int64(self.offset))
            out.write(self.run)
            out.write(self.time)
            out.write(self.goesOn)
            return out.bytes
        }
    }

    /// So many are read in one step.
    private static let pageCount = 512

    private let descriptor: Int32

    /// - Parameter descriptor: Of the file of marks, which is this object's now; negative if there is none.
    init(_ descriptor: Int32) { self.descriptor = descriptor }

    deinit {
        if self.descriptor >= 0 { close(self.descriptor) }
    }

    var count: Int { (LogFiles.Identity(self.descriptor)?.byteCount ?? 0) / Mark.byteCount }

    /// Adds a mark, in the place of those that are not before it: the log was shortened then.
    ///
    /// - Returns: Whether it was written.
    func add(_ mark: Mark) -> Bool {
        let place = off_t(self.count(through: mark.offset - 1) * Mark.byteCount)
        return ftruncate(self.descriptor, place) == 0
            && pwrite(self.descriptor, mark.bytes, Mark.byteCount, place) == Mark.byteCount
    }

    /// The mark of the byte at an offset, and some that follow.
    ///
    /// - Returns: At least one, and the offset up to which they tell.
    func marks(from offset: Int) -> (marks: [Mark], end: Int) {
        let next = self.count(through: offset)
        var later = self.read(next..<next + Self.pageCount).filter { $0.offset > offset }
        let end = later.count == Self.pageCount ? later.removeLast().offset : .max
        return ([self.read(max(0, next - 1)..<next).first ?? Mark(offset: 0)] + later, end)
    }

    /// Some marks before an offset, at least one.
    func marks(before offset: Int) -> [Mark] {
        let next = self.count(through: offset - 1)
        let marks = self.read(max(0, next - Self.pageCount)..<next).filter { $0.offset < offset }
        return marks.isEmpty ? [Mark(offset: 0)] : marks
    }

    /// How many marks are at an offset or before it.
    private func count(through offset: Int) -> Int {
        var range = 0..<self.count
        // Writers and followers are at the end.
        var middle = range.upperBound - 1
        while !range.isEmpty {
            let isBefore = self.read(middle..<middle + 1).first?.offset ?? .max <= offset
            range = isBefore ? middle + 1..<range.upperBound : range.lowerBound..<middle
            middle = range.lowerBound + range.count / 2
        }
        return range.lowerBound
    }

    private func read(_ range: Range<Int>) -> [Mark] {
        var input = ByteReader(
            LogFiles.bytes(
                of: self.descriptor, at: range.lowerBound * Mark.byteCount,
                range.count * Mark.byteCount))
        var marks: [Mark] = []
        // What was cut short or damaged ends them.
        while let mark = try? Mark(
            offset: Int(input.integer(in: 0...Int64.max)), run: input.integer(),
            time: input.wallTime(), goesOn: input.bool())
        {
            marks.append(mark)
        }
        return marks
    }
}
