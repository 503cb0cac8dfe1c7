import Glibc
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import HoldfastSpec
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Job life cycle")
    struct JobLifecycleTests {
        @Test(
            "An on-demand job starts only on a whereis query that requests a start",
            .timeLimit(.minutes(3)))
        func onDemandStart() throws {
            try Cluster.runFormed { cluster in
                try cluster.apply("  lazy: {command: [sleep, '1000'], start: on-demand}\n")
                let (first, second) = (cluster.hosts[0], cluster.hosts[1])
                MonotonicClock.sleep(0.5)
                try #require(try cluster.whereis("lazy", at: second).state == .stopped)
                let key = try Key("lazy")
                let run = try second.api.send(
                    EndpointRequest(.getKey, key.text).with(.start, true).with(.wait, .seconds(10)))
                try #require(run.state == .running)
                try #require(ProcessTable.isAlive(run.pid ?? 0))
                let again = try first.api.send(
                    EndpointRequest(.getKey, key.text).with(.start, true).with(.wait, .seconds(10)))
                try #require(again.token == run.token)
                try #require(again.pid == run.pid)
            }
        }

        @Test(
            "An idle job starts again for a client, but a stopped job stays stopped",
            .timeLimit(.minutes(3)))
        func stoppedOnDemandJob() throws {
            try Cluster.runFormed { cluster in
                try cluster.apply(
                    """
                      lazy:
                        shell: 'exec python3 -m http.server --bind 127.0.0.1 "$PORT"'
                        directory: /
                        start: on-demand
                        port: {listen: 18931, timeout: 5s, idle_timeout: 2s}

                    """)
                let host = cluster.hosts[0]
                func isServed() throws -> Bool {
                    let client = try ChildProcess(
                        [
                            "/bin/sh", "-c",
                            "printf 'GET / HTTP/1.0\\r\\n\\r\\n' | $0 connect lazy | grep -q 200",
                            TestPrograms.command,
                        ], output: cluster.scratch.path + "/client",
                        environment: ["HOLDFAST_SOCKET=\(host.socket)"])
                    return client.waitForExit(60) == .exited(0)
                }
                for _ in 1...2 {
                    try MonotonicClock.wait(30, until: "the job serves a client") { try isServed() }
                    try MonotonicClock.wait(30, until: "the idle job is stopped") {
                        try cluster.whereis("lazy", at: host).state == .stopped
                    }
                }
                #expect(try cluster.whereis("lazy", at: host).last?.cause == .idle)
                let list = try host.api.send(EndpointRequest(.listRevisions, "lazy"))
                #expect(list.revisions.map(\.status) == [.good])
                _ = try host.api.send(EndpointRequest(.stopJob, "lazy"))
                #expect(try !isServed())
                let found = try host.api.send(EndpointRequest(.getKey, "lazy").with(.start, true))
                #expect(found.state == .stopped)
            }
        }

        @Test(
            "logs -f reports a failover and shows the new host's output from its first line",
            .timeLimit(.minutes(3)))
        func logFollowsFailover() throws {
            try Cluster.runFormed { cluster in
                try cluster.apply(
                    "  web: {shell: 'echo first of $HOLDFAST_HOST; exec sleep 1000'}\n")
                let first = try cluster.waitUntilRunning("web")
                let old = try cluster[first.host ?? ""]
                let other = try #require(cluster.hosts.first { $0.name != first.host })
                let output = cluster.scratch.path + "/followed"
                let reader = try ChildProcess(
                    [TestPrograms.command, "logs", "web", "-f"], output: output,
                    environment: [
                        "HOLDFAST_SOCKET=\(other.socket)", "HOME=\(cluster.scratch.path)",
                    ])
                try MonotonicClock.wait(10, until: "the first line") {
                    TestFile.read(output).contains("first of \(old.name)\n")
                }
                old.kill()
                let second = try cluster.waitUntilRunning(
                    "web", above: first.token ?? 0, at: other)
                // Log lines and notices arrive on separate channels, in any order.
                for text in [
                    "first of \(second.host ?? "")\n",
                    "\(old.name), which has the log of web, is unreachable",
                    "web moved to \(second.host ?? "");",
                ] {
                    try MonotonicClock.wait(15, until: "'\(text)'") {
                        TestFile.read(output).contains(text)
                    }
                }
                kill(reader.processID, SIGTERM)
                _ = reader.waitForExit(10)
            }
        }

        @Test(
            "Running the same key again starts nothing and returns the existing run",
            .timeLimit(.minutes(3)))
        func runTwice() throws {
            try Cluster.runFormed { cluster in
                let job = try Self.job("{command: [sleep, '1000']}")
                let key = try Key("report")
                let first = try cluster.hosts[0].api.send(
                    EndpointRequest(.runJob, key.text, body: job).with(.wait, .seconds(10)))
                try #require(first.state == .running)
                for host in cluster.hosts {
                    let again = try host.api.send(
                        EndpointRequest(.runJob, key.text, body: job).with(.wait, .seconds(10)))
                    try #require(again.token == first.token)
                    try #require(again.host == first.host)
                    try #require(again.pid == first.pid)
                }
            }
        }

        @Test(
            "Nine concurrent run requests for one key start one process (C1)",
            .timeLimit(.minutes(3)))
        func concurrentRuns() throws {
            try Cluster.runFormed { cluster in
                let log = cluster.scratch.path + "/starts"
                let job = try Self.job(
                    "{shell: 'echo $HOLDFAST_TOKEN >> \(log); exec sleep 1000', restart: never}")
                let clients = cluster.hosts.map(\.api)
                let threads = ThreadGroup(9) { number in
                    try? clients[number % 3].send(
                        EndpointRequest(.runJob, "one", body: job).with(.wait, .seconds(10))
                    ).token
                }
                let tokens = threads.join()
                let first = try #require(tokens[0])
                try #require(tokens.allSatisfy { $0 == first })
                try MonotonicClock.wait(10, until: "its first line") { TestFile.size(log) > 0 }
                try #require(TestFile.read(log) == "\(first)\n")
            }
        }

        @Test(
            "Any host can stop, start, restart and delete a job",
            .timeLimit(.minutes(3)))
        func stopStartRestartDelete() throws {
            try Cluster.runFormed { cluster in
                let hosts = cluster.hosts
                let key = try Key("web")
                try cluster.apply("  web: {command: [sleep, '1000']}\n")
                let first = try cluster.waitUntilRunning("web")
                try MonotonicClock.wait(30, until: "the end of the deployment") {
                    try cluster.whereis("web", at: hosts[0]).deployment == nil
                }

                let stopped = try hosts[1].api.send(
                    EndpointRequest(.stopJob, key.text).with(.wait, .seconds(10)))
                try #require(stopped.state == .stopped)
                try #require(stopped.desiredState == .stopped)
                try #require(stopped.last?.exitReason == .stopped)
                try #require(!ProcessTable.isAlive(first.pid ?? 0))

                let second = try hosts[2].api.send(
                    EndpointRequest(.startJob, key.text).with(.wait, .seconds(10)))
                try #require(second.state == .running)
                try #require(second.token ?? 0 > first.token ?? 0)

                let third = try hosts[0].api.send(
                    EndpointRequest(.restartJob, key.text).with(.wait, .seconds(10)))
                try #require(third.state == .running)
                try #require(third.token ?? 0 > second.token ?? 0)
                try #require(!ProcessTable.isAlive(second.pid ?? 0))

                try hosts[1].api.send(EndpointRequest(.deleteJob, key.text))
                let failure = #expect(throws: APIFailure.self) {
                    try MonotonicClock.wait(10, until: "the key to be deleted") {
                        try hosts[2].api.send(EndpointRequest(.getKey, key.text))
                        return false
                    }
                }
                #expect(failure?.status == 404)
                #expect(!ProcessTable.isAlive(third.pid ?? 0))
            }
        }

        @Test(
            "A job restarts according to its policy, and the cluster counts the restarts (C3)",
            .timeLimit(.minutes(3)))
        func restartPolicies() throws {
            try Cluster.runFormed { cluster in
                try cluster.apply(
                    """
                      success: {shell: exit 0, restart: on-failure}
                      never: {shell: exit 3, restart: never}
                      failing: {shell: exit 3, restart: {policy: on-failure, delay: 20ms, max_delay: 20ms, limit: 3 in 1m}}
                      always: {shell: exit 0, restart: {policy: always, delay: 20ms, max_delay: 20ms, limit: 4 in 1m}}
                    """)
                let success = try cluster.wait("success", for: .finished)
                try #require(success.last?.code == 0)
                let never = try cluster.wait("never", for: .finished)
                try #require(never.last?.code == 3)
                let failing = try cluster.wait("failing", for: .failed)
                try #require(failing.last?.code == 3)
                // The limit waits until the two other hosts have been tried (C15).
                try #require((3...5).contains(failing.restarts))
                let always = try cluster.wait("always", for: .failed)
                try #require(always.last?.code == 0)
                // The job always exited with status 0, and only restarts after a failure are
                // counted.
                try #require(always.restarts == 0)
                MonotonicClock.sleep(0.5)
                try #require(
                    try cluster.whereis("failing", at: cluster.hosts[1]).restarts
                        == failing.restarts)

                let again = try cluster.hosts[2].api.send(EndpointRequest(.startJob, "failing"))
                try #require(again.desiredState == .running)
                let after = try MonotonicClock.wait(10, for: "new attempts after start") {
                    let current = try cluster.whereis("failing", at: cluster.hosts[0])
                    return current.phase == .failed && current.last?.token != failing.last?.token
                        ? current : nil
                }
                try #require(after.restarts == 3)
            }
        }

        @Test(
            "A job runs only where its labels allow, even if that host is down (C6)",
            .timeLimit(.minutes(3)))
        func placement() throws {
            try Cluster.runFormed { cluster in
                try cluster.apply(
                    """
                      there: {command: [sleep, '1000'], hosts: {require: {zone: z2}}}
                      rather: {command: [sleep, '1000'], hosts: {prefer: {zone: z3}}}
                    """)
                try #require(try cluster.waitUntilRunning("there").host == "h2")
                _ = try cluster.waitUntilRunning("rather", preferring: "h3")
                cluster.hosts[1].kill()
                let waiting = try cluster.wait("there", for: .pending)
                try #require(waiting.reason != nil)
                MonotonicClock.sleep(0.5)
                try #require(try cluster.whereis("there", at: cluster.hosts[0]).pid == nil)
                try cluster.hosts[1].start()
                try #require(try cluster.waitUntilRunning("there").host == "h2")
            }
        }

        /// Parses a job definition in the syntax of a jobs file, and returns it as an API document.
        private static func job(_ text: String) throws -> JobDocument {
            let file = try JobsFile.parse(
                text: "version: 1\njobs:\n  job: \(text)\n", file: "jobs.yaml")
            return JobDocument(try #require(file.jobs.first).spec)
        }
    }
}
