internal import ArgumentParser
internal import HoldfastCore

/// Short numbers for programs.
struct SeqCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "seq",
        abstract: "Give short numbers, even to a host that is alone.",
        discussion: """
            Hosts that all see each other never give a number twice. Hosts that were parted may have, \
            also because one was down: when they meet again, one owner keeps the number, and \
            the other gets a new one and is told by 'seq watch'.

            \(AgreedOption.advice)
            """,
        subcommands: [
            SeqNextCommand.self, SeqMineCommand.self, SeqInfoCommand.self, SeqMapCommand.self,
            SeqWatchCommand.self, SeqResumeCommand.self,
        ])
}

/// Whether a majority has to agree.
struct AgreedOption: ParsableArguments {
    static let advice = """
        Take --agreed where a number can never be changed later, as when it is printed or sent \
        away: it is given with a majority only. Leave it out where a host has to start alone, \
        and its programs can take another number.
        """

    @Flag(help: "Only with a majority, and never renumbered.")
    var agreed = false
}

extension SequenceName {
    static func argument(_ text: String) throws -> SequenceName {
        do {
            return try SequenceName(text)
        } catch {
            throw ValidationError(error.reason)
        }
    }
}
