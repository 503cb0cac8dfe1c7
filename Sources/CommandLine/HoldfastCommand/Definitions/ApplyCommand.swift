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
            Ctrl-C or a lost connection. A later deployment of the same jobs supersedes it.

            Unchanged jobs are not restarted. Run 'holdfast diff' first to preview the changes. \
            Nothing is applied if a file has an error, if two files define the same job, or if a \
            job has the name of a lock.

            Each job remembers its set, which is the file that declared it unless you use --set. \
            After all changes have succeeded, --prune deletes the jobs that belong to the given files \
            but are no longer in any of them. For a directory, that includes the jobs of files \
            that were removed from it. A queue with unfinished tasks is kept, and so is a job \
            that another job depends on.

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
              65  The jobs file is invalid or unreadable.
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

    @Flag(name: .shortAndLong, help: "With --prune, do not ask for confirmation.")
    var yes = false

    @Flag(help: "If a job fails, roll back all changed jobs, and delete all new ones.")
    var autoRevert = false

    @OptionGroup var options: ApplyOptions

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
        if !pruned.isEmpty {
            Output.error("holdfast: the listed jobs will be deleted after a successful deployment")
        }
        let definitions = jobs.jobsInDependencyOrder.map {
            ApplyRequest.Job(
                key: $0.key.text, job: JobDocument($0.spec, includesDefaults: false),
                set: inputs.sets[$0.file])
        }
        let deletions = pruned.map { ApplyRequest.Deletion(key: $0.key, ifRevision: $0.revision) }
        let options = try self.options.deploymentOptions(autoRevert: self.autoRevert)
        let watcher = try DeploymentWatcher(of: jobs.file, client) {
            try await $0.apply(definitions, prune: deletions, options: options) { count in
                guard Output.errorIsTerminal, count <= definitions.count else { return }
                Output.error("holdfast: \(count) of \(definitions.count) jobs sent")
            }
        }
        try self.options.report(watcher, of: definitions, reverts: self.autoRevert, client)
    }

    /// Returns the jobs to prune, after the user has confirmed their deletion.
    private func confirmedJobsToPrune(
        _ inputs: JobsFileInputs, _ jobs: JobsFile, _ client: HoldfastClient
    ) throws -> [JobRemovalPlan.Job] {
        let plan = try JobRemovalPlan(
            inputs, prunes: self.sources.prune, jobs, among: try client.keysWithDefinitions()
        )
        let others = plan.deleted
        plan.printKeptJobs()
        guard !others.isEmpty else { return [] }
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
