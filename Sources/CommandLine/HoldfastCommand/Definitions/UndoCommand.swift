internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords

/// `holdfast undo`: takes the last release of some jobs back.
struct UndoCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "undo",
        abstract: "Roll back jobs to their previous release.",
        discussion: """
            Each job gets the revision that it had after its last successful deployment before the \
            present one. Repeat the command to go further back. A deleted job is restored. Run \
            'holdfast revisions JOB' to see the choices.

            An instance takes its release back in its whole pool, including the instances that the \
            release has added or removed. If the last deployment has not reached a job, or was \
            reverted, the job stays as it is, and that deployment stops.

            With --to, only the named jobs change. For a template, give a revision of its first \
            instance, and the others return to the same release.

            The cluster performs the rollback like 'holdfast apply', and the restored definitions get \
            new revision numbers. A migration is not run again.

            EXIT STATUS:
              0   The job was rolled back. It is running, or it stays stopped or scheduled.
              1   The job could not be rolled back or is not running, or the
                  rollback was superseded.
              4   No suitable revision is available.
              69  There is no quorum, or the agent is unreachable.
              75  The outcome is unknown.

            EXAMPLES:
              # Roll back to the previous release.
              holdfast undo web

              # Roll back to revision 3.
              holdfast undo web --to 3
            """)

    @Argument(help: JobSelection.help, completion: .keys, transform: KeyPattern.argument)
    var keys: [KeyPattern]

    @Option(help: .init("Restore this revision, however it ran.", valueName: "revision"))
    var to: UInt64?

    @OptionGroup var options: ApplyOptions

    func run() throws {
        let client = try self.options.connection.client()
        // Only the agent knows the instances of a pool that was deleted.
        let deleted = try self.keys.filter {
            try $0.isTemplate && client.jobs(matching: $0).isEmpty
        }
        let others = self.keys.filter { !deleted.contains($0) }
        var keys = try JobSelection(others, to: "roll back", client) { $0.revision != nil }.keys
        keys += try deleted.map { try Key($0.description) }
        let names = Set(keys.map { $0.template ?? $0 })
        guard self.to == nil || names.count == 1 else {
            throw ValidationError("--to requires one job, or the instances of one template")
        }
        let request = UndoRequest(
            keys: keys.map(\.text), revision: self.to, options: try self.options.deploymentOptions()
        )
        let watcher = try DeploymentWatcher(of: "the rollback", client) {
            try await $0.call(EndpointRequest(.undoJobs, body: request))
        }
        for row in watcher.rows {
            let name = TerminalSanitizer.shellQuote(row.key)
            if let revision = row.restoredRevision {
                Output.error("holdfast: restoring revision \(revision) of \(name)")
            } else if let revision = row.revision {
                Output.error(
                    "holdfast: \(name) keeps revision \(revision)"
                )
            }
        }
        try self.options.report(watcher, of: nil, client)
    }
}
