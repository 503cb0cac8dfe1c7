package import HoldfastAPI
internal import HoldfastCore

/// Determines from repeated status polls whether newly applied jobs have started successfully.
///
/// A new run succeeds once it has been ready for the minimum healthy time. The tracker reads no
/// clock: the caller passes the time of each poll.
package struct RolloutTracker {
    /// The result of one job's rollout.
    package struct Outcome: Equatable, Sendable {
        package var key: String
        package var isSuccess: Bool
        package var text: String
        /// The next step after a failure, if the cause suggests one.
        package var hint: String?
        /// What kept the failed run from starting.
        var launchFailure: RunDocument.LaunchFailure?
        /// Whether the job may still succeed, so that a rollback would interrupt it.
        var isUnfinished = false

        package init(key: String, isSuccess: Bool, text: String, hint: String? = nil) {
            self.key = key
            self.isSuccess = isSuccess
            self.text = text
            self.hint = hint
        }
    }

    /// A job that was created or changed.
    package struct Job {
        var key: String
        /// The job's highest fencing token before the apply.
        ///
        /// Runs up to this token are not part of the rollout.
        var baselineToken: UInt64
        /// Whether a run can exit before it is ready, because it has a `ready` field or listens.
        var hasReadinessCheck: Bool
        /// Whether the changes of other jobs wait for this one, so that it must exit successfully.
        package var mustFinish = false

        package init(_ key: String, above token: UInt64, hasReadinessCheck: Bool = false) {
            self.key = key
            self.baselineToken = token
            self.hasReadinessCheck = hasReadinessCheck
        }
    }

    private struct PendingJob {
        var job: Job
        var timeout: StartTimeout
        /// The fencing token of the job's ready run, and the time at which it was first seen ready.
        var ready: (token: UInt64, since: Duration)?
        /// The latest failure of a new run, after which another host may still succeed.
        var failure: RunDocument?
        var reason: String?
        /// The tokens of the new runs that their host or an operator has ended.
        var excused: [UInt64] = []
    }

    private let minHealthyTime: Duration
    private var pending: [PendingJob]
    private var failedKeys: Set<String> = []

    /// Creates a tracker for a set of jobs.
    ///
    /// - Parameters:
    ///   - jobs: The created or changed jobs.
    ///   - minHealthyTime: How long a new run must stay ready.
    ///   - timeout: How long each job may take to become ready, or `nil` for the default.
    package init(_ jobs: [Job], minHealthyTime: Duration, timeout: Duration?) {
        self.minHealthyTime = minHealthyTime
        self.pending = jobs.map {
            PendingJob(job: $0, timeout: StartTimeout(timeout, above: $0.baselineToken))
        }
    }

    package var pendingKeys: [String] { self.pending.map(\.job.key) }

    /// Records the result of a status poll.
    ///
    /// - Parameters:
    ///   - documents: The status of each job, by name. A job is missing if the poll failed.
    ///   - now: The time since the jobs were applied.
    /// - Returns: The outcomes that this poll has decided, in file order.
    package mutating func update(_ documents: [String: KeyDocument], at now: Duration) -> [Outcome]
    {
        var outcomes: [Outcome] = []
        var stillPending: [PendingJob] = []
        for var entry in self.pending {
            var document = documents[entry.job.key]
            if entry.job.mustFinish, document?.phase == .running { document?.inProgress = true }
            var outcome = document.flatMap { self.evaluate($0, &entry, now) }
            if let document { entry.reason = document.reason }
            // The timeout is for becoming ready, so it does not cut the healthy time short.
            let isWatched = document?.phase == .running && entry.ready?.token == document?.token
            if entry.timeout.hasExpired(document, at: now), outcome == nil, !isWatched {
                outcome = Self.timedOut(entry)
            }
            guard let outcome else {
                stillPending.append(entry)
                continue
            }
            outcomes.append(outcome)
            if !outcome.isSuccess { self.failedKeys.insert(outcome.key) }
        }
        self.pending = stillPending
        return outcomes
    }

    private static func timedOut(_ entry: PendingJob) -> Outcome {
        if let failure = entry.failure { return Self.failed(entry.job.key, failure) }
        var outcome = Outcome(
            key: entry.job.key, isSuccess: false,
            text: (entry.job.mustFinish ? "has not finished yet" : "is not running yet")
                + (entry.reason.map { ": \($0)" } ?? ""),
            hint: entry.job.mustFinish ? "run this command again to keep waiting" : nil)
        outcome.isUnfinished = entry.job.mustFinish
        return outcome
    }

    private static func failed(_ key: String, _ run: RunDocument) -> Outcome {
        let text =
            run.failedBeforeReady
            ? "failed to start on \(run.host)\(RunFormat.details(run))"
            : "did not stay running: \(Formatting.outcome(run))"
        var outcome = Outcome(key: key, isSuccess: false, text: text, hint: run.hint(for: key))
        outcome.launchFailure = run.launchFailure
        return outcome
    }

    /// Returns the outcome of a job's rollout, or `nil` if it is not known yet.
    private func evaluate(_ document: KeyDocument, _ entry: inout PendingJob, _ now: Duration)
        -> Outcome?
    {
        let key = entry.job.key
        let last = document.last.flatMap { $0.token > entry.job.baselineToken ? $0 : nil }
        if let last, let outcome = Self.evaluate(end: last, document, &entry) { return outcome }
        func success(_ text: String) -> Outcome {
            let warning = entry.failure.map {
                "; warning: an earlier run \(Formatting.outcome($0))"
            }
            return Outcome(key: key, isSuccess: true, text: text + (warning ?? ""))
        }
        switch document.phase {
        case .running where entry.job.mustFinish: return nil
        case .stopped where entry.job.mustFinish:
            return Outcome(
                key: key, isSuccess: false, text: "is stopped",
                hint: "run 'holdfast start \(shell: key)', then run this command again")
        case .failed where entry.job.mustFinish,
            .finished where entry.job.mustFinish && document.last?.hasSucceeded == false:
            let end = document.last.map { Formatting.outcome($0) } ?? ""
            return Outcome(
                key: key, isSuccess: false, text: "did not succeed: \(end)",
                hint:
                    "see 'holdfast show \(shell: key)'; to repeat it unchanged, run 'holdfast start \(shell: key)' "
                    + "and then this command")
        case .running:
            let token = document.token ?? 0
            if entry.ready?.token != token { entry.ready = (token, now) }
            // A tick is not watched, nor is a run that the change did not restart.
            let isWatched = document.timeZone == nil && token > entry.job.baselineToken
            guard !isWatched || now - (entry.ready?.since ?? now) >= self.minHealthyTime else {
                return nil
            }
            return success("running on \(document.host ?? "?") (pid \(document.pid ?? 0))")
        case .starting where document.timeZone != nil && document.pid != nil:
            return success("starting on \(document.host ?? "?")")
        case .stopped:
            return success(document.reason.map { "not started: \($0)" } ?? "stays stopped")
        case .scheduled where document.isClusterAlerts: return success(document.reason ?? "")
        case .scheduled where document.tasks != nil:
            let note = document.tasks?.note
            return Outcome(
                key: key, isSuccess: note == nil || document.tasks?.paused == true,
                text: Formatting.localizingTimes(note ?? "accepts tasks"))
        case .scheduled where document.nextTickSeconds != nil:
            guard document.waitCause != .noMatchingHost else { return nil }
            return success(
                "scheduled, next run in \(Formatting.duration(document.nextTickSeconds ?? 0))")
        case .scheduled where document.waitCause == .paused:
            return success(Formatting.localizingTimes(document.reason ?? "paused"))
        case .finished:
            // The change did not start the job again, so its earlier failure stands.
            if last == nil, let earlier = document.last, earlier.failed {
                return Outcome(
                    key: key, isSuccess: false,
                    text: "is still not running: \(Formatting.outcome(earlier))")
            }
            return success(
                document.last.map { "has finished: \(Formatting.outcome($0))" } ?? "has finished")
        case .scheduled, .pending, .backoff:
            if let last, last.hasSucceeded {
                return success("exited \(last.code ?? 0) on \(last.host) and will restart")
            }
            guard let failed = document.waitingFor?.first(where: self.failedKeys.contains) else {
                return nil
            }
            return Outcome(
                key: key, isSuccess: false, text: "is waiting for \(failed), which is not running")
        case .unknown, .starting, .locked, .frozen, .stopping, .failed: return nil
        }
    }

    /// Returns the outcome that the end of a new run decides, or `nil` if the rollout continues.
    private static func evaluate(
        end run: RunDocument, _ document: KeyDocument, _ entry: inout PendingJob
    ) -> Outcome? {
        guard run.cause != .idle else {
            return Outcome(
                key: entry.job.key, isSuccess: true,
                text: "ran on \(run.host) until its idle timeout")
        }
        let wasWatched = entry.ready.map { run.token >= $0.token } ?? false
        // These ends are no fault of the job, so its next run is watched instead, if there is one.
        let isExcused = run.interrupted == true || run.afterSignal == true && run.failed
        if run.cause == .moved || isExcused && ![.failed, .finished].contains(document.phase) {
            if wasWatched { entry.ready = nil }
            // A revision that takes its host down must still fail.
            guard run.cause != .moved, run.token != entry.excused.last else { return nil }
            entry.excused.append(run.token)
            guard entry.excused.count < 3 else { return Self.failed(entry.job.key, run) }
            return nil
        }
        guard run.failed else {
            guard wasWatched, !run.hasSucceeded else { return nil }
            return Self.failed(entry.job.key, run)
        }
        let isRetried =
            document.desiredState == .running && document.timeZone == nil
            && document.phase != .failed
        guard isRetried, document.phase != .finished, !wasWatched,
            run.failedBeforeReady || entry.job.hasReadinessCheck && run.cause == nil
        else { return Self.failed(entry.job.key, run) }
        // These failures are retried on the same host before the job moves, which takes a while.
        // One on a second host shows that the host is not to blame.
        let isSlow = run.exitReason != .failedToStart && run.cause != .preStartFailed
        let isOnSecondHost = entry.failure.map { $0.host != run.host } ?? false
        let isElsewhere = document.host.map { $0 != run.host } ?? false
        guard !(isSlow && isOnSecondHost),
            document.untriedHosts?.isEmpty == false || isElsewhere && document.phase == .running
        else { return Self.failed(entry.job.key, run) }
        entry.failure = run
        return nil
    }
}

extension RunDocument {
    /// Whether the run ended by itself with an exit code that counts as success.
    var hasSucceeded: Bool { self.exitReason == .exited && self.cause == nil && !self.failed }
}
