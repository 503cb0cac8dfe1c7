internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

/// `holdfast seq delete`: deletes an agreed sequence.
struct SeqDeleteCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "delete", abstract: "Delete an agreed sequence.",
        discussion: """
            The next use of the name starts a new sequence at 1, which issues the same numbers \
            again. Stop the sequence's clients first. Only agreed sequences can be deleted.

            Exit status: 0 deleted; 1 a job uses the sequence, it is held, or you declined; 4 \
            unknown sequence; 64 --yes is missing; 65 the sequence is not agreed; 69 no quorum; 75 \
            outcome unknown.

            EXAMPLES:
              # Delete a sequence without a prompt.
              holdfast seq delete test-invoices --yes
            """)

    @Argument(help: "The name of the sequence.", transform: IDSequenceName.argument)
    var name: IDSequenceName

    @Flag(name: .shortAndLong, help: "Do not ask for confirmation.")
    var yes = false

    @Flag(help: "Print the sequence's last state as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        if !self.yes {
            try Output.confirm(
                "delete sequence '\(self.name)'",
                question: "Delete '\(self.name)' and allow its numbers to be issued again?",
                next: "add --yes, if its numbers may be issued again")
        }
        let sequence = try self.connection.client().send(
            EndpointRequest(.deleteSequence, self.name.text))
        guard !self.json else { return try Output.json(sequence) }
        Output.line(
            "deleted sequence '\(self.name)', which had issued "
                + Formatting.count(sequence.issued, "number"))
    }
}
