import HoldfastAPI
import HoldfastCore
import HoldfastRecords
import HoldfastSpec
import Testing

@Suite("Probes, hooks and limits in a jobs file")
struct SupervisionFieldTests {
    private static func job(_ fields: String) throws -> JobSpec {
        try parseJob("command: [a]\n" + fields)
    }

    private static func file(_ text: String) throws -> JobsFile {
        try JobsFile.parse(text: "version: 1\n" + text, file: "f")
    }

    @Test("Each field sets its part of the specification")
    func values() throws {
        let job = try Self.job(
            """
            description: Sends invoices
            env_file: [/a, -/b]
            pre_start: [[x, y], {command: z, user: root}]
            ready: {http: "http://localhost:81/up?a=1", after: 2s, timeout: 1m}
            health: {tcp: 82, watchdog: 9s, interval: 1s, timeout: 2s, retries: 4}
            reload: HUP
            stop: {command: [halt]}
            success_codes: [3, 0]
            restart: {move_after: never}
            ulimits: {nofile: "10:20", core: unlimited, memlock: 1M}
            limits: {memory: 1G, cpus: 0.25, pids: 7}
            capabilities: [CAP_NET_RAW, Chown]
            """)
        let plan = job.plan
        #expect(job.summary == "Sends invoices" && job.reload == .signal(1))
        #expect(job.successCodes == [0, 3] && job.restart.moveAfter == nil)
        #expect(plan.environmentFiles == [.init(path: "/a"), .init(path: "/b", isOptional: true)])
        #expect(
            plan.preStart == [
                .init(command: ["x", "y"]),
                .init(command: ["/bin/sh", "-c", "z"], runsAsRoot: true),
            ])
        #expect(
            plan.ready
                == ReadinessCheck(
                    probe: .http(path: "/up?a=1", port: 81, namesLocalhost: true),
                    after: .seconds(2),
                    timeout: .seconds(60)))
        var health = HealthCheck(probe: .tcp(port: 82), watchdog: .seconds(9))
        (health.interval, health.timeout, health.retries) = (.seconds(1), .seconds(2), 4)
        #expect(plan.health == health && plan.stopCommand == ["halt"])
        #expect(
            plan.ulimits == [
                .init(.nofile, soft: 10, hard: 20), .init(.memlock, soft: 1 << 20, hard: 1 << 20),
                .init(.core, soft: .max, hard: .max),
            ])
        #expect(plan.limits == .init(memoryBytes: 1 << 30, milliCPUs: 250, pids: 7))
        #expect(plan.capabilities == ["chown", "net_raw"])
        #expect(JobDocument(job).json.contains(#""cpus":0.25"#))
    }

    @Test(
        "A short form means the same as the long one",
        arguments: [
            ("ready: notify", "ready: {notify: true}"),
            ("ready: {tcp: 'localhost:81'}", "ready: {tcp: 81}"),
            ("ready: {http: 'http://127.0.0.1'}", "ready: {http: {path: /, port: 80}}"),
            (
                "port: 8080\nready: {http: 'http://127.0.0.1:$PORT/a'}",
                "port: 8080\nready: {http: /a}"
            ),
            ("pre_start: [mountpoint, -q, /srv]", "pre_start: [{command: [mountpoint, -q, /srv]}]"),
            ("pre_start: [a b, c]", "pre_start: [[/bin/sh, -c, a b], [/bin/sh, -c, c]]"),
            ("reload: nginx -s reload", "reload: {command: [/bin/sh, -c, nginx -s reload]}"),
            ("reload: SIGUSR1", "reload: {signal: 10}"),
            ("depends_on: b", "depends_on: [b, b]"),
            ("protect: tmp\nenv_file: -/a", "protect: [tmp]\nenv_file: [-/a]"),
            ("runtime_directory: /run/x/", "runtime_directory: x"),
            ("ulimits: {nofile: 5}", "ulimits: {nofile: {soft: 5, hard: 5}}"),
            ("limits: {memory: unlimited}\nready: {}\nhealth: none\nsuccess_codes: 0", ""),
        ])
    func shortForm(short: String, long: String) throws {
        #expect(try Self.job(short) == Self.job(long))
    }

    @Test(
        "A wrong value is reported on its line, with a remedy",
        arguments: [
            ("ready: 10s", "{after: 10s}"),
            ("ready: {http: /a}", "has no port"),
            ("ready: {tcp: 80, command: x}", "cannot have both 'command' and 'tcp'"),
            ("ready: {tcp: 8080}\nport: 8080", "write 'tcp: true'"),
            ("ready: {tcp: 'db:5432'}", "a port on 127.0.0.1"),
            ("ready: {http: 'https://localhost/'}", "use 'command'"),
            ("ready: {http: 'http://localhost.example.org/'}", "use 'command'"),
            ("ready: {http: 'http://localhost:0/'}", "from 1 to 65535"),
            ("ready: {http: {port: 1, path: \"/a\\r\\nHost: b\"}}", "percent-encode"),
            ("ready: {after: 2m}", "set a longer 'timeout'"),
            ("ready: {within: 1m}", "did you mean 'timeout'"),
            ("health: {interval: 1s}", "requires 'command', 'http', 'tcp' or 'watchdog'"),
            ("health: {watchdog: 9s, retries: 2}", "does not apply to a watchdog"),
            ("health: {tcp: 1, start_period: 9s}", "set 'ready' instead"),
            ("health: {command: [CMD, x]}", "Compose syntax"),
            ("health: {tcp: 1, retries: 0}", "from 1 to 100"),
            ("env_file: .env", "absolute path"),
            ("pre_start: [./x]", "use an absolute path"),
            ("pre_start: {command: x, user: app}", "remove 'user'"),
            ("reload: hup", "did you mean 'HUP'"),
            ("reload: refresh", "did you mean '[refresh]'"),
            ("reload: KILL", "such as HUP"),
            ("pid_file: a.pid", "absolute path"),
            ("success_codes: [256]", "from 0 to 255"),
            ("success_codes: []", "such as [0, 3]"),
            ("depends_on: [w@]", "list its instances"),
            ("depends_on: {db: {condition: service_healthy}}", "list of job names"),
            ("depends_on: a", "cycle: 'a' -> 'a'"),
            ("runtime_directory: ../etc", "below /run"),
            ("runtime_directory: tmpfiles.d", "belongs to Holdfast or the system"),
            ("state_directory: holdfast/data", "belongs to Holdfast or the system"),
            ("state_directory: /srv/a", "below /var/lib"),
            ("socket: a.sock\nstate_directory: a", "set 'directory'"),
            ("socket: /tmp/a.sock\nprotect: tmp", "put the socket elsewhere"),
            ("ulimits: {nofile: '9:1'}", "SOFT:HARD"),
            ("ulimits: {stack: 1}", "prlimit"),
            ("limits: {memory: 512}", "between 1M and"),
            ("limits: {memory: 1.5Gi}", "did you mean '1536M'"),
            ("limits: {cpus: 500m}", "did you mean '0.5'"),
            ("limits: {cpus: nan}", "number of cores"),
            ("capabilities: [net_bind_servic]", "did you mean 'net_bind_service'"),
            ("protect: [network]", "tmp, system, home, privileges"),
            ("restart: {move_after: 0}", "'never' or a number"),
            ("restart: {delay: 1s}\nschedule: {every: 1h}", "cannot have 'restart'"),
            ("description: \"a\\nb\"", "one line"),
            ("EnvironmentFile: /a", "did you mean 'env_file'"),
            ("healthcheck: {}", "did you mean 'health'"),
            ("after: [b]", "did you mean 'depends_on'"),
        ])
    func wrongValue(fields: String, remedy: String) {
        let errors = parseErrors(jobsFile("command: [a]\n" + fields))
        #expect(errors.count == 1 && errors[0].hasPrefix("f:5:"), "\(errors)")
        #expect(errors.first?.contains(remedy) == true, "\(errors)")
    }

    @Test("A job replaces an inherited probe or hook, and keeps the other settings")
    func inheritance() throws {
        let jobs = try Self.file(
            """
            defaults:
              ready: {tcp: 1, timeout: 9m}
              health: {interval: 3s}
              pre_start: {command: x, user: root}
              restart: {policy: never, move_after: 7}
            jobs:
              w@: {command: [a], health: {tcp: "80%i"}, env_file: /e/%i, depends_on: ["d%i"]}
              w@1: {ready: notify, health: {retries: 9}, pre_start: {command: y}}
              w@2: {ready: none, health: {watchdog: 5s}, pre_start: []}
              tick: {command: [a], schedule: {every: 1h}}
            queues:
              q: {}
            """
        ).jobs.map(\.spec)
        let expected = [
            """
            ready: {notify: true, timeout: 9m}
            health: {tcp: 801, interval: 3s, retries: 9}
            pre_start: y
            env_file: /e/1
            """,
            "health: {watchdog: 5s}\nenv_file: /e/2",
            "ready: {tcp: 1, timeout: 9m}\npre_start: {command: x, user: root}",
            "ready: {timeout: 9m}\npre_start: {command: x, user: root}",
        ]
        #expect(jobs.map(\.plan) == (try expected.map { try Self.job($0).plan }))
        #expect(jobs[1].dependencies.map(\.text) == ["d2"])
        #expect(jobs.map(\.restart.moveAfter) == [7, 7, 7, 3])
        for job in jobs { #expect(try JobDocument(job).spec() == job) }
    }

    @Test(
        "A queue refuses the fields of a service",
        arguments: [
            "ready: notify", "reload: HUP", "pid_file: /a", "depends_on: b", "runtime_directory: a",
        ])
    func queue(field: String) {
        let errors = parseErrors("version: 1\nqueues:\n  q: {\(field)}\n")
        #expect(errors.count == 1 && errors[0].contains("a queue"), "\(errors)")
    }

    @Test("A cycle is reported with its path, and a queue is no dependency")
    func dependencies() {
        let errors = parseErrors(
            """
            version: 1
            defaults: {command: [x]}
            jobs:
              a: {depends_on: [b, q]}
              b: {depends_on: c}
              c: {depends_on: [d, elsewhere]}
              d: {depends_on: b}
            queues: {q: {}}
            """)
        #expect(
            errors == [
                "f:4:19: 'a' depends on 'q', which is a queue; a queue is never ready or "
                    + "finished, so remove it from 'depends_on'",
                "f:5:19: 'depends_on' forms a cycle: 'b' -> 'c' -> 'd' -> 'b'; remove one of "
                    + "these dependencies",
            ])
    }

    @Test("A long chain of dependencies is searched without recursion")
    func longChain() throws {
        let keys = try (0...10_000).map { try Key("j\($0)") }
        let jobs = zip(keys, keys.dropFirst()).map { key, next in
            var spec = JobSpec(command: ["x"])
            spec.dependencies = [next]
            return (key, spec)
        }
        var graph = DependencyGraph(jobs)
        #expect(graph.problems.isEmpty && graph.unresolvedKeys == [keys[10_000]])
        graph.resolve(keys[10_000], as: .init(jobs[0].1))
        #expect(graph.problems.map { $0.reason.hasSuffix("'j20' -> … -> 'j1'") } == [true])
    }

    @Test(
        "Risky settings get a note or an error",
        arguments: [
            ("env: {PGPASSWORD: x}", "'env_file'"),
            ("env: {DB_PASSWORD_FILE: /a, TOKEN_COUNT: 1}", nil),
            ("stop: {grace: 6m}", nil),
            ("reload: [kill, -HUP, $MAINPID]", "is not expanded"),
            ("reload: kill -HUP $MAINPID", nil),
            ("pre_start: source /a", "as in bash"),
            ("depends_on: onse", "not in this file"),
        ] as [(String, String?)])
    func notes(fields: String, expected: String?) throws {
        let file = try Self.file(
            "jobs: {once: {command: [x], restart: on-failure, runtime_directory: once}, "
                + "a: {command: [x], \(fields)}}")
        let notes = (file.hazards().diagnostics + file.advice + file.externalDependencyNotes).map(
            \.message)
        #expect(
            notes.map { $0.contains(expected ?? "") } == (expected == nil ? [] : [true]), "\(notes)"
        )
    }

    @Test(
        "A variable that a shell drops is an error",
        arguments: [("shell: x", "a.b", 1), ("shell: x", "a_1", 0), ("command: [x]", "a.b", 0)])
    func droppedVariable(command: String, name: String, count: Int) throws {
        let notes = try Self.file("jobs: {a: {\(command), env: {\(name): c}}}").hazards()
            .diagnostics
        #expect(notes.count { $0.message.contains("drops the variable 'a.b'") } == count)
        #expect(notes.count == count)
    }
}
