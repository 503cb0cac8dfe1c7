internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords

/// `holdfast kv delete`: deletes a key and its value.
struct KVDeleteCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "delete", abstract: "Delete a key and its value.",
        discussion: """
            Exit status: 0 deleted; 1 the key does not exist, or --if-token or --fence rejected \
            the change; 69 no quorum (nothing was changed); 75 outcome unknown.

            EXAMPLES:
              # Delete a key.
              holdfast kv delete color

              # Delete a key only if its token is still 7.
              holdfast kv delete leader --if-token 7
            """)

    @Argument(help: "The key.", completion: .entries, transform: Key.argument)
    var key: Key

    @Option(help: .init("Delete only if the current value has this token.", valueName: "token"))
    var ifToken: UInt64?

    @Option(
        help: .init(
            "The writer's fencing token. The change is rejected if the key has seen a higher one.",
            valueName: "token"))
    var fence: UInt64?

    @Flag(help: "Print the outcome as JSON.")
    var json = false

    @OptionGroup var bucket: BucketOptions
    @OptionGroup var quorum: KVNoQuorumOptions
    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let client = try self.connection.client()
        let entry = EntryID(bucket: self.bucket.bucket, key: self.key)
        let outcome: EntryWriteOutcome
        do {
            outcome = try self.quorum.send("delete", entry, with: client) {
                EndpointRequest(.deleteEntry, entry.bucket.text, entry.key.text)
                    .with(.ifToken, self.ifToken).with(.fence, self.fence)
            }
        } catch let failure as APIFailure {
            try self.quorum.report(failure, json: self.json)
        }
        if self.json { try Output.json(outcome) }
        try EntryConditionFailureMessage.check(outcome, entry, quiet: self.json)
    }
}
