extension JSON {
    /// Decodes a document from JSON text.
    ///
    /// - Parameters:
    ///   - type: The type to decode.
    ///   - bytes: The UTF-8 encoded JSON text.
    ///   - isStrict: Whether unknown fields and `null` values are errors, as they are in API
    ///     requests. Otherwise, as in responses, unknown fields are ignored and `null` counts as a
    ///     missing field.
    /// - Returns: The decoded document.
    /// - Throws: `JSONError` with the location of the first error.
    package static func decode<Document: Decodable>(
        _ type: Document.Type, from bytes: some Sequence<UInt8>, isStrict: Bool = false
    ) throws(JSONError) -> Document {
        let value = try JSON(parsing: Array(bytes))
        do {
            return try JSONValueDecoder(value, isStrict: isStrict).decodeDocument()
        } catch {
            throw error as? JSONError ?? JSONError(reason: "\(error)")
        }
    }
}

/// Lets a document contain an arbitrary JSON value as one of its fields.
extension JSON: Decodable {
    /// Decodes an arbitrary JSON value.
    ///
    /// - Throws: `JSONError` if `decoder` is not this module's decoder.
    package init(from decoder: any Decoder) throws {
        guard let decoder = decoder as? JSONValueDecoder else {
            throw JSONError(reason: "this can only be read from JSON")
        }
        self = decoder.value
    }
}

/// A `Decoder` that reads from one parsed JSON value.
private struct JSONValueDecoder: Decoder, SingleValueDecodingContainer {
    let value: JSON
    let isStrict: Bool

    /// Always empty, because an error collects its path as it propagates outward.
    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    init(_ value: JSON, isStrict: Bool) {
        self.value = value
        self.isStrict = isStrict
    }

    func decodeDocument<Document: Decodable>() throws -> Document {
        do {
            return try Document(from: self)
        } catch is DecodingError {
            // Only an enum with an unknown raw value throws `DecodingError`. All other code here
            // throws `JSONError`, which records the location.
            guard case .string(let word) = self.value else { throw self.typeMismatch("an object") }
            throw JSONError(reason: "unknown value '\(word)'")
        }
    }

    func container<Key: CodingKey>(
        keyedBy type: Key.Type
    ) throws -> KeyedDecodingContainer<Key> {
        guard case .object(let fields) = self.value else { throw self.typeMismatch("an object") }
        for field in fields where self.isStrict && Key(stringValue: field.name) == nil {
            throw JSONError.unknownField(field.name, among: type)
        }
        return KeyedDecodingContainer(
            ObjectDecodingContainer(fields: fields, isStrict: self.isStrict))
    }

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
        guard case .array(let items) = self.value else { throw self.typeMismatch("a list") }
        return ArrayDecodingContainer(items: items, isStrict: self.isStrict)
    }

    func singleValueContainer() -> any SingleValueDecodingContainer { self }

    // MARK: Single values

    func typeMismatch(_ expected: String) -> JSONError {
        JSONError(
            reason: self.isStrict && self.value == .null
                ? "null is not allowed; omit the field or set a value" : "expected \(expected)")
    }

    func decodeNil() -> Bool { self.value == .null }

    func decode(_ type: Bool.Type) throws -> Bool {
        guard case .bool(let value) = self.value else { throw self.typeMismatch("true or false") }
        return value
    }

    func decode(_ type: String.Type) throws -> String {
        guard case .string(let text) = self.value else { throw self.typeMismatch("a string") }
        return text
    }

    func decode(_ type: Double.Type) throws -> Double {
        guard case .number(let digits) = self.value else { throw self.typeMismatch("a number") }
        guard let number = Double(digits), number.isFinite else { throw Self.outOfRange }
        return number
    }

    func decode(_ type: Float.Type) throws -> Float { Float(try self.decode(Double.self)) }

    private static var outOfRange: JSONError {
        JSONError(reason: "the number is too large or not an integer")
    }

    private func decodeInteger<Number: FixedWidthInteger>() throws -> Number {
        guard case .number(let digits) = self.value else {
            throw self.typeMismatch("a whole number")
        }
        if let number = Number(digits) { return number }
        // Also accept integers written as `7.0` or `1e3`, within the range in which a `Double` is
        // exact.
        guard let double = Double(digits), double.magnitude < 0x1p53,
            let number = Number(exactly: double)
        else { throw Self.outOfRange }
        return number
    }

    func decode(_ type: Int.Type) throws -> Int { try self.decodeInteger() }
    func decode(_ type: Int8.Type) throws -> Int8 { try self.decodeInteger() }
    func decode(_ type: Int16.Type) throws -> Int16 { try self.decodeInteger() }
    func decode(_ type: Int32.Type) throws -> Int32 { try self.decodeInteger() }
    func decode(_ type: Int64.Type) throws -> Int64 { try self.decodeInteger() }
    func decode(_ type: UInt.Type) throws -> UInt { try self.decodeInteger() }
    func decode(_ type: UInt8.Type) throws -> UInt8 { try self.decodeInteger() }
    func decode(_ type: UInt16.Type) throws -> UInt16 { try self.decodeInteger() }
    func decode(_ type: UInt32.Type) throws -> UInt32 { try self.decodeInteger() }
    func decode(_ type: UInt64.Type) throws -> UInt64 { try self.decodeInteger() }
    func decode<Value: Decodable>(_ type: Value.Type) throws -> Value { try self.decodeDocument() }
}

