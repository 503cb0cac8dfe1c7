internal import HoldfastCore

/// Parses systemd calendar expressions, such as `Mon..Fri *-*-* 09:00` or
/// `*-*~01 18:00:00 Europe/Berlin`.
///
/// The syntax is `[weekdays] [[year-]month-day] [hour:minute[:second]] [zone]`, and at least one of
/// the first three parts is required. The date defaults to every day, and the time to midnight. A
/// day that follows `~` instead of `-` counts from the end of the month. Each number can be `*` or
/// a list of entries of the form `a`, `a..b`, `a/step` or `a..b/step`. A shorthand such as `weekly`
/// can replace the whole expression.
///
/// Unlike systemd, the parser rejects fractional seconds, two-digit years and timestamps (`@…`). A
/// step that exceeds its field's range causes only a warning.
///
/// Source: systemd.time(7), "Calendar Events", version 252.
package enum CalendarSpecParser {
    private static let shorthands = [
        "minutely": "*-*-* *:*:00", "hourly": "*-*-* *:00:00", "daily": "*-*-* 00:00:00",
        "monthly": "*-*-01 00:00:00", "weekly": "Mon *-*-* 00:00:00",
        "yearly": "*-01-01 00:00:00", "annually": "*-01-01 00:00:00",
        "quarterly": "*-01,04,07,10-01 00:00:00", "semiannually": "*-01,07-01 00:00:00",
        "semi-annually": "*-01,07-01 00:00:00", "biannually": "*-01,07-01 00:00:00",
        "bi-annually": "*-01,07-01 00:00:00",
    ]

    /// Parses a systemd calendar expression.
    ///
    /// - Throws: `ScheduleSyntaxError` if the expression is invalid.
    package static func parse(_ text: String) throws(ScheduleSyntaxError) -> ParsedCalendarPattern {
        var words = try TextCursor.words(of: text)[...]
        guard let first = words.first, let last = words.last else {
            throw ScheduleSyntaxError(offset: 0, reason: "empty")
        }
        if (5...6).contains(words.count), !text.contains(":") {
            throw ScheduleSyntaxError(
                offset: 0, reason: "this is cron syntax, which belongs in the 'cron' field",
                suggestion: "cron: \"\(text)\"")
        }
        let isZone =
            words.count > 1 && last.first?.isLetter == true
            && CalendarField.dayOfWeek.number(named: last.prefix(while: \.isLetter).text) == nil
        let zone = isZone ? try Self.parseZone(last) : nil
        if zone != nil { words.removeLast() }
        if words.count == 1, let expansion = Self.shorthands[first.text.lowercased()] {
            words = try TextCursor.words(of: expansion)[...]
        }
        var builder = CalendarPatternBuilder()
        for word in words { try builder.add(word, isOnlyWord: words.count == 1) }
        var result = builder.build()
        result.zone = zone
        return result
    }

    private static func parseZone(_ word: ArraySlice<Unicode.Scalar>) throws(ScheduleSyntaxError)
        -> TimeZoneName
    {
        do {
            let text = word.text
            return try TimeZoneName(text.lowercased() == "utc" ? "UTC" : text)
        } catch {
            throw ScheduleSyntaxError(
                offset: word.startIndex, reason: "'\(word.text)' is \(error.reason)",
                suggestion: error.suggestion)
        }
    }

    /// Returns the shorthand, such as `weekly`, that is closest to a misspelled `word`.
    static func nearestShorthand(to word: String) -> String? {
        SpellingSuggestion.nearest(to: word, among: Self.shorthands.keys.sorted())
    }
}

/// Builds a calendar pattern from the words of a systemd calendar expression.
private struct CalendarPatternBuilder {
    private var weekdays: [CalendarDayRule.DayOfWeek] = [.weekdays(UInt8BitSet(0...6))]
    private var years: [Int]?
    private var months = UInt8BitSet(1...12)
    private var days: [CalendarDayRule.DayOfMonth] = [.days(UInt8BitSet(1...31))]
    private var hours = UInt8BitSet([0])
    private var minutes = UInt8BitSet([0])
    private var seconds = UInt8BitSet([0])
    private var hasWildcardTime = false
    private var lints: [ScheduleLint] = []
    private var stage = Stage.start

    private enum Stage: Int, Comparable {
        case start, weekdays, date, time

        static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
    }

    mutating func add(
        _ word: ArraySlice<Unicode.Scalar>, isOnlyWord: Bool
    ) throws(ScheduleSyntaxError) {
        let (stage, offset) = (self.stage, word.startIndex)
        if word.first == "@" {
            throw ScheduleSyntaxError(
                offset: offset, reason: "a timestamp is not a schedule",
                suggestion: CalendarSpecParser.nearestShorthand(to: word.dropFirst().text))
        }
        let next: Stage =
            word.first?.isLetter == true ? .weekdays : word.contains(":") ? .time : .date
        guard stage != .weekdays || next != .weekdays else {
            throw ScheduleSyntaxError(
                offset: offset, reason: "separate days of the week with commas, without spaces")
        }
        guard stage < next else {
            throw ScheduleSyntaxError(
                offset: offset,
                reason: "unexpected '\(word.text)': the order is days of the week, date, time "
                    + "and time zone, each at most once")
        }
        switch next {
        case .weekdays: try self.addWeekdays(word, isOnlyWord: isOnlyWord)
        case .time: try self.addTime(word)
        case .date, .start: try self.addDate(word)
        }
        self.stage = next
    }

