/// The days of a month on which a pattern fits.
package struct DayRule: Hashable, Sendable {
    /// A way to say days by their place in the month.
    package enum OfMonth: Hashable, Sendable {
        case days(ByteSet)
        /// Cron's `L-n`: so many days before the last one.
        case beforeLast(Int)
        /// Cron's `nW`: the day from Monday to Friday that is nearest to this one, in the same
        /// month; none where the month has no such day.
        case workdayNearest(Int)
        /// Cron's `LW`.
        case lastWorkday
        /// systemd's `~`: from one day before the last to another, in steps.
        case counted(from: Int, to: Int, step: Int)
    }

    /// A way to say days by their place in the week; 0 is Sunday.
    package enum OfWeek: Hashable, Sendable {
        case weekdays(ByteSet)
        /// Cron's `d#n`; 1 is the first of the month.
        case nth(Int, weekday: Int)
        /// Cron's `dL`.
        case last(weekday: Int)
    }

    package enum Combination: Hashable, Sendable {
        case both
        case either
    }

    package var ofMonth: [OfMonth]
    package var ofWeek: [OfWeek]
    package var combination: Combination

    package init(
        ofMonth: [OfMonth], ofWeek: [OfWeek], combination: Combination = .both
    ) {
        self.ofMonth = ofMonth
        self.ofWeek = ofWeek
        self.combination = combination
    }

    package func contains(_ date: CivilDate) -> Bool {
        self.fits(date.day, MonthFrame(month: date.month, year: date.year))
    }

    /// The days of one month, 1 to 31.
    package func days(ofMonth month: Int, in year: Int) -> ByteSet {
        let frame = MonthFrame(month: month, year: year)
        return ByteSet((1...frame.length).filter { self.fits($0, frame) })
    }

    private func fits(_ day: Int, _ frame: MonthFrame) -> Bool {
        switch self.combination {
        case .both: self.fitsMonth(day, frame) && self.fitsWeek(day, frame)
        case .either: self.fitsMonth(day, frame) || self.fitsWeek(day, frame)
        }
    }

    private func fitsMonth(_ day: Int, _ frame: MonthFrame) -> Bool {
        self.ofMonth.contains { way in
            switch way {
            case .days(let wanted): return wanted.contains(day)
            case .beforeLast(let count): return day == frame.length - count
            case .workdayNearest(let wanted):
                return wanted <= frame.length && day == frame.workday(nearest: wanted)
            case .lastWorkday: return day == frame.workday(nearest: frame.length)
            case .counted(let from, let to, let step):
                let start = frame.length - from
                return day >= start && day <= frame.length - to
                    && (day - start).isMultiple(of: step)
            }
        }
    }

    private func fitsWeek(_ day: Int, _ frame: MonthFrame) -> Bool {
        let weekday = frame.weekday(of: day)
        return self.ofWeek.contains { way in
            switch way {
            case .weekdays(let wanted): wanted.contains(weekday)
            case .nth(let count, let wanted): weekday == wanted && (day + 6) / 7 == count
            case .last(let wanted): weekday == wanted && day + 7 > frame.length
            }
        }
    }
}

/// Where the days of one month lie in the week.
private struct MonthFrame {
    let length: Int
    let firstWeekday: Int

    init(month: Int, year: Int) {
        self.length = CivilDate.length(ofMonth: month, in: year)
        self.firstWeekday = CivilDate(year: year, month: month, day: 1).weekday
    }

    func weekday(of day: Int) -> Int { (self.firstWeekday + day - 1) % 7 }

    /// Saturday gives way to Friday and Sunday to Monday, unless that is another month.
    func workday(nearest day: Int) -> Int {
        switch self.weekday(of: day) {
        case 6: day == 1 ? 3 : day - 1
        case 0: day == self.length ? day - 2 : day + 1
        default: day
        }
    }
}
