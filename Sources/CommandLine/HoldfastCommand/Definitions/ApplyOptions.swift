internal import ArgumentParser
internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastSpec

/// The options and logic shared by `apply` and `undo`, which submit job definitions and wait for
/// the jobs to run.
struct ApplyOptions: ParsableArguments {
    /// What happens to the jobs whose rollout fails.
    enum FailureAction {
        case report, adviseUndo, revert
    }

    /// How often the states of the changed jobs are polled.
    private static let pollIntervalMicroseconds: useconds_t = 100_000
    /// The maximum number of messages about jobs that are slow to start.
    private static let maxProgressLines = 20

    @Flag(help: "Return as soon as the job definitions are committed.")
    var noWait = false

    @Option(
        help: .init(
            "Maximum time to wait for the jobs to become ready. (default: 30s, plus the time "
                + "that a job takes to stop and start)", valueName: "duration"),
        transform: Duration.waitArgument)
    var timeout: Duration?

    @Option(
        help: .init(
            "How long each new run must stay ready. 0 disables the check. (default: 5s)",
            valueName: "duration"),
        transform: { $0 == "0" ? .zero : try Duration.waitArgument($0) })
    var minHealthyTime: Duration?

    @Flag(help: "Print the outcome of each job as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    /// Applies job definitions and prints the outcome of each job.
    ///
    /// - Parameters:
    ///   - jobs: The job definitions, in file order.
    ///   - source: A short description of their origin, for the progress message.
    ///   - action: What to do about the jobs that fail.
    ///   - client: The client for the agent.
    ///   - finish: The step that follows a successful rollout. It can add to the JSON output.
    /// - Throws: `CommandFailure` if a job was not applied or is not running, or `APIFailure` if
    ///   the first request fails.
    func apply(
        _ jobs: [ApplyRequest.Job], from source: String, onFailure action: FailureAction,
        _ client: HoldfastClient, then finish: (inout ApplyResult) throws -> Void = { _ in }
    ) throws {
        var (result, hints) = try self.rollOut(jobs, from: source, onFailure: action, client)
        if action == .revert { AutoRevert(options: self, client: client).run(&result, of: jobs) }
        let outcome = Result {
            try Self.checkResult(result, of: jobs, hints)
            if !self.noWait {
                client.warnOfMissingPrerequisites(of: jobs)
                Self.warnOfPortErrors(of: jobs, client)
            }
            try finish(&result)
        }
        if self.json { try Output.json(result) }
        try outcome.get()
    }

    /// Warns about the hosts that cannot open the ports of these jobs.
    private static func warnOfPortErrors(of jobs: [ApplyRequest.Job], _ client: HoldfastClient) {
        let keys = Set(
            jobs.filter { job in
                [JobField.port, .socket].contains { job.job.fields[$0.rawValue] != nil }
            }.map { ByteEqualString($0.key) })
        guard !keys.isEmpty, let status = try? client.send(EndpointRequest(.status)) else { return }
        let errors = (status.portErrors ?? []).filter { keys.contains(ByteEqualString($0.key)) }
        for error in errors.prefix(Self.maxProgressLines) {
            Output.error("warning: \(TerminalSanitizer.sanitize(error.text))")
        }
    }

    /// Applies job definitions, watches the changed jobs, and prints the table of outcomes.
    ///
    /// - Returns: The outcome of each job, and the hints for the jobs that failed, by name.
    func rollOut(
        _ jobs: [ApplyRequest.Job], from source: String, onFailure action: FailureAction,
        _ client: HoldfastClient
    ) throws -> (result: ApplyResult, hints: [String: String]) {
        let minHealthyTime = try self.minHealthyTime ?? Self.defaultMinHealthyTime()
        // Record the current fencing tokens, so that an earlier failure is not mistaken for a new
        // one.
        let before = self.noWait ? nil : try Self.fetchAllKeys(client)
        var result = try TerminalWaitNotice.during("the cluster to apply \(source)") {
            try client.wait {
                try await $0.apply(jobs) { count in
                    guard Output.errorIsTerminal else { return }
                    Output.error("holdfast: \(count) of \(jobs.count) jobs done")
                }
            }
        }
        // Applying an unchanged definition again must not report a failed rollout as successful.
        for (index, row) in result.results.enumerated() where row.outcome == .unchanged {
            guard let key = before?[row.key], key.timeZone == nil, key.hasFailed,
                key.phase != .running, let last = key.last, last.failed
            else { continue }
            (result.results[index].runs, result.results[index].note) = (
                false, "is still not running: \(Formatting.outcome(last))"
            )
        }
        var table = Self.table(result, waitsForRollout: before != nil)
        if !self.json { Output.lines(of: &table) }
        var hints: [String: String] = [:]
        if let before {
            let rollout = RolloutTracker(
                Self.changedJobs(result, jobs, since: before), minHealthyTime: minHealthyTime,
                timeout: CommandDeadline.remaining)
            TerminalWaitNotice.during(Self.waitText(minHealthyTime), after: 2) {
                hints = self.wait(for: rollout, &result, of: jobs, action, &table, client)
            }
        }
        if action != .report, let row = result.results.first(where: { $0.runs == false }),
            row.outcome == .unchanged, Self.isUndoAdvisable(row.key, client)
        {
            let key = row.key
            hints[row.key] =
                "run 'holdfast show \(shell: key)' for the cause, or roll back with 'holdfast undo \(shell: key)'"
        }
        return (result, hints)
    }

    /// Returns whether `undo` has a revision to restore that is safe to run again.
    private static func isUndoAdvisable(_ key: String, _ client: HoldfastClient) -> Bool {
        (try? client.revisionList(of: key))?.undoTarget?.job?.runsAtMostOnce == false
    }

    private static func waitText(_ minHealthyTime: Duration) -> String {
        "the changed jobs to start"
            + (minHealthyTime > .zero
                ? " and stay ready for \(DurationFormat.format(minHealthyTime))" : "")
    }

    static func defaultMinHealthyTime() throws(CommandFailure) -> Duration {
        let name = "HOLDFAST_MIN_HEALTHY_TIME"
        guard let text = try UTF8Input.environmentVariable(name), !text.isEmpty else {
            return .seconds(5)
        }
        guard let time = text == "0" ? .zero : try? Duration.waitArgument(text) else {
            throw CommandFailure(
                summary: "invalid \(name)", why: "'\(text)' is not a duration of at most 1h",
                next: "use a value such as 5s, or 0", exitStatus: .usage)
        }
        return time
    }

    private static func changedJobs(
        _ result: ApplyResult, _ jobs: [ApplyRequest.Job], since before: [String: KeyDocument]
    ) -> [RolloutTracker.Job] {
        zip(result.results, jobs).filter(\.0.isModified).map { row, job in
            // Parsing every job again would take as long as parsing the file.
            let mayHaveCheck = [JobField.port, .socket, .ready].contains {
                job.job.fields[$0.rawValue] != nil
            }
            let spec = mayHaveCheck ? try? job.job.spec() : nil
            return RolloutTracker.Job(
                row.key, above: before[row.key].flatMap { $0.token ?? $0.last?.token } ?? 0,
                hasReadinessCheck: spec?.port != nil || spec?.plan.ready != nil)
        }
    }

    private static func fetchAllKeys(_ client: HoldfastClient) throws -> [String: KeyDocument] {
        var documents: [String: KeyDocument] = [:]
        try client.forEachPage(matching: nil) { page in for key in page { documents[key.key] = key }
        }
        return documents
    }

    /// Waits until each created or changed job is running or has failed, and prints each outcome as
    /// soon as it is known.
    ///
    /// - Returns: The hints for the jobs that failed, by name.
    private func wait(
        for rollout: RolloutTracker, _ result: inout ApplyResult, of jobs: [ApplyRequest.Job],
        _ action: FailureAction, _ table: inout Table, _ client: HoldfastClient
    ) -> [String: String] {
        var (rollout, hints, reported) = (rollout, [String: String](), Set<String>())
        let rowIndices = Dictionary(
            result.results.enumerated().map { (ByteEqualString($1.key), $0) },
            uniquingKeysWith: { $1 })
        let start = ContinuousClock.now
        var hasReportedSilence = false
        while !rollout.pendingKeys.isEmpty {
            let elapsed = start.duration(to: .now)
            let isLate = CommandDeadline.remaining == .zero
            let documents = (try? Self.fetchStatuses(rollout.pendingKeys, client)) ?? [:]
            // A job that was ready in time is watched for the whole healthy time.
            defer {
                if isLate, !rollout.pendingKeys.isEmpty { CommandDeadline.extend(toLeave: .zero) }
            }
            if documents.isEmpty, CommandDeadline.isOverdue, !hasReportedSilence {
                hasReportedSilence = true
                Output.error("holdfast: the agent did not respond before the timeout")
            }
            for outcome in rollout.update(documents, at: elapsed) {
                guard let index = rowIndices[ByteEqualString(outcome.key)] else { continue }
                result.results[index].runs = outcome.isSuccess
                hints[outcome.key] = outcome.hint
                let job = jobs.dropFirst(index).first?.job
                result.results[index].note =
                    Formatting.explainExecFailure(outcome.text, outcome.launchFailure, job)
                let row = result.results[index]
                let advisesUndo =
                    action == .adviseUndo && !self.json && row.runs == false
                    && row.outcome == .changed
                    && Self.isUndoAdvisable(row.key, client)
                table.add(Self.cells(row, advisesUndo: advisesUndo))
            }
            if !self.json { Output.lines(of: &table) }
            for key in rollout.pendingKeys.prefix(Self.maxProgressLines) {
                guard reported.count < Self.maxProgressLines, elapsed >= .seconds(3),
                    let text = documents[key].flatMap({
                        HoldfastClient.progress($0, after: elapsed)
                    }),
                    reported.insert(text).inserted
                else { continue }
                Output.error("holdfast: \(TerminalSanitizer.sanitize(text))")
            }
            if !rollout.pendingKeys.isEmpty { usleep(Self.pollIntervalMicroseconds) }
        }
        return hints
    }

    /// Returns the status of each key from the host's cache.
    ///
    /// For more than 20 keys, lists all keys instead of querying each one.
    private static func fetchStatuses(
        _ keys: [String], _ client: HoldfastClient
    ) throws -> [String: KeyDocument] {
        guard keys.count <= 20 else { return try Self.fetchAllKeys(client) }
        var documents: [String: KeyDocument] = [:]
        for key in keys {
            documents[key] = try client.wait { try await $0.describe(key, stale: true) }
        }
        return documents
    }

    /// Builds the table of apply outcomes.
    ///
    /// - Parameters:
    ///   - result: The agent's response to the apply request.
    ///   - waitsForRollout: Whether to omit the rows of created and changed jobs, which are added
    ///     once their outcome is known.
    /// - Returns: The table with the rows that can be printed now.
    static func table(_ result: ApplyResult, waitsForRollout: Bool) -> Table {
        var table = Table(["JOB", "OUTCOME", "NOTE"])
        if waitsForRollout {
            // Size the columns for all jobs, including the rows that are added later.
            table.reserveWidths(
                for: result.results.map { [TerminalSanitizer.shellQuote($0.key), "unchanged"] })
        }
        for row in result.results where !(waitsForRollout && row.isModified) {
            table.add(Self.cells(row))
        }
        return table
    }

    private static func cells(_ row: ApplyResult.JobResult, advisesUndo: Bool = false)
        -> [Table.Cell]
    {
        let notes = [
            row.error ?? row.note, row.previousSet.map { "moved from set \($0)" },
            advisesUndo
                ? "roll back with 'holdfast undo \(shell: row.key)'" : nil,
        ]
        return [
            .init(TerminalSanitizer.shellQuote(row.key)),
            .init(row.outcome.rawValue, row.outcome.color),
            .init(
                notes.compactMap(\.self).joined(separator: "; "), row.runs == false ? .failure : nil
            ),
        ]
    }

    /// Throws if any job was not applied or is not running.
    private static func checkResult(
        _ result: ApplyResult, of jobs: [ApplyRequest.Job], _ hints: [String: String]
    )
        throws(CommandFailure)
    {
        let failed = result.results.count { $0.outcome == .failed }
        let unknown = result.results.count { $0.outcome == .unknown }
        guard failed + unknown > 0 else {
            let notRunning = result.results.filter { $0.runs == false }
            guard let first = notRunning.first else { return }
            let key = first.key
            let reverted = notRunning.count { $0.reverted == true }
            guard reverted == 0 else {
                throw CommandFailure(
                    summary: "\(Formatting.count(notRunning.count, "job")) failed, and "
                        + "\(reverted) \(reverted == 1 ? "was" : "were") reverted",
                    why: "\(first.key) \(first.note ?? "")",
                    next: "fix the jobs file or the program, and apply it again",
                    exitStatus: .negative)
            }
            throw CommandFailure(
                summary: "\(Formatting.count(notRunning.count, "job")) "
                    + (notRunning.count == 1 ? "was applied but is" : "were applied but are")
                    + " not running",
                why: (notRunning.count == 1 ? "" : "for example, ")
                    + "\(first.key) \(first.note ?? "")",
                next: hints[first.key]
                    ?? "run 'holdfast show \(shell: key)' for the cause and the job's last output",
                exitStatus: .negative)
        }
        throw CommandFailure(
            summary: "some jobs may not have been applied",
            why: "\(failed) failed and \(unknown) with unknown outcome, "
                + "out of \(result.results.count)",
            next: jobs.contains { $0.ifRevision != nil }
                ? "check the current revision with 'holdfast revisions' before you try again"
                : "run the command again; jobs that were already applied are not affected",
            exitStatus: failed > 0 ? .negative : .temporary)
    }
}

extension ApplyResult.Outcome {
    fileprivate var color: TerminalStyle.Color? {
        switch self {
        case .created, .changed: .success
        case .unchanged: .dim
        case .failed: .failure
        case .unknown: .warning
        }
    }
}
