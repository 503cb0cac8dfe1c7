/// The text of a file that a person has saved.
///
/// It is always read as UTF-8. A byte order mark is dropped, and every line end becomes LF.
package struct UserText: Hashable, Sendable {
    /// The first place at which the bytes are not UTF-8 text.
    package struct Problem: Hashable, Sendable {
        package enum Kind: Hashable, Sendable {
            case utf16, nul, invalidUTF8
        }

        package var kind: Kind
        /// The line and the character in it, counted from 1.
        package var line = 1
        package var column = 1

        /// The cause and the remedy, which quote no content.
        package var message: String {
            switch self.kind {
            case .utf16: "the text is UTF-16; save it as UTF-8"
            case .nul: "the text has a NUL byte, as in UTF-16 or a binary file; save it as UTF-8"
            case .invalidUTF8: "invalid UTF-8; save the text as UTF-8"
            }
        }
    }

    /// The text, with U+FFFD in place of invalid bytes.
    package let text: String
    package let problem: Problem?

    package init(_ input: [UInt8]) {
        let bytes = Self.normalized(input)
        self.text = String(decoding: bytes, as: UTF8.self)
        let isUTF16 = input.starts(with: [0xFF, 0xFE]) || input.starts(with: [0xFE, 0xFF])
        self.problem = isUTF16 ? Problem(kind: .utf16) : Self.problem(in: self.text, from: bytes)
    }

    /// The text up to the first line end.
    package var firstLine: String {
        String(decoding: self.text.utf8.prefix { $0 != 0x0A }, as: UTF8.self)
    }

    private static func normalized(_ input: [UInt8]) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(input.count)
        var previous: UInt8 = 0
        for byte in input.dropFirst(input.starts(with: [0xEF, 0xBB, 0xBF]) ? 3 : 0) {
            if byte != 0x0A || previous != 0x0D { bytes.append(byte == 0x0D ? 0x0A : byte) }
            previous = byte
        }
        return bytes
    }

    private static func problem(in text: String, from bytes: [UInt8]) -> Problem? {
        var (line, column, offset) = (1, 1, 0)
        for scalar in text.unicodeScalars {
            if scalar == "\0" { return Problem(kind: .nul, line: line, column: column) }
            if scalar == "\u{FFFD}", !bytes[offset...].starts(with: scalar.utf8) {
                return Problem(kind: .invalidUTF8, line: line, column: column)
            }
            (line, column) = scalar == "\n" ? (line + 1, 1) : (line, column + 1)
            offset += UTF8.width(scalar)
        }
        return nil
    }
}
