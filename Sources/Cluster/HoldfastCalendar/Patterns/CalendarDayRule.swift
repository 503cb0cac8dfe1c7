/// Selects the days that a calendar pattern matches, by day of the month and day of the week.
package struct CalendarDayRule: Hashable, Sendable {
    /// A rule that selects days by their position in the month.
    package enum DayOfMonth: Hashable, Sendable {
        case days(UInt8BitSet)
        /// The given number of days before the last day of the month (`L-n` in cron).
        case beforeLast(Int)
        /// The weekday (Monday to Friday) that is nearest to the given day, within the same month
        /// (`nW` in cron).
        ///
        /// Matches nothing in a month that does not have the given day.
        case workdayNearest(Int)
        /// The last weekday (Monday to Friday) of the month (`LW` in cron).
        case lastWorkday
        /// A range of days with a step, where both bounds count back from the last day of the month
        /// (`~` in systemd).
        case fromEndOfMonth(from: Int, to: Int, step: Int)
    }

    /// A rule that selects days by their day of the week, where 0 is Sunday.
    package enum DayOfWeek: Hashable, Sendable {
        case weekdays(UInt8BitSet)
        /// The nth occurrence of a weekday in the month, counted from 1 (`d#n` in cron).
        case nth(Int, weekday: Int)
        /// The last occurrence of a weekday in the month (`dL` in cron).
        case last(weekday: Int)
    }

    package enum Combination: Hashable, Sendable {
        case both
        case either
    }

    package var ofMonth: [DayOfMonth]
    package var ofWeek: [DayOfWeek]
    package var combination = Combination.both

    package func contains(_ date: CivilDate) -> Bool {
        self.matches(date.day, MonthLayout(month: date.month, year: date.year))
    }

    /// Returns the matching days of the given month, from 1 to 31.
    package func days(ofMonth month: Int, in year: Int) -> UInt8BitSet {
        let layout = MonthLayout(month: month, year: year)
        return UInt8BitSet((1...layout.length).filter { self.matches($0, layout) })
    }

    private func matches(_ day: Int, _ layout: MonthLayout) -> Bool {
        switch self.combination {
        case .both: self.matchesDayOfMonth(day, layout) && self.matchesDayOfWeek(day, layout)
        case .either: self.matchesDayOfMonth(day, layout) || self.matchesDayOfWeek(day, layout)
        }
    }

    private func matchesDayOfMonth(_ day: Int, _ layout: MonthLayout) -> Bool {
        self.ofMonth.contains { rule in
            switch rule {
            case .days(let wanted): return wanted.contains(day)
            case .beforeLast(let count): return day == layout.length - count
            case .workdayNearest(let wanted):
                return wanted <= layout.length && day == layout.workday(nearest: wanted)
            case .lastWorkday: return day == layout.workday(nearest: layout.length)
            case .fromEndOfMonth(let from, let to, let step):
                let start = layout.length - from
                return day >= start && day <= layout.length - to
                    && (day - start).isMultiple(of: step)
            }
        }
    }

    private func matchesDayOfWeek(_ day: Int, _ layout: MonthLayout) -> Bool {
        let weekday = layout.weekday(of: day)
        return self.ofWeek.contains { rule in
            switch rule {
            case .weekdays(let wanted): wanted.contains(weekday)
            case .nth(let count, let wanted): weekday == wanted && (day + 6) / 7 == count
            case .last(let wanted): weekday == wanted && day + 7 > layout.length
            }
        }
    }
}

/// The length and first weekday of one month.
private struct MonthLayout {
    let length: Int
    let firstWeekday: Int

    init(month: Int, year: Int) {
        self.length = CivilDate.length(ofMonth: month, in: year)
        self.firstWeekday = CivilDate(year: year, month: month, day: 1).weekday
    }

    func weekday(of day: Int) -> Int { (self.firstWeekday + day - 1) % 7 }

    /// Returns the weekday (Monday to Friday) that is nearest to `day`.
    ///
    /// Saturday moves to Friday and Sunday moves to Monday, unless that would leave the month.
    func workday(nearest day: Int) -> Int {
        switch self.weekday(of: day) {
        case 6: day == 1 ? 3 : day - 1
        case 0: day == self.length ? day - 2 : day + 1
        default: day
        }
    }
}
