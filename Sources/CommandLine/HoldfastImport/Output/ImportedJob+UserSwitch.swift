internal import HoldfastShell

extension ImportedJob {
    /// Replaces `su - USER -c SCRIPT` in a job of root by the field `user`, which needs no root and no second process.
    ///
    /// It changes nothing if root's shell has any part in the command, such as opening a log file, or if the job has
    /// other commands, which need root.
    mutating func replaceUserSwitch(on host: ImportHostFacts) {
        guard self.fields["user"]?.value.texts == ["root"], let field = self.command,
            case .command(let command) = field.value,
            self.fields.values.count(where: \.value.isCommand) == 1
        else { return }
        var invoked = self.invokedCommands[...]
        var (line, redirection) = (String?.none, "")
        if case .shell(let text) = command { line = text }
        if command.texts.count == 3, command.texts[1] == "-c", invoked.first?.isWrapper == true,
            UserSwitchCommand(command.texts) == nil
        {
            line = command.texts[2]
        }
        if let line {
            guard let suffix = Self.harmlessRedirection(of: line) else { return }
            (invoked, redirection) = (invoked.dropFirst(), suffix)
        }
        guard let call = invoked.first.flatMap({ UserSwitchCommand($0.words) }),
            let script = call.script
        else { return }
        let shell = call.shell ?? host.shell(call.user) ?? "/bin/sh"
        let shells = ["sh", "ash", "bash", "dash", "ksh", "zsh"]
        guard shells.contains(where: { shell.hasSuffix("/" + $0) }) else { return }
        let words =
            [shell] + (call.isLogin ? ["-l"] : [])
            + ["-c", redirection.isEmpty ? script : "exec \(redirection); \(script)"]
        (self.fields["shell"], self.fields["group"]) = (nil, nil)
        self.setCommand(.arguments(words), field.line)
        self.set("user", call.user, field.line)
        if call.isLogin || self.fields["directory"]?.value.texts.first == host.home("root") {
            self.fields["directory"] = nil
            if let home = host.home(call.user), host.exists(home) {
                self.set("directory", home, field.line)
            }
        }
        // A login clears the environment, which may have root's secrets.
        let reset = ["env.HOME", "env.SHELL", "env.USER", "env.LOGNAME"]
        self.fields = self.fields.filter {
            call.isLogin ? !$0.key.hasPrefix("env") : !reset.contains($0.key)
        }
        self.note(
            field.line,
            "The field 'user' replaces this switch of the user, which would leave the job's cgroup. "
                + "The limits in /etc/security no longer apply.")
    }

    /// Returns the redirections of a line that is one literal command, provided that they only discard output.
    private static func harmlessRedirection(of line: String) -> String? {
        var (unquoted, quote) = ("", Character?.none)
        for character in line {
            if character == quote || quote == nil && "\"'".contains(character) {
                quote = quote == nil ? character : nil
                unquoted += "_"
            } else if quote == nil {
                unquoted.append(character)
            } else if quote == "\"", "$`\\".contains(character) {
                return nil
            }
        }
        let words = unquoted.replacing("> ", with: ">").split(separator: " ").map(String.init)
        let rest = words.drop { ImportedCommand.quote($0) == $0 }
        let harmless = [">/dev/null", "1>/dev/null", "2>/dev/null", "2>&1"]
        return quote == nil && words.first?.has("=") == false && rest.allSatisfy(harmless.contains)
            ? rest.joined(separator: " ") : nil
    }
}

extension ImportedJob.Value {
    fileprivate var isCommand: Bool {
        switch self {
        case .command, .hook: true
        case .text, .list: false
        }
    }
}
