/// The argument syntax of a program that runs another command, such as `sudo` or `sh -c`.
struct WrapperCommandSyntax {
    /// The command or script that a wrapper program runs.
    enum WrappedCommand {
        /// A program and its arguments.
        ///
        /// Empty if the command line shows no wrapped command.
        case command(ArraySlice<String>)
        case script(String)
    }

    /// How a wrapper program receives the command that it runs.
    enum Style {
        /// The command follows the given number of the wrapper's own operands.
        case command(after: Int)
        /// With `-c`, the first operand is a script.
        case shell
        /// The operands are joined to form a script.
        case eval
    }

    var style = Style.command(after: 0)
    /// The short options that take a value.
    var shortValueOptions = ""
    /// The long options that take a value.
    var longValueOptions: Set<String> = []
    /// The options whose value is a script.
    var scriptOptions: Set<String> = []
    /// The options that make the wrapper print information instead of running a command.
    var queryOptions: Set<String> = []

    /// The known wrappers, by program name.
    static let byName: [String: WrapperCommandSyntax] = {
        var wrappers: [String: WrapperCommandSyntax] = [
            "sudo": Self(
                shortValueOptions: "CDghpRrTtUu",
                longValueOptions: ["user", "group", "chdir", "prompt"],
                queryOptions: ["l", "list"]),
            "doas": Self(shortValueOptions: "uC"),
            "su": Self(
                style: .command(after: 1), shortValueOptions: "cgGsw",
                longValueOptions: ["command", "shell", "group"], scriptOptions: ["c", "command"]),
            "runuser": Self(
                shortValueOptions: "cgGsuw",
                longValueOptions: ["command", "shell", "group", "user"],
                scriptOptions: ["c", "command"]),
            "setpriv": Self(longValueOptions: ["reuid", "regid", "groups", "inh-caps", "pdeathsig"]
            ),
            "env": Self(
                shortValueOptions: "uCS", longValueOptions: ["unset", "chdir", "split-string"],
                scriptOptions: ["S", "split-string"]),
            "exec": Self(shortValueOptions: "a"),
            "command": Self(queryOptions: ["v", "V"]),
            "eval": Self(style: .eval),
            "nice": Self(shortValueOptions: "n", longValueOptions: ["adjustment"]),
            "ionice": Self(shortValueOptions: "cn", longValueOptions: ["class", "classdata"]),
            "chrt": Self(style: .command(after: 1)),
            "taskset": Self(style: .command(after: 1)),
            "timeout": Self(
                style: .command(after: 1), shortValueOptions: "ks",
                longValueOptions: ["kill-after", "signal"]),
            "flock": Self(
                style: .command(after: 1), shortValueOptions: "cEw",
                longValueOptions: ["command", "timeout", "wait", "conflict-exit-code"],
                scriptOptions: ["c", "command"]),
            "stdbuf": Self(shortValueOptions: "ioe"),
            "time": Self(shortValueOptions: "fo", longValueOptions: ["format", "output"]),
            "xargs": Self(
                shortValueOptions: "adEILnPs", longValueOptions: ["max-args", "max-procs"]),
            "chpst": Self(shortValueOptions: "uUbe/CnlLmdopfc"),
            "systemd-cat": Self(shortValueOptions: "tp"),
            "sshpass": Self(shortValueOptions: "dfpP"),
        ]
        for name in [
            "nohup", "setsid", "chronic", "cronic", "run-one", "tini", "dumb-init", "busybox",
        ] {
            wrappers[name] = Self()
        }
        for name in ["gosu", "su-exec", "setuidgid", "envdir", "setlock", "with-lock-ex", "chroot"]
        {
            wrappers[name] = Self(style: .command(after: 1))
        }
        for name in ["sh", "ash", "bash", "dash", "ksh", "zsh"] {
            wrappers[name] = Self(
                style: .shell, shortValueOptions: "oO", longValueOptions: ["rcfile", "init-file"])
        }
        return wrappers
    }()

    /// Returns whether `word` has the form `NAME=VALUE`.
    static func isAssignment(_ word: String) -> Bool {
        let name = word.prefix { $0.isLetter || $0.isNumber || $0 == "_" }
        return !name.isEmpty && ["=", "+="].contains(where: word[name.endIndex...].hasPrefix)
    }

    /// Returns the command or script that the wrapper runs when it is given `arguments`.
    func unwrap(_ arguments: ArraySlice<String>) -> WrappedCommand {
        var rest = arguments
        var options = self.popOptions(from: &rest)
        switch self.style {
        case .eval: return .script(arguments.joined(separator: " "))
        case .shell:
            return options.contains { $0.name == "c" } ? .script(rest.first ?? "") : .command([])
        case .command(let count):
            // `su USER -c SCRIPT` and `flock FILE -c SCRIPT` have an option after an operand.
            rest = rest.dropFirst(count)
            options += self.popOptions(from: &rest)
        }
        if options.contains(where: { self.queryOptions.contains($0.name) }) { return .command([]) }
        if let script = options.first(where: { self.scriptOptions.contains($0.name) })?.value {
            return .script(script)
        }
        return .command(rest.drop(while: Self.isAssignment))
    }

    /// Removes the leading options from `words`, following the rules of getopt(3).
    ///
    /// - Returns: The name of each option without its dashes, and its value if it has one.
    func popOptions(from words: inout ArraySlice<String>) -> [(name: String, value: String?)] {
        var options: [(name: String, value: String?)] = []
        // A shell turns an option off with `+`.
        let isShell = if case .shell = self.style { true } else { false }
        while let word = words.first, word.hasPrefix("-") || isShell && word.hasPrefix("+") {
            words.removeFirst()
            if word == "--" { break }
            if word.hasPrefix("--") {
                let parts = word.dropFirst(2).split(separator: "=", maxSplits: 1).map(String.init)
                guard let name = parts.first else { continue }
                let hasNext = parts.count == 1 && self.longValueOptions.contains(name)
                options.append((name, hasNext ? words.popFirst() : parts.dropFirst().first))
                continue
            }
            var letters = word.dropFirst()
            while let letter = letters.popFirst() {
                guard self.shortValueOptions.contains(letter) else {
                    options.append((String(letter), nil))
                    continue
                }
                // In `bash -oc pipefail SCRIPT`, the value is the next word.
                let isNext = letters.isEmpty || isShell
                options.append((String(letter), isNext ? words.popFirst() : String(letters)))
                if !isShell { break }
            }
        }
        return options
    }
}
