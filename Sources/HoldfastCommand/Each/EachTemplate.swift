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

    private static let shells: Set<Substring> = ["sh", "ash", "bash", "dash", "ksh", "zsh"]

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
                .filter { Self.shells.contains(words[$0].split(separator: "/").last ?? "") }
                .compactMap { start in
                    InvokedCommand.scriptIndex(in: Array(words[start...])).map { $0 + start }
                }
                .first { Placeholder(rawValue: words[$0]) == nil }
        }
        // With `sh -c {}`, each line is meant to be a script.
        self.scriptIndex = script.flatMap { words[$0] == Placeholder.line.rawValue ? nil : $0 }
    }

    /// Whether a line would become part of a script that cannot take it as data.
    ///
    /// That is a script inside a script, arithmetic, or a script that shares its word with an option.
    var executesLine: Bool {
        guard let index = self.scriptIndex else { return false }
        let marker = "holdfast_line"
        let command = self.command(for: "\(marker)/\(marker)", number: 1)
        let isInArithmetic = command[index].split(separator: "((", omittingEmptySubsequences: false)
            .dropFirst().contains { $0.split(separator: "))").first?.contains(marker) == true }
        return isInArithmetic || command[index].hasPrefix("-") && command[index].contains(marker)
            || InvokedCommand.all(in: ["sh", "-c", command[index]]).contains {
                $0.depth > 1 && $0.words.contains { $0.contains(marker) }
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
                    script.scan(byte)
                    result.append(rest.removeFirst())
                    continue
                }
                hasPlaceholder = true
                rest = rest.dropFirst(placeholder.rawValue.utf8.count)
                let value = placeholder.value(Bytes(line.utf8), number, slot)
                result += index == self.scriptIndex ? script.reference(to: value) : value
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
        /// The quotes and parentheses that are open.
        private var nesting: [Unicode.Scalar] = []
        private var previous: Unicode.Scalar = " "

        mutating func scan(_ byte: UInt8) {
            let (next, open) = (Unicode.Scalar(byte), self.nesting.last)
            let isEscaped = self.previous == "\\" && open != "'"
            defer { self.previous = isEscaped ? " " : next }
            guard !isEscaped else { return }
            switch (open, next) {
            case ("'", "'"), ("\"", "\""), ("`", "`"), ("(", ")"): self.nesting.removeLast()
            case ("'", _), ("\"", "'"): break
            case ("\"", "(") where self.previous != "$": break
            case (_, "'"), (_, "\""), (_, "`"), (_, "("): self.nesting.append(next)
            default: break
            }
        }

        mutating func reference(to value: Bytes) -> Bytes {
            self.previous = " "
            guard value.isEmpty || !value.allSatisfy(Self.isPlain) else { return value }
            self.count += 1
            let (name, quote) = ("holdfast_\(self.count)", UInt8(ascii: "'"))
            self.assignments += "\(name)='".utf8
            self.assignments += value.flatMap { $0 == quote ? Array(#"'\''"#.utf8) : [$0] }
            self.assignments += "'; ".utf8
            let text =
                switch self.nesting.last {
                case "'": "'\"${\(name)}\"'"
                case "\"": "${\(name)}"
                default: "\"${\(name)}\""
                }
            return Bytes(text.utf8)
        }

        private static func isPlain(_ byte: UInt8) -> Bool {
            switch Unicode.Scalar(byte) {
            case "a"..."z", "A"..."Z", "0"..."9", ".", "/", "_", "-": true
            default: false
            }
        }
    }
}
