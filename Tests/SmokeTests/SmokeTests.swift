import Glibc
import HoldfastAPI
import Testing

@testable import ClusterHarness

/// Tests of the main features on three hosts with real processes.
///
/// These tests check order and safety, never elapsed time, so they also pass on a busy machine. As
/// root they use the packaged layout of users. The release gate checks the time limits.
@Suite("Smoke", .serialized, .timeLimit(.minutes(5)))
struct SmokeTests {
    /// Cluster options with a lease that leaves seconds for every step, even for unoptimized
    /// programs under load.
    private static let options = Cluster.Options(
        leaseSeconds: 10,
        leaseSettings: ["heartbeat: 1s", "soft: 5s", "fence: 6s", "wake_up: 2s", "kill: 1500ms"])
    /// How long to wait for a condition before the test fails, in seconds.
    private static let timeout = 90.0

    /// A running recorder job, whose log shows whether two copies ever ran at once.
    private struct RecorderService {
        let cluster: Cluster
        let first: KeyDocument
        let holder: TestHost
        let other: TestHost
        private var log: RecorderLog

        /// Declares the job `web` with `holdfast apply`, and waits until it runs.
        init(_ cluster: Cluster) throws {
            var (command, log) = cluster.recorder("web")
            try TestFile.write(
                "version: 1\njobs:\n  web: {command: \(command)}\n",
                to: cluster.scratch.path + "/jobs.yaml")
            try cluster.expectCommand("holdfast apply jobs.yaml", prints: "web")
            let first = try cluster.waitUntilRunning("web", within: SmokeTests.timeout)
            try log.wait(for: first.token)
            self.cluster = cluster
            self.first = first
            self.holder = try cluster[try #require(first.host)]
            self.other = try #require(cluster.hosts.first { $0.name != first.host })
            self.log = log
        }

        /// Waits until the job runs on another host with a higher token.
        mutating func waitForFailover() throws -> KeyDocument {
            let second = try self.cluster.waitUntilRunning(
                "web", above: try #require(self.first.token), at: self.other,
                within: SmokeTests.timeout)
            #expect(second.host != self.holder.name)
            try self.log.wait(for: second.token)
            return second
        }

        /// Checks that exactly these runs have executed, one after the other.
        mutating func expectRuns(_ runs: [KeyDocument]) throws {
            // Wait for more lines, so that an older copy that is still running has time to log.
            self.log.readNewLines()
            let target = (self.log.newest?.lineCount ?? 0) + 100
            try MonotonicClock.wait(SmokeTests.timeout, until: "the job to log 100 more lines") {
                self.log.readNewLines()
                return self.log.newest?.lineCount ?? 0 >= target
            }
            #expect(self.log.violations.first == nil, "two copies ran at once")
            #expect(self.log.runs.map(\.token) == runs.map(\.token))
            #expect(self.log.runs.map(\.processID) == runs.map(\.pid))
        }
    }

    @Test("Without cgroups, the cause is shown, and detached work finishes or its kill is reported")
    func withoutCgroups() throws {
        var options = Self.options
        (options.size, options.containment) = (1, "subreaper")
        try Cluster.runFormed(options) { cluster in
            for command in ["status", "doctor"] {
                try cluster.expectCommand(
                    "holdfast \(command) --json; true", prints: "the guard has the option --contain"
                )
            }
            try cluster.apply(
                """
                  kept:
                    shell: env -i setsid -f sh -c 'sleep 1; echo finished'; sleep 0.3
                    schedule: {cron: 0 0 29 2 *}
                  killed:
                    shell: >-
                      echo 1000 >/proc/$$/timerslack_ns;
                      env -i prlimit --locks=unlimited setsid -f sh -c 'echo; exec sleep 600' | read line
                    schedule: {cron: 0 0 29 2 *}
                """)
            for (job, outcome) in [("kept", "exited 0"), ("killed", "daemon died")] {
                try cluster.expectCommand("holdfast run-now \(job)")
                try cluster.retryUntilSuccess("holdfast history \(job) | grep '\(outcome)'")
                let history = try cluster.expectCommand("holdfast history \(job)")
                #expect(history.contains("detached") == (job == "killed"), "\(history)")
            }
            try cluster.retryUntilSuccess("holdfast logs kept | grep finished")
        }
    }

