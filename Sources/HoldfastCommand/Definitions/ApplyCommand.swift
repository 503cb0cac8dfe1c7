internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastSpec

/// `holdfast apply`: creates or updates the jobs in a jobs file.
struct ApplyCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "apply",
        abstract: "Create or update the jobs in a jobs file.",
        discussion: """
            Unchanged jobs are not restarted. Jobs that are not in the file are kept, unless you \
            use --prune. Run 'holdfast diff' first to preview the changes.

            Nothing is applied if the file has an error, or if a job has the name of a lock. A \
            file with more than 10,000 jobs is applied in batches.

            The command waits until each changed job is ready, and then watches its new run for \
            --min-healthy-time. Scheduled jobs and queues are not watched. A job that cannot \
            start on one host but becomes ready on another succeeds with a warning.

            EXIT STATUS:
              0   All jobs were applied, and the changed jobs are running.
              1   A job could not be applied, or did not start or stay running.
              65  The jobs file is invalid or unreadable.
              69  There is no quorum, or the agent is unreachable.
              75  The outcome is unknown for some jobs. Apply the file again.

            EXAMPLES:
              # Apply a jobs file and wait until its jobs are running.
              holdfast apply jobs.yaml

              # Also delete every job that is not in the file, without a prompt.
              holdfast apply jobs.yaml --prune --yes
            """)

    @Argument(
        help: "The jobs file, or '-' for standard input.", completion: .file(extensions: ["yaml"]))
    var file: String

    @Flag(help: "List and delete all jobs that are not in the file.")
    var prune = false

    @Flag(name: .shortAndLong, help: "With --prune, do not ask for confirmation.")
    var yes = false

    @OptionGroup var options: ApplyOptions

    func run() throws {
        let bytes = try InputFile.read(self.file)
        let jobs = try JobsFile.parse(bytes: bytes, file: InputFile.displayName(self.file))
        let client = try self.options.connection.client()
        try jobs.checkDependencies(client)
        if self.prune { try jobs.checkDependencies { _ in .pruned } }
        let pruned = self.prune ? try self.confirmedJobsToPrune(notIn: jobs, client) : []
        // The overlap notes are optional, so a failure to fetch them does not prevent the apply.
        Output.notes(jobs.localWarnings + ((try? jobs.overlapNotes(client)) ?? []))
        Output.warnOfDaemons(in: jobs)
        if !pruned.isEmpty {
            Output.error(
                "holdfast: the listed jobs will be deleted after the file's jobs are running")
        }
        try self.options.apply(
            jobs.jobsInDependencyOrder.map {
                .init(key: $0.key.text, job: JobDocument($0.spec, includesDefaults: false))
            },
            from: self.file,
            client)
        if !pruned.isEmpty {
            let deletion = try client.wait { try await $0.deleteJobs(pruned) }
            Output.error("holdfast: \(Formatting.count(deletion.deleted, "job")) deleted")
        }
    }

    // MARK: Pruning

    /// Returns the jobs that are not in the jobs file, after the user has confirmed their deletion.
    private func confirmedJobsToPrune(notIn jobs: JobsFile, _ client: HoldfastClient) throws
        -> [String]
    {
        let keysInFile = Set(jobs.jobs.map { ByteEqualString($0.key.text) })
        var others: [String] = []
        try client.forEachPage(matching: nil) { keys in
            // Jobs under reserved prefixes are created by Holdfast itself and never come from a
            // jobs file.
            others += keys.filter {
                $0.desiredState != .absent && !keysInFile.contains(ByteEqualString($0.key))
                    && !ReservedKeyPrefixes.contains($0.key)
            }
            .map(\.key)
        }
        guard !others.isEmpty else { return [] }
        let count = Formatting.count(others.count, "job")
        Output.error("holdfast: \(count) not in \(InputFile.displayName(self.file)):")
        for key in others { Output.error("  \(TerminalSanitizer.shellQuote(key))") }
        guard !self.yes else { return others }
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
