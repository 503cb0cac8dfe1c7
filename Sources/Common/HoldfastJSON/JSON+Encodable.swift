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
            var names: Set<String> = []
            for field in fields {
                // An encoder would keep only one of two names that differ in Unicode normalization.
                guard names.insert(field.name).inserted else {
                    throw JSONError(reason: "'\(field.name)' is given twice")
                }
                try container.encode(field.value, forKey: Name(stringValue: field.name))
            }
        }
    }
}
