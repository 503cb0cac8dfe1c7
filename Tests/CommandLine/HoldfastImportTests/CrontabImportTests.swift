import HoldfastRecords
import HoldfastSpec
import Testing

@testable import HoldfastImport

@Suite("Import of crontabs")
struct CrontabImportTests {
    @Test("A switch of the user becomes the job's user, unless root's shell has a part in it")
    func userSwitch() throws {
        let crontab = """
            SECRET=a
            0 1 * * * root su - alice -c '/opt/a.sh $X' > /dev/null 2>&1
            0 2 * * * root su -s /bin/bash -c "/opt/b.sh" alice
            0 3 * * * root su - alice -c /opt/c.sh >>/var/log/c
            0 4 * * * root runuser -l alice -c "/opt/d.sh $X"
            0 5 * * * root X=1 su alice -c /opt/e.sh
            """
        let jobs = try ImportFixture(.crontab, ["-": crontab]) {
            $0.isSystemCrontab = true
            $0.user = "root"
        }.jobs.map(\.spec)
        #expect(jobs.map(\.user) == ["alice", "alice", "root", "root", "root"])
        #expect(jobs.prefix(2).map(\.environment.count) == [0, 1] && jobs[1].directory == "/usr")
        #expect(jobs[0].command == ["/bin/sh", "-l", "-c", "exec >/dev/null 2>&1; /opt/a.sh $X"])
        #expect(jobs[1].command == ["/bin/bash", "-c", "/opt/b.sh"])
    }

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

