internal import ArgumentParser
internal import HoldfastCore

/// `holdfast seq`: the command group for allocating short sequential numbers.
struct SeqCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "seq",
        abstract: "Allocate short sequential numbers, even without a quorum.",
        discussion: """
            Connected hosts never issue the same number twice. Hosts that are partitioned, or of \
            which one is down, can issue duplicates. When they reconnect, one host keeps the \
            number and the other is renumbered. 'holdfast seq watch' reports each renumbering.

            \(AgreedSequenceOption.helpText)

            Exit status: see the help of each subcommand.

            EXAMPLES:
              # Allocate an invoice number that never changes.
              holdfast seq next invoices --agreed

              # Print this host's worker number.
              holdfast seq mine workers
            """,
        subcommands: [
            SeqNextCommand.self, SeqMineCommand.self, SeqListCommand.self, SeqMapCommand.self,
            SeqWatchCommand.self, SeqResumeCommand.self, SeqCreateCommand.self,
            SeqDeleteCommand.self,
        ])
}

/// The `--agreed` flag, which requires a quorum to confirm each sequence number.
struct AgreedSequenceOption: ParsableArguments {
    static let helpText = """
        Use --agreed for numbers that must never change, such as numbers that are printed or sent \
        to customers. It requires a quorum. Omit it if a host must work while isolated and your \
        programs can handle renumbering. The first use of a sequence fixes this choice.
        """

    @Flag(help: "Require a quorum, so that numbers are never renumbered.")
    var agreed = false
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
