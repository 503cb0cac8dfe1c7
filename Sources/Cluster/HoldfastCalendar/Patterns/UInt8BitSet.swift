/// A bit set of the integers 0 to 255 that finds the next or previous member in constant time.
package struct UInt8BitSet: Hashable, Sendable {
    private var words = SIMD4<UInt64>.zero

    package init() {}

    package init(_ numbers: some Sequence<Int>) {
        for number in numbers { self.insert(number) }
    }

    package var isEmpty: Bool { self.words == .zero }

    package var count: Int { (0..<4).reduce(0) { $0 + self.words[$1].nonzeroBitCount } }

    /// Returns the number of members that are less than `number`.
    func count(below number: Int) -> Int {
        (0..<4).reduce(0) { sum, index in
            let bits = min(max(number - index << 6, 0), 64)
            let mask = bits == 64 ? UInt64.max : (1 << UInt64(bits)) - 1
            return sum + (self.words[index] & mask).nonzeroBitCount
        }
    }

    package var first: Int? { self.next(atOrAfter: 0) }

    package var last: Int? { self.previous(atOrBefore: 255) }

    package func contains(_ number: Int) -> Bool {
        (0...255).contains(number) && self.words[number >> 6] & (1 << UInt64(number & 63)) != 0
    }

    /// Adds `number` to the set.
    ///
    /// - Precondition: `number` is between 0 and 255. Parsers check each value against its field's
    ///   range first.
    package mutating func insert(_ number: Int) {
        precondition((0...255).contains(number), "a calendar field holds 0 to 255")
        self.words[number >> 6] |= 1 << UInt64(number & 63)
    }

    package mutating func formUnion(_ other: UInt8BitSet) { self.words |= other.words }

    /// Returns the smallest member that is greater than or equal to `number`.
    package func next(atOrAfter number: Int) -> Int? {
        guard number <= 255 else { return nil }
        let start = max(0, number)
        var word = self.words[start >> 6] & (UInt64.max << UInt64(start & 63))
        for index in (start >> 6)..<4 {
            if index > start >> 6 { word = self.words[index] }
            if word != 0 { return index << 6 + word.trailingZeroBitCount }
        }
        return nil
    }

    /// Returns the largest member that is less than or equal to `number`.
    package func previous(atOrBefore number: Int) -> Int? {
        guard number >= 0 else { return nil }
        let start = min(255, number)
        var word = self.words[start >> 6] & (UInt64.max >> UInt64(63 - start & 63))
        for index in (0...(start >> 6)).reversed() {
            if index < start >> 6 { word = self.words[index] }
            if word != 0 { return index << 6 + 63 - word.leadingZeroBitCount }
        }
        return nil
    }
}
