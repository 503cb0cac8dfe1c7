internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastSpec

/// `holdfast apply`: creates or updates the jobs in jobs files.
struct ApplyCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "apply",
        abstract: "Create or update the jobs in jobs files.",
        discussion: """
            The cluster plans and performs the deployment, and the command only watches it. It \
            continues after Ctrl-C or a lost connection. A later deployment of the same jobs \
            supersedes it, or is refused if this one prunes or has --auto-revert.

            Unchanged jobs are not restarted. Run 'holdfast diff' first to preview the changes. \
            A refusal changes nothing.

            The hosts first rehearse the launches of changed jobs, and of new schedules, queues \
            and templates. A job that none of them could launch is refused.

            Each job belongs to one set, which its file names with 'set', or else by its path. No \
            other set changes it. To move a job, give both files. If a file has moved, add --adopt.

            After a success, a set has exactly the jobs of its files. Dropping a job needs --prune. \
            The migrations then run, the dropped jobs end, and only then do the new ones start.

            Each changed job must become ready, and its new run is then watched for \
            --min-healthy-time. Scheduled jobs and queues are not watched. A job that cannot \
            start on one host but becomes ready on another succeeds with a warning.

            Each migration is awaited, and its dependents change after it has succeeded. If it has \
            exited with a failure, the next 'apply' of those changes repeats it. A running \
            migration is never replaced. The running instances of a template \
            change one at a time. After a failure, the remaining ones keep their definition. After \
            a success, the instances above a lowered 'instances' are deleted.

            A deployment that deletes or retimes a schedule is refused while one of its ticks \
            waits, unless it has --skip-ticks. The new schedules count from its start, so a tick \
            that is due meanwhile runs late.

            EXIT STATUS:
              0   All jobs were applied, and the changed jobs are running.
              1   A job could not be applied, or did not start or stay running,
                  even if it was reverted. Or the deployment was superseded,
                  or has given up a tick without --skip-ticks.
              64  A deletion needs confirmation.
              65  The jobs file is invalid or unreadable, or the cluster has
                  refused it.
              69  There is no quorum, or the agent is unreachable.
              75  The outcome is unknown. See 'holdfast status'.

            EXAMPLES:
              # Apply a jobs file and wait until its jobs are running.
              holdfast apply jobs.yaml

              # Apply a directory, and delete the jobs that were removed from it.
              holdfast apply jobs/ --prune --yes

              # Roll back all changes if a job fails to start.
              holdfast apply jobs.yaml --auto-revert
            """)

    @OptionGroup var sources: JobSetOptions

    @Flag(
        name: .shortAndLong,
        help:
            "Delete jobs with --prune without asking, and let standard input change the jobs of a set."
    )
    var yes = false

    @Flag(help: "If a job fails, roll back all changed jobs, and delete all new ones.")
    var autoRevert = false

    @OptionGroup var options: ApplyOptions

    func run() throws {
        var declaration = try self.sources.read()
        declaration.sets.overrides = self.yes
        let client = try self.options.connection.client()
        if let failure = try declaration.hazardFailure(asking: client) { throw failure }
        let file = declaration.file
        let jobs = declaration.jobs
        try file.checkDependencies(client)
        let options = try self.options.deploymentOptions(autoRevert: self.autoRevert)
        let watcher: DeploymentWatcher
        do {
            let deletions = try self.confirmDeletions(&declaration, client)
            Output.notes(file.warnings)
            Output.noteNextTicks(of: file)
            client.warnOfHold()
            watcher = try DeploymentWatcher(of: file.file, client) { [sets = declaration.sets] in
                try await $0.apply(jobs, prune: deletions, sets: sets, options: options) { count in
                    guard Output.errorIsTerminal, count <= jobs.count else { return }
                    Output.error("holdfast: \(count) of \(jobs.count) jobs sent")
                }
            }
        } catch let refusal as APIFailure {
            let flags = (self.yes ? ["--yes"] : []) + (self.autoRevert ? ["--auto-revert"] : [])
            throw self.sources.completing(
                refusal, others: flags + self.options.words)
        }
        Output.notes(file.overlapNotes(watcher.rows.map { ($0.key, $0.typicalDurationSeconds) }))
        Self.list(
            watcher.rows.filter { $0.outcome == .deleted }.map(\.key),
            if: self.yes || !self.sources.prune)
        try self.options.report(watcher, of: jobs, reverts: self.autoRevert, client)
    }

    /// Asks the user about the jobs that --prune would delete, and limits the request to those.
    private func confirmDeletions(
        _ declaration: inout JobSetOptions.Declaration, _ client: HoldfastClient
    )
        throws -> [ApplyRequest.Deletion]
    {
        guard self.sources.prune, !self.yes else { return [] }
        let plan = try client.plan(declaration)
        if let refusal = plan.refusal { throw APIFailure(status: 409, document: refusal) }
        declaration.sets.prune = false
        let deleted = plan.jobs.filter { $0.outcome == .deleted }
        guard !deleted.isEmpty else { return [] }
        Self.list(deleted.map(\.key), if: true)
        let count = Formatting.count(deleted.count, "job")
        try Output.confirm(
            "delete \(count)", question: "Stop and delete \(count)?",
            next: "check the list, then add --yes")
        return deleted.map { ApplyRequest.Deletion(key: $0.key, ifRevision: $0.revision) }
    }

    private static func list(_ dropped: [String], if isNeeded: Bool) {
        guard isNeeded, !dropped.isEmpty else { return }
        Output.error("holdfast: \(Formatting.count(dropped.count, "job")) no longer declared:")
        for key in dropped { Output.error("  \(TerminalSanitizer.shellQuote(key))") }
    }
}
