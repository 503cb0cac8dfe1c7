import Foundation
import HoldfastAPI
import HoldfastCore
import HoldfastJSON
import HoldfastRecords
import HoldfastSpec
import Testing

/// Checks the parsing, validation and serialization of `schedule:` blocks.
@Suite("Schedules in jobs files")
struct ScheduleParserTests {
    private static func file(_ schedule: String, more: String = "") -> String {
        "version: 1\njobs:\n  a:\n    command: [/bin/true]\n\(more)    schedule: \(schedule)\n"
    }

    private static func schedule(_ text: String) throws -> JobSchedule {
        let file = try JobsFile.parse(text: Self.file(text), file: "f")
        return try #require(file.jobs[0].spec.schedule)
    }

    private static func scheduleErrors(_ schedule: String, more: String = "") -> [String] {
        do {
            _ = try JobsFile.parse(text: Self.file(schedule, more: more), file: "f")
            return []
        } catch {
            return error.errors.map(\.description)
        }
    }

    @Test("Every field of a schedule is parsed")
    func allFields() throws {
        let schedule = try Self.schedule(
            """
            {cron: "30 10 * * *", timezone: Europe/Berlin, dst: {gap: skip, repeat: last}, jitter: 30s,
                     between: "09:00..17:30", until: 2090-01-01, missed: {run: all, within: 6h, max: 3},
                     overlap: {queue: 2, max_age: 1h}, on_lost: {retry: 2},
                     retries: {count: 3, delay: 1s, max_delay: 1m}, timeout: 2h, history_limit: 50, late_after: 5m}
            """)
        var expected = JobSchedule(.cron(["30 10 * * *"]), zone: "Europe/Berlin")
        expected.gap = .skip
        expected.repeated = .last
        expected.jitter = .seconds(30)
        expected.dailyWindow = .init(startSecond: 9 * 3600, endSecond: 17 * 3600 + 1800)
        // The last millisecond of the day in Berlin.
        expected.until = WallTime(milliseconds: 3_786_994_799_999)
        expected.missed = MissedTickPolicy(run: .all, within: .seconds(6 * 3600), maximumCount: 3)
        expected.overlap = .queue(count: 2, maximumAge: .seconds(3600))
        expected.onLost = .retry(2)
        expected.retries = RetryPolicy(
            count: 3, delay: .seconds(1), maximumDelay: .seconds(60))
        expected.timeout = .seconds(7200)
        expected.historyLimit = 50
        expected.lateThreshold = .seconds(300)
        #expect(schedule == expected)
    }

    @Test("A shorthand keyword selects the common form of a policy")
    func shorthands() throws {
        let schedule = try Self.schedule(
            "{every: 5m, missed: once, overlap: queue, on_lost: retry, retries: 2}")
        #expect(schedule.rule == .every(.seconds(300), anchor: WallTime(milliseconds: 0)))
        #expect(schedule.zone == "UTC")
        #expect(schedule.missed.run == .once)
        #expect(schedule.overlap == .queue(count: 1, maximumAge: nil))
        #expect(schedule.onLost == .retry(1))
        #expect(schedule.retries.count == 2)
    }

    @Test("Defaults for 'restart' and 'start' do not apply to scheduled jobs")
    func ignoresServiceDefaults() throws {
        let text =
            "version: 1\ndefaults: {restart: {delay: 5s}, start: on-demand}\n"
            + "jobs:\n  a:\n    command: [/bin/true]\n    schedule: {cron: \"@daily\"}\n"
        let spec = try JobsFile.parse(text: text, file: "f").jobs[0].spec
        #expect(spec.restart == RestartPolicy())
        #expect(spec.start == .automatic)
    }

