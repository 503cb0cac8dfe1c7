internal import ArgumentParser

/// `holdfast kv`: the command group for the consistent key-value store.
struct KVCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "kv",
        abstract: "Read, write and watch values in the consistent key-value store.",
        discussion: """
            A value holds up to 64 KiB of arbitrary bytes and is stored under a key in a bucket. \
            A bucket exists while it contains a key. Every change gives the value a new, higher \
            token.

            'kv put' does not overwrite an existing value unless you pass --replace or \
            --if-token.

            Exit status: see the help of each subcommand.

            EXAMPLES:
              # Set a value, then read it.
              holdfast kv put color blue --replace
              holdfast kv get color
            """,
        subcommands: [
            KVPutCommand.self, KVGetCommand.self, KVDeleteCommand.self, KVListCommand.self,
            KVOwnerCommand.self, KVWatchCommand.self,
        ])
}
