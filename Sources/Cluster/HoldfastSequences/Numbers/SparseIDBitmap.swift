import HoldfastCore

/// A set of sequence numbers, stored as a sparse bitmap of fixed-size chunks.
///
/// Hosts that allocate in turn own interleaved numbers, so ranges would not be more compact.
package struct SparseIDBitmap: Hashable, Sendable {
    /// The count of numbers that one bitmap chunk covers.
    ///
    /// Each chunk is one row in the store.
    static let chunkSize: UInt64 = 1024
    static let wordCount = 16

    package init() {}

    private var chunks = SortedMap<UInt64, [UInt64]>()

    var isEmpty: Bool { self.chunks.isEmpty }

    /// The indexes of all nonempty chunks.
    var chunkNumbers: [UInt64] { self.chunks.map(\.key) }

    /// The bitmap words of a chunk, lowest first, or `nil` if the chunk is empty.
    package subscript(chunk number: UInt64) -> [UInt64]? {
        get { self.chunks[number] }
        set { self.chunks[number] = newValue }
    }

    func contains(_ number: UInt64) -> Bool {
        guard let words = self.chunks[number / Self.chunkSize] else { return false }
        let bit = number % Self.chunkSize
        return words[Int(bit / 64)] >> (bit % 64) & 1 == 1
    }

    /// Returns up to `limit` members of the set that are within `range`, in ascending order.
    package func numbers(in range: ClosedRange<UInt64>, limit: Int = .max) -> [UInt64] {
        var found: [UInt64] = []
        let first = range.lowerBound / Self.chunkSize
        self.chunks.walk(after: first == 0 ? nil : first - 1) { chunk, words in
            guard chunk <= range.upperBound / Self.chunkSize else { return false }
            for (index, word) in words.enumerated() {
                var remainingBits = word
                while remainingBits != 0 {
                    let number =
                        chunk * Self.chunkSize
                        + UInt64(64 * index + remainingBits.trailingZeroBitCount)
                    remainingBits &= remainingBits - 1
                    guard range.contains(number) else { continue }
                    guard found.count < limit else { return false }
                    found.append(number)
                }
            }
            return true
        }
        return found
    }

    /// Inserts the numbers in `range`, and returns the indexes of the chunks that changed.
    mutating func insert(_ range: ClosedRange<UInt64>) -> [UInt64] {
        self.modify(range) { word, mask in word | mask }
    }

    /// Removes the numbers in `range`, and returns the indexes of the chunks that changed.
    mutating func remove(_ range: ClosedRange<UInt64>) -> [UInt64] {
        self.modify(range) { word, mask in word & ~mask }
    }

    /// Moves the members within `range` to another set, visiting only nonempty chunks.
    ///
    /// - Returns: The indexes of the chunks that changed in both sets.
    mutating func move(_ range: ClosedRange<UInt64>, to other: inout SparseIDBitmap) -> [UInt64] {
        var touched: [UInt64] = []
        let first = range.lowerBound / Self.chunkSize
        var last = first == 0 ? nil : first - 1
        while let chunk = self.chunks.keys(after: last, limit: 1).first,
            chunk <= range.upperBound / Self.chunkSize, let old = self.chunks[chunk]
        {
            last = chunk
            let masks = Self.masks(of: range, in: chunk)
            let moved = zip(old, masks).map { word, mask in word & mask }
            guard moved.contains(where: { $0 != 0 }) else { continue }
            let remaining = zip(old, masks).map { word, mask in word & ~mask }
            self.chunks[chunk] = remaining.allSatisfy { $0 == 0 } ? nil : remaining
            other.chunks[chunk] = zip(other.chunks[chunk] ?? Self.emptyChunk, moved).map { $0 | $1 }
            touched.append(chunk)
        }
        return touched
    }

    private mutating func modify(
        _ range: ClosedRange<UInt64>, _ body: (UInt64, UInt64) -> UInt64
    ) -> [UInt64] {
        var touched: [UInt64] = []
        for chunk in range.lowerBound / Self.chunkSize...range.upperBound / Self.chunkSize {
            let old = self.chunks[chunk] ?? Self.emptyChunk
            let new = zip(old, Self.masks(of: range, in: chunk)).map(body)
            guard new != old else { continue }
            self.chunks[chunk] = new.allSatisfy { $0 == 0 } ? nil : new
            touched.append(chunk)
        }
        return touched
    }

    private static let emptyChunk: [UInt64] = Array(repeating: 0, count: Self.wordCount)

    /// Returns the bit masks that select `range` within a chunk.
    ///
    /// The range must overlap the chunk.
    private static func masks(of range: ClosedRange<UInt64>, in chunk: UInt64) -> [UInt64] {
        let start = chunk * Self.chunkSize
        let low = max(range.lowerBound, start) - start
        let high = min(range.upperBound, start + Self.chunkSize - 1) - start
        return (0..<UInt64(Self.wordCount)).map { index in
            let (first, last) = (64 * index, 64 * index + 63)
            guard low <= last, high >= first else { return 0 }
            return (UInt64.max << (max(low, first) - first))
                & (UInt64.max >> (last - min(high, last)))
        }
    }
}