    @Test("Setup commands can be repeated, and no hint advises leaving the cluster")
    func repeatedSetup() throws {
        try Cluster.runFormed(Self.options) { cluster in
            try cluster.expectCommand("holdfast init test", prints: "already in cluster test")
            try cluster.expectCommand("holdfast init other 2>&1 | grep Keep | grep -v leave")
            try cluster.expectCommand("holdfast events --audit | grep -c 'init test' | grep -x 1")
            let last = cluster.hosts[2]
            // A host that has just joined refuses to leave until it knows which hosts are up.
            try cluster.expectCommand(
                """
                until said=$(holdfast leave 2>&1); do
                    echo "$said"; [[ $said == *'just started'* ]] || exit 1; sleep 0.2
                done
                holdfast leave
                """, at: last)
            try cluster.retryUntilSuccess("holdfast remove \(last.name)")
            try cluster.expectCommand("holdfast remove h9", status: 65)
        }
    }

    @Test("A restarted agent does not record old events again")
    func eventsAfterRestart() throws {
        try Cluster.runFormed(Self.options) { cluster in
            try cluster.expectCommand(
                "echo '{version: 1, queues: {mail: {concurrency: 1}}}' | holdfast apply -")
            let count = "holdfast events | grep -cE 'job created|h2 .*lease 1 acquired'"
            try cluster.retryUntilSuccess("\(count) | grep -x 2")
            try cluster.hosts[0].restartAgent()
            try cluster.retryUntilSuccess("holdfast queue add mail --key a -- true")
            try cluster.expectCommand("holdfast queue wait mail a && \(count) | grep -x 2")
        }
    }

    @Test("Every host locates a job, and it fails over with a higher token when its host is killed")
    func failover() throws {
        try Cluster.runFormed(Self.options) { cluster in
            var service = try RecorderService(cluster)
            let pid = try #require(service.first.pid)
            for host in cluster.hosts {
                let location = try cluster.expectCommand("holdfast whereis web", at: host)
                #expect(location == "\(service.holder.name) \(pid)\n")
            }
            service.holder.kill()
            let second = try service.waitForFailover()
            #expect(!ProcessTable.isAlive(pid))
            #expect(second.last?.exitReason == .lost)
            try service.expectRuns([service.first, second])
        }
    }

    @Test("A host whose agent hangs stops its job before another host starts it")
    func fencing() throws {
        try Cluster.runFormed(Self.options) { cluster in
            var service = try RecorderService(cluster)
            let pid = try #require(service.first.pid)
            service.holder.agent?.signal(SIGSTOP)
            let second = try service.waitForFailover()
            service.holder.agent?.signal(SIGCONT)
            try MonotonicClock.wait(Self.timeout, until: "the old copy to be killed") {
                !ProcessTable.isAlive(pid)
            }
            try service.expectRuns([service.first, second])
        }
    }

    @Test("A job keeps running while its agent is killed and restarted")
    func agentRestart() throws {
        try Cluster.runFormed(Self.options) { cluster in
            var service = try RecorderService(cluster)
            service.holder.killAgent()
            try service.holder.startAgent()
            try cluster.waitUntilServing()
            let after = try cluster.waitUntilRunning("web", at: service.holder)
            #expect(after.pid == service.first.pid && after.token == service.first.token)
            try service.expectRuns([service.first])
        }
    }

    @Test("A job keeps running while its guard re-executes, and the new guard can stop it")
    func guardReexec() throws {
        try Cluster.runFormed(Self.options) { cluster in
            var service = try RecorderService(cluster)
            let pid = try #require(service.first.pid)
            service.holder.guardProcess?.signal(SIGHUP)
            try MonotonicClock.wait(Self.timeout, until: "the new guard to take over") {
                TestFile.read(service.holder.guardLog).contains("reloaded the guard")
            }
            try cluster.waitUntilServing()
            try service.expectRuns([service.first])
            try cluster.expectCommand("holdfast stop web", at: service.other)
            let stopped = try cluster.wait("web", for: .stopped, within: Self.timeout)
            #expect(stopped.last?.token == service.first.token && stopped.last?.signal == SIGTERM)
            #expect(!ProcessTable.isAlive(pid))
        }
    }

