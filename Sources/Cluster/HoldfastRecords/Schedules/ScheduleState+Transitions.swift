package import HoldfastCore

/// The transitions that run, queue or skip ticks and record their outcomes (C7).
extension ScheduleState {
    /// Decides the ticks of `plan` in order, marking each as missed, running, queued or skipped.
    mutating func decide(
        _ plan: DueTickDecisionPlan, _ schedule: JobSchedule, at now: WallTime, isKeyHeld: Bool
    ) {
        if let end = self.pause?.until, end <= now { (self.pause, self.resumedAt) = (nil, end) }
        if let run = self.run, run.tick == plan.replacedAttempt, run.token == nil {
            self.recordFinalOutcome(run, .replaced)
            self.run = nil
            self.startNextQueuedTick(schedule, at: now)
        }
        var previous = self.decidedThrough
        // mutant c7MissedTickIsRecorded: []
        for missed in plan.missed {
            var outcome = TickOutcome(
                first: missed.first, last: missed.last, count: missed.count,
                kind: .missed(missed.reason))
            if [.noHost, .dependency].contains(missed.reason), let period = self.windowPeriod,
                period.lasts(beyond: missed.first),
                .milliseconds(period.since.milliseconds - missed.last.milliseconds)
                    <= schedule.jitter
            {
                (outcome.kind, outcome.isInWindow) = (.missed(.noHost), true)
            }
            self.record(outcome, following: previous)
            previous = missed.last
        }
        // A dependency can split the ticks of one catch-up among several plans.
        let isPart =
            plan.missed.last?.reason == .dependency || (plan.next.map { $0 <= now } ?? false)
        let isCatchUp = plan.due.count > 1 || (schedule.missed.run == .all && isPart)
        for tick in plan.due {
            if self.isBusy || isKeyHeld || !self.queue.isEmpty {
                self.handleOverlap(
                    tick, following: previous, schedule, isCatchUp: isCatchUp)
            } else {
                self.run = UnfinishedTick(tick: tick)
            }
            previous = tick
        }
        self.decidedThrough = max(self.decidedThrough, plan.through)
        self.nextTick = plan.next ?? plan.through
        if self.windowPeriod?.lasts(beyond: self.nextTick) == false { self.windowPeriod = nil }
        self.trimHistory(to: schedule.historyLimit)
    }

    /// Applies the overlap policy to a tick that is due while another tick is in progress.
    private mutating func handleOverlap(
        _ tick: WallTime, following previous: WallTime, _ schedule: JobSchedule, isCatchUp: Bool
    ) {
        // Catch-up ticks are always queued, regardless of the overlap policy.
        let isQueued = isCatchUp || (schedule.missed.run == .all && self.queue.first != nil)
        let limit = max(isQueued ? Int(schedule.missed.maximumCount) : 1, self.queueLimit(schedule))
        // mutant c7TickOutlastsBackfill: false
        if self.run?.isBackfill == true {
            while self.queue.count >= limit {
                self.record(TickOutcome(self.queue.removeFirst(), .skipped(.overlap)))
            }
            return self.queue.append(tick)
        }
        guard !isQueued else { return self.enqueue(tick, following: previous, atMost: limit) }
        switch schedule.overlap {
        case .skip:
            self.record(
                TickOutcome(tick, .skipped(self.held == nil ? .overlap : .held)),
                following: previous)
        case .queue(let count, _):
            self.enqueue(tick, following: previous, atMost: Int(count))
        case .replace:
            guard self.held == nil else {
                self.record(TickOutcome(tick, .skipped(.held)), following: previous)
                return
            }
            for waiting in self.queue { self.record(TickOutcome(waiting, .skipped(.replaced))) }
            self.queue = [tick]
            guard let run = self.run else { return }
            if run.token == nil {
                self.recordFinalOutcome(run, .replaced)
                self.run = nil
                self.startNextQueuedTick(schedule, at: tick)
            } else {
                self.run?.cancellation = .replaced
            }
        }
    }

    private func queueLimit(_ schedule: JobSchedule) -> Int {
        if case .queue(let count, _) = schedule.overlap { Int(count) } else { 0 }
    }

    private mutating func enqueue(
        _ tick: WallTime, following previous: WallTime, atMost limit: Int
    ) {
        if self.queue.count < min(limit, Limits.queuedTickCount) {
            self.queue.append(tick)
        } else {
            self.record(TickOutcome(tick, .skipped(.queueFull)), following: previous)
        }
    }

    /// Records the outcome of a tick that will not be retried: its last result, or `reason` if it
    /// never ran.
    private mutating func recordFinalOutcome(
        _ run: UnfinishedTick, _ reason: TickOutcome.SkipReason
    ) {
        let kind = run.lastResult.map(TickOutcome.Kind.ended) ?? .skipped(reason)
        self.record(TickOutcome(of: run, kind))
    }

    /// Starts the oldest queued tick, unless another tick is running or held.
    ///
    /// The latest tick is never too old after a backfill.
    mutating func startNextQueuedTick(_ schedule: JobSchedule?, at now: WallTime) {
        guard self.run == nil, self.held == nil else { return }
        let followsBackfill = self.outcomes.last?.isBackfill == true
        while !self.queue.isEmpty {
            let tick = self.queue.removeFirst()
            let mayExpire = !followsBackfill || !self.queue.isEmpty
            let age = Duration.milliseconds(now.milliseconds - tick.milliseconds)
            if schedule == nil {
                self.record(TickOutcome(tick, .skipped(.stopped)))
            } else if mayExpire, let maximumAge = schedule?.maximumQueuedAge, age > maximumAge {
                self.record(TickOutcome(tick, .skipped(.tooOld)))
            } else {
                self.run = UnfinishedTick(tick: tick)
                self.run?.wasQueued = mayExpire
                return
            }
        }
    }

