internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCore

/// Parses the command line with stricter checks and better hints than ArgumentParser provides.
///
/// ArgumentParser alone accepts options in any position and silently uses the last value of a
/// repeated option.
struct StrictCommandLineParser {
    private static let helpOptions: Set = ["-h", "-help", "--help", "--help-hidden", "--version"]
    /// Options that ArgumentParser handles itself.
    private static let builtInOptions = [
        "--generate-completion-script", "--experimental-dump-help",
    ]

    private let words: [String]

    private init(_ words: [String]) {
        self.words = words
    }

    /// Parses command-line arguments and returns the command to run.
    static func parse(_ words: [String]) throws -> any ParsableCommand {
        // Handle these cases early. ArgumentParser is slow to detect them, and its parsing time
        // grows with each argument.
        if words == ["--version"] || words == ["version"] { throw CleanExit.message(Version.text) }
        if ShortHelp.requests.contains(words) { throw CleanExit.message(ShortHelp.text) }
        if words == ["help", "--all"] || words == ["--help", "--all"] {
            throw CleanExit.message(HoldfastCommand.helpMessage())
        }
        if ["run", "each", "queue"].contains(words.first),
            words.drop(while: { $0 != "--" }).count > 2 * Limits.argumentCount
        {
            throw ValidationError("the command has more than \(Limits.argumentCount) words")
        }
        let typed = Self.separatingCounts(in: words)
        var words = Self.renamingWait(in: typed)
        // An error must not name an option that the user did not type.
        if words != typed, Self(words).command?.option("--timeout") == nil { words = typed }
        let parser = Self(words)
        if parser.needsStrictCheck, let failure = parser.findUsageError() { throw failure }
        do {
            return try HoldfastCommand.parseAsRoot(words)
        } catch {
            if let failure = parser.findUsageError() { throw failure }
            if words.first?.hasPrefix("--generate-completion-script") == true {
                throw BashCompletionScript.extending(error)
            }
            guard let reordered = parser.withKeyFirst() else { throw error }
            return try HoldfastCommand.parseAsRoot(reordered)
        }
    }

    /// Converts a validation error from ArgumentParser or a command into a `CommandFailure`.
    ///
    /// Returns `nil` for any other error.
    static func failure(for error: any Error, in words: [String]) -> CommandFailure? {
        if let failure = error as? CommandFailure { return failure }
        guard !(error is ExitCode), HoldfastCommand.exitCode(for: error) == .validationFailure
        else { return nil }
        var message = HoldfastCommand.message(for: error)
            .split(whereSeparator: \.isNewline).joined(separator: " ")
        if message.hasSuffix(".") { message.removeLast() }
        // ArgumentParser capitalizes its messages, but Holdfast's errors start in lowercase.
        if message.dropFirst().first?.isLowercase == true {
            message = message.prefix(1).lowercased() + message.dropFirst()
        }
        var (configuration, path) = (HoldfastCommand.configuration, [String]())
        for word in words {
            guard let next = configuration.subcommands.first(where: { $0._commandName == word })
            else { break }
            (configuration, path) = (next.configuration, path + [word])
        }
        switch path {
        case ["join"] where message.contains("unexpected argument"):
            // Do not echo the argument: it may be an invitation, which is a secret.
            return .usage(
                "'join' takes no arguments",
                next: "paste the invitation at the prompt, or pass it on standard input")
        case ["status"] where message.contains("unexpected argument"):
            return .usage(message, next: "to show the state of a job, run 'holdfast show JOB'")
        default: return .usage(message, next: Self.helpHint(path))
        }
    }

    /// Returns whether the arguments request JSON output, in which case errors are also printed as
    /// JSON.
    static func wantsJSON(_ words: [String]) -> Bool {
        let options = words.prefix { $0 != "--" }
        if options.contains("--json") || options.contains("--output=json") { return true }
        return zip(options, options.dropFirst()).contains { name, value in
            value == "json" && (name == "-o" || name == "--output")
        }
    }

    /// Whether the command line may contain an error that ArgumentParser would accept.
    ///
    /// This is a cheap filter for the expensive check in `findUsageError()`.
    private var needsStrictCheck: Bool {
        let names = self.words.prefix { $0 != "--" }.filter(Self.looksLikeOption).map(
            Self.optionName)
        // ArgumentParser would read `-dash` as four short options, including `-h` for help.
        if names.contains(where: { !$0.hasPrefix("--") && $0.count > 2 }) { return true }
        if names.contains(where: Self.helpOptions.contains) { return true }
        if Set(names).count < names.count { return true }
        // A short name and a long name may refer to the same option.
        return names.count > 1 && names.contains { !$0.hasPrefix("--") }
    }

