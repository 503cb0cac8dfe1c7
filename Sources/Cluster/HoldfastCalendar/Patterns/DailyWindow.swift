/// A daily range of local time, such as `09:00..17:00`, or `22:00..06:00` across midnight.
///
/// Both bounds are inclusive, as in cron and systemd ranges.
package struct DailyWindow: Hashable, Sendable {
    /// The first second of the window, counted from midnight (0 to 86,399).
    package let startSecond: Int
    /// The last second of the window, counted from midnight (0 to 86,399).
    package let endSecond: Int

    /// Creates a window from its first and last second.
    ///
    /// - Precondition: Both values are between 0 and 86,399.
    package init(startSecond: Int, endSecond: Int) {
        let day = 0..<Int(LocalTime.secondsPerDay)
        precondition(
            day.contains(startSecond) && day.contains(endSecond), "a window lies within a day")
        self.startSecond = startSecond
        self.endSecond = endSecond
    }

    package func contains(_ local: LocalTime) -> Bool {
        let second = local.secondOfDay
        return self.startSecond <= self.endSecond
            ? self.startSecond <= second && second <= self.endSecond
            : self.startSecond <= second || second <= self.endSecond
    }

    /// Returns the first second of the next window after `local`, which must be outside the window.
    func nextStart(after local: LocalTime) -> LocalTime {
        let day = local.daysSinceEpoch + (local.secondOfDay < self.startSecond ? 0 : 1)
        return LocalTime(seconds: day * LocalTime.secondsPerDay + Int64(self.startSecond))
    }

    /// Returns the last second of the window that contains `local`.
    func nextEnd(after local: LocalTime) -> LocalTime {
        let day = local.daysSinceEpoch + (local.secondOfDay <= self.endSecond ? 0 : 1)
        return LocalTime(seconds: day * LocalTime.secondsPerDay + Int64(self.endSecond))
    }

    /// Returns the last second of the most recent window before `local`, which must be outside the
    /// window.
    func previousEnd(before local: LocalTime) -> LocalTime {
        let day = local.daysSinceEpoch - (local.secondOfDay > self.endSecond ? 0 : 1)
        return LocalTime(seconds: day * LocalTime.secondsPerDay + Int64(self.endSecond))
    }
}
