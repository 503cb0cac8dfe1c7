import HoldfastCore

/// Adds the arguments of a manual run to a job's command.
extension JobSpec {
    private static let shells: Set<Substring> = ["sh", "bash", "dash", "ash", "ksh", "zsh"]

    /// Returns the job with further arguments, or `nil` if its command would ignore one of them.
    ///
    /// Arguments would replace the default command of an image. A shell's script ignores those that
    /// it does not name.
    package func adding(_ arguments: [String]) -> JobSpec? {
        var command = self.container?.command ?? self.command
        guard !command.isEmpty else { return nil }
        let words = (self.container?.entrypoint.map { [$0] } ?? []) + command
        if let script = Self.scriptIndex(in: words) {
            // The word after the script is `$0`.
            if script == words.count - 1 { command.append("sh") }
            let first = max(1, words.count - 1 - script)
            let used = Self.parameters(in: words[script])
            guard
                !used.isDisjoint(with: ["@", "*"].map { ByteEqualString($0) })
                    || arguments.indices.allSatisfy({
                        used.contains(ByteEqualString("\(first + $0)"))
                    })
            else { return nil }
        }
        var job = self
        if self.container == nil {
            job.command = command + arguments
        } else {
            job.container?.command = command + arguments
        }
        return job
    }

    /// Returns the position of the script in a command such as `env A=1 bash -ec SCRIPT`.
    private static func scriptIndex(in words: [String]) -> Int? {
        guard
            let shell = words.firstIndex(where: {
                Self.shells.contains($0.split(separator: "/").last ?? "")
            })
        else { return nil }
        var (index, hasScript) = (shell + 1, false)
        while index < words.count, words[index].hasPrefix("-") || words[index].hasPrefix("+") {
            let letters = words[index].hasPrefix("--") ? "" : words[index]
            if letters.contains("c") { hasScript = true }
            // `-o` takes the name of an option.
            index += letters.lowercased().contains("o") ? 2 : 1
        }
        return hasScript && index < words.count ? index : nil
    }

    /// Returns the positional parameters that a script certainly expands, such as `1` or `@`.
    ///
    /// Those of a function are its own. The search ends where they may change, or may be plain text.
    private static func parameters(in script: String) -> Set<ByteEqualString> {
        var (names, rest) = (Set<ByteEqualString>(), script.unicodeScalars[...])
        // The characters that close the open quotes, substitutions and groups.
        var closers: [Unicode.Scalar] = []
        // The number of those that surround the function which is being defined.
        var functionDepth: Int?
        var isWordStart = true
        while let scalar = rest.first {
            let isQuoted = closers.last == "\""
            let words = isWordStart && !isQuoted ? Self.firstWords(of: rest) : []
            if Self.changesParameters(words) && functionDepth == nil
                || !isQuoted && rest.starts(with: "<<".unicodeScalars)
                    && !rest.starts(with: "<<<".unicodeScalars)
            {
                break
            }
            if words.first == "function" || !isQuoted && rest.starts(with: "()".unicodeScalars) {
                functionDepth = functionDepth ?? closers.count
            }
            rest.removeFirst()
            switch scalar {
            case "\\": rest = rest.dropFirst()
            case closers.last:
                closers.removeLast()
                if scalar == "}", closers.count == functionDepth { functionDepth = nil }
            case "\"", "`": closers.append(scalar)
            case "(" where !isQuoted: closers.append(")")
            case "{" where !isQuoted: closers.append("}")
            case "'" where !isQuoted: rest = rest.drop { $0 != "'" }.dropFirst()
            case "#" where isWordStart && !isQuoted: rest = rest.drop { $0 != "\n" }
            case "$" where rest.first == "(":
                closers.append(")")
                rest.removeFirst()
            case "$" where functionDepth == nil:
                let name = rest.first == "{" ? rest.dropFirst() : rest.prefix(1)
                let digits = name.prefix { ("0"..."9").contains($0) }
                names.insert(ByteEqualString(String(digits.isEmpty ? name.prefix(1) : digits)))
            default: break
            }
            if scalar == "<" { rest = rest.drop { $0 == "<" } }
            isWordStart = " \t\n;&|(".unicodeScalars.contains(scalar)
        }
        return names
    }

    /// Returns the first few words of the command with which `text` begins.
    private static func firstWords(of text: Substring.UnicodeScalarView) -> [Substring] {
        Substring(text.prefix(80).prefix { !"\n;&|".unicodeScalars.contains($0) })
            .split(whereSeparator: \.isWhitespace)
    }

    private static func changesParameters(_ words: [Substring]) -> Bool {
        guard words.first == "set" else { return words.first == "shift" }
        return zip(words, words.dropFirst()).contains { before, word in
            let isOption = word.count > 1 && word != "--" && "-+".contains(word.prefix(1))
            return !isOption && !before.hasSuffix("o")
        }
    }
}
