import HoldfastCalendar
package import HoldfastCore

/// Some ticks of one job, from the first to the last.
package struct TickSpan: Hashable, Sendable {
    package var first: WallTime
    package var last: WallTime
    /// The number of ticks, or 0 if no host could compute them.
    package var count: UInt32

    package init(first: WallTime, last: WallTime, count: UInt32) {
        self.first = first
        self.last = last
        self.count = count
    }

    /// Returns the span that covers all of `spans`, or `nil` if there is none.
    static func covering(_ spans: [Self?]) -> Self? {
        let spans = spans.compactMap(\.self)
        guard let first = spans.map(\.first).min(), let last = spans.map(\.last).max() else {
            return nil
        }
        let isCounted = spans.allSatisfy { $0.count > 0 }
        let count = spans.reduce(0) { $0 + UInt64($1.count) }
        return Self(first: first, last: last, count: isCounted ? UInt32(clamping: count) : 0)
    }

    /// Returns the ticks as the object of a sentence about their job.
    package func text(_ time: (WallTime) -> String) -> String {
        guard self.count != 1 else { return "its tick at \(time(self.first))" }
        let subject = self.count == 0 ? "any tick" : "its \(self.count) ticks"
        return "\(subject) from \(time(self.first)) to \(time(self.last))"
    }

    static let codec = ByteCodec<Self> {
        $0.write($1.first)
        $0.write($1.last)
        $0.write($1.count)
    } read: { (r) throws(WireFormatError) in
        Self(first: try r.wallTime(), last: try r.wallTime(), count: try r.integer())
    }
}

extension JobSpec {
    /// Returns whether this job has a schedule whose ticks end if it is deleted or becomes `new`.
    package func endsSchedule(becoming new: JobSpec?) -> Bool {
        self.schedule.map { new?.schedule?.hasSameTicks(as: $0) != true } ?? false
    }
}

/// Accounts for the ticks of a schedule that a deployment deletes, removes or retimes (C47).
extension KeyRecord {
    /// Whether a pending change ends the job's schedule, so that the job starts nothing.
    package var isScheduleEnding: Bool {
        // mutant c47EndingScheduleWaits: return false
        guard let mark = self.mark, mark.isPending, mark.attempt.change.isRelease else {
            return false
        }
        return self.job?.spec.endsSchedule(becoming: mark.target?.spec) == true
    }

    /// Whether a user's pause or stop by name, or a held tick, keeps the job's ticks from running.
    private func isSuspended(at now: WallTime) -> Bool {
        self.schedule?.held != nil || self.ownPause?.lasts(beyond: now) == true
            || (self.job?.isStoppedByUser == true && !self.isStoppedByWindow)
    }

    /// Returns the decided ticks and the manual run that have neither a process nor an outcome.
    ///
    /// A tick that the open window has cut short counts too, because its close could no longer list it.
    package func waitingAttempts(at now: WallTime) -> TickSpan? {
        guard self.isScheduled, let state = self.schedule, !self.isSuspended(at: now) else {
            return nil
        }
        let attempt = state.run.flatMap { $0.token == nil ? $0.tick : nil }
        let ticks = [attempt, self.tickCutShortByWindow].compactMap(\.self) + state.queue
        return .covering(ticks.map { TickSpan(first: $0, last: $0, count: 1) })
    }

    /// Returns the ticks through `end` that no host has decided, ignoring their jitter.
    package func undecidedTicks(through end: WallTime, _ calendar: TickCalendar?, at now: WallTime)
        -> TickSpan?
    {
        guard self.isScheduled, let state = self.schedule, !self.isSuspended(at: now) else {
            return nil
        }
        guard let calendar else {
            let isDue = state.nextTick <= end && state.decidedThrough < end
            return isDue ? TickSpan(first: state.nextTick, last: end, count: 0) : nil
        }
        let start = max(state.decidedThrough, calendar.tick(dueAt: state.since))
        return calendar.span(after: max(start, state.unknownThrough ?? start), through: end)
    }

    /// Returns the ticks that would never run if the job became `new` now, with a cut-over at `end`.
    ///
    /// A job that keeps a schedule also keeps its decided ticks.
    package func ticksGivenUp(
        becoming new: JobSpec?, through end: WallTime, _ calendar: TickCalendar?, at now: WallTime
    ) -> TickSpan? {
        guard self.job?.spec.endsSchedule(becoming: new) == true else { return nil }
        return .covering([
            self.undecidedTicks(through: end, calendar, at: now),
            new?.schedule == nil ? self.waitingAttempts(at: now) : nil,
        ])
    }

    /// Returns the time after which a schedule may start that takes the place of this job's.
    ///
    /// It is `nil` if a clock that was ahead has blocked the schedule, which must not spread to others.
    package func successorStart(at now: WallTime) -> WallTime? {
        guard let decided = self.schedule?.decidedThrough,
            decided.milliseconds <= now.milliseconds + 60_000
        else { return nil }
        return decided
    }
}

extension TickCalendar {
    /// Returns the ticks later than `start` and through `end`, or `nil` if there is none.
    package func span(after start: WallTime, through end: WallTime) -> TickSpan? {
        guard let first = self.next(after: start), first <= end else { return nil }
        let last = self.latestTick(through: end) ?? first
        let count = self.schedule.count(after: first, through: last) + 1
        return TickSpan(first: first, last: last, count: UInt32(clamping: count))
    }
}
