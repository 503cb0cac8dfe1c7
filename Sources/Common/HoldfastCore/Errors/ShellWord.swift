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
        let escapes = text.unicodeScalars.enumerated().map { index, scalar in
            // printf would take a leading dash for an option.
            let isKept =
                scalar == " "
                || Self.isPlain(scalar) && scalar != "%" && (scalar != "-" || index > 0)
            return isKept
                ? String(scalar)
                : scalar.utf8.map { "\\" + String(0o1000 + Int($0), radix: 8).dropFirst() }.joined()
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
