extension String {
    /// Splits the string at an ASCII character.
    ///
    /// It compares bytes, as the kernel does, so a combining mark cannot hide a separator.
    package func fields(separatedBy separator: Unicode.Scalar, keepingEmpty: Bool = false)
        -> [String]
    {
        var fields: [String] = []
        var field: [UInt8] = []
        for byte in self.utf8 {
            if byte != UInt8(ascii: separator) {
                field.append(byte)
            } else if keepingEmpty || !field.isEmpty {
                fields.append(String(decoding: field, as: UTF8.self))
                field.removeAll(keepingCapacity: true)
            }
        }
        if keepingEmpty || !field.isEmpty { fields.append(String(decoding: field, as: UTF8.self)) }
        return fields
    }

    /// Returns the rest of the string if its bytes start with `prefix`.
    package func suffix(after prefix: String) -> String? {
        guard self.utf8.starts(with: prefix.utf8) else { return nil }
        return String(decoding: Array(self.utf8.dropFirst(prefix.utf8.count)), as: UTF8.self)
    }
}
