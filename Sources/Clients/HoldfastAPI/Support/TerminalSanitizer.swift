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

    /// Returns `text` as a single shell word for display, quoted only if necessary.
    ///
    /// A command in a hint uses `ShellWord` instead, which is harder to read and to paste wrongly.
    package static func shellQuote(_ text: String) -> String {
        if ShellWord.isPlain(text) { return text }
        if text.unicodeScalars.contains(where: Self.isControl) { return ShellWord.encode(text) }
        return Self.singleQuoted(text)
    }

    /// Returns a command for display, in which a script keeps its lines.
    package static func commandText(_ words: [String]) -> String {
        words.map { ShellWord.isPlain($0) ? $0 : Self.sanitizeMultiline(Self.singleQuoted($0)) }
            .joined(separator: " ")
    }

    private static func singleQuoted(_ text: String) -> String {
        var quoted = "'"
        for scalar in text.unicodeScalars {
            // In fish, a backslash is an escape character even inside single quotes.
            quoted += scalar == "'" || scalar == "\\" ? "'\\\(scalar)'" : String(scalar)
        }
        return quoted + "'"
    }

    private static func isControl(_ scalar: Unicode.Scalar) -> Bool { scalar.isTerminalControl }
}
