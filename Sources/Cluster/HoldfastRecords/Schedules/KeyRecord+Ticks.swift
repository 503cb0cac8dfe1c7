package import HoldfastCore

/// Records the outcome of a tick when the holding that ran it ends (C7).
extension KeyRecord {
    package var isScheduled: Bool { self.kind == .scheduled }

    /// Returns whether a run may start at `now`.
    ///
    /// While the schedule is paused, only a manual run (`run-now`) may start. While a deployment ends
    /// it, nothing may (C47).
    package func canStart(at now: WallTime) -> Bool {
        guard self.isScheduled, let state = self.schedule else { return true }
        guard !self.isScheduleEnding else { return false }
        return self.pause(at: now) == nil || state.run?.isManual == true
    }

    /// The result of one attempt to run a tick.
    struct AttemptResult {
        var host: HostName
        var generation: UInt64
        var termination: RunOutcome.Termination
        var cause: RunOutcome.Cause
        var endedAt: WallTime
        var duration: Duration
        var details = RunDetails()
        /// Whether the attempt failed before its command, and is repeated on another host (C15).
        var isRelaunched = false
    }

    /// Records the outcome of the tick that the current holding ran, or schedules another attempt.
    ///
    /// - Returns: `false` if the holding did not belong to a tick.
    mutating func endTick(_ attempt: AttemptResult) -> Bool {
        guard var state = self.schedule, var run = state.run, run.token == self.token else {
            return false
        }
        // C40: the ticks that have not started outlast a window's stop.
        let isActive = self.job?.isWanted == true || self.isStoppedByWindow
        let policy = isActive ? self.job?.spec.schedule : nil
        let isRestarted = policy != nil && attempt.generation != self.job?.generation
        let durationMilliseconds = attempt.duration.wholeNanoseconds / 1_000_000
        let started =
            run.startedAt
            ?? WallTime(milliseconds: attempt.endedAt.milliseconds - durationMilliseconds)
        let result = TickRunResult(
            host: attempt.host, token: self.token, termination: attempt.termination.truncated,
            cause: attempt.cause,
            attempts: run.attempt, startedAt: started, endedAt: attempt.endedAt,
            wasReplaced: run.cancellation == .replaced, details: attempt.details)
        run.token = nil
        self.delay = .zero
        self.restarts = 0
        switch Self.retryDecision(run, attempt, policy, isRestarted: isRestarted) {
        case .retry(let delay):
            run.startedAt = nil
            // A requested restart does not count as an attempt, regardless of how the run ended.
            if attempt.termination != .neverStarted, !isRestarted, !attempt.isRelaunched {
                run.attempt += 1
                if attempt.isInterrupted { run.losses += 1 }
            }
            if attempt.termination != .neverStarted { run.lastResult = result }
            if attempt.status == .failed { self.hostFailures.avoidLatest() }
            state.run = run
            self.delay = delay
        case .hold:
            state.run = nil
            state.held = UnacknowledgedLostTick(run: run, result: result)
        case .finish:
            state.run = nil
            self.hostFailures.startRound()
            let last = attempt.termination == .neverStarted ? run.lastResult : result
            let kind = last.map(TickOutcome.Kind.ended)
            state.record(
                TickOutcome(
                    of: run,
                    kind ?? .skipped(run.cancellation == .replaced ? .replaced : .stopped)))
            state.startNextQueuedTick(policy, at: attempt.endedAt)
        }
        if let limit = self.job?.spec.schedule?.historyLimit { state.trimHistory(to: limit) }
        self.schedule = state
        return true
    }

    /// Skips a queued tick that has waited too long for a host.
    ///
    /// - Returns: Whether a tick was skipped.
    mutating func skipExpiredTick(at now: WallTime) -> Bool {
        guard let schedule = self.job?.spec.schedule, let run = self.schedule?.run,
            run.wasQueued, run.token == nil, run.attempt == 1,
            let maximumAge = schedule.maximumQueuedAge,
            .milliseconds(now.milliseconds - run.tick.milliseconds) > maximumAge
        else { return false }
        self.schedule?.run = nil
        self.schedule?.record(TickOutcome(run.tick, .skipped(.tooOld)))
        self.schedule?.startNextQueuedTick(schedule, at: now)
        return true
    }

    /// Records the time at which the current attempt of a tick started executing.
    mutating func recordTickStart(at now: WallTime) {
        guard self.schedule?.run?.token == self.token else { return }
        self.schedule?.run?.startedAt = now
    }

    /// Ends the schedule of a job that is deleted or replaced.
    ///
    /// The current run is stopped, and no further tick runs.
    mutating func endSchedule() {
        guard self.schedule != nil, let schedule = self.job?.spec.schedule else { return }
        let isKeyHeld = self.holder != nil
        self.schedule?.discardHeldTick()
        self.schedule?.cancelPendingTicks(isKeyHeld: isKeyHeld, historyLimit: schedule.historyLimit)
        self.schedule?.run?.cancellation = .scheduleEnded
        self.schedule?.pause = nil
        self.schedule?.windowPeriod = nil
    }

    private enum RetryDecision {
        case retry(after: Duration)
        case hold
        case finish
    }

    private static func retryDecision(
        _ run: UnfinishedTick, _ attempt: AttemptResult, _ policy: JobSchedule?, isRestarted: Bool
    ) -> RetryDecision {
        // mutant c7LostTickObeysPolicy: if attempt.termination == .lost { return .retry(after: .zero) }
        guard let policy else { return .finish }
        if run.cancellation != .notCanceled {
            return attempt.isInterrupted && policy.onLost == .hold ? .hold : .finish
        }
        // No process was executed, so the tick must still run.
        if attempt.termination == .neverStarted {
            return .retry(after: attempt.cause == .spontaneous ? KeyRecord.refusalDelay : .zero)
        }
        if attempt.isRelaunched { return .retry(after: .zero) }
        if attempt.isInterrupted {
            switch policy.onLost {
            case .hold: return .hold
            case .retry(let count):
                return run.losses < count ? .retry(after: .zero) : .finish
            case .skip: return .finish
            }
        }
        switch attempt.cause {
        case .stopped, .idle: return isRestarted ? .retry(after: .zero) : .finish
        case .moved: return .retry(after: .zero)
        case .spontaneous, .outOfMemory, .timedOut, .fenced, .hostShutdown, .notReady, .unhealthy,
            .preStartFailed, .daemonExited, .clientLost, .addressLost:
            guard attempt.status == .failed, run.attempt - run.losses <= policy.retries.count
            else { return .finish }
            return .retry(after: policy.retries.delay(after: run.attempt - run.losses))
        }
    }
}

extension RunOutcome.Termination {
    private static let reasonByteLimit = 80

    /// The same termination with its reason truncated to 80 bytes.
    ///
    /// A record can keep 1,000 tick outcomes, and a record that is too large for a message would
    /// block its key.
    fileprivate var truncated: RunOutcome.Termination {
        guard case .refused(let reason) = self, reason.utf8.count > Self.reasonByteLimit else {
            return self
        }
        var brief = reason.prefix(Self.reasonByteLimit)
        while brief.utf8.count > Self.reasonByteLimit - 3 { brief.removeLast() }
        return .refused(brief + "…")
    }
}

extension KeyRecord.AttemptResult {
    var status: RunOutcome.Status { self.termination.status(cause: self.cause, self.details) }

    /// Whether the host interrupted the run, so that its progress is unknown.
    var isInterrupted: Bool { self.status == .interrupted }
}
