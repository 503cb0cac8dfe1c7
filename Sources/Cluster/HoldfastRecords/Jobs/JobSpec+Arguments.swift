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
                !used.isDisjoint(with: ["@", "*"])
                    || arguments.indices.allSatisfy({ used.contains("\(first + $0)") })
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

    /// Returns the positional parameters that a script expands, such as `1` or `@`.
    private static func parameters(in script: String) -> Set<String> {
        var (names, rest) = (Set<String>(), script.unicodeScalars[...])
        var (isInDoubleQuotes, isWordStart) = (false, true)
        while let scalar = rest.popFirst() {
            switch scalar {
            case "\\": rest = rest.dropFirst()
            case "\"": isInDoubleQuotes.toggle()
            case "'" where !isInDoubleQuotes: rest = rest.drop { $0 != "'" }.dropFirst()
            case "#" where isWordStart && !isInDoubleQuotes: rest = rest.drop { $0 != "\n" }
            case "$" where rest.first == "{":
                let digits = rest.dropFirst().prefix { ("0"..."9").contains($0) }
                names.insert(String(digits.isEmpty ? rest.dropFirst().prefix(1) : digits))
            case "$": names.insert(String(rest.prefix(1)))
            default: break
            }
            isWordStart = " \t\n;".unicodeScalars.contains(scalar)
        }
        return names
    }
}
