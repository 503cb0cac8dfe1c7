internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCore

/// `holdfast seq mine`: prints this host's own number in a sequence.
struct SeqMineCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "mine",
        abstract: "Print this host's own number in a sequence.",
        discussion: """
            The first call allocates the number. Later calls print the same number, even after a \
            restart. If another host took the same number during a partition, this host may be \
            renumbered. 'holdfast seq watch' reports that change.

            \(SequenceKindOption.helpText)

            Exit status: 0 success; 65 the sequence is of the other kind; 69 no agent, disk \
            full, or no quorum; 75 outcome unknown; 77 permission denied (requires \
            permission to change jobs).

            EXAMPLES:
              # Print this host's worker number.
              holdfast seq mine workers
            """)

    @Argument(help: "The name of the sequence.", transform: IDSequenceName.argument)
    var name: IDSequenceName

    @Flag(help: "Print the number and its host as JSON.")
    var json = false

    @OptionGroup var kind: SequenceKindOption
    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let number = try self.connection.client().send(
            EndpointRequest(.hostNumber, self.name.text).with(.agreed, self.kind.isAgreed))
        self.json ? try Output.json(number) : Output.line("\(number.number)")
    }
}
