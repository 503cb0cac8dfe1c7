import ArgumentParser

/// Attacks the protocol in virtual time; each way of doing so is a command of its own.
@main
struct Simulate: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "holdfast-simulate",
        abstract: "Attacks the protocol in virtual time, and says which promise was broken where.",
        discussion: """
            Without a command, 'run' is meant: holdfast-simulate --seed 7

            Exit status: 0 if every promise was kept, 1 if one was broken, 64 for a wrong option.
            """,
        subcommands: [RunWorlds.self, RunSequences.self, Explore.self],
        defaultSubcommand: RunWorlds.self)
}
