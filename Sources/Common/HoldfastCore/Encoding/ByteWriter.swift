/// Encodes values in Holdfast's binary format.
///
/// Integers are little-endian, and strings and lists have a length prefix.
@usableFromInline
package struct ByteWriter: Sendable {
    /// The written bytes, followed by spare bytes.
    ///
    /// Overwriting spare bytes takes a quarter of the instructions of appending to an array.
    private var buffer: [UInt8]
    /// The number of bytes written.
    package private(set) var count = 0

    package init(reserving count: Int = 0) {
        self.buffer = [UInt8](repeating: 0, count: count)
    }

    /// A copy of the written bytes, without spare capacity.
    package var bytes: [UInt8] {
        self.buffer.withUnsafeBytes { [UInt8](UnsafeRawBufferPointer(rebasing: $0[..<self.count])) }
    }

    @inline(__always)
    private mutating func append(_ bytes: UnsafeRawBufferPointer) {
        let range = self.count..<self.count + bytes.count
        if range.upperBound > self.buffer.count { self.grow(toFit: range.upperBound) }
        self.buffer.withUnsafeMutableBytes {
            UnsafeMutableRawBufferPointer(rebasing: $0[range]).copyMemory(from: bytes)
        }
        self.count = range.upperBound
    }

    @inline(never)
    private mutating func grow(toFit count: Int) {
        // The margin leaves space for the fields that follow a large value.
        let size = max(count + 128, 2 * self.buffer.count)
        self.buffer += [UInt8](repeating: 0, count: size - self.buffer.count)
    }

    /// Writes the lowest `size` bytes of `bits`, at most eight, least significant first.
    @usableFromInline
    mutating func write(bits: UInt64, size: Int) {
        // Copying a whole word is one instruction. The excess bytes become spare again.
        withUnsafeBytes(of: bits.littleEndian) { self.append($0) }
        self.count -= 8 - size
    }

    package mutating func write(_ value: UInt8) { self.write(bits: UInt64(value), size: 1) }

    @usableFromInline
    package mutating func write(_ value: Bool) { self.write(UInt8(value ? 1 : 0)) }

    @inlinable
    package mutating func write<Integer: FixedWidthInteger>(_ value: Integer) {
        self.write(bits: UInt64(truncatingIfNeeded: value), size: MemoryLayout<Integer>.size)
    }

    /// Writes a variable-length integer (LEB128).
    ///
    /// Each byte holds seven bits, least significant first. The top bit is set in all bytes but the
    /// last.
    @usableFromInline
    package mutating func writeVarint(_ value: UInt64) {
        var remaining = value
        while remaining >= 0x80 {
            self.write(UInt8(truncatingIfNeeded: remaining) | 0x80)
            remaining >>= 7
        }
        self.write(UInt8(remaining))
    }

    package mutating func write(_ value: Identifier128) {
        self.write(value.high)
        self.write(value.low)
    }

    package mutating func write(_ value: Duration) { self.write(value.wholeNanoseconds) }

    package mutating func write(_ value: [UInt8]) {
        self.writeVarint(UInt64(value.count))
        value.withUnsafeBytes { self.append($0) }
    }

    /// Writes the length of what `body` writes, in four bytes, and then that content.
    package mutating func writeDelimited(_ body: (inout ByteWriter) -> Void) {
        let start = self.count
        self.write(UInt32(0))
        body(&self)
        let length = UInt32(self.count - start - 4).littleEndian
        self.buffer.withUnsafeMutableBytes {
            $0.storeBytes(of: length, toByteOffset: start, as: UInt32.self)
        }
    }

    /// Writes bytes without a length prefix.
    package mutating func write(raw bytes: some Sequence<UInt8>) {
        Array(bytes).withUnsafeBytes { self.append($0) }
    }

    package mutating func write(_ value: String) {
        self.writeVarint(UInt64(value.utf8.count))
        value.utf8.span.withUnsafeBytes { self.append($0) }
    }

    @inlinable
    package mutating func write<Value>(
        _ value: Value?, _ body: (inout ByteWriter, Value) -> Void
    ) {
        self.write(value != nil)
        if let value { body(&self, value) }
    }

    @inlinable
    package mutating func write<Value>(
        list: [Value], _ body: (inout ByteWriter, Value) -> Void
    ) {
        self.writeVarint(UInt64(list.count))
        for value in list { body(&self, value) }
    }
}
