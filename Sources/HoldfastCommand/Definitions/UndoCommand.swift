internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

/// `holdfast undo`: rolls a job back to its previous definition.
struct UndoCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "undo",
        abstract: "Roll back a job to its previous definition.",
        discussion: """
            This also restores a deleted job. A second 'undo' reverts the first. The last five \
            definitions of a job are kept for 30 days. To print one, run 'holdfast get JOB \
            --previous N'. The new run is awaited and watched as in 'holdfast apply'.

            A definition is not kept if its JSON exceeds 64 KiB. If more than 500 jobs are \
            deleted in one minute, only the first 500 are certain to be kept.

            EXIT STATUS:
              0   The job was rolled back and is running.
              1   The job could not be rolled back or is not running.
              4   No earlier definition is available.
              69  There is no quorum, or the agent is unreachable.
              75  The outcome is unknown.

            EXAMPLES:
              # Roll back the last change to a job.
              holdfast undo web
            """)

    @Argument(help: "The job's name.", completion: .keys, transform: Key.argument)
    var key: Key

    @OptionGroup var options: ApplyOptions

    func run() throws {
        let client = try self.options.connection.client()
        let previous = try client.revision(of: self.key, 1)
        try self.options.apply(
            [.init(key: self.key.text, job: previous.job)],
            from: "the definition used until \(Formatting.localizingTimes(previous.until))", client)
    }
}

extension HoldfastClient {
    /// Returns an earlier definition of a job.
    ///
    /// - Parameters:
    ///   - key: The name of the job.
    ///   - number: How many revisions to go back. 1 is the definition before the current one.
    /// - Returns: The definition, and the time until which it was in use.
    /// - Throws: `CommandFailure` if no such revision is retained, or `APIFailure` if the request
    ///   fails.
    func revision(of key: Key, _ number: Int) throws -> JobRevisionDocument {
        let all = try self.wait { try await $0.revisions(of: key.text) }.previous
        guard all.indices.contains(number - 1) else {
            throw CommandFailure(
                summary: "cannot find an earlier definition of '\(key)'",
                why: all.isEmpty
                    ? "no 'apply' has changed the job in the last 30 days, or the definition "
                        + "was not "
                        + "kept (see 'holdfast undo --help')"
                    : "only \(all.count) earlier "
                        + "\(all.count == 1 ? "definition is" : "definitions are") kept",
                next: "run 'holdfast get \(TerminalSanitizer.shellQuote(key.text))' to see the "
                    + "current definition",
                exitStatus: .unknownKey)
        }
        return all[number - 1]
    }
}
