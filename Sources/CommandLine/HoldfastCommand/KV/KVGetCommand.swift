internal import ArgumentParser
internal import HoldfastAPI

/// `holdfast kv get`: prints the value of a key.
struct KVGetCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "get",
        abstract: "Print the value of a key.",
        discussion: """
            The read goes to a quorum, so it reflects every write that completed before it. The \
            value is printed unchanged, except that control characters are escaped on a terminal.

            Exit status: 0 success; 4 the key does not exist; 69 no quorum or no agent.

            EXAMPLES:
              # Print a value.
              holdfast kv get color

              # Print a value with its token.
              holdfast kv get color --json
            """)

    @OptionGroup var options: EntryReadOptions

    @Flag(help: "Print the value and its metadata as JSON.")
    var json = false

    func run() throws {
        let document = try self.options.read(json: self.json)
        self.json ? try Output.json(document) : EntryValuePrinter.show(document)
    }
}
