package import HoldfastCalendar
package import HoldfastCore

/// Computes the ticks of one job from its schedule and time zone.
package struct TickCalendar: Hashable, Sendable {
    /// The part of a calendar that jobs with equal schedules can share.
    private final class Rules: Hashable, Sendable {
        let definition: JobSchedule
        let schedule: Schedule

        init(_ definition: JobSchedule, _ schedule: Schedule) {
            self.definition = definition
            self.schedule = schedule
        }

        static func == (left: Rules, right: Rules) -> Bool {
            left === right || left.definition == right.definition && left.schedule == right.schedule
        }

        func hash(into hasher: inout Hasher) { hasher.combine(self.definition) }
    }

    private var rules: Rules
    private let delayMilliseconds: Int64

    package var definition: JobSchedule { self.rules.definition }
    package var schedule: Schedule { self.rules.schedule }
    /// The fixed jitter delay between each tick of this job and the start of its run.
    package var delay: Duration { .milliseconds(self.delayMilliseconds) }

    /// Creates the calendar of a job.
    ///
    /// - Throws: `ScheduleSyntaxError` if this release cannot parse the schedule's rule.
    package init(
        _ definition: JobSchedule, key: Key, zone: TimeZoneRules
    ) throws(ScheduleSyntaxError) {
        let rule: Schedule.Rule =
            switch definition.rule {
            case .cron(let texts):
                .patterns(
                    try texts.map { (text) throws(ScheduleSyntaxError) in
                        try CronParser.parse(text, key: key).pattern
                    })
            case .calendar(let texts):
                .patterns(
                    try texts.map { (text) throws(ScheduleSyntaxError) in
                        try CalendarSpecParser.parse(text).pattern
                    })
            case .every(let period, let anchor):
                .interval(try IntervalScheduleRule(every: period, anchor: anchor))
            }
        let schedule = Schedule(
            rule, zone: zone,
            dstPolicy: DSTPolicy(
                gap: definition.gap.map { $0 == .shift ? .shift : .skip },
                repeated: definition.repeated.map {
                    switch $0 {
                    case .first: .first
                    case .both: .both
                    case .last: .last
                    }
                }),
            between: definition.dailyWindow.map {
                DailyWindow(startSecond: Int($0.startSecond), endSecond: Int($0.endSecond))
            },
            until: definition.until, jitter: definition.jitter)
        self.rules = Rules(definition, schedule)
        self.delayMilliseconds = schedule.delay(for: key).wholeNanoseconds / 1_000_000
    }

    /// Adopts the storage of another job's calendar if both have the same ticks and definition.
    ///
    /// Equal definitions are not enough, because `H` in a cron expression depends on the key.
    package mutating func shareStorage(with other: TickCalendar) {
        if self.rules == other.rules { self.rules = other.rules }
    }

    /// Returns the time at which the run of `tick` should start, including jitter.
    package func due(_ tick: WallTime) -> WallTime {
        WallTime(milliseconds: tick.milliseconds + self.delayMilliseconds)
    }

    /// Returns the tick time whose run would start at `instant`, by subtracting the jitter delay.
    package func tick(dueAt instant: WallTime) -> WallTime {
        WallTime(milliseconds: instant.milliseconds - self.delayMilliseconds)
    }

    package func next(after tick: WallTime) -> WallTime? { self.schedule.next(after: tick) }

    /// Returns the last tick that is not after `instant`.
    package func latestTick(through instant: WallTime) -> WallTime? {
        self.schedule.previous(before: WallTime(milliseconds: instant.milliseconds + 1))
    }

    /// Returns the latest tick that is due at `now` and undecided, or else the next undecided one.
    package func tickToDecide(in state: ScheduleState, at now: WallTime) -> WallTime? {
        guard let next = self.next(after: state.decidedThrough) else { return nil }
        let end = self.tick(dueAt: now)
        return next > end ? next : self.latestTick(through: end)
    }

    /// Returns the last time at which the run of an undecided tick may start (C7).
    ///
    /// Without a `missed` in the file, a tick can be an hour late, but less than halfway to the next
    /// one. That time counts from `waitedUntil`, the end of its wait for a scheduled dependency. A tick
    /// under the job's own pause runs only if `missed` asks for that.
    package func deadline(of tick: WallTime, in state: ScheduleState, waitedUntil: WallTime?)
        -> WallTime
    {
        func milliseconds(_ duration: Duration) -> Int64 { duration.wholeNanoseconds / 1_000_000 }
        let due = self.due(tick)
        if self.definition.missed.run == .none, state.pause?.covers(due) == true {
            return WallTime(milliseconds: due.milliseconds - 1)
        }
        let minimum = milliseconds(self.definition.missed.maximumAge)
        let earliest = WallTime(milliseconds: due.milliseconds + minimum)
        // mutant c7LateTickRuns: false
        guard self.definition.hasDefaultMissedPolicy else {
            return earliest
        }
        let half = self.next(after: tick).map { ($0.milliseconds - tick.milliseconds - 1) / 2 }
        let lateness = min(half ?? .max, milliseconds(MissedTickPolicy.defaultLateness))
        // mutant c17TickOutlastsDependency: due
        let start = max(due, waitedUntil ?? due)
        let end = WallTime(milliseconds: start.milliseconds + max(minimum, lateness))
        return max(earliest, min(end, self.schedule.end(ofPeriodOf: tick).map(self.due) ?? end))
    }

    /// Returns the plan for the ticks that are due at `now`, or `nil` if none is due.
    ///
    /// The latest ticks that are not too old run, up to the catch-up limit. Earlier ticks are
    /// missed. They are counted without enumerating them, so one plan covers even a clock jump of
    /// decades. A clock that is behind the last decided tick produces no plan.
    package func plan(
        for state: ScheduleState, generation: UInt64, at now: WallTime,
        waitedUntil: WallTime? = nil
    ) -> DueTickDecisionPlan? {
        let end = self.tick(dueAt: now)
        let stopped = self.tick(dueAt: state.since)
        var due: [WallTime] = []
        var cursor = WallTime(milliseconds: end.milliseconds + 1)
        while due.count < min(self.definition.missed.catchUpLimit, Limits.queuedTickCount),
            let tick = self.schedule.previous(before: cursor), tick > state.decidedThrough,
            tick > stopped, state.unknownThrough.map({ tick > $0 }) ?? true,
            now <= self.deadline(of: tick, in: state, waitedUntil: waitedUntil)
        {
            due.append(tick)
            cursor = tick
        }
        due.reverse()
        let limit = due.first ?? WallTime(milliseconds: end.milliseconds + 1)
        let missed = self.missed(state, before: limit)
        guard !missed.isEmpty || !due.isEmpty else { return nil }
        return DueTickDecisionPlan(
            generation: generation, after: state.decidedThrough, missed: missed, due: due,
            next: self.next(after: end))
    }

    /// Returns the undecided ticks before `limit`, as ranges that each have one reason.
    private func missed(_ state: ScheduleState, before limit: WallTime) -> [DueTickDecisionPlan
        .MissedRange]
    {
        var missed: [DueTickDecisionPlan.MissedRange] = []
        var next = self.schedule.next(after: state.decidedThrough)
        var reasons = state.missReasons.map { (end: self.tick(dueAt: $0.end), reason: $0.reason) }
        if let through = state.unknownThrough {
            reasons.insert((WallTime(milliseconds: through.milliseconds + 1), .unknown), at: 0)
        }
        for reason in reasons {
            let end = min(limit, reason.end)
            guard let first = next, first < end else { continue }
            let last = max(first, self.schedule.previous(before: end) ?? first)
            let count = self.schedule.count(after: first, through: last) + 1
            missed.append(
                DueTickDecisionPlan.MissedRange(
                    first: first, last: last, count: UInt32(clamping: count), reason: reason.reason)
            )
            next = self.schedule.next(after: last)
        }
        return missed
    }
}

extension ScheduleState {
    /// The periods in which runs did not start, in order, each with its end time and its reason.
    fileprivate var missReasons: [(end: WallTime, reason: TickOutcome.MissReason)] {
        let never = WallTime(milliseconds: .max)
        var reasons = [
            (
                end: WallTime(milliseconds: self.since.milliseconds + 1),
                reason: TickOutcome.MissReason.stopped
            )
        ]
        if let pause = self.pause {
            reasons += [(pause.since, .noHost), (pause.until ?? never, .paused)]
        }
        return reasons + [(never, .noHost)]
    }
}
