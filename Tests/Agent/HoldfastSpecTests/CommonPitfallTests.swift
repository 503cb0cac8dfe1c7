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
            let file = try JobsFile.parse(text: text, file: "f")
            return (file.hazards().diagnostics + file.warnings).map(\.description).joined()
        } catch {
            return error.errors.map(\.description).joined()
        }
    }

    @Test(
        "An idiom from another tool is reported with the Holdfast equivalent",
        arguments: [
            ("shell: id &> /dev/null", "write '> FILE 2>&1'"), ("shell: id&>a", "'&>' does not"),
            ("shell: cd /; source a", "'source' does not work"),
            ("command: [sh, -ec, 'if [ a == b ]; then id; fi']", "'==' does not"),
            ("shell: rm a.{1,2}", "'{1,2}' does not"),
            ("shell: sleep $((RANDOM % 9))", "'$RANDOM'"),
            ("shell: |\n  #!/bin/bash\n  id", "ignores its line '#!'"),
            (
                "shell: id\nhealth: {command: 'set -o pipefail; a | b'}",
                "'health' runs with /bin/sh"
            ),
            ("shell: echo \"a # b\"", "quote that is never closed"),
            ("shell: ! test -e a", "f:4:12: job 'a': YAML drops the '!' before 'test -e a'"),
            ("shell: id\npre_start:\n- command: ! test -e a", "YAML drops the '!'"),
            ("shell: id\non_failure: echo \"to #ops\" >a", "f:5:17: job 'a': YAML takes ' #'"),
            ("shell: id\nenv:\n  PASSWORD: abc #123", "which cuts the value"),
            ("shell:\n  cd /srv\n  touch a", "one command, 'cd /srv touch a'"),
            ("command: [backup, '>', /log]", "'>' is an ordinary word"),
            ("command: [backup, 2>/dev/null]", "'literal: true'"),
            ("shell: id\nenv: {URL: 'http://${HOST}/a'}", "'$' in 'URL' is not expanded"),
            ("shell: rm\u{A0}a", "no-break space"), ("command: [rm,\u{A0}a]", "no-break space"),
            (
                "nice: 1\nshell:\u{A0}id\nuser: a",
                "f:5:11: invalid YAML: replace this no-break space"
            ),
            ("shell: ! \"a\"", "drops the '!'"),
            ("shell: id\npre_start: ! [test, -e, a]", "drops the '!'"),
            ("shell: &s\n  cd /\n  id", "joins these lines"),
            ("command:\n- bash\n- -c\n-\n  cd /\n  id", "joins these"),
            ("shell: if (( n > 3 )); then a; fi", "'((' does not"),
            ("shell: sleep $((1 + RANDOM))", "'$RANDOM'"),
            ("shell: echo $HOSTNAME", "$(hostname)"), ("shell: trap a SIGTERM; b", "write 'TERM'"),
            ("shell: echo ${A//a/b}", "'${A/…}'"), ("shell: echo ${A:0:3}", "'${A:…}'"),
            ("shell: a >& b", "'>&'"),
            ("shell: a+=1", "'+='"), ("command: [env, sh, -o, errexit, -c, 'a &> b']", "'&>'"),
            ("shell: |\n  #!/bin/sh -e\n  id", "ignores its line"),
            ("command: [tar, cf, '/$(date +%F)']", "'$(date …)'"),
            ("command: [a, '>out']", "ordinary word"), ("command: [cat, ~/a]", "ordinary word"),
            ("shell: id\nenv: {A: pre_$USER}", "not expanded"),
            ("shell: id\nenv: {A: $(hostname)}", "not expanded"),
            ("shell: id\nenv: {a.b: c}", "drops the variable 'a.b'"),
            ("shell: a | b\nreload: HUP", "'reload' reaches the shell"),
            ("shell: id\non_failure: ops@example.com", "not an address"),
            ("shell: id\nschedule: 0 0 12 ? * 2-6", "Quartz"),
            ("shell: id\nschedule: 0 0 ? * 6#3", "Quartz"),
            ("shell: id\nschedule: '*/90 * * * *'", "exceeds the range"),
            ("shell: id\nschedule: {every: 5m, missed: {run: once, within: 10s}}", "'within: 30s'"),
            (
                "shell: id\nschedule: {every: 5m, missed: all, overlap: {queue: 3, max_age: 1m}}",
                "'max_age: 1d'"
            ),
            ("shell: id\nschedule: 08:30", "30 8 * * *"),
            ("shell: id\nschedule: {every: 1M}", "months"),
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
        ])
    func suggestsEquivalent(fields: String, expectedMessage: String) {
        #expect(Self.diagnostics(fields).contains(expectedMessage))
    }

    @Test(
        "Valid input that resembles a pitfall gets neither an error nor a note",
        arguments: [
            "shell: cp source target # a comment", "shell: bash -c 'id; source a &> b'",
            "shell: id\nenv: {HASH: $2y$10$Abc}", "shell: id\nschedule: {every: 14d}",
            "command: [env, bash, -lc, 'echo $PORT']", "command: [awk, '{print $NF}']",
            "command: [login, $2y$10$Abc, 'a$']", "command: [tmux]\nenv: {SHELL: /bin/bash}",
            "shell: id\nenv: {SHELL: /bin/sh, MAILTO: ''}",
            "shell: id\nenv: {MAILTO: a@b}\non_failure: mail $MAILTO",
            "shell: id\nschedule: {cron: '* 9-17 * * 1-5'}",
            "shell: id\nschedule: {cron: '0-59 2 * * *'}",
            "shell: id\nschedule: {cron: '* * * * *'}", "shell: id\nschedule: 0 */24 * * *",
            "shell: id\nschedule: 0 0 12 ? * MON-FRI", "shell: id\nschedule: 0 0 ? * FRI#3",
            "shell: id\nschedule: 0 0 1 * ?", "shell: backup --all\n  --to /srv",
            "shell: >-\n  a\n  b", "shell:\n  backup --all",
            "shell: '! test -e a'",
            "shell: id ## a comment\nnice: 5 #low", "shell: id\nenv:\n  OPTIONS:\n    -a\n    -b",
            "shell: |\n  # it's no &> here\n  cat <<END\n  source it's\n  END",
            "shell: find . -exec a {} + && a 2>&1 >b & echo \"a&>b\" '{a,b}' $RANDOM_SEED",
            "command: [dash, -c, 'echo -e a']",
            "command: [ssh, a, b, '&&', c]\noutside_work: allow",
            "command: [cut, -d, '|', $A]\nenv: {MAILTO: a@b, B: '${C}'}\nliteral: true",
            "shell: id\nenv: {PASSWORD: pa$Word, PRICE: $5}", "shell: &s\n  id", "shell: &s a\n  b",
            "shell: a jsonpath={..name} $RANDOMIZE ${HOSTNAME:-a} ${A%.*} $((1 + (2))) >&2",
            "shell: UID=$(id -u); echo $UID; trap a TERM", "shell: |\n  #!/bin/dash\n  id",
            "command: [find, /a, -exec, rm, '{}', ;]", "command: [pip, install, '>=1']",
            "shell: a &&\n  b\n  c",
        ])
    func noFalsePositives(fields: String) { #expect(Self.diagnostics(fields) == "") }

    @Test(
        "A schedule needs a time zone only if it has a time of day",
        arguments: [
            ("cron: '30 2 * * *'", true), ("calendar: daily", true),
            ("cron: '*/5 * * * 1-5'", true),
            ("every: 5m, between: '09:00..17:00'", true),
            ("every: 1d, anchor: '2026-01-05 09:00'", true),
            ("every: 1d, anchor: '2026-01-05T09:00:00Z'", false), ("cron: '0 * * * *'", false),
            ("cron: '*/15 * * * *'", false), ("cron: '30 2 * * *', timezone: UTC", false),
            ("calendar: '02:30 UTC'", false), ("every: 1d", false),
        ])
    func defaultTimeZone(schedule: String, isRefused: Bool) throws {
        let text =
            "version: 1\ndefaults: {shell: id, schedule: {\(schedule)}}\njobs: {a: {}, b: {}}"
        let (file, local) = (
            try JobsFile.parse(text: text, file: "f"),
            JobsFile.LocalTime(machine: "h2", zone: "Local/Zone")
        )
        let errors = file.hazards(beside: local).diagnostics
        #expect(
            errors.map { $0.message.contains("timezone: Local/Zone") } == (isRefused ? [true] : []))
        #expect(file.hazards().isEmpty)
        let exported = JobsFile.serialize(file.jobs.map { ($0.key, $0.spec) })
        #expect(try JobsFile.parse(text: exported, file: "f").hazards(beside: local).isEmpty)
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
