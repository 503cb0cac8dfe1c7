import HoldfastCore
import HoldfastRecords
import Testing

@testable import HoldfastImport

@Suite("Import of systemd units")
struct SystemdImportTests {
    @Test("The defaults of systemd are written out")
    func defaults() throws {
        try ImportFixture(service: "ExecStart=/opt/a").expectJobs(
            "a: {command: [/opt/a], user: root, restart: on-host-loss, stop: {grace: 90s, processes: all}}"
        )
    }

    @Test("A service that does not fork gets what systemd does around its stop")
    func stopAndPIDFile() throws {
        try ImportFixture(
            service: "ExecStart=/opt/a\nPIDFile=a.pid\nExecStop=/bin/kill -TERM $MAINPID"
        ).expectJobs(
            """
            a: {command: [/opt/a], user: root, restart: on-host-loss, stop: {grace: 90s, processes: all},
              pre_start: [[/bin/sh, -c, 'rm -f "$0" || true', /run/a.pid]]}
            """)
    }

    @Test("A service keeps its hooks, limits and protections")
    func fields() throws {
        let service = """
            Type=notify
            User=shop
            Group=web
            UMask=27
            Environment=A=unit "B=b c" C=%p
            EnvironmentFile=-$DIR/env
            ExecStartPre=!/opt/prepare
            ExecStartPre=-/opt/try
            ExecStart=/opt/a
            ExecReload=/opt/check
            ExecReload=/bin/kill -USR2 $MAINPID
            ExecStop=/bin/kill -s SIGQUIT ${MAINPID}
            TimeoutSec=0
            TimeoutStartSec=2min 30s
            WatchdogSec=20
            Restart=on-failure
            RestartSec=500ms
            StartLimitBurst=3
            SuccessExitStatus=143 TEMPFAIL
            RuntimeDirectory=shop
            StateDirectory=shop
            LimitNOFILE=1024:4096
            LimitCORE=infinity
            MemoryMax=1.5G
            CPUQuota=50%
            AmbientCapabilities=CAP_NET_BIND_SERVICE
            CapabilityBoundingSet=CAP_NET_BIND_SERVICE CAP_SYS_ADMIN
            PrivateTmp=yes
            ProtectHome=no
            PrivateDevices=no
            """
        try ImportFixture(service: service, others: ["env": "A=file"]).expectJobs(
            """
            a:
              command: [/opt/a]
              user: shop
              group: web
              directory: /
              umask: "027"
              env: {B: b c, C: a}
              env_file: -$DIR/env
              pre_start: [{command: [/opt/prepare], user: root}, {command: /opt/try || true}]
              reload: {command: set -f; /opt/check && /bin/kill -USR2 $MAINPID}
              stop: {command: 'exec /bin/kill -s SIGQUIT "${MAINPID}"', processes: all, grace: 365d}
              ready: {notify: true, timeout: 150s}
              health: {watchdog: 20s}
              restart: {policy: on-failure, delay: 500ms, max_delay: 500ms, limit: 3 in 10s}
              success_codes: [0, 75, 143]
              runtime_directory: shop
              state_directory: shop
              hosts: {require: {host: db1}}
              ulimits: {nofile: "1024:4096", core: unlimited}
              limits: {memory: 1536M, cpus: 0.5}
              capabilities: [net_bind_service]
              protect: [tmp]
            """, warnings: 3)
    }