    @Test("A job becomes ready, is reloaded from another host, and is replaced when it hangs")
    func supervision() throws {
        try Cluster.runFormed(Self.options) { cluster in
            try cluster.apply(
                """
                  web:
                    shell: 'rm -f hung; trap "echo reloaded > heard" HUP; while [ ! -e hung ]; do touch up; sleep 0.05; done; sleep 1000'
                    directory: \(cluster.scratch.path)
                    ready: {command: [test, -e, up]}
                    health: {command: [test, '!', -e, hung], interval: 100ms, timeout: 1m, retries: 2}
                    restart: {delay: 10ms}
                    reload: HUP
                """)
            let first = try cluster.waitUntilRunning("web", within: Self.timeout)
            let other = try #require(cluster.hosts.first { $0.name != first.host })
            try cluster.expectCommand("test -e up && holdfast reload web", at: other)
            try cluster.retryUntilSuccess("test -s heard && touch hung", within: Self.timeout)
            let second = try cluster.waitUntilRunning(
                "web", above: try #require(first.token), within: Self.timeout)
            #expect(second.last?.cause == .unhealthy)
        }
    }

    @Test("A contended lock is held by one command at a time, with increasing tokens")
    func contendedLock() throws {
        try Cluster.runFormed(Self.options) { cluster in
            let section =
                "echo enter $HOLDFAST_TOKEN >> trace; until test -e go; do sleep 0.05; done; "
                + "sleep 0.1; echo leave $HOLDFAST_TOKEN >> trace"
            let contenders = try cluster.hosts.map { host in
                try ChildProcess(
                    [
                        TestPrograms.command, "lock", "deploy", "--", "sh", "-c",
                        "cd \(cluster.scratch.path); \(section)",
                    ], output: cluster.scratch.path + "/lock.log",
                    environment: ["HOLDFAST_SOCKET=\(host.socket)"])
            }
            try MonotonicClock.wait(
                Self.timeout, until: "one command to hold the lock and two to wait"
            ) {
                let lock = (try? cluster.whereis("deploy", at: cluster.hosts[0]))?.lock
                return lock?.holders.count == 1 && lock?.waiters.count == 2
            }
            try cluster.expectCommand("touch go")
            for contender in contenders {
                #expect(contender.waitForExit(Self.timeout) == .exited(0))
            }

            let lines = Self.lines(of: "trace", cluster)
            let tokens = Set(lines.compactMap { UInt64($0.split(separator: " ")[1]) }).sorted()
            #expect(tokens.count == 3)
            #expect(lines == tokens.flatMap { ["enter \($0)", "leave \($0)"] })
        }
    }

    @Test("A schedule runs each tick once, in order")
    func schedule() throws {
        try Cluster.runFormed(Self.options) { cluster in
            let path = cluster.scratch.path + "/ticks"
            try cluster.apply(
                "  tick: {shell: 'echo $HOLDFAST_TICK >> \(path)', schedule: {every: 1s}}\n")
            try MonotonicClock.wait(Self.timeout, until: "three ticks to run") {
                Self.lines(of: "ticks", cluster).count >= 3
            }
            let ticks = Self.lines(of: "ticks", cluster)
            #expect(ticks == Set(ticks).sorted())
            try cluster.expectCommand("holdfast timers --verify")
        }
    }

    @Test("A queue task runs once, even if it is added twice")
    func queueTask() throws {
        try Cluster.runFormed(Self.options) { cluster in
            let add = { (key: String) in
                "holdfast queue add mail --create --key \(key) --directory . -- sh -c 'echo $HOLDFAST_TASK >> sent'"
            }
            try cluster.expectCommand(add("a"))
            try cluster.retryUntilSuccess("holdfast queue show mail a", within: Self.timeout)
            try cluster.expectCommand(add("a"), at: cluster.hosts[1])
            try cluster.expectCommand(add("b"), at: cluster.hosts[2])
            try cluster.retryUntilSuccess("holdfast queue show mail b", within: Self.timeout)
            #expect(Self.lines(of: "sent", cluster) == ["a", "b"])
        }
    }

    private static func lines(of name: String, _ cluster: Cluster) -> [String] {
        TestFile.read(cluster.scratch.path + "/" + name).split(separator: "\n").map(String.init)
    }
}
