import Glibc
import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import HoldfastJSON
import HoldfastRecords
import HoldfastSpec
import TestSupport
import Testing

@Suite("Commands")
struct CommandTests {
    static func withServer(_ body: (TestServer) throws -> Void) throws {
        let server = try TestServer()
        defer { server.stop() }
        try body(server)
    }

    static let jobs = """
        version: 1
        jobs:
          billing-worker:
            command: [/bin/sleep, "600"]
          "odd key":
            shell: sleep 600
        """

    /// Starts the jobs of `jobs` in order, so that their process IDs are 4121 and 4122.
    static func startJobs(on server: TestServer) throws {
        for job in try JobsFile.parse(text: Self.jobs, file: "jobs.yaml").jobs {
            try server.apply([job.key.text], JobDocument(job.spec).json)
            try server.call(EndpointRequest(.getKey, job.key.text).with(.wait, .seconds(60)))
        }
    }

    // MARK: - Locating jobs

    @Test("whereis prints the host and PID of a running job")
    func whereisPrintsLocation() throws {
        try Self.withServer { server in
            try Self.startJobs(on: server)
            let result = try CommandOutput.runCLI(
                ["whereis", "billing-worker"], socket: server.socket)
            #expect(result.output == "h1 4121\n" && result.errorOutput == "" && result.status == 0)
            let json = try CommandOutput.runCLI(
                ["whereis", "odd key", "--json"], socket: server.socket)
            let document = try JSON.decode(KeyDocument.self, from: json.output.utf8)
            #expect(document.key == "odd key" && document.pid == 4122 && json.status == 0)
        }
    }

    @Test("whereis passes its options to the agent")
    func whereisOptions() throws {
        try Self.withServer { server in
            try Self.startJobs(on: server)
            let cases: [([String], start: Bool, stale: Bool, wait: Duration?)] = [
                ([], true, false, nil), (["--no-start"], false, false, nil),
                (["--stale"], false, true, nil),
                (["--timeout", "1m30s"], true, false, .seconds(90)),
            ]
            for (options, start, stale, wait) in cases {
                let result = try CommandOutput.runCLI(
                    ["whereis", "billing-worker"] + options, socket: server.socket)
                #expect(result.output == "h1 4121\n" && result.status == 0)
                #expect(result.errorOutput.contains("cache") == options.contains("--stale"))
                let request = try #require(server.requests(to: .getKey).last)
                #expect(request[.start] == start && request[.stale] == stale)
                // The request has the time that is left.
                let used = (wait ?? .zero) - (request[.wait] ?? .zero)
                #expect((request[.wait] == nil) == (wait == nil))
                #expect((Duration.zero ..< .seconds(5)).contains(used))
            }
        }
    }

    /// Key states, each with the exit status and the message that `whereis` must produce.
    static let states: [(KeyDocument.State, Int32, String)] = [
        (.stopped, 3, "its state is stopped\nhint: start it with 'holdfast start x'"),
        (.pending, 3, "its state is pending: no host fits"),
        (.scheduled, 3, "its state is scheduled"),
        (.backoff, 3, "backoff"),
        (.starting, 3, "its state is starting"),
        (.frozen, 3, "its state is frozen"),
        (.stopping, 3, "its state is stopping"),
        (.finished, 3, "its state is finished"),
        (.failed, 3, "last run: exited 7 on h2"),
        (.unknown, 69, "its state is unknown"),
    ]

