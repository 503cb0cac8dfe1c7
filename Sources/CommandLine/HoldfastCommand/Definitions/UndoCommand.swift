internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

/// `holdfast undo`: takes the last release of some jobs back.
struct UndoCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "undo",
        abstract: "Return jobs to their rollback point.",
        discussion: """
            Each job or pool returns to its rollback point, which 'holdfast revisions JOB' marks. That \
            is what it had before its last change or deletion, unless that had failed or was left \
            unfinished. The point does not move, so repeating the command is safe. Jobs that you name \
            together must have their points from the same deployment.

            With --to, the first job gets that revision, and the others get what they had at that \
            time. For a pool, give a revision of its first instance.

            If an open deployment of the jobs prunes or has --auto-revert, the command first reverts it. \
            A deleted job returns only with --to if a job was created since, which may be its successor.

            The cluster performs the rollback like 'holdfast apply', and the restored definitions get \
            new revision numbers. A migration is not run again. A deleted job returns with its own pause \
            or stop, and with its last success.

            EXIT STATUS:
              0   The job was rolled back. It is running, or it stays stopped or scheduled.
              1   The job could not be rolled back or is not running, or the
                  rollback was ambiguous or superseded, or has given up a tick
                  without --skip-ticks.
              4   No suitable revision is available.
              65  The cluster has refused the rollback, such as for a tick that waits.
              69  There is no quorum, or the agent is unreachable.
              75  The outcome is unknown.

            EXAMPLES:
              # Take back the last change.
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
        // Only the agent knows the jobs and instances that were deleted.
        var keys: [String] = []
        for pattern in self.keys {
            let isName =
                pattern.isLiteral && !pattern.description.contains("\\") || pattern.isTemplate
            keys +=
                try isName
                ? [pattern.prefix]
                : JobSelection([pattern], to: "roll back", client) { $0.revision != nil }.keys.map(
                    \.text)
        }
        var seen = Set<ByteEqualString>()
        let request = UndoRequest(
            keys: keys.filter { seen.insert(ByteEqualString($0)).inserted }, revision: self.to,
            options: try self.options.deploymentOptions())
        func submit() throws -> DeploymentWatcher {
            try DeploymentWatcher(of: "the rollback", client) {
                try await $0.call(EndpointRequest(.undoJobs, body: request))
            }
        }
        var watcher = try submit()
        while watcher.rows.isEmpty, watcher.deployment.ended == nil {
            Output.error(
                "holdfast: waiting for the revert of deployment \(watcher.deployment.number)")
            try watcher.follow(waits: true, remedy: nil) { _, _ in }
            CommandDeadline.restart()
            do {
                watcher = try submit()
            } catch let error as APIFailure
                where error.exitStatus == .unknownKey && self.to == nil
                && watcher.deployment.reverted == true
            {
                // The revert has deleted a new job, which has nothing to return to.
                if self.options.json {
                    try Output.json(ApplyResult(deployment: watcher.deployment, results: []))
                }
                return Output.error(
                    "holdfast: deployment \(watcher.deployment.number) was reverted")
            }
        }
        if self.to == nil, !watcher.rows.contains(where: \.isModified) {
            Output.error(
                "holdfast: nothing changes, because this is the rollback point; --to goes further back"
            )
        }
        for row in watcher.rows {
            let name = TerminalSanitizer.shellQuote(row.key)
            if let revision = row.restoredRevision {
                Output.error("holdfast: restoring revision \(revision) of \(name)")
            } else if let revision = row.revision {
                Output.error("holdfast: \(name) keeps revision \(revision)")
            }
        }
        try self.options.report(watcher, of: nil, client)
    }
}
