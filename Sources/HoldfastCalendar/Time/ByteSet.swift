/// A set of whole numbers from 0 to 255 that finds the next and the previous one at once.
package struct ByteSet: Hashable, Sendable {
    private var words = SIMD4<UInt64>.zero

    package init() {}

    package init(_ numbers: some Sequence<Int>) {
        for number in numbers { self.insert(number) }
    }

    package var isEmpty: Bool { self.words == .zero }

    package var count: Int { (0..<4).reduce(0) { $0 + self.words[$1].nonzeroBitCount } }

    /// How many numbers of the set are below `number`.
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

    /// - Precondition: 0 to 255: what is read from a text was checked against its field before.
    package mutating func insert(_ number: Int) {
        precondition((0...255).contains(number), "a calendar field holds 0 to 255")
        self.words[number >> 6] |= 1 << UInt64(number & 63)
    }

    package mutating func formUnion(_ other: ByteSet) { self.words |= other.words }

    /// The least number that is not below `number`.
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

    /// The greatest number that is not above `number`.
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
