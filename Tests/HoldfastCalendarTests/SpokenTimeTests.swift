import HoldfastCalendar
import HoldfastCore
import Testing

@Suite("Times as people say them")
struct SpokenTimeTests {
    private static func instant(_ text: String) throws -> WallTime {
        try InstantText.read(text, zone: .utc, date: .start)
    }

    /// At 10:00 on 1 July 2026, two hours east of Greenwich.
    private static func clock() throws -> SpokenTime {
        SpokenTime(
            zone: ZoneRules(name: .utc, firstOffset: 7200, changes: [], rule: nil),
            now: try Self.instant("2026-07-01T08:00:00Z"))
    }

    @Test(
        "what is written is read again",
        arguments: [
            ("2026-06-30T22:00:00Z", "00:00 today"), ("2026-06-30T21:59:59Z", "23:59:59 yesterday"),
            ("2026-07-02T00:30:00Z", "02:30 tomorrow"), ("2026-06-09T00:30:00Z", "02:30 9 Jun"),
            ("2025-12-24T16:00:05Z", "18:00:05 24 Dec 2025"),
        ])
    func both(exact: String, spoken: String) throws {
        #expect(try Self.clock().write(Self.instant(exact)) == spoken)
        #expect(try Self.clock().read(spoken) == Self.instant(exact))
    }

    @Test(
        "a time without a day has come already, and a span is over",
        arguments: [
            ("2:30", "02:30 today"), ("10:01", "10:01 yesterday"),
            ("Yesterday 02:30", "02:30 yesterday"),
            ("yesterday", "00:00 yesterday"), ("8h", "02:00 today"), ("2d ago", "10:00 29 Jun"),
            ("2026-06-01 02:30", "02:30 1 Jun"), ("02:30 2026-06-01", "02:30 1 Jun"),
        ])
    func reading(text: String, meant: String) throws {
        let clock = try Self.clock()
        #expect(clock.read(text).map { clock.write($0) } == meant)
    }

    @Test(
        "what is no time isn't taken for one",
        arguments: [
            "", " ", ":", "25:00", "02:30 31 Jun", "soon", "02:30 03:30", "1 Jul 99999999999",
            "ago",
        ])
    func wrong(text: String) throws { #expect(try Self.clock().read(text) == nil) }

    @Test("in a sentence times are rewritten, and names stay")
    func sentence() throws {
        let time = "2026-07-01T00:30:00.000Z"
        #expect(
            try Self.clock().rewrite("'\(time)' and a-\(time) wait until \(time): why")
                == "'\(time)' and a-\(time) wait until 02:30 today: why")
    }
}
