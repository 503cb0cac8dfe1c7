internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastJSON

/// A command's name, options and subcommands, decoded from ArgumentParser's JSON help dump.
struct CommandHelpDump: Decodable {
    struct Argument: Decodable {
        enum Kind: String, Decodable {
            case positional, option, flag
        }

        struct Name: Decodable {
            var kind: String
            var name: String

            var text: String { (self.kind == "long" ? "--" : "-") + self.name }
        }

        var kind: Kind
        var isRepeating: Bool
        var shouldDisplay: Bool?
        var parsingStrategy: String
        var names: [Name]?

        /// The option's first name, which is used as its canonical name.
        var name: String { self.names?.first?.text ?? "" }
    }

    private struct Root: Decodable {
        var command: CommandHelpDump
    }

    var commandName: String
    var discussion: String?
    var aliases: [String]?
    var subcommands: [CommandHelpDump]?
    var arguments: [Argument]?

    /// Returns the outline of the root command, restricted to the subcommand `name` if that
    /// subcommand exists.
    ///
    /// It stops the program if ArgumentParser has changed the format of its help dump, because no command line could be
    /// checked.
    static func load(only name: String? = nil) -> CommandHelpDump {
        // Dumping all commands takes 50 times as long as dumping one.
        let selected = HoldfastCommand.configuration.subcommands.first { $0._commandName == name }
        let dump = (selected ?? HoldfastCommand.self)._dumpHelp()
        guard var outline = try? JSON.decode(Root.self, from: dump.utf8).command else {
            preconditionFailure(
                "cannot read ArgumentParser's help dump; build with the version in units/dependencies.txt"
            )
        }
        guard selected != nil else { return outline }
        outline.subcommands?.removeAll { $0.commandName == "help" }
        return CommandHelpDump(commandName: "holdfast", subcommands: [outline])
    }

    func subcommand(_ name: String) -> CommandHelpDump? {
        self.subcommands?.first { $0.commandName == name || $0.aliases?.contains(name) == true }
    }

    func option(_ name: String) -> Argument? {
        self.arguments?.first { argument in
            argument.names?.contains { $0.text == name } == true
        }
    }

    /// The names of the command's visible options.
    ///
    /// An option is listed by its long name, or by its short name if it has no long name.
    var optionNames: [String] {
        (self.arguments ?? []).filter { $0.shouldDisplay != false }.compactMap { argument in
            (argument.names?.first { $0.kind == "long" } ?? argument.names?.first)?.text
        }.filter { $0 != "--help" && $0 != "--version" }
    }

    /// The number of positional parameters before '--'.
    var positionalCount: Int {
        (self.arguments ?? []).count {
            $0.kind == .positional && $0.parsingStrategy != "postTerminator"
        }
    }

    /// Whether the arguments after `--` form a command to run, as in `holdfast run KEY -- COMMAND`.
    var takesCommand: Bool {
        self.arguments?.contains { $0.parsingStrategy == "postTerminator" } == true
    }
}
