import HoldfastCore

extension KeyRecord {
    /// The delay after the guard rejects a launch.
    ///
    /// An immediate retry would be rejected again.
    static let refusalDelay = Duration.seconds(1)
    /// The number of consecutive early losses after which a service still fails over without delay
    /// (C12).
    private static let immediateFailoverCount: UInt8 = 10
    /// The run duration below which the loss of a run with its host counts as early.
    private static let earlyLossLimit = Duration.seconds(10)

    /// Whether losing the current run could delay the next one (C12).
    package var mayBackOffAfterLoss: Bool { self.losses >= Self.immediateFailoverCount }

    /// Ends a holding with its host's exit report, and decides whether and when the job restarts
    /// (C3).
    mutating func endHolding(_ holder: Holder, _ report: KeyRecordChange.ExitReport) {
        let isBackfill = self.schedule?.run?.isBackfill == true
        var isRelaunched = false
        defer {
            self.updateMoveAfterRun()
            if !isBackfill { self.addLastRunToTotals(of: holder) }
            self.updateMarkAfterRun(of: holder, hasUntriedHost: report.hasUntriedHost)
            self.settleTemplateKey(after: holder, isRelaunched: isRelaunched)
        }
        let wasComplete = self.isComplete
        if case .exited = report.termination {
            self.noteUsedState(hasExited: report.cause == .spontaneous)
        } else {
            self.noteUsedState()
        }
        self.holder = nil
        if report.termination != .neverStarted { self.losses = 0 }
        var details = report.details
        var failure = report.failure ?? holder.failure
        var isLoop = false
        if case .exited(let code) = report.termination, report.cause == .spontaneous {
            let isSuccessCode = self.job?.spec.successCodes.contains(code) ?? (code == 0)
            // mutant c45LoopFailsDeployment: false
            isLoop = isSuccessCode && failure == nil && self.failsDeploymentAsLoop(holder, report)
            if isLoop { failure = Self.loopText }
            // mutant g32RefusalFailsRun: isSuccessCode
            let isSuccess = isSuccessCode && failure == nil
            details.isExitCodeOverridden = isSuccess != (code == 0)
        }
        // The message of a fenced run says that its link was lost.
        if let failure, report.cause != .fenced {
            details.message = failure
            details.launchFailure = nil
        }
        let outcome = RunOutcome(
            token: self.token, session: holder.session, termination: report.termination,
            cause: report.cause, endedAt: report.endedAt, duration: report.duration,
            details: details)
        self.lastOutcome = outcome
        if self.destination == holder.session.host { self.destination = nil }
        guard !isLoop else {
            // Each further run, on any host, would do the work again.
            self.delay = .zero
            return self.idleReason = .gaveUp
        }
        let mustTryAnotherHost = self.countFailure(
            outcome, of: holder, hasUntriedHost: report.hasUntriedHost)
        // C15: the command was not executed, so even a job that runs at most once may move.
        isRelaunched = mustTryAnotherHost && outcome.failedBeforeCommand
        // C38: nobody may be waiting, and the other hosts may never claim the key.
        if self.isTemplateKey, self.hostFailures[holder.session.host]?.count ?? 0 > 2 {
            isRelaunched = false
        }
        let attempt = AttemptResult(
            host: holder.session.host, generation: holder.generation,
            termination: report.termination,
            cause: report.cause, endedAt: report.endedAt, duration: report.duration,
            details: details, isRelaunched: isRelaunched)
        if self.endTick(attempt) { return }
        guard let job = self.job else { return }
        if job.kind == .scheduled { return self.resumeAfterUnscheduledRun(at: report.endedAt) }
        if isRelaunched, !job.spec.restart.condition.coversExits || self.isTemplateKey {
            self.delay = .zero
            return
        }
        // The end of an outdated run neither finishes nor delays the one that was asked for (C16).
        switch holder.generation == job.generation ? report.cause : .stopped {
        case .spontaneous where report.termination == .neverStarted:
            self.delay = max(Self.refusalDelay, job.spec.restart.delay)
        case .spontaneous, .outOfMemory, .timedOut, .notReady, .unhealthy, .preStartFailed,
            .daemonExited, .clientLost, .addressLost:
            self.decideRestart(job, outcome, hasUntriedHost: report.hasUntriedHost)
            if self.idleReason == .gaveUp, mustTryAnotherHost {
                self.idleReason = .none
                self.hostFailures.avoidLatest()
                self.delay = min(self.delay, job.spec.restart.delay)
            } else if self.idleReason == .gaveUp, outcome.status == .failed {
                // A later `start` begins on another host.
                self.hostFailures.avoidLatest()
            }
        case .stopped, .moved:
            self.delay = .zero
        case .idle:
            self.delay = .zero
            if job.isWanted, job.spec.start == .onDemand { self.job?.isWanted = false }
        case .fenced, .hostShutdown:
            self.handleInterruption(job)
        }
        // C11: only the queue decides whether a task runs again.
        if job.kind == .task { self.idleReason = .finished }
        if report.termination == .neverStarted, holder.generation == job.generation || !wasComplete
        {
            // No process was executed, so the job must still run, regardless of its restart policy.
            self.idleReason = .none
            if report.cause != .spontaneous { self.delay = .zero }
        }
    }

