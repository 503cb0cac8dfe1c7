/// Describes documents as JSON Schema, by watching which parts their initialisers ask for.
///
/// So the description can't differ from what is read. What an initialiser decides by a value that it has
/// read stays undescribed: every text is empty then, every number 0, every list empty.
package struct JSONSchema {
    /// The schemas of objects and words, by the names of their types.
    package private(set) var definitions: [String: JSON] = [:]

    package init() {}

    /// The schema of a type; what has a name is described in `definitions`.
    package mutating func schema(of type: any Decodable.Type) -> JSON {
        let book = Book()
        book.definitions = self.definitions
        let schema = book.schema(of: type)
        self.definitions = book.definitions
        return schema
    }

    fileprivate final class Book {
        var definitions: [String: JSON] = [:]
        /// Types whose description has begun, so that one which has itself ends.
        private var begun: Set<String> = []

        func schema(of type: any Decodable.Type) -> JSON {
            if let simple = Self.simple(type) { return simple }
            if let list = type as? any SchemaList.Type {
                return .object([
                    .init("type", .string("array")), .init("items", self.schema(of: list.element)),
                ])
            }
            if let map = type as? any SchemaMap.Type {
                return .object([
                    .init("type", .string("object")),
                    .init("additionalProperties", self.schema(of: map.value)),
                ])
            }
            let name = String(reflecting: type).split(separator: ".").dropFirst()
                .joined(separator: "")
            if self.begun.insert(name).inserted { self.definitions[name] = self.describe(type) }
            return .object([.init("$ref", .string("#/components/schemas/\(name)"))])
        }

        private func describe(_ type: any Decodable.Type) -> JSON {
            if let words = type as? any (CaseIterable & RawRepresentable).Type {
                return .object([
                    .init("type", .string("string")),
                    .init("enum", .array(JSONSchema.words(words).map { .string($0) })),
                ])
            }
            let watcher = Watcher(book: self)
            // Whether it likes an empty document does not matter.
            _ = try? type.init(from: watcher)
            return watcher.schema
        }

        private static func simple(_ type: any Decodable.Type) -> JSON? {
            func schema(_ name: String, _ format: String? = nil) -> JSON {
                .object(
                    [.init("type", .string(name))]
                        + (format.map { [.init("format", .string($0))] } ?? []))
            }
            return switch type {
            case is String.Type: schema("string")
            case is Bool.Type: schema("boolean")
            case is Double.Type, is Float.Type: schema("number", "double")
            case is Int32.Type, is UInt32.Type, is UInt16.Type, is UInt8.Type:
                schema("integer", "int64")
            case is any FixedWidthInteger.Type: schema("integer", "int64")
            default: type is JSON.Type ? .object([]) : nil
            }
        }
    }

    /// Hands an initialiser nothing, and writes down what it asks for.
    fileprivate final class Watcher: Decoder {
        let book: Book
        private var fields: [JSON.Field] = []
        private var required: [JSON] = []
        private var only: JSON?

        var codingPath: [any CodingKey] { [] }
        var userInfo: [CodingUserInfoKey: Any] { [:] }

        init(book: Book) { self.book = book }

        var schema: JSON {
            if let only, self.fields.isEmpty { return only }
            return .object(
                [.init("type", .string("object")), .init("properties", .object(self.fields))]
                    + (self.required.isEmpty ? [] : [.init("required", .array(self.required))]))
        }

        func note(_ name: String, _ type: any Decodable.Type, isRequired: Bool) {
            guard !self.fields.contains(where: { $0.name == name }) else { return }
            self.fields.append(.init(name, self.book.schema(of: type)))
            if isRequired { self.required.append(.string(name)) }
        }

        func container<Key: CodingKey>(
            keyedBy type: Key.Type
        ) throws -> KeyedDecodingContainer<Key> { KeyedDecodingContainer(Fields(watcher: self)) }

        func unkeyedContainer() throws -> any UnkeyedDecodingContainer { throw Nothing() }

        func singleValueContainer() throws -> any SingleValueDecodingContainer {
            Value(watcher: self)
        }

        func single(_ type: any Decodable.Type) { self.only = self.book.schema(of: type) }
    }

    fileprivate struct Nothing: Error {}

    /// Something of a type, for an initialiser to go on with.
    fileprivate static func nothing<Value: Decodable>(
        of type: Value.Type, _ book: Book
    ) throws -> Value {
        let candidates: [Any] = [
            "", false, 0.0, Float(0), 0, Int64(0), Int32(0), Int16(0), Int8(0), UInt(0), UInt64(0),
            UInt32(0), UInt16(0), UInt8(0), JSON.null,
        ]
        for case let value as Value in candidates { return value }
        if let words = type as? any CaseIterable.Type, let first = Self.first(words) as? Value {
            return first
        }
        if let list = type as? any SchemaList.Type, let empty = list.schemaEmpty as? Value {
            return empty
        }
        if let map = type as? any SchemaMap.Type, let empty = map.schemaEmpty as? Value {
            return empty
        }
        return try Value(from: Watcher(book: Book()))
    }

    private static func words<Words: CaseIterable & RawRepresentable>(
        _ type: Words.Type
    ) -> [String] { type.allCases.compactMap { $0.rawValue as? String } }

    private static func first<Words: CaseIterable>(_ type: Words.Type) -> Any? {
        type.allCases.first
    }

    private struct Fields<Key: CodingKey>: KeyedDecodingContainerProtocol {
        let watcher: Watcher
        var codingPath: [any CodingKey] { [] }
        var allKeys: [Key] { [] }

        func contains(_ key: Key) -> Bool { false }
        func decodeNil(forKey key: Key) throws -> Bool { true }
        func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
            self.watcher.note(key.stringValue, type, isRequired: true)
            return try JSONSchema.nothing(of: type, self.watcher.book)
        }
        func decodeIfPresent<Value: Decodable>(
            _ type: Value.Type, forKey key: Key
        ) throws -> Value? {
            self.watcher.note(key.stringValue, type, isRequired: false)
            return nil
        }
        func nestedContainer<Nested: CodingKey>(
            keyedBy type: Nested.Type, forKey key: Key
        ) throws -> KeyedDecodingContainer<Nested> { throw Nothing() }
        func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
            throw Nothing()
        }
        func superDecoder() throws -> any Decoder { throw Nothing() }
        func superDecoder(forKey key: Key) throws -> any Decoder { throw Nothing() }
    }

    private struct Value: SingleValueDecodingContainer {
        let watcher: Watcher
        var codingPath: [any CodingKey] { [] }

        func decodeNil() -> Bool { false }
        func decode<Content: Decodable>(_ type: Content.Type) throws -> Content {
            self.watcher.single(type)
            return try JSONSchema.nothing(of: type, self.watcher.book)
        }
    }
}

/// Lists and mappings say what they hold.
private protocol SchemaList {
    static var element: any Decodable.Type { get }
    static var schemaEmpty: Self { get }
}

extension Array: SchemaList where Element: Decodable {
    static var element: any Decodable.Type { Element.self }
    static var schemaEmpty: Self { [] }
}

extension Set: SchemaList where Element: Decodable {
    static var element: any Decodable.Type { Element.self }
    static var schemaEmpty: Self { [] }
}

private protocol SchemaMap {
    static var value: any Decodable.Type { get }
    static var schemaEmpty: Self { get }
}

extension Dictionary: SchemaMap where Key == String, Value: Decodable {
    static var value: any Decodable.Type { Value.self }
    static var schemaEmpty: Self { [:] }
}
