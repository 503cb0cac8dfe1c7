internal import HoldfastShell

/// The command of `holdfast each`, in which placeholders are replaced by parts of an input line.
///
/// It works on bytes, so that a combining character in a line cannot hide a separator.
struct EachTemplate {
    private typealias Bytes = ArraySlice<UInt8>

    private enum Placeholder: String, CaseIterable {
        case line = "{}"
        case withoutExtension = "{.}"
        case name = "{/}"
        case directory = "{//}"
        case nameWithoutExtension = "{/.}"
        case number = "{#}"
        case slot = "{%}"

        static func at(_ text: Bytes) -> Placeholder? {
            Self.allCases.first { text.starts(with: $0.rawValue.utf8) }
        }

        func value(_ line: Bytes, _ number: Int, _ slot: Int) -> Bytes {
            let slash = line.lastIndex(of: UInt8(ascii: "/"))
            let name = line[(slash.map { $0 + 1 } ?? line.startIndex)...]
            // The leading dot of a hidden file does not start an extension.
            let dot = name.dropFirst().lastIndex(of: UInt8(ascii: ".")) ?? line.endIndex
            return switch self {
            case .line: line
            case .withoutExtension: line[..<dot]
            case .name: name
            case .directory: slash.map { line[..<max($0, line.startIndex + 1)] } ?? Bytes(".".utf8)
            case .nameWithoutExtension: name[..<dot]
            case .number: Bytes(String(number).utf8)
            case .slot: Bytes(String(slot).utf8)
            }
        }
    }

    /// The commands and test operators that evaluate their arguments.
    private static let evaluators: Set = ["trap", "let", "alias", "declare", "typeset"]
    private static let comparisons: Set = ["-eq", "-ne", "-lt", "-le", "-gt", "-ge", "-v"]

    private let words: [String]
    /// The index of the word that a shell reads as a script, as in `sh -c SCRIPT`.
    private let scriptIndex: Int?

    init(_ words: [String]) {
        self.words = words
        var script = InvokedCommand.scriptIndex(in: words)
        if script == nil {
            // An unknown program, such as `docker exec`, may run a shell among its arguments. A
            // placeholder by itself is more likely a file, as in `grep bash -c {/}`.
            script = words.indices.dropFirst().lazy
                .compactMap { start in
                    InvokedCommand.scriptIndex(in: Array(words[start...])).map { $0 + start }
                }
                .first { words[$0 - 1].hasPrefix("-") && Placeholder(rawValue: words[$0]) == nil }
        }
        // With `sh -c {}`, each line is meant to be a script.
        self.scriptIndex = script.flatMap { words[$0] == Placeholder.line.rawValue ? nil : $0 }
    }

    /// Whether a line would become part of a script that cannot take it as data.
    ///
    /// That is a script inside a script, arithmetic, a here-document, or a script that shares its
    /// word with an option.
    var executesLine: Bool {
        guard let index = self.scriptIndex else { return false }
        let marker = "holdfast_line"
        let script = self.command(for: "\(marker)/\(marker)", number: 1)[index]
        let parts = script.split(separator: marker, omittingEmptySubsequences: false)
        let isMisplaced = parts.dropLast().contains {
            ShellVariableReference.text(for: marker, after: String(script[..<$0.endIndex])) == nil
        }
        let commands = InvokedCommand.all(in: ["sh", "-c", script]).filter { $0.depth > 0 }
        // The tokenizer splits a condition at `&&`.
        let hasCondition = commands.contains { $0.name == "[[" }
        return isMisplaced || script.hasPrefix("-") && parts.count > 1
            || commands.contains { command in
                let words = command.words
                guard words.contains(where: { $0.contains(marker) }) else { return false }
                return command.depth > 1 || Self.evaluators.contains(command.name)
                    || hasCondition && words.contains(where: Self.comparisons.contains)
                    || Self(words).scriptIndex.map { words[$0].contains(marker) } == true
            }
    }

    /// GNU parallel's placeholder for the first column, if the command has it and no other.
    var columnPlaceholder: String? {
        let hasPlaceholder = self.command(for: "", number: 1).count == self.words.count
        return ["{1}", "{1.}", "{1/}", "{1//}", "{1/.}"].first { column in
            !hasPlaceholder && self.words.contains { $0.utf8.firstRange(of: column.utf8) != nil }
        }
    }

    /// Returns the command for a line, whose `number` and `slot` count from 1.
    ///
    /// If the command has no placeholder, the line is appended as the last argument.
    func command(for line: String, number: Int, slot: Int = 1) -> [String] {
        var hasPlaceholder = false
        let words = self.words.enumerated().map { index, word in
            var (rest, result, script) = (Bytes(word.utf8), [UInt8](), ShellScript())
            while let byte = rest.first {
                if byte == UInt8(ascii: "{"),
                    let inner = Placeholder.at(rest.dropFirst())?.rawValue.utf8,
                    rest.dropFirst(inner.count + 1).first == UInt8(ascii: "}")
                {
                    result += inner
                    rest = rest.dropFirst(inner.count + 2)
                    continue
                }
                guard let placeholder = Placeholder.at(rest) else {
                    result.append(rest.removeFirst())
                    continue
                }
                hasPlaceholder = true
                rest = rest.dropFirst(placeholder.rawValue.utf8.count)
                let value = placeholder.value(Bytes(line.utf8), number, slot)
                result +=
                    index == self.scriptIndex ? script.reference(to: value, after: result) : value
            }
            return String(decoding: script.assignments + result, as: UTF8.self)
        }
        return hasPlaceholder ? words : words + [line]
    }

    /// Inserts values into a shell script as data.
    ///
    /// A value with special characters is assigned to a variable at the start of the script, where
    /// the quoting is certain. If the scan misjudges the quotes around a placeholder, the value may
    /// be split into words, but it is not executed.
    private struct ShellScript {
        private(set) var assignments: [UInt8] = []
        private var count = 0

        mutating func reference(to value: Bytes, after script: [UInt8]) -> Bytes {
            guard value.isEmpty || !value.allSatisfy(Self.isPlain) else { return value }
            self.count += 1
            let (name, quote) = ("holdfast_\(self.count)", UInt8(ascii: "'"))
            self.assignments += "\(name)='".utf8
            self.assignments += value.flatMap { $0 == quote ? Array(#"'\''"#.utf8) : [$0] }
            self.assignments += "'; ".utf8
            let text = ShellVariableReference.text(
                for: name, after: String(decoding: script, as: UTF8.self))
            return Bytes((text ?? "${\(name)}").utf8)
        }

        private static func isPlain(_ byte: UInt8) -> Bool {
            switch Unicode.Scalar(byte) {
            case "a"..."z", "A"..."Z", "0"..."9", ".", "/", "_", "-": true
            default: false
            }
        }
    }
}
