/// A recurring set of local times, as defined by a cron or systemd calendar expression.
///
/// A pattern has no time zone. `Schedule` applies it to one.
package struct CalendarPattern: Hashable, Sendable {
    /// The years that can be scheduled.
    ///
    /// systemd has the same bounds.
    package static let yearRange = 1970...2199

    /// The matching years, as offsets from 1970.
    private(set) var years: UInt8BitSet
    /// The matching months, from 1 to 12.
    package var months: UInt8BitSet
    package var days: CalendarDayRule
    package var hours: UInt8BitSet
    package var minutes: UInt8BitSet
    package var seconds: UInt8BitSet
    /// Whether the pattern describes a frequency, such as every hour, instead of fixed times of
    /// day.
    ///
    /// By default, such a pattern follows elapsed time through a DST transition.
    package var hasWildcardTime: Bool

    private static let allYears = UInt8BitSet(0..<Self.yearRange.count)

    /// Creates a pattern.
    ///
    /// If `years` is `nil`, every year matches. Years outside `yearRange` never match.
    package init(
        years: [Int]? = nil, months: UInt8BitSet, days: CalendarDayRule, hours: UInt8BitSet,
        minutes: UInt8BitSet, seconds: UInt8BitSet, hasWildcardTime: Bool
    ) {
        let base = Self.yearRange.lowerBound
        self.years =
            years.map { UInt8BitSet($0.filter(Self.yearRange.contains).map { $0 - base }) }
            ?? Self.allYears
        self.months = months
        self.days = days
        self.hours = hours
        self.minutes = minutes
        self.seconds = seconds
        self.hasWildcardTime = hasWildcardTime
    }

    /// Returns the first matching local time in `start..<end`.
    ///
    /// - Complexity: Linear in the months between the two times, of which there are at most 2,760.
    package func next(atOrAfter start: LocalTime, before end: LocalTime) -> LocalTime? {
        var date = start.date
        let found: LocalTime
        if self.contains(date), let time = self.time(atOrAfter: start.secondOfDay) {
            found = LocalTime(date, secondOfDay: time)
        } else {
            date.day += 1
            guard let day = self.day(atOrAfter: date, notAfter: end.date.year),
                let time = self.time(atOrAfter: 0)
            else { return nil }
            found = LocalTime(day, secondOfDay: time)
        }
        return found < end ? found : nil
    }

    /// Returns the last matching local time in `start..<end`.
    package func previous(before end: LocalTime, notBefore start: LocalTime) -> LocalTime? {
        let last = LocalTime(seconds: end.seconds - 1)
        var date = last.date
        let found: LocalTime
        if self.contains(date), let time = self.time(atOrBefore: last.secondOfDay) {
            found = LocalTime(date, secondOfDay: time)
        } else {
            date.day -= 1
            guard let day = self.day(atOrBefore: date, notBefore: start.date.year),
                let time = self.time(atOrBefore: Int(LocalTime.secondsPerDay) - 1)
            else { return nil }
            found = LocalTime(day, secondOfDay: time)
        }
        return found >= start ? found : nil
    }

    private func contains(_ date: CivilDate) -> Bool {
        self.years.contains(date.year - Self.yearRange.lowerBound)
            && self.months.contains(date.month)
            && self.days.contains(date)
    }

    /// Returns the first matching day on or after `date`.
    ///
    /// `date.day` may be one past the end of its month.
    private func day(atOrAfter date: CivilDate, notAfter lastYear: Int) -> CivilDate? {
        var cursor = date
        while let year = self.year(atOrAfter: cursor.year), year <= lastYear {
            if year > cursor.year { cursor = CivilDate(year: year, month: 1, day: 1) }
            guard let month = self.months.next(atOrAfter: cursor.month) else {
                cursor = CivilDate(year: year + 1, month: 1, day: 1)
                continue
            }
            if month > cursor.month { cursor.day = 1 }
            let days = self.days.days(ofMonth: month, in: year)
            if let day = days.next(atOrAfter: cursor.day) {
                return CivilDate(year: year, month: month, day: day)
            }
            cursor = CivilDate(year: year, month: month + 1, day: 1)
        }
        return nil
    }

    /// Returns the last matching day on or before `date`.
    ///
    /// `date.day` may be 0.
    private func day(atOrBefore date: CivilDate, notBefore firstYear: Int) -> CivilDate? {
        var cursor = date
        while let year = self.year(atOrBefore: cursor.year), year >= firstYear {
            if year < cursor.year { cursor = CivilDate(year: year, month: 12, day: 31) }
            guard let month = self.months.previous(atOrBefore: cursor.month) else {
                cursor = CivilDate(year: year - 1, month: 12, day: 31)
                continue
            }
            if month < cursor.month { cursor.day = 31 }
            let days = self.days.days(ofMonth: month, in: year)
            if let day = days.previous(atOrBefore: cursor.day) {
                return CivilDate(year: year, month: month, day: day)
            }
            cursor = CivilDate(year: year, month: month - 1, day: 31)
        }
        return nil
    }

    private func year(atOrAfter year: Int) -> Int? {
        let base = Self.yearRange.lowerBound
        return self.years.next(atOrAfter: year - base).map { $0 + base }
    }

    private func year(atOrBefore year: Int) -> Int? {
        let base = Self.yearRange.lowerBound
        return self.years.previous(atOrBefore: year - base).map { $0 + base }
    }

    private func time(atOrAfter start: Int) -> Int? {
        let (hour, minute, second) = (start / 3_600, start / 60 % 60, start % 60)
        if self.hours.contains(hour) {
            if self.minutes.contains(minute), let next = self.seconds.next(atOrAfter: second) {
                return hour * 3_600 + minute * 60 + next
            }
            if let next = self.minutes.next(atOrAfter: minute + 1), let second = self.seconds.first
            {
                return hour * 3_600 + next * 60 + second
            }
        }
        guard let next = self.hours.next(atOrAfter: hour + 1), let minute = self.minutes.first,
            let second = self.seconds.first
        else { return nil }
        return next * 3_600 + minute * 60 + second
    }

    private func time(atOrBefore start: Int) -> Int? {
        let (hour, minute, second) = (start / 3_600, start / 60 % 60, start % 60)
        if self.hours.contains(hour) {
            if self.minutes.contains(minute), let last = self.seconds.previous(atOrBefore: second) {
                return hour * 3_600 + minute * 60 + last
            }
            if let last = self.minutes.previous(atOrBefore: minute - 1),
                let second = self.seconds.last
            {
                return hour * 3_600 + last * 60 + second
            }
        }
        guard let last = self.hours.previous(atOrBefore: hour - 1), let minute = self.minutes.last,
            let second = self.seconds.last
        else { return nil }
        return last * 3_600 + minute * 60 + second
    }
}