    func build() -> ParsedCalendarPattern {
        ParsedCalendarPattern(
            pattern: CalendarPattern(
                years: self.years, months: self.months,
                days: CalendarDayRule(ofMonth: self.days, ofWeek: self.weekdays), hours: self.hours,
                minutes: self.minutes, seconds: self.seconds, hasWildcardTime: self.hasWildcardTime),
            zone: nil, lints: self.lints)
    }

    private mutating func addWeekdays(
        _ word: ArraySlice<Unicode.Scalar>, isOnlyWord: Bool
    ) throws(ScheduleSyntaxError) {
        var cursor = TextCursor(word)
        var numbers = UInt8BitSet()
        repeat {
            let rangeStart = cursor
            let start = try Self.parseWeekday(&cursor, isOnlyWord: isOnlyWord)
            guard cursor.consume("..") || cursor.consume("-") else {
                numbers.insert(start % 7)
                continue
            }
            let end = try Self.parseWeekday(&cursor, isOnlyWord: isOnlyWord)
            guard start <= end else {
                let names = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"]
                throw rangeStart.syntaxError(
                    "the range ends before it begins; the week begins on Monday",
                    suggestion: (start == 7 ? "Sun" : "\(names[start - 1])..Sun")
                        + (end == 1 ? ",Mon" : ",Mon..\(names[end - 1])"))
            }
            for day in start...end { numbers.insert(day % 7) }
        } while cursor.consume(",")
        guard cursor.isAtEnd else {
            throw cursor.syntaxError("unexpected '\(cursor.rest)' after a day of the week")
        }
        self.weekdays = [.weekdays(numbers)]
    }

    /// Parses the name of a weekday.
    ///
    /// As in systemd's ranges, Monday is 1 and Sunday is 7.
    private static func parseWeekday(
        _ cursor: inout TextCursor, isOnlyWord: Bool
    ) throws(ScheduleSyntaxError) -> Int {
        let tokenStart = cursor
        let name = cursor.scanLetters()
        guard let number = CalendarField.dayOfWeek.number(named: name) else {
            let shorthand = isOnlyWord ? CalendarSpecParser.nearestShorthand(to: name) : nil
            throw tokenStart.syntaxError(
                name.isEmpty
                    ? "expected a day of the week"
                    : "'\(name)' is not a valid day of the week",
                suggestion: shorthand ?? CalendarField.dayOfWeek.nearestName(to: name))
        }
        return number == 0 ? 7 : number
    }

    private mutating func addDate(_ word: ArraySlice<Unicode.Scalar>) throws(ScheduleSyntaxError) {
        guard word.contains("-") || word.contains("~") else {
            throw ScheduleSyntaxError(
                offset: word.startIndex,
                reason: "'\(word.text)' is neither a date (*-*-01) nor a time (09:00)",
                suggestion: (CalendarField.hour(fromTwelveHourTime: word.text) ?? Int(word.text))
                    .map { "\($0):00" })
        }
        var cursor = TextCursor(word)
        let hasYear = word.count { $0 == "-" || $0 == "~" } >= 2
        if hasYear {
            let years = try CalendarSpecField(&cursor, .year)
            self.years = years.isWildcard ? nil : years.numbers
            guard cursor.consume("-") else {
                throw cursor.syntaxError("expected '-' and a month after the year")
            }
        }
        let months = try CalendarSpecField(&cursor, .month)
        self.months = UInt8BitSet(months.numbers)
        let countsFromEnd = cursor.consume("~")
        guard countsFromEnd || cursor.consume("-") else {
            throw cursor.syntaxError(
                "expected '-' and a day after the month, or '~' and a day counted from the end")
        }
        let days = try CalendarSpecField(&cursor, .dayOfMonth, countsFromEnd: countsFromEnd)
        self.days = countsFromEnd ? days.countedFromEnd : [.days(UInt8BitSet(days.numbers))]
        try Self.expectEnd(cursor)
        self.lints += months.lints + (countsFromEnd ? [] : days.lints)
    }

    private mutating func addTime(_ word: ArraySlice<Unicode.Scalar>) throws(ScheduleSyntaxError) {
        var cursor = TextCursor(word)
        let hours = try CalendarSpecField(&cursor, .hour)
        guard cursor.consume(":") else {
            throw cursor.syntaxError("expected ':' and a minute after the hour")
        }
        let minutes = try CalendarSpecField(&cursor, .minute)
        self.hours = UInt8BitSet(hours.numbers)
        self.minutes = UInt8BitSet(minutes.numbers)
        self.lints += hours.lints + minutes.lints
        if cursor.consume(":") {
            let seconds = try CalendarSpecField(&cursor, .second)
            self.seconds = UInt8BitSet(seconds.numbers)
            self.lints += seconds.lints
        }
        self.hasWildcardTime = hours.coversFullRange || minutes.isWildcard
        try Self.expectEnd(cursor)
    }

    private static func expectEnd(_ cursor: TextCursor) throws(ScheduleSyntaxError) {
        guard cursor.isAtEnd else { throw cursor.syntaxError("unexpected '\(cursor.rest)'") }
    }
}
