internal import ArgumentParser
internal import HoldfastAPI

/// `holdfast kv owner`: prints the process, host, key or expiry time that a value is bound to.
struct KVOwnerCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "owner",
        abstract: "Show the process, host, key or expiry time that a value is bound to.",
        discussion: """
            The command prints one line for each binding. It prints nothing for an unbound value, \
            which stays until it is deleted or replaced.

            Exit status: 0 the key exists; 4 the key does not exist; 69 no quorum or no agent.

            EXAMPLES:
              # Show which process owns a key.
              holdfast kv owner db/primary
            """)

    @OptionGroup var options: EntryReadOptions

    @Flag(help: "Print the bindings as JSON.")
    var json = false

    func run() throws {
        let document = try self.options.read(json: self.json, withValue: false)
        guard !self.json else { return try Output.json(Owner(document)) }
        for line in document.bindings?.lines ?? [] { Output.line(line) }
    }

    private struct Owner: Encodable {
        var bucket: String
        var key: String
        var token: UInt64
        var bindings: EntryLifetimeDocument?
        var basis: EntryDocument.Basis

        init(_ document: EntryDocument) {
            self.bucket = document.bucket
            self.key = document.key
            self.token = document.token
            self.bindings = document.bindings
            self.basis = document.basis
        }
    }
}
