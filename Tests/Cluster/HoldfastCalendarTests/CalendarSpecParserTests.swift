import HoldfastCalendar
import HoldfastCore
import Testing

@Suite("Parsing systemd calendar expressions")
struct CalendarSpecParserTests {
    @Test(
        "A syntax error reports its offset and a suggestion",
        arguments: [
            ("", 0, "empty", nil),
            ("wekly", 0, "'wekly' is not a valid day of the week", "weekly"),
            ("Mo 9:00", 0, "'Mo' is not a valid day of the week", "Mon"),
            (
                "Fri..Mon 9:00", 0,
                "the range ends before it begins; the week begins on Monday",
                "Fri..Sun,Mon"
            ),
            ("Mon,", 4, "expected a day of the week", nil),
            ("Mon...Fri", 5, "expected a day of the week", nil),
            ("9", 0, "'9' is neither a date (*-*-01) nor a time (09:00)", "9:00"),
            ("9pm", 0, "'9pm' is neither a date (*-*-01) nor a time (09:00)", "21:00"),
            (
                "0 3 * * Mon", 0, "this is cron syntax, which belongs in the 'cron' field",
                "cron: \"0 3 * * Mon\""
            ),
            ("*", 0, "'*' is neither a date (*-*-01) nor a time (09:00)", nil),
            ("24:00", 0, "there is no hour 24 (0 to 23)", nil),
            ("9:60", 2, "there is no minute 60 (0 to 59)", nil),
            ("*:*/15", 3, "a step requires a start value", "0/15"),
            ("*-*-*/2", 5, "a step requires a start value", "1/2"),
            ("*:*:0.5", 5, "fractional seconds are not supported", nil),
            ("*:0..10..20", 7, "unexpected '..20'", nil),
            ("*:30..10", 2, "the range ends before it begins", "30..59,0..10"),
            ("*:50..10/3", 2, "the range ends before it begins", "50..59/3,2..10/3"),
            ("23..5:00", 0, "the range ends before it begins", "23,0..5"),
            ("*-*~03..01", 4, "the range ends before it begins", "1..3"),
            ("*:0/0", 4, "expected a step of at least 1 after '/'", nil),
            ("26-01-01", 0, "there is no year 26 (1970 to 2199)", "2026"),
            ("2026-13-01", 5, "there is no month 13 (1 to 12)", nil),
            ("2026-01-32", 8, "there is no day of the month 32 (1 to 31)", nil),
            ("*-*~0", 4, "there is no day of the month 0 (1 to 31)", nil),
            ("*-*-1-1", 5, "unexpected '-1'", nil),
            ("*~*~1", 1, "expected '-' and a month after the year", nil),
            (
                "9:00 *-*-01", 5,
                "unexpected '*-*-01': the order is days of the week, date, time and "
                    + "time zone, each at most once", nil
            ),
            ("Mon Fri", 4, "separate days of the week with commas, without spaces", nil),
            (
                "Mon..Wed Fri 9:00", 9, "separate days of the week with commas, without spaces",
                nil
            ),
            (
                "9:00 Mon..Fri", 5,
                "unexpected 'Mon..Fri': the order is days of the week, date, time and "
                    + "time zone, each at most once", nil
            ),
            ("@1700000000", 0, "a timestamp is not a schedule", nil),
            ("@daily", 0, "a timestamp is not a schedule", "daily"),
            (
                "9:00 local", 5,
                "'local' is host-dependent; use a time zone name such as Europe/Berlin", nil
            ),
            (
                "9:00 posix/Europe/Berlin", 5,
                "'posix/Europe/Berlin' is a time zone variant; remove the prefix",
                "Europe/Berlin"
            ),
        ] as [(String, Int, String, String?)])
    func syntaxErrors(text: String, offset: Int, reason: String, suggestion: String?) {
        let syntaxError = ScheduleSyntaxError(
            offset: offset, reason: reason, suggestion: suggestion)
        #expect(throws: syntaxError) { try CalendarSpecParser.parse(text) }
    }

    @Test(
        "Equivalent expressions produce the same pattern",
        arguments: [
            ("Mon..Fri 9:00", "Mon,Tue,Wed,Thu,Fri *-*-* 09:00:00"),
            ("Mon-Fri 9:00", "monday..friday 09:00"), ("Sat", "Sat *-*-* 00:00"),
            ("*-02-29", "02-29"), ("daily", "*-*-* 00:00:00"), ("Weekly", "Mon 0:00"),
            ("*:0/15", "*:00,15,30,45:00"), ("*-*~2..3", "*-*~02..03 0:00"),
        ])
    func equivalentExpressions(left: String, right: String) throws {
        let left = try CalendarSpecParser.parse(left).pattern
        let right = try CalendarSpecParser.parse(right).pattern
        let start = LocalTime(CivilDate(year: 2026, month: 1, day: 1))
        let end = LocalTime(CivilDate(year: 2026, month: 3, day: 1))
        #expect(
            left.next(atOrAfter: start, before: end) == right.next(atOrAfter: start, before: end))
        #expect(
            (left.hours, left.minutes, left.seconds, left.months)
                == (right.hours, right.minutes, right.seconds, right.months))
    }

    @Test(
        "A trailing time zone name is parsed",
        arguments: [
            ("9:00 Europe/Berlin", "Europe/Berlin"), ("weekly utc", "UTC"),
            ("Mon *-*-* 9:00 Etc/GMT-14", "Etc/GMT-14"), ("Mon 9:00", nil), ("Mon", nil),
        ] as [(String, String?)])
    func trailingTimeZone(text: String, zone: String?) throws {
        #expect(try CalendarSpecParser.parse(text).zone?.text == zone)
    }

    @Test("Uneven steps produce the same lint as in cron expressions")
    func unevenStepLints() throws {
        let kinds = try CalendarSpecParser.parse("*-*-1/2 0/5:0/7").lints.map {
            ($0.kind, $0.offset)
        }
        #expect(kinds.map(\.0) == [.unevenStep, .unevenStep, .unevenStep])
        #expect(kinds.map(\.1) == [6, 10, 14])
        #expect(try CalendarSpecParser.parse("*:0/15").lints.isEmpty)
        #expect(
            try CalendarSpecParser.parse("1/7:00").lints.map(\.reason) == [
                "a step of 7 does not divide 24, so the last and the first hour are only 3 apart"
            ])
    }
}
