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
        let last = try client.send(
            EndpointRequest(.resumeSequence, self.name.text).with(
                .highestInUse, text: String(self.above)))
        guard !self.json else { return try Output.json(last) }
        let list = try? client.send(EndpointRequest(.getSequence, self.name.text))
        if let maximum = list?.sequences.first?.max, last.number >= maximum {
            return Output.line("\(self.name) has no numbers left")
        }
        Output.line("\(self.name) continues with \(last.number + 1)")
    }
}
