package import HoldfastCore

/// Parses and formats timestamps, either in RFC 3339 form or as a local date and time in a time
/// zone.
package enum TimestampFormat {
    /// The instant to use for a date that is given without a time.
    package enum DayBoundary: Hashable, Sendable {
        /// The first instant of the day, for the start of a range.
        case start
        /// The last millisecond of the day, for the end of a range.
        case end
    }

    /// Parses a timestamp such as `2026-07-01T12:00:00Z`, or a date such as `2026-07-01`.
    ///
    /// An offset such as `+02:00` can replace the `Z`. Without either, the time is local to `zone`.
    /// A space can replace the `T`.
    ///
    /// A local time that occurs twice resolves to its first occurrence. A local time in a DST gap
    /// resolves to the end of the gap.
    ///
    /// - Throws: `ScheduleSyntaxError` if the text is malformed or the date does not exist.
    package static func parse(
        _ text: String, zone: TimeZoneRules, date boundary: DayBoundary
    ) throws(ScheduleSyntaxError) -> WallTime {
        let scalars = Array(text.unicodeScalars.prefix(64))
        var cursor = TextCursor(scalars[...])
        let date = try Self.parseDate(&cursor)
        guard !cursor.isAtEnd else {
            let first = zone.instant(of: LocalTime(date))
            guard boundary == .end else { return WallTime(milliseconds: first * 1_000) }
            let next = LocalTime(seconds: (date.daysSinceEpoch + 1) * LocalTime.secondsPerDay)
            return WallTime(milliseconds: zone.instant(of: next) * 1_000 - 1)
        }
        guard cursor.consume("T") || cursor.consume("t") || cursor.consume(" ") else {
            throw cursor.syntaxError(Self.syntaxErrorReason)
        }
        let (second, millisecond) = try Self.parseTime(&cursor)
        let local = LocalTime(date, secondOfDay: second)
        let offsetSeconds = try Self.parseOffsetSeconds(&cursor)
        guard cursor.isAtEnd else { throw cursor.syntaxError(Self.syntaxErrorReason) }
        let instant = offsetSeconds.map { local.seconds - Int64($0) } ?? zone.instant(of: local)
        return WallTime(milliseconds: instant * 1_000 + Int64(millisecond))
    }

    /// Formats an instant as local time in `zone` with its UTC offset, such as
    /// `2026-07-01T12:00:00+02:00`.
    ///
    /// A zero offset is written as `Z`.
    package static func format(_ instant: WallTime, zone: TimeZoneRules) -> String {
        let second = instant.milliseconds.floorQuotient(by: 1_000)
        let (local, offsetSeconds) = zone.local(at: second)
        let millisecond = instant.milliseconds - second * 1_000
        let fraction = millisecond == 0 ? "" : "." + Self.padded(Int(millisecond), 3)
        return Self.format(local, separator: "T") + fraction
            + Self.format(offsetSeconds: offsetSeconds)
    }

    /// Formats a local time, such as `2026-07-01 12:00:00`.
    package static func format(_ local: LocalTime, separator: String = " ") -> String {
        let (date, second) = (local.date, local.secondOfDay)
        let day = [Self.padded(date.year, 4), Self.padded(date.month, 2), Self.padded(date.day, 2)]
        let time = [second / 3_600, second / 60 % 60, second % 60].map { Self.padded($0, 2) }
        return day.joined(separator: "-") + separator + time.joined(separator: ":")
    }

    private static let syntaxErrorReason =
        "not a time such as '2026-07-01T12:00:00Z', '2026-07-01T12:00:00+02:00' or '2026-07-01'"

    private static func format(offsetSeconds: Int) -> String {
        guard offsetSeconds != 0 else { return "Z" }
        // RFC 3339 offsets have no seconds, and no time zone has used them since 1972.
        let minutes = abs(offsetSeconds) / 60
        return (offsetSeconds < 0 ? "-" : "+") + Self.padded(minutes / 60, 2) + ":"
            + Self.padded(minutes % 60, 2)
    }

    private static func padded(_ number: Int, _ width: Int) -> String {
        let digits = String(number)
        return String(repeating: "0", count: max(0, width - digits.count)) + digits
    }

    private static func parseDate(_ cursor: inout TextCursor) throws(ScheduleSyntaxError)
        -> CivilDate
    {
        let tokenStart = cursor
        guard let year = cursor.scanNumber(), cursor.offset == 4, cursor.consume("-") else {
            throw tokenStart.syntaxError(Self.syntaxErrorReason)
        }
        guard CalendarPattern.yearRange.contains(year) else {
            throw tokenStart.syntaxError(CalendarField.year.invalidValueMessage(for: String(year)))
        }
        let month = try Self.parseTwoDigits(&cursor, 1...12, .month)
        guard cursor.consume("-") else { throw cursor.syntaxError(Self.syntaxErrorReason) }
        let dayStart = cursor
        let day = try Self.parseTwoDigits(&cursor, 1...31, .dayOfMonth)
        let length = CivilDate.length(ofMonth: month, in: year)
        guard day <= length else {
            throw dayStart.syntaxError("this month has only \(length) days")
        }
        return CivilDate(year: year, month: month, day: day)
    }

    private static func parseTime(
        _ cursor: inout TextCursor
    ) throws(ScheduleSyntaxError) -> (second: Int, millisecond: Int) {
        var second = try Self.parseTwoDigits(&cursor, 0...23, .hour) * 3_600
        guard cursor.consume(":") else { throw cursor.syntaxError(Self.syntaxErrorReason) }
        second += try Self.parseTwoDigits(&cursor, 0...59, .minute) * 60
        guard cursor.consume(":") else { return (second, 0) }
        second += try Self.parseTwoDigits(&cursor, 0...59, .second)
        guard cursor.consume(".") else { return (second, 0) }
        let tokenStart = cursor
        guard let fraction = cursor.scanNumber(),
            case let count = cursor.offset - tokenStart.offset,
            count <= 3
        else { throw tokenStart.syntaxError("more precise than a millisecond") }
        return (second, fraction * [100, 10, 1][count - 1])
    }

    /// Parses a UTC offset and returns it in seconds east of UTC, or `nil` if the text has none.
    private static func parseOffsetSeconds(_ cursor: inout TextCursor) throws(ScheduleSyntaxError)
        -> Int?
    {
        if cursor.isAtEnd { return nil }
        if cursor.consume("Z") || cursor.consume("z") { return 0 }
        let isWest = cursor.consume("-")
        guard isWest || cursor.consume("+") else {
            throw cursor.syntaxError(Self.syntaxErrorReason)
        }
        let hours = try Self.parseTwoDigits(&cursor, 0...23, .hour)
        guard cursor.consume(":") else { throw cursor.syntaxError(Self.syntaxErrorReason) }
        let seconds = hours * 3_600 + (try Self.parseTwoDigits(&cursor, 0...59, .minute)) * 60
        return isWest ? -seconds : seconds
    }

    /// Parses a number of exactly two digits.
    private static func parseTwoDigits(
        _ cursor: inout TextCursor, _ range: ClosedRange<Int>, _ kind: CalendarField
    ) throws(ScheduleSyntaxError) -> Int {
        let tokenStart = cursor
        guard let number = cursor.scanNumber(), cursor.offset == tokenStart.offset + 2 else {
            throw tokenStart.syntaxError(Self.syntaxErrorReason)
        }
        guard range.contains(number) else {
            throw tokenStart.syntaxError(kind.invalidValueMessage(for: String(number)))
        }
        return number
    }
}
