internal import ArgumentParser
internal import HoldfastCore

/// `holdfast seq`: the command group for allocating short sequential numbers.
struct SeqCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "seq",
        abstract: "Allocate short sequential numbers.",
        discussion: """
            \(SequenceKindOption.helpText)

            Exit status: see the help of each subcommand.

            EXAMPLES:
              # Allocate an invoice number that never changes.
              holdfast seq next invoices

              # Print this host's worker number.
              holdfast seq mine workers
            """,
        subcommands: [
            SeqNextCommand.self, SeqMineCommand.self, SeqListCommand.self, SeqMapCommand.self,
            SeqWatchCommand.self, SeqResumeCommand.self, SeqCreateCommand.self,
            SeqDeleteCommand.self,
        ])
}

/// The flags that require one kind of sequence.
struct SequenceKindOption: ParsableArguments {
    enum Kind: EnumerableFlag {
        case agreed, free

        static func help(for value: Self) -> ArgumentHelp? {
            value == .agreed
                ? "Refuse a free sequence." : "Work without a quorum, at the risk of duplicates."
        }
    }

    static let helpText = """
        The first use of a sequence fixes its kind. By default, it is agreed: each number needs a \
        quorum, is issued once, and never changes. A sequence that begins with --free also works \
        on an isolated host, but can issue a number twice. One of the hosts is then renumbered, \
        which 'holdfast seq watch' reports.
        """

    @Flag var kind: Kind?

    var isAgreed: Bool? { self.kind.map { $0 == .agreed } }
}

extension IDSequenceName {
    static func argument(_ text: String) throws -> IDSequenceName {
        do {
            return try IDSequenceName(text)
        } catch {
            throw ValidationError(error.reason)
        }
    }
}
