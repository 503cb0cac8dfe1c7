import Glibc
import HoldfastAPI
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// The behavior that programs expect from the supervisors that they were written for.
    @Suite("Service behavior", .timeLimit(.minutes(4)))
    struct ServiceBehaviorTests {
        /// Returns a command that applies jobs, in which `$PWD` is the test's directory.
        private static func apply(_ jobs: String, _ options: String = "") -> String {
            "echo \"{version: 1, defaults: {directory: $PWD}, jobs: {\(jobs)}}\" | "
                + "holdfast apply - \(options)"
        }

        @Test(
            "A job with 'restart: on-host-loss' moves and fails over, but stays down after an exit")
        func hostLoss() throws {
            try Cluster.runFormed { cluster in
                try cluster.expectCommand(
                    "echo '{version: 1, jobs: {a: {shell: x, port: 80, restart: never}}}' | "
                        + "holdfast check - 2>&1", prints: "does not fail over")
                try cluster.expectCommand(
                    Self.apply("web: {command: [sleep, '1000'], restart: on-host-loss}"))
                try cluster.expectCommand(
                    "holdfast drill web --yes && holdfast move web h3", prints: "nothing is killed")
                let before = try cluster.waitUntilRunning("web")
                cluster.hosts[2].kill()
                _ = try cluster.waitUntilRunning("web", above: before.token ?? 0)
                try cluster.expectCommand("holdfast signal web KILL")
                try cluster.retryUntilSuccess("holdfast ps web | grep -w failed")
            }
        }

        /// A program that records its signals, and exits half a second after the first INT or TERM.
        private static let server = """
            import signal, sys, time
            end = time.time() + 1000
            def record(text): print(text, file=open(sys.argv[1], "a"))
            def handle(number, _):
                global end
                record(signal.Signals(number).name[3:])
                if number in (2, 15): end = min(end, time.time() + 0.5)
            for number in (1, 2, 10, 15): signal.signal(number, handle)
            record("started")
            while time.time() < end: time.sleep(0.02)
            """

        @Test("Signals reach the program of a shell job, and each process gets one stop signal")
        func signals() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                try TestFile.write(Self.server, to: cluster.scratch.path + "/server")
                try cluster.expectCommand(
                    Self.apply(
                        "a: {shell: 'cd . && python3 server a', reload: HUP, stop: {signal: INT}}, "
                            + "b: {shell: 'trap : TERM; python3 server b', stop: {processes: all}}, "
                            + "c: {shell: 'python3 server c | cat', stop: {processes: all, command: [sync]}}"
                    ))
                try cluster.retryUntilSuccess("test $(cat a b c | wc -l) = 3")
                try cluster.expectCommand(
                    "holdfast reload a && holdfast signal a USR1 && sleep 0.3 && holdfast stop a b c"
                )
                try cluster.expectCommand(
                    "echo $(cat a b c).", prints: "started HUP USR1 INT started TERM started TERM.")
            }
        }

        @Test("A stale PID file is removed, but not the file of a live process or another file")
        func stalePIDFile() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                try cluster.expectCommand(
                    "echo 'test ! -e $1 || exit; sleep 1000 & echo $! > $1' > daemon; "
                        + "echo \(getpid()) > live; echo text > other; "
                        + Self.apply(
                            ["a", "live", "other"].map {
                                "\($0): {command: [sh, daemon, \($0)], pid_file: $PWD/\($0)}"
                            }.joined(separator: ", ")), status: 1)
                let before = try cluster.waitUntilRunning("a")
                try cluster.expectCommand("kill -KILL $(cat a)")
                _ = try cluster.waitUntilRunning("a", above: before.token ?? 0)
                try cluster.expectCommand("cat live other", prints: "\(getpid())\ntext")
            }
        }

        @Test(
            "A reload reads the environment file again, and limits that cannot apply start the job")
        func environmentAndLimits() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                try cluster.expectCommand(
                    "echo node.role=old > env; "
                        + Self.apply(
                            "a: {command: [sleep, '1000'], env_file: $PWD/env, limits: {pids: unlimited}, "
                                + "ulimits: {nofile: 2000000000}, reload: [printenv, node.role]}"))
                try cluster.expectCommand("echo node.role=new > env; holdfast reload a")
                try cluster.retryUntilSuccess("holdfast logs a | grep -x new")
                try cluster.expectCommand("holdfast logs a", prints: "'ulimits.nofile' is lowered")
            }
        }

        @Test("All processes of a probe that timed out are killed")
        func probeTimeout() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                try cluster.expectCommand(
                    "echo 'echo $$ >> pids; exec sleep 1000' > client; "
                        + Self.apply(
                            "a: {command: [sleep, '1000'], health: {interval: 100ms, timeout: 500ms, "
                                + "retries: 100, command: 'mkdir passed && exit; setsid -f sh client; timeout 99 sh client | cat'}}"
                        ))
                try cluster.retryUntilSuccess("test $(wc -l < pids) -ge 8")
                try cluster.expectCommand("! ps -p $(head -n 6 pids | paste -sd ,)")
            }
        }

        @Test(
            "A requested kill does not fail a revision, and --auto-revert reverts the whole command"
        )
        func rollback() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                func jobs(_ web: String, _ version: Int) -> String {
                    "web: {shell: \(web)}, worker: {shell: sleep 100\(version)}, "
                        + "nightly: {shell: echo \(version), schedule: {cron: '@yearly'}}"
                }
                try cluster.expectCommand(Self.apply(jobs("sleep 1000", 1)))
                let before = try cluster.waitUntilRunning("web")
                try cluster.expectCommand("holdfast signal web KILL")
                _ = try cluster.waitUntilRunning("web", above: before.token ?? 0)
                try cluster.expectCommand("! holdfast revisions web | grep failed")
                try cluster.expectCommand(
                    Self.apply(jobs("exit 1", 2) + ", new: {shell: sleep 1000}", "--auto-revert"),
                    status: 1)
                try cluster.expectCommand(
                    "holdfast get worker && holdfast get nightly && ! holdfast get new",
                    prints: "sleep 1001", "echo 1")
            }
        }

        @Test("A client of a stopped job is refused without waiting for the port's timeout")
        func stoppedPort() throws {
            try Cluster.runFormed(.init(size: 1, hasPorts: true)) { cluster in
                let port = Int.random(in: 10_000..<11_990)
                try cluster.expectCommand(
                    Self.apply(
                        "web: {command: [\(TestPrograms.peer), serve], port: {listen: \(port), timeout: 1h}}"
                    ))
                try cluster.expectCommand(
                    "holdfast stop web && { timeout 30 holdfast connect web < /dev/null; test $? != 124; }"
                )
            }
        }

        @Test("The list of alerts and 'run-now' agree with what was reported and recorded")
        func reports() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                try cluster.expectCommand(
                    "echo 'exit 1' > script; "
                        + Self.apply(
                            "a: {shell: . ./script, schedule: {cron: '@yearly'}, on_failure: touch sent}"
                        ))
                try cluster.expectCommand("holdfast run-now a")
                try cluster.retryUntilSuccess("test -e sent")
                try cluster.expectCommand(
                    """
                    echo 'exit 2' > script; export TZ=Asia/Kolkata
                    time=$(holdfast run-now a --wait 2>&1 | grep -oE '[0-9]{2}:[0-9]{2}' | head -n 1)
                    holdfast history a | grep ${time:?} && holdfast alert list
                    """, prints: "status 1")
            }
        }
    }
}
