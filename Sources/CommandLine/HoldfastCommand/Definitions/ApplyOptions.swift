internal import ArgumentParser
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

    @Flag(help: "Wait only for one-time jobs that a changed job depends on.")
    var noWait = false

    @Option(
        help: .init(
            "Maximum time to wait in each step of the rollout. (default: 30s, plus the time "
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
            // If no host can have a job's address, no failed run explains why.
            let warnsFirst = jobs.contains { $0.job.fields[JobField.address.rawValue] != nil }
            if warnsFirst { client.warnOfMissingPrerequisites(of: jobs) }
            try Self.checkResult(result, of: jobs, hints)
            if !self.noWait {
                if !warnsFirst { client.warnOfMissingPrerequisites(of: jobs) }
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
        for error in errors.prefix(Rollout.maxProgressLines) {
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
        var rollout = try Rollout(jobs, self, onFailure: action, client)
        try rollout.run(from: source)
        return (rollout.result, rollout.hints)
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
            let deferred = result.results.filter { $0.outcome == .deferred }
            let unapplied =
                Formatting.count(deferred.count, "job") + (deferred.count == 1 ? " was" : " were")
                + " not applied"
            guard let first = notRunning.first else {
                guard let row = deferred.first else { return }
                let key = row.waitingFor ?? row.key
                throw CommandFailure(
                    summary: unapplied, why: "\(row.key) was \(row.error ?? "")",
                    next: hints[key]
                        ?? "see 'holdfast show \(shell: key)', then run this command again",
                    exitStatus: .negative)
            }
            let key = first.key
            let reverted = result.results.count { $0.reverted == true }
            guard reverted == 0 else {
                throw CommandFailure(
                    summary: "\(Formatting.count(notRunning.count, "job")) failed, and "
                        + "\(reverted) \(reverted == 1 ? "change was" : "changes were") reverted",
                    why: "\(first.key) \(first.note ?? "")",
                    next: "fix the jobs file or the program, and apply it again",
                    exitStatus: .negative)
            }
            throw CommandFailure(
                summary: "\(Formatting.count(notRunning.count, "job")) "
                    + (notRunning.count == 1 ? "was applied but is" : "were applied but are")
                    + " not running" + (deferred.isEmpty ? "" : ", and \(unapplied)"),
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
