/// The binary encoding of one type, as a pair of functions that write and read it.
package struct ByteCodec<Value: Sendable>: Sendable {
    package let write: @Sendable (inout ByteWriter, Value) -> Void
    /// Reads a value, and rejects all input that `write` does not produce for a valid value.
    package let read: @Sendable (inout ByteReader) throws(WireFormatError) -> Value

    package init(
        write: @escaping @Sendable (inout ByteWriter, Value) -> Void,
        read: @escaping @Sendable (inout ByteReader) throws(WireFormatError) -> Value
    ) {
        self.write = write
        self.read = read
    }

    /// Encodes a structure that consists only of numbered fields.
    ///
    /// - Parameters:
    ///   - fields: The table of fields.
    ///   - initial: Any value of the structure. The reader overwrites all fields in the table.
    /// - Returns: The codec, which rejects unknown fields.
    package static func fields(_ fields: [OptionalFieldCodec<Value>], of initial: Value) -> Self {
        Self {
            $0.write(fields, of: $1)
        } read: { (r) throws(WireFormatError) in
            try r.read(fields, into: initial)
        }
    }

    /// Encodes a list of at most `limit` elements.
    package static func list<Element>(of element: ByteCodec<Element>, limit: Int) -> Self
    where Value == [Element] {
        Self {
            $0.write(list: $1, element.write)
        } read: { (r) throws(WireFormatError) in
            try r.list(limit: limit, element.read)
        }
    }
}

extension ByteCodec where Value: FixedWidthInteger {
    /// Encodes an integer in `range`.
    package static func integer(in range: ClosedRange<Value> = Value.min...Value.max) -> Self {
        Self(
            write: { $0.write($1) },
            read: { (r) throws(WireFormatError) in try r.integer(in: range) })
    }
}

extension ByteCodec where Value: RawRepresentable<UInt8> {
    /// Encodes an enum case as its raw value.
    package static var tag: Self {
        Self(write: { $0.write($1.rawValue) }, read: { (r) throws(WireFormatError) in try r.tag() })
    }
}

extension ByteCodec<Bool> {
    package static let bool = Self(
        write: { $0.write($1) }, read: { (r) throws(WireFormatError) in try r.bool() })
}

extension ByteCodec<String> {
    /// Encodes a string of at most `limit` bytes.
    package static func text(limit: Int = Limits.textBytes) -> Self {
        Self(
            write: { $0.write($1) },
            read: { (r) throws(WireFormatError) in try r.text(limit: limit) })
    }
}

extension ByteCodec<Duration> {
    /// Encodes a user-configured duration of at most ten years.
    package static let duration = Self(
        write: { $0.write($1) }, read: { (r) throws(WireFormatError) in try r.configuredDuration() }
    )
}
