import HoldfastRecords
import Testing

@testable import HoldfastImport

@Suite("Import of crontabs")
struct CrontabImportTests {
    @Test("Variables apply only to later entries")
    func variables() throws {
        let crontab = """
            # A comment.
            0 1 1 * mon /opt/first.sh
            MAILTO = a@example.org,b@example.org
            GREETING=" hello "
            SHELL=/bin/bash
            CRON_TZ=Asia/Tokyo
            @daily cd /opt && nice -n 5 python3 second.py
            MAILTO=""
            HOME=/srv
            0~30 * * * * [ -x /x ] && flock -n /run/lock/a /opt/first.sh
            """
        try ImportFixture(.crontab, ["-": crontab]).expectJobs(
            """
            first:
              shell: /opt/first.sh
              schedule: {cron: "0 1 1 * mon", timezone: Europe/Berlin}
              user: alice
              directory: /usr
            second:
              command: [/bin/bash, -c, cd /opt && nice -n 5 python3 second.py]
              schedule: {cron: "@daily", timezone: Asia/Tokyo}
              user: alice
              directory: /usr
              env: {GREETING: " hello ", SHELL: /bin/bash}
              on_failure: mail -s "$HOLDFAST_ALERT_SUBJECT" a@example.org b@example.org
            first-2:
              command: [/bin/bash, -c, "[ -x /x ] && flock -n /run/lock/a /opt/first.sh"]
              schedule: {cron: "H(0-30) * * * *", timezone: Asia/Tokyo}
              user: alice
              directory: /srv
              env: {GREETING: " hello ", SHELL: /bin/bash, HOME: /srv}
            """)
    }

    @Test(
        "A percent sign starts the standard input unless it is escaped",
        arguments: [
            (#"echo 100\% '\a' # b"#, "100% \u{7}\n"), ("cat%it's%$two\\%", "it's\n$two%\n"),
            ("cat; echo end # c%a%", "a\nend\n"),
        ])
    func percent(command: String, output: String) throws {
        let fixture = try ImportFixture(.crontab, ["-": "* * * * * " + command])
        #expect(try fixture.output(of: fixture.keys[0]) == output)
    }

    @Test(
        "The user column is detected",
        arguments: [
            ("root /opt/a", "root", 0), ("nobody a", "nobody", 0), ("/opt/a b", "alice", 0),
            ("rsync-all --fast", "alice", 0), ("cat /etc/motd", "alice", 0),
            ("stranger /opt/a", "stranger", 1),
        ])
    func userColumn(rest: String, user: String, warnings: Int) throws {
        let fixture = try ImportFixture(
            .crontab, ["jobs": "@daily " + rest], owner: user == "alice" ? user : "root")
        #expect(fixture.jobs.map(\.spec.user) == [user])
        #expect(fixture.result.warningCount == warnings)
    }

    @Test("The directory cron.d and the options override the detection")
    func overrides() throws {
        #expect(try ImportFixture(.crontab, ["cron.d/a": "@daily cat a"]).job("a").user == "cat")
        let system = try ImportFixture(.crontab, ["-": "@daily cat a"]) {
            $0.isSystemCrontab = true
        }
        #expect(try system.job("a").command.last == "cd; a")
        let personal = try ImportFixture(.crontab, ["-": "@daily root a"]) { $0.user = "nobody" }
        #expect(try personal.job("root").user == "nobody")
        #expect(try personal.job("root").directory == nil)
    }

    @Test(
        "A line whose meaning is lost gets a warning with its position",
        arguments: [
            ("@reboot /opt/a", 1), ("@daily test -d /run/systemd/system || /opt/a", 1),
            ("@daily [ ! -d /run/systemd/system ] && /opt/a", 1), ("@daily docker run a", 1),
            ("61 * * * * /opt/a", 0), ("* * * /opt/a", 0), ("nonsense", 0),
        ])
    func warnings(line: String, jobCount: Int) throws {
        let fixture = try ImportFixture(.crontab, ["tab": "\n" + line])
        #expect(fixture.jobs.count == jobCount)
        #expect(fixture.result.warningCount == 1)
        #expect(fixture.text.contains("/tab:2: " + line))
    }
}
