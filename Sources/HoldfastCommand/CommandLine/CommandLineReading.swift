internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCore

/// Reads a command line more strictly than the parser, which looks for options anywhere and takes
/// the last of two.
struct CommandLineReading {
    private static let helpNames: Set = ["-h", "-help", "--help", "--help-hidden", "--version"]
    /// Options that the parser answers by itself.
    private static let ownNames = ["--generate-completion-script", "--experimental-dump-help"]

    private let words: [String]

    private init(_ words: [String]) {
        self.words = words
    }

    /// The command that is written in `words`.
    static func command(_ words: [String]) throws -> any ParsableCommand {
        // The parser takes long to find this out, and ever longer for each word of a command.
        if words == ["--version"] { throw CleanExit.message(Version.text) }
        if ["run", "each", "queue"].contains(words.first),
            words.drop(while: { $0 != "--" }).count > 2 * Limits.argumentCount
        {
            throw ValidationError("the command has more than \(Limits.argumentCount) words")
        }
        let reading = Self(words)
        if reading.isSuspicious, let mistake = reading.mistake() { throw mistake }
        do {
            return try HoldfastCommand.parseAsRoot(words)
        } catch {
            if let mistake = reading.mistake() { throw mistake }
            guard let other = reading.withKeyFirst() else { throw error }
            return try HoldfastCommand.parseAsRoot(other)
        }
    }

    /// Whether an error of this command line is to be JSON, too.
    static func wantsJSON(_ words: [String]) -> Bool {
        let options = words.prefix { $0 != "--" }
        if options.contains("--json") || options.contains("--output=json") { return true }
        return zip(options, options.dropFirst()).contains { name, value in
            value == "json" && (name == "-o" || name == "--output")
        }
    }

    /// Whether the parser may accept a wrong command line; this check is cheap, unlike `mistake`.
    private var isSuspicious: Bool {
        let names = self.words.prefix { $0 != "--" }.filter(Self.looksLikeOption).map(Self.name)
        // The parser would read `-dash` as four options, one of them for help.
        if names.contains(where: { !$0.hasPrefix("--") && $0.count > 2 }) { return true }
        if names.contains(where: Self.helpNames.contains) { return true }
        if Set(names).count < names.count { return true }
        // A short and a long name may mean the same option.
        return names.count > 1 && names.contains { !$0.hasPrefix("--") }
    }

    private static func looksLikeOption(_ word: String) -> Bool {
        word.hasPrefix("-") && word != "-"
    }

    /// The part before `=`.
    private static func name(_ word: String) -> String {
        word.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            .first.map(String.init) ?? word
    }

    // MARK: - Mistakes

    /// The mistake in the command line, if the parser would say nothing or something else about it.
    private func mistake() -> ValidationError? {
        guard var command = try? CommandOutline.read(only: self.words.first) else { return nil }
        var path: [String] = []
        var seen: Set<String> = []
        var first: String?
        var rest = self.words.prefix { $0 != "--" }[...]
        while let word = rest.popFirst() {
            guard Self.looksLikeOption(word) else {
                if let next = command.subcommand(word) {
                    command = next
                    path.append(word)
                } else if let names = command.subcommands?.map(\.commandName), !names.isEmpty {
                    // `help` is the parser's own command, which shows the help of others.
                    return word == "help" && path.isEmpty
                        ? nil : Self.unknown(word, after: path, names)
                } else {
                    first = first ?? word
                }
                continue
            }
            let name = Self.name(word)
            if Self.ownNames.contains(name) { return nil }
            if Self.helpNames.contains(word) {
                return first.map { Self.lateHelp(word, after: $0, path, command) }
            }
            guard let option = command.option(name) else {
                return Self.unknown(option: word, path, command, hasKey: first != nil)
            }
            if !option.isRepeating, !seen.insert(option.name).inserted {
                return ValidationError("\(name) is given twice; give it once")
            }
            guard option.kind == .option, word == name, let value = rest.popFirst() else {
                continue
            }
            guard !Self.looksLikeOption(value) else {
                return ValidationError(
                    "\(name) has no value: '\(value)' looks like an option; if it is the value, "
                        + "write \(name)=\(Printable.shellWord(value))")
            }
        }
        return nil
    }

    private static func unknown(
        _ word: String, after path: [String], _ names: [String]
    ) -> ValidationError {
        let before = path.map { "\($0) " }.joined()
        // A slip must not end in a change: 'top' is near 'stop'.
        let harmless = names.filter { HoldfastCommand.lookingNames.contains(before + $0) }
        let near = Suggestion.nearest(to: word, among: harmless)
            .map { "; did you mean '\(before)\($0)'?" }
        return ValidationError("there is no command '\(before)\(word)'\(near ?? "")")
    }

    private static func unknown(
        option word: String, _ path: [String], _ command: CommandOutline, hasKey: Bool
    ) -> ValidationError {
        guard !path.isEmpty else {
            return ValidationError(
                "'\(word)' stands before the command; put it behind: holdfast COMMAND \(word)")
        }
        // One letter is too little for a suggestion.
        let names = (command.arguments ?? []).flatMap { $0.names ?? [] }.map(\.text)
            .filter { word.hasPrefix("--") && $0.hasPrefix("--") }
        let near = Suggestion.nearest(to: Self.name(word), among: names)
            .map { "; did you mean \($0)?" }
        return ValidationError(
            "'\(word)' is no option of '\(path.joined(separator: " "))'\(near ?? "")"
                + Self.hint(word, path, command, hasKey: hasKey))
    }

    private static func lateHelp(
        _ word: String, after first: String, _ path: [String], _ command: CommandOutline
    ) -> ValidationError {
        ValidationError(
            "\(word) stands behind '\(first)'; for help or version put it before that"
                + Self.hint(word, path, command, hasKey: true))
    }

    /// How to write a word that is no option.
    private static func hint(
        _ word: String, _ path: [String], _ command: CommandOutline, hasKey: Bool
    ) -> String {
        let name = path.joined(separator: " ")
        let word = Printable.shellWord(word)
        guard !command.takesCommand else {
            return hasKey
                ? "; what belongs to the command stands after '--'"
                : "; if it is the key: holdfast \(name) -- \(word) -- COMMAND"
        }
        guard command.arguments?.contains(where: { $0.kind == .positional }) == true else {
            return ""
        }
        return "; if it is no option, put '--' before it: holdfast \(name)"
            + (hasKey ? " … -- \(word)" : " -- \(word)")
    }

    // MARK: - A key that looks like an option

    /// Reads `lock -- -k -- true`, where the first '--' makes `-k` a key.
    private func withKeyFirst() -> [String]? {
        guard let terminator = self.words.firstIndex(of: "--"),
            let name = self.words.first, terminator + 1 < self.words.endIndex,
            (try? CommandOutline.read(only: self.words.first))?.subcommand(name)?.takesCommand
                == true
        else { return nil }
        let key = self.words[terminator + 1]
        let rest = self.words[(terminator + 2)...]
        guard Self.looksLikeOption(key), rest.isEmpty || rest.first == "--" else { return nil }
        return [name, ShieldedText.shield(key)] + self.words[1..<terminator] + rest
    }
}

/// A text that the parser must not take for an option.
///
/// The mark is a character that no argument of a process can hold.
enum ShieldedText {
    private static let mark: Character = "\0"

    static func shield(_ text: String) -> String { String(Self.mark) + text }

    static func text(_ word: String) -> String {
        word.first == Self.mark ? String(word.dropFirst()) : word
    }
}
