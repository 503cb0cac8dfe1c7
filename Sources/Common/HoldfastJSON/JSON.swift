/// A JSON value (RFC 8259).
///
/// Numbers are stored as text until they are decoded as a specific type, because a `Double` cannot
/// represent every 64-bit fencing token.
package enum JSON: Hashable, Sendable {
    /// A name-value pair of a JSON object.
    package struct Field: Hashable, Sendable {
        package var name: String
        package var value: JSON

        package init(_ name: String, _ value: JSON) {
            self.name = name
            self.value = value
        }
    }

    case null
    case bool(Bool)
    case number(String)
    case string(String)
    case array([JSON])
    /// A JSON object.
    ///
    /// Its field names are unique, even after Unicode normalization.
    case object([Field])
}

extension JSON {
    /// Returns a JSON object with its fields sorted by name.
    ///
    /// Fields whose value is `nil` are omitted.
    package static func object(omittingNil fields: [String: JSON?]) -> JSON {
        let present = fields.compactMap { name, value in value.map { Field(name, $0) } }
        return .object(present.sorted { $0.name < $1.name })
    }

    package static func integer(_ value: some BinaryInteger) -> JSON { .number(String(value)) }

    /// Returns the value of a field, or `nil` if this is not an object or has no such field.
    package subscript(name: String) -> JSON? {
        guard case .object(let fields) = self else { return nil }
        return fields.first { $0.name == name }?.value
    }
}

extension JSON {
    /// Parses UTF-8 encoded JSON text.
    ///
    /// - Throws: `JSONError` with the location of the first error if the text is not valid JSON.
    package init(parsing bytes: [UInt8]) throws(JSONError) {
        self = try JSONParser.parse(bytes)
    }
}
