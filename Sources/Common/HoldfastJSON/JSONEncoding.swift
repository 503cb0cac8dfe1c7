internal import HoldfastCore

extension JSON {
    /// Encodes a document as JSON text that is safe to print to a terminal.
    ///
    /// Fields are sorted by name, so that equal documents produce identical text. With `pretty`,
    /// the text is indented over several lines.
    ///
    /// - Throws: `JSONError` if the document contains a number that JSON cannot represent, such as
    ///   infinity.
    package static func encode(
        _ document: some Encodable, pretty: Bool = false
    ) throws(JSONError) -> [UInt8] {
        var writer = JSONWriter(isPretty: pretty)
        let root = JSONValueEncoder()
        do {
            try document.encode(to: root)
        } catch {
            throw error as? JSONError ?? JSONError(reason: "\(error)")
        }
        root.write(to: &writer)
        return writer.bytes
    }
}

extension JSON: Encodable {
    private struct Name: CodingKey {
        let stringValue: String
        var intValue: Int? { nil }

        init(stringValue: String) { self.stringValue = stringValue }
        init?(intValue: Int) { nil }
    }

    /// Encodes an arbitrary JSON value.
    ///
    /// A number that is not a 64-bit integer is rounded to the nearest finite `Double`.
    ///
    /// - Throws: Any error of `encoder`.
    package func encode(to encoder: any Encoder) throws {
        switch self {
        case .null:
            var container = encoder.singleValueContainer()
            try container.encodeNil()
        case .bool(let flag): try flag.encode(to: encoder)
        case .string(let text): try text.encode(to: encoder)
        case .array(let items): try items.encode(to: encoder)
        case .number(let digits):
            if let integer = UInt64(digits) { return try integer.encode(to: encoder) }
            let (number, limit) = (Double(digits) ?? 0, Double.greatestFiniteMagnitude)
            if let integer = Int64(digits) ?? Int64(exactly: number) {
                return try integer.encode(to: encoder)
            }
            try min(max(number, -limit), limit).encode(to: encoder)
        case .object(let fields):
            var container = encoder.container(keyedBy: Name.self)
            for field in fields {
                try container.encode(field.value, forKey: Name(stringValue: field.name))
            }
        }
    }
}

/// An `Encoder` that collects one JSON value, so that its fields can be written in sorted order.
///
/// A document must encode each field only once.
private final class JSONValueEncoder: Encoder, SingleValueEncodingContainer {
    enum Value {
        /// A number, `true`, `false` or `null`, as it is written.
        case literal(String)
        case string(String)
        case nested(JSONValueEncoder)
    }

    /// A field of an object, or an element of an array with an empty name.
    struct Member {
        let name: String
        let value: Value
    }

    /// The encoded value, unless it is an object or an array.
    private var scalar: Value?
    private var isArray = false
    private(set) var members: [Member] = []

