import HoldfastCalendar
import HoldfastCore
import Testing

/// Checks how schedules behave at DST transitions.
///
/// Each row covers one night.
@Suite("Daylight saving time transitions")
struct DSTPolicyTests {
    static let gapNight = "2026-03-28T12:00:00Z"
    static let repeatNight = "2026-10-24T12:00:00Z"

    @Test(
        "A tick in a gap is shifted or skipped",
        arguments: [
            ("30 2 * * *", .shift, ["2026-03-29T03:00:00+02:00", "2026-03-30T02:30:00+02:00"]),
            ("30 2 * * *", .skip, ["2026-03-30T02:30:00+02:00", "2026-03-31T02:30:00+02:00"]),
            // All ticks in the gap merge into one, even if the end of the gap is itself a tick.
            ("*/15 2 * * *", .shift, ["2026-03-29T03:00:00+02:00", "2026-03-30T02:00:00+02:00"]),
            ("0 2,3 * * *", .shift, ["2026-03-29T03:00:00+02:00", "2026-03-30T02:00:00+02:00"]),
            ("59 1 * * *", .shift, ["2026-03-29T01:59:00+01:00", "2026-03-30T01:59:00+02:00"]),
            ("0 3 * * *", .skip, ["2026-03-29T03:00:00+02:00", "2026-03-30T03:00:00+02:00"]),
        ] as [(String, DSTPolicy.Gap, [String])])
    func ticksInGap(text: String, gap: DSTPolicy.Gap, ticks: [String]) throws {
        let schedule = try Fixture.schedule(
            cron: text, zone: "Europe/Berlin", timeChanges: DSTPolicy(gap: gap))
        #expect(try schedule.next(2, after: Self.gapNight) == ticks)
    }

    @Test(
        "A repeated time fires at its first occurrence, its last, or both",
        arguments: [
            ("30 2 * * *", .first, ["2026-10-25T02:30:00+02:00", "2026-10-26T02:30:00+01:00"]),
            ("30 2 * * *", .last, ["2026-10-25T02:30:00+01:00", "2026-10-26T02:30:00+01:00"]),
            ("30 2 * * *", .both, ["2026-10-25T02:30:00+02:00", "2026-10-25T02:30:00+01:00"]),
            // The first and last instants of the repeated hour, and the instant after it.
            ("0 2 * * *", .last, ["2026-10-25T02:00:00+01:00", "2026-10-26T02:00:00+01:00"]),
            ("59 59 2 * * *", .first, ["2026-10-25T02:59:59+02:00", "2026-10-26T02:59:59+01:00"]),
            ("0 3 * * *", .both, ["2026-10-25T03:00:00+01:00", "2026-10-26T03:00:00+01:00"]),
            // An explicit policy also applies to an expression with a wildcard hour.
            ("0 * 25 10 *", .first, ["2026-10-25T00:00:00+02:00", "2026-10-25T01:00:00+02:00"]),
        ] as [(String, DSTPolicy.Repeat, [String])])
    func ticksInRepeatedHour(
        text: String, repeated: DSTPolicy.Repeat, ticks: [String]
    ) throws {
        let schedule = try Fixture.schedule(
            cron: text, zone: "Europe/Berlin", timeChanges: DSTPolicy(repeated: repeated))
        #expect(try schedule.next(2, after: Self.repeatNight) == ticks)
    }

    @Test("By default, wildcard times follow elapsed time and fixed times fire once")
    func defaultPolicy() throws {
        func hours(_ text: String) throws -> [String] {
            try Fixture.schedule(cron: text, zone: "Europe/Berlin")
                .next(5, after: "2026-10-24T22:30:00Z").map { String($0.dropFirst(11)) }
        }
        #expect(
            try hours("0 * * * *") == [
                "01:00:00+02:00", "02:00:00+02:00", "02:00:00+01:00", "03:00:00+01:00",
                "04:00:00+01:00",
            ])
        #expect(
            try hours("0 0-23 * * *") == [
                "01:00:00+02:00", "02:00:00+02:00", "03:00:00+01:00", "04:00:00+01:00",
                "05:00:00+01:00",
            ])
        let every = Schedule(
            .interval(try IntervalScheduleRule(every: .seconds(3_600))),
            zone: try Fixture.zone("Europe/Berlin"))
        #expect(
            try every.next(3, after: "2026-10-24T23:30:00Z") == [
                "2026-10-25T02:00:00+02:00", "2026-10-25T02:00:00+01:00",
                "2026-10-25T03:00:00+01:00",
            ])
    }

    @Test("Gaps of half an hour and of a whole day are handled")
    func unusualGaps() throws {
        let island = try Fixture.schedule(cron: "15 2 * * *", zone: "Australia/Lord_Howe")
        #expect(
            try island.next(2, after: "2026-10-02T20:00:00Z") == [
                "2026-10-04T02:30:00+11:00", "2026-10-05T02:15:00+11:00",
            ])
        let samoa = try Fixture.schedule(cron: "0 12 * * *", zone: "Pacific/Apia")
        #expect(
            try samoa.next(3, after: "2011-12-29T00:00:00Z") == [
                "2011-12-29T12:00:00-10:00", "2011-12-31T00:00:00+14:00",
                "2011-12-31T12:00:00+14:00",
            ])
    }

    @Test("A schedule reports how a transition affects a tick")
    func reportsDSTEffect() throws {
        let nightly = try Fixture.schedule(
            cron: "30 2 * * *", zone: "Europe/Berlin",
            timeChanges: DSTPolicy(repeated: .both))
        func effect(_ text: String) throws -> Schedule.DSTEffect? {
            nightly.dstEffect(at: try instant(text))
        }
        let missing = LocalTime(
            CivilDate(year: 2026, month: 3, day: 29), secondOfDay: 2 * 3_600 + 1_800)
        #expect(try effect("2026-03-29T01:00:00Z") == .shifted(from: missing))
        #expect(try effect("2026-03-30T00:30:00Z") == nil)
        #expect(try effect("2026-10-25T00:30:00Z") == .firstOccurrence)
        #expect(try effect("2026-10-25T01:30:00Z") == .secondOccurrence)
        #expect(try effect("2026-10-25T02:30:00Z") == nil)
        let withTickAtGapEnd = try Fixture.schedule(cron: "0 2,3 * * *", zone: "Europe/Berlin")
        #expect(withTickAtGapEnd.dstEffect(at: try instant("2026-03-29T01:00:00Z")) == nil)
    }
}
