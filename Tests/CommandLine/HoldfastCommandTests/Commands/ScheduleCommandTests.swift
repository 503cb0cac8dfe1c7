import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import HoldfastJSON
import HoldfastServer
import Testing

/// Checks the output and the exit statuses of the schedule commands.
@Suite("Schedule commands")
struct ScheduleCommandTests {
    /// Runs a command against an agent on which `billing-worker` is a scheduled job.
    private static func runWithServer(
        _ arguments: [String], prepare: (TestServer) throws -> Void = { _ in }
    ) throws -> CommandOutput {
        let server = try TestServer()
        defer { server.stop() }
        try server.apply(
            ["billing-worker"],
            #"{"shell":"bill","schedule":{"cron":"0 2 1 1 *","timezone":"UTC"}}"#)
        try prepare(server)
        return try CommandOutput.runCLI(
            arguments, socket: server.socket, environment: ["TZ": "UTC"])
    }

    /// Splits table output into rows of cells, using two spaces as the column separator.
    private static func cells(_ text: String) -> [[String]] {
        text.split(separator: "\n").map { line in
            line.split(separator: "  ").map {
                String($0.drop { $0 == " " })
            }
        }
    }

    private static func timer(
        _ key: String, _ state: ScheduledJobDocument.State,
        _ change: (inout ScheduledJobDocument) -> Void = { _ in }
    ) -> ScheduledJobDocument {
        var timer = ScheduledJobDocument(
            key: key, state: state, schedule: "30 2 * * * (Europe/Berlin)")
        change(&timer)
        return timer
    }

    @Test("timers shows each schedule's next tick and the outcome of its last tick")
    func timersTable() throws {
        let waiting = Self.timer("nightly job", .scheduled) {
            $0.next = "2020-07-02T00:30:00.000Z"
            $0.remainingSeconds = 45_000
            $0.last = "2020-07-01T00:30:00.000Z"
            $0.elapsedSeconds = 41_400
            $0.result = "exited 0"
            $0.host = "h2"
        }
        let held = Self.timer("held", .held) {
            $0.remainingSeconds = 1
            $0.note = "tick 2026 was lost with h2; 'holdfast acknowledge' says what"
        }
        let result = try Self.runWithServer(["timers"]) {
            $0.stub(
                .listTimers, ScheduledJobList(timers: [waiting, held, Self.timer("s", .stopped)]))
        }
        let lines = Self.cells(result.output)
        #expect(result.status == 0 && result.errorOutput == "")
        #expect(lines[0] == ["JOB", "NEXT", "LAST", "RESULT"])
        #expect(lines[1] == ["'nightly job'", "00:30 2 Jul 2020", "00:30 1 Jul 2020", "exited 0"])
        #expect(lines[2].prefix(2) == ["held", "held"])
        #expect(lines[2].last?.contains("acknowledge") == true)
        #expect(lines[3][1] == "stopped")
    }

    @Test("start succeeds for a scheduled job and prints the time until its next run")
    func startScheduledJob() throws {
        let result = try Self.runWithServer(["start", "nightly"]) {
            var started = KeyDocument(
                key: "nightly", state: .scheduled, basis: .consistent, desiredState: .running)
            started.nextTickSeconds = 46_800
            $0.stub(.startJob, started)
        }
        #expect(result.status == 0 && result.errorOutput == "")
        #expect(result.output == "nightly is scheduled, next run in 13h\n")
    }

    @Test("timers prints a hint on standard error if there are no schedules")
    func noTimers() throws {
        let result = try Self.runWithServer(["timers"]) {
            $0.stub(.listTimers, ScheduledJobList(timers: []))
        }
        #expect(result.status == 0 && result.output == "")
        #expect(result.errorOutput.contains("add 'schedule:' to a job"))
    }

    @Test("next lists the requested number of ticks, with notes about clock changes")
    func nextListsTicks() throws {
        let result = try Self.runWithServer(["next", "billing-worker", "-n", "2"]) {
            $0.override(.nextTicks) { request in
                let tick = UpcomingTickList.Tick(
                    tick: "2020-07-01T02:30:00+02:00", runs: nil, remainingSeconds: 60,
                    note: "the first of two: the clock is set back later")
                let ticks = Array(repeating: tick, count: request[.tickCount] ?? 0)
                request.reply(
                    .success(
                        UpcomingTickList(
                            key: "billing-worker", timeZone: "Europe/Berlin", ticks: ticks)))
            }
        }
        let lines = Self.cells(result.output)
        #expect(result.status == 0 && lines.count == 3)
        #expect(lines[0] == ["TICK", "LEFT", "RUNS", "NOTE"])
        #expect(
            lines[1] == [
                "02:30 1 Jul 2020", "1m", "the first of two: the clock is set back later",
            ])
        for count in ["0", "1001", "x"] {
            let invalid = try CommandOutput.runCLI(["next", "billing-worker", "-n", count])
            #expect(invalid.status == 64 && invalid.output == "", "\(invalid.errorOutput)")
        }
    }

