package import HoldfastCore

/// A schedule rule (`every:`) that fires at a fixed period, before and after an anchor instant.
///
/// The period is elapsed time and ignores time zones, so a day is 24 hours even across a DST
/// transition.
package struct IntervalScheduleRule: Hashable, Sendable {
    package static let minimumPeriod = Duration.seconds(1)

    private let periodMilliseconds: Int64
    package let anchor: WallTime

    /// Creates an interval rule.
    ///
    /// The default anchor is 1970-01-01 00:00:00 UTC, so the ticks are the same on every host and
    /// for every revision of a job.
    ///
    /// - Throws: `ScheduleSyntaxError` if `period` is shorter than one second.
    package init(
        every period: Duration, anchor: WallTime = WallTime(milliseconds: 0)
    ) throws(ScheduleSyntaxError) {
        guard period >= Self.minimumPeriod else {
            throw ScheduleSyntaxError(offset: 0, reason: "shorter than a second")
        }
        self.periodMilliseconds = period.wholeNanoseconds / 1_000_000
        self.anchor = anchor
    }

    package var period: Duration { .milliseconds(self.periodMilliseconds) }

    func next(after instant: WallTime) -> WallTime? {
        self.instant(self.periodCount(to: instant, roundedUp: false) + 1)
    }

    func previous(before instant: WallTime) -> WallTime? {
        self.instant(self.periodCount(to: instant, roundedUp: true) - 1)
    }

    func periodCount(to instant: WallTime, roundedUp: Bool) -> Int64 {
        let distance = instant.milliseconds - Self.clampedMilliseconds(self.anchor)
        let steps = distance.floorQuotient(by: self.periodMilliseconds)
        return roundedUp && steps * self.periodMilliseconds < distance ? steps + 1 : steps
    }

    private func instant(_ steps: Int64) -> WallTime? {
        let (distance, overflow) = steps.multipliedReportingOverflow(by: self.periodMilliseconds)
        guard !overflow else { return nil }
        return WallTime(milliseconds: Self.clampedMilliseconds(self.anchor) + distance)
    }

    /// Returns the instant in milliseconds, clamped to about 35,000 years around 1970 so that
    /// differences cannot overflow.
    private static func clampedMilliseconds(_ instant: WallTime) -> Int64 {
        min(max(instant.milliseconds, -(1 << 50)), 1 << 50)
    }
}
