/// Writes untrusted text as one word of a command that a person is told to paste.
///
/// The word has the same meaning in sh, bash, zsh and fish. It contains none of the text's shell
/// operators, not even in quotes. It therefore stays harmless if it is copied with the quotes
/// around the command, cut off, wrapped, or escaped for JSON or a log.
package enum ShellWord {
    /// Returns whether every shell reads `text` as one literal word.
    package static func isPlain(_ text: String) -> Bool {
        // zsh expands a leading `=`, as in `=ls`, to the path of a program.
        !text.isEmpty && text.utf8.first != UInt8(ascii: "=")
            && text.unicodeScalars.allSatisfy(Self.isPlain)
    }

    /// Returns `text` unchanged, in double quotes, or as `"$(printf "a\073b")"`.
    package static func encode(_ text: String) -> String {
        if Self.isPlain(text) { return text }
        if text.unicodeScalars.allSatisfy({
            Self.isPlain($0) || " *?#~".unicodeScalars.contains($0)
        }
        ) {
            return "\"\(text)\""
        }
        let escapes = text.utf8.map { byte in
            let scalar = Unicode.Scalar(byte)
            return byte < 0x80 && Self.isPlain(scalar) && !"%/-".unicodeScalars.contains(scalar)
                ? String(scalar) : "\\" + String(0o1000 + Int(byte), radix: 8).dropFirst()
        }
        return "\"$(printf \"\(escapes.joined())\")\""
    }

    private static func isPlain(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.value {
        case 0x30...0x39, 0x41...0x5A, 0x61...0x7A: return true
        case 0...0x7F: return "_@%+=:,./-".unicodeScalars.contains(scalar)
        default: break
        }
        switch scalar.properties.generalCategory {
        case .uppercaseLetter, .lowercaseLetter, .titlecaseLetter, .modifierLetter, .otherLetter,
            .nonspacingMark, .spacingMark, .decimalNumber:
            return true
        default: return false
        }
    }
}

extension DefaultStringInterpolation {
    /// Inserts a value as one word of a command, as in `"holdfast stop \(shell: key)"`.
    package mutating func appendInterpolation(shell value: some CustomStringConvertible) {
        self.appendLiteral(ShellWord.encode(value.description))
    }

    /// Inserts each element as one word of a command.
    package mutating func appendInterpolation(shell words: [String]) {
        self.appendLiteral(words.map(ShellWord.encode).joined(separator: " "))
    }
}
