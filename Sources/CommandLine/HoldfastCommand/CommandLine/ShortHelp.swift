internal import ArgumentParser

/// The output of `holdfast --help`, which fits a terminal of 24 lines and 80 columns.
enum ShortHelp {
    /// The command lines that print it.
    static let requests = [[], ["--help"], ["-h"], ["-help"], ["help"]]

    private static let commands: [any ParsableCommand.Type] = [
        DevCommand.self, InitCommand.self, ApplyCommand.self, UndoCommand.self, RunCommand.self,
        WhereisCommand.self, LockCommand.self, PsCommand.self, ShowCommand.self, LogsCommand.self,
        StopCommand.self, QueueCommand.self, StatusCommand.self, UICommand.self,
    ]

    private static func row(_ command: any ParsableCommand.Type) -> String {
        let name = command.configuration.commandName ?? ""
        let padding = String(repeating: " ", count: 10 - name.count)
        return "  " + name + padding + command.configuration.abstract
    }

    static let text = """
        \(HoldfastCommand.configuration.abstract)

        \(Self.commands.map(Self.row).joined(separator: "\n"))

        Example: holdfast run web -- /opt/app/server

        'holdfast COMMAND --help' explains a command, and 'holdfast help --all' lists
        all commands. The manual is in /usr/share/doc/holdfast/manual.
        """
}