    @Test(
        "An entry with more than five time fields, or a schedule that misleads, is commented out",
        arguments: [
            "*/10 * * * * * * /opt/a", "0 0 12 * * ? /opt/a", "0 0 9 * * MON-FRI a",
            "*/90 * * * * /opt/a",
        ])
    func misleadingTimes(line: String) throws {
        let fixture = try ImportFixture(.crontab, ["tab": line + "\n@daily 7z a b"])
        #expect(
            fixture.jobs.map(\.spec.command.last) == ["7z a b"] && fixture.result.warningCount == 1)
    }

    @Test("A command that only bash would run as meant is kept as it was, with a warning")
    func bashSyntax() throws {
        let fixture = try ImportFixture(.crontab, ["tab": "@daily source /a; /opt/b"])
        #expect(fixture.jobs.map(\.spec.isLiteral) == [true] && fixture.result.warningCount == 1)
    }

    @Test("Only a schedule may hand its work to a daemon, and a service that does is commented out")
    func outsideWork() throws {
        let fixture = try ImportFixture(
            .crontab, ["tab": "@daily docker exec db dump\n@daily /opt/a\n@reboot ssh b work"])
        #expect(fixture.jobs.map(\.spec.refusesOutsideWork) == [false, true])
        #expect(
            fixture.text.contains("outside_work: allow  # ")
                && fixture.text.contains("commented out"))
    }

    @Test(
        "A line that starts a unit is commented out, and one that reloads a unit needs no permission",
        arguments: [
            "systemctl restart sidekiq", "service sidekiq start", "supervisorctl restart sidekiq",
            "docker exec db dump && systemctl start sidekiq",
            "ssh db dump; /etc/init.d/sidekiq restart",
        ])
    func unitIsNotStarted(line: String) throws {
        let fixture = try ImportFixture(
            .crontab, ["tab": "@daily \(line)\n@daily systemctl reload nginx"])
        #expect(fixture.jobs.map(\.spec.refusesOutsideWork) == [true])
        #expect(
            fixture.text.contains("commented out") && fixture.text.contains("'holdfast restart"))
    }

    @Test(
        "A job is named after its real program",
        arguments: [
            "set -a; . /etc/env; python3.11 /opt/report.py", "sudo -u shop nice -n 5 /opt/report x",
            "flock -w 5 /run/a -c 'cd /x && php8.2 -f report.php'", "timeout 1h sh /opt/report.sh",
            "/opt/run-with-lockfile -n /srv/index.lock /opt/report", "A=1 cronic poetry run report",
            #"/opt/report --date "$(date)" `hostname`"#, "django-admin report --all",
            "cd /srv && venv/bin/python manage.py --settings=shop.prod report weekly",
        ])
    func names(command: String) throws {
        #expect(
            try ImportFixture(.crontab, ["-": "@daily " + command]) { $0.user = "root" }.keys == [
                "report"
            ])
    }

    @Test("Entries that share a plain flock get a cluster-wide lock")
    func sharedFlock() throws {
        let fixture = try ImportFixture(
            .crontab, ["-": "@daily flock -n /run/db /opt/a\n@daily flock /run/db /opt/b >x"])
        #expect(
            fixture.jobs.map(\.spec.command.last) == [
                "holdfast lock files/run/db --timeout 0 -- flock -n /run/db /opt/a",
                "holdfast lock files/run/db -- flock /run/db /opt/b >x",
            ])
        #expect(fixture.result.warningCount == 0)
    }

    @Test(
        "Entries that relied on one machine, or on cron's mail, get warnings",
        arguments: [
            ("/opt/with-lockfile /srv/x.lock /opt/a", "/opt/with-lockfile /srv/x.lock /opt/b", 2),
            ("flock /var/lock/x /opt/a", "flock /run/lock/x /opt/b", 2),
            ("flock /srv/db /opt/a", "cd /srv && flock db /opt/b", 2),
            ("psql -h /var/run/postgresql", "curl http://0.0.0.0:8080", 2),
            ("/opt/with-lockfile /srv/x.lock /opt/a", "/opt/with-lockfile /srv/y.lock /opt/b", 0),
            ("flock -s /run/db.lock /opt/a", "(flock 9 && /opt/b) 9>/run/db.lock", 2),
            ("cd /x && flock /run/db /opt/a", "flock /run/db /opt/b", 2),
            ("/opt/a -o /var/backups/db/a.gz", "rsync /var/backups/db/ b:", 2),
            ("/opt/a >/dev/null", "cd /srv && /opt/b >>/var/log/b.log", 0),
            ("curl http://localhost/a", "pkill -HUP b", 2),
            ("/opt/a || echo failed", "/opt/b; /opt/c", 2),
            ("/opt/a | mail -s a b", "/opt/b || /opt/c >/dev/null 2>&1", 0),
        ])
    func oneMachine(first: String, second: String, warnings: Int) throws {
        let fixture = try ImportFixture(
            .crontab, ["-": "MAILTO=ops\n@daily \(first)\n@daily \(second)"]
        ) {
            $0.user = "root"
        }
        #expect(fixture.result.warningCount == warnings, "\(fixture.text)")
    }

    @Test("Every format keeps the machine's locale, unless the job sets its own")
    func locale() throws {
        let others = ["locale": "LANG=de_DE.UTF-8\nLC_TIME=\"en_GB.UTF-8\"\nOTHER=1"]
        for fixture in [
            try ImportFixture(.crontab, ["-": "LC_TIME=C\n@daily a"], others: others),
            try ImportFixture(service: "ExecStart=/opt/a\nEnvironment=LC_TIME=C", others: others),
            try ImportFixture(
                .supervisord, ["s.conf": "[program:a]\ncommand=/opt/a\nenvironment=LC_TIME=C"],
                others: others),
        ] {
            let variables = try fixture.job("a").environment.map { "\($0.name)=\($0.value)" }
            #expect(variables.sorted() == ["LANG=de_DE.UTF-8", "LC_TIME=C"])
            #expect(fixture.result.warningCount == 0)
        }
    }

    @Test(
        "A job reads /etc/environment if that sets more than PATH",
        arguments: [("PATH=/bin", 0), ("https_proxy=a", 1)])
    func machineEnvironment(text: String, fileCount: Int) throws {
        let fixture = try ImportFixture(
            .crontab, ["cron.d/a": "@daily root a"], others: ["environment": text])
        #expect(try fixture.job("a").plan.environmentFiles.count == fileCount)
    }

    @Test(
        "A false guard is a failure, which gets a warning if it sends new mail",
        arguments: [
            ("ops", "test -s /srv/in && /opt/a", 1, true),
            ("ops", "cd /srv && grep -q a b && /opt/a", 1, true),
            ("''", "[ -s /srv/in ] && /opt/a", 0, true),
            ("ops", "/opt/has-work && /opt/a", 0, true),
            ("ops", "cd /srv && /opt/a", 0, false),
        ])
    func guards(recipient: String, command: String, warnings: Int, isExplained: Bool) throws {
        let fixture = try ImportFixture(.crontab, ["-": "MAILTO=\(recipient)\n@daily " + command])
        #expect(fixture.result.warningCount == warnings, "\(fixture.text)")
        #expect(fixture.text.contains("the run has failed") == isExplained)
    }
}
