internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastSpec
internal import Synchronization

/// The options and logic shared by `apply` and `undo`, which start a deployment and watch it.
struct ApplyOptions: ParsableArguments {
    /// The maximum number of warnings about ports.
    private static let maxPortWarnings = 20

    @Flag(help: "Return once the deployment has begun.")
    var noWait = false

    @Option(
        help: .init(
            "Maximum time of each wait in the deployment. (default: 30s, plus the time "
                + "that a job takes to stop and start; none for a migration)", valueName: "duration"
        ),
        transform: Duration.waitArgument)
    var timeout: Duration?

    @Option(
        help: .init(
            "How long each new run must stay ready. 0 disables the check. (default: 5s)",
            valueName: "duration"),
        transform: { $0 == "0" ? .zero : try Duration.waitArgument($0) })
    var minHealthyTime: Duration?

    @Flag(
        help: "Delete or retime a schedule even if one of its ticks waits, which then never runs.")
    var skipTicks = false

    @Flag(help: "Print the outcome of each job as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    /// The options that affect the deployment, as words of a command.
    var words: [String] {
        (self.noWait ? ["--no-wait"] : []) + (self.skipTicks ? ["--skip-ticks"] : [])
            + (self.timeout.map { ["--timeout", DurationFormat.format($0)] } ?? [])
            + (self.minHealthyTime.map {
                ["--min-healthy-time", $0 == .zero ? "0" : DurationFormat.format($0)]
            } ?? [])
    }

    func deploymentOptions(autoRevert: Bool = false) throws(CommandFailure) -> DeploymentOptions {
        let time =
            if let time = self.minHealthyTime { time } else { try Self.defaultMinHealthyTime() }
        var options = DeploymentOptions(
            autoRevert: autoRevert ? true : nil, timeoutSeconds: self.timeout?.inSeconds,
            minHealthySeconds: time.inSeconds)
        options.skipTicks = self.skipTicks ? true : nil
        return options
    }

    /// Follows a deployment, and prints the outcome of each job.
    ///
    /// `jobs` are the definitions of an `apply`, and `nil` for a rollback.
    ///
    /// - Throws: `CommandFailure` if the deployment has not succeeded, or its outcome is unknown.
    func report(
        _ watcher: DeploymentWatcher, of jobs: [ApplyRequest.Job]?, reverts: Bool = false,
        _ client: HoldfastClient
    ) throws {
        var (watcher, report) = (
            watcher, DeploymentReport(watcher.rows, of: jobs, reverts: reverts)
        )
        // If no host can have a job's address, no failed run explains why.
        let warnsFirst = (jobs ?? []).contains { $0.job.fields[JobField.address.rawValue] != nil }
        if warnsFirst { client.warnOfMissingPrerequisites(of: jobs ?? []) }
        try watcher.follow(waits: !self.noWait, remedy: report.remedy) {
            if !self.json { report.print($0, of: $1) }
        }
        let (deployment, rows, jobs) = (watcher.deployment, watcher.rows, jobs ?? [])
        Self.printOutput(ofRevertedIn: rows, of: jobs, client)
        report.printSideEffects(rows, of: deployment)
        if self.json { try Output.json(ApplyResult(deployment: deployment, results: rows)) }
        try watcher.requireOwnOutcome()
        CommandDeadline.restart()
        // Whether a job has failed by now is a matter of chance.
        if !self.noWait || rows.contains(where: { $0.outcome == .deferred }) {
            try report.check(rows, of: deployment, showsTable: Output.isTerminal && !self.json)
        }
        if !self.skipTicks { try report.checkTicks(rows, of: deployment) }
        guard !self.noWait else { return }
        if !warnsFirst { client.warnOfMissingPrerequisites(of: jobs) }
        Self.warnOfPortErrors(of: jobs, client)
    }

    /// Prints the end of the first failed run's output, because `show` has nothing to say after a revert.
    private static func printOutput(
        ofRevertedIn rows: [ApplyResult.JobResult], of jobs: [ApplyRequest.Job],
        _ client: HoldfastClient
    ) {
        guard let row = rows.first(where: { $0.reverted == true && $0.runs == false }),
            let run = row.failedRun, let key = try? Key(row.key)
        else { return }
        // This output often ends up in a pipeline's log, and only the job's host could mask an `env_file`.
        guard let spec = try? jobs.first(where: { $0.key == row.key })?.job.storedSpec(of: key),
            spec.plan.environmentFiles.isEmpty
        else {
            return Output.error(
                "hint: for the output, run 'holdfast logs \(shell: key) --run \(shell: run.token)'")
        }
        let mask = SecretMask(spec.environment.map(\.value))
        let output = Mutex(OutputTail(limit: LogPrinter.defaultExcerptBytes))
        try? LogSelection(lines: 10, filter: JobLogReadOptions(runs: run.token...run.token))
            .read(key, with: client) { chunk in output.withLock { $0.append(chunk.bytes) } }
        for line in mask.apply(to: output.withLock { $0.text }).split(separator: "\n") {
            Output.error(TerminalSanitizer.sanitize("\(key) | \(line)"))
        }
    }

    /// Warns about the hosts that cannot open the ports of these jobs.
    private static func warnOfPortErrors(of jobs: [ApplyRequest.Job], _ client: HoldfastClient) {
        let keys = Set(
            jobs.filter { job in
                [JobField.port, .socket].contains { job.job.fields[$0.rawValue] != nil }
            }.map { ByteEqualString($0.key) })
        guard !keys.isEmpty, let status = try? client.send(EndpointRequest(.status)) else { return }
        let errors = (status.portErrors ?? []).filter { keys.contains(ByteEqualString($0.key)) }
        for error in errors.prefix(Self.maxPortWarnings) {
            Output.error("warning: \(TerminalSanitizer.sanitize(error.text))")
        }
    }

    static func defaultMinHealthyTime() throws(CommandFailure) -> Duration {
        let name = "HOLDFAST_MIN_HEALTHY_TIME"
        guard let text = try UTF8Input.environmentVariable(name), !text.isEmpty else {
            return ServiceCondition.minimumHealthyTime
        }
        guard let time = text == "0" ? .zero : try? Duration.waitArgument(text) else {
            throw CommandFailure(
                summary: "invalid \(name)", why: "'\(text)' is not a duration of at most 1h",
                next: "use a value such as 5s, or 0", exitStatus: .usage)
        }
        return time
    }
}
