/// An error that occurs when binary data cannot be decoded.
@usableFromInline
package enum WireFormatError: Error, Hashable, Sendable {
    case truncated
    /// The input continues after the end of the encoded value.
    case trailing
    /// A length, count or number is outside its allowed range.
    case tooLarge
    /// A tag, format version or flag is not recognized by this release.
    case unknown
    /// A string is not valid UTF-8, or is not a valid name.
    case badText
}

/// Decodes the binary format that `ByteWriter` produces.
///
/// Malformed input throws `WireFormatError` and never traps. Time and memory are linear in the size
/// of the input. The guard relies on both properties.
///
/// The generic methods are inlinable, because other modules would otherwise call them through
/// witness tables.
@usableFromInline
package struct ByteReader {
    private let bytes: ArraySlice<UInt8>
    private var position: Int

    package init(_ bytes: [UInt8]) {
        self.bytes = bytes[...]
        self.position = self.bytes.startIndex
    }

    package init(_ bytes: ArraySlice<UInt8>) {
        self.bytes = bytes
        self.position = bytes.startIndex
    }

    package var remaining: Int { self.bytes.endIndex - self.position }

    /// The next byte, which is not consumed.
    var nextByte: UInt8? { self.remaining > 0 ? self.bytes[self.position] : nil }

    /// Checks that all input has been consumed.
    ///
    /// - Throws: `WireFormatError.trailing` if any bytes remain.
    package func finish() throws(WireFormatError) {
        guard self.remaining == 0 else { throw .trailing }
    }

    @usableFromInline
    package mutating func byte() throws(WireFormatError) -> UInt8 {
        guard self.position < self.bytes.endIndex else { throw .truncated }
        defer { self.position += 1 }
        return self.bytes[self.position]
    }

    @usableFromInline
    package mutating func bool() throws(WireFormatError) -> Bool {
        switch try self.byte() {
        case 0: return false
        case 1: return true
        default: throw .unknown
        }
    }

    @inlinable
    package mutating func integer<Integer: FixedWidthInteger>(
        _ type: Integer.Type = Integer.self
    ) throws(WireFormatError) -> Integer {
        Integer(truncatingIfNeeded: try self.bits(MemoryLayout<Integer>.size))
    }

    /// Reads `size` bytes, from one to eight, as a little-endian integer.
    @usableFromInline
    mutating func bits(_ size: Int) throws(WireFormatError) -> UInt64 {
        let start = self.position
        guard self.remaining >= size else { throw .truncated }
        defer { self.position = start + size }
        guard self.remaining >= 8 else {
            return self.bytes[start..<start + size].reversed().reduce(0) { $0 << 8 | UInt64($1) }
        }
        let offset = start - self.bytes.startIndex
        let word = self.bytes.withUnsafeBytes {
            $0.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
        }
        return UInt64(littleEndian: word) & (UInt64.max &>> UInt64(64 - 8 * size))
    }

    /// Reads a variable-length integer (LEB128).
    ///
    /// Overlong encodings are rejected, so each value has exactly one encoding.
    package mutating func varint() throws(WireFormatError) -> UInt64 {
        var value: UInt64 = 0
        for shift in stride(from: 0, to: 64, by: 7) {
            let byte = try self.byte()
            if shift == 63, byte > 1 { throw .tooLarge }
            value |= UInt64(byte & 0x7F) << UInt64(shift)
            guard byte < 0x80 else { continue }
            guard byte != 0 || shift == 0 else { throw .tooLarge }
            return value
        }
        throw .tooLarge
    }

    /// Reads the element count of a collection.
    ///
    /// Each element takes at least one byte, so the count cannot exceed the remaining input.
    @usableFromInline
    package mutating func count(limit: Int) throws(WireFormatError) -> Int {
        let value = try self.varint()
        guard value <= UInt64(clamping: limit) else { throw .tooLarge }
        guard value <= UInt64(self.remaining) else { throw .truncated }
        return Int(value)
    }

    package mutating func identifier() throws(WireFormatError) -> Identifier128 {
        Identifier128(high: try self.integer(), low: try self.integer())
    }

    package mutating func duration() throws(WireFormatError) -> Duration {
        .nanoseconds(try self.integer(Int64.self))
    }

    package mutating func blob(limit: Int) throws(WireFormatError) -> [UInt8] {
        Array(try self.raw(count: try self.count(limit: limit)))
    }

    /// Reads `count` bytes that have no length prefix, without copying them.
    package mutating func raw(count: Int) throws(WireFormatError) -> ArraySlice<UInt8> {
        guard count >= 0, count <= self.remaining else { throw .truncated }
        defer { self.position += count }
        return self.bytes[self.position..<self.position + count]
    }

    package mutating func text(limit: Int) throws(WireFormatError) -> String {
        let text = try self.raw(count: try self.count(limit: limit)).withUnsafeBufferPointer {
            // ASCII is always valid, and `String(validating:)` is several times slower.
            $0.allSatisfy { $0 < 0x80 }
                ? String(decoding: $0, as: UTF8.self) : String(validating: $0, as: UTF8.self)
        }
        guard let text else { throw .badText }
        return text
    }

    package mutating func hostName() throws(WireFormatError) -> HostName {
        let text = try self.text(limit: Limits.hostNameBytes)
        do { return try HostName(text) } catch { throw .badText }
    }

    @inlinable
    package mutating func optional<Value>(
        _ body: (inout ByteReader) throws(WireFormatError) -> Value
    ) throws(WireFormatError) -> Value? {
        try self.bool() ? try body(&self) : nil
    }

    @inlinable
    package mutating func list<Value>(
        limit: Int, _ body: (inout ByteReader) throws(WireFormatError) -> Value
    ) throws(WireFormatError) -> [Value] {
        let count = try self.count(limit: limit)
        var values: [Value] = []
        values.reserveCapacity(count)
        for _ in 0..<count { values.append(try body(&self)) }
        return values
    }
}
