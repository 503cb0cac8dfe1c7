import Foundation

/// Converts the unwrapped `--help` output of an ArgumentParser command to Markdown.
///
/// `units/documents` generates the man pages from the result.
struct HelpPage {
    private static let descriptionColumn = 26
    private static let order = [
        "Overview", "Usage", "Description", "Commands", "Arguments", "Options", "Exit status",
        "Examples",
    ]

    private let command: String
    private var sections: [(title: String, lines: [String])] = []

    init(_ words: [String], _ help: String) {
        self.command = words.joined(separator: " ")
        for line in help.components(separatedBy: "\n") where !line.hasPrefix("  See 'holdfast") {
            if line.first?.isUppercase == true,
                let match = line.wholeMatch(of: /([A-Z][A-Z ]+):(?: (.*))?/),
                match.2 == nil || ["OVERVIEW", "USAGE"].contains(match.1)
            {
                let title = match.1.prefix(1) + match.1.dropFirst().lowercased()
                self.sections.append((String(title), match.2.map { [String($0)] } ?? []))
                if title == "Overview" { self.sections.append(("Description", [])) }
            } else {
                self.sections[self.sections.count - 1].lines.append(line)
            }
        }
    }

    var markdown: [String] {
        func rank(_ title: String) -> Int {
            Self.order.firstIndex(of: title)
                ?? (title.hasSuffix("ommands") ? 3 : title.hasSuffix("options") ? 5 : 2)
        }
        var result = ["## \(self.command)", ""]
        for (title, lines) in self.sections.sorted(by: { rank($0.title) < rank($1.title) }) {
            var text = lines.joined(separator: "\n").trimmingCharacters(in: .newlines)
            if title == "Options", self.command.contains(" ") { text = Self.ownOptions(in: text) }
            guard !text.isEmpty else { continue }
            if title != "Overview" { result += ["### \(title)", ""] }
            switch Self.order[rank(title)] {
            case "Usage": result += Self.code(Self.wrapUsage(text), indent: 0)
            case "Exit status": result += Self.code(text, indent: 2)
            case "Examples": result += Self.code(text, indent: 2, language: "sh")
            case "Commands": result += self.list(text, isLinked: true)
            case "Arguments", "Options": result += self.list(text, isLinked: false)
            default: result += text.components(separatedBy: "\n\n").flatMap(Self.paragraph)
            }
        }
        return result
    }

    /// Removes the options that every subcommand has, which the page explains once.
    private static func ownOptions(in text: String) -> String {
        let common = /\s*(--socket <path>\s+The path of the agent's|--version |-h, --help )/
        return text.split(separator: /\n(?=  \S)/).filter { !$0.starts(with: common) }
            .joined(separator: "\n")
    }

    private func list(_ text: String, isLinked: Bool) -> [String] {
        text.split(separator: /\n(?=  \S)/).flatMap { entry in
            // The description of a long label starts on the next line.
            let lines = entry.split(separator: "\n")
            let isLong =
                lines.count > 1 && lines[1].prefix { $0 == " " }.count == Self.descriptionColumn
            let head = isLong ? lines[0] : lines[0].prefix(Self.descriptionColumn)
            let label = head.trimmingCharacters(in: .whitespaces)
            let anchor = "\(self.command) \(label.prefix { $0 != "," && $0 != " " })"
                .replacing(" ", with: "-")
            let term = isLinked ? "[`\(label)`](#\(anchor))" : "`\(label)`"
            return Self.wrap("- \(term):", entry.dropFirst(head.count), indent: "  ")
        } + [""]
    }

    /// Breaks long usage lines before an option, so that they fit into a man page.
    private static func wrapUsage(_ text: String) -> String {
        text.components(separatedBy: "\n").map { line in
            let parts = line.trimmingCharacters(in: .whitespaces).components(separatedBy: " [")
            var lines = [parts[0]]
            for part in parts.dropFirst() {
                if lines[lines.count - 1].count + part.count > 70 { lines.append("   ") }
                lines[lines.count - 1] += " [" + part
            }
            return lines.joined(separator: "\n")
        }.joined(separator: "\n")
    }

    private static func paragraph(_ text: String) -> [String] {
        text.contains("\n") || text.hasPrefix(" ")
            ? Self.code(text, indent: 0) : Self.wrap("", text[...], indent: "") + [""]
    }

    private static func code(_ text: String, indent: Int, language: String = "text") -> [String] {
        let margin = String(repeating: " ", count: indent)
        return ["```\(language)"]
            + text.components(separatedBy: "\n").map { String($0.trimmingPrefix(margin)) }
            + ["```", ""]
    }

    /// Wraps prose at 100 columns, with quoted text as code and other markup escaped.
    private static func wrap(_ start: String, _ text: Substring, indent: String) -> [String] {
        let marked = String(text).replacing(/(^|[\s(])'([^']+)'|[*<\[\\`$]/) { match in
            match.2.map { "\(match.1 ?? "")`\($0)`" } ?? "\\\(match.0)"
        }
        var lines = [start]
        for word in marked.split(whereSeparator: \.isWhitespace) {
            let last = lines.removeLast()
            // A line that starts with a sign or a number could become a list item or a heading.
            let canBreak = !word.allSatisfy { $0.isNumber || "-+#>.)".contains($0) }
            lines +=
                last.isEmpty
                ? [String(word)]
                : last.count + word.count < 100 || !canBreak
                    ? ["\(last) \(word)"] : [last, indent + word]
        }
        return lines
    }
}
