/// Base64 encoding and strict decoding, as specified in RFC 4648, section 4.
package enum Base64 {
    private static let alphabet = Array(
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".utf8)
    /// The value of each byte as a digit, or -1 if it is not in the alphabet.
    private static let digitValues = (0...UInt8.max).map { Self.alphabet.firstIndex(of: $0) ?? -1 }
    private static let padding = UInt8(ascii: "=")

    /// Returns the padded Base64 encoding of `bytes`.
    package static func encode(_ bytes: [UInt8]) -> String {
        let (alphabet, groupCount) = (Self.alphabet, (bytes.count + 2) / 3)
        var digits = [UInt8](repeating: 0, count: 4 * groupCount)
        for group in 0..<groupCount {
            var bits = 0
            for offset in 0..<3 {
                let index = 3 * group + offset
                bits = bits << 8 | (index < bytes.count ? Int(bytes[index]) : 0)
            }
            for offset in 0..<4 {
                digits[4 * group + offset] = alphabet[bits >> (18 - 6 * offset) & 63]
            }
        }
        for index in digits.count - (3 * groupCount - bytes.count)..<digits.count {
            digits[index] = Self.padding
        }
        return String(decoding: digits, as: UTF8.self)
    }

    /// Decodes padded Base64 text, or returns `nil` if the text is not a canonical encoding.
    package static func decode(_ text: String) -> [UInt8]? {
        let values = Self.digitValues
        var digits = Array(text.utf8)
        guard digits.count.isMultiple(of: 4) else { return nil }
        let paddingCount = digits.suffix(2).reversed().prefix { $0 == Self.padding }.count
        digits.replaceSubrange(
            (digits.count - paddingCount)...,
            with: repeatElement(Self.alphabet[0], count: paddingCount))
        var bytes = [UInt8](repeating: 0, count: digits.count / 4 * 3)
        for group in 0..<digits.count / 4 {
            var bits = 0
            for offset in 0..<4 { bits = bits &<< 6 | values[Int(digits[4 * group + offset])] }
            guard bits >= 0 else { return nil }
            for offset in 0..<3 {
                bytes[3 * group + offset] = UInt8(truncatingIfNeeded: bits >> (16 - 8 * offset))
            }
        }
        // The unused bits must be zero.
        guard bytes.suffix(paddingCount).allSatisfy({ $0 == 0 }) else { return nil }
        bytes.removeLast(paddingCount)
        return bytes
    }
}
