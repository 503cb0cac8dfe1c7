internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCore

/// `holdfast seq map`: prints the current value of a number that may have been renumbered.
struct SeqMapCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "map",
        abstract: "Print the current value of a number that was issued to this host.",
        discussion: """
            If the number was renumbered, the command prints the new number. Otherwise it prints \
            the same number.

            Exit status: 0 success; 65 unknown sequence, or the number was never issued; 69 no \
            agent.

            EXAMPLES:
              # Check whether order number 7 was renumbered.
              holdfast seq map orders 7
            """)

    @Argument(help: "The name of the sequence.", transform: IDSequenceName.argument)
    var name: IDSequenceName

    @Argument(help: "The number as originally issued.")
    var number: UInt64

    @Flag(help: "Print the number and its host as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let number = try self.connection.client().send(
            EndpointRequest(.mapNumber, self.name.text).with(.issuedNumber, self.number))
        self.json ? try Output.json(number) : Output.line("\(number.number)")
    }
}
