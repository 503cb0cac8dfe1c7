/// Something in a command `sh -c SCRIPT` that a POSIX shell does not run as it is meant.
package struct ShellScriptMistake: Hashable, Sendable {
    private static let bashCommands: Set<String> = [
        "[[", "source", "function", "pushd", "popd", "shopt", "declare", "typeset", "let",
        "mapfile", "readarray", "disown",
    ]
    private static let keywords: Set<String> = [
        "if", "then", "elif", "else", "do", "while", "until", "!", "{",
    ]
    private static let portableForms: [String: String] = [
        "&>": "> FILE 2>&1", "|&": "2>&1 |", "source": ".", "[[": "[", "==": "=",
        "echo -e": "printf",
    ]

    /// What is wrong, as a predicate of the script.
    package var problem: String
    package var remedy: String

    /// Finds the first mistake, or returns `nil` if there is none or the command is of another kind.
    package init?(in command: [String]) {
        guard let script = Self.script(of: command) else { return nil }
        let tokens = ShellTokenizer(script)
        let toUseBash = "run it with 'bash -c', as in [bash, -c, SCRIPT]"
        let firstLine = script.prefix { $0 != "\n" }
        if firstLine.hasPrefix("#!"),
            !firstLine.split(whereSeparator: { $0 == "/" || $0 == " " }).contains("sh")
        {
            self.problem = "runs with /bin/sh, which ignores its line '#!'"
            self.remedy = "name the interpreter in the command, as in [bash, -c, SCRIPT]"
        } else if let word = tokens.bashSyntax
            ?? tokens.commands.lazy.compactMap(Self.bashWord).first
        {
            self.problem = "runs with /bin/sh, where '\(word)' does not work as in bash"
            self.remedy = (Self.portableForms[word].map { "write '\($0)', or " } ?? "") + toUseBash
        } else if tokens.hasNoBreakSpace {
            self.problem = "has a no-break space (U+00A0), which does not separate words"
            self.remedy = "replace it with a space, or put the word in quotes"
        } else if tokens.hasOpenQuote {
            self.problem = "has a quote that is never closed"
            self.remedy = "close it"
        } else {
            return nil
        }
    }

    private static func script(of command: [String]) -> String? {
        guard command.first?.split(separator: "/").last == "sh" else { return nil }
        let options = command.dropFirst().prefix { $0.hasPrefix("-") }
        guard options.contains(where: { $0.contains("c") }) else { return nil }
        return command.dropFirst(1 + options.count).first
    }

    private static func bashWord(in command: [String]) -> String? {
        let words = command.drop(while: Self.keywords.contains)
        switch words.first {
        case "set": return words.contains("pipefail") ? "pipefail" : nil
        case "[", "test": return words.contains("==") ? "==" : nil
        case "echo":
            return ["-e", "-ne", "-en"].contains(words.dropFirst().first) ? "echo -e" : nil
        default: return words.first.flatMap { Self.bashCommands.contains($0) ? $0 : nil }
        }
    }
}
