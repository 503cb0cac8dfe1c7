internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords

/// Deletes a value.
struct KVDeleteCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "delete", abstract: "Delete a value.",
        discussion: """
            Exit status: 0 deleted; 1 there was none, or the condition does not hold; 69 no \
            quorum, and nothing was changed; 75 the outcome is not known.
            """)

    @Argument(help: "The key.", completion: .entries, transform: Key.argument)
    var key: Key

    @Option(help: .init("Only the value with this token.", valueName: "token"))
    var ifToken: UInt64?

    @Option(
        help: .init(
            "The fencing token of the writer; refused if a higher one was seen.",
            valueName: "token"))
    var fence: UInt64?

    @Flag(help: "Print the outcome as JSON.")
    var json = false

    @OptionGroup var bucket: BucketOptions
    @OptionGroup var quorum: QuorumOptions
    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let client = try self.connection.client()
        let entry = EntryID(bucket: self.bucket.bucket, key: self.key)
        let outcome: EntryOutcome
        do {
            outcome = try self.quorum.attempt("delete \(entry)") {
                timeouts throws(APIFailure) in
                try client.delete(
                    entry, ifToken: self.ifToken, fence: self.fence, timeouts)
            }
        } catch let failure as APIFailure {
            try self.quorum.report(failure, json: self.json)
        }
        if self.json { try Output.json(outcome) }
        try EntryRefusal.check(outcome, entry, quiet: self.json)
    }
}