/// The keyed decoding container for the fields of a JSON object.
private struct ObjectDecodingContainer<Key: CodingKey>: KeyedDecodingContainerProtocol {
    let fields: [JSON.Field]
    let isStrict: Bool

    var codingPath: [any CodingKey] { [] }
    var allKeys: [Key] { self.fields.compactMap { Key(stringValue: $0.name) } }

    private func value(_ key: Key) -> JSON? {
        let name = key.stringValue
        return self.fields.first { $0.name == name }?.value
    }

    func contains(_ key: Key) -> Bool { self.value(key) != nil }

    /// Returns whether a field is `null`.
    ///
    /// In strict mode, always returns `false`, so that the `null` is decoded as a value and
    /// rejected.
    func decodeNil(forKey key: Key) -> Bool { !self.isStrict && self.value(key) == .null }

    private func read<Value>(_ key: Key, _ read: (JSONValueDecoder) throws -> Value) throws -> Value
    {
        guard let value = self.value(key) else {
            throw JSONError(reason: "'\(key.stringValue)' is missing")
        }
        do {
            return try read(JSONValueDecoder(value, isStrict: self.isStrict))
        } catch let error as JSONError {
            throw error.prependingPath(key.stringValue)
        }
    }

    func decode(_ type: Bool.Type, forKey key: Key) throws -> Bool {
        try self.read(key) { try $0.decode(type) }
    }

    func decode(_ type: String.Type, forKey key: Key) throws -> String {
        try self.read(key) { try $0.decode(type) }
    }

    func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
        try self.read(key) { try $0.decodeDocument() }
    }

    func nestedContainer<Name: CodingKey>(
        keyedBy type: Name.Type, forKey key: Key
    ) throws -> KeyedDecodingContainer<Name> {
        try self.read(key) { try $0.container(keyedBy: type) }
    }

    func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
        try self.read(key) { try $0.unkeyedContainer() }
    }

    func superDecoder(forKey key: Key) throws -> any Decoder { try self.read(key) { $0 } }

    func superDecoder() -> any Decoder {
        JSONValueDecoder(.object(self.fields), isStrict: self.isStrict)
    }
}

/// The unkeyed decoding container for the elements of a JSON array.
private struct ArrayDecodingContainer: UnkeyedDecodingContainer {
    let items: [JSON]
    let isStrict: Bool
    private(set) var currentIndex = 0

    init(items: [JSON], isStrict: Bool) {
        self.items = items
        self.isStrict = isStrict
    }

    var codingPath: [any CodingKey] { [] }
    var count: Int? { self.items.count }
    var isAtEnd: Bool { self.currentIndex >= self.items.count }

    private mutating func read<Value>(_ read: (JSONValueDecoder) throws -> Value) throws -> Value {
        guard !self.isAtEnd else { throw JSONError(reason: "the list is too short") }
        do {
            let value = try read(
                JSONValueDecoder(self.items[self.currentIndex], isStrict: self.isStrict))
            self.currentIndex += 1
            return value
        } catch let error as JSONError {
            throw error.prependingPath("[\(self.currentIndex)]")
        }
    }

    mutating func decodeNil() throws -> Bool {
        guard !self.isAtEnd, self.items[self.currentIndex] == .null else { return false }
        self.currentIndex += 1
        return true
    }

    mutating func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
        try self.read { try $0.decodeDocument() }
    }

    mutating func nestedContainer<Name: CodingKey>(
        keyedBy type: Name.Type
    ) throws -> KeyedDecodingContainer<Name> {
        try self.read { try $0.container(keyedBy: type) }
    }

    mutating func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer {
        try self.read { try $0.unkeyedContainer() }
    }

    mutating func superDecoder() throws -> any Decoder { try self.read { $0 } }
}
