package import HoldfastCore

extension Schedule {
    /// The effect of a daylight saving time (DST) transition on a scheduled time.
    package enum DSTEffect: Hashable, Sendable {
        /// The scheduled local time does not exist, so the tick was moved to the end of the DST
        /// gap.
        case shifted(from: LocalTime)
        /// The tick is the first occurrence of a local time that occurs twice.
        case firstOccurrence
        /// The tick is the second occurrence of a local time that occurs twice.
        case secondOccurrence
    }

    /// Returns how a DST transition affects `tick`, or `nil` if none does.
    ///
    /// Used to annotate lists of upcoming ticks.
    package func dstEffect(at tick: WallTime) -> DSTEffect? {
        let second = tick.milliseconds.floorQuotient(by: 1_000)
        let period = self.zone.period(at: second)
        let local = period.local(at: second)
        let next = LocalTime(seconds: local.seconds + 1)
        if second == period.start,
            self.patterns.allSatisfy({ $0.next(atOrAfter: local, before: next) == nil }),
            let from = self.patterns.compactMap({ self.zoned($0).shiftedTime(into: period) }).first
        {
            return .shifted(from: from)
        }
        if period.start != .min {
            let earlier = self.zone.period(at: period.start - 1)
            if earlier.instant(of: local) < period.start { return .secondOccurrence }
        }
        if period.end != .max {
            let later = self.zone.period(at: period.end)
            if later.instant(of: local) >= period.end { return .firstOccurrence }
        }
        return nil
    }

    /// Returns the warnings that depend on the time zone and the current date.
    ///
    /// They report a schedule that never fires after `now`, or a tick in the next two years that
    /// falls into a DST transition.
    ///
    /// Transitions are not reported if the schedule has an explicit DST policy, or a wildcard time,
    /// which follows elapsed time.
    package func lints(after now: WallTime) -> [ScheduleLint] {
        guard self.next(after: now) != nil else {
            // A past tick distinguishes a date that has passed from a date that does not exist.
            let last = self.previous(before: now).map {
                "the schedule never fires again; its last tick was at "
                    + "\(TimestampFormat.format($0, zone: self.zone))"
            }
            return [
                ScheduleLint(
                    kind: .neverFires, offset: nil,
                    reason: last ?? "the schedule never fires: no time before the year 2200 matches"
                        + (self.between == nil ? "" : " within 'between'"))
            ]
        }
        let fixed = self.patterns.filter { !$0.hasWildcardTime }.map(self.zoned)
        let first = now.milliseconds.floorQuotient(by: 1_000)
        var lints: [ScheduleLint] = []
        for (index, pattern) in self.patterns.enumerated() where self.patterns.count > 1 {
            var single = self
            single.rule = .pattern(pattern)
            guard single.next(after: now) == nil, single.previous(before: now) == nil else {
                continue
            }
            let reason = "expression \(index + 1) of the list never fires"
            return [ScheduleLint(kind: .neverFires, offset: nil, reason: reason)]
        }
        var period = self.zone.period(at: first)
        let last = self.until.map { $0.milliseconds.floorQuotient(by: 1_000) + 1 } ?? .max
        while period.end < min(first + 2 * 366 * 86_400, Self.horizonSeconds.upperBound, last) {
            period = self.zone.period(at: period.end)
            lints += fixed.compactMap { self.dstLint($0, at: period) }
        }
        // Report each kind of lint only once.
        return lints.enumerated().filter { index, lint in
            !lints.prefix(index).contains { $0.suggestion == lint.suggestion }
        }.map(\.element)
    }

    /// Returns the shortest gap between consecutive ticks among the next `count`, and the tick at
    /// which it first starts.
    ///
    /// Returns `nil` if fewer than two ticks remain.
    package func shortestGap(
        after now: WallTime, among count: Int = 500
    ) -> (gap: Duration, tick: WallTime)? {
        var shortest: (milliseconds: Int64, tick: WallTime)?
        guard var tick = self.next(after: now) else { return nil }
        for _ in 0..<count {
            guard let next = self.next(after: tick) else { break }
            let gap = next.milliseconds - tick.milliseconds
            if shortest.map({ gap < $0.milliseconds }) ?? true { shortest = (gap, tick) }
            tick = next
        }
        return shortest.map { (.milliseconds($0.milliseconds), $0.tick) }
    }

    private func dstLint(_ zoned: ZonedCalendarPattern, at period: TimeZonePeriod) -> ScheduleLint?
    {
        if self.dstPolicy.gap == nil, let lint = self.gapLint(zoned, before: period) { return lint }
        guard self.dstPolicy.repeated == nil,
            let local = zoned.timeRepeated(by: period, self.between)
        else { return nil }
        let first = self.zone.period(at: period.start - 1).instant(of: local)
        guard self.hasTick(at: first) else { return nil }
        return ScheduleLint(
            kind: .timeChange, offset: nil,
            reason: "\(TimestampFormat.format(local)) occurs twice in \(self.zone.name.text); the "
                + "job runs at the first occurrence",
            suggestion: "dst: {repeat: first}, {repeat: last} or {repeat: both}")
    }

    /// Returns a warning about a scheduled time that falls into a DST gap.
    ///
    /// The job runs at the end of the gap, or not at all if that time is outside `between`.
    private func gapLint(_ zoned: ZonedCalendarPattern, before period: TimeZonePeriod)
        -> ScheduleLint?
    {
        let end = TimestampFormat.format(period.local(at: period.start)).suffix(8)
        func lint(_ local: LocalTime, _ consequence: String) -> ScheduleLint {
            ScheduleLint(
                kind: .timeChange, offset: nil,
                reason:
                    "\(TimestampFormat.format(local)) does not exist in \(self.zone.name.text), "
                    + "where the clock jumps to \(end); \(consequence)",
                suggestion: "dst: {gap: skip} or {gap: shift}")
        }
        if let local = zoned.timeInGap(before: period), self.hasTick(at: period.start) {
            return lint(local, "the job runs at that time instead")
        }
        guard let between, let local = zoned.timeInGap(before: period, between),
            !between.contains(period.local(at: period.start))
        else { return nil }
        var skippedLint = lint(
            local, "the job does not run that day, because that time is outside 'between'")
        skippedLint.suggestion = "dst: {gap: skip}"
        return skippedLint
    }

    /// Returns whether the schedule has a tick at the given instant, in seconds since 1970.
    private func hasTick(at second: Int64) -> Bool {
        let tick = WallTime(milliseconds: second * 1_000)
        return self.next(after: WallTime(milliseconds: tick.milliseconds - 1)) == tick
    }
}