    /// Always empty, because no error reports a path.
    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
        // One allocation is enough for most documents.
        self.members.reserveCapacity(12)
        return KeyedEncodingContainer(ObjectEncodingContainer(object: self))
    }

    func unkeyedContainer() -> any UnkeyedEncodingContainer {
        self.isArray = true
        return ArrayEncodingContainer(array: self)
    }

    func singleValueContainer() -> any SingleValueEncodingContainer { self }

    func add(_ value: Value, as name: String = "") {
        self.members.append(Member(name: name, value: value))
    }

    /// Adds a member and returns the encoder for its value.
    func addNested(as name: String = "") -> JSONValueEncoder {
        let nested = JSONValueEncoder()
        self.add(.nested(nested), as: name)
        return nested
    }

    func write(to writer: inout JSONWriter) {
        if let scalar = self.scalar { return Self.write(scalar, to: &writer) }
        let (members, isArray) = (self.members, self.isArray)
        // Sorting indices avoids the reference counting that moving the members would need.
        var order = Array(members.indices)
        if !isArray {
            order.sort { ByteEqualString(members[$0].name) < ByteEqualString(members[$1].name) }
        }
        writer.open(isArray ? "[" : "{")
        for index in order {
            writer.beginMember(isFirst: index == order[0])
            if !isArray { writer.write(name: members[index].name) }
            Self.write(members[index].value, to: &writer)
        }
        writer.close(isArray ? "]" : "}")
    }

    private static func write(_ value: Value, to writer: inout JSONWriter) {
        switch value {
        case .literal(let text): writer.write(literal: text)
        case .string(let text): writer.write(string: text)
        case .nested(let nested): nested.write(to: &writer)
        }
    }

    // MARK: Single values

    private func encodeNumber(_ number: some FloatingPoint & CustomStringConvertible) throws {
        guard number.isFinite else { throw JSONError(reason: "JSON cannot represent \(number)") }
        let text = number.description
        self.scalar = .literal(text.hasSuffix(".0") ? String(text.dropLast(2)) : text)
    }

    func encodeNil() { self.scalar = .literal("null") }
    func encode(_ value: Bool) { self.scalar = .literal(value.description) }
    func encode(_ value: String) { self.scalar = .string(value) }
    func encode(_ value: Double) throws { try self.encodeNumber(value) }
    func encode(_ value: Float) throws { try self.encodeNumber(value) }
    func encode(_ value: Int) { self.scalar = .literal(value.description) }
    func encode(_ value: Int8) { self.encode(Int(value)) }
    func encode(_ value: Int16) { self.encode(Int(value)) }
    func encode(_ value: Int32) { self.encode(Int(value)) }
    func encode(_ value: Int64) { self.scalar = .literal(value.description) }
    func encode(_ value: UInt) { self.encode(UInt64(value)) }
    func encode(_ value: UInt8) { self.encode(UInt64(value)) }
    func encode(_ value: UInt16) { self.encode(UInt64(value)) }
    func encode(_ value: UInt32) { self.encode(UInt64(value)) }
    func encode(_ value: UInt64) { self.scalar = .literal(value.description) }
    func encode(_ value: some Encodable) throws { try value.encode(to: self) }
}

/// The keyed encoding container for the fields of a JSON object.
private struct ObjectEncodingContainer<Key: CodingKey>: KeyedEncodingContainerProtocol {
    let object: JSONValueEncoder

    var codingPath: [any CodingKey] { [] }

    func encodeNil(forKey key: Key) { self.object.add(.literal("null"), as: key.stringValue) }

    func encode(_ value: some Encodable, forKey key: Key) throws {
        try value.encode(to: self.object.addNested(as: key.stringValue))
    }

    // The most common types of fields need no encoder of their own.

    func encode(_ value: String, forKey key: Key) {
        self.object.add(.string(value), as: key.stringValue)
    }

    func encode(_ value: Bool, forKey key: Key) {
        self.object.add(.literal(value.description), as: key.stringValue)
    }

    func encode(_ value: Int, forKey key: Key) {
        self.object.add(.literal(value.description), as: key.stringValue)
    }

    func encode(_ value: UInt64, forKey key: Key) {
        self.object.add(.literal(value.description), as: key.stringValue)
    }

    func nestedContainer<Name: CodingKey>(
        keyedBy type: Name.Type, forKey key: Key
    ) -> KeyedEncodingContainer<Name> {
        self.superEncoder(forKey: key).container(keyedBy: type)
    }

    func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedEncodingContainer {
        self.superEncoder(forKey: key).unkeyedContainer()
    }

    func superEncoder(forKey key: Key) -> any Encoder { self.object.addNested(as: key.stringValue) }
    func superEncoder() -> any Encoder { self.object.addNested(as: "super") }
}

/// The unkeyed encoding container for the elements of a JSON array.
private struct ArrayEncodingContainer: UnkeyedEncodingContainer {
    let array: JSONValueEncoder

    var codingPath: [any CodingKey] { [] }
    var count: Int { self.array.members.count }

    func encodeNil() { self.array.add(.literal("null")) }
    func encode(_ value: some Encodable) throws { try value.encode(to: self.array.addNested()) }

    func nestedContainer<Name: CodingKey>(keyedBy type: Name.Type) -> KeyedEncodingContainer<Name> {
        self.superEncoder().container(keyedBy: type)
    }

    func nestedUnkeyedContainer() -> any UnkeyedEncodingContainer {
        self.superEncoder().unkeyedContainer()
    }

    func superEncoder() -> any Encoder { self.array.addNested() }
}
