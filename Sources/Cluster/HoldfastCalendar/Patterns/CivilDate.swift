/// A date in the Gregorian calendar, without a time zone.
///
/// The conversions follow Hinnant, "chrono-Compatible Low-Level Date Algorithms". Internally, a
/// year starts in March so that the leap day comes last, and 400 years form an era of 146,097 days.
package struct CivilDate: Hashable, Sendable {
    package var year: Int
    /// The month, from 1 to 12.
    package var month: Int
    /// The day of the month, from 1 to 31.
    package var day: Int

    package init(year: Int, month: Int, day: Int) {
        self.year = year
        self.month = month
        self.day = day
    }

    /// Creates the date that is the given number of days after 1970-01-01.
    package init(daysSinceEpoch: Int64) {
        let shifted = Int(daysSinceEpoch) + 719_468
        let era = shifted.floorQuotient(by: 146_097)
        let dayOfEra = shifted - era * 146_097
        let yearOfEra =
            (dayOfEra - dayOfEra / 1_460 + dayOfEra / 36_524 - dayOfEra / 146_096) / 365
        let dayOfYear = dayOfEra - (365 * yearOfEra + yearOfEra / 4 - yearOfEra / 100)
        let fromMarch = (5 * dayOfYear + 2) / 153
        self.day = dayOfYear - (153 * fromMarch + 2) / 5 + 1
        self.month = fromMarch < 10 ? fromMarch + 3 : fromMarch - 9
        self.year = yearOfEra + era * 400 + (self.month <= 2 ? 1 : 0)
    }

    /// The number of days since 1970-01-01.
    package var daysSinceEpoch: Int64 {
        let year = self.month <= 2 ? self.year - 1 : self.year
        let era = year.floorQuotient(by: 400)
        let yearOfEra = year - era * 400
        let fromMarch = self.month > 2 ? self.month - 3 : self.month + 9
        let dayOfYear = (153 * fromMarch + 2) / 5 + self.day - 1
        let dayOfEra = yearOfEra * 365 + yearOfEra / 4 - yearOfEra / 100 + dayOfYear
        return Int64(era * 146_097 + dayOfEra - 719_468)
    }

    /// The day of the week, where 0 is Sunday.
    package var weekday: Int { Self.weekday(ofDay: self.daysSinceEpoch) }

    package static func weekday(ofDay daysSinceEpoch: Int64) -> Int {
        Int((daysSinceEpoch + 4) - 7 * (daysSinceEpoch + 4).floorQuotient(by: 7))
    }

    package static func isLeap(_ year: Int) -> Bool {
        year.isMultiple(of: 4) && (!year.isMultiple(of: 100) || year.isMultiple(of: 400))
    }

    /// Returns the number of days in a month, from 28 to 31.
    package static func length(ofMonth month: Int, in year: Int) -> Int {
        switch month {
        case 2: Self.isLeap(year) ? 29 : 28
        case 4, 6, 9, 11: 30
        default: 31
        }
    }
}

/// A local date and time, as the number of seconds since 1970-01-01 00:00:00 local time.
///
/// Within one `TimeZonePeriod`, it equals the UTC instant plus the period's offset.
package struct LocalTime: Hashable, Comparable, Sendable {
    package static let secondsPerDay: Int64 = 86_400

    package var seconds: Int64

    package init(seconds: Int64) {
        self.seconds = seconds
    }

    package init(_ date: CivilDate, secondOfDay: Int = 0) {
        self.seconds = date.daysSinceEpoch * Self.secondsPerDay + Int64(secondOfDay)
    }

    package var date: CivilDate { CivilDate(daysSinceEpoch: self.daysSinceEpoch) }

    package var daysSinceEpoch: Int64 { self.seconds.floorQuotient(by: Self.secondsPerDay) }

    /// The number of seconds since local midnight, from 0 to 86,399.
    package var secondOfDay: Int { Int(self.seconds - self.daysSinceEpoch * Self.secondsPerDay) }

    package static func < (left: Self, right: Self) -> Bool { left.seconds < right.seconds }
}

extension BinaryInteger {
    /// Returns the quotient rounded toward negative infinity.
    package func floorQuotient(by divisor: Self) -> Self {
        let (quotient, remainder) = self.quotientAndRemainder(dividingBy: divisor)
        return remainder < 0 ? quotient - 1 : quotient
    }
}
