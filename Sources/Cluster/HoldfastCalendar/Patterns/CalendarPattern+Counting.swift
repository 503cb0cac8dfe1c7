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

    fileprivate func matchesDay(_ date: CivilDate) -> Bool {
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

/// Counts the times that match any of several patterns, each time once.
struct CalendarUnionCounter {
    /// A part of a day, and the indices of the patterns that match that day.
    private struct DayPart: Hashable {
        var indices: [Int]
        var seconds: Range<Int>
    }

    private let patterns: [CalendarPattern]
    private let window: DailyWindow?
    private var counts: [DayPart: Int] = [:]

    init(_ patterns: [CalendarPattern], within window: DailyWindow?) {
        (self.patterns, self.window) = (patterns, window)
    }

    /// Returns the number of matches, given the range in which each pattern applies.
    mutating func count(in ranges: [Range<LocalTime>]) -> Int64 {
        guard self.patterns.count > 1 else {
            return zip(self.patterns, ranges).reduce(0) {
                $0
                    + $1.0.count(
                        atOrAfter: $1.1.lowerBound, before: $1.1.upperBound, within: self.window)
            }
        }
        let bounds = Set(ranges.flatMap { [$0.lowerBound, $0.upperBound] }).sorted()
        var count: Int64 = 0
        for (start, end) in zip(bounds, bounds.dropFirst()) {
            let active = ranges.indices.filter { ranges[$0].contains(start) }
            var cursor = start
            while cursor < end {
                let (date, first) = (cursor.date, cursor.secondOfDay)
                let length = min(
                    end.seconds - cursor.seconds, LocalTime.secondsPerDay - Int64(first))
                let indices = active.filter { self.patterns[$0].matchesDay(date) }
                count += Int64(
                    self.count(DayPart(indices: indices, seconds: first..<first + Int(length))))
                cursor.seconds += length
            }
        }
        return count
    }

    private mutating func count(_ part: DayPart) -> Int {
        if let count = self.counts[part] { return count }
        let day = Int(LocalTime.secondsPerDay)
        let (start, end) = self.window.map { ($0.startSecond, $0.endSecond + 1) } ?? (0, day)
        var count = 0
        for open in start < end ? [start..<end] : [0..<end, start..<day] {
            let range = open.clamped(to: part.seconds)
            for minute in range.lowerBound / 60..<(range.upperBound + 59) / 60 {
                var seconds = UInt8BitSet()
                for index in part.indices
                where self.patterns[index].hours.contains(minute / 60)
                    && self.patterns[index].minutes.contains(minute % 60)
                {
                    seconds.formUnion(self.patterns[index].seconds)
                }
                count += seconds.count(below: range.upperBound - minute * 60)
                count -= seconds.count(below: range.lowerBound - minute * 60)
            }
        }
        self.counts[part] = count
        return count
    }
}
