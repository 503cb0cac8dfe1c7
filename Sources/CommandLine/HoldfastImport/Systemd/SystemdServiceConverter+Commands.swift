/// The conversion of `ExecStart=` and the other command lines.
///
/// Source: systemd.service(5), "Command lines".
extension SystemdServiceConverter {
    private struct Command {
        var words: [[ImportedCommand.Part]]
        /// The characters, such as `-` and `+`, that precede the program.
        var prefixes: String
        var line: InputLine

        var ignoresFailure: Bool { self.prefixes.has("-") }
        /// Whether the command runs as root; `!!` has an effect only on very old kernels.
        var isPrivileged: Bool {
            self.prefixes.has("+") || self.prefixes.count { $0 == "!" } == 1
        }

        /// The name of the signal if the command only sends it to the main process.
        var signal: String? {
            let last = self.words.last ?? []
            let words = self.words.dropLast().compactMap(ImportedCommand.literal)
            guard last == [.splitVariable("MAINPID")] || last == [.variable("MAINPID")],
                words.count == self.words.count - 1, words.first?.fileName == "kill"
            else { return nil }
            let name: String? =
                switch words.count {
                case 1: "TERM"
                case 2: words[1].after("--signal=") ?? words[1].after("-")
                case 3: ["-s", "--signal"].contains(words[1]) ? words[2] : nil
                default: nil
                }
            return name.map { $0.uppercased().after("SIG") ?? $0.uppercased() }
        }
    }

    func convertCommands() {
        let hooksAreRoot = self.takeIfTrue("PermissionsStartOnly") != nil
        let conditions = self.commands("ExecCondition")
        for command in conditions { self.job.note(command.line, Self.conditionAdvice) }
        for command in conditions + self.commands("ExecStartPre") {
            let isPrivileged = hooksAreRoot || command.isPrivileged
            let keepsRights = self.isRoot && self.job.fields["capabilities"] == nil
            self.job.addHook(
                Self.combine([command]), asRoot: isPrivileged && !keepsRights, command.line)
            guard command.prefixes.has("+"), self.job.fields["protect"] != nil else { continue }
            self.job.warn(
                command.line,
                "Unlike in systemd, 'protect' also restricts this command. Remove the entries "
                    + "that hide or lock the files that it needs.")
        }
        self.convertStart(hooksAreRoot: hooksAreRoot)

        let signal = self.unit.take("Service.ReloadSignal")
        if self.type == "notify-reload" {
            self.job.set("reload", signal?.value ?? "HUP", signal?.line ?? self.unit.origin)
        }
        for (name, signalPath, commandPath) in [
            ("ExecReload", "reload", "reload.command"), ("ExecStop", "stop.signal", "stop.command"),
        ] where !self.isOneShot {
            var commands = self.commands(name)
            guard let line = commands.first?.line else { continue }
            // systemd sends its own signal after any stop command.
            let usual = self.job.fields["stop.signal"]?.value.texts.first ?? "TERM"
            if commands.count == 1, let signal = commands[0].signal,
                name == "ExecReload" || signal == usual || (signal, usual) == ("15", "TERM")
            {
                self.job.set(signalPath, signal, line)
                continue
            }
            if name == "ExecReload" {
                self.job.fields["reload"] = nil
                self.job.set(commandPath, .command(Self.combine(commands)), line)
            } else {
                self.commentOnStop(commands)
                // The stop continues even if its last command fails.
                commands[commands.count - 1].prefixes.removeAll { $0 == "-" }
                self.job.set(commandPath, .command(self.stopCommand(commands, line)), line)
            }
            self.warnOfPrivileges(commands.filter { hooksAreRoot || $0.isPrivileged })
        }
    }

