import HoldfastCalendar
import HoldfastCore
import Testing

@Suite("Parsing instants and daily windows")
struct TimestampFormatTests {
    @Test(
        "RFC 3339 timestamps and local times are parsed",
        arguments: [
            ("2026-07-01T12:00:00Z", "2026-07-01T12:00:00Z"),
            ("2026-07-01t12:00:00z", "2026-07-01T12:00:00Z"),
            ("2026-07-01T12:00:00.5+02:00", "2026-07-01T10:00:00.500Z"),
            ("2026-07-01 12:00:00.042-03:30", "2026-07-01T15:30:00.042Z"),
            ("2026-07-01 12:00", "2026-07-01T10:00:00Z"),
            ("2026-12-01T12:00:00", "2026-12-01T11:00:00Z"),
            ("2026-07-01", "2026-06-30T22:00:00Z"),
            ("2024-02-29T00:00:00Z", "2024-02-29T00:00:00Z"),
            // A nonexistent time maps to the end of the gap. A repeated time maps to its first
            // occurrence.
            ("2026-03-29 02:30", "2026-03-29T01:00:00Z"),
            ("2026-10-25 02:30", "2026-10-25T00:30:00Z"),
            ("1970-01-01T00:00:00+01:00", "1969-12-31T23:00:00Z"),
        ])
    func parsesInstants(text: String, expected: String) throws {
        let zone = try Fixture.zone("Europe/Berlin")
        let instant = try TimestampFormat.parse(text, zone: zone, date: .start)
        #expect(TimestampFormat.format(instant, zone: .utc) == expected)
        let local = TimestampFormat.format(instant, zone: zone)
        #expect(try TimestampFormat.parse(local, zone: .utc, date: .start) == instant)
    }

    @Test("A date used as an end is its last millisecond, even on a 25-hour day")
    func dateAsEnd() throws {
        let zone = try Fixture.zone("Europe/Berlin")
        let end = try TimestampFormat.parse("2026-10-25", zone: zone, date: .end)
        #expect(TimestampFormat.format(end, zone: zone) == "2026-10-25T23:59:59.999+01:00")
    }

    @Test(
        "An invalid instant is rejected with the offset of the error",
        arguments: [
            ("", 0), ("now", 0), ("2026", 0), ("26-07-01", 0), ("2026-7-01", 5),
            ("2026-02-29", 8), ("2026-13-01", 5), ("2026-00-01", 5), ("2026-01-32", 8),
            ("1969-01-01", 0), ("2200-01-01", 0), ("2026-07-01T24:00:00Z", 11),
            ("2026-07-01T12:60:00Z", 14), ("2026-07-01T12:00:60Z", 17),
            ("2026-07-01T12:00:00.1234Z", 20), ("2026-07-01T12:00:00+2:00", 20),
            ("2026-07-01T12:00:00Zulu", 20), ("2026-07-01X12:00:00Z", 10), ("2026-07-01T", 11),
            ("2026-07-01T12:00:00.Z", 20),
        ])
    func invalidInstants(text: String, offset: Int) throws {
        let syntaxError = #expect(throws: ScheduleSyntaxError.self) {
            try TimestampFormat.parse(text, zone: .utc, date: .start)
        }
        #expect(syntaxError?.offset == offset)
    }

    @Test(
        "A daily window is parsed and round-trips through its text",
        arguments: [
            ("09:00..17:30", 32_400, 63_000), ("22:00..06:00:30", 79_200, 21_630),
            ("0:00..24:00", 0, 86_399), ("12:00..12:00", 43_200, 43_200),
            ("23:59:59..06:00", 86_399, 21_600), ("23:59:59..24:00", 86_399, 86_399),
        ])
    func windowRoundTrip(text: String, start: Int, end: Int) throws {
        let window = DailyWindow(startSecond: start, endSecond: end)
        #expect(try DailyWindow(text) == window)
        #expect(try DailyWindow(window.text) == window)
    }

    @Test("A window that ends at 24:00 excludes midnight")
    func endOfDay() throws {
        let schedule = Schedule(
            .pattern(try Fixture.cron("0 */6 * * *").pattern), zone: .utc,
            between: try DailyWindow("18:00..24:00"))
        #expect(
            try schedule.next(2, after: "2026-07-01T12:00:00Z") == [
                "2026-07-01T18:00:00Z", "2026-07-02T18:00:00Z",
            ])
        #expect(DailyWindow(startSecond: 64_800, endSecond: 86_399).text == "18:00..24:00")
    }

    @Test(
        "An invalid daily window is rejected, with a suggestion where possible",
        arguments: [
            ("", nil), ("9..17", "9:00..17:00"), ("8-24", "8:00..24:00"), ("8-25", nil),
            ("09:00", nil), ("09:00-17:00", "09:00..17:00"), ("09:00–17:00", "09:00..17:00"),
            ("24:00..09:00", "00:00..09:00"), ("9:5..10:00", nil), ("009:00..10:00", nil),
            ("09:00:0..10:00", nil), ("09:60..10:00", nil), ("09:00..25:00", nil),
            ("09:00..24:01", nil), ("09:00..17:00 x", nil), ("09:00:..10:00", nil),
        ] as [(String, String?)])
    func invalidWindows(text: String, suggestion: String?) {
        let syntaxError = #expect(throws: ScheduleSyntaxError.self) { try DailyWindow(text) }
        #expect(syntaxError?.suggestion == suggestion)
    }
}
