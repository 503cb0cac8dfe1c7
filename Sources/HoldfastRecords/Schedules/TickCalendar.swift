package import HoldfastCalendar
package import HoldfastCore

/// The ticks of one key: its rule in its time zone.
package struct TickCalendar: Hashable, Sendable {
    package let declared: JobSchedule
    package let schedule: Schedule
    /// How much later than each tick its run is to begin.
    package let delay: Duration

    /// - Throws: `ScheduleMistake` for a rule that this version cannot read.
    package init(
        _ declared: JobSchedule, key: Key, zone: ZoneRules
    ) throws(ScheduleMistake) {
        let rule: Schedule.Rule =
            switch declared.rule {
            case .cron(let text): .pattern(try CronText.read(text, key: key).pattern)
            case .calendar(let text): .pattern(try CalendarText.read(text).pattern)
            case .every(let period, let anchor):
                .interval(try Interval(every: period, anchor: anchor))
            }
        self.declared = declared
        self.schedule = Schedule(
            rule, zone: zone,
            timeChanges: TimeChangePolicy(
                gap: declared.gap.map { $0 == .shift ? .shift : .skip },
                repeated: declared.repeated.map {
                    switch $0 {
                    case .first: .first
                    case .both: .both
                    case .last: .last
                    }
                }),
            between: declared.between.map {
                DailyWindow(start: Int($0.start), end: Int($0.end))
            },
            until: declared.until, jitter: declared.jitter)
        self.delay = self.schedule.delay(for: key)
    }

    /// When the run of a tick is to begin.
    package func due(_ tick: WallTime) -> WallTime {
        WallTime(milliseconds: tick.milliseconds + self.delay.wholeNanoseconds / 1_000_000)
    }

    /// The tick whose run is to begin at an instant, if there is one then.
    package func tick(dueAt instant: WallTime) -> WallTime {
        WallTime(milliseconds: instant.milliseconds - self.delay.wholeNanoseconds / 1_000_000)
    }

    package func next(after tick: WallTime) -> WallTime? { self.schedule.next(after: tick) }

    /// What to decide now; `nil` if nothing is due.
    ///
    /// The newest ticks that are not too old run, as many as the policy for missed ones allows.
    /// Those before them are missed, and counted without a look at each: however far the clock has
    /// come, even by decades when it was set right, one plan decides all of it. A clock that stands
    /// before the last decided tick decides nothing.
    package func plan(
        for state: ScheduleState, generation: UInt64, at now: WallTime
    ) -> TickPlan? {
        let end = self.tick(dueAt: now)
        let oldest = WallTime(
            milliseconds: end.milliseconds
                - self.declared.missed.oldest.wholeNanoseconds / 1_000_000)
        let stopped = self.tick(dueAt: state.since)
        var due: [WallTime] = []
        var cursor = WallTime(milliseconds: end.milliseconds + 1)
        while due.count < min(self.declared.missed.count, Limits.queuedTickCount),
            let tick = self.schedule.previous(before: cursor), tick > state.decided,
            tick > stopped, tick >= oldest, state.unknownThrough.map({ tick > $0 }) ?? true
        {
            due.append(tick)
            cursor = tick
        }
        due.reverse()
        let limit = due.first ?? WallTime(milliseconds: end.milliseconds + 1)
        let missed = self.missed(state, before: limit)
        guard !missed.isEmpty || !due.isEmpty else { return nil }
        return TickPlan(generation: generation, after: state.decided, missed: missed, due: due)
    }

    /// The ticks before `limit` that are not decided, split where the reason changes.
    private func missed(_ state: ScheduleState, before limit: WallTime) -> [TickPlan.Missed] {
        var missed: [TickPlan.Missed] = []
        var next = self.schedule.next(after: state.decided)
        var reasons = state.missReasons.map { (end: self.tick(dueAt: $0.end), why: $0.why) }
        if let through = state.unknownThrough {
            reasons.insert((WallTime(milliseconds: through.milliseconds + 1), .unknown), at: 0)
        }
        for reason in reasons {
            let end = min(limit, reason.end)
            guard let first = next, first < end else { continue }
            let last = max(first, self.schedule.previous(before: end) ?? first)
            let count = self.schedule.count(after: first, through: last) + 1
            missed.append(
                TickPlan.Missed(
                    first: first, last: last, count: UInt32(clamping: count), why: reason.why))
            next = self.schedule.next(after: last)
        }
        return missed
    }
}

extension ScheduleState {
    /// Why runs did not begin, each reason with the time at which it ended; in order.
    fileprivate var missReasons: [(end: WallTime, why: TickFate.Miss)] {
        let never = WallTime(milliseconds: .max)
        var reasons = [
            (end: WallTime(milliseconds: self.since.milliseconds + 1), why: TickFate.Miss.stopped)
        ]
        if let pause = self.pause {
            reasons += [(pause.since, .nobody), (pause.until ?? never, .paused)]
        }
        return reasons + [(never, .nobody)]
    }
}