    @Test(
        "Each error is reported with its position and a suggestion",
        arguments: [
            ("{cron: \"61 * * * *\"}", "f:5:23: 'cron' is '61 * * * *': there is no minute 61"),
            ("{cron: \"0 0 30 2 *\"}", "f:5:22: the schedule never fires"),
            (
                "{cron: \"@daily\", timezone: Europe/Berln}",
                "f:5:42: 'timezone' is 'Europe/Berln', which is not a time zone in "
                    + "this host's tz database (did you mean 'Europe/Berlin'?)"
            ),
            (
                "{cron: \"@daily\", timezone: ../../etc/passwd}",
                "f:5:42: 'timezone' is '../../etc/passwd', which is not a time zone name"
            ),
            ("{cron: \"@daily\", timezone: berlin}", "did you mean 'Europe/Berlin'?"),
            ("{cron: \"@daily\", timezone: new york}", "did you mean 'America/New_York'?"),
            ("{cron: \"@daily\", timezone: PST}", "did you mean 'America/Los_Angeles'?"),
            ("{cron: \"@daily\", timezone: UTC+2}", "did you mean 'Etc/GMT-2'?"),
            ("{cron: \"@daily\", timezone: \"-05:00\"}", "did you mean 'Etc/GMT+5'?"),
            (
                "{cron: \"@daily\", timezone: utc}",
                "which is not the standard spelling (did you mean 'UTC'?)"
            ),
            (
                "{calendar: \"daily Europe/Berln \"}",
                "f:5:33: 'calendar' is 'Europe/Berln', which is not a time zone in "
                    + "this host's tz database"
            ),
            ("{cron: \"@daily\", overlap: allow}", "never runs twice at once"),
            (
                "{cron: \"@daily\", calendar: daily}",
                "one of 'cron', 'calendar', 'every' and 'after'"
            ),
            ("{timezone: UTC}", "the schedule requires 'cron'"),
            ("{every: 10ms}", "not between 1s and"),
            ("{every: 5m, dst: {gap: skip}}", "'dst' cannot be combined with 'every'"),
            ("{cron: \"@daily\", anchor: 2026-01-01}", "requires 'every'"),
            ("{cron: \"@daily\", until: 2026-02-30}", "this month has only 28 days"),
            (
                "{cron: \"@daily\", between: 9..17}",
                "f:5:41: 'between' is '9..17', which is not a time range such as "
                    + "09:00..17:30 (did you mean '9:00..17:00'?)"
            ),
            (
                "{cron: \"@daily\", between: \"24:00..09:00\"}",
                "which is not a valid time range: 24:00 is allowed only as the end "
                    + "(did you mean '00:00..09:00'?)"
            ),
            ("{cron: \"@daily\", missed: {run: none, within: 1h}}", "did you mean 'run: once'?"),
            ("{cron: \"@daily\", missed: {run: once, max: 3}}", "requires 'run: all'"),
            ("{cron: \"@daily\", missed: all, overlap: replace}", "did you mean 'overlap: queue'?"),
            ("{cron: \"@daily\", retries: {delay: 1s}}", "requires 'count'"),
            ("{cron: \"@daily\", history_limit: 5000}", "a whole number from 1 to 1000"),
            ("{cron: \"@daily\", tz: UTC}", "did you mean 'timezone'?"),
            ("{cron: \"@daily\", on_lost: holt}", "did you mean 'hold'?"),
            (
                "{calendar: \"daily UTC\", timezone: UTC}",
                "f:5:33: the time zone is set in both 'calendar' (UTC) and 'timezone'; "
                    + "remove one of them"
            ),
            ("{cron: \"@daily\", missed: {within: 1h}}", "requires 'run'"),
            ("{cron: \"@daily\", on_lost: [hold]}", "on_lost must be a mapping, not a list"),
            ("{every: 5m, dst: skip}", "'dst' cannot be combined with 'every'"),
            ("{every: 5 minutes}", "(did you mean '5m'?)"),
            ("{every: -5m}", "f:5:23: 'every' is '-5m', which is negative (did you mean '5m'?)"),
            (
                "{cron: */5 * * * *}",
                "f:5:22: invalid YAML: a string that begins with '*' must be quoted"
            ),
            (
                "{cron: @daily}",
                "f:5:22: invalid YAML: a string that begins with '@' must be quoted"
            ),
            ("[\"@daily\"]", "'schedule' must be a cron expression or a mapping"),
            ("5m", "did you mean 'schedule: {every: 5m}'?"),
            ("0 0 31 4,6 *", "the schedule never fires"),
            ("{cron: \"0 0 31 4,6 *\"}", "f:5:22: the schedule never fires"),
            ("{calendar: \"2026-02-30\"}", "f:5:26: the schedule never fires: no time"),
            ("{cron: \"* * * *\"}", "day of the week), but found 4"),
            ("{cron: \"CRON_TZ=UTC * * * * *\"}", "did you mean 'timezone: UTC'?"),
            ("{cron: \"* * * * Mob\"}", "did you mean"),
            ("{cron: \"0 12 * * *\", between: \"13:00..14:00\"}", "matches within 'between'"),
            (
                "{cron: \"@daily\", retries: {count: 1, delay: 1h, max_delay: 1m}}",
                "which is less than 'delay', 1h"
            ),
            ("{cron: \"@daily\", overlap: {queue: 0}}", "a whole number from 1 to 100"),
            ("{cron: \"@daily\", on_lost: {retry: 0}}", "a whole number from 1 to"),
            ("{cron: \"@daily\", late_after: 10ms}", "not between 1s and"),
            ("{cron: \"@daily\", dst: {gap: jump}}", "'gap' is"),
        ])
    func invalidSchedules(schedule: String, expected: String) {
        let problems = Self.scheduleErrors(schedule)
        #expect(problems.count == 1, "\(problems)")
        #expect(problems.first?.contains(expected) == true, "\(problems)")
    }

