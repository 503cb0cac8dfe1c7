internal import HoldfastCalendar
package import HoldfastCore

/// The commands that send alerts when a job fails or recovers.
package struct AlertHooks: Hashable, Sendable {
    /// The command to run when the job fails.
    ///
    /// If it is empty, no alert is sent.
    @ByteEqual package var onFailure: [String]
    /// The command to run when the job is healthy again.
    @ByteEqual package var onRecovery: [String]
    /// The time without a successful run after which the job counts as failing.
    package var expectedEvery: Duration?
    /// The number of failures in a row after which `onFailure` runs.
    package var failureCount: UInt32 = 1
    /// How long a cluster problem must last before it is reported.
    ///
    /// It is set only in the `cluster_alerts` section.
    package var clusterDelay: Duration?

    package init(
        onFailure: [String] = [], onRecovery: [String] = [], expectedEvery: Duration? = nil
    ) {
        self.onFailure = onFailure
        self.onRecovery = onRecovery
        self.expectedEvery = expectedEvery
    }

    package var isEmpty: Bool { self == AlertHooks() }
}

/// A problem with a job or queue that needs an operator's attention.
package struct KeyAlert: Hashable, Sendable {
    package enum Kind: UInt8, Hashable, Sendable, CaseIterable {
        /// The job reached its restart limit and is no longer restarted.
        case gaveUp = 1
        /// A run has failed and is not repeated: a tick on its last attempt, a job that does not
        /// restart, or a service that keeps running.
        case failed = 2
        /// A service has failed and is being restarted.
        case restarting = 3
        /// The host failed during a run, or interrupted a run that is not repeated.
        case lost = 4
        /// The job or task is held, and does not run until an operator releases it.
        case held = 5
        /// The job has had no successful run for longer than expected, or its latest tick has not run.
        case overdue = 6
        /// The job should be running but is not, or the cluster has a problem.
        ///
        /// This is a problem only if it persists.
        case waiting = 7
    }

    package var kind: Kind
    /// The fencing token of the affected run, or 0 if there is no such run.
    package var token: Token
    /// The host of the affected run.
    package var host: HostName?
    /// A human-readable description of the problem.
    package var text: String
    /// What kept a command of the affected run from being executed.
    package var launchFailure: LaunchFailureCause?
    /// Whether the affected run ended before it had a process, and therefore has no log.
    package var failedToStart = false

    /// Returns this alert with the facts about the end of its run.
    package func about(_ termination: RunOutcome.Termination, _ details: RunDetails) -> Self {
        var alert = self
        alert.launchFailure = details.launchFailure
        switch termination {
        case .launchFailed, .refused, .neverStarted: alert.failedToStart = true
        case .exited, .signalled, .lost: break
        }
        return alert
    }

    package init(_ kind: Kind, token: Token, host: HostName?, _ text: String) {
        self.kind = kind
        self.token = token
        self.host = host
        self.text = text
    }
}

extension KeyRecord {
    /// Returns the job's current problem, or `nil` if no problem is known.
    ///
    /// Fewer than `count` failures in a row are ignored, if another run will follow.
    package func alert(at now: WallTime, afterFailures count: UInt32 = 1) -> KeyAlert? {
        guard let job = self.job, job.isWanted else { return nil }
        if self.schedule?.run?.isBackfill == true {
            return self.withoutBackfill.alert(at: now, afterFailures: count)
        }
        if let held = self.schedule?.held {
            return KeyAlert(
                .held, token: held.result.token, host: held.result.host,
                "run lost with host \(held.result.host); the schedule is held until you "
                    + "run 'holdfast acknowledge'")
        }
        if self.idleReason == .held {
            return KeyAlert(.held, token: self.token, host: nil, JobIdleReason.heldText)
        }
        if let lastOutcome, self.idleReason == .gaveUp { return self.alert(.gaveUp, lastOutcome) }
        if let failure = self.serviceFailure {
            return KeyAlert(.failed, token: self.token, host: self.holder?.session.host, failure)
        }
        if job.kind != .scheduled, let lastOutcome {
            switch lastOutcome.status {
            case .failed where self.idleReason == .finished: return self.alert(.failed, lastOutcome)
            case .failed where self.restarts >= count && !self.isStable(at: now):
                return self.alert(.restarting, lastOutcome)
            case .interrupted where self.idleReason == .finished,
                .interrupted
            where lastOutcome.termination == .lost && !self.isStable(at: now)
                && max(self.losses, 1) >= count:
                var alert = self.alert(.lost, lastOutcome)
                if self.losses > 1 { alert.text += " \(self.losses) times in a row" }
                return alert
            case .succeeded, .failed, .interrupted, .none: break
            }
        } else if job.kind == .scheduled, let result = self.lastTickResult,
            result.status == .failed || result.status == .interrupted, self.hasFailedTicks(count)
        {
            return KeyAlert(
                result.status == .failed ? .failed : .lost, token: result.token, host: result.host,
                result.termination.text(result.cause, result.details)
            ).about(result.termination, result.details)
        }
        return self.overdueAlert(at: now) ?? self.waitingAlert(at: now)
    }

