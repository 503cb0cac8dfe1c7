package import HoldfastCore

/// Counts the ticks between two instants without enumerating them.
///
/// If the clock was off by decades, a schedule that fires every second has about 1.7 billion ticks
/// to count.
extension Schedule {
    /// Returns the number of ticks after `start`, up to and including `end`.
    ///
    /// - Complexity: Linear in the months between the instants for a pattern, or in the days for several
    ///   patterns or an interval with `between`. Counting stops at the year 2200.
    package func count(after start: WallTime, through end: WallTime) -> Int64 {
        let first = max(start.milliseconds, Self.horizonSeconds.lowerBound * 1_000 - 1)
        let last = min(
            end.milliseconds, self.until?.milliseconds ?? .max,
            Self.horizonSeconds.upperBound * 1_000 - 1)
        guard first < last else { return 0 }
        switch self.rule {
        case .interval(let interval):
            guard let between else { return interval.count(after: first, through: last) }
            return self.openRanges(of: between, after: first, through: last).reduce(0) {
                $0 + interval.count(after: $1.lowerBound, through: $1.upperBound)
            }
        case .patterns(let patterns):
            let from = first.floorQuotient(by: 1_000) + 1
            let to = last.floorQuotient(by: 1_000)
            return self.count(patterns.map(self.zoned), atOrAfter: from, through: to)
        }
    }

    /// Returns the number of ticks from `start` through `end`, both in seconds since 1970.
    private func count(
        _ patterns: [ZonedCalendarPattern], atOrAfter start: Int64, through end: Int64
    ) -> Int64 {
        var counter = CalendarUnionCounter(patterns.map(\.pattern), within: self.between)
        var count: Int64 = 0
        var cursor = start
        while cursor <= end {
            let period = self.zone.period(at: cursor)
            let local = period.local(at: cursor)
            // The patterns can have different policies for a repeated hour.
            let ranges = patterns.map { pattern in
                let (lowerBound, upperBound) = pattern.localTimeBounds(of: period)
                let first = max(local, lowerBound)
                let last = min(
                    period.end > end ? period.local(at: end + 1) : upperBound, upperBound)
                return first..<max(first, last)
            }
            count += counter.count(in: ranges)
            if cursor == period.start,
                patterns.contains(where: { $0.shiftedTime(into: period) != nil })
            {
                let next = LocalTime(seconds: local.seconds + 1)
                let isMatch = patterns.contains {
                    $0.pattern.next(atOrAfter: local, before: next) != nil
                }
                if !isMatch, self.between?.contains(local) ?? true { count += 1 }
            }
            cursor = period.end
        }
        return count
    }

    /// Returns the ranges of time in which the daily window is open, in milliseconds since 1970.
    ///
    /// The ranges cover the time after `first`, up to and including `last`.
    private func openRanges(
        of window: DailyWindow, after first: Int64, through last: Int64
    ) -> [ClosedRange<Int64>] {
        var result: [ClosedRange<Int64>] = []
        var cursor = first.floorQuotient(by: 1_000)
        while cursor * 1_000 <= last {
            let period = self.zone.period(at: cursor)
            let local = period.local(at: cursor)
            guard window.contains(local) else {
                cursor = min(period.instant(of: window.nextStart(after: local)), period.end)
                continue
            }
            let close = min(period.instant(of: window.nextEnd(after: local)) + 1, period.end)
            // `from` is exclusive and `to` is inclusive.
            let (from, to) = (max(first, cursor * 1_000 - 1), min(last, close * 1_000 - 1))
            if from <= to { result.append(from...to) }
            cursor = close
        }
        return result
    }
}

extension IntervalScheduleRule {
    /// Returns the number of ticks after `start` through `end`, both in milliseconds since 1970.
    fileprivate func count(after start: Int64, through end: Int64) -> Int64 {
        self.periodCount(to: WallTime(milliseconds: end), roundedUp: false)
            - self.periodCount(to: WallTime(milliseconds: start), roundedUp: false)
    }
}
