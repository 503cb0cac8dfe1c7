import Glibc
import HoldfastAPI
import HoldfastCore

/// The lines of one file of an `EventArchive` that have the key and the time of a query.
///
/// No line is decoded, because a search for a key reads the whole archive.
struct EventLineSearch {
    private static let keyFieldIndex = 5

    private(set) var matches: [ArraySlice<UInt8>] = []
    /// Whether the file has lines, and all of them precede the query's time.
    private(set) var isAllTooOld: Bool

    init(_ query: EventQuery, in file: [UInt8]) {
        let from = query.from.map { Array(Timestamp.format($0).utf8) } ?? []
        let key = query.key.map { Array($0.text.utf8) + [0x09] }
        self.isAllTooOld = !file.isEmpty
        file.withUnsafeBytes { bytes in
            var next = 0
            while next < bytes.count {
                let range = next..<(Self.index(of: 0x0A, in: bytes, from: next) ?? bytes.count)
                next = range.upperBound + 1
                let line = UnsafeRawBufferPointer(rebasing: bytes[range])
                guard !line.lexicographicallyPrecedes(from) else { continue }
                self.isAllTooOld = false
                if key.map({ Self.has(key: $0, line) }) ?? true { self.matches.append(file[range]) }
            }
        }
    }

    /// Returns whether a line has a key, which is given with the tab that follows it.
    private static func has(key: [UInt8], _ line: UnsafeRawBufferPointer) -> Bool {
        var start = 0
        for _ in 0..<Self.keyFieldIndex {
            guard let tab = Self.index(of: 0x09, in: line, from: start) else { return false }
            start = tab + 1
        }
        return line[start...].starts(with: key)
    }

    private static func index(of byte: UInt8, in bytes: UnsafeRawBufferPointer, from start: Int)
        -> Int?
    {
        guard let base = bytes.baseAddress else { return nil }
        return memchr(base + start, Int32(byte), bytes.count - start).map { base.distance(to: $0) }
    }
}
