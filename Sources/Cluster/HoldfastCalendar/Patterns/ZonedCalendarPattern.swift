/// A calendar pattern combined with a time zone, which maps the matching local times to instants.
///
/// The zone divides time into periods with a constant UTC offset, and the pattern is evaluated one
/// period at a time. When the clock moves back, the repeat policy can remove the overlap from one
/// of the two periods. When the clock moves forward, the gap policy can add one tick at the start
/// of the later period.
struct ZonedCalendarPattern {
    let pattern: CalendarPattern
    let zone: TimeZoneRules
    let gap: DSTPolicy.Gap
    let repeated: DSTPolicy.Repeat

    /// Returns the first tick at or after `start`.
    ///
    /// Both are in seconds since 1970.
    func next(atOrAfter start: Int64) -> Int64? {
        var cursor = start
        while cursor < Schedule.horizonSeconds.upperBound {
            let period = self.zone.period(at: cursor)
            if cursor == period.start, self.shiftedTime(into: period) != nil { return cursor }
            let (lowerBound, upperBound) = self.localTimeBounds(of: period)
            let first = max(period.local(at: cursor), lowerBound)
            if let local = self.pattern.next(atOrAfter: first, before: upperBound) {
                return period.instant(of: local)
            }
            cursor = period.end
        }
        return nil
    }

    func previous(before end: Int64) -> Int64? {
        var cursor = end
        while cursor > Schedule.horizonSeconds.lowerBound {
            let period = self.zone.period(at: cursor - 1)
            let (lowerBound, upperBound) = self.localTimeBounds(of: period)
            let last = min(period.local(at: cursor), upperBound)
            if let local = self.pattern.previous(before: last, notBefore: lowerBound) {
                return period.instant(of: local)
            }
            if self.shiftedTime(into: period) != nil { return period.start }
            cursor = period.start
        }
        return nil
    }

    /// Returns the scheduled local time that was skipped by a DST gap and shifted to the start of
    /// `period`, if any.
    func shiftedTime(into period: TimeZonePeriod) -> LocalTime? {
        self.gap == .shift ? self.timeInGap(before: period) : nil
    }

    /// Returns the first matching local time in the DST gap that precedes `period`.
    ///
    /// If `window` is given, only times inside it match.
    func timeInGap(before period: TimeZonePeriod, _ window: DailyWindow? = nil) -> LocalTime? {
        guard period.start != .min else { return nil }
        let earlier = self.zone.period(at: period.start - 1)
        guard earlier.offsetSeconds < period.offsetSeconds else { return nil }
        return self.firstMatch(
            atOrAfter: earlier.local(at: period.start), before: period.local(at: period.start),
            window)
    }

    /// Returns the first matching local time that is repeated at the start of `period`.
    ///
    /// If `window` is given, only times inside it match.
    func timeRepeated(by period: TimeZonePeriod, _ window: DailyWindow? = nil) -> LocalTime? {
        guard period.start != .min else { return nil }
        let earlier = self.zone.period(at: period.start - 1)
        guard earlier.offsetSeconds > period.offsetSeconds else { return nil }
        return self.firstMatch(
            atOrAfter: period.local(at: period.start), before: earlier.local(at: period.start),
            window)
    }

    private func firstMatch(
        atOrAfter start: LocalTime, before end: LocalTime, _ window: DailyWindow?
    ) -> LocalTime? {
        var cursor = start
        while cursor < end, let local = self.pattern.next(atOrAfter: cursor, before: end) {
            guard let window, !window.contains(local) else { return local }
            cursor = window.nextStart(after: local)
        }
        return nil
    }

    /// Returns the range of local times in `period` that can fire, given the repeat policy and the
    /// scheduling horizon.
    func localTimeBounds(of period: TimeZonePeriod) -> (opening: LocalTime, closing: LocalTime) {
        let start = max(period.start, Schedule.horizonSeconds.lowerBound)
        var opening = period.local(at: start)
        if start == period.start, self.repeated == .first {
            let earlier = self.zone.period(at: period.start - 1)
            opening = max(opening, earlier.local(at: start))
        }
        let end = min(period.end, Schedule.horizonSeconds.upperBound)
        var closing = period.local(at: end)
        if end == period.end, self.repeated == .last {
            closing = min(closing, self.zone.period(at: period.end).local(at: end))
        }
        return (opening, closing)
    }
}
