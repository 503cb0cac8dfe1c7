/// Wraps prose at word boundaries for a terminal.
enum TextWrapping {
    /// Wraps each line of `text` to `width` columns, or returns the text unchanged if `width` is
    /// `nil`.
    ///
    /// Continuation lines align with the last column of a row, or with the text after `error: `,
    /// `hint: ` or `warning: `. Words and commands are never split, so that they can be copied.
    static func wrap(_ text: String, to width: Int?) -> String {
        guard let width else { return text }
        return text.split(separator: "\n", omittingEmptySubsequences: false)
            .map { Self.wrap(line: $0, to: width) }.joined(separator: "\n")
    }

    private static func wrap(line: Substring, to width: Int) -> String {
        let visible = Self.strippingColors(line)
        guard visible.count > width else { return String(line) }
        let indent = Self.indent(of: visible, within: width / 2)
        var (result, column) = ("", 0)
        for (index, unit) in Self.unbreakableRuns(of: line).enumerated() {
            let length = Self.strippingColors(unit[...]).count
            if column > indent, column + 1 + length > width, length > 0 {
                result += "\n" + String(repeating: " ", count: indent)
                column = indent
            } else if index > 0 {
                result += " "
                column += 1
            }
            result += unit
            column += length
        }
        return result
    }

    private static func indent(of line: String, within limit: Int) -> Int {
        let start = Array(line.prefix(limit))
        let gap = start.indices.dropFirst().last { start[$0] == " " && start[$0 - 1] == " " }
        return gap.map { $0 + 1 }
            ?? ["error: ", "hint: ", "warning: "].first { line.hasPrefix($0) }?.count ?? 0
    }

    /// Splits a line into words, but keeps quoted text and a trailing command in one piece.
    private static func unbreakableRuns(of line: Substring) -> [String] {
        var words = line.split(separator: " ", omittingEmptySubsequences: false)[...]
        var units: [String] = []
        while let word = words.first {
            var end = words.startIndex
            let previous = units.last ?? ""
            if word == "holdfast" || word == "ssh", previous.isEmpty || previous.hasSuffix(":") {
                end = words.endIndex - 1
            } else if word.hasPrefix("'"), word.count(where: { $0 == "'" }) == 1 {
                end = words.dropFirst().firstIndex { $0.contains("'") } ?? end
            }
            units.append(words[...end].joined(separator: " "))
            words = words[(end + 1)...]
        }
        return units
    }

    /// Returns the text without its ANSI color sequences.
    private static func strippingColors(_ text: Substring) -> String {
        let parts = text.split(separator: "\u{1B}", omittingEmptySubsequences: false)
        return String(parts[0]) + parts.dropFirst().flatMap { $0.drop { $0 != "m" }.dropFirst() }
    }
}