    /// Splits `-j4` and `-n20` into the option and its value.
    private static func separatingCounts(in words: [String]) -> [String] {
        let options = words.prefix { $0 != "--" }
        return options.flatMap { word in
            ["-j", "-n"].contains(word.prefix(2)) && UInt(word.dropFirst(2)) != nil
                ? [String(word.prefix(2)), String(word.dropFirst(2))] : [word]
        } + words.dropFirst(options.count)
    }

    /// Reads `--wait DURATION` as `--timeout DURATION`, as flock(1) does.
    ///
    /// `run-now` waits only on request, so it also keeps the flag.
    private static func renamingWait(in words: [String]) -> [String] {
        let options = words.prefix { $0 != "--" }
        guard let index = options.firstIndex(of: "--wait"), index + 1 < options.count,
            (try? Duration.waitArgument(options[index + 1])) != nil, words[0] != "join"
        else { return words }
        return words[..<(words[0] == "run-now" ? index + 1 : index)] + ["--timeout"]
            + words[(index + 1)...]
    }

    private static func looksLikeOption(_ word: String) -> Bool {
        word.hasPrefix("-") && word != "-"
    }

    /// Returns the name of an option, which is the text before any `=`.
    private static func optionName(_ word: String) -> String {
        word.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            .first.map(String.init) ?? word
    }

    /// The innermost command that the words name.
    private var command: CommandHelpDump? {
        let root: CommandHelpDump? = CommandHelpDump.load(only: self.words.first)
        return self.words.prefix { $0 != "--" }.reduce(root) { $0?.subcommand($1) ?? $0 }
    }

    // MARK: - Usage errors

    /// Returns the first usage error that ArgumentParser would miss or describe poorly, if there is
    /// one.
    private func findUsageError() -> CommandFailure? {
        var command = CommandHelpDump.load(only: self.words.first)
        var path: [String] = []
        var seen: Set<String> = []
        var positionals: [String] = []
        var rest = self.words.prefix { $0 != "--" }[...]
        while let word = rest.popFirst() {
            guard Self.looksLikeOption(word) else {
                if let next = command.subcommand(word) {
                    command = next
                    path.append(word)
                } else if let names = command.subcommands?.map(\.commandName), !names.isEmpty {
                    // `help` is a built-in ArgumentParser command that prints the help of other
                    // commands.
                    return word == "help" && path.isEmpty
                        ? nil : Self.unknownCommandError(word, after: path, names)
                } else {
                    positionals.append(word)
                }
                continue
            }
            let name = Self.optionName(word)
            if Self.builtInOptions.contains(name) { return nil }
            if Self.helpOptions.contains(word) {
                return positionals.first.map {
                    Self.misplacedHelpError(word, after: $0, path, command)
                }
            }
            guard let option = command.option(name) else {
                return self.unknownOptionError(
                    word, path, command, after: positionals, before: rest)
            }
            if !option.isRepeating, !seen.insert(option.name).inserted {
                return .usage("\(name) is given twice", next: "pass \(name) only once")
            }
            guard option.kind == .option, word == name, let value = rest.popFirst() else {
                continue
            }
            guard !Self.looksLikeOption(value) else {
                return .usage(
                    "\(name) needs a value, but '\(value)' looks like an option",
                    next:
                        "if that is the value, write \(name)=\(TerminalSanitizer.shellQuote(value))"
                )
            }
        }
        return nil
    }

    private static func helpHint(_ path: [String]) -> String {
        path.isEmpty
            ? "see 'holdfast help --all'" : "see 'holdfast \(shell: path) --help'"
    }

    private static func unknownCommandError(
        _ word: String, after path: [String], _ names: [String]
    ) -> CommandFailure {
        let before = path.map { "\($0) " }.joined()
        // Suggest only read-only commands, so that a typo cannot lead to a change: 'top' is close
        // to 'stop'.
        let readOnly = names.filter { HoldfastCommand.readOnlyCommandNames.contains(before + $0) }
        let suggestion = SpellingSuggestion.nearest(to: word, among: readOnly)
            .map { "did you mean '\(before)\($0)'?" }
        return .usage(
            "unknown command '\(before)\(word)'",
            next: CommandEquivalentHints.hint(forCommand: before + word) ?? suggestion
                ?? Self.helpHint(path))
    }

