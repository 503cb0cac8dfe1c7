/// An incremental CRC-32C checksum (Castagnoli polynomial, reflected; RFC 3720, section 12.1).
///
/// The checksum detects every burst error of up to 32 bits, and all but 1 in 2^32 other errors. It
/// does not protect against an attacker.
package struct CRC32C: Sendable {
    private var remainder: UInt32 = 0xFFFF_FFFF

    package init() {}

    /// The checksum of all bytes added so far.
    package var value: UInt32 { ~self.remainder }

    /// Returns the checksum of `bytes`.
    package static func of(_ bytes: some Sequence<UInt8>) -> UInt32 {
        var sum = CRC32C()
        sum.add(bytes)
        return sum.value
    }

    package mutating func add(_ bytes: some Sequence<UInt8>) {
        let before = self.remainder
        let after = bytes.withContiguousStorageIfAvailable { contiguous in
            Self.remainder(after: contiguous, following: before)
        }
        if let after {
            self.remainder = after
        } else {
            for byte in bytes { Self.step(&self.remainder, byte) }
        }
    }

    /// Adds the eight bytes of `word` to the checksum, least significant first.
    package mutating func add(_ word: UInt64) {
        for shift in stride(from: 0, to: 64, by: 8) {
            Self.step(&self.remainder, UInt8(truncatingIfNeeded: word >> UInt64(shift)))
        }
    }

    private static func step(_ remainder: inout UInt32, _ byte: UInt8) {
        let index = Int(UInt8(truncatingIfNeeded: remainder) ^ byte)
        remainder = Self.tables[index] ^ (remainder >> 8)
    }

    /// Computes the CRC remainder eight bytes at a time, with one table for each byte
    /// ("slicing-by-8").
    ///
    /// The table lookups are independent, which makes this several times faster than a bytewise
    /// loop.
    private static func remainder(
        after bytes: UnsafeBufferPointer<UInt8>, following start: UInt32
    ) -> UInt32 {
        var remainder = start
        let raw = UnsafeRawBufferPointer(bytes)
        let alignedCount = raw.count & ~7
        Self.tables.withUnsafeBufferPointer { tables in
            for offset in stride(from: 0, to: alignedCount, by: 8) {
                let word = UInt64(
                    littleEndian: raw.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
                let mixed = word ^ UInt64(remainder)
                func lane(_ index: Int) -> UInt32 {
                    tables[256 &* (7 &- index) &+ Int((mixed &>> UInt64(8 &* index)) & 0xFF)]
                }
                // The compiler does not unroll a loop over the lanes.
                let low = lane(0) ^ lane(1) ^ lane(2) ^ lane(3)
                remainder = low ^ lane(4) ^ lane(5) ^ lane(6) ^ lane(7)
            }
        }
        for byte in bytes[alignedCount...] { Self.step(&remainder, byte) }
        return remainder
    }

    /// The eight slicing-by-8 lookup tables, with 256 entries each.
    ///
    /// Table n is for a byte that is followed by n more bytes.
    private static let tables: [UInt32] = {
        var tables: [UInt32] = (0..<256).map { index in
            (0..<8).reduce(UInt32(index)) { remainder, _ in
                remainder & 1 == 0 ? remainder >> 1 : (remainder >> 1) ^ 0x82F6_3B78
            }
        }
        for index in 256..<2048 {
            let shorter = tables[index - 256]
            tables.append(tables[Int(shorter & 0xFF)] ^ (shorter >> 8))
        }
        return tables
    }()
}