    /// Says that a stop command no longer runs after an exit, which matters if it cleans up.
    private func commentOnStop(_ commands: [Command]) {
        let verbs: Set = ["stop", "shutdown", "quit", "graceful", "kill", "terminate", "mainpid"]
        for command in commands {
            let words = ImportedCommand.shellLine(command.words).lowercased()
                .parts(separatedBy: " /-_.=\"'${}")
            let advice =
                "Unlike in systemd, the command does not run if the service exits by itself."
            if words.contains(where: verbs.contains) {
                self.job.note(command.line, advice)
            } else {
                self.job.warn(
                    command.line, advice + " If it cleans up, also add it to 'pre_start'.")
            }
        }
    }

    /// Returns one command that runs `commands` and then sends the stop signal, as systemd does.
    ///
    /// Without `stop.processes: all`, Holdfast itself sends the signal only if the command fails.
    private func stopCommand(_ commands: [Command], _ line: InputLine) -> ImportedCommand {
        guard self.job.fields["stop.processes"] == nil else { return Self.combine(commands) }
        let signal = self.job.fields["stop.signal"]?.value.texts.first ?? "TERM"
        let kill = Command(
            words: [[.text("kill")], [.text("-" + signal)], [.variable("MAINPID")]], prefixes: "",
            line: line)
        // The commands may already have ended the main process.
        return .shell(Self.combine(commands + [kill]).texts[0] + " 2>/dev/null")
    }

    private func convertStart(hooksAreRoot: Bool) {
        var commands = self.commands("ExecStart")
        guard let line = commands.first?.line else {
            guard !self.job.isDisabled else { return }
            return self.job.disable(self.unit.origin, "The unit has no ExecStart=. Add a command.")
        }
        if self.isOneShot {
            let later = self.commands("ExecStartPost")
            self.warnOfPrivileges(hooksAreRoot ? later : [])
            commands += later
            if commands.count > 1, let directive = self.unit.peek("Service.SuccessExitStatus") {
                self.job.warn(
                    directive.line,
                    "Any status other than 0 skips the later commands. Handle it in 'shell'.")
            }
        } else if commands.count > 1 {
            self.job.disable(
                commands[1].line,
                "Only Type=oneshot can have several commands. In a drop-in, clear the list with "
                    + "an empty ExecStart= first.")
        } else if commands[0].ignoresFailure {
            // A shell that ignored the failure would receive the signals meant for the program.
            commands[0].prefixes.removeAll { $0 == "-" }
            self.job.warn(
                line,
                "Holdfast does not ignore failures. List harmless statuses in 'success_codes'.")
        }
        self.warnOfPrivileges(commands.filter(\.isPrivileged))
        self.job.setCommand(Self.combine(commands), line)
    }

    private func warnOfPrivileges(_ commands: [Command]) {
        for command in commands where !self.isRoot && command.signal == nil {
            self.job.warn(
                command.line,
                "The command runs as the job's user, not as root. Only 'pre_start' can have "
                    + "another user. If it needs root, set 'user: root' for the job.")
        }
    }

    /// Returns one command that runs `commands` in order, and stops at the first failure.
    private static func combine(_ commands: [Command]) -> ImportedCommand {
        if commands.count == 1, !commands[0].ignoresFailure {
            return ImportedCommand(words: commands[0].words)
        }
        let lines = commands.enumerated().map { index, command in
            let line = ImportedCommand.shellLine(command.words)
            guard command.ignoresFailure else {
                return index == commands.count - 1 && command.signal == nil ? "exec " + line : line
            }
            return commands.count == 1 ? "\(line) || true" : "{ \(line) || true; }"
        }
        let options = ImportedCommand.options(for: commands.flatMap(\.words))
        return .shell((options + [lines.joined(separator: " && ")]).joined(separator: "; "))
    }

    /// Takes and parses the command lines of a directive.
    private func commands(_ name: String) -> [Command] {
        var commands: [Command] = []
        // Without one of these commands, the job could start when it must not.
        let isEssential = ["ExecStart", "ExecStartPre", "ExecCondition"].contains(name)
        self.each(self.unit.takeAll("Service." + name), isEssential: isEssential) {
            directive throws(UnconvertibleValue) in
            for words in try SystemdSyntax.words(directive.value).split(
                whereSeparator: \.isSeparator)
            {
                commands.append(try self.command(words.map(\.text), directive.line))
            }
        }
        return commands
    }

