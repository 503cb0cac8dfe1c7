internal import HoldfastCore
internal import HoldfastRecords

/// Finds the references to variables that nothing expands in a list of arguments.
package enum LiteralVariableLint {
    /// Programs that take a script after an option such as `-c` or `-e`.
    private static let interpreters: Set<Substring> = [
        "sh", "bash", "dash", "ash", "ksh", "zsh", "fish", "su", "runuser", "flock", "script",
        "perl", "ruby", "php", "node", "python", "python3", "pwsh",
    ]
    /// Programs that give a meaning to `$` in any argument.
    private static let expanders: Set<Substring> = [
        "awk", "gawk", "mawk", "sed", "jq", "envsubst", "make", "systemd-run",
    ]
    /// Programs that join their arguments, and pass them to a shell.
    private static let shellCallers: Set<Substring> = ["ssh", "watch", "parallel"]

    /// Returns the first reference such as `$PORT` or `${PORT}` in a list of arguments that no
    /// program of the list expands.
    package static func unexpandedVariable(in command: [String]) -> String? {
        // Most commands have no `$`, and a file may have thousands of them.
        guard command.contains(where: { $0.utf8.contains(where: "$`".utf8.contains) }) else {
            return nil
        }
        return Self.uninterpretedWords(of: command)
            .prefix { !Self.expanders.contains($0.split(separator: "/").last ?? "") }
            .compactMap { Self.firstReference(in: $0) ?? Self.substitution(in: $0) }.first
    }

    /// Returns the words of a command, except for those that one of its programs takes for a script.
    static func uninterpretedWords(of command: [String]) -> [String] {
        var (words, hasInterpreter, isScript) = ([String](), false, false)
        for word in command {
            if isScript, !word.hasPrefix("-") {
                isScript = false
                continue
            }
            words.append(word)
            let program = word.split(separator: "/").last ?? ""
            if Self.shellCallers.contains(program) { break }
            hasInterpreter = hasInterpreter || Self.interpreters.contains(program)
            isScript = isScript || hasInterpreter && Self.introducesScript(word)
        }
        return words
    }

    /// Finds the start of a command substitution, such as `$(date`.
    ///
    /// SQL has backticks too, so those count only around the usual commands.
    static func substitution(in word: String) -> String? {
        for part in word.split(separator: "$", omittingEmptySubsequences: false).dropFirst()
        where part.hasPrefix("(") {
            let name = part.dropFirst().prefix { $0.isASCII && $0.isLowercase }
            if name.count > 1, part.contains(")"),
                [" ", ")"].contains(part.dropFirst(1 + name.count).first)
            {
                return "$(\(name) …)"
            }
        }
        return word.split(separator: "`", omittingEmptySubsequences: false).dropFirst().dropLast()
            .first { $0.hasPrefix("date +") || $0.hasPrefix("date -") || $0.hasPrefix("cat /") }.map
        { "`\($0)`" }
    }

    private static func introducesScript(_ word: String) -> Bool {
        if word.hasPrefix("--") { return word == "--command" || word == "--eval" }
        return word.hasPrefix("-") && word.count <= 5 && word.contains { "ceEr".contains($0) }
    }

    /// Finds `${name}`, `$NAME` or `$(NAME)`.
    ///
    /// Without braces, the name must be in capitals, unlike the parts of a password hash.
    private static func firstReference(in word: String) -> String? {
        for part in word.split(separator: "$", omittingEmptySubsequences: false).dropFirst() {
            let closer = ["{": "}", "(": ")"][part.prefix(1)] ?? ""
            let name = part.dropFirst(closer.count).prefix {
                $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_")
            }
            guard name.first?.isLetter == true,
                closer == "}" || !name.contains(where: \.isLowercase)
            else { continue }
            return "$\(part.prefix(closer.count))\(name)\(closer)"
        }
        return nil
    }
}

extension JobSpec {
    /// Every command of the job, each with its field.
    var allCommands: [(field: JobField, command: [String])] {
        var commands: [(field: JobField, command: [String])] = [
            (.command, self.command), (.container, self.container?.command ?? []),
            (.onFailure, self.alertHooks.onFailure), (.onRecovery, self.alertHooks.onRecovery),
        ]
        if case .run(let command) = self.number?.onRenumber {
            commands.append((.number, command.map(\.text)))
        }
        return commands + self.hookCommands
    }
}
