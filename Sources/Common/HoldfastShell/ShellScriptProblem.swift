/// Something in a command `sh -c SCRIPT` that a POSIX shell does not run as it is meant.
package struct ShellScriptProblem: Hashable, Sendable {
    private static let portableForms: [String: String] = [
        "&>": "> FILE 2>&1", ">&": "> FILE 2>&1", "|&": "2>&1 |", "source": ".", "[[": "[",
        "==": "=",
        "echo -e": "printf", "((": "[", "$HOSTNAME": "$(hostname)", "$UID": "$(id -u)",
        "$EUID": "$(id -u)",
    ]

    /// The error, as a predicate of the script.
    package var problem: String
    package var remedy: String
    /// Whether bash would run the script as it is meant.
    package var needsBash = false

    /// Finds the first error, or returns `nil` if there is none or the command is of another kind.
    ///
    /// `isSet` returns whether the job's environment may have a variable.
    package init?(in command: [String], isSet: (String) -> Bool = { _ in false }) {
        guard let script = Self.script(of: command) else { return nil }
        let tokens = ShellTokenizer(script)
        let interpreter =
            script.hasPrefix("#!")
            ? script.prefix { $0 != "\n" }.split { $0 == "/" || $0 == " " }.last : nil
        let variable = Set(tokens.bashVariables).sorted().first { name in
            !isSet(name)
                && !tokens.commands.joined().contains { $0.hasPrefix(name + "=") || $0 == name }
        }
        if let interpreter, !["sh", "dash"].contains(interpreter) {
            self.problem = "runs with /bin/sh, which ignores its line '#!'"
            self.remedy =
                "name the interpreter in the command, as in [bash, -c, SCRIPT], and set options with 'set'"
        } else if let word = tokens.bashSyntax ?? tokens.commands.lazy.compactMap(BashSyntax.word)
            .first ?? variable.map({ "$" + $0 })
        {
            self.problem = "runs with /bin/sh, where '\(word)' does not work as in bash"
            self.remedy =
                Self.alternative(to: word) + "run it with 'bash -c', as in [bash, -c, SCRIPT]"
            self.needsBash = true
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

    private static func alternative(to word: String) -> String {
        if word.hasPrefix("{") { return "put it in quotes to keep it as it is, or " }
        let form = word.hasPrefix("SIG") ? String(word.dropFirst(3)) : Self.portableForms[word]
        return form.map { "write '\($0)', or " } ?? ""
    }

    /// Returns the script of `sh`, also behind a wrapper such as `env` or `nice`.
    private static func script(of command: [String]) -> String? {
        guard command.contains(where: { $0.hasSuffix("sh") }),
            let shell = InvokedCommand.all(in: command).first(where: {
                $0.depth == 0 && $0.name == "sh"
            })
        else { return nil }
        var (words, hasScript) = (shell.words.dropFirst(), false)
        while let option = words.first, option.hasPrefix("-") {
            hasScript = hasScript || option.contains("c")
            words = words.dropFirst(option.hasSuffix("o") ? 2 : 1)
        }
        return hasScript ? words.first : nil
    }
}
