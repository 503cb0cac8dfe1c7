import HoldfastCalendar
import HoldfastCore
import HoldfastSpec
import Testing

@Suite("Pitfalls for users of other tools")
struct CommonPitfallTests {
    private static func diagnostics(_ fields: String) -> String {
        let text =
            "version: 1\njobs:\n  a:\n"
            + fields.split(separator: "\n").map { "    \($0)\n" }.joined()
        do {
            return try JobsFile.parse(text: text, file: "f").warnings.map(\.description).joined()
        } catch {
            return error.errors.map(\.description).joined()
        }
    }

    @Test(
        "An idiom from another tool is reported with the Holdfast equivalent",
        arguments: [
            ("shell: id &> /dev/null", "'&>' may not work"),
            ("shell: cd /; source a", "'source' may not work"),
            ("shell: id\nenv: {PATH: \"$HOME/bin:$PATH\"}", "'export PATH="),
            ("shell: [ -x /usr/bin/x ] && x", "write 'shell: |'"),
            ("shell: echo item #5 done", "the command is only 'echo item'"),
            ("shell: id\nschedule: {cron: '*/15 ****'}", "'*/15 * * * *'"),
            ("command: [server, --port, $PORT]", "'$PORT' is not expanded"),
            ("command: [gunicorn, -c, a.py, '--bind=:${port}']", "'${port}' is not expanded"),
            ("command: [bash, run.sh, '$(PORT)']", "'$(PORT)' is not expanded"),
            ("command: [sh, -c, 'echo $A', sh, $B]", "'$B' is not expanded"),
            ("shell: id\non_failure: [mail, -s, 'a $SUBJECT']", "'$SUBJECT' is not expanded"),
            ("container: {image: a}\ncommand: [serve, $PORT]", "'$PORT' is not expanded"),
            ("container: {image: a, command: [serve, $PORT]}", "arguments; use 'shell'"),
            ("command: [holdfast, lock, a, --, echo, $HOLDFAST_NUMBER]", "after '--' as: sh, -c"),
            ("shell: id\nenv: {SHELL: /bin/bash}", "[/bin/bash, -c, …]"),
            ("command: [id]\nenv: {MAILTO: a@b}", "'MAILTO' sends no mail"),
            ("shell: id\nenv: {CRON_TZ: CET}\nschedule: {every: 1h}", "'CRON_TZ' does not"),
            ("shell: id\nschedule: {cron: '* 2 * * *'}", "did you mean 0 2 * * *?"),
            ("shell: id\nschedule: {cron: '* */6 * * *'}", "did you mean 0 */6 * * *?"),
            ("shell: id\nschedule: {cron: '0 * 2 * * *'}", "did you mean 0 0 2 * * *?"),
            ("shell: id\nschedule: {cron: '* * * * sun'}", "did you mean 0 0 * * sun?"),
            ("autorestart: true", "'restart'"), ("replicas: 2", "template"),
            ("stopsignal: INT", "stop: {signal"), ("timezone: UTC", "belongs under 'schedule'"),
            ("mailto: a", "'on_failure'"), ("timeout: 1h", "under 'schedule'"),
            (
                "shell: id\nschedule: {every: 14d, anchor: '2026-01-05 09:00', timezone: Europe/Berlin}",
                "its time of day shifts"
            ),
        ])
    func suggestsEquivalent(fields: String, expectedMessage: String) {
        #expect(Self.diagnostics(fields).contains(expectedMessage))
    }

