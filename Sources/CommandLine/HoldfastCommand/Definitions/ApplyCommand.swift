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
            The cluster performs the deployment, and the command only watches it. It continues after \
            Ctrl-C or a lost connection. A later deployment of the same jobs supersedes it, \
            or is refused if this one has --auto-revert.

            Unchanged jobs are not restarted. Run 'holdfast diff' first to preview the changes. \
            Nothing is applied if a file has an error, if two files define the same job, or if a \
            job has the name of a lock.

            Each job remembers its set, which is the file that declared it unless you use --set. \
            After all changes have succeeded, --prune deletes the jobs that belong to the given files \
            but are no longer in any of them. For a directory, that includes the jobs of files \
            that were removed from it. A queue with unfinished tasks is kept, and so is a job \
            that another job depends on.

            Such jobs are listed without --prune too. If a new job has the command of one of them, \
            it counts as renamed: --prune stops the old job first, and otherwise nothing is applied. \
            To change a job of another file, give both files, or confirm the replacement.

            Each changed job must become ready, and its new run is then watched for \
            --min-healthy-time. Scheduled jobs and queues are not watched. A job that cannot \
            start on one host but becomes ready on another succeeds with a warning.

            A job changes only after its one-time dependencies, such as a migration, have \
            succeeded. A running migration is never replaced. The running instances of a template \
            change one at a time. After a failure, the remaining ones keep their definition. After \
            a success, the instances above a lowered 'instances' are deleted.

            EXIT STATUS:
              0   All jobs were applied, and the changed jobs are running.
              1   A job could not be applied, or did not start or stay running,
                  even if it was reverted. Or the deployment was superseded.
              64  A deletion or a replacement needs confirmation.
              65  The jobs file is invalid or unreadable, or a renamed job would
                  run twice.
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
        help: "Delete jobs with --prune, and replace those of other files, without asking.")
    var yes = false

    @Flag(help: "If a job fails, roll back all changed jobs, and delete all new ones.")
    var autoRevert = false

    @OptionGroup var options: ApplyOptions

    func run() throws {
        let inputs = try self.sources.read()
        let jobs = try inputs.parse()
        let client = try self.options.connection.client()
        try jobs.checkDependencies(client)
        let keys = try client.keysWithDefinitions()
        let plan = try JobRemovalPlan(inputs, prunes: self.sources.prune, jobs, among: keys)
        let comparison = JobsFileComparison(inputs, jobs, among: keys)
        plan.printKeptJobs()
        if let failure = comparison.renameFailure(plan, inputs) { throw failure }
        for rename in comparison.renames where self.autoRevert {
            let hasDependent = jobs.jobs.contains { $0.spec.dependencies.contains(rename.new) }
            guard self.options.noWait || hasDependent else { continue }
            throw CommandFailure(
                summary:
                    "cannot rename '\(rename.old.key)' with --auto-revert and \(hasDependent ? "a dependent" : "--no-wait")",
                why:
                    "the old job could start again only after a revert, and only by this command; nothing was changed",
                next: hasDependent
                    ? "apply the rename by itself, without --auto-revert" : "leave out --no-wait",
                exitStatus: .usage)
        }
        comparison.printWarnings(plan, inputs)
        try self.confirm(plan, comparison)
        let pruned = plan.deleted
        // The overlap notes are optional, so a failure to fetch them does not prevent the apply.
        Output.notes(jobs.localWarnings + ((try? jobs.overlapNotes(client)) ?? []))
        Output.noteNextTicks(of: jobs)
        Output.warnOfDaemons(in: jobs)
        client.warnOfHold()
        if !pruned.isEmpty {
            Output.error("holdfast: the listed jobs will be deleted after a successful deployment")
        }
        let definitions = jobs.jobsInDependencyOrder.map {
            ApplyRequest.Job(
                key: $0.key.text,
                // An explicit default can replace the earlier one of a stored job.
                job: JobDocument($0.spec, includesDefaults: $0.spec.namesOrphanPolicy),
                set: inputs.sets[$0.file])
        }
        let deletions = pruned.map { ApplyRequest.Deletion(key: $0.key, ifRevision: $0.revision) }
        let options = try self.options.deploymentOptions(autoRevert: self.autoRevert)
        let renames = comparison.renames
        do {
            for rename in renames { try Self.stop(rename, client) }
            let watcher = try DeploymentWatcher(of: jobs.file, client) {
                try await $0.apply(definitions, prune: deletions, options: options) { count in
                    guard Output.errorIsTerminal, count <= definitions.count else { return }
                    Output.error("holdfast: \(count) of \(definitions.count) jobs sent")
                }
            }
            try self.options.report(watcher, of: definitions, reverts: self.autoRevert, client)
        } catch {
            // If the outcome is unknown, the new job may still be created.
            let status =
                (error as? CommandFailure)?.exitStatus ?? (error as? APIFailure)?.exitStatus
            Self.restore(renames, isSettled: status == .negative || status == .badData, client)
            throw error
        }
    }

    /// Stops the old job of a rename, and throws unless it has exited.
    private static func stop(_ rename: JobsFileComparison.Rename, _ client: HoldfastClient) throws {
        let key = rename.old.key
        Output.error(
            TerminalSanitizer.sanitize(
                "holdfast: stopping '\(key)'; after an interruption, run this command again"))
        let document = try TerminalWaitNotice.during("\(key) to stop") {
            try client.send(EndpointRequest(.stopJob, key).with(.wait, .seconds(3600)))
        }
        CommandDeadline.restart()
        guard [.stopped, .finished].contains(document.phase) else {
            throw CommandFailure(
                summary: "job '\(key)' has not stopped",
                why: "its state is \(document.stateText), so nothing was applied",
                next: "see 'holdfast why \(shell: key)', and run this command again",
                exitStatus: .temporary)
        }
    }

    /// Starts the old jobs of a failed deployment again if none of the new ones exists.
    ///
    /// Otherwise it completes the renames, because the earlier file would not start a stopped job.
    private static func restore(
        _ renames: [JobsFileComparison.Rename], isSettled: Bool, _ client: HoldfastClient
    ) {
        let mayStart =
            isSettled
            && renames.allSatisfy { rename in
                do throws(APIFailure) {
                    let new = try client.wait { try await $0.describe(rename.new.text) }
                    return new.job == nil && new.host == nil && new.deployment == nil
                } catch {
                    return error.exitStatus == .unknownKey
                }
            }
        for rename in renames {
            let key = rename.old.key
            // A later deployment can have declared the job again.
            let old = isSettled ? try? client.wait { try await $0.describe(key) } : nil
            let mayDelete =
                old?.phase == .stopped && old?.revision == rename.old.revision
                && old?.deployment == nil
            let request = EndpointRequest(mayStart ? .startJob : .deleteJob, key)
            let text =
                !mayStart && !mayDelete || (try? client.send(request)) == nil
                ? "warning: '\(key)' may be stopped; start it only if '\(rename.new)' does not exist"
                : mayStart
                    ? "holdfast: '\(key)' was started again"
                    : "holdfast: '\(key)' was deleted; to take the rename back, apply the earlier file with --prune"
            Output.error(TerminalSanitizer.sanitize(text))
        }
    }

    /// Lists the deletions and the replacements of other files' jobs, and throws unless the user agrees.
    private func confirm(_ plan: JobRemovalPlan, _ comparison: JobsFileComparison) throws {
        for text in comparison.renameTexts + comparison.takeoverTexts {
            Output.error("holdfast: \(text)")
        }
        if !comparison.takeovers.isEmpty, !self.yes {
            let count = Formatting.count(comparison.takeovers.count, "job")
            try Output.confirm(
                "replace \(count) of another file", question: "Replace \(count)?",
                next:
                    "to keep both, rename one job; to move it, remove it from the old file and apply both, or add --yes"
            )
        }
        guard !plan.deleted.isEmpty else { return }
        let count = Formatting.count(plan.deleted.count, "job")
        Output.error("holdfast: \(count) no longer declared:")
        for job in plan.deleted { Output.error("  \(TerminalSanitizer.shellQuote(job.key))") }
        // Lowering `instances` is an explicit request.
        guard self.sources.prune, !self.yes else { return }
        try Output.confirm(
            "delete \(count)", question: "Stop and delete \(count)?",
            next: "check the list, then add --yes")
    }
}