    @Test("whereis explains why a job is not running", arguments: states)
    func whereisNotRunning(state: KeyDocument.State, status: Int32, message: String) throws {
        try Self.withServer { server in
            server.stub(
                .getKey,
                KeyDocument(
                    key: "x", state: state, reason: state == .pending ? "no host fits" : nil,
                    basis: .consistent, desiredState: .running,
                    last: state == .failed
                        ? RunDocument(
                            token: 1, host: "h2", exitReason: .exited, code: 7,
                            at: TestServer.time)
                        : nil))
            let result = try CommandOutput.runCLI(["whereis", "x"], socket: server.socket)
            #expect(result.status == status && result.output == "")
            let isKnown = state != .unknown
            #expect(
                result.errorOutput.hasPrefix(
                    isKnown
                        ? "error: 'x' is not running: "
                        : "error: cannot determine whether 'x' is running: "))
            #expect(result.errorOutput.contains(message), "\(result.errorOutput)")
            let json = try CommandOutput.runCLI(["whereis", "x", "--json"], socket: server.socket)
            #expect(json.status == status && json.output.contains(state.rawValue))
        }
    }

    @Test("An unknown key exits 4, and a missing quorum or agent exits 69")
    func errorExitStatuses() throws {
        try Self.withServer { server in
            let unknown = try CommandOutput.runCLI(["whereis", "x"], socket: server.socket)
            #expect(unknown.status == 4)
            #expect(unknown.errorOutput.hasPrefix("error: cannot find 'x': no job or lock"))
            server.loseQuorum(for: .getKey)
            try server.reportNoQuorum()
            let minority = try CommandOutput.runCLI(["whereis", "x"], socket: server.socket)
            #expect(minority.status == 69)
            #expect(minority.errorOutput.contains("no quorum: 1 of 3 voters reachable"))
            let status = try CommandOutput.runCLI(["status"], socket: server.socket)
            #expect(status.status == 69 && status.output.hasPrefix("no quorum: 1 of 3\n"))
        }
        let noAgent = try CommandOutput.runCLI(["whereis", "x"], socket: "/tmp/no-such.sock")
        #expect(noAgent.status == 69)
        #expect(
            noAgent.errorOutput.hasPrefix("error: cannot reach the agent at /tmp/no-such.sock: "))
    }

    @Test("kv put --no-quorum retry retries with a delay until it succeeds or times out")
    func retriesWithoutQuorum() throws {
        try Self.withServer { server in
            server.loseQuorum(for: .putEntry)
            let put = ["kv", "put", "a", "b", "--no-quorum", "retry"]
            let timedOut = try CommandOutput.runCLI(
                put + ["--timeout", "2s"], socket: server.socket)
            let count = server.requests(to: .putEntry).count
            #expect(
                timedOut.status == 69 && (2...10).contains(count),
                "\(count): \(timedOut.errorOutput)")
            let retrying = try TestProcess(
                [CommandOutput.programDirectory + "/holdfast"] + put + ["--socket", server.socket])
            try server.waitUntil("a second attempt") { _ in
                server.requests(to: .putEntry).count >= count + 2
            }
            server.restore(.putEntry)
            #expect(retrying.waitForExit().status == 0)
        }
    }

    @Test("A retried put keeps its --until deadline and gives up once the deadline passes")
    func retryKeepsExpiry() throws {
        try Self.withServer { server in
            server.loseQuorum(for: .putEntry)
            var now = timespec()
            clock_gettime(CLOCK_REALTIME, &now)
            func put(until seconds: Int) throws -> TestProcess {
                let end = Timestamp.format(
                    WallTime(milliseconds: Int64(now.tv_sec + seconds) * 1000))
                return try TestProcess(
                    [
                        CommandOutput.programDirectory + "/holdfast", "kv", "put", "a", "b",
                        "--no-quorum", "retry",
                    ]
                        + ["--until", end, "--socket", server.socket, "--json"])
            }
            let delayed = try put(until: 600)
            try server.waitUntil("six attempts") { _ in server.requests(to: .putEntry).count >= 6 }
            server.restore(.putEntry)
            #expect(delayed.waitForExit().status == 0)
            let durations = server.documents(sentTo: .putEntry).compactMap(\.until)
            let elapsed = try #require(durations.first) - (try #require(durations.last))
            // Attempts are 200 ms apart.
            #expect(elapsed >= 0.9, "\(durations)")

            server.loseQuorum(for: .putEntry)
            clock_gettime(CLOCK_REALTIME, &now)
            let tooLate = try put(until: 3).waitForExit()
            #expect(tooLate.status == 69, "\(tooLate.errorOutput)")
            #expect(tooLate.errorOutput.contains("nothing was changed"), "\(tooLate.errorOutput)")
            #expect(tooLate.output.contains("\"not-committed\""), "\(tooLate.output)")
        }
    }

    @Test(
        "With --json, every error is also printed as a document on standard output",
        arguments: [
            (["whereis", "x", "--json"], 4), (["start", "x", "--json"], 4),
            (["get", "x", "-o", "json"], 4), (["apply", "/nonexistent", "--json"], 65),
            (["kv", "get", "x", "--json"], 4), (["whereis", "--json"], 64),
            (["kv", "put", "a", "--json"], 64), (["whereis", "a", "b", "--output=json"], 64),
        ] as [([String], Int32)])
    func jsonErrors(arguments: [String], status: Int32) throws {
        try Self.withServer { server in
            let result = try CommandOutput.runCLI(arguments, socket: server.socket)
            #expect(result.status == status && result.errorOutput.hasPrefix("error: "))
            let error = try JSON.decode(ErrorDocument.self, from: result.output.utf8)
            #expect(error.exit == status && result.errorOutput.contains(error.cause))
        }
        let put = ["kv", "put", "a", "b", "--json"]
        let noAgent = try CommandOutput.runCLI(put, socket: "/tmp/no-such.sock")
        #expect(try JSON.decode(ErrorDocument.self, from: noAgent.output.utf8).exit == 69)
        let plain = try CommandOutput.runCLI(["whereis", "x"], socket: "/tmp/no-such.sock")
        #expect(plain.output == "")
    }

    @Test("An overlong socket path and a closed standard output produce clear errors")
    func longSocketPathAndClosedOutput() throws {
        let long = try CommandOutput.runCLI(
            ["status"], socket: "/tmp/" + String(repeating: "x", count: 200))
        #expect(long.status == 64 && long.errorOutput.contains("205 bytes, at most 107"))
        let closed = try TestProcess([
            "/bin/sh", "-c",
            "\(CommandOutput.programDirectory)/holdfast --version >&-; echo $? >&2",
        ]).waitForExit()
        #expect(
            closed.errorOutput.contains("standard output is closed")
                && closed.errorOutput.hasSuffix("74\n"))
    }

    @Test("A put with an unknown outcome suggests checking with 'kv get'")
    func unknownPutOutcome() throws {
        let result = try CannedResponseServer.withResponse(
            "HTTP/1.1 200 OK\r\ncontent-length: 50\r\n\r\n{"
        ) {
            try CommandOutput.runCLI(["kv", "put", "k", "v", "--bucket", "b"], socket: $0)
        }
        #expect(result.status == 75)
        #expect(
            result.errorOutput.contains("check with 'holdfast kv get k --bucket b'"),
            "\(result.errorOutput)")
    }

    @Test("A truncated response exits 75 for a change and 69 for a query")
    func truncatedResponse() throws {
        for (arguments, status) in [(["stop", "x"], Int32(75)), (["whereis", "x"], 69)] {
            let result = try CannedResponseServer.withResponse(
                "HTTP/1.1 200 OK\r\ncontent-length: 50\r\n\r\n{"
            ) {
                try CommandOutput.runCLI(arguments, socket: $0)
            }
            #expect(result.status == status, "\(result.errorOutput)")
        }
    }

    @Test(
        "A malformed response causes an error, not a crash",
        arguments: [
            "", "garbage\r\n\r\n", "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}",
            "HTTP/1.1 200 OK\r\ncontent-length: 4\r\n\r\n[1,2", "HTTP/1.1 500 No\r\n\r\n",
            "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\nFFFFFFFFFF\r\n",
        ])
    func malformedResponse(response: String) throws {
        let result = try CannedResponseServer.withResponse(response) {
            try CommandOutput.runCLI(["whereis", "x"], socket: $0)
        }
        #expect(result.status == 69 && result.output == "")
        #expect(
            result.errorOutput.contains(/^error: (no|invalid) response from the agent/),
            "\(result.errorOutput)"
        )
    }

    @Test(
        "An invalid command line exits 64 with an error and a hint",
        arguments: [
            [], ["whereis"], ["whereis", "a", "b"], ["whereis", ""], ["whereis", "a\nb"],
            ["fly"], ["whereis", "x", "--timeout", "5"], ["whereis", "x", "--timeout", "61m"],
            ["stop", "x", "--timeout", "2h"], ["whereis", "x", "--jsn"], ["run", "x"],
            ["run", "x", "--restart", "often", "--", "a"], ["run", "x", "--env", "A", "--", "a"],
            ["stop", "x", "--timeout", "1s", "--no-wait"], ["logs", "x", "-n", "-1"],
            ["get", "-o", "xml"], ["dev", "--hosts", "0"], ["dev", "--hosts", "16"],
            ["dev", "--term", "1ms"], ["dev", "--base-port", "0"],
        ])
    func invalidCommandLine(arguments: [String]) throws {
        let result = try CommandOutput.runCLI(arguments)
        guard !arguments.isEmpty else {
            #expect(result.status == 0 && result.output.contains("help --all"))
            return
        }
        #expect(result.status == 64 && result.output == "")
        #expect(result.errorOutput.hasPrefix("error: invalid command line: "))
        #expect(result.errorOutput.split(separator: "\n").count == 2, "\(result.errorOutput)")
        #expect(result.errorOutput.contains("\nhint: "), "\(result.errorOutput)")
    }

    // MARK: - Changing jobs

    @Test("apply creates the jobs in a file and reports the outcome for each")
    func applyReportsOutcomes() throws {
        try Self.withServer { server in
            let first = try CommandOutput.runCLI(
                ["apply", "-"], socket: server.socket, input: Self.jobs)
            // The jobs start concurrently, so their order and process IDs vary.
            #expect(
                first.output.replacing(/412[12]/, with: "N").split(separator: "\n").sorted() == [
                    "'odd key'       created    running on h1 (pid N)",
                    "JOB             OUTCOME    NOTE",
                    "billing-worker  created    running on h1 (pid N)",
                ])
            #expect(first.status == 0)
            let second = try CommandOutput.runCLI(
                ["apply", "-", "--json"], socket: server.socket, input: Self.jobs)
            let result = try JSON.decode(ApplyResult.self, from: second.output.utf8)
            #expect(result.results.map(\.outcome) == [.unchanged, .unchanged])
        }
    }

    @Test("apply reports each error in a file with its location, exits 65 and sends nothing")
    func applyInvalidFile() throws {
        try Self.withServer { server in
            let text = "version: 1\njobs:\n  a: {comand: [x]}\n  b: {start: now}\n"
            let result = try CommandOutput.runCLI(
                ["apply", "-"], socket: server.socket, input: text)
            #expect(result.status == 65 && result.output == "")
            #expect(result.errorOutput.contains("(standard input):3:"))
            #expect(result.errorOutput.contains("did you mean 'command'?"))
            #expect(result.errorOutput.contains("(standard input):4:"))
            #expect(
                result.errorOutput.contains("\nerror: cannot use (standard input): the file has"))
            #expect(server.requests.isEmpty)
        }
        let missing = try CommandOutput.runCLI(["apply", "/nonexistent"])
        #expect(missing.status == 65)
        #expect(missing.errorOutput.hasPrefix("error: cannot read /nonexistent: no such file"))
    }

    @Test("check exits 1 for an invalid file and does not contact an agent")
    func checkWorksOffline() throws {
        let valid = try CommandOutput.runCLI(["check", "-"], input: Self.jobs)
        #expect(valid.output == "(standard input): 2 jobs, no errors\n" && valid.status == 0)
        let invalid = try CommandOutput.runCLI(["check", "-"], input: "version: 1\njobs: {a: {}}")
        #expect(
            invalid.status == 1 && invalid.output == ""
                && invalid.errorOutput.hasPrefix("(standard input):2:"))
        let missingProgram = "version: 1\njobs:\n  a: {command: [/no/such/program]}\n"
        #expect(try CommandOutput.runCLI(["check", "-"], input: missingProgram).status == 0)
        #expect(
            try CommandOutput.runCLI(["check", "-", "--local"], input: missingProgram).status == 1)
    }

    @Test("check reports everything that is missing on this machine with its position")
    func checkWithoutAgent() throws {
        let text = """
            version: 1
            defaults: {user: nobody-such}
            jobs:
              a: {command: [/etc/passwd]}
              b: {command: [/no/x], directory: /no, user: root}
              c: {command: [/etc], group: no-such, user: 4711}
              d: {command: [no-such-program], user: root}
              e: {shell: 'true', user: root, group: root, directory: /}
            """
        let result = try CommandOutput.runCLI(["check", "-", "--local"], input: text)
        let expected = [
            "2:18: user 'nobody-such' does not exist on this host",
            "4:17: command '/etc/passwd' is not executable",
            "5:17: command '/no/x' does not exist on this host",
            "5:36: directory '/no' does not exist on this host",
            "6:17: command '/etc' is not a file",
            "6:31: group 'no-such' does not exist on this host",
            "7:17: command 'no-such-program' was not found in "
                + "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
        ]
        let lines = result.errorOutput.split(separator: "\n").map(String.init)
        #expect(result.status == 1 && lines.dropLast() == expected.map { "(standard input):" + $0 })
        #expect(lines.last?.contains("permissions of the jobs' users were not checked") == true)
    }

    @Test("check exits 1 for a large file that has only a comment", .gateOnly)
    func checkRejectsLargeComment() throws {
        let huge = String(repeating: "#", count: 5_000_000)
        #expect(try CommandOutput.runCLI(["check", "-"], input: huge).status == 1)
    }

    @Test("run sends the absolute command and no directory, and prints where the job runs")
    func runSendsDefinition() throws {
        try Self.withServer { server in
            let result = try CommandOutput.runCLI(
                [
                    "run", "report", "--restart", "never", "--env", "A=1", "--env", "B=x=y",
                    "--", "./report.sh", "--flag", "-x",
                ], socket: server.socket, directory: "/usr")
            #expect(result.output == "h1 4121\n", "\(result.errorOutput)")
            let spec = try server.call(.getKey, "report").job?.spec()
            #expect(spec?.command == ["/usr/report.sh", "--flag", "-x"])
            #expect(spec != nil && spec?.directory == nil)
            #expect(spec?.restart.condition == .never)
            #expect(spec?.environment.map { "\($0.name) \($0.value)" } == ["A 1", "B x=y"])
        }
    }

    @Test("run warns if the job already exists with a different command or options")
    func runWithDifferentDefinition() throws {
        try Self.withServer { server in
            let first = try CommandOutput.runCLI(["run", "k", "--", "true"], socket: server.socket)
            #expect(first.status == 0 && first.errorOutput == "")
            let same = try CommandOutput.runCLI(["run", "k", "--", "true"], socket: server.socket)
            #expect(same.status == 0 && same.errorOutput == "", "\(same.errorOutput)")
            let other = try CommandOutput.runCLI(
                ["run", "k", "--", "false"], socket: server.socket)
            #expect(other.status == 0 && other.output == "h1 4121\n")
            #expect(other.errorOutput.contains("job k already exists with a different command"))
            let options = try CommandOutput.runCLI(
                ["run", "k", "--env", "A=1", "--", "true"], socket: server.socket)
            #expect(
                options.errorOutput.contains("with different options"), "\(options.errorOutput)")
        }
    }

    @Test("run accepts process attributes in the syntax of a jobs file")
    func runAttributes() throws {
        try Self.withServer { server in
            let result = try CommandOutput.runCLI(
                ["run", "k", "--umask", "027", "--nice=-5", "--", "true"], socket: server.socket)
            #expect(result.status == 0, "\(result.errorOutput)")
            let spec = try server.call(.getKey, "k").job?.spec()
            #expect(spec?.attributes == [.umask: 0o27, .nice: -5])
            let invalid = try CommandOutput.runCLI(["run", "k", "--umask", "27", "--", "a"])
            #expect(invalid.status == 64)
            #expect(
                invalid.errorOutput.contains("an octal number from 0 to 0777"),
                "\(invalid.errorOutput)")
        }
    }

    @Test("run rejects an invalid job definition")
    func runInvalidDefinition() throws {
        let result = try CommandOutput.runCLI(["run", "x", "--user", "", "--", "sleep"])
        #expect(result.status == 65 && result.errorOutput.contains("invalid job definition"))
    }

    @Test("stop, start, restart and delete change a job's state")
    func lifecycleCommands() throws {
        try Self.withServer { server in
            try Self.startJobs(on: server)
            let socket = server.socket
            let stopped = try CommandOutput.runCLI(["stop", "odd key"], socket: socket)
            #expect(stopped.status == 0 && stopped.output == "" && stopped.errorOutput == "")
            let down = try CommandOutput.runCLI(["whereis", "odd key"], socket: socket)
            #expect(down.status == 3 && down.errorOutput.contains(#"holdfast start "odd key""#))
            let restarted = try CommandOutput.runCLI(["restart", "billing-worker"], socket: socket)
            #expect(restarted.output == "h1 4123\n")
            let deleted = try CommandOutput.runCLI(["delete", "odd key"], socket: socket)
            #expect(deleted.status == 0 && deleted.errorOutput == "")
            #expect(try CommandOutput.runCLI(["delete", "odd key"], socket: socket).status == 4)
            #expect(try CommandOutput.runCLI(["stop", "odd key"], socket: socket).status == 4)
            let started = try CommandOutput.runCLI(
                ["start", "billing-worker", "--no-wait"], socket: socket)
            #expect(started.status == 0 && started.output == "")
            server.stub(.deleteJob, try server.call(.getKey, "billing-worker"))
            let slow = try CommandOutput.runCLI(["delete", "billing-worker"], socket: socket)
            #expect(slow.status == 0 && slow.output == "")
            #expect(
                slow.errorOutput.contains("deleted billing-worker; its run on h1 is still stopping")
            )
        }
    }

    // MARK: - Inspection

    static let threeHosts = HostList(hosts: [
        HostDocument(
            host: "h1", state: .up, epoch: 3, labels: ["zone": "eu"], address: "127.0.0.1:7411",
            isSelf: true, lastSeenSeconds: 0, running: 1, isVoter: true, version: "1.2"),
        HostDocument(
            host: "h2", state: .down, address: "127.0.0.1:7412", isSelf: false,
            lastSeenSeconds: 125, running: 0, isVoter: true, version: "1.1", isDrained: true),
        HostDocument(
            host: "h9", state: .removed, address: "127.0.0.1:7419", isSelf: false, running: 0,
            removedAt: TestServer.time),
    ])

    /// Acquires a lock that stays held, because the fake guard does not notice its command's exit.
    static func holdLock(_ key: String, on server: TestServer) throws {
        let result = try CommandOutput.runCLI(["lock", key, "--", "true"], socket: server.socket)
        try #require(result.status == 0, "\(result.errorOutput)")
    }

    /// Writes to the output of a running job, and waits until the agent has stored it.
    static func writeLog(_ key: String, _ text: String, on server: TestServer) throws {
        server.fakeGuard.write(key, text)
        try TestServer.poll(for: "the output") {
            try server.send("GET /v1/keys/\(key)/logs").body == Array(text.utf8)
        }
    }

    @Test("ps, hosts and status print aligned columns without color")
    func inspectionTables() throws {
        try Self.withServer { server in
            let none = try CommandOutput.runCLI(["ps"], socket: server.socket)
            #expect(none.output == "" && none.errorOutput.contains("no jobs; create some"))
            try Self.startJobs(on: server)
            let listed = try CommandOutput.runCLI(["ps"], socket: server.socket)
            let lines = listed.output.split(separator: "\n").map(String.init)
            #expect(lines[0].hasPrefix("JOB             STATE    HOST   PID"))
            #expect(lines[1].hasPrefix("billing-worker  running  h1    4121"))
            #expect(lines[2].hasPrefix("'odd key'       running  h1    4122"))
            #expect(!listed.output.contains("\u{1B}"))
            server.stub(.listHosts, Self.threeHosts)
            let hosts = try CommandOutput.runCLI(
                ["hosts"], socket: server.socket, environment: ["TZ": "UTC"])
            #expect(
                hosts.output.hasPrefix(
                    """
                    HOST  VOTER  SEEN      RTT  ADDRESS         JOBS  VERSION  LABELS   NOTE
                    h1 *  yes    now            127.0.0.1:7411     1  1.2      zone=eu
                    h2    yes    2m5s ago       127.0.0.1:7412     0  1.1               down; draining
                    h9                          127.0.0.1:7419     0                    removed 12:00
                    """))
            var document = try server.call(.status)
            (document.summary, document.warnings) = ("3 of 3 hosts; 1 job runs", ["a warning"])
            server.stub(.status, document)
            let status = try CommandOutput.runCLI(["status"], socket: server.socket)
            #expect(
                status.output.hasPrefix("3 of 3 hosts; 1 job runs\nwarning      a warning\njobs  "))
            #expect(
                status.output.contains("\ncluster      dev (") && !status.output.contains("socket"))
        }
    }

    @Test("get prints a jobs file that apply accepts")
    func getRoundTrip() throws {
        try Self.withServer { server in
            try Self.startJobs(on: server)
            let all = try CommandOutput.runCLI(["get", "-o", "yaml"], socket: server.socket)
            let parsed = try JobsFile.parse(text: all.output, file: "output")
            #expect(parsed.jobs.map(\.key.text) == ["billing-worker", "odd key"])
            let one = try CommandOutput.runCLI(["get", "odd key"], socket: server.socket)
            #expect(one.output.contains("shell: sleep 600"), "\(one.output)")
            #expect(try CommandOutput.runCLI(["get", "nobody"], socket: server.socket).status == 4)
            let json = try CommandOutput.runCLI(["get", "-o", "json"], socket: server.socket)
            #expect(try JSON.decode(KeyList.self, from: json.output.utf8).keys.count == 2)
        }
    }

    @Test("get does not print an empty list without a quorum")
    func getNothingWithoutQuorum() throws {
        try Self.withServer { server in
            let empty = try CommandOutput.runCLI(["get"], socket: server.socket)
            server.loseQuorum(for: .listKeys)
            let noQuorum = try CommandOutput.runCLI(["get"], socket: server.socket)
            #expect(empty.status == 0 && noQuorum.status == 69)
        }
    }

    @Test("get needs a quorum unless --stale is given, and does not treat a lock as a job")
    func getWithoutQuorum() throws {
        try Self.withServer { server in
            try Self.startJobs(on: server)
            try Self.holdLock("deploy", on: server)
            let lock = try CommandOutput.runCLI(["get", "deploy"], socket: server.socket)
            #expect(lock.status == 4 && lock.output == "")
            #expect(lock.errorOutput.contains("belongs to a lock"), "\(lock.errorOutput)")
            let all = try CommandOutput.runCLI(["get"], socket: server.socket)
            #expect(all.status == 0 && all.output.contains("billing-worker"))
            server.loseQuorum(for: .getKey)
            let noQuorum = try CommandOutput.runCLI(["get"], socket: server.socket)
            #expect(noQuorum.status == 69 && noQuorum.output == all.output, "\(noQuorum.output)")
            let stale = try CommandOutput.runCLI(["get", "--stale"], socket: server.socket)
            #expect(stale.status == 0 && stale.output == all.output)
            #expect(stale.errorOutput.contains("from the host's cache"))
        }
    }

    @Test("logs prints a job's output byte for byte")
    func logsPrintsOutput() throws {
        try Self.withServer { server in
            try Self.startJobs(on: server)
            try Self.writeLog("billing-worker", "first\na line\na line\n", on: server)
            let result = try CommandOutput.runCLI(
                ["logs", "billing-worker", "-n", "2"], socket: server.socket)
            #expect(result.output == "a line\na line\n" && result.status == 0)
            #expect(
                try CommandOutput.runCLI(["logs", "nobody"], socket: server.socket).status == 4)
        }
    }

    @Test("events lists past events, and events -f follows new ones until the agent exits")
    func eventsListsAndFollows() throws {
        let server = try TestServer()
        var event = EventDocument(
            index: 1, at: TestServer.time, kind: "test", text: "first \u{1B}[31m")
        server.stub(.listEvents, EventList(events: [event], index: 1))
        let stream = ScriptedStream(events: .followEvents, of: server)
        let listed = try CommandOutput.runCLI(["events"], socket: server.socket)
        #expect(listed.output.hasSuffix("first \\u{1B}[31m\n"), "\(listed.output)")
        let json = try CommandOutput.runCLI(["events", "--json"], socket: server.socket)
        #expect(try JSON.decode(EventDocument.self, from: json.output.utf8).index == 1)

        let follower = try TestProcess(
            [
                CommandOutput.programDirectory + "/holdfast", "events", "-f", "--socket",
                server.socket,
            ])
        try follower.waitForOutput("first")
        try server.waitUntil("a subscription") { _ in stream.openCount == 1 }
        (event.index, event.text) = (2, "second")
        try stream.send(event)
        try follower.waitForOutput("second")
        server.stop()
        let ended = follower.waitForExit()
        #expect(ended.status == 69)
    }

    // MARK: - Environment

    @Test("--socket takes precedence over HOLDFAST_SOCKET")
    func socketPrecedence() throws {
        try Self.withServer { server in
            let environment = ["HOLDFAST_SOCKET": server.socket]
            #expect(try CommandOutput.runCLI(["hosts"], environment: environment).status == 0)
            let overridden = try CommandOutput.runCLI(
                ["hosts"], socket: "/tmp/no-such.sock", environment: environment)
            #expect(overridden.status == 69)
            let empty = try CommandOutput.runCLI(["hosts"], environment: ["HOLDFAST_SOCKET": ""])
            #expect(empty.errorOutput.contains("/run/holdfast/holdfast.sock") || empty.status == 0)
        }
    }

    @Test("A permission error from the agent exits 77")
    func permissionDenied() throws {
        let result = try CannedResponseServer.withResponse(
            """
            HTTP/1.1 403 Forbidden\r\ncontent-length: 46\r\n\r\n\
            {"cause":"y","error":"w","exit":77,"hint":"n"}
            """
        ) { try CommandOutput.runCLI(["stop", "x"], socket: $0) }
        #expect(
            result.status == 77 && result.errorOutput == "error: w: y\nhint: n\n",
            "\(result.errorOutput)")
    }
}
