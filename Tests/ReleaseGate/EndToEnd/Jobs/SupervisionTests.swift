import Glibc
import HoldfastAPI
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Readiness, causes, reloads and signals", .timeLimit(.minutes(4)))
    struct SupervisionTests {
        private let port = Int.random(in: 10_000..<11_990)

        /// Returns a command that applies jobs, in which `$PWD` is the test's directory.
        private static func apply(_ jobs: String, _ options: String = "") -> String {
            "echo \"{version: 1, defaults: {directory: $PWD}, jobs: {\(jobs)}}\" | "
                + "holdfast apply - \(options)"
        }

        private static let loop = "while :; do sleep 0.05; done"

        @Test("A run is starting until it is ready, also across a restart of its agent")
        func readiness() throws {
            try Cluster.runFormed(.init(hasPorts: true)) { cluster in
                let peer = TestPrograms.peer
                try cluster.expectCommand(
                    Self.apply(
                        "web: {command: [\(peer), serve], port: \(self.port), reload: HUP, "
                            + "ready: {command: [test, -e, go]}, hosts: {require: {host: h2}}}",
                        "--no-wait"))
                try cluster.retryUntilSuccess("holdfast ps | grep 'starting.*its ready probe'")
                try cluster.expectCommand(
                    "(holdfast start web > started; echo $? >> started) 2> notice & "
                        + "echo hi | \(peer) ask 3 \(self.port) > heard 2>&1 &")
                try cluster.retryUntilSuccess("grep 'web is starting on h2: waiting' notice")
                let location = try cluster.expectCommand("holdfast whereis web", prints: "h2 ")
                try cluster.expectCommand("holdfast whereis web --timeout 100ms", status: 3)
                try cluster.expectCommand("holdfast reload web", status: 75, prints: "starting")
                #expect(try cluster.expectCommand("cat started heard") == "")

                // The run becomes ready while its agent is down.
                cluster.hosts[1].killAgent()
                try cluster.expectCommand("touch go")
                try cluster.hosts[1].startAgent()
                try cluster.retryUntilSuccess("grep -x 0 started")
                #expect(try cluster.expectCommand("cat started") == location + "0\n")
                try cluster.hosts[1].restartAgent()
                try cluster.waitUntilServing()
                try cluster.expectCommand("holdfast whereis web --timeout 10s", prints: location)
                try cluster.expectCommand("echo hi | holdfast connect web", prints: "hi\nbye\n")
            }
        }

        @Test("apply watches new runs together, and follows a job to another host")
        func rollout() throws {
            try Cluster.runFormed { cluster in
                let late = Self.apply(
                    "late: {shell: 'sleep 1.5; exit 1'}, once: {shell: 'exit 3', restart: never, "
                        + "success_codes: [3]}, fine: {shell: sleep 1000}", "--min-healthy-time 3s")
                try cluster.expectCommand(
                    late, status: 1, prints: "late did not stay running: exited 1",
                    "has finished: exited 3", "running on h", "1 job was applied")
                try cluster.expectCommand(
                    Self.apply(
                        "picky: {shell: sleep 1000, pre_start: 'test \\$HOLDFAST_HOST != h1', "
                            + "hosts: {prefer: {host: h1}}}", "--min-healthy-time 0"),
                    prints: "running on h", "warning: an earlier run failed on h1: pre_start failed"
                )
                let nowhere = try cluster.shell(
                    Self.apply("broken: {shell: sleep 1000, pre_start: 'echo no disk; exit 2'}"))
                #expect(nowhere.status == 1 && nowhere.seconds < 20, "\(nowhere)")
                #expect(nowhere.output.contains("\"no disk\""), "\(nowhere)")
            }
        }

        @Test("Reloads and signals reach a job from every host, exactly once")
        func reloadAndSignal() throws {
            try Cluster.runFormed(.init(size: 5, voterCount: 3)) { cluster in
                let voters = try cluster.hosts[0].api.send(.listVoters).voters
                let holder = try #require(cluster.hosts.last { !voters.contains($0.name) })
                let place = "hosts: {require: {host: \(holder.name)}}"
                func job(_ key: String, _ reload: String) -> String {
                    "\(key): {shell: 'trap \\\"echo x >> \(key)\\\" HUP; \(Self.loop)', "
                        + "reload: \(reload), \(place)}"
                }
                let command = "'test -e good && kill -HUP \\$MAINPID'"
                try cluster.expectCommand(
                    Self.apply(job("plain", "HUP") + "," + job("kept", command)))
                try cluster.expectCommand("holdfast reload kept", status: 1, prints: "status 1")
                try cluster.expectCommand("touch good")
                var count = 0
                for host in cluster.hosts {
                    for action in ["reload $key", "signal $key HUP"] {
                        count += 1
                        try cluster.expectCommand(
                            "for key in plain kept; do holdfast \(action) || exit; done", at: host)
                        try cluster.retryUntilSuccess(
                            "test $(cat plain kept | wc -l) = \(2 * count)", within: 10)
                    }
                }
                let stranger = TestAccount.nobody.commandPrefix.joined(separator: " ")
                try cluster.expectCommand("\(stranger) holdfast signal plain KILL", status: 77)
                try cluster.expectCommand("holdfast events --audit", prints: "signal HUP by root")
            }
        }

        @Test("Every end is reported with its cause and its resource use")
        func causes() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                try cluster.expectCommand(
                    Self.apply(
                        """
                        slow: {shell: sleep 1000, ready: {notify: true, timeout: 1s}, restart: never},
                         sick: {shell: sleep 1000, restart: never, on_failure: 'cat > mail',
                          health: {command: 'mkdir passed 2>&- || ! echo no database', interval: 200ms, retries: 2}},
                         forks: {shell: 'setsid sleep 1000 &', restart: on-host-loss},
                         stubborn: {shell: 'trap : TERM; \(Self.loop)', stop: {grace: 200ms}},
                         tick: {shell: id, pre_start: 'false', schedule: {every: 1s}}
                        """, "--no-wait"))
                let causes: [(String, RunDocument.Cause, String)] = [
                    ("slow", .notReady, "ready.timeout"), ("sick", .unhealthy, "health.timeout"),
                    ("forks", .daemonDied, "pid_file"),
                ]
                for (key, cause, hint) in causes {
                    let last = try cluster.wait(key, for: .finished).last
                    #expect(last?.cause == cause && last?.failed == true, "\(key)")
                    #expect(last?.cpuSeconds != nil && last?.peakMemoryBytes != nil, "\(key)")
                    try cluster.expectCommand("holdfast show \(key)", status: 1, prints: hint)
                }
                try cluster.expectCommand(
                    "holdfast whereis stubborn --timeout 10s; holdfast stop stubborn")
                try cluster.expectCommand(
                    "holdfast ps --state stopped stubborn", prints: "killed after its grace period")
                try cluster.expectCommand(
                    "holdfast show stubborn", status: 3, prints: "stop.signal")
                try cluster.expectCommand(
                    "holdfast history stubborn", prints: "CPU", "MEM", "stopped: killed after its")
                try cluster.retryUntilSuccess(
                    "holdfast history tick | grep 'failed: pre_start failed'")
                try cluster.expectCommand(
                    "holdfast events", prints: ", not ready", ", unhealthy", ", daemon died")
                try cluster.retryUntilSuccess(
                    "grep 'sick: unhealthy' mail && grep 'no database' mail")
                let stranger = TestAccount.nobody.commandPrefix.joined(separator: " ")
                let seen = try cluster.expectCommand(
                    "\(stranger) holdfast history sick --json", prints: "unhealthy")
                #expect(!seen.contains("no database"))
            }
        }

        @Test("A frozen job is neither judged nor reloaded")
        func frozenJob() throws {
            try Cluster.runFormed { cluster in
                try cluster.expectCommand(
                    Self.apply(
                        "web: {shell: 'while :; do touch alive; sleep 0.05; done', reload: CONT, "
                            + "health: {command: 'sleep 0.3; rm alive', interval: 500ms, "
                            + "timeout: 1500ms, retries: 1}, hosts: {require: {host: h1}}}"))
                let before = try cluster.waitUntilRunning("web")
                for host in cluster.hosts.dropFirst() { host.agent?.signal(SIGSTOP) }
                try cluster.retryUntilSuccess("holdfast ps | grep frozen")
                try cluster.expectCommand("sleep 2; ! holdfast reload web")
                for host in cluster.hosts.dropFirst() { host.agent?.signal(SIGCONT) }
                try cluster.waitUntilServing()
                MonotonicClock.sleep(2)
                let after = try cluster.waitUntilRunning("web")
                #expect(after.token == before.token && after.last == nil, "\(after)")
            }
        }

        @Test("The values of an environment file reach the job and its hooks, but not the agent")
        func environmentFile() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                let secret = "secret\(UInt64.random(in: (1 << 60)...UInt64.max))"
                let host = cluster.hosts[0]
                try cluster.expectCommand(
                    "echo PASSWORD=\(secret) > env; chown bin env; chmod 400 env")
                // The output of a job passes through the agent, so the jobs write to files.
                try cluster.expectCommand(
                    Self.apply(
                        "web: {shell: 'echo \\$PASSWORD > got; sleep 1000', env_file: $PWD/env, "
                            + "reload: 'echo \\$PASSWORD >> got'}, "
                            + "sick: {shell: sleep 1000, env_file: $PWD/env, restart: never, "
                            + "on_failure: 'echo \\$PASSWORD > alerted', "
                            + "health: {command: 'mkdir passed 2>&- || ! echo bad \\$PASSWORD', interval: 200ms}}",
                        "--no-wait"))
                try cluster.retryUntilSuccess("test -s got && test -s alerted")
                try cluster.expectCommand("holdfast reload web")
                #expect(
                    try cluster.expectCommand("cat got alerted")
                        == String(repeating: secret + "\n", count: 3))
                try cluster.expectCommand(
                    "holdfast backup backup && (holdfast get --show-env; holdfast ps --json; "
                        + "holdfast history sick --json; holdfast events --json; "
                        + "holdfast status --json) > responses; grep -q '\"bad ' responses")
                try cluster.expectCommand(
                    "grep -rlF \(secret) responses backup \(host.dataPath) \(host.agentLog)",
                    status: 1)
                let search = """
                    import re, sys
                    memory, found = open(f'/proc/{sys.argv[1]}/mem', 'rb', 0), set()
                    for start, end in re.findall(r'^(\\w+)-(\\w+) rw', open(f'/proc/{sys.argv[1]}/maps').read(), re.M):
                        memory.seek(int(start, 16))
                        data = memory.read(int(end, 16) - int(start, 16))
                        found |= {word for word in sys.argv[2:] if word.encode() in data}
                    print(*found)
                    """
                try TestFile.write(search, to: cluster.scratch.path + "/search")
                let agent = try #require(host.agent).processID
                // The command is in the agent's memory, which shows that the search works.
                #expect(
                    try cluster.expectCommand("python3 search \(agent) \(secret) PASSWORD")
                        == "PASSWORD\n")
            }
        }

        @Test("A daemon's socket is proxied, and a kept job can hold locks")
        func keptJob() throws {
            try Cluster.runFormed(.init(size: 1, jobsAreOperators: true)) { cluster in
                // As in nginx, the process that listens exits, and its child serves.
                let daemon = """
                    import os, socket
                    server = socket.socket(socket.AF_UNIX)
                    server.bind('d.sock'); os.chmod('d.sock', 0o666); server.listen()
                    if child := os.fork():
                        print(child, file=open('pid', 'w'), flush=True); os._exit(0)
                    while True:
                        with server.accept()[0] as client: client.send(b'daemon\\n')
                    """
                try TestFile.write(daemon, to: cluster.scratch.path + "/daemon")
                let holdfast = TestPrograms.command
                let environment = "env: {HOLDFAST_SOCKET: \(cluster.hosts[0].socket)}"
                try cluster.expectCommand(
                    Self.apply(
                        "daemon: {command: [python3, daemon], pid_file: $PWD/pid, socket: d.sock}, "
                            + "locker: {command: [\(holdfast), lock, inner, --, sleep, '1000'], "
                            + "pre_start: [\(holdfast), lock, inner, --, 'true'], "
                            + "health: {command: 'true'}, \(environment)}"))
                try cluster.expectCommand("holdfast connect daemon", prints: "daemon\n")
                try cluster.expectCommand("test \"$(holdfast whereis daemon)\" = \"h1 $(cat pid)\"")
                try cluster.wait("inner", for: .locked)
                try cluster.expectCommand("holdfast stop locker && holdfast lock inner -- true")
            }
        }
    }
}