    private func command(_ words: [String], _ line: InputLine) throws(UnconvertibleValue) -> Command
    {
        let prefixes = String(utf8: words[0].utf8.prefix { "-+!@:".utf8.contains($0) })
        let program = try self.expand(words[0].after(prefixes) ?? "", line)
        guard !program.isEmpty, program.hasPrefix("/") || !program.has(anyOf: "/$") else {
            throw UnconvertibleValue("The program must be an absolute path or a name. Correct it.")
        }
        var parts: [[ImportedCommand.Part]] = [[.text(program)]]
        for word in words.dropFirst() {
            let text = try self.expand(word, line)
            parts += prefixes.has(":") ? [[.text(text)]] : try self.arguments(text, line)
        }
        if prefixes.has("@"), parts.count > 1 {
            // The second word is argv[0], which a POSIX shell cannot set.
            parts.swapAt(0, 1)
            parts = ["bash", "-c", "exec -a \"$0\" \"$@\""].map { [.text($0)] } + parts
        }
        return Command(words: parts, prefixes: prefixes, line: line)
    }

    /// Finds the variables in a word.
    ///
    /// `$NAME` is split into arguments, but only as a whole word. `${NAME}` is never split.
    private func arguments(_ word: String, _ line: InputLine) throws(UnconvertibleValue)
        -> [[ImportedCommand.Part]]
    {
        if let name = word.after("$"), !name.hasPrefix("{"), !name.hasPrefix("$") {
            guard name.isVariableName else {
                throw UnconvertibleValue(
                    "systemd drops an argument that begins with '$' and is not a variable. Write "
                        + "${NAME} for a variable, or $$ for a dollar sign.")
            }
            return try self.split(name, line)
        }
        var parts: [ImportedCommand.Part] = []
        var text: [UInt8] = []
        var rest = Array(word.utf8)[...]
        while let byte = rest.popFirst() {
            if byte == 0x24, rest.first == UInt8(ascii: "{"),
                let end = rest.prefix(256).firstIndex(where: { $0 == 0x7D || $0 == 0x3A }),
                rest[end] == 0x7D
            {
                let name = String(utf8: rest[(rest.startIndex + 1)..<end])
                if !text.isEmpty { parts.append(.text(String(utf8: text))) }
                if name.isVariableName { parts.append(.variable(name)) }
                (text, rest) = ([], rest[(end + 1)...])
            } else {
                if byte == 0x24, rest.first == 0x24 { rest.removeFirst() }
                text.append(byte)
            }
        }
        return [parts + (text.isEmpty ? [] : [.text(String(utf8: text))])]
    }

    /// Returns the arguments for `$NAME`, in whose value systemd interprets quotes.
    private func split(_ name: String, _ line: InputLine) throws(UnconvertibleValue)
        -> [[ImportedCommand.Part]]
    {
        if let value = self.job.fields["env." + name]?.value.texts.first {
            if value.has(anyOf: "\"'"), !value.has("\\"), value.utf8.count <= 4096 {
                return try SystemdSyntax.words(value).map { [.text($0.text)] }
            }
            if !value.has(anyOf: "\"'\\") { return [[.splitVariable(name)]] }
        } else if self.fileVariables[name]?.has(anyOf: "\"'\\") != true {
            if self.hasUnknownVariables, name != "MAINPID" {
                self.job.note(
                    line,
                    "The shell splits a variable at blanks and, unlike systemd, keeps any quotes "
                        + "in its value. Write arguments that need quotes in the command.")
            }
            return [[.splitVariable(name)]]
        }
        self.job.warn(
            line,
            "The value of \(name) has quotes or backslashes, which systemd removes and the shell "
                + "keeps. Write these arguments in the command.")
        return [[.splitVariable(name)]]
    }
}
