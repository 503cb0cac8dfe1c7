internal import HoldfastCore
package import HoldfastRecords

/// Finds variables that do not have the effect that they have in a shell or a crontab.
package enum LiteralVariableLint {
    /// Programs that take a script after an option such as `-c` or `-e`.
    private static let interpreters: Set<Substring> = [
        "sh", "bash", "dash", "ash", "ksh", "zsh", "fish", "su", "runuser", "flock", "script",
        "perl", "ruby", "php", "node", "python", "python3", "pwsh",
    ]
    /// Programs that give a meaning to `$` in any argument.
    private static let expanders: Set<Substring> = [
        "awk", "gawk", "mawk", "sed", "jq", "envsubst", "ssh", "watch", "make", "parallel",
        "systemd-run",
    ]

    /// Returns the first reference such as `$PORT` or `${PORT}` in a list of arguments that no
    /// program of the list expands.
    package static func unexpandedVariable(in command: [String]) -> String? {
        var (hasInterpreter, isScript) = (false, false)
        // Most commands have no `$`, and a file may have thousands of them.
        guard command.contains(where: { $0.utf8.contains(UInt8(ascii: "$")) }) else { return nil }
        for word in command {
            if isScript, !word.hasPrefix("-") {
                isScript = false
                continue
            }
            if let reference = Self.firstReference(in: word) { return reference }
            let program = word.split(separator: "/").last ?? ""
            if Self.expanders.contains(program) { return nil }
            hasInterpreter = hasInterpreter || Self.interpreters.contains(program)
            isScript = isScript || hasInterpreter && Self.introducesScript(word)
        }
        return nil
    }

    /// Returns the notes about `SHELL`, `MAILTO` and `CRON_TZ` in a job's environment.
    package static func cronVariableNotes(for spec: JobSpec) -> [String] {
        spec.environment.compactMap { variable in
            switch variable.name {
            case "SHELL" where !["/bin/sh", "/usr/bin/sh"].contains(variable.value):
                guard spec.command.first != variable.value,
                    spec.allCommands.contains(where: { JobFieldCodec.shellScript(of: $1) != nil })
                else { return nil }
                return
                    "'SHELL' does not choose the shell, which is always /bin/sh; to use another, "
                    + "write the command as [\(variable.value), -c, …]"
            case "MAILTO" where !variable.value.isEmpty:
                let words = spec.allCommands.lazy.flatMap(\.command)
                guard !words.contains(where: { $0.contains("MAILTO") }) else { return nil }
                return "'MAILTO' sends no mail; to get mail after a failure, set 'on_failure' to "
                    + "a command such as: mail -s \"$HOLDFAST_ALERT_SUBJECT\" \"$MAILTO\""
            case "CRON_TZ" where spec.schedule != nil:
                return "'CRON_TZ' does not affect the schedule; set 'timezone' under 'schedule'"
            default: return nil
            }
        }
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
