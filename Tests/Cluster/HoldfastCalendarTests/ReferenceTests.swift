import HoldfastCalendar
import HoldfastCore
import TestSupport
import Testing

/// Compares 17 years of ticks with the results of independent implementations.
@Suite("Ticks and time zone transitions match reference implementations")
struct ReferenceTests {
    @Test(
        "Cron and systemd expressions produce the same ticks as the references",
        arguments: [
            "Europe/Berlin", "America/New_York", "Australia/Lord_Howe", "Africa/Casablanca",
        ])
    func ticksMatchReference(zone: String) throws {
        let rules = try Fixture.zone(zone)
        let rows = try Fixture.rows("ticks.txt").filter { $0[1] == zone }
        #expect(rows.count == 99)
        // The gate checks every row. A sample is enough for the regular test run.
        for index in stride(from: 0, to: rows.count, by: ReleaseGate.isRunning ? 1 : 17) {
            let row = rows[index]
            let schedule = Schedule(
                .pattern(try Self.pattern(row[0], row[2])), zone: rules,
                dstPolicy: DSTPolicy(
                    gap: DSTPolicy.Gap(rawValue: row[3]),
                    repeated: DSTPolicy.Repeat(rawValue: row[4])))
            let ticks = try Self.ticks(of: schedule)
            #expect(ticks.forward.count == Int(row[6]), "\(row.prefix(6))")
            #expect(ticks.hashes == row[7], "\(row.prefix(6))")
            #expect(ticks.forward == ticks.back, "\(row.prefix(6))")
        }
    }

    @Test("Time zone transitions match Python's zoneinfo through 2099")
    func transitionsMatchReference() throws {
        let rows = try Fixture.rows("changes.txt")
        #expect(rows.count == 10)
        for row in rows {
            let rules = try Fixture.zone(row[0])
            var period = rules.period(at: 0)
            var found: [Int64] = [0, Int64(period.offsetSeconds)]
            while period.end < 4_102_444_800 {
                period = rules.period(at: period.end)
                found += [period.start, Int64(period.offsetSeconds)]
            }
            #expect(found.count / 2 == Int(row[1]), "\(row)")
            #expect(String(Fixture.fnv1a(found), radix: 16) == row[2].drop { $0 == "0" }, "\(row)")
            #expect(found.suffix(2).map(String.init).joined(separator: " ") == row[3])
        }
    }

    private static func pattern(_ kind: String, _ text: String) throws -> CalendarPattern {
        kind == "cron" ? try Fixture.cron(text).pattern : try CalendarSpecParser.parse(text).pattern
    }

    /// Returns all ticks in the table's years, found by searching forward and backward, and a hash
    /// for each year.
    private static func ticks(
        of schedule: Schedule
    ) throws -> (forward: [Int64], back: [Int64], hashes: String) {
        let years = try (2024...2041).map { try instant("\($0)-01-01T00:00:00Z") }
        var forward: [Int64] = []
        var cursor = WallTime(milliseconds: years[0].milliseconds - 1)
        while let tick = schedule.next(after: cursor), tick < years[17] {
            forward.append(tick.milliseconds)
            cursor = tick
        }
        var back: [Int64] = []
        cursor = years[17]
        while let tick = schedule.previous(before: cursor), tick >= years[0] {
            back.append(tick.milliseconds)
            cursor = tick
        }
        var rest = forward[...]
        let hashes = years.dropFirst().map { end in
            let ticks = rest.prefix { $0 < end.milliseconds }
            rest = rest.dropFirst(ticks.count)
            let hash = (1 << 24) + Fixture.fnv1a(ticks.map { $0 / 1_000 }) >> 40
            return String(String(hash, radix: 16).dropFirst())
        }
        return (forward, back.reversed(), hashes.joined(separator: ","))
    }
}
