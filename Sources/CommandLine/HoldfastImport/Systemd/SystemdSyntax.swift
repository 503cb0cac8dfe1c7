/// The notations of values in systemd units.
///
/// Source: systemd.syntax(7) and systemd.time(7), version 252.
enum SystemdSyntax {
    private static let escapes: [UInt8: UInt8] = Dictionary(
        uniqueKeysWithValues: zip("abfnrtvs\\\"'".utf8, "\u{7}\u{8}\u{C}\n\r\t\u{B} \\\"'".utf8))
    private static let timeUnits: [(names: String, seconds: Double)] = [
        ("usec us µs", 1e-6), ("msec ms", 1e-3), ("seconds second sec s", 1),
        ("minutes minute min m", 60), ("hours hour hr h", 3600), ("days day d", 86_400),
        ("weeks week w", 604_800), ("months month M", 2_629_800), ("years year y", 31_557_600),
    ]

    /// Splits text into words, and removes their quotes and C escapes.
    ///
    /// - Returns: The words, each with whether it is a `;` that separates two commands.
    static func words(_ text: String) throws(UnconvertibleValue) -> [(
        text: String, isSeparator: Bool
    )] {
        var words: [(text: String, isSeparator: Bool)] = []
        var rest = Array(text.utf8).drop(while: \.isBlank)
        while !rest.isEmpty {
            let start = rest
            var (word, quote) = ([UInt8](), UInt8?.none)
            while let byte = rest.first, quote != nil || !byte.isBlank {
                rest.removeFirst()
                if byte == UInt8(ascii: "\\") {
                    word += Self.unescape(&rest)
                } else if byte == quote || (quote == nil && "\"'".utf8.contains(byte)) {
                    quote = quote == nil ? byte : nil
                } else {
                    word.append(byte)
                }
            }
            guard quote == nil else { throw UnconvertibleValue("A quote is not closed. Close it.") }
            let raw = String(utf8: start[..<rest.startIndex])
            words.append((raw == "\\;" ? ";" : String(utf8: word), raw == ";"))
            rest = rest.drop(while: \.isBlank)
        }
        return words
    }

    /// Consumes the escape after a backslash, and returns its bytes.
    ///
    /// An unknown escape keeps its backslash.
    private static func unescape(_ rest: inout ArraySlice<UInt8>) -> [UInt8] {
        guard let letter = rest.first else { return [0x5C] }
        let (skip, length, radix) =
            switch letter {
            case UInt8(ascii: "x"): (1, 2, 16)
            case UInt8(ascii: "u"): (1, 4, 16)
            case UInt8(ascii: "U"): (1, 8, 16)
            default: (0, 3, 8)
            }
        let digits = rest.dropFirst(skip).prefix(length)
        if digits.count == length, digits.allSatisfy(\.isWordByte),
            let value = UInt32(String(utf8: digits), radix: radix), value > 0,
            let bytes = length > 3
                ? Unicode.Scalar(value).map({ Array(String($0).utf8) })
                : UInt8(exactly: value).map({ [$0] })
        {
            rest = rest.dropFirst(skip + length)
            return bytes
        }
        rest.removeFirst()
        return Self.escapes[letter].map { [$0] } ?? [0x5C, letter]
    }

    static func boolean(_ text: String) -> Bool? {
        let word = text.lowercased()
        if ["1", "yes", "y", "true", "t", "on"].contains(word) { return true }
        return ["0", "no", "n", "false", "f", "off"].contains(word) ? false : nil
    }

    /// Parses a time span such as `1min 30s`, and returns `nil` for `infinity`.
    static func duration(_ text: String) throws(UnconvertibleValue) -> Duration? {
        guard text != "infinity" else { return nil }
        var (rest, seconds) = (text.utf8[...], 0.0)
        while !rest.isEmpty {
            let number = rest.prefix { $0.isDigit || $0 == 0x2E }
            rest = rest.dropFirst(number.count).drop(while: \.isBlank)
            let name = String(utf8: rest.prefix { !$0.isDigit && !$0.isBlank })
            rest = rest.dropFirst(name.utf8.count).drop(while: \.isBlank)
            guard let count = Double(String(utf8: number)),
                let unit = Self.timeUnits.first(where: {
                    $0.names.words.contains(name.isEmpty ? "s" : name)
                })
            else { throw UnconvertibleValue("This is not a time span. Correct it.") }
            seconds += count * unit.seconds
        }
        return .milliseconds(Int64((min(seconds, 1e10) * 1000).rounded()))
    }

    /// Converts a size such as `1.5G`, or `infinity`, to the notation of a jobs file.
    static func size(_ text: String) throws(UnconvertibleValue) -> String {
        guard text != "infinity" else { return "unlimited" }
        let number = String(utf8: text.utf8.prefix { $0.isDigit || $0 == 0x2E })
        let unit = text.after(number)?.trimmed ?? ""
        if UInt64(number) != nil, ["", "K", "M", "G"].contains(unit) { return number + unit }
        guard let count = Double(number),
            let power = ["B", "K", "M", "G", "T"].firstIndex(of: unit),
            let bytes = UInt64(exactly: (count * Double(1 << (10 * power))).rounded(.down))
        else {
            throw UnconvertibleValue(
                "Holdfast needs an absolute amount. Set it in the job by hand.")
        }
        return bytes.isMultiple(of: 1 << 20) ? "\(bytes >> 20)M" : "\(bytes)"
    }
}
