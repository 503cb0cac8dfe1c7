package import HoldfastCore

/// The yearly DST transitions of a time zone, in the format of the POSIX `TZ` variable.
///
/// An example is `CET-1CEST,M3.5.0,M10.5.0/3`.
///
/// Source: POSIX.1-2017, "Base Definitions", section 8.3. Hours range from -167 to 167, as in RFC
/// 8536, section 3.3.1.
package struct POSIXTimeZoneRule: Hashable, Sendable {
    /// The day and time of a yearly transition, in the local time that applies before the
    /// transition.
    private struct YearlyTransition: Hashable, Sendable {
        enum Day: Hashable, Sendable {
            /// A weekday in a given week of a month (`Mm.w.d`).
            ///
            /// Week 5 means the last week.
            case weekday(Int, week: Int, month: Int)
            /// A day of the year from 1 to 365 that never counts February 29 (`Jn`).
            case withoutLeapDay(Int)
            /// A day of the year from 0 to 365 that counts February 29 (`n`).
            case ofYear(Int)
        }

        var day: Day
        var secondOfDay: Int

        func local(in year: Int) -> LocalTime {
            let first = CivilDate(year: year, month: 1, day: 1).daysSinceEpoch
            let daysSinceEpoch =
                switch self.day {
                case .withoutLeapDay(let day):
                    first + Int64(day - 1) + (day >= 60 && CivilDate.isLeap(year) ? 1 : 0)
                case .ofYear(let day): first + Int64(day)
                case .weekday(let weekday, let week, let month):
                    Self.daysSinceEpoch(of: weekday, week: week, month: month, year: year)
                }
            return LocalTime(
                seconds: daysSinceEpoch * LocalTime.secondsPerDay + Int64(self.secondOfDay))
        }

        private static func daysSinceEpoch(of weekday: Int, week: Int, month: Int, year: Int)
            -> Int64
        {
            let first = CivilDate(year: year, month: month, day: 1)
            var day = 1 + (weekday - first.weekday + 7) % 7 + (week - 1) * 7
            if day > CivilDate.length(ofMonth: month, in: year) { day -= 7 }
            return CivilDate(year: year, month: month, day: day).daysSinceEpoch
        }
    }

    private struct DaylightSavingTime: Hashable, Sendable {
        var offsetSeconds: Int
        var start: YearlyTransition
        var end: YearlyTransition
    }

    /// The offset of standard time, in seconds east of UTC.
    package let standardOffsetSeconds: Int
    private let daylightSaving: DaylightSavingTime?

    /// Parses a POSIX `TZ` string.
    ///
    /// - Throws: `.unknown` if the string is malformed.
    package init(_ text: some Sequence<UInt8>) throws(WireFormatError) {
        var parser = Parser(rest: Array(text)[...])
        try parser.skipAbbreviation()
        self.standardOffsetSeconds = -(try parser.parseTime(maxHours: 24))
        guard !parser.rest.isEmpty else {
            self.daylightSaving = nil
            return
        }
        try parser.skipAbbreviation()
        let usesDefaultOffset = parser.rest.first == UInt8(ascii: ",")
        let offsetSeconds =
            usesDefaultOffset
            ? self.standardOffsetSeconds + 3_600 : -(try parser.parseTime(maxHours: 24))
        let start = try parser.parseTransition()
        let end = try parser.parseTransition()
        guard parser.rest.isEmpty else { throw .unknown }
        self.daylightSaving = DaylightSavingTime(
            offsetSeconds: offsetSeconds, start: start, end: end)
    }

    /// Returns the two transitions of `year` in ascending order, or none if the zone has no DST.
    func transitions(in year: Int) -> [TimeZoneRules.Transition] {
        guard let daylightSaving = self.daylightSaving else { return [] }
        let start = TimeZoneRules.Transition(
            second: daylightSaving.start.local(in: year).seconds
                - Int64(self.standardOffsetSeconds),
            offsetSeconds: daylightSaving.offsetSeconds)
        let end = TimeZoneRules.Transition(
            second: daylightSaving.end.local(in: year).seconds
                - Int64(daylightSaving.offsetSeconds),
            offsetSeconds: self.standardOffsetSeconds)
        return start.second < end.second ? [start, end] : [end, start]
    }

    private struct Parser {
        var rest: ArraySlice<UInt8>

        /// Skips a time zone abbreviation, which is three or more letters or any text in angle
        /// brackets.
        mutating func skipAbbreviation() throws(WireFormatError) {
            let length: Int
            if self.consume("<") {
                guard let end = self.rest.firstIndex(of: UInt8(ascii: ">")) else { throw .unknown }
                length = end - self.rest.startIndex
                self.rest = self.rest[(end + 1)...]
            } else {
                let letters = self.rest.prefix {
                    (UInt8(ascii: "a")...UInt8(ascii: "z")).contains($0 | 0x20)
                }
                length = letters.count
                self.rest = self.rest.dropFirst(length)
            }
            guard (3...16).contains(length) else { throw .unknown }
        }

        /// Parses `[+-]hh[:mm[:ss]]` and returns it in seconds.
        mutating func parseTime(maxHours: Int) throws(WireFormatError) -> Int {
            let isNegative = self.consume("-")
            if !isNegative { _ = self.consume("+") }
            var seconds = try self.parseNumber(in: 0...maxHours) * 3_600
            if self.consume(":") { seconds += try self.parseNumber(in: 0...59) * 60 }
            if self.consume(":") { seconds += try self.parseNumber(in: 0...59) }
            return isNegative ? -seconds : seconds
        }

        mutating func parseTransition() throws(WireFormatError) -> YearlyTransition {
            guard self.consume(",") else { throw .unknown }
            let day: YearlyTransition.Day
            if self.consume("M") {
                let month = try self.parseNumber(in: 1...12)
                guard self.consume(".") else { throw .unknown }
                let week = try self.parseNumber(in: 1...5)
                guard self.consume(".") else { throw .unknown }
                day = .weekday(try self.parseNumber(in: 0...6), week: week, month: month)
            } else if self.consume("J") {
                day = .withoutLeapDay(try self.parseNumber(in: 1...365))
            } else {
                day = .ofYear(try self.parseNumber(in: 0...365))
            }
            return YearlyTransition(
                day: day, secondOfDay: self.consume("/") ? try self.parseTime(maxHours: 167) : 7_200
            )
        }

        private mutating func parseNumber(in range: ClosedRange<Int>) throws(WireFormatError) -> Int
        {
            let digits = self.rest.prefix {
                (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0)
            }
            guard (1...3).contains(digits.count) else { throw .unknown }
            let value = digits.reduce(0) { $0 * 10 + Int($1 - UInt8(ascii: "0")) }
            guard range.contains(value) else { throw .unknown }
            self.rest = self.rest.dropFirst(digits.count)
            return value
        }

        private mutating func consume(_ character: Unicode.Scalar) -> Bool {
            guard self.rest.first == UInt8(ascii: character) else { return false }
            self.rest = self.rest.dropFirst()
            return true
        }
    }
}
