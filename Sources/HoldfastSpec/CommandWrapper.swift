/// The argument syntax of a program that runs another command, such as `sudo` or `sh -c`.
struct CommandWrapper {
    /// The work that the wrapper runs.
    enum Content {
        /// A program and its arguments; empty if the wrapper runs nothing visible.
        case command(ArraySlice<String>)
        case script(String)
    }

    /// Where the wrapped work is.
    enum Style {
        /// The operands are a command, after this many operands of the wrapper itself.
        case command(after: Int)
        /// With `-c`, the first operand is a script.
        case shell
        /// The operands together are a script.
        case eval
    }

    var style = Style.command(after: 0)
    /// The short options that take a value.
    var valued = ""
    /// The long options that take a value.
    var longValued: Set<String> = []
    /// The options whose value is a script.
    var scriptOptions: Set<String> = []
    /// The options with which the wrapper runs nothing.
    var queryOptions: Set<String> = []

    /// The known wrappers, by program name.
    static let named: [String: CommandWrapper] = {
        var wrappers: [String: CommandWrapper] = [
            "sudo": Self(
                valued: "CDghpRrTtUu", longValued: ["user", "group", "chdir", "prompt"],
                queryOptions: ["l", "list"]),
            "doas": Self(valued: "uC"),
            "su": Self(
                style: .command(after: 1), valued: "cgGsw",
                longValued: ["command", "shell", "group"], scriptOptions: ["c", "command"]),
            "runuser": Self(
                valued: "cgGsuw", longValued: ["command", "shell", "group", "user"],
                scriptOptions: ["c", "command"]),
            "setpriv": Self(longValued: ["reuid", "regid", "groups", "inh-caps", "pdeathsig"]),
            "env": Self(
                valued: "uCS", longValued: ["unset", "chdir", "split-string"],
                scriptOptions: ["S", "split-string"]),
            "exec": Self(valued: "a"),
            "command": Self(queryOptions: ["v", "V"]),
            "eval": Self(style: .eval),
            "nice": Self(valued: "n", longValued: ["adjustment"]),
            "ionice": Self(valued: "cn", longValued: ["class", "classdata"]),
            "chrt": Self(style: .command(after: 1)),
            "taskset": Self(style: .command(after: 1)),
            "timeout": Self(
                style: .command(after: 1), valued: "ks", longValued: ["kill-after", "signal"]),
            "flock": Self(
                style: .command(after: 1), valued: "cEw",
                longValued: ["command", "timeout", "wait", "conflict-exit-code"],
                scriptOptions: ["c", "command"]),
            "stdbuf": Self(valued: "ioe"),
            "time": Self(valued: "fo", longValued: ["format", "output"]),
            "xargs": Self(valued: "adEILnPs", longValued: ["max-args", "max-procs"]),
            "sshpass": Self(valued: "dfpP"),
        ]
        for name in ["nohup", "setsid", "chronic", "tini", "dumb-init", "busybox"] {
            wrappers[name] = Self()
        }
        for name in ["sh", "ash", "bash", "dash", "ksh", "zsh"] {
            wrappers[name] = Self(style: .shell, valued: "oO")
        }
        return wrappers
    }()

    /// Whether a word has the form `NAME=VALUE`.
    static func isAssignment(_ word: String) -> Bool {
        let name = word.prefix { $0.isLetter || $0.isNumber || $0 == "_" }
        return !name.isEmpty && word[name.endIndex...].hasPrefix("=")
    }

    /// Returns the work that the wrapper runs when it is given `arguments`.
    func unwrap(_ arguments: ArraySlice<String>) -> Content {
        var rest = arguments
        var options = self.takeOptions(from: &rest)
        switch self.style {
        case .eval: return .script(arguments.joined(separator: " "))
        case .shell:
            return options.contains { $0.name == "c" } ? .script(rest.first ?? "") : .command([])
        case .command(let count):
            // `su USER -c SCRIPT` and `flock FILE -c SCRIPT` have an option after an operand.
            rest = rest.dropFirst(count)
            options += self.takeOptions(from: &rest)
        }
        if options.contains(where: { self.queryOptions.contains($0.name) }) { return .command([]) }
        if let script = options.first(where: { self.scriptOptions.contains($0.name) })?.value {
            return .script(script)
        }
        return .command(rest.drop(while: Self.isAssignment))
    }

    /// Removes the leading options from `words`, as getopt(3) reads them.
    ///
    /// - Returns: The name of each option without its dashes, and its value if it has one.
    func takeOptions(from words: inout ArraySlice<String>) -> [(name: String, value: String?)] {
        var options: [(name: String, value: String?)] = []
        while let word = words.first, word.hasPrefix("-") {
            words.removeFirst()
            if word == "--" { break }
            if word.hasPrefix("--") {
                let parts = word.dropFirst(2).split(separator: "=", maxSplits: 1).map(String.init)
                guard let name = parts.first else { continue }
                let hasNext = parts.count == 1 && self.longValued.contains(name)
                options.append((name, hasNext ? words.popFirst() : parts.dropFirst().first))
                continue
            }
            var letters = word.dropFirst()
            while let letter = letters.popFirst() {
                guard self.valued.contains(letter) else {
                    options.append((String(letter), nil))
                    continue
                }
                options.append(
                    (String(letter), letters.isEmpty ? words.popFirst() : String(letters)))
                break
            }
        }
        return options
    }
}
