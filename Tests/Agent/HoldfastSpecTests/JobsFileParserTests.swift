import HoldfastCore
import HoldfastRecords
import HoldfastSpec
import Testing

/// Checks the job specifications that valid jobs files produce.
@Suite("Parsing valid jobs files")
struct JobsFileParserTests {
    @Test("A job with only a command gets every default")
    func defaults() throws {
        var expected = JobSpec(command: ["sleep", "5"], freezeLimit: .seconds(30))
        expected.refusesOutsideWork = true
        #expect(try parseJob("command: [sleep, 5]") == expected)
        expected.command = ["/bin/sh", "-c", "a | b"]
        #expect(try parseJob("shell: a | b") == expected)
    }

    @Test("Every field is parsed into the job specification")
    func allFields() throws {
        let job = try parseJob(
            """
            command: [/opt/bill/worker, --queue, ""]
            env: {LOG: info, DEBUG: true, EMPTY: "", N: 1}
            directory: /opt/bill
            user: bill
            group: 1000
            hosts: {require: {zone: eu, arch: x86}, prefer: {host: h1}}
            start: on-demand
            restart: {policy: on-failure, delay: 0s, max_delay: 1m30s, limit: 10 in 15m}
            stop: {signal: SIGINT, grace: 500ms}
            on_quorum_loss: kill
            freeze_limit: 1h
            leftovers: wait
            logs: {to: file, size: 512K, count: 3}
            """)
        var expected = JobSpec(
            command: ["/opt/bill/worker", "--queue", ""],
            environment: [
                EnvironmentVariable(name: "DEBUG", value: "true"),
                EnvironmentVariable(name: "EMPTY", value: ""),
                EnvironmentVariable(name: "LOG", value: "info"),
                EnvironmentVariable(name: "N", value: "1"),
            ],
            directory: "/opt/bill", user: "bill", group: "1000",
            placement: Placement(
                require: [Label(name: "arch", value: "x86"), Label(name: "zone", value: "eu")],
                prefer: [Label(name: "host", value: "h1")]),
            start: .onDemand,
            restart: RestartPolicy(
                condition: .onFailure, delay: .zero, maximumDelay: .seconds(90),
                limit: .init(count: 10, within: .seconds(900))),
            stop: StopPolicy(signal: 2, grace: .milliseconds(500)), onQuorumLoss: .kill,
            freezeLimit: .seconds(3_600), logs: LogPolicy(fileBytes: 524_288, fileCount: 3),
            leftovers: .wait)
        expected.refusesOutsideWork = true
        #expect(job == expected)
    }

    @Test("'leftovers' defaults to 'stop', or to 'wait' for a scheduled job")
    func orphanPolicyDefaults() throws {
        let plain = try parseJob("command: [a]")
        #expect(plain.leftovers == .stop)
        #expect(try parseJob("command: [a]\nleftovers: stop") == plain)
        let scheduled = try parseJob("command: [a]\nschedule: {every: 5m}")
        #expect(scheduled.leftovers == .wait)
        #expect(try parseJob("command: [a]\nschedule: {every: 5m}\nleftovers: wait") == scheduled)
        let strict = try parseJob("command: [a]\nschedule: {every: 5m}\nleftovers: stop")
        #expect(strict.leftovers == .stop)
    }

    @Test("Setting only 'delay' or only 'max_delay' adjusts the other")
    func delays() throws {
        let long = try parseJob("command: [a]\nrestart: {delay: 5m}").restart
        #expect(long.maximumDelay == .seconds(300))
        let short = try parseJob("command: [a]\nrestart: {max_delay: 100ms}").restart
        #expect(short.delay == .milliseconds(100))
    }

    @Test("Defaults are merged field by field, and a job can override them")
    func fileDefaults() throws {
        let text = """
            version: 1
            defaults:
              shell: echo
              user: app
              env: {A: 1, B: 2}
              hosts: {require: {zone: eu}}
              restart: {policy: on-failure, delay: 3s, limit: 5 in 1m}
              freeze_limit: 1m
            jobs:
              a: {}
              b:
              c:
                command: [x]
                user: root
                env: {B: 3}
                hosts: {require: {zone: us}, prefer: {disk: ssd}}
                restart: {delay: 1s, limit: never}
                freeze_limit: never
            """
        let jobs = try JobsFile.parse(text: text, file: "f").jobs
        #expect(jobs.map(\.key.text) == ["a", "b", "c"])
        #expect(jobs[0].spec == jobs[1].spec)
        #expect(jobs[0].spec.user == "app")
        #expect(jobs[0].spec.restart.limit == .init(count: 5, within: .seconds(60)))
        let overriding = jobs[2].spec
        #expect(overriding.command == ["x"])
        #expect(overriding.user == "root")
        #expect(overriding.environment.map(\.value) == ["1", "3"])
        #expect(overriding.placement.require == [Label(name: "zone", value: "us")])
        #expect(overriding.restart.condition == .onFailure)
        #expect(overriding.restart.delay == .seconds(1))
        #expect(overriding.restart.limit == nil)
        #expect(overriding.freezeLimit == nil)
    }

