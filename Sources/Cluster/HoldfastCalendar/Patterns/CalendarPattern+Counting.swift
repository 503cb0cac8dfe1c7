/// Counts the matches of a calendar pattern between two times without enumerating them.
extension CalendarPattern {
    /// Returns the number of matches in `start..<end`.
    ///
    /// If `window` is given, only the matches inside it are counted.
    ///
    /// - Complexity: Linear in the months between the two times, of which there are at most 2,760.
    func count(
        atOrAfter start: LocalTime, before end: LocalTime, within window: DailyWindow?
    ) -> Int64 {
        guard start < end else { return 0 }
        let (first, last) = (start.date, end.date)
        let secondsPerDay = Int(LocalTime.secondsPerDay)
        let beforeStart = self.timeCount(before: start.secondOfDay, window)
        let beforeEnd = self.timeCount(before: end.secondOfDay, window)
        let perDay = self.timeCount(before: secondsPerDay, window)
        guard first != last else {
            return self.matchesDay(first) ? Int64(beforeEnd - beforeStart) : 0
        }
        var count = self.matchesDay(first) ? Int64(perDay - beforeStart) : 0
        if self.matchesDay(last) { count += Int64(beforeEnd) }
        return count + self.dayCount(after: first, before: last) * Int64(perDay)
    }

    private func matchesDay(_ date: CivilDate) -> Bool {
        self.days(ofMonth: date.month, in: date.year).contains(date.day)
    }

    private func days(ofMonth month: Int, in year: Int) -> UInt8BitSet {
        guard self.years.contains(year - Self.yearRange.lowerBound), self.months.contains(month)
        else { return UInt8BitSet() }
        return self.days.days(ofMonth: month, in: year)
    }

    private func dayCount(after first: CivilDate, before last: CivilDate) -> Int64 {
        var count: Int64 = 0
        var (year, month) = (first.year, first.month)
        while (year, month) <= (last.year, last.month) {
            let days = self.days(ofMonth: month, in: year)
            let isLast = (year, month) == (last.year, last.month)
            let isFirst = (year, month) == (first.year, first.month)
            count += Int64(days.count(below: isLast ? last.day : 32))
            if isFirst { count -= Int64(days.count(below: first.day + 1)) }
            (year, month) = month == 12 ? (year + 1, 1) : (year, month + 1)
        }
        return count
    }

    /// Returns the number of matching times of day before the given second of the day.
    private func timeCount(before second: Int, _ window: DailyWindow?) -> Int {
        guard let window else { return self.timeCount(before: second) }
        let (start, end) = (window.startSecond, window.endSecond + 1)
        let parts = start < end ? [start..<end] : [0..<end, start..<Int(LocalTime.secondsPerDay)]
        return parts.reduce(0) { sum, part in
            guard second > part.lowerBound else { return sum }
            return sum + self.timeCount(before: min(second, part.upperBound))
                - self.timeCount(before: part.lowerBound)
        }
    }

    private func timeCount(before second: Int) -> Int {
        let (hour, minute, rest) = (second / 3_600, second / 60 % 60, second % 60)
        var count = self.hours.count(below: hour) * self.minutes.count * self.seconds.count
        guard self.hours.contains(hour) else { return count }
        count += self.minutes.count(below: minute) * self.seconds.count
        return self.minutes.contains(minute) ? count + self.seconds.count(below: rest) : count
    }
}
