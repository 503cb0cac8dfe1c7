internal import HoldfastJSON

/// Rewrites the few parts of valid JSON that libyaml rejects or reads differently.
enum JSONAsYAML {
    private static let backslash = UInt8(ascii: "\\")

    /// Returns JSON with YAML's escapes for surrogate pairs, controls and line separators, and other text as it is.
    static func escaping(_ text: [UInt8]) -> [UInt8] {
        guard text.first(where: { $0 > 0x20 }) == UInt8(ascii: "{"),
            text.contains(where: { $0 == Self.backslash || $0 >= 0x7F }),
            (try? JSON(parsing: text)) != nil
        else { return text }
        var (result, rest) = ([UInt8](), String(decoding: text, as: UTF8.self).unicodeScalars[...])
        func escape(_ value: UInt32) {
            let digits = String(value, radix: 16)
            result += ("\\U" + String(repeating: "0", count: 8 - digits.count) + digits).utf8
        }
        while let scalar = rest.first {
            if let high = Self.unit(at: rest, in: 0xD800...0xDBFF),
                let low = Self.unit(at: rest.dropFirst(6), in: 0xDC00...0xDFFF)
            {
                escape(0x10000 + (high - 0xD800) << 10 + (low - 0xDC00))
                rest = rest.dropFirst(12)
                continue
            }
            let count = scalar == "\\" ? 2 : 1
            switch scalar.value {
            case 0x7F...0x9F, 0x2028, 0x2029, 0xFFFE, 0xFFFF: escape(scalar.value)
            default: for kept in rest.prefix(count) { result += kept.utf8 }
            }
            rest = rest.dropFirst(count)
        }
        return result
    }

    /// Returns the value of a leading `\uXXXX`, if it is in `range`.
    private static func unit(at text: Substring.UnicodeScalarView, in range: ClosedRange<UInt32>)
        -> UInt32?
    {
        guard text.starts(with: "\\u".unicodeScalars) else { return nil }
        return UInt32(String(text.dropFirst(2).prefix(4)), radix: 16).flatMap {
            range.contains($0) ? $0 : nil
        }
    }
}
