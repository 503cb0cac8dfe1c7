/// Base64 encoding and strict decoding, as specified in RFC 4648, section 4.
package enum Base64 {
    private static let alphabet = Array(
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".utf8)
    /// The value of each byte as a digit, or `nil` if it is not in the alphabet.
    private static let digitValues = (0...UInt8.max).map { Self.alphabet.firstIndex(of: $0) }
    private static let padding = UInt8(ascii: "=")

    /// Returns the padded Base64 encoding of `bytes`.
    package static func encode(_ bytes: [UInt8]) -> String {
        let alphabet = Self.alphabet
        var text = [UInt8](repeating: Self.padding, count: (bytes.count + 2) / 3 * 4)
        var (bits, bitCount, index) = (0, 0, 0)
        for byte in bytes {
            (bits, bitCount) = (bits << 8 | Int(byte), bitCount + 8)
            while bitCount >= 6 {
                bitCount -= 6
                text[index] = alphabet[bits &>> bitCount & 63]
                index += 1
            }
        }
        if bitCount > 0 { text[index] = alphabet[bits &<< (6 - bitCount) & 63] }
        return String(decoding: text, as: UTF8.self)
    }

    /// Decodes padded Base64 text, or returns `nil` if the text is not a canonical encoding.
    package static func decode(_ text: String) -> [UInt8]? {
        let digitValues = Self.digitValues
        var bytes: [UInt8] = []
        bytes.reserveCapacity(text.utf8.count / 4 * 3)
        var (bits, bitCount) = (0, 0)
        for digit in text.utf8 where digit != Self.padding {
            guard let value = digitValues[Int(digit)] else { return nil }
            (bits, bitCount) = (bits << 6 | value, bitCount + 6)
            guard bitCount >= 8 else { continue }
            bitCount -= 8
            bytes.append(UInt8(truncatingIfNeeded: bits &>> bitCount))
        }
        // This rejects wrong padding and nonzero unused bits.
        return Self.encode(bytes) == text ? bytes : nil
    }
}