    private func unknownOptionError(
        _ word: String, _ path: [String], _ command: CommandHelpDump,
        after positionals: [String], before rest: ArraySlice<String>
    ) -> CommandFailure {
        let (name, option) = (path.joined(separator: " "), Self.optionName(word))
        guard !path.isEmpty else {
            return .usage(
                "option '\(word)' comes before the command",
                next: ["-v", "-V", "-version"].contains(word)
                    ? "to print the version, run 'holdfast --version'"
                    : "put options after the command: holdfast COMMAND \(shell: word)")
        }
        let why = "'\(name)' has no option '\(option)'"
        let dashHint = Self.dashHint(word, path, command, hasKey: !positionals.isEmpty)
        // In `run web sleep -x`, the option belongs to the job's command, and the '--' is missing.
        if command.takesCommand, positionals.count > command.positionalCount {
            return .usage(why, next: Self.commandHint)
        }
        if let hint = CommandEquivalentHints.hint(
            forOption: option, of: name, among: command.optionNames)
        {
            return .usage(why, next: hint)
        }
        let hasLaterKey = zip([word] + rest, rest).contains { previous, next in
            !Self.looksLikeOption(next) && command.option(previous)?.kind != .option
        }
        // `-1`, `-dash` and the `-k` of `lock -k -- true` are more likely arguments than options.
        let isArgument =
            command.takesCommand
            ? positionals.isEmpty && !hasLaterKey && self.words.contains("--")
            : word.count > 2 || word.last?.isNumber == true
        if isArgument, !word.hasPrefix("--"), let dashHint { return .usage(why, next: dashHint) }
        let names = command.optionNames.joined(separator: ", ")
        return .usage(why, next: names.isEmpty ? Self.helpHint(path) : "valid options: \(names)")
    }

    private static func misplacedHelpError(
        _ word: String, after first: String, _ path: [String], _ command: CommandHelpDump
    ) -> CommandFailure {
        let other = Self.dashHint(word, path, command, hasKey: true).map { ", or \($0)" } ?? ""
        return .usage(
            "\(word) comes after the argument '\(first)'",
            next: "run 'holdfast \(shell: path) \(shell: word)'\(other)")
    }

    private static let commandHint = "put the command to run, with its options, after '--'"

    /// Returns a hint on how to pass an argument that starts with a dash.
    ///
    /// Returns `nil` if the command has no way to accept such an argument.
    private static func dashHint(
        _ word: String, _ path: [String], _ command: CommandHelpDump, hasKey: Bool
    ) -> String? {
        if command.takesCommand, hasKey { return Self.commandHint }
        guard command.positionalCount > 0 else { return nil }
        // Only top-level commands accept a second '--'; see `withKeyFirst`.
        if command.takesCommand, path.count > 1 { return nil }
        return "put '--' before an argument that starts with a dash: holdfast \(shell: path)"
            + (hasKey ? " … -- \(shell: word)" : " -- \(shell: word)")
            + (command.takesCommand ? " -- COMMAND" : "")
    }

    // MARK: - Keys that look like options

    /// Rewrites a command line such as `lock -- -k -- true`, in which the first `--` marks `-k` as
    /// a key.
    ///
    /// Returns `nil` if the command line does not have that form.
    private func withKeyFirst() -> [String]? {
        guard let terminator = self.words.firstIndex(of: "--"),
            let name = self.words.first, terminator + 1 < self.words.endIndex,
            CommandHelpDump.load(only: self.words.first).subcommand(name)?.takesCommand
                == true
        else { return nil }
        let key = self.words[terminator + 1]
        let rest = self.words[(terminator + 2)...]
        guard Self.looksLikeOption(key), rest.isEmpty || rest.first == "--" else { return nil }
        return [name, EscapedArgument.escape(key)] + self.words[1..<terminator] + rest
    }
}

/// Escapes an argument that starts with a dash, so that ArgumentParser does not treat it as an
/// option.
///
/// The escape prefix is NUL, which cannot occur in a real process argument.
enum EscapedArgument {
    private static let escapePrefix: Character = "\0"

    static func escape(_ text: String) -> String { String(Self.escapePrefix) + text }

    static func unescape(_ word: String) -> String {
        word.first == Self.escapePrefix ? String(word.dropFirst()) : word
    }
}
