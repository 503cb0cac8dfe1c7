package import HoldfastCore

/// The deadline path (G3). Nothing here allocates: it must work when there is no memory to have.
extension GuardMachine {
    /// Carries out what is due at `now` by calling `act` with the place of each run concerned.
    ///
    /// - Parameters:
    ///   - now: A reading not older than any passed before.
    ///   - act: Must not touch this machine. It is called in the order of places.
    /// - Returns: Whether anything was due. The driver then reads back what became true, and
    ///   passes `enforced`.
    /// - Complexity: O(runs); no allocation, provided that `act` makes none.
    package mutating func enforce(
        at now: Moment, _ act: (DeadlineAct, _ slot: Int) -> Void
    ) -> Bool {
        let passed = self.passDeadlines(at: now)
        var acted = passed != .none
        let isEnding = self.ending != .notAsked
        for slot in self.runs.indices {
            // In place: a run is a large value, and there may be thousands.
            if let due = self.runs[slot]?.due(passed, isEnding: isEnding, at: now) {
                act(due, slot)
                acted = true
            }
        }
        if case .awaitingAcknowledgement(let until) = self.ending, now.hasReached(until) {
            acted = true
        }
        return acted
    }

    /// Which deadline has passed just now.
    private mutating func passDeadlines(at now: Moment) -> PassedDeadline {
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

    /// When runs that have not frozen are killed (G11); `nil` if that is not pending.
    private var freezeDeadline: Moment? {
        guard let served = self.served, case .fencing(let since, false) = served.lease else {
            return nil
        }
        return since.advanced(by: served.session.wakeUpDelay)
    }

    /// Whether `enforce` would now kill the runs that were not reported as frozen (G11).
    package func isFreezeOverdue(at now: Moment) -> Bool {
        self.freezeDeadline.map(now.hasReached) ?? false
    }

    /// The slots of killed runs that keep the kernel's timer armed after the deadline (G11).
    ///
    /// The driver reports `halted` for each as soon as it has verified that.
    package var slowToDie: [Int] {
        switch self.served?.lease {
        case .fencing(_, isOverdue: true)?, .fenced?:
            guard self.isKernelTimerArmed else { return [] }
            return self.runs.indices.filter { slot in
                self.runs[slot]?.stop == .killed && self.runs[slot]?.isQuiet == false
            }
        case .fencing?, .valid?, .waiting?, nil: return []
        }
    }

    /// How long the driver may wait before it calls `enforce`; `nil`: for ever.
    ///
    /// Counted by whichever clock gets there first (S8).
    package func nextWakeUp(after now: Moment) -> Duration? {
        var least: Int64?
        func consider(_ deadline: Moment?) {
            guard let deadline else { return }
            let wait = max(0, min(deadline.boot - now.boot, deadline.raw - now.raw))
            least = min(least ?? wait, wait)
        }
        if case .valid(let deadlines, let isPastSoft)? = self.served?.lease {
            consider(isPastSoft ? deadlines.hard : deadlines.soft)
        }
        consider(self.freezeDeadline)
        if case .awaitingAcknowledgement(let until) = self.ending { consider(until) }
        for slot in self.runs.indices {
            guard let due = self.runs[slot]?.dueAt else { continue }
            consider(due.grace)
            consider(due.freezeLimit)
        }
        return least.map { wait in .nanoseconds(wait) }
    }

    /// How long the driver may wait before it looks at its clocks; `nil`: for ever.
    ///
    /// S8: a virtual machine's clock wakes nobody. While something may run, the driver looks at it
    /// every wake-up delay, so that a pause is noticed no later than a deadline would be.
    package func nextLook(after now: Moment, hasVMClock: Bool) -> Duration? {
        let wait = self.nextWakeUp(after: now)
        guard hasVMClock, let served = self.served, served.lease.isValid || !self.isQuiet else {
            return wait
        }
        let period = max(served.session.wakeUpDelay, Self.leastClockPeriod)
        return min(wait ?? period, period)
    }

    /// However short a delay an agent asks for, the guard does not spin.
    private static let leastClockPeriod = Duration.milliseconds(10)
}

/// The deadline of a lease that passed between two looks at it.
enum PassedDeadline: Equatable, Sendable {
    case none
    /// With the hard one that follows it.
    case soft(hard: Moment)
    case hard
    /// The time for freezing, which begins at the hard deadline.
    case freeze
}

extension GuardRun {
    /// What is due at `now`, noted as done; allocates nothing.
    fileprivate mutating func due(
        _ passed: PassedDeadline, isEnding: Bool, at now: Moment
    ) -> DeadlineAct? {
        guard self.stop != .killed, !self.isWaitingAttachment else { return nil }
        switch passed {
        case .hard: return self.passHard(isEnding: isEnding, at: now)
        case .soft(let hard):
            if self.stop == .notAsked, self.onDeadline == .stop {
                return self.passSoft(hard: hard, at: now)
            }
        case .freeze:
            // A freeze does not interrupt a system call, which could complete at any later time.
            // mutant g11UnfrozenIsKilled: return nil
            if case .freezing = self.pause {
                self.blame(.fenced)
                self.stop = .killed
                return .kill
            }
        case .none: break
        }
        if case .grace(let until) = self.stop, now.hasReached(until) {
            self.stop = .killed
            return .kill
        }
        if let limit = self.dueAt.freezeLimit, now.hasReached(limit) {
            self.blame(.fenced)
            self.stop = .killed
            return .kill
        }
        return nil
    }

    private mutating func passHard(isEnding: Bool, at now: Moment) -> DeadlineAct {
        // A guard that is ending keeps nothing for later.
        if self.onDeadline == .freeze, !isEnding {
            self.pause = .freezing(since: now)
            return .freeze
        }
        self.blame(.fenced)
        self.stop = .killed
        return .kill
    }

    /// Has the stop signal sent.
    ///
    /// The run is killed at the hard deadline or, if a renewal moves that, after its grace.
    private mutating func passSoft(hard: Moment, at now: Moment) -> DeadlineAct {
        self.blame(.fenced)
        self.stop = .grace(until: now.advanced(by: self.stopGrace).latest(hard))
        return .signal
    }
}

extension Moment {
    fileprivate func latest(_ other: Moment) -> Moment {
        Moment(
            boot: max(self.boot, other.boot), monotonic: max(self.monotonic, other.monotonic),
            raw: max(self.raw, other.raw))
    }
}
