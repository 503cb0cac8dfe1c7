internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

/// `holdfast seq create`: creates an agreed sequence with a first and a highest number.
struct SeqCreateCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "create",
        abstract: "Create an agreed sequence with a first and a highest number.",
        discussion: """
            A request that would exceed --max fails and issues \
            no number. Repeating the command with the same options changes nothing.

            Exit status: 0 success; 1 the sequence exists with other settings; 65 --max is below \
            --start; 69 no quorum; 75 outcome unknown (safe to retry).

            EXAMPLES:
              # Continue the invoice numbers of an earlier system.
              holdfast seq create invoices --start 5001

              # Issue worker IDs that fit in 10 bits.
              holdfast seq create workers --max 1023
            """)

    @Argument(help: "The name of the sequence.", transform: IDSequenceName.argument)
    var name: IDSequenceName

    @Option(help: .init("The first number, at least 1.", valueName: "number"))
    var start: UInt64 = 1

    @Option(help: .init("The highest number. (default: no limit)", valueName: "number"))
    var max: UInt64?

    @Flag(help: "Print the sequence as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    func validate() throws {
        let range: ClosedRange<UInt64> = 1...1_000_000_000_000_000
        guard range.contains(self.start), range.contains(self.max ?? 1) else {
            throw ValidationError("--start and --max must be from 1 to \(range.upperBound)")
        }
    }

    func run() throws {
        let sequence = try self.connection.client().send(
            EndpointRequest(.createSequence, self.name.text).with(
                .firstNumber, text: String(self.start)
            )
            .with(.maximumNumber, text: self.max?.description))
        guard !self.json else { return try Output.json(sequence) }
        Output.line(
            "agreed sequence '\(self.name)' starts at \(self.start)"
                + (self.max.map { " and ends at \($0)" } ?? ""))
    }
}