    /// Appends a tick outcome to the history, or merges it with the last entry if the preceding
    /// tick had the same outcome.
    ///
    /// Only a plan knows the preceding tick. Between two queued ticks there may be others whose
    /// outcomes were recorded elsewhere or trimmed.
    ///
    /// - Parameters:
    ///   - outcome: The outcome of one tick, or of several consecutive ticks.
    ///   - previous: The tick that precedes them, or `nil` if it is unknown.
    mutating func record(_ outcome: TickOutcome, following previous: WallTime? = nil) {
        if let last = self.outcomes.last, last.last == previous, last.kind == outcome.kind,
            !last.isManual, !outcome.isManual, last.count > 0, outcome.count > 0,
            last.isInWindow == outcome.isInWindow,
            !self.needsSeparateEntry(outcome.kind)
        {
            self.outcomes[self.outcomes.count - 1].last = outcome.last
            let (sum, overflow) = last.count.addingReportingOverflow(outcome.count)
            self.outcomes[self.outcomes.count - 1].count = overflow ? .max : sum
            return
        }
        self.outcomes.append(outcome)
        // The texts of a full history would not fit in the record.
        let index = self.outcomes.count - 1 - Limits.explainedTickCount
        guard index >= 0, case .ended(var result) = self.outcomes[index].kind else { return }
        (result.details.message, result.details.lastLine) = (nil, nil)
        self.outcomes[index].kind = .ended(result)
    }

    private func needsSeparateEntry(_ kind: TickOutcome.Kind) -> Bool {
        switch kind {
        case .ended, .redefined: true
        case .skipped, .missed: false
        }
    }

    /// The ticks that are running, held or queued, and have no outcome yet.
    package var pendingTicks: [WallTime] {
        let busy = [self.run, self.held?.run].compactMap(\.self).filter { !$0.isManual }
        return busy.map(\.tick) + self.queue
    }

    /// Trims the history to the latest `limit` tick outcomes.
    ///
    /// Backfills have a limit of their own, so that they displace nothing that decides an alert.
    mutating func trimHistory(to limit: UInt32) {
        var backfills = self.outcomes.count(where: \.isBackfill)
        var surplus = self.outcomes.count - backfills - Int(limit)
        guard surplus > 0 || backfills > Self.keptBackfillCount else { return }
        var newest = self.trimmedThrough
        self.outcomes.removeAll { outcome in
            if outcome.isBackfill {
                guard surplus > 0 || backfills > Self.keptBackfillCount else { return false }
                backfills -= 1
            } else {
                guard surplus > 0 else { return false }
                (surplus, newest) = (surplus - 1, max(newest ?? outcome.last, outcome.last))
            }
            return true
        }
        self.trimmedThrough = newest
    }

    /// Acknowledges a held tick.
    ///
    /// The tick runs again if `again` is `true`, and is otherwise recorded as lost.
    mutating func acknowledge(
        _ held: UnacknowledgedLostTick, again: Bool, at now: WallTime, _ schedule: JobSchedule?
    ) {
        self.held = nil
        if again {
            self.run = held.run
            self.run?.token = nil
            self.run?.attempt += 1
            self.run?.losses += 1
            self.run?.startedAt = nil
            self.run?.cancellation = .notCanceled
            self.run?.lastResult = held.result
        } else {
            self.record(
                TickOutcome(of: held.run, .ended(held.result)))
            self.startNextQueuedTick(schedule, at: now)
        }
        if let limit = schedule?.historyLimit { self.trimHistory(to: limit) }
    }

    /// Cancels the ticks that have not started, when a job is stopped, deleted or no longer
    /// scheduled.
    mutating func cancelPendingTicks(isKeyHeld: Bool, historyLimit: UInt32?) {
        if let run = self.run, run.token == nil || !isKeyHeld {
            self.recordFinalOutcome(run, .stopped)
            self.run = nil
        }
        for tick in self.queue { self.record(TickOutcome(tick, .skipped(.stopped))) }
        self.queue = []
        if let historyLimit { self.trimHistory(to: historyLimit) }
    }

    /// Restarts the schedule at `now`.
    ///
    /// Ticks that were due while the job was stopped never run.
    ///
    /// The previous start time is ignored, because it may come from a wrong clock.
    mutating func restart(at now: WallTime) { self.since = max(self.decidedThrough, now) }

    /// Ends a tick that is only waiting for a pause to end, so that a manual run can start.
    ///
    /// A backfill does not stand for that tick, so it only returns one that has never run to the queue.
    mutating func yield(to request: ManualRun?) {
        guard let run = self.run else { return }
        if request?.isBackfill != true {
            self.recordFinalOutcome(run, .replaced)
        } else if run.lastResult == nil, self.queue.count < Limits.queuedTickCount {
            self.queue.insert(run.tick, at: 0)
        } else {
            return
        }
        self.run = nil
    }

    /// Records the outcome of a held tick that can no longer be acknowledged.
    mutating func discardHeldTick() {
        guard let held = self.held else { return }
        self.held = nil
        self.record(TickOutcome(of: held.run, .ended(held.result)))
    }
}
