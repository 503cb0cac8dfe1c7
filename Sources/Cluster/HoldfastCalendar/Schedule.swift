package import HoldfastCore

/// The times at which a job runs, defined by a calendar pattern or interval and a time zone.
///
/// Each scheduled time is called a tick.
///
/// A tick is identified permanently by its instant, which neither jitter nor a late start changes.
/// Hosts with the same schedule and time zone rules compute the same ticks.
package struct Schedule: Hashable, Sendable {
    package enum Rule: Hashable, Sendable {
        /// The times that match any of the patterns.
        case patterns([CalendarPattern])
        case interval(IntervalScheduleRule)

        package static func pattern(_ pattern: CalendarPattern) -> Self { .patterns([pattern]) }
    }

    /// The range in which ticks can occur, in seconds since 1970.
    ///
    /// It ends with the year 2199.
    static let horizonSeconds: Range<Int64> = 0..<7_258_118_400

    /// The number of consecutive `between` windows without a tick after which a search gives up.
    ///
    /// This is more than ten years of days, which covers every kind of transition in a time zone.
    static let maxSearchSteps = 4_000

    package var rule: Rule
    package var zone: TimeZoneRules
    package var dstPolicy: DSTPolicy
    /// The daily time window to which ticks are restricted.
    package var between: DailyWindow?
    /// The last instant at which a tick can occur.
    package var until: WallTime?
    /// The maximum delay between a tick and the start of its run.
    ///
    /// Each key has its own fixed delay.
    package var jitter: Duration

    package init(
        _ rule: Rule, zone: TimeZoneRules, dstPolicy: DSTPolicy = DSTPolicy(),
        between: DailyWindow? = nil, until: WallTime? = nil, jitter: Duration = .zero
    ) {
        self.rule = rule
        self.zone = zone
        self.dstPolicy = dstPolicy
        self.between = between
        self.until = until
        self.jitter = jitter
    }

    /// Returns the jitter delay that is added to each tick of `key`.
    ///
    /// The delay is constant for one key, and is distributed uniformly over `jitter` across keys.
    package func delay(for key: Key) -> Duration {
        let milliseconds = self.jitter.wholeNanoseconds / 1_000_000
        guard milliseconds > 0 else { return .zero }
        let delayMilliseconds = StableHash.of(key.text, "jitter") % UInt64(milliseconds)
        return .milliseconds(Int64(delayMilliseconds))
    }

    /// Returns the first tick after `instant`, or `nil` if there is none before the year 2200.
    ///
    /// - Complexity: Linear in the months until that tick, or until 2200. With `between`, linear in
    ///   the days, up to `maxSearchSteps`.
    package func next(after instant: WallTime) -> WallTime? {
        var cursor = max(instant.milliseconds, Self.horizonSeconds.lowerBound * 1_000 - 1)
        let end = min(
            self.until?.milliseconds ?? .max, Self.horizonSeconds.upperBound * 1_000 - 1)
        for _ in 0..<Self.maxSearchSteps {
            guard cursor < end, let tick = self.nextRuleMatch(after: cursor), tick <= end else {
                break
            }
            guard let jump = self.skipToNextWindow(from: tick) else {
                return WallTime(milliseconds: tick)
            }
            cursor = jump
        }
        return nil
    }

    /// Returns the last tick before `instant`, or `nil` if there is none since 1970.
    package func previous(before instant: WallTime) -> WallTime? {
        let start = Self.horizonSeconds.lowerBound * 1_000
        var cursor = min(instant.milliseconds, Self.horizonSeconds.upperBound * 1_000)
        if let until, until.milliseconds < cursor { cursor = until.milliseconds + 1 }
        for _ in 0..<Self.maxSearchSteps {
            guard cursor > start, let tick = self.previousRuleMatch(before: cursor), tick >= start
            else { break }
            guard let jump = self.skipToPreviousWindow(from: tick) else {
                return WallTime(milliseconds: tick)
            }
            cursor = jump
        }
        return nil
    }

    /// Returns when `until` or the daily window of `tick` ends, or `nil` if the schedule has neither.
    package func end(ofPeriodOf tick: WallTime) -> WallTime? {
        guard let between else { return self.until }
        let local = self.zone.local(at: tick.milliseconds.floorQuotient(by: 1_000)).time
        let second = self.zone.instant(of: between.nextEnd(after: local))
        let end = max(tick, WallTime(milliseconds: second * 1_000 + 999))
        return min(end, self.until ?? end)
    }

    private func nextRuleMatch(after milliseconds: Int64) -> Int64? {
        switch self.rule {
        case .interval(let interval):
            return interval.next(after: WallTime(milliseconds: milliseconds))?.milliseconds
        case .patterns(let patterns):
            let second = milliseconds.floorQuotient(by: 1_000) + 1
            return patterns.lazy.compactMap { self.zoned($0).next(atOrAfter: second) }.min().map {
                $0 * 1_000
            }
        }
    }

    private func previousRuleMatch(before milliseconds: Int64) -> Int64? {
        switch self.rule {
        case .interval(let interval):
            return interval.previous(before: WallTime(milliseconds: milliseconds))?.milliseconds
        case .patterns(let patterns):
            let second = (milliseconds - 1).floorQuotient(by: 1_000) + 1
            return patterns.lazy.compactMap { self.zoned($0).previous(before: second) }.max().map {
                $0 * 1_000
            }
        }
    }

    /// The calendar patterns of the rule, of which an interval has none.
    var patterns: [CalendarPattern] {
        if case .patterns(let patterns) = self.rule { patterns } else { [] }
    }

    func zoned(_ pattern: CalendarPattern) -> ZonedCalendarPattern {
        ZonedCalendarPattern(
            pattern: pattern, zone: self.zone, gap: self.dstPolicy.gap(for: pattern),
            repeated: self.dstPolicy.repeated(for: pattern))
    }

    /// Returns the instant at which a forward search resumes if `tick` is outside the daily window,
    /// or `nil` if it is inside.
    ///
    /// The result is the last millisecond before the window opens or the UTC offset changes. A
    /// change of offset can open the window.
    private func skipToNextWindow(from tick: Int64) -> Int64? {
        guard let between else { return nil }
        let second = tick.floorQuotient(by: 1_000)
        let period = self.zone.period(at: second)
        let local = period.local(at: second)
        guard !between.contains(local) else { return nil }
        let opening = min(period.instant(of: between.nextStart(after: local)), period.end)
        return max(tick, opening * 1_000 - 1)
    }

    /// Returns the instant at which a backward search resumes if `tick` is outside the daily
    /// window, or `nil` if it is inside.
    ///
    /// The result is the first millisecond after the window last closed.
    private func skipToPreviousWindow(from tick: Int64) -> Int64? {
        guard let between else { return nil }
        let second = tick.floorQuotient(by: 1_000)
        let period = self.zone.period(at: second)
        let local = period.local(at: second)
        guard !between.contains(local) else { return nil }
        let closing = period.instant(of: between.previousEnd(before: local)) + 1
        // A different UTC offset applies before this period, so resume no earlier than its start.
        return min(tick, max(closing, period.start) * 1_000)
    }
}