    @Test("The NFC and NFD forms of a name are different jobs and different variables")
    func normalizationFormsDiffer() throws {
        let text = """
            version: 1
            defaults: {command: [a], env: {"caf\u{E9}": 1}}
            jobs:
              "caf\u{E9}": {}
              "cafe\u{301}": {env: {"cafe\u{301}": 2}}
            """
        let jobs = try JobsFile.parse(text: text, file: "f").jobs
        #expect(jobs.map(\.key) == [try Key("caf\u{E9}"), try Key("cafe\u{301}")])
        let variables = jobs.last?.spec.environment ?? []
        #expect(
            variables == [
                EnvironmentVariable(name: "cafe\u{301}", value: "2"),
                EnvironmentVariable(name: "caf\u{E9}", value: "1"),
            ])
    }

    @Test("A default 'delay' that exceeds a job's 'max_delay' is reported")
    func conflictingDelays() {
        let text = """
            version: 1
            defaults: {restart: {delay: 1m}}
            jobs: {a: {command: [x], restart: {max_delay: 5s}}}
            """
        let expected = "f:2:29: 'delay' is 1m, which is more than 'max_delay', 5s"
        #expect(parseErrors(text) == [expected])
    }

    @Test("An instance inherits its template's body, with its name substituted for %i")
    func templates() throws {
        let text = """
            version: 1
            jobs:
              w@1:
              w@b@c: {env: {ME: "%i 100%%"}, directory: /srv}
              w@:
                command: [/opt/w, "--n=%i", "%%i", "%s"]
                directory: /srv/%i
                user: w%i
                hosts: {prefer: {shard: "%i"}}
              plain@7: {command: [x, "%i", "%%"]}
            """
        let file = try JobsFile.parse(text: text, file: "f")
        #expect(file.warnings.isEmpty)
        #expect(file.jobs.map(\.key.text) == ["w@1", "w@b@c", "plain@7"])
        let first = file.jobs[0].spec
        #expect(first.command == ["/opt/w", "--n=1", "%i", "%s"])
        #expect(first.directory == "/srv/1")
        #expect(first.user == "w1")
        #expect(first.placement.prefer == [Label(name: "shard", value: "1")])
        let second = file.jobs[1].spec
        #expect(second.command[1] == "--n=b@c")
        #expect(second.directory == "/srv")
        #expect(second.environment == [EnvironmentVariable(name: "ME", value: "b@c 100%")])
        #expect(file.jobs[2].spec.command == ["x", "%i", "%%"])
    }

    @Test("'instances' declares numbered jobs, which can be overridden")
    func instances() throws {
        let text = "version: 1\njobs:\n  w@: {command: [w, '%i'], instances: 3}\n  w@2: {nice: 5}"
        let file = try JobsFile.parse(text: text, file: "f")
        #expect(file.warnings.isEmpty)
        #expect(file.jobs.map(\.key.text) == ["w@1", "w@3", "w@2"])
        #expect(file.jobs.map(\.spec.command) == [["w", "1"], ["w", "3"], ["w", "2"]])
        for wrong in ["-1", "many", "[1]", "1000000000"] {
            let errors = parseErrors(text.replacing("s: 3", with: "s: " + wrong))
            #expect(errors.count == 1 && errors[0].hasPrefix("f:3:"), "\(errors)")
        }
        let errors = parseErrors(text.replacing("nice: 5", with: "instances: 2"))
        #expect(errors.count == 1 && errors[0].contains("template"), "\(errors)")
    }

    @Test("A template is validated again after the instance name is substituted")
    func invalidInstance() {
        let text = """
            version: 1
            jobs:
              w@: {command: ["%i/run"], user: "%i"}
              w@/opt: {user: ok}
              w@a b: {command: [x]}
            """
        #expect(
            parseErrors(text) == [
                "f:3:18: '%i/run' is a relative path; use an absolute path, or a "
                    + "program name in PATH"
            ])
        let fixed = text.replacing("%i/run", with: "run")
        #expect(
            parseErrors(fixed) == [
                "f:3:32: 'user' is 'a b', which is not a valid user or group name"
            ])
    }

    @Test("An unused template produces a warning, not an error")
    func unusedTemplate() throws {
        let text = "version: 1\njobs: {w@: {command: [x]}}"
        let file = try JobsFile.parse(text: text, file: "f")
        #expect(file.jobs.isEmpty)
        #expect(
            file.warnings.map(\.description) == [
                "f:2:8: the template 'w@' has no instance such as 'w@1', so nothing will run"
            ])
    }

    @Test("A YAML alias expands to the value of its anchor")
    func aliases() throws {
        let text = """
            version: 1
            jobs:
              a: &a {command: &c [x, y], env: {A: &v hello}}
              b: *a
              c: {command: *c, env: {B: *v}}
            """
        let jobs = try JobsFile.parse(text: text, file: "f").jobs
        #expect(jobs[1].spec == jobs[0].spec)
        #expect(jobs[2].spec.environment == [EnvironmentVariable(name: "B", value: "hello")])
    }

    @Test("A field's position refers to its source, even in a template or the defaults")
    func fieldPositions() throws {
        let text = """
            version: 1
            defaults: {user: app}
            jobs:
              w@: {command: [x]}
              w@1: {directory: /srv}
            """
        let job = try #require(try JobsFile.parse(text: text, file: "f").jobs.first)
        #expect(job.position == SourcePosition(line: 5, column: 3))
        #expect(job.fieldPositions[.user] == SourcePosition(line: 2, column: 18))
        #expect(job.fieldPositions[.command] == SourcePosition(line: 4, column: 18))
        #expect(job.fieldPositions[.directory] == SourcePosition(line: 5, column: 20))
    }
}
