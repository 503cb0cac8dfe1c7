internal import HoldfastCore
internal import HoldfastJSON

/// Escapes and quotes untrusted text so that it is safe to print to a terminal.
package enum TerminalSanitizer {
    /// Replaces control characters, which a terminal could interpret as commands, with visible
    /// escapes.
    package static func sanitize(_ text: String) -> String {
        Self.escape(text, where: Self.isControl)
    }

    /// Replaces control characters other than line feeds and tabs with visible escapes.
    package static func sanitizeMultiline(_ text: String) -> String {
        Self.escape(text) { Self.isControl($0) && $0 != "\n" && $0 != "\t" }
    }

    private static func escape(_ text: String, where isEscaped: (Unicode.Scalar) -> Bool) -> String
    {
        // Most text is printable ASCII, which is much faster to check by bytes.
        guard !text.allBytesSatisfy({ (0x20..<0x7F).contains($0) }),
            text.unicodeScalars.contains(where: isEscaped)
        else { return text }
        var result = ""
        for scalar in text.unicodeScalars {
            if isEscaped(scalar) {
                result += scalar.escaped(asASCII: true)
            } else {
                result.unicodeScalars.append(scalar)
            }
        }
        return result
    }

    /// Returns `text` as a single shell word, quoted only if necessary.
    package static func shellQuote(_ text: String) -> String {
        // zsh expands a leading `=`, as in `=ls`, to the path of a program.
        if !text.isEmpty, text.utf8.first != UInt8(ascii: "="),
            text.unicodeScalars.allSatisfy(Self.isShellSafe)
        {
            return text
        }
        if text.unicodeScalars.contains(where: Self.isControl) { return Self.ansiCQuote(text) }
        var quoted = "'"
        for scalar in text.unicodeScalars { quoted += scalar == "'" ? "'\\''" : String(scalar) }
        return quoted + "'"
    }

    /// Returns `text` in the ANSI-C quoting that bash and zsh understand, such as `$'\u202e'`.
    private static func ansiCQuote(_ text: String) -> String {
        var quoted = "$'"
        for scalar in text.unicodeScalars {
            if Self.isControl(scalar) {
                let digits = String(scalar.value, radix: 16)
                let width = scalar.value > 0xFFFF ? 8 : 4
                quoted += width == 8 ? "\\U" : "\\u"
                quoted += String(repeating: "0", count: width - digits.count) + digits
            } else {
                if scalar == "'" || scalar == "\\" { quoted += "\\" }
                quoted.unicodeScalars.append(scalar)
            }
        }
        return quoted + "'"
    }

    private static func isControl(_ scalar: Unicode.Scalar) -> Bool { scalar.isTerminalControl }

    private static func isShellSafe(_ scalar: Unicode.Scalar) -> Bool {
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
