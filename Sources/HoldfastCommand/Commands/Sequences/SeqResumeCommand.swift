internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCore

/// Releases an agreed sequence that a recovery holds.
struct SeqResumeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "resume",
        abstract: "Continue an agreed sequence after a recovery, above the numbers in use.",
        discussion: """
            'holdfast recover' and 'holdfast init --from' hold every agreed sequence, because the lost \
            hosts may have given more numbers. Look up the highest number where the numbers are used, \
            or choose one that is certainly higher. A sequence never goes back.

            Exit status: 0 resumed; 65 the sequence is not an agreed one; 69 no quorum; 75 the outcome \
            is not known; 77 not permitted.
            """)

    @Argument(help: "The sequence.", transform: SequenceName.argument)
    var name: SequenceName

    @Option(help: .init("The highest number that is in use.", valueName: "number"))
    var after: UInt64

    @Flag(help: "Print the highest number that counts as given, as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let last = try self.connection.client().resume(self.name, after: self.after)
        guard !self.json else { return try Output.json(last) }
        Output.line("\(self.name) continues with \(last.number + 1)")
    }
}
