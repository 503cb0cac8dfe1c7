package import HoldfastCore
package import HoldfastRecords
internal import HoldfastShell

/// The idioms of shells and crontabs that do something else in a job.
extension JobHazard {
    private static let shellOperators: Set<String> = [
        ">", ">>", "<", "2>", "2>>", "2>&1", ">&2", "1>&2", "&>", "&>>", "|", "&&", "||", "&",
    ]
    private static let redirections = [">/", ">./", ">>", "2>", "&>", "~/"]
    private static let orLiteral = "; if it is meant as written, set 'literal: true'"

    /// Returns the hazards of the scripts that /bin/sh would not run as they are meant.
    package static func scripts(of key: Key, _ spec: JobSpec) -> [JobHazard] {
        guard !spec.isLiteral else { return [] }
        return spec.allCommands.compactMap { field, command in
            guard let finding = ShellScriptProblem(in: command, isSet: spec.maySet) else {
                return nil
            }
            let isMain = field == .command || field == .container
            return Self(
                key: key, field: field,
                problem: (isMain ? "the script " : "'\(field.rawValue)' ") + finding.problem,
                remedy: finding.remedy)
        }
    }

    /// Returns the hazards of words and variables that nothing interprets.
    ///
    /// They concern only declared jobs, because the words of other commands are often data.
    static func literalText(of key: Key, _ spec: JobSpec) -> [JobHazard] {
        guard !spec.isLiteral else { return [] }
        let found =
            spec.allCommands.compactMap { field, command in
                Self.finding(in: command, of: field).map { (field, $0) }
            }
            + spec.environment.compactMap {
                Self.finding(in: $0, of: spec).map { (JobField.env, $0) }
            }
            + (Self.lostSignal(of: spec).map { [(JobField.command, $0)] } ?? [])
        return found.map { field, finding in
            Self(
                key: key, field: field, problem: finding.problem,
                remedy: finding.remedy + Self.orLiteral)
        }
    }

    private typealias Finding = (problem: String, remedy: String)

    private static func finding(in command: [String], of field: JobField) -> Finding? {
        if let script = JobFieldCodec.shellScript(of: command) {
            guard [.onFailure, .onRecovery].contains(field), script.contains("@"),
                !script.contains(where: { $0 == " " || $0 == "/" })
            else { return nil }
            return (
                "'\(field.rawValue)' is a command, not an address",
                "write: mail -s \"$HOLDFAST_ALERT_SUBJECT\" \(script)"
            )
        }
        let useShell =
            field == .command || field == .container
            ? "use 'shell'" : "write the command as one string"
        let words = LiteralVariableLint.uninterpretedWords(of: command)
        // These programs take a semicolon as an argument.
        let takesSemicolon = words.contains { $0.hasSuffix("find") || $0.hasSuffix("tmux") }
        let word = words.first { word in
            if word == ";", !takesSemicolon { return true }
            if word.hasPrefix(">"), word.dropFirst().first?.isLetter == true { return true }
            return Self.shellOperators.contains(word)
                || Self.redirections.contains { word.hasPrefix($0) }
        }
        if let word {
            return ("\(quoted(word)) is an ordinary word in a list of arguments", useShell)
        }
        guard let variable = LiteralVariableLint.unexpandedVariable(in: command) else { return nil }
        // A shell around `holdfast lock` would expand the lock's variables before they are set.
        let isLocked = command.first?.hasSuffix("holdfast") == true && command.contains("--")
        return (
            "\(quoted(variable)) is not expanded in a list of arguments",
            isLocked ? "write the command after '--' as: sh, -c, 'COMMAND'" : useShell
        )
    }

    private static func finding(in variable: EnvironmentVariable, of spec: JobSpec) -> Finding? {
        let name = variable.name
        let value = variable.value
        switch name {
        case "SHELL" where !["/bin/sh", "/usr/bin/sh"].contains(value):
            guard spec.command.first != value,
                spec.allCommands.contains(where: { JobFieldCodec.shellScript(of: $1) != nil })
            else { return nil }
            return (
                "'SHELL' does not choose the shell, which is always /bin/sh",
                "to use another, write the command as [\(value), -c, …]"
            )
        case "MAILTO" where !value.isEmpty:
            let words = spec.allCommands.lazy.flatMap(\.command)
            guard !words.contains(where: { $0.contains("MAILTO") }) else { return nil }
            return (
                "'MAILTO' sends no mail",
                "to get mail after a failure, set 'on_failure' to: mail -s \"$HOLDFAST_ALERT_SUBJECT\" \"$MAILTO\""
            )
        case "CRON_TZ" where spec.kind == .scheduled && spec.schedule?.zone != value:
            return ("'CRON_TZ' does not affect the schedule", "set 'timezone' under 'schedule'")
        case _ where Self.referencesVariable(value):
            return (
                "'$' in \(quoted(name)) is not expanded",
                "to extend a variable, begin 'shell' with 'export \(name)=…;'"
            )
        case _
        where !JobVariable.isShellName(name) && spec.command.starts(with: JobFieldCodec.shellPrefix):
            return (
                "/bin/sh drops the variable \(quoted(name)), because of its name",
                "use 'command' with a list of arguments instead of 'shell'"
            )
        default: return nil
        }
    }

    /// Returns whether a value has `${NAME}`, a command substitution, or `$NAME`.
    ///
    /// A password can have the last form, so the name must be a usual one, or a whole part of a path in capitals.
    private static func referencesVariable(_ value: String) -> Bool {
        guard value.utf8.contains(UInt8(ascii: "$")) else { return false }
        let isName = { (text: Substring) in JobVariable.isShellName(String(text)) }
        return LiteralVariableLint.substitution(in: value) != nil
            || value.split(separator: "$", omittingEmptySubsequences: false).dropFirst().contains {
                part in
                let name = part.prefix { $0.isLetter || $0.isNumber || $0 == "_" }
                return ["HOME", "USER", "PATH", "PWD", "PORT", "HOSTNAME"].contains(name)
                    || name.hasPrefix("HOLDFAST_")
                    || (part.hasPrefix("{") && part.contains("}")
                        && isName(part.dropFirst().prefix { $0 != "}" && $0 != ":" }))
            }
            || value.split { ":/ =".contains($0) }.contains {
                $0.hasPrefix("$") && isName($0.dropFirst()) && !$0.contains(where: \.isLowercase)
            }
    }

    private static func lostSignal(of spec: JobSpec) -> Finding? {
        guard let field = spec.fieldThatSignals, spec.mainProcessKind == .shell else { return nil }
        return (
            "'\(field)' reaches the shell and not the program",
            "put 'exec' before the program that should get signals, as the last command and outside any pipeline"
        )
    }
}

extension JobSpec {
    /// Returns whether the job's environment has a variable, or could get it from a file or an image.
    package func maySet(_ name: String) -> Bool {
        self.environment.contains { $0.name == name }
            || (["UID", "HOSTNAME"].contains(name)
                && (self.container != nil || !self.plan.environmentFiles.isEmpty))
    }
}
