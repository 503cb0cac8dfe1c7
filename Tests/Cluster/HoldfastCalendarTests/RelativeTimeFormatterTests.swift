import HoldfastCalendar
import HoldfastCore
import Testing

@Suite("Formatting and parsing relative times")
struct RelativeTimeFormatterTests {
    private static func instant(_ text: String) throws -> WallTime {
        try TimestampFormat.parse(text, zone: .utc, date: .start)
    }

    /// Returns a formatter whose current time is 10:00 on July 1, 2026, at UTC+2.
    private static func makeFormatter() throws -> RelativeTimeFormatter {
        RelativeTimeFormatter(
            zone: TimeZoneRules(name: .utc, firstOffsetSeconds: 7200, transitions: [], rule: nil),
            now: try Self.instant("2026-07-01T08:00:00Z"))
    }

    @Test(
        "A formatted time parses to the original instant",
        arguments: [
            ("2026-06-30T22:00:00Z", "00:00 today"), ("2026-06-30T21:59:59Z", "23:59:59 yesterday"),
            ("2026-07-02T00:30:00Z", "02:30 tomorrow"), ("2026-06-09T00:30:00Z", "02:30 9 Jun"),
            ("2025-12-24T16:00:05Z", "18:00:05 24 Dec 2025"),
        ])
    func roundTrip(exact: String, spoken: String) throws {
        #expect(try Self.makeFormatter().format(Self.instant(exact)) == spoken)
        #expect(try Self.makeFormatter().parse(spoken) == Self.instant(exact))
    }

    @Test(
        "A time without a date, or a duration, refers to the past",
        arguments: [
            ("2:30", "02:30 today"), ("10:01", "10:01 yesterday"),
            ("Yesterday 02:30", "02:30 yesterday"),
            ("yesterday", "00:00 yesterday"), ("8h", "02:00 today"), ("2d ago", "10:00 29 Jun"),
            ("2026-06-01 02:30", "02:30 1 Jun"), ("02:30 2026-06-01", "02:30 1 Jun"),
        ])
    func resolvesToPast(text: String, meant: String) throws {
        let formatter = try Self.makeFormatter()
        #expect(formatter.parse(text).map { formatter.format($0) } == meant)
    }

    @Test(
        "An invalid time is rejected",
        arguments: [
            "", " ", ":", "25:00", "02:30 31 Jun", "soon", "02:30 03:30", "1 Jul 99999999999",
            "ago",
        ])
    func invalidTimes(text: String) throws { #expect(try Self.makeFormatter().parse(text) == nil) }

    @Test("Timestamps in a message are reformatted, unless they are part of a name")
    func replacesTimestamps() throws {
        let time = "2026-07-01T00:30:00.000Z"
        #expect(
            try Self.makeFormatter().replacingTimestamps(
                in: "'\(time)' and a-\(time) wait until \(time): why")
                == "'\(time)' and a-\(time) wait until 02:30 today: why")
    }
}