    /// Ends a holding whose session was closed.
    ///
    /// The exit status of its process is unknown.
    mutating func loseHolding(_ holder: Holder, at now: WallTime) {
        let isBackfill = self.schedule?.run?.isBackfill == true
        defer {
            self.updateMoveAfterRun()
            if !isBackfill { self.addLastRunToTotals(of: holder) }
            self.updateMarkAfterRun(of: holder, hasUntriedHost: false)
            self.settleTemplateKey(after: holder)
        }
        self.noteUsedState()
        self.holder = nil
        let duration = Duration.milliseconds(max(0, now.milliseconds - holder.since.milliseconds))
        self.lastOutcome = RunOutcome(
            token: self.token, session: holder.session, termination: .lost, cause: .fenced,
            endedAt: now,
            duration: duration)
        let attempt = AttemptResult(
            host: holder.session.host, generation: holder.generation, termination: .lost,
            cause: .fenced,
            endedAt: now, duration: duration)
        if self.endTick(attempt) { return }
        guard let job = self.job else { return }
        if job.kind == .scheduled { return self.resumeAfterUnscheduledRun(at: now) }
        if holder.generation == job.generation || job.kind == .task {
            self.handleInterruption(job)
        }
        self.backOffAfterLoss(job.spec.restart, duration: duration)
    }

    /// Delays a service that is repeatedly lost soon after it starts, because it may be crashing
    /// its hosts (C12).
    ///
    /// Losses do not count toward the restart limit, because they affect every job on the host.
    private mutating func backOffAfterLoss(_ policy: RestartPolicy, duration: Duration) {
        // mutant c12LongRunResets: true
        let isEarly = duration < Self.earlyLossLimit
        self.losses = isEarly && self.shouldRun ? min(self.losses, .max - 1) + 1 : 0
        // mutant c12ServiceBacksOff: false
        guard self.losses > Self.immediateFailoverCount else { return }
        self.delay = Self.delay(
            after: UInt32(self.losses - Self.immediateFailoverCount - 1), policy)
    }

    /// Resumes the schedule after a holding that started before the job had a schedule.
    private mutating func resumeAfterUnscheduledRun(at now: WallTime) {
        self.delay = .zero
        let schedule = self.job?.spec.schedule
        self.schedule?.startNextQueuedTick(schedule, at: now)
    }

    /// Handles a run that its host interrupted, which is neither a success nor a failure.
    ///
    /// The job restarts immediately, unless it may run at most once.
    private mutating func handleInterruption(_ job: JobDefinition) {
        self.delay = .zero
        if job.spec.restart.condition == .never, self.idleReason == .none {
            self.idleReason = .finished
        }
    }

    private mutating func decideRestart(
        _ job: JobDefinition, _ outcome: RunOutcome, hasUntriedHost: Bool
    ) {
        let policy = job.spec.restart
        let isSuccess = outcome.status == .succeeded
        // mutant c3RestartPolicyIsObeyed: .always
        switch policy.condition {
        case .never, .onHostLoss:
            self.idleReason = .finished
            return
        case .onFailure:
            if isSuccess {
                self.idleReason = .finished
                return
            }
        case .always:
            break
        }
        // The time that a run spends failing to start is no sign that the job works.
        let wasLong =
            outcome.duration > max(Self.minimumStablePeriod, policy.maximumDelay)
            && outcome.cause != .notReady && !outcome.failedBeforeCommand
        if isSuccess || wasLong { self.restarts = 0 }
        var doublings = self.restarts
        // C15: the backoff starts again on each host, until the job has failed on all of them.
        if hasUntriedHost, self.hostFailures.triedCount < JobFailuresByHost.capacity,
            let failures = self.hostFailures[outcome.session.host],
            failures.count <= policy.moveAfter ?? 0
        {
            doublings = failures.isAvoided ? 0 : min(doublings, max(failures.count, 1) - 1)
        }
        self.delay = Self.delay(after: doublings, policy)
        if !isSuccess { self.restarts = min(self.restarts + 1, 1_000_000) }
        self.enforceRestartLimit(policy, at: outcome.endedAt)
    }

    /// Returns the policy's restart delay, doubled for each of `restarts` failures and capped at
    /// the maximum delay.
    static func delay(after restarts: UInt32, _ policy: RestartPolicy) -> Duration {
        var delay = policy.delay
        for _ in 0..<min(restarts, 62) where delay < policy.maximumDelay { delay += delay }
        return min(delay, max(policy.delay, policy.maximumDelay))
    }

    private mutating func enforceRestartLimit(_ policy: RestartPolicy, at now: WallTime) {
        guard let limit = policy.limit else { return }
        let windowMilliseconds = limit.within.wholeNanoseconds / 1_000_000
        self.recentExitTimes = self.recentExitTimes.filter {
            $0.milliseconds > now.milliseconds - windowMilliseconds
        }
        self.recentExitTimes.append(now)
        self.recentExitTimes = Array(self.recentExitTimes.suffix(Int(limit.count)))
        if self.recentExitTimes.count >= Int(limit.count) { self.idleReason = .gaveUp }
    }
}
