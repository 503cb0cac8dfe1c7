package import HoldfastCore

/// Deadline enforcement (G3).
///
/// Enforcing a deadline does not allocate, because it must work when the host is out of memory.
extension GuardStateMachine {
    /// Enforces the deadlines that have passed by calling `perform` for each affected run.
    ///
    /// - Parameters:
    ///   - now: The current time. It must not be earlier than any time passed before.
    ///   - perform: Called with an effect and a slot, in ascending order of slot. It must not
    ///     access this state machine.
    /// - Returns: Whether any deadline was due. If so, the caller verifies the effects and sends
    ///   the `enforced` event.
    /// - Complexity: O(*n*) in the number of runs. It does not allocate unless `perform` does.
    package mutating func enforce(
        at now: ClockReading, _ perform: (LeaseDeadlineEffect, _ slot: Int) -> Void
    ) -> Bool {
        let passed = self.advanceLease(at: now)
        var acted = passed != .none
        let isShuttingDown = self.shutdownState != .notRequested
        for slot in self.runs.indices {
            // Mutate in place, because a run is a large value and there may be thousands.
            if let effect = self.runs[slot]?.popDueEffect(
                passed, isShuttingDown: isShuttingDown, at: now)
            {
                perform(effect, slot)
                acted = true
            }
            // The `enforced` event ends the freeze and the warning.
            if self.runs[slot]?.isTrialFreezeDue(at: now) == true { acted = true }
            if self.runs[slot]?.isWarningOver(at: now) == true { acted = true }
        }
        if case .awaitingAcknowledgment(let until) = self.shutdownState, now.hasReached(until) {
            acted = true
        }
        return acted
    }

    /// Advances the lease to `now`, and returns the deadline that has just passed.
    private mutating func advanceLease(at now: ClockReading) -> PassedLeaseDeadline {
        if case .fencing(let since, false)? = self.served?.lease, self.isFreezeOverdue(at: now) {
            self.served?.lease = .fencing(since: since, isOverdue: true)
            return .freeze
        }
        guard case .valid(let deadlines, let isPastSoft)? = self.served?.lease else {
            return .none
        }
        // mutant g3HardDeadline: false
        if now.hasReached(deadlines.hard) {
            self.served?.lease = .fencing(since: now, isOverdue: false)
            return .hard
        }
        guard !isPastSoft, now.hasReached(deadlines.soft) else { return .none }
        self.served?.lease = .valid(deadlines, isPastSoft: true)
        return .soft(hard: deadlines.hard)
    }

    /// When the runs that have not frozen are killed, or `nil` if no freeze is pending (G11).
    private var freezeDeadline: ClockReading? {
        guard let served = self.served, case .fencing(let since, false) = served.lease else {
            return nil
        }
        return since.advanced(by: served.session.wakeUpDelay)
    }

    /// Returns whether `enforce` would now kill the runs that have not been reported as frozen
    /// (G11).
    package func isFreezeOverdue(at now: ClockReading) -> Bool {
        self.freezeDeadline.map(now.hasReached) ?? false
    }

    /// Finds the killed runs that keep the kernel timer armed after the deadline (G11).
    ///
    /// The event loop reports `halted` for each one after verifying that it cannot execute.
    ///
    /// - Returns: The first such slot from `start` on, or `nil` if there is none.
    package func unverifiedKill(from start: Int = 0) -> Int? {
        switch self.served?.lease {
        case .fencing(_, isOverdue: true)?, .fenced?:
            guard self.isKernelTimerArmed else { return nil }
            return self.runs.indices.dropFirst(start).first { slot in
                self.runs[slot]?.stopState == .killed && self.runs[slot]?.isQuiescent == false
            }
        case .fencing?, .valid?, .waiting?, nil: return nil
        }
    }

    /// Returns how long the event loop may wait before it calls `enforce`, or `nil` if no deadline
    /// is pending.
    ///
    /// The duration is measured on the clock that reaches the deadline first (S8).
    package func nextWakeUp(after now: ClockReading) -> Duration? {
        var shortestNanoseconds: Int64?
        func consider(_ deadline: ClockReading?) {
            guard let deadline else { return }
            let wait = max(
                0,
                min(
                    deadline.bootNanoseconds - now.bootNanoseconds,
                    deadline.rawNanoseconds - now.rawNanoseconds))
            shortestNanoseconds = min(shortestNanoseconds ?? wait, wait)
        }
        if case .valid(let deadlines, let isPastSoft)? = self.served?.lease {
            consider(isPastSoft ? deadlines.hard : deadlines.soft)
        }
        consider(self.freezeDeadline)
        if case .awaitingAcknowledgment(let until) = self.shutdownState { consider(until) }
        for slot in self.runs.indices {
            guard let due = self.runs[slot]?.dueAt else { continue }
            consider(due.grace)
            consider(due.freezeLimit)
            consider(self.runs[slot]?.trialFreeze?.until)
            consider(self.runs[slot]?.warningDeadline)
        }
        return shortestNanoseconds.map { wait in .nanoseconds(wait) }
    }

