import HoldfastCalendar
import HoldfastCore
import HoldfastRecords
import Testing

@testable import HoldfastSpec

@Suite("Lists of schedule expressions, and the next ticks")
struct ScheduleListTests {
    private func parse(_ schedule: String) throws(InvalidConfigFileError) -> JobsFile {
        try JobsFile.parse(
            text: "version: 1\njobs:\n  a: {command: [a], schedule: {\(schedule)}}\n", file: "f")
    }

    @Test(
        "The count of a list's ticks equals their enumeration, across both clock changes",
        arguments: [
            "cron: ['30 2 * * *', '*/30 * * * *', '0 3 * * Sun']",
            "cron: ['30 2 * * *', '15 2 * * 0', '10,20 0 3 * * *'], dst: {repeat: last}",
            "calendar: ['02:30', 'Sun *:00/20:10', 'Sat..Sun 23:00'], between: '22:59..02:40'",
        ], [1_774_656_000_000, 1_792_800_000_000] as [Int64])
    func counting(schedule: String, start: Int64) throws {
        let job = try self.parse(schedule + ", timezone: Europe/Berlin").jobs[0]
        let zone = try TimeZoneDatabase.system.load("Europe/Berlin")
        let ticks = try TickCalendar(try #require(job.spec.schedule), key: job.key, zone: zone)
            .schedule
        let start = WallTime(milliseconds: start)
        let all = sequence(first: start, next: ticks.next).dropFirst().prefix {
            $0.milliseconds < start.milliseconds + 3 * 86_400_000
        }
        var previous: WallTime?
        for (index, tick) in all.enumerated() {
            #expect(ticks.count(after: start, through: tick) == Int64(index + 1))
            #expect(previous == nil || ticks.previous(before: tick) == previous)
            previous = tick
        }
        #expect(previous != nil)
        let text = JobsFile.serialize([(job.key, job.spec)])
        #expect(try JobsFile.parse(text: text, file: "f").jobs[0].spec == job.spec)
    }

    @Test(arguments: [
        "cron: []", "cron: ['0 2 * * *', '61 * * * *']", "calendar: ['02:00 Asia/Tokyo', '03:00']",
    ])
    func invalidList(schedule: String) {
        #expect(throws: InvalidConfigFileError.self) { try self.parse(schedule) }
    }

    @Test("An expression that never fires is refused, even if the others in its list do")
    func idleExpression() throws {
        let file = try self.parse("cron: ['0 2 * * *', '0 9 * * *'], between: '01:00..03:00'")
        #expect(file.hazards().map(\.hazard.problem) == ["expression 2 of the list never fires"])
    }

    @Test("Only a plain crontab line or an interval gets no note")
    func notes() throws {
        func notes(_ schedule: String) throws -> [String] {
            try self.parse(schedule).nextTickNotes(after: WallTime(milliseconds: 0), limit: 9).notes
                .map(\.message)
        }
        #expect(
            try notes("cron: '0 2 * * * *'") == [
                "'a' runs next on Thu 1970-01-01 00:02:00, Thu 1970-01-01 01:02:00, Thu 1970-01-01 02:02:00 (UTC)"
            ])
        for plain in ["cron: '*/5 2 * Jul Mon-Wed'", "cron: '@daily'", "every: 1h"] {
            #expect(try notes(plain).isEmpty)
        }
        for other in [
            "cron: 'H 2 * * *'", "cron: '0 2 L * *'", "cron: '0 2 ? * 5#2'", "calendar: daily",
        ] {
            #expect(try notes(other).count == 1)
        }
    }
}