    @Test(
        "A program gets the arguments that systemd would pass",
        arguments: [
            (#""a b" 'c"d' e\sf\x41\101 "" \; \q"#, #"<a b><c"d><e fAA><><;><\q>"#),
            ("one \\\n# comment\n  two", "<one><two>"),
            ("$TWO ${TWO} x${TWO}y $UNSET ${UNSET}", "<a><*><a *><xa *y><>"),
            ("x$TWO $$TWO ${TWO:-x} 100%% %n", "<x$TWO><$TWO><${TWO:-x}><100%><a.service>"),
            (#"$QUOTED "`id` \"${TWO}\\""#, #"<-g><b c><`id` "a *\>"#),
        ])
    func arguments(line: String, output: String) throws {
        let fixture = try ImportFixture(
            service: "Environment='TWO=a *' \"QUOTED=-g 'b c'\"\nExecStart=printf <%%s> " + line)
        #expect(try fixture.output(of: "a") == output)
        #expect(fixture.result.warningCount == 0)
    }

    @Test(
        "The stop signal follows the commands of ExecStop=",
        arguments: [
            ("ExecStop=/opt/b stop", "/opt/b stop && kill -TERM"),
            ("ExecStop=-/opt/stop\nKillSignal=SIGINT", "/opt/stop && kill -INT"),
            (
                "ExecStop=-/opt/quit\nExecStop=/opt/stop",
                "{ /opt/quit || true; } && /opt/stop && kill -TERM"
            ),
        ])
    func stopSignalFollows(lines: String, script: String) throws {
        let fixture = try ImportFixture(service: "ExecStart=/opt/a\nKillMode=mixed\n" + lines)
        let command = try fixture.job("a").plan.stopCommand
        #expect(command.last == script + " \"${MAINPID}\" 2>/dev/null")
        #expect(fixture.result.warningCount == 0, "\(fixture.text)")
    }

    @Test("The commands of a one-shot service run in order, with their prefixes")
    func oneShot() throws {
        let service = """
            Type=oneshot
            ExecStart=echo dropped
            ExecStart=
            ExecStart=-false ; :echo $A
            ExecStart=@sh name -c 'echo $$0'
            ExecStart=false
            ExecStartPost=echo unreachable
            """
        #expect(try ImportFixture(service: service).output(of: "a") == "$A\nname\n")
    }

    @Test(
        "The hooks of a one-shot service keep its time limit",
        arguments: [("", "365d"), ("TimeoutStartSec=2h", "2h")])
    func hookLimit(directive: String, limit: String) throws {
        let fixture = try ImportFixture(
            service: "Type=oneshot\nExecStartPre=/opt/b\nExecStart=/opt/a\n" + directive)
        #expect(
            fixture.text.contains("ready:") && fixture.text.contains("timeout: \(limit)"),
            "\(fixture.text)")
    }

    @Test("Drop-ins apply in the order of their names, whether given or beside the unit")
    func dropIns() throws {
        try ImportFixture(
            .systemd,
            [
                "other/a-b.service.d/20.conf": "[Service]\nEnvironment=\nEnvironment=B=2\nNice=2",
                "a-b.service": "[Service]\nType=forking\nPIDFile=a.pid\nExecStart=/opt/old",
            ],
            others: [
                "a-b.service.d/10.conf":
                    "[Service]\nExecStart=\nExecStart=/opt/new\nEnvironment=A=1",
                "a-.service.d/30.conf": "[Service]\nNice=3",
            ]
        ).expectJobs(
            """
            a-b: {command: [/opt/new], user: root, restart: on-host-loss, stop: {grace: 90s, processes: all}, nice: 3,
              env: {B: "2"}, pid_file: /run/a.pid}
            """)
    }

    @Test("A timer and its service become one job, from either file and from 'systemctl cat'")
    func timers() throws {
        let service = "[Service]\nType=oneshot\nExecStart=/opt/a\nTimeoutStartSec=1h\n"
        let timer = "[Timer]\nOnBootSec=1\nOnCalendar=\nOnCalendar=Mon 02:00\nPersistent=true\n"
        let listing = "# /lib/systemd/system/a.service\n\(service)\n# /lib/systemd/system/a.timer\n"
        for fixture in [
            try ImportFixture(.systemd, ["a.service": service], others: ["a.timer": timer]),
            try ImportFixture(.systemd, ["a.timer": timer], others: ["a.service": service]),
            try ImportFixture(.systemd, ["-": listing + timer]),
        ] {
            try fixture.expectJobs(
                """
                a: {command: [/opt/a], user: root, stop: {grace: 90s, processes: all}, leftovers: stop,
                  schedule: {calendar: "Mon 02:00", timezone: Europe/Berlin, timeout: 1h,
                    missed: {run: once, within: 365d}}}
                """)
        }
    }

    @Test(
        "A timer never turns into a job that runs at other times without a warning",
        arguments: [
            ("OnBootSec=5min\nOnUnitActiveSec=1h", 1, 0), ("OnCalendar=daily UTC", 1, 0),
            ("OnUnitInactiveSec=1h", 1, 1), ("OnCalendar=daily\nOnCalendar=Sat 12:00", 1, 0),
            ("OnCalendar=daily\nOnUnitActiveSec=1h", 2, 2),
            ("OnCalendar=never", 0, 1), ("OnUnitActiveSec=soon", 0, 1), ("", 0, 1),
        ])
    func triggers(timer: String, jobCount: Int, warnings: Int) throws {
        let fixture = try ImportFixture(
            service: "Type=oneshot\nExecStart=/opt/a", others: ["a.timer": "[Timer]\n" + timer])
        #expect(
            fixture.jobs.map { $0.spec.schedule != nil } == Array(repeating: true, count: jobCount))
        #expect(fixture.result.warningCount == warnings, "\(fixture.text)")
    }

    @Test("A template expands its instance name and keeps percent signs")
    func templates() throws {
        let unit = "[Service]\nExecStart=/opt/a %i %%i %n\n[Install]\nDefaultInstance=x"
        for fixture in [
            try ImportFixture(.systemd, ["a@.service": unit]),
            try ImportFixture(.systemd, ["a@.service": unit, "a@x.service": unit]),
        ] {
            #expect(fixture.keys == ["a@x"])
            #expect(try fixture.job("a@x").command == ["/opt/a", "x", "%i", "a@x.service"])
        }
    }