    package static func blockedText(_ until: WallTime) -> String {
        "no tick runs until \(TimestampFormat.format(until, zone: .utc)), because the clock was set back"
    }

    private var isRunning: Bool { self.holder?.isReady == true }

    private func waitingAlert(at now: WallTime) -> KeyAlert? {
        let idleMilliseconds = now.milliseconds - (self.lastOutcome?.endedAt.milliseconds ?? 0)
        // A run with a readiness timeout fails by itself if it does not become ready.
        let hasTimeout = self.holder != nil && self.job?.spec.needsRunner == true
        guard self.shouldRun, !self.isRunning, !hasTimeout, self.canStart(at: now),
            .milliseconds(idleMilliseconds) >= self.delay
        else { return nil }
        return KeyAlert(
            .waiting, token: self.token, host: self.holder?.session.host,
            self.holder == nil ? "no host has started the job" : "the job is still starting")
    }

    private func alert(_ kind: KeyAlert.Kind, _ last: RunOutcome) -> KeyAlert {
        KeyAlert(
            kind, token: last.token, host: last.session.host,
            last.termination.text(last.cause, last.details)
        ).about(last.termination, last.details)
    }

    /// The result of the latest tick that ran and finished.
    ///
    /// A running tick is ignored, because it may still fail.
    private var lastTickResult: TickRunResult? { self.schedule?.lastRun }

    /// The token of the run that an overdue job has had last.
    private var lastRunToken: Token {
        (self.isScheduled ? self.lastTickResult?.token : self.lastOutcome?.token) ?? 0
    }

    /// Returns whether the last `count` runs have failed, or all that the history still has.
    private func hasFailedTicks(_ count: UInt32) -> Bool {
        var remaining = count
        for outcome in (self.schedule?.outcomesWithoutBackfills ?? []).reversed() {
            guard case .ended(let result) = outcome.kind, result.status != .none else { continue }
            guard result.status != .succeeded else { return false }
            remaining -= 1
            if remaining == 0 { return true }
        }
        return self.schedule?.trimmedThrough != nil
    }

    /// Returns the time until which the schedule runs no ticks, because the clock was set back
    /// (C7).
    ///
    /// - Returns: `nil` if the schedule is not blocked, or is blocked for less than a minute.
    package func scheduleBlockedUntil(at now: WallTime) -> WallTime? {
        guard let state = self.schedule else { return nil }
        let until = max(state.decidedThrough, state.since)
        // The time is tested first, because that is cheaper than reading the job.
        guard until.milliseconds > now.milliseconds + 60_000 else { return nil }
        return self.isScheduled && self.job?.isWanted == true ? until : nil
    }

    /// Returns an alert if the job has had no successful run for longer than expected, or if its
    /// schedule is blocked.
    ///
    /// A paused job is not overdue, and the end of a pause starts a new interval.
    package func overdueAlert(at now: WallTime) -> KeyAlert? {
        if let until = self.scheduleBlockedUntil(at: now) {
            return KeyAlert(
                .overdue, token: self.lastRunToken, host: nil, Self.blockedText(until))
        }
        guard let job, job.isWanted, let interval = job.spec.alertHooks.expectedEvery,
            self.isScheduled || !self.isRunning, !self.isPaused(at: now)
        else {
            return nil
        }
        let successTimes = (self.schedule?.outcomesWithoutBackfills ?? []).compactMap {
            outcome -> WallTime? in
            guard case .ended(let result) = outcome.kind, result.status == .succeeded else {
                return nil
            }
            return result.endedAt
        }
        let lastSuccess =
            self.isScheduled
            ? self.totals?.lastSuccessAt
            : self.lastOutcome.flatMap { $0.status == .succeeded ? $0.endedAt : nil }
        let starts = [self.schedule?.since, self.schedule?.pause?.until, self.schedule?.resumedAt]
        guard let since = (successTimes + (starts + [lastSuccess]).compactMap(\.self)).max(),
            now.milliseconds - since.milliseconds > interval.wholeNanoseconds / 1_000_000
        else { return nil }
        return KeyAlert(
            .overdue, token: self.lastRunToken, host: nil,
            "no successful run for more than \(DurationFormat.format(interval))")
    }

    /// Returns an alert if the latest tick has not run, and neither the file nor an operator has asked for that (C7).
    ///
    /// It lasts until a later run has ended, so a job whose runs are always too long does not flap.
    package func unrunTickAlert(at now: WallTime) -> KeyAlert? {
        guard let state = self.schedule, let job, job.isWanted, let schedule = job.spec.schedule,
            job.spec.alertHooks.expectedEvery == nil, self.pause(at: now) == nil
        else { return nil }
        // A clock that was ahead may have left outcomes in the future.
        let past = state.outcomes.lazy.filter {
            !$0.isBackfill && $0.last <= max(now, state.decidedThrough)
        }
        guard let latest = past.max(by: { $0.last < $1.last }), latest.last > state.since else {
            return nil
        }
        let outcome: String
        switch latest.kind {
        case .skipped(let reason) where [.overlap, .queueFull].contains(reason):
            // mutant c7SkippedTickIsReported: false
            guard schedule.overlap == .skip, !schedule.acceptsSkips else { return nil }
            outcome = "skipped, because \(reason.text)"
        case .missed(let reason) where ![.paused, .stopped].contains(reason):
            guard schedule.hasDefaultMissedPolicy else { return nil }
            outcome = "missed, because \(latest.text(of: reason))"
        case .skipped, .missed, .ended, .redefined: return nil
        }
        let first = TimestampFormat.format(latest.first, zone: .utc)
        let ticks =
            latest.count > 1
            ? "\(latest.count) ticks since \(first) were" : "the tick at \(first) was"
        return KeyAlert(
            .overdue, token: self.lastRunToken, host: nil, "overdue: \(ticks) \(outcome)"
        )
    }

