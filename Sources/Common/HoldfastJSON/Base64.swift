/// Base64 encoding and strict decoding, as specified in RFC 4648, section 4.
package enum Base64 {
    private static let alphabet = Array(
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".utf8)
    /// The value of each byte as a digit, or `nil` if it is not in the alphabet.
    private static let digitValues = (0...UInt8.max).map { Self.alphabet.firstIndex(of: $0) }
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
        let (digits, values) = (Array(text.utf8), Self.digitValues)
        var bytes = [UInt8](repeating: 0, count: digits.count / 4 * 3)
        for group in 0..<digits.count / 4 {
            var bits = 0
            for offset in 0..<4 {
                bits = bits << 6 | (values[Int(digits[4 * group + offset])] ?? 0)
            }
            for offset in 0..<3 {
                bytes[3 * group + offset] = UInt8(truncatingIfNeeded: bits >> (16 - 8 * offset))
            }
        }
        let size = bytes.count - digits.suffix(2).count { $0 == Self.padding }
        bytes.removeSubrange(max(0, size)...)
        // This rejects other characters, wrong padding and nonzero unused bits.
        return Array(Self.encode(bytes).utf8) == digits ? bytes : nil
    }
}
