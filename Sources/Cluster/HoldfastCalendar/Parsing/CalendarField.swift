internal import HoldfastCore

/// A field of a cron or systemd calendar expression, such as the hour, and its valid values.
enum CalendarField: String {
    case second
    case minute
    case hour
    case dayOfMonth = "day of the month"
    case month
    case dayOfWeek = "day of the week"
    case year

    /// The valid values of the field.
    ///
    /// For the day of the week, both 0 and 7 mean Sunday.
    var range: ClosedRange<Int> {
        switch self {
        case .second, .minute: 0...59
        case .hour: 0...23
        case .dayOfMonth: 1...31
        case .month: 1...12
        case .dayOfWeek: 0...7
        case .year: CalendarPattern.yearRange
        }
    }

    /// The values that `*` matches, without duplicates.
    var wildcardRange: ClosedRange<Int> { self == .dayOfWeek ? 0...6 : self.range }

    /// The values from which cron's hash symbol `H` chooses.
    ///
    /// Days are limited to 1 to 28, which exist in every month.
    var hashRange: ClosedRange<Int> { self == .dayOfMonth ? 1...28 : self.wildcardRange }

    private static let months = [
        "january", "february", "march", "april", "may", "june", "july", "august", "september",
        "october", "november", "december",
    ]
    private static let weekdays = [
        "sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday",
    ]

    var names: [String] {
        switch self {
        case .month: Self.months
        case .dayOfWeek: Self.weekdays
        case .second, .minute, .hour, .dayOfMonth, .year: []
        }
    }

    /// Returns the number of a month or weekday, given its full name or three-letter abbreviation.
    func number(named name: String) -> Int? {
        let wanted = name.lowercased()
        guard
            let index = self.names.firstIndex(where: { $0 == wanted || $0.prefix(3) == wanted })
        else { return nil }
        return index + self.range.lowerBound
    }

    /// Returns the three-letter month or weekday name that is closest to a misspelled `name`.
    func nearestName(to name: String) -> String? {
        let start = String(name.lowercased().prefix(3))
        let short = self.names.map { String($0.prefix(3)) }
        let found =
            short.contains(start)
            ? start : SpellingSuggestion.nearest(to: name, among: short + self.names)
        return found.map { $0.prefix(1).uppercased() + $0.dropFirst().prefix(2) }
    }

    /// The field's name with an indefinite article, such as "a minute".
    var nameWithArticle: String { (self == .hour ? "an " : "a ") + self.rawValue }

    /// Converts a 12-hour time to an hour of the 24-hour clock, such as `9pm` to 21.
    static func hour(fromTwelveHourTime text: String) -> Int? {
        let word = text.lowercased()
        guard word.hasSuffix("am") || word.hasSuffix("pm"), let hour = Int(word.dropLast(2)),
            (1...12).contains(hour)
        else { return nil }
        return hour % 12 + (word.hasSuffix("pm") ? 12 : 0)
    }

    /// Returns the error message for an invalid value, such as "there is no minute 60 (0 to 59)".
    func invalidValueMessage(for text: String) -> String {
        "there is no \(self.rawValue) \(text) "
            + "(\(self.range.lowerBound) to \(self.range.upperBound))"
    }

    /// Returns a warning if `step` produces an uneven interval where the field wraps around.
    ///
    /// `start` is the first value that matches, and `end` is the inclusive upper bound.
    ///
    /// A step is assumed to be intentional if its start is at least one step into the field, or if
    /// its range ends before the field does.
    func unevenStepLint(step: Int, from start: Int, through end: Int, offset: Int) -> ScheduleLint?
    {
        guard self != .year, step > 1 else { return nil }
        guard step <= end - start else {
            // A step such as 24 for the hour is exactly the interval that results.
            guard step != self.wildcardRange.count else { return nil }
            return ScheduleLint(
                kind: .excessiveStep, offset: offset,
                reason: "a step of \(step) exceeds the range, so only one \(self.rawValue) matches")
        }
        guard end >= self.hashRange.upperBound else { return nil }
        if self == .dayOfMonth {
            return ScheduleLint(
                kind: .unevenStep, offset: offset,
                reason: "a step of \(step) days restarts every month, so the interval can be "
                    + "shorter at the end of a month",
                suggestion: "every: \(step)d")
        }
        let (first, count) = (self.wildcardRange.lowerBound, self.wildcardRange.count)
        // A weekday step that starts on Monday or later is assumed to restart each week on purpose.
        let latestStart = self == .dayOfWeek ? first : first + step - 1
        guard start <= latestStart, !count.isMultiple(of: step) else { return nil }
        let nearestDivisor = (2..<count).filter(count.isMultiple(of:)).min {
            (abs($0 - step), $0) < (abs($1 - step), $1)
        }
        let gap = count - (end - start) / step * step
        return ScheduleLint(
            kind: .unevenStep, offset: offset,
            reason: "a step of \(step) does not divide \(count), so the last and the first "
                + "\(self.rawValue) are \(gap < step ? "only " : "")\(gap) apart",
            suggestion: nearestDivisor.map { "/\($0)" })
    }

    /// Rewrites a range that wraps around as ascending ranges, such as `22-2` as `22-23,0-2`.
    ///
    /// `start` must be greater than `end`. `separator` joins the bounds of each range.
    func splitWrappingRange(
        from start: Int, to end: Int, step: Int?, separator: String,
        text: (Int) -> String = { "\($0)" }
    ) -> String {
        // Treat Sunday as 7, the last day of the week.
        let cycle = self == .dayOfWeek ? 1...7 : self.range
        let stride = min(step ?? 1, cycle.count)
        let wrappedStart = start + ((cycle.upperBound - start) / stride + 1) * stride - cycle.count
        var parts = [(start, cycle.upperBound)]
        if wrappedStart <= end { parts.append((wrappedStart, end)) }
        return parts.map { first, last in
            guard first + stride <= last else { return text(first) }
            return text(first) + separator + text(last) + (step.map { "/\($0)" } ?? "")
        }.joined(separator: ",")
    }

    /// Returns the three-letter name of a month or weekday.
    ///
    /// Other fields return the number as text.
    func shortName(of number: Int) -> String {
        let names = self.names
        guard !names.isEmpty else { return "\(number)" }
        let index = self == .dayOfWeek ? number % 7 : number - self.range.lowerBound
        let name = names[index]
        return name.prefix(1).uppercased() + name.dropFirst().prefix(2)
    }
}
