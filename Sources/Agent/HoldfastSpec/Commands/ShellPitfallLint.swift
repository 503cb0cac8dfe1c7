internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastShell

/// Warns about shell and crontab idioms that behave differently in a job definition.
struct ShellPitfallLint {
    private static let bashOnlyCommands: Set<Substring> = [
        "[[", "source", "function", "pushd", "popd", "shopt", "declare",
    ]

    private static let shellOperators: Set = [
        ">", ">>", "<", "2>", "2>&1", "&>", "|", "&&", "||", "&",
    ]

    private let lines: [ArraySlice<UInt8>]

    /// Creates a linter for one jobs file.
    ///
    /// - Parameter bytes: The contents of the file.
    init(_ bytes: [UInt8]) {
        self.lines = bytes.split(separator: 0x0A, omittingEmptySubsequences: false)
    }

    func warnings(for job: JobParser) -> [(SourcePosition, String)] {
        var warnings: [(SourcePosition, String)] = []
        if let position = job.fieldPositions[.env],
            let variable = job.spec.environment.first(where: { Self.referencesVariable($0.value) })
        {
            warnings.append(
                (
                    position,
                    "'$' in \(quoted(variable.name)) is not expanded; to extend a "
                        + "variable, begin 'shell' with 'export \(variable.name)=…;'"
                ))
        }
        if let position = job.fieldPositions[.env] {
            warnings += LiteralVariableLint.cronVariableNotes(for: job.spec).map { (position, $0) }
        }
        warnings += Self.hookWarnings(for: job)
        if let position = job.fieldPositions[.preStart],
            job.spec.plan.preStart.contains(where: { LastingEffect(of: $0.command) == .mount })
        {
            warnings.append(
                (
                    position,
                    "'pre_start' mounts a file system, which stays mounted after the run and on a "
                        + "host that is cut off; a shared disk needs storage that fences the old host"
                ))
        }
        if let field = job.spec.fieldThatSignals, let problem = job.spec.mainProcessProblem,
            let position = job.fieldPositions[.shell] ?? job.fieldPositions[.command]
        {
            warnings.append((position, "'\(field)' \(problem)"))
        }
        guard let position = job.fieldPositions[.shell], let line = job.spec.command.last else {
            return warnings
        }
        if let word = Self.bashism(in: line) {
            warnings.append(
                (
                    position,
                    "'shell' runs with /bin/sh, where '\(word)' may not work as in bash; "
                        + "to use bash, write 'command: [bash, -c, …]'"
                ))
        }
        // An intentional comment has a space after the `#`.
        let start = Array(line.utf8) + " #".utf8
        if self.lines.indices.contains(position.line - 1),
            case let text = self.lines[position.line - 1].dropFirst(position.column - 1),
            text.starts(with: start), text.dropFirst(start.count).first ?? 0x20 > 0x20
        {
            warnings.append(
                (
                    position,
                    "YAML treats ' #' as the start of a comment, so the command is only "
                        + "\(quoted(line))"
                ))
        }
        return warnings
    }

    /// Warns about variables in lists of arguments, and about bash syntax in the scripts of hooks.
    private static func hookWarnings(for job: JobParser) -> [(SourcePosition, String)] {
        job.spec.allCommands.compactMap { field, command in
            guard let position = job.fieldPositions[field] else { return nil }
            let isMain = field == .command || field == .container
            if let script = JobFieldCodec.shellScript(of: command) {
                if [.onFailure, .onRecovery].contains(field), script.contains("@"),
                    !script.contains(where: { $0 == " " || $0 == "/" })
                {
                    return (
                        position,
                        "'\(field.rawValue)' is a command, not an address; write: mail -s "
                            + "\"$HOLDFAST_ALERT_SUBJECT\" \(script)"
                    )
                }
                guard !isMain, let word = Self.bashism(in: script) else { return nil }
                return (
                    position,
                    "'\(field.rawValue)' runs with /bin/sh, where '\(word)' may not work as in "
                        + "bash; to use bash, write the command as [bash, -c, …]"
                )
            }
            if let word = command.first(where: Self.shellOperators.contains) {
                let advice = isMain ? "use 'shell'" : "write the command as one string"
                return (
                    position,
                    "\(quoted(word)) is an ordinary word in a list of arguments; \(advice)"
                )
            }
            guard let variable = LiteralVariableLint.unexpandedVariable(in: command) else {
                return nil
            }
            // A shell around `holdfast lock` would expand the lock's variables before they are set.
            let isLocked = command.first?.hasSuffix("holdfast") == true && command.contains("--")
            let advice =
                isLocked
                ? "write the command after '--' as: sh, -c, 'COMMAND'"
                : isMain ? "use 'shell'" : "write the command as one string"
            return (
                position, "\(quoted(variable)) is not expanded in a list of arguments; \(advice)"
            )
        }
    }

    private static func referencesVariable(_ value: String) -> Bool {
        value.utf8.split(separator: 0x3A).contains { part in
            part.first == 0x24
                && part.dropFirst().first.map { $0 == 0x7B || (0x41...0x5A).contains($0) } == true
        }
    }

    private static func bashism(in line: String) -> Substring? {
        // Ignore quoted text, which may be meant for another program.
        let unquoted = line.split(omittingEmptySubsequences: false) { $0 == "'" || $0 == "\"" }
            .enumerated().filter { $0.offset % 2 == 0 }.map(\.element).joined(separator: "_")
        let commands = unquoted.split { $0 == ";" || $0 == "&" || $0 == "|" || $0 == "\n" }
            .compactMap {
                $0.split(separator: " ").first { !["if", "then", "do", "while"].contains($0) }
            }
        let words = unquoted.split(separator: " ")
        let operators: [Substring] = ["&>", "<<<", "<(", "|&", "pipefail"]
        return commands.first(where: Self.bashOnlyCommands.contains)
            ?? operators.first { token in words.contains { $0.hasPrefix(token) } }
    }
}

extension JobSpec {
    /// The field that signals the main process, unless that signal ends a waiting shell cleanly.
    ///
    /// The rest of the run gets the stop signal once the shell has died of it.
    var fieldThatSignals: String? {
        func usesMainProcess(_ command: [String]) -> Bool {
            command.contains { $0.contains("MAINPID") }
        }
        if case .signal = self.reload { return "reload" }
        if case .command(let command) = self.reload, usesMainProcess(command) { return "reload" }
        guard !self.plan.stopsAllProcesses else { return nil }
        if usesMainProcess(self.plan.stopCommand) { return "stop.command" }
        return self.stop.signal == StopPolicy().signal ? nil : "stop.signal"
    }

    /// The reason why signals may miss the job's program, as a predicate with its remedy.
    var mainProcessProblem: String? {
        guard self.plan.pidFile == nil, !self.isDaemon else { return nil }
        let remedy = "put 'exec' before the program that should get signals, as the last command"
        return switch ShellMainProcess(self.container?.command ?? self.command).kind {
        case .program, .script: nil
        case .lastOfSeveral: "reaches only the last program of the script; \(remedy)"
        case .shell: "reaches the shell and not the program; \(remedy) and outside any pipeline"
        }
    }
}