    /// Uses a template whose `H` resolves to April 31 for about half of the keys.
    @Test("'H' is validated for each instance's key, and the error names the key")
    func hashedValuesPerKey() throws {
        let keys = (1...20).map { "w@\($0)" }
        let text =
            "version: 1\njobs:\n  w@:\n    command: [/bin/true]\n"
            + "    schedule: {cron: \"0 0 H(30-31) 4 *\"}\n"
            + keys.map { "  \($0):\n" }.joined()
        let never = keys.filter { StableHash.of($0, "slot", "day of the month") % 2 == 1 }
        #expect((1..<20).contains(never.count))
        let problems = #expect(throws: InvalidConfigFileError.self) {
            try JobsFile.parse(text: text, file: "f")
        }?.errors.map(\.description)
        #expect(
            problems
                == never.map {
                    "f:5:22: with the values that 'H' has for '\($0)', the schedule "
                        + "never fires: no time before the year 2200 matches"
                }.sorted())
        for key in keys {
            let text =
                "{\"command\": [\"/bin/true\"], \"schedule\": {\"cron\": \"0 0 H(30-31) 4 *\"}}"
            let document = try JSON.decode(JobDocument.self, from: text.utf8)
            let isRefused = (try? document.spec(of: Key(key))) == nil
            #expect(isRefused == never.contains(key), "\(key)")
        }
    }

    @Test("A warning about a template's schedule is reported once, unless it depends on 'H'")
    func templateWarnings() throws {
        let text =
            "version: 1\njobs:\n  w@:\n    command: [/bin/true]\n"
            + "    schedule: {cron: \"*/7 H/6 * * *\"}\n  w@1:\n  w@2:\n"
        let notes = try JobsFile.parse(text: text, file: "f").warnings.map(\.description)
        #expect(notes.count == 2)
        #expect(
            notes[0].hasPrefix("f:5:25: 'cron': with the values that 'H' has for 'w@1', a step"))
        let shared = try JobsFile.parse(
            text: text.replacingOccurrences(of: "H/6", with: "*"), file: "f"
        ).warnings
        #expect(shared.count == 1)
    }

    @Test("A scheduled job cannot have 'restart' or 'start: on-demand'")
    func rejectsServiceFields() {
        let restart = Self.scheduleErrors("{cron: \"@daily\"}", more: "    restart: always\n")
        #expect(restart.count == 1 && restart[0].contains("'retries' under 'schedule'"))
        let start = Self.scheduleErrors("{cron: \"@daily\"}", more: "    start: on-demand\n")
        #expect(start.count == 1 && start[0].contains("cannot have 'start: on-demand'"))
    }

    @Test(
        "A valid but suspicious schedule produces a warning",
        arguments: [
            ("{cron: \"*/7 * * * *\"}", "a step of 7 does not divide 60"),
            ("{cron: \"30 2 * * *\", timezone: Europe/Berlin}", "does not exist in Europe/Berlin"),
            ("{cron: \"0 16 */2 * sat\"}", "match both day fields"),
            (
                "{every: 14d, anchor: '2026-01-05 09:00', timezone: Europe/Berlin}",
                "its time of day shifts"
            ),
            ("{cron: \"@daily\", until: 2020-01-01}", "never fires again"),
            ("{cron: \"0 4 1 * Mon\"}", "f:5:27: 'cron': both the day of the month and"),
            ("{cron: \"0 */7 * * *\"}", "a step of 7 does not divide 24"),
            (
                "{cron: \"30 2 * * *\", timezone: Europe/Berlin, dst: {gap: skip}}",
                "occurs twice in Europe/Berlin"
            ),
        ])
    func warnings(schedule: String, expected: String) throws {
        let file = try JobsFile.parse(text: Self.file(schedule), file: "f")
        #expect(file.warnings.contains { $0.description.contains(expected) }, "\(file.warnings)")
    }

    @Test(
        "Conflicting policies produce a warning with both positions and the actual behavior",
        arguments: [
            (
                "{every: 5m, missed: {run: once, within: 6h}, overlap: {queue: 3, max_age: 10m}}",
                "f:5:89: 'max_age' is 10m, less than the 'within' of 'missed', which "
                    + "is 6h (line 5, column 55): a missed tick normally runs until it is 6h "
                    + "old, but a queued one is skipped once it is older than 10m (did you "
                    + "mean 'max_age: 6h'?)"
            ),
            (
                "{every: 5m, missed: {run: all, within: 55m}}",
                "f:5:35: 'missed: all' runs only the newest 10 unless 'max' is set, "
                    + "but 11 ticks can occur within 55m (did you mean 'max: 11'?)"
            ),
        ])
    func contradictoryPolicies(schedule: String, expected: String) throws {
        let notes = try JobsFile.parse(text: Self.file(schedule), file: "f").warnings
        #expect(notes.map(\.description) == [expected])
    }

    @Test(
        "Compatible policies produce no warning",
        arguments: [
            "{every: 5m, overlap: {queue: 3, max_age: 10s}}",
            "{every: 5m, missed: {run: once, within: 30s}, overlap: {queue: 3, max_age: 30s}}",
            "{every: 5m, missed: {run: all, within: 6h, max: 10}, overlap: {queue: 3, max_age: 6h}}",
            "{every: 5m, missed: {run: all, within: 50m}}", "{cron: \"@daily\", missed: all}",
        ])
    func compatiblePolicies(schedule: String) throws {
        #expect(try JobsFile.parse(text: Self.file(schedule), file: "f").warnings.isEmpty)
    }

    @Test("A typical run that outlasts the gap between ticks produces a warning at the rule")
    func overlapByTypicalDuration() throws {
        let file = try JobsFile.parse(
            text: Self.file("{timezone: UTC, cron: \"0,5 * * * *\", overlap: skip}"), file: "f")
        #expect(file.overlapWarnings([:]).isEmpty)
        #expect(file.overlapWarnings([try Key("b"): .seconds(3600)]).isEmpty)
        #expect(file.overlapWarnings([try Key("a"): .seconds(300)]).isEmpty)
        let notes = file.overlapWarnings([try Key("a"): .seconds(420)])
        #expect(
            notes.map(\.description) == [
                "f:5:37: 'a' usually runs for 7m, but its ticks are 5m apart, so the "
                    + "next tick is skipped ('overlap: skip') (did you mean at least 7m "
                    + "between ticks?)"
            ])
    }

    @Test(
        "A schedule round-trips through YAML and JSON",
        arguments: [
            "{cron: \"30 2 * * *\", timezone: Europe/Berlin, dst: {gap: skip, repeat: both}, jitter: 30s}",
            "{every: 90s, anchor: 2026-01-01T00:00:07Z, until: 2090-01-01, between: \"09:00..17:00:30\"}",
            "{calendar: \"Mon..Fri *-*-* 09:00 Europe/Berlin\", missed: {run: all, within: 2h, max: 7}}",
            "{cron: \"@daily\", overlap: replace, on_lost: hold, retries: {count: 2, delay: 1s}}",
            "{cron: \"@daily\", overlap: {queue: 3, max_age: 1h}, on_lost: {retry: 4}, history_limit: 7}",
            "{cron: \"@daily\", missed: once, timeout: 1m, late_after: 5s}",
            "{cron: \"@hourly\", between: \"18:00..24:00\"}",
        ])
    func roundTrip(schedule: String) throws {
        let first = try JobsFile.parse(text: Self.file(schedule), file: "f").jobs[0]
        let text = JobsFile.serialize([(first.key, first.spec)])
        let second = try JobsFile.parse(text: text, file: "g").jobs[0]
        #expect(second.spec == first.spec, "\(text)")
        let document = try JobDocument(first.spec).spec()
        #expect(document == first.spec)
    }
}
