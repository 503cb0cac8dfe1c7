extension Decoder {
    /// Decodes a case of an enumeration, or returns `fallback` for one that a later version added.
    ///
    /// - Throws: `DecodingError` if the value is not a string.
    func decodeCase<Value: RawRepresentable<String>>(or fallback: Value) throws -> Value {
        Value(rawValue: try self.singleValueContainer().decode(String.self)) ?? fallback
    }
}
