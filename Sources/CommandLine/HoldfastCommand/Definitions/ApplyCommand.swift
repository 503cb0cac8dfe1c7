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
            Unchanged jobs are not restarted. Run 'holdfast diff' first to preview the changes. \
            Nothing is applied if a file has an error, if two files define the same job, or if a \
            job has the name of a lock. More than 10,000 jobs are applied in batches.

            Each job remembers its set, which is the file that declared it unless you use --set. \
            After a successful rollout, --prune deletes the jobs that belong to the given files \
            but are no longer in any of them. For a directory, that includes the jobs of files \
            that were removed from it. A queue with unfinished tasks is kept, and so is a job \
            that another job depends on.

            The command waits until each changed job is ready, and then watches its new run for \
            --min-healthy-time. Scheduled jobs and queues are not watched. A job that cannot \
            start on one host but becomes ready on another succeeds with a warning.

            A job changes only after its one-time dependencies, such as a migration, have \
            succeeded. The running instances of a template change one at a time. After a failure, \
            the remaining ones keep their definition. After a success, the instances above a \
            lowered 'instances' are deleted.

            EXIT STATUS:
              0   All jobs were applied, and the changed jobs are running.
              1   A job could not be applied, or did not start or stay running,
                  even if it was reverted. Or a job could not be pruned.
              65  The jobs file is invalid or unreadable.
              69  There is no quorum, or the agent is unreachable.
              75  The outcome is unknown for some jobs. Apply the file again.

            EXAMPLES:
              # Apply a jobs file and wait until its jobs are running.
              holdfast apply jobs.yaml

              # Apply a directory, and delete the jobs that were removed from it.
              holdfast apply jobs/ --prune --yes

              # Roll back all changes if a job fails to start.
              holdfast apply jobs.yaml --auto-revert
            """)

    @OptionGroup var sources: JobSetOptions

    @Flag(name: .shortAndLong, help: "With --prune, do not ask for confirmation.")
    var yes = false

    @Flag(help: "If a job fails, roll back all changed jobs, and delete all new ones.")
    var autoRevert = false

    @OptionGroup var options: ApplyOptions

    func validate() throws {
        guard self.autoRevert, self.options.noWait else { return }
        throw ValidationError("--auto-revert watches the rollout, so it cannot have --no-wait")
    }

    func run() throws {
        let inputs = try self.sources.read()
        let jobs = try inputs.parse()
        let client = try self.options.connection.client()
        try jobs.checkDependencies(client)
        let mayDelete = self.sources.prune || !jobs.countedTemplates.isEmpty
        let pruned = mayDelete ? try self.confirmedJobsToPrune(inputs, jobs, client) : []
        // The overlap notes are optional, so a failure to fetch them does not prevent the apply.
        Output.notes(jobs.localWarnings + ((try? jobs.overlapNotes(client)) ?? []))
        Output.noteNextTicks(of: jobs)
        Output.warnOfDaemons(in: jobs)
        if !pruned.isEmpty, !self.options.noWait {
            Output.error(
                "holdfast: the listed jobs will be deleted after a successful rollout")
        }
        try self.options.apply(
            jobs.jobsInDependencyOrder.map {
                .init(
                    key: $0.key.text, job: JobDocument($0.spec, includesDefaults: false),
                    set: inputs.sets[$0.file])
            },
            from: jobs.file, onFailure: self.autoRevert ? .revert : .adviseUndo, client
        ) { result in
            guard self.sources.prune || !pruned.isEmpty else { return }
            var deleted: [String] = []
            defer { result.pruned = deleted }
            try self.prune(pruned, inputs, jobs, client, deleted: &deleted)
        }
    }

    // MARK: Pruning

    /// Deletes the confirmed jobs that can still be pruned, and adds their keys to `deleted`.
    private func prune(
        _ confirmed: [JobRemovalPlan.Job], _ inputs: JobsFileInputs, _ jobs: JobsFile,
        _ client: HoldfastClient, deleted: inout [String]
    ) throws {
        CommandDeadline.restart()
        // A queue may have received tasks during the rollout, and a job may have a new dependent.
        var plan = try JobRemovalPlan(
            inputs, prunes: self.sources.prune, jobs, among: try client.keysWithDefinitions())
        plan.printKeptJobs()
        guard !confirmed.isEmpty else { return }
        let kept = Set(plan.kept.map { ByteEqualString($0.key) })
        plan.deleted = confirmed.filter { !kept.contains(ByteEqualString($0.key)) }
        let result = try plan.execute(client, deleted: &deleted)
        Output.error("holdfast: \(Formatting.count(result.deleted, "job")) deleted")
        guard let first = result.failures.first else { return }
        let count = result.failures.count + result.notAttempted
        throw CommandFailure(
            summary: "cannot prune \(Formatting.count(count, "job"))",
            why: "\(TerminalSanitizer.shellQuote(first.key)): \(first.error.cause)",
            next: "run 'holdfast diff --prune' with the same files to see what remains",
            exitStatus: ExitStatusCode(rawValue: first.error.exit) ?? .negative)
    }

    /// Returns the jobs to prune, after the user has confirmed their deletion.
    private func confirmedJobsToPrune(
        _ inputs: JobsFileInputs, _ jobs: JobsFile, _ client: HoldfastClient
    ) throws -> [JobRemovalPlan.Job] {
        let plan = try JobRemovalPlan(
            inputs, prunes: self.sources.prune, jobs, among: try client.keysWithDefinitions()
        )
        let others = plan.deleted
        guard !others.isEmpty else {
            if !self.sources.prune { plan.printKeptJobs() }
            return []
        }
        let count = Formatting.count(others.count, "job")
        Output.error("holdfast: \(count) no longer declared:")
        for job in others { Output.error("  \(TerminalSanitizer.shellQuote(job.key))") }
        // Lowering `instances` is an explicit request.
        guard !self.yes, self.sources.prune else { return others }
        guard Output.isInteractive else {
            throw CommandFailure(
                summary: "cannot delete \(count) without confirmation",
                why: "there is no terminal for the prompt, so nothing was changed",
                next: "check the list, then add --yes", exitStatus: .usage)
        }
        guard Output.confirm("Stop and delete \(count)?") else {
            Output.error("holdfast: nothing was changed")
            throw ExitCode(ExitStatusCode.negative.rawValue)
        }
        return others
    }
}