    @Test("history shows each tick's start time, lateness, host, duration and result")
    func historyTable() throws {
        var ran = ScheduleTickDocument(
            tick: "2020-07-01T02:30:00+02:00", outcome: .ran, text: "ran on h2: exited 0")
        ran.host = "h2"
        ran.lateSeconds = 0.0123
        (ran.started, ran.ended) = ("2020-07-01T00:30:00.012Z", "2020-07-01T00:31:30.012Z")
        (ran.token, ran.result) = (1, "exited 0")
        var manual = ran
        (manual.token, manual.outcome, manual.result) = (2, .failed, "exited 3")
        manual.isManual = true
        let missed = ScheduleTickDocument(
            tick: "2020-06-30T02:30:00+02:00", outcome: .missed, text: "missed: paused", count: 7)
        let ticks = [missed, ran, manual]
        var run = RunDocument(
            token: 1, host: "h1", exitReason: .exited, code: 3, at: TestServer.time,
            durationSeconds: 90)
        run.failed = true
        let runs = RunList(runs: [run])
        let result = try Self.runWithServer(["history", "billing-worker"]) {
            $0.stub(
                .tickHistory,
                TickHistory(
                    key: "billing-worker", decided: TestServer.time, ticks: ticks))
            $0.stub(.listRuns, runs)
        }
        let lines = Self.cells(result.output)
        #expect(lines[0] == ["STARTED", "LATE", "HOST", "DURATION", "RUN", "RESULT"])
        #expect(lines[1] == ["00:30:00 30 Jun 2020", "7 ticks missed: paused"])
        #expect(lines[2] == ["00:30:00 1 Jul 2020", "12ms", "h2", "1m30s", "1", "exited 0"])
        // A manual run has no lateness.
        #expect(
            lines[3] == ["00:30:00 1 Jul 2020", "h2", "1m30s", "2", "failed: exited 3 (manual)"])
        #expect(result.output.split(separator: "\n").allSatisfy { $0.count <= 80 })
        let forgotten = try Self.runWithServer(["history", "billing-worker"]) {
            $0.stub(
                .tickHistory,
                TickHistory(key: "billing-worker", decided: TestServer.time, ticks: []))
            $0.stub(.listRuns, runs)
        }
        // A run stays in the history for longer than the outcome of its tick.
        #expect(Self.cells(forgotten.output)[1].suffix(2) == ["1", "failed: exited 3"])
    }

    @Test(
        "why exits 0, 1 or 3 depending on the tick's outcome",
        arguments: ScheduleTickDocument.Outcome.allCases)
    func whyExitStatus(outcome: ScheduleTickDocument.Outcome) throws {
        let result = try Self.runWithServer(["why", "billing-worker", "--at", outcome.rawValue]) {
            $0.override(.explainTick) { request in
                let tick = ScheduleTickDocument(
                    tick: request[.tickTime], outcome: outcome, text: "became \(outcome.rawValue)")
                request.reply(.success(tick))
            }
        }
        let status: Int32 =
            switch outcome {
            case .ran, .running, .pending, .queued, .undecided: 0
            case .failed, .failedToStart, .skipped, .missed, .lost, .held, .rescheduled: 1
            case .expired, .none, .unknown: 3
            }
        #expect(result.status == status)
        #expect(
            result.output.replacing(": failed: ", with: ": ")
                == "\(outcome.rawValue): became \(outcome.rawValue)\n")
    }

    @Test("audit prints the counts that it checked, and exits 1 if it finds a problem")
    func auditReportsFindings() throws {
        /// Reports a problem if the request has the parameter `since`.
        func prepare(_ server: TestServer) {
            server.override(.auditSchedules) { request in
                let findings = request[.auditSince].map {
                    [ScheduleAuditDocument.Finding(key: "a", text: "since \($0)")]
                }
                request.reply(
                    .success(
                        ScheduleAuditDocument(
                            schedules: 1, ticks: 2, runs: 1, findings: findings ?? [])))
            }
        }
        let clean = try Self.runWithServer(["timers", "--verify"], prepare: prepare)
        #expect(clean.status == 0 && clean.errorOutput == "")
        #expect(clean.output == "1 schedule, 2 ticks, 1 run: no gaps or duplicates found\n")
        let result = try Self.runWithServer(
            ["timers", "--verify", "--since", "2h"], prepare: prepare)
        #expect(result.status == 1)
        #expect(result.output == "1 schedule, 2 ticks, 1 run: 1 problem\n")
        #expect(result.errorOutput == "a: since 2h\n")
        let incomplete = try Self.runWithServer(["timers", "--verify"]) {
            $0.stub(
                .auditSchedules,
                ScheduleAuditDocument(
                    schedules: 3, ticks: 0, runs: 0, uncomputed: 2, findings: []))
        }
        #expect(incomplete.status == 1)
        #expect(incomplete.errorOutput.contains("2 schedules could not be checked for gaps"))
        let json = try Self.runWithServer(
            ["timers", "--verify", "--since", "2h", "--json"], prepare: prepare)
        #expect(json.status == 1 && json.errorOutput == "")
        let document = try JSON.decode(ScheduleAuditDocument.self, from: json.output.utf8)
        #expect(document.findings.first?.text == "since 2h")
    }

    @Test("apply always compares run durations with the schedule, check only with --cluster")
    func typicalRunDuration() throws {
        let server = try TestServer()
        defer { server.stop() }
        var timer = Self.timer("slow", .scheduled)
        timer.typicalDurationSeconds = 90
        server.stub(.listTimers, ScheduledJobList(timers: [timer]))
        let file =
            "version: 1\njobs:\n  slow:\n    command: [/bin/true]\n    schedule: {every: 1m}\n"
        let note =
            "(standard input):5:23: note: 'slow' usually runs for 1m30s, but its ticks are 1m apart"
        let offline = try CommandOutput.runCLI(["check", "-"], socket: "/nonexistent", input: file)
        #expect(offline.status == 0 && offline.errorOutput == "")
        let online = try CommandOutput.runCLI(
            ["check", "--cluster", "-"], socket: server.socket, input: file)
        #expect(online.status == 0 && online.errorOutput.hasPrefix(note), "\(online.errorOutput)")
        let unreachable = try CommandOutput.runCLI(
            ["check", "--cluster", "-"], socket: "/nonexistent", input: file)
        #expect(unreachable.status == 69 && unreachable.errorOutput.contains("cannot reach"))
        var row = ApplyResult.JobResult(key: "slow", outcome: .created)
        row.typicalDurationSeconds = 90
        var deployment = DeploymentDocument(
            number: 1, state: .succeeded, started: "", jobs: 0, done: 0, summary: "")
        deployment.ended = ""
        server.stub(.applyJobs, ApplyResult(deployment: deployment, results: [row]))
        let applied = try CommandOutput.runCLI(["apply", "-"], socket: server.socket, input: file)
        #expect(applied.status == 0 && applied.errorOutput.hasPrefix(note))
        #expect(applied.output.contains("created"))
    }

    @Test(
        "run-now, pause, resume and acknowledge print the resulting state",
        arguments: [
            (
                ["run-now", "billing-worker"],
                "requested a run of 'billing-worker'; see 'holdfast history "
            ),
            (["pause", "billing-worker"], "'billing-worker' is paused"),
            (
                ["pause", "billing-worker", "--for", "2h", "--note", "why not"],
                "'billing-worker' is paused"
            ),
            (["resume", "billing-worker"], "resumed the schedule of 'billing-worker'"),
            (["acknowledge", "billing-worker"], "recorded the tick of 'billing-worker' as lost"),
            (
                ["acknowledge", "billing-worker", "--again"],
                "the lost tick of 'billing-worker' will run again"
            ),
        ])
    func actionsPrintNewState(arguments: [String], text: String) throws {
        // A tick is held only after the loss of a host.
        let acknowledged = Self.timer("billing-worker", .scheduled)
        var server: TestServer?
        let result = try Self.runWithServer(arguments) {
            server = $0
            $0.stub(.acknowledgeTick, acknowledged)
        }
        #expect(result.status == 0 && result.output.hasPrefix(text), "\(result.output)")
        if let request = server?.requests(to: .pauseSchedule).first {
            let hasOptions = arguments.contains("--for")
            #expect(request[.pauseDuration] == (hasOptions ? .seconds(7200) : nil))
            #expect(request[.note] == (hasOptions ? "why not" : nil))
        }
        if let request = server?.requests(to: .acknowledgeTick).first {
            #expect(request[.again] == arguments.contains("--again"))
        }
        let json = try Self.runWithServer(arguments + ["--json"]) {
            $0.stub(.acknowledgeTick, acknowledged)
        }
        let timer = try JSON.decode(ScheduledJobDocument.self, from: json.output.utf8)
        #expect(timer.key == "billing-worker" && json.status == 0)
    }

    @Test(
        "Each schedule command reports an unknown key and exits 4",
        arguments: [
            ["next", "x"], ["history", "x"], ["why", "x", "--at", "2020-07-01"],
            ["run-now", "x"], ["pause", "x"], ["resume", "x"], ["acknowledge", "x"],
        ])
    func unknownKey(arguments: [String]) throws {
        let result = try Self.runWithServer(arguments)
        #expect(result.status == 4 && result.output == "")
        #expect(
            result.errorOutput.contains("'x'")
                && result.errorOutput.contains("no job or lock has this name"))
    }

    @Test(
        "Invalid arguments are rejected before the agent is contacted",
        arguments: [
            ["pause", "a", "--for", "0s"], ["pause", "a", "--for", "-1h"],
            ["pause", "a", "--for", "2 fortnights"], ["next"], ["timers", "--verify", "a"],
        ])
    func invalidArguments(arguments: [String]) throws {
        let result = try CommandOutput.runCLI(arguments, socket: "/nonexistent/holdfast.sock")
        #expect(
            result.status == 64 && result.output == "", "\(result.status) \(result.errorOutput)")
        #expect(!result.errorOutput.contains("/nonexistent"))
    }
}
