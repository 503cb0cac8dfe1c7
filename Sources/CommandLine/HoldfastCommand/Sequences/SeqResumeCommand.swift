internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

/// `holdfast seq resume`: resumes an agreed sequence that a recovery or restore has put on hold.
struct SeqResumeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "resume",
        abstract: "Resume an agreed sequence after a recovery or restore.",
        discussion: """
            'holdfast recover' and 'holdfast init --from' hold every agreed sequence, because the \
            lost hosts may have issued more numbers. Look up the highest number in your \
            application's data, or choose one that is certainly higher. A sequence never moves \
            backward.

            Exit status: 0 resumed; 65 the sequence is not agreed, or ends below --above; 69 no \
            quorum; 75 outcome unknown; 77 permission denied.

            EXAMPLES:
              # Continue with invoice number 5001.
              holdfast seq resume invoices --above 5000
            """)

    @Argument(help: "The name of the sequence.", transform: IDSequenceName.argument)
    var name: IDSequenceName

    @Option(help: .init("The highest number that is in use.", valueName: "number"))
    var above: UInt64

    @Flag(help: "Print the highest issued number as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let client = try self.connection.client()
        let known = try client.send(EndpointRequest(.listSequences)).sequences
        let own = known.first { $0.sequence == self.name.text }
        let last = try client.send(
            EndpointRequest(.resumeSequence, self.name.text).with(
                .highestInUse, text: String(self.above)))
        if own == nil { Output.error("warning: '\(self.name)' did not exist, and was created") }
        let held = known.filter { $0.held == true && $0.sequence != self.name.text }.map(\.sequence)
        if !held.isEmpty { Output.error("warning: still held: \(Formatting.names(held))") }
        guard !self.json else { return try Output.json(last) }
        if let maximum = own?.max, last.number >= maximum {
            return Output.line("\(self.name) has no numbers left")
        }
        Output.line("\(self.name) continues with \(last.number + 1)")
    }
}