    /// Returns whether an operator has paused the job, which suppresses its alerts.
    package func isPaused(at now: WallTime) -> Bool {
        self.pause(at: now) != nil
    }

    /// Returns whether the current run has lasted long enough to reset the failure count (C3).
    private func isStable(at now: WallTime) -> Bool {
        guard let job = self.job, let holder, holder.isReady else { return false }
        let period = max(Self.minimumStablePeriod, job.spec.restart.maximumDelay)
        return now.milliseconds - holder.since.milliseconds > period.wholeNanoseconds / 1_000_000
    }

    static let minimumStablePeriod = Duration.seconds(10)

    /// Returns whether the job is known to be healthy.
    package func isHealthy(at now: WallTime) -> Bool {
        guard let job = self.job, job.isWanted, self.holder?.failure == nil else { return false }
        if !job.kind.hasOwnProcess { return true }
        if job.kind == .scheduled { return self.lastTickResult?.status == .succeeded }
        guard self.isRunning else { return self.lastOutcome?.status == .succeeded }
        return self.restarts == 0 || self.isStable(at: now)
    }
}

extension QueuedTask {
    /// Returns an alert if this task has failed or is held.
    ///
    /// `id` is the task's key, or `nil` for a text that every user may read. `others` is the number
    /// of further such tasks in the queue.
    package func alert(_ id: Key?, others: Int = 0) -> KeyAlert? {
        let task = id.map { "task '\($0)'" } ?? "a task"
        if self.phase == .held, self.isHeldByRecovery {
            return KeyAlert(
                .held, token: self.attempts.last?.outcome.token ?? 0, host: nil,
                "\(task) is held: it may have run before the recovery"
                    + (others > 0 ? " (and \(others) more failed or held)" : ""))
        }
        guard self.phase == .failed || self.phase == .held, let last = self.attempts.last?.outcome
        else { return nil }
        let isHeld = self.phase == .held
        var text =
            "\(task) \(isHeld ? "is held" : "failed"): \(last.termination.text(last.cause, last.details))"
        if isHeld, self.lossCount > 1 { text += " (\(self.lossCount) runs were lost)" }
        if others > 0 { text += " (and \(others) more failed or held)" }
        return KeyAlert(
            isHeld ? .held : .failed, token: last.token, host: last.session.host, text
        ).about(last.termination, last.details)
    }
}

extension RunOutcome.Termination {
    /// Returns a human-readable description of how a run ended.
    package func text(_ cause: RunOutcome.Cause, _ details: RunDetails) -> String {
        cause.explanation(self, details) ?? self.text
    }

    private var text: String {
        switch self {
        case .exited(let code): "exited with status \(code)"
        case .signalled(let signal, _): "killed by signal \(SignalName.text(Int32(signal)))"
        case .launchFailed, .neverStarted: "failed to start"
        case .refused(let reason): "failed to start: \(reason)"
        case .lost: "run lost with its host"
        }
    }
}

extension JobSpec {
    /// Returns whether `other` can replace this specification without a restart.
    package func isRunEquivalent(to other: JobSpec) -> Bool {
        let isOneTime = self.kind == .oneTime || other.kind == .oneTime
        var other = other
        other.alertHooks = self.alertHooks
        other.summary = self.summary
        other.isLiteral = self.isLiteral
        // mutant c45TypeRestartsNothing: other.type
        other.type = self.type
        other.role = self.role
        other.successCodes = self.successCodes
        other.dependencies = self.dependencies
        other.reload = self.reload
        other.start = self.start
        other.placement.spread = self.placement.spread
        other.placement.companion = self.placement.companion
        other.unknownFields = self.unknownFields
        // C42: a stricter launch applies from the next run, and must not repeat a job.
        // mutant c42StricterLaunchRepeatsNothing: false
        if !self.restart.condition.coversExits {
            if !self.refusesOutsideWork { other.refusesOutsideWork = false }
            if self.freezeLimit == nil { other.freezeLimit = nil }
            other.checks.formIntersection(self.checks)
        }
        if isOneTime { other.leftovers = self.leftovers }
        // The other restart settings are read from the record when a run ends.
        let condition = other.restart.condition
        other.restart = self.restart
        other.restart.condition = condition
        if let port = self.port {
            other.port?.connectTimeout = port.connectTimeout
            other.port?.idleTimeout = port.idleTimeout
        }
        return self == other
    }
}
