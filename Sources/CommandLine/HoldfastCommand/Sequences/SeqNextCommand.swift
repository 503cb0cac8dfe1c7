internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCore

/// `holdfast seq next`: allocates the next numbers of a sequence.
struct SeqNextCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "next",
        abstract: "Allocate the next numbers of a sequence and print one per line.",
        discussion: """
            The command allocates the lowest unused numbers, starting at 1. The first call \
            creates the sequence.

            \(SequenceKindOption.helpText)

            Exit status: 0 success; 65 the sequence is of the other kind, or its maximum is \
            reached; 69 no agent, disk full, or no quorum; 75 outcome unknown; 77 \
            permission denied (requires permission to change jobs).

            EXAMPLES:
              # Allocate 100 numbers.
              holdfast seq next orders -n 100

              # Allocate a number even on an isolated host.
              holdfast seq next objects --free
            """)

    @Argument(help: "The name of the sequence.", transform: IDSequenceName.argument)
    var name: IDSequenceName

    @Option(
        name: [.customShort("n"), .customLong("count")],
        help: .init("How many numbers to allocate.", valueName: "count"))
    var count = 1

    @Flag(help: "Print the numbers as JSON ranges.")
    var json = false

    @OptionGroup var kind: SequenceKindOption
    @OptionGroup var connection: ConnectionOptions

    func validate() throws {
        guard (1...Limits.numbersPerCall).contains(self.count) else {
            throw ValidationError("-n must be between 1 and \(Limits.numbersPerCall)")
        }
    }

    func run() throws {
        let numbers = try self.connection.client().send(
            EndpointRequest(.nextNumbers, self.name.text).with(.numberCount, self.count).with(
                .agreed, self.kind.isAgreed))
        guard !self.json else { return try Output.json(numbers) }
        var lines: [UInt8] = []
        for range in numbers.ranges where range.first <= range.last {
            for number in range.first...range.last { lines += Array("\(number)\n".utf8) }
        }
        Output.write(lines)
    }
}