    @Test("Only a required unit becomes a dependency, and never one that forms a cycle")
    func dependencies() throws {
        let start = "\n[Service]\nExecStart=/opt/a"
        let fixture = try ImportFixture(
            .systemd,
            [
                "web.service":
                    "[Unit]\nAfter=network.target db.service cache.service other.service\n"
                    + "Requires=db.service\nWants=cache.service" + start,
                "db.service": "[Unit]\nRequires=web.service other.service" + start,
                "cache.service": start,
                "setup.service": start + "\nType=oneshot\n[Install]\nRequiredBy=web.service",
            ])
        #expect(try fixture.job("web").dependencies.map(\.text) == ["db", "setup"])
        #expect(try fixture.job("db").dependencies == [] && fixture.job("db").kind == .service)
        for text in ["form a cycle", "start in any order", "ran at every boot"] {
            #expect(fixture.text.contains(text), "\(fixture.text)")
        }
        #expect(fixture.result.warningCount == 4, "\(fixture.text)")
    }

    @Test("An environment file is read as the runner reads it")
    func environmentFile() throws {
        let service = "EnvironmentFile=$DIR/env\nExecStart=/opt/a $A"
        for (text, warnings) in [
            ("A=\"-a \\\n -b\"", 0), ("A='-a \"b c\"'", 1), ("B=localhost:1", 1),
        ] {
            let fixture = try ImportFixture(service: service, others: ["env": text])
            #expect(fixture.result.warningCount == warnings, "\(fixture.text)")
        }
    }

    @Test(
        "A directive whose meaning is lost gets a warning with its position",
        arguments: [
            "ProtectSystem=strict", "SystemCallFilter=@system-service", "ExecStopPost=/opt/b",
            "Restart=on-abort", "MemoryMax=50%", "Nice=99", "KillMode=process", "Unheard=of",
            "CapabilityBoundingSet=~CAP_SYS_ADMIN", "RuntimeMaxSec=1h", "Environment=A=%m",
            "ExecReload=+/opt/b", "SendSIGKILL=no", "ExecStop=/opt/cleanup",
            "AmbientCapabilities=CAP_NET_RAW",
            "Environment=DB=redis://127.0.0.1/0", "ExecStartPre=/opt/b --socket /run/b.sock",
            "ProtectHome=read-only",
        ])
    func warnings(line: String) throws {
        let fixture = try ImportFixture(service: "User=shop\nExecStart=/opt/a\n" + line)
        #expect(fixture.keys == ["a"])
        #expect(fixture.result.warningCount == 1, "\(fixture.text)")
        #expect(fixture.text.contains("/a.service:4: " + line))
    }

    @Test(
        "A job that would run as another user or run something else is commented out",
        arguments: [
            "User=%m", "WorkingDirectory=relative", "RootDirectory=/srv", "ExecStart=/opt/b",
            "ExecStartPre=/opt/b 'open",
        ])
    func disabled(line: String) throws {
        let fixture = try ImportFixture(service: "ExecStart=/opt/a\n" + line)
        #expect(fixture.jobs.isEmpty)
        #expect(fixture.text.contains("  # a:\n"))
        #expect(fixture.result.warningCount == 1)
    }

    @Test("A dynamic user does not become root")
    func dynamicUser() throws {
        #expect(
            try ImportFixture(service: "ExecStart=/opt/a\nDynamicUser=yes").job("a").user == nil)
    }

    @Test("A service that starts at boot stays a service if it has a timer too")
    func serviceWithTimer() throws {
        for (service, isScheduled) in [
            ("[Install]\nWantedBy=multi-user.target", false),
            ("[Install]\nWantedBy=timers.target", true),
            ("Type=oneshot\n[Install]\nWantedBy=multi-user.target", true), ("", true),
        ] {
            let fixture = try ImportFixture(
                service: "ExecStart=/opt/a\n" + service,
                others: ["a.timer": "[Timer]\nOnCalendar=daily"])
            #expect(try (fixture.job("a").schedule != nil) == isScheduled)
            #expect(fixture.result.warningCount == (isScheduled ? 0 : 1), "\(fixture.text)")
        }
    }

    @Test(
        "A wanted unit gets a warning unless it is an imported service",
        arguments: [
            ("[Unit]\nWants=b.service network-online.target", "", 0),
            ("[Unit]\nWants=b.service", "Type=oneshot", 1), ("[Unit]\nWants=c.service", "", 1),
            ("[Unit]\nWants=shop.target", "", 1),
            ("", "Type=oneshot\n[Install]\nWantedBy=a.service", 2),
        ])
    func wanted(first: String, second: String, warnings: Int) throws {
        let start = "[Service]\nExecStart=/opt/a\n"
        let fixture = try ImportFixture(
            .systemd, ["a.service": start + first, "b.service": start + second])
        #expect(fixture.result.warningCount == warnings, "\(fixture.text)")
    }

    @Test(
        "A harmless difference gets no warning",
        arguments: [
            "Restart=on-abnormal", "SuccessExitStatus=SIGTERM", "WorkingDirectory=-/srv",
            "NoNewPrivileges=yes\nProtectClock=yes", "[Unit]\nConditionACPower=true",
            "[Unit]\nRequiresMountsFor=/var/log",
        ])
    func harmless(lines: String) throws {
        let fixture = try ImportFixture(service: "User=shop\nExecStart=/opt/a\n" + lines)
        #expect(fixture.keys == ["a"] && fixture.result.warningCount == 0, "\(fixture.text)")
    }
}