    /// Returns how long the event loop may wait before it reads its clocks, or `nil` to wait
    /// indefinitely.
    ///
    /// The virtual machine's clock device generates no events. While any process may run, the loop
    /// polls the device once per wake-up delay, so that it detects a pause as quickly as a deadline
    /// (S8).
    package func nextClockCheck(after now: ClockReading, hasVMClock: Bool) -> Duration? {
        let wait = self.nextWakeUp(after: now)
        guard hasVMClock, let served = self.served, served.lease.isValid || !self.isQuiescent else {
            return wait
        }
        let period = max(served.session.wakeUpDelay, Self.minClockCheckInterval)
        return min(wait ?? period, period)
    }

    /// The minimum interval between clock checks, so that a tiny wake-up delay cannot make the
    /// guard spin.
    private static let minClockCheckInterval = Duration.milliseconds(10)
}

/// The lease deadline that has passed since the previous call of `enforce`.
enum PassedLeaseDeadline: Equatable, Sendable {
    case none
    /// The soft deadline has passed.
    ///
    /// `hard` is the hard deadline that follows.
    case soft(hard: ClockReading)
    case hard
    /// The time allowed for freezing, which starts at the hard deadline, has elapsed.
    case freeze
}

extension GuardRun {
    /// Returns the effect that is due for this run at `now`, and records it as done.
    ///
    /// It does not allocate.
    fileprivate mutating func popDueEffect(
        _ passed: PassedLeaseDeadline, isShuttingDown: Bool, at now: ClockReading
    ) -> LeaseDeadlineEffect? {
        guard self.stopState != .killed, !self.isWaitingAttachment, !self.isUncontained else {
            return nil
        }
        switch passed {
        case .hard: return self.handleHardDeadline(isShuttingDown: isShuttingDown, at: now)
        case .soft(let hard):
            if self.stopState == .notRequested, self.onDeadline == .stop {
                return self.handleSoftDeadline(hard: hard, at: now)
            }
        case .freeze:
            // A freeze does not interrupt a system call, which could complete at any later time.
            // mutant g11UnfrozenIsKilled: return nil
            if case .freezing = self.freezeState {
                self.recordCause(.fenced)
                self.stopState = .killed
                return .kill
            }
        case .none: break
        }
        if case .grace(let until) = self.stopState, now.hasReached(until) {
            // Orphans do not change the result of a run that ended by itself, and a frozen run had
            // no chance to stop.
            self.details.wasKilledAfterGrace =
                self.cause != .natural && self.stopGrace > .zero && self.freezeState == .running
            self.stopState = .killed
            return .kill
        }
        if let limit = self.dueAt.freezeLimit, now.hasReached(limit) {
            self.recordCause(.fenced)
            self.stopState = .killed
            return .kill
        }
        return nil
    }

    private mutating func handleHardDeadline(isShuttingDown: Bool, at now: ClockReading)
        -> LeaseDeadlineEffect?
    {
        // A guard that is shutting down would never thaw the run, so it kills the run instead.
        if self.onDeadline == .freeze, !isShuttingDown {
            // The run has waited for its addresses since an earlier deadline (G31).
            if case .frozen = self.freezeState { return nil }
            self.freezeState = .freezing(since: now)
            return .freeze
        }
        self.recordCause(.fenced)
        self.stopState = .killed
        return .kill
    }

    /// Starts the stop sequence at the soft deadline.
    ///
    /// The run is killed at the hard deadline or, if a renewal postpones that, when its grace
    /// period ends.
    private mutating func handleSoftDeadline(hard: ClockReading, at now: ClockReading)
        -> LeaseDeadlineEffect
    {
        self.recordCause(.fenced)
        self.stopState = .grace(until: now.advanced(by: self.stopGrace).latest(hard))
        return .signal
    }
}

extension ClockReading {
    func latest(_ other: ClockReading) -> ClockReading {
        ClockReading(
            boot: max(self.bootNanoseconds, other.bootNanoseconds),
            monotonic: max(self.monotonicNanoseconds, other.monotonicNanoseconds),
            raw: max(self.rawNanoseconds, other.rawNanoseconds))
    }
}