    @Test(
        "Valid input that resembles a pitfall produces no warning",
        arguments: [
            "shell: cp source target # a comment", "shell: bash -c 'id; source a &> b'",
            "shell: id\nenv: {HASH: $2y$10$Abc}", "shell: id\nschedule: {every: 14d}",
            "command: [env, bash, -lc, 'echo $PORT']", "command: [awk, '{print $NF}']",
            "command: [login, $2y$10$Abc, 'a$']", "command: [tmux]\nenv: {SHELL: /bin/bash}",
            "shell: id\nenv: {SHELL: /bin/sh, MAILTO: ''}",
            "shell: id\nenv: {MAILTO: a@b}\non_failure: mail $MAILTO",
            "shell: id\nschedule: {cron: '* 9-17 * * 1-5'}",
            "shell: id\nschedule: {cron: '0-59 2 * * *'}",
            "shell: id\nschedule: {cron: '* * * * *'}",
        ])
    func noFalsePositives(fields: String) { #expect(Self.diagnostics(fields) == "") }

    @Test(
        "A schedule without a time zone is noted only if its ticks differ in the local zone",
        arguments: [
            ("cron: '30 2 * * *'", -300, "02:30 UTC is 21:30"),
            ("calendar: daily", 60, "00:00 UTC is 01:00"),
            ("cron: '*/5 * * * 1-5'", -300, "runs in UTC"),
            ("cron: '0 * * * *'", 330, "runs in UTC"),
            ("every: 5m, between: '09:00..17:00'", 60, "runs in UTC"),
            ("every: 1d, anchor: '2026-01-05 09:00'", 60, "09:00 UTC is 10:00"),
            ("every: 1d, anchor: '2026-01-05T09:00:00Z'", 60, nil),
            ("cron: '30 2 * * *'", 0, nil), ("cron: '*/15 * * * *'", 330, nil),
            ("cron: '30 2 * * *', timezone: UTC", 60, nil), ("calendar: '02:30 UTC'", 60, nil),
            ("every: 1d", 60, nil),
        ] as [(String, Int, String?)])
    func defaultTimeZone(schedule: String, offsetMinutes: Int, expected: String?) throws {
        let text =
            "version: 1\ndefaults: {shell: id, schedule: {\(schedule)}}\njobs: {a: {}, b: {}}"
        let zone = TimeZoneRules(
            name: .utc, firstOffsetSeconds: offsetMinutes * 60, transitions: [], rule: nil)
        let notes = try JobsFile.parse(text: text, file: "f").timeZoneNotes(
            in: zone, named: "Local/Zone", now: WallTime(milliseconds: 1_800_000_000_000))
        #expect(notes.count == (expected == nil ? 0 : 1))
        guard let expected, let note = notes.first else { return }
        #expect(note.message.contains(expected), "\(note)")
        #expect(note.description.contains("'timezone: Local/Zone'"))
    }

    @Test("The note about a zone that differs from UTC only in summer says so in winter")
    func seasonalTimeZone() throws {
        let text = "version: 1\njobs: {a: {shell: id, schedule: {cron: '0 2 * * *'}}}"
        let zone = TimeZoneRules(
            name: .utc, firstOffsetSeconds: 0,
            transitions: [.init(second: 1_806_000_000, offsetSeconds: 3600)], rule: nil)
        let notes = try JobsFile.parse(text: text, file: "f").timeZoneNotes(
            in: zone, named: nil, now: WallTime(milliseconds: 1_800_000_000_000))
        #expect(
            notes.first?.message.hasSuffix("03:00 on this machine during part of the year") == true)
    }

    @Test(
        "A host configuration is recognized by its fields, even if it is invalid",
        arguments: [
            ("lables: {zone: a}\nlisten: 0.0.0.0:7411", true), ("name: [h1\n", true),
            ("{name: h1, users: any}", true), ("version: 1\nname: h1\ndata: d", true),
            ("version: 1\nuser: a\njobs: {}", false), ("user: a\ncommand: [id]", false),
            ("{version: 1, jobs: {}}", false), ("# nothing", false),
        ])
    func recognizesHostConfiguration(text: String, expected: Bool) {
        #expect(HostConfiguration.isHostConfiguration(Array(text.utf8), file: "f") == expected)
    }

    @Test("A host configuration that is used as a jobs file gets one error that says so")
    func hostConfigurationAsJobsFile() {
        let error = #expect(throws: InvalidConfigFileError.self) {
            try JobsFile.parse(text: "name: h1\nusers: any\n", file: "f")
        }
        #expect(
            error?.errors.map { $0.message.hasPrefix("this is a host configuration") } == [true])
    }
}
