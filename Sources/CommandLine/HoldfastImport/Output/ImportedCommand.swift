/// A command in a jobs file.
enum ImportedCommand {
    case arguments([String])
    /// A command line for `/bin/sh -c`.
    case shell(String)

    /// One argument of a command, or a part of one.
    enum Part: Equatable {
        case text(String)
        /// The value of a variable, which is not split.
        case variable(String)
        /// The value of a variable, split into zero or more arguments.
        case splitVariable(String)
    }

    /// Returns the simplest command that runs `words`, after the shell commands in `setup`.
    init(words: [[Part]], setup: [String] = []) {
        let arguments = words.compactMap(Self.literal)
        if arguments.count == words.count, setup.isEmpty {
            self = .arguments(arguments)
        } else {
            let lines = setup + Self.options(for: words) + ["exec " + Self.shellLine(words)]
            self = .shell(lines.joined(separator: "; "))
        }
    }

    /// Returns the text of a word, or `nil` if it contains a variable.
    static func literal(_ word: [Part]) -> String? {
        let texts = word.compactMap { if case .text(let text) = $0 { text } else { nil } }
        return texts.count == word.count ? texts.joined() : nil
    }

    /// Returns the shell command that keeps split variables from matching file names, if needed.
    static func options(for words: [[Part]]) -> [String] {
        words.joined().contains { if case .splitVariable = $0 { true } else { false } }
            ? ["set -f"] : []
    }

    static func shellLine(_ words: [[Part]]) -> String {
        words.map { word in
            if let text = Self.literal(word) { return Self.quote(text) }
            if word.count == 1, case .splitVariable(let name) = word[0] { return "$\(name)" }
            // The word is in double quotes, which are closed around a variable that is split.
            let pieces = word.map { part in
                switch part {
                case .text(let text):
                    text.unicodeScalars.map { "\\\"$`".has($0) ? "\\\($0)" : "\($0)" }.joined()
                case .variable(let name): "${\(name)}"
                case .splitVariable(let name): "\"${\(name)}\""
                }
            }
            return "\"\(pieces.joined())\""
        }.joined(separator: " ")
    }

    /// Returns `text` as one word of a POSIX shell.
    static func quote(_ text: String) -> String {
        let isPlain = text.utf8.allSatisfy { $0.isWordByte || "@%+=:,./-".utf8.contains($0) }
        return isPlain && !text.isEmpty ? text : "'\(text.substituting("'", with: "'\\''"))'"
    }

    var texts: [String] {
        switch self {
        case .arguments(let words): words
        case .shell(let line): [line]
        }
    }
}
