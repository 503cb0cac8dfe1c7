import Glibc
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Tests that the guard stops the whole process tree of an uncooperative job and records its
    /// exit (G6).
    @Suite("Misbehaving jobs")
    struct MisbehavingJobTests {
        /// A shell script that makes its job hard to stop.
        struct MisbehavingJob: CustomTestStringConvertible {
            let name: String
            /// The shell script.
            ///
            /// It creates the file `$MARK` once it has started to misbehave.
            let script: String
            /// Whether SIGTERM terminates the job's main process.
            let exitsOnSIGTERM: Bool
            var grace = "200ms"

            var testDescription: String { self.name }
        }

        static let jobs = [
            MisbehavingJob(
                name: "ignores SIGTERM",
                script: "trap \"\" TERM; : > $MARK; while :; do sleep 0.05; done",
                exitsOnSIGTERM: false),
            MisbehavingJob(
                name: "double-forks",
                script: "setsid sh -c \"setsid sleep 1000 & setsid sleep 1000 &\"; : > $MARK; "
                    + "exec sleep 1000", exitsOnSIGTERM: true),
            // This job needs a longer grace period, because a shell blocks signals from a fork
            // until the child's exec.
            MisbehavingJob(
                name: "forks without end",
                script: "while :; do setsid sh -c \"sleep 1000 & sleep 1000 &\"; : > $MARK; done",
                exitsOnSIGTERM: true, grace: "3s"),
            MisbehavingJob(
                name: "closes its descriptors",
                script: "exec <&- >&- 2>&-; : > $MARK; exec sleep 1000", exitsOnSIGTERM: true),
            MisbehavingJob(
                name: "leaves a daemon that ignores SIGTERM",
                script: "setsid sh -c \"trap : TERM; : > $MARK; while :; do sleep 1; done\" & "
                    + "exec sleep 1000", exitsOnSIGTERM: true),
        ]

        @Test(
            "delete reports a run that is still stopping when the request's wait ends",
            .timeLimit(.minutes(3)))
        func slowDelete() throws {
            try Cluster.runFormed(Cluster.Options(size: 1)) { cluster in
                let readyFile = cluster.scratch.path + "/mark"
                try cluster.apply(
                    "  slow: {shell: '\(Self.jobs[0].script)', stop: {grace: 1m}, env: {MARK: \(readyFile)}}\n"
                )
                try MonotonicClock.wait(20, until: "the job to be ready") {
                    TestFile.exists(readyFile)
                }
                let deleted = try CompletedCommand.run(
                    ["delete", "slow"], socket: cluster.hosts[0].socket, cluster.scratch)
                #expect(deleted.status == 0)
                #expect(
                    deleted.output.contains("deleted slow; its run on h1 is still stopping"),
                    "\(deleted.output)")
            }
        }

        @Test(
            "Stopping a job kills all its processes and records its exit (G6)", .timed,
            .timeLimit(.minutes(3)), arguments: ["cgroup", "subreaper"])
        func stopKillsProcessTree(_ containment: String) throws {
            try #require(containment != "cgroup" || Privileges.canCreateCgroups)
            let options = Cluster.Options(size: 1, containment: containment)
            try Cluster.runFormed(options) { cluster in
                let host = cluster.hosts[0]
                let readyFile = cluster.scratch.path + "/mark"
                for (number, child) in Self.jobs.enumerated() {
                    let key = "child\(number)"
                    unlink(readyFile)
                    let settings = "stop: {grace: \(child.grace)}, env: {MARK: \(readyFile)}"
                    try cluster.apply("  \(key): {shell: '\(child.script)', \(settings)}\n")
                    let run = try cluster.waitUntilRunning(key)
                    try MonotonicClock.wait(15, until: "'\(child.name)' to be ready") {
                        TestFile.exists(readyFile)
                    }
                    try #require(try cluster.whereis(key, at: host).pid == run.pid)
                    let timing = TimeLimit()
                    let requestTime = MonotonicClock.now()
                    let after = try host.api.send(
                        EndpointRequest(.stopJob, key).with(.wait, .seconds(20)))
                    try #require(after.state == .stopped, "\(child.name)")
                    try #require(after.last?.exitReason == .stopped, "\(child.name)")
                    try #require(
                        after.last?.signal == (child.exitsOnSIGTERM ? SIGTERM : SIGKILL),
                        "\(child.name)")
                    timing.expect(
                        MonotonicClock.now() - requestTime, below: 10, "stop of \(child.name)")
                    let survivors = ProcessTable.find(containing: "MARK=\(readyFile)")
                    try #require(survivors == [], "\(child.name)")
                    if containment == "cgroup" {
                        try #require(host.cgroups?.processes == [], "\(child.name)")
                        try #require(host.cgroups?.runCgroupCount == 0, "\(child.name)")
                    }
                }
            }
        }

        @Test(
            "A run ends only after its orphans are gone, with the main process's status (G6)",
            .timeLimit(.minutes(3)))
        func orphans() throws {
            try Cluster.runFormed(Cluster.Options(size: 1)) { cluster in
                let readyFile = cluster.scratch.path + "/mark"
                try cluster.apply(
                    "  leaver: {shell: 'setsid sleep 1000 & exit 5', restart: never, leftovers: stop, env: {MARK: \(readyFile)}}\n"
                )
                let after = try cluster.wait("leaver", for: .finished)
                try #require(after.last?.exitReason == .exited)
                try #require(after.last?.code == 5)
                try #require(ProcessTable.find(containing: "MARK=\(readyFile)") == [])
            }
        }

        @Test(
            "A job that floods its output neither fills the disk nor blocks itself or the agent",
            .timed,
            .timeLimit(.minutes(3)))
        func outputFlood() throws {
            try Cluster.runFormed(Cluster.Options(size: 1)) { cluster in
                let host = cluster.hosts[0]
                let start = MonotonicClock.now()
                try cluster.apply(
                    "  loud: {shell: 'yes | head -c 100000000; echo done; exec sleep 1000', logs: {to: file, size: 1M, count: 3}}\n"
                )
                let run = try cluster.waitUntilRunning("loud")
                var slowest = 0.0
                let timing = TimeLimit()
                try MonotonicClock.wait(90, until: "all of the output to be read") {
                    let requestTime = MonotonicClock.now()
                    try host.api.send(.status)
                    slowest = max(slowest, MonotonicClock.now() - requestTime)
                    return TestFile.read(host.directory + "/logs/loud.log").hasSuffix("done\n")
                }
                TimingReport.record("100 MB of output", MonotonicClock.now() - start)
                TimingReport.record("slowest API response during the flood", slowest)
                let names = ["loud.log", "loud.log.1", "loud.log.2", "loud.log.3"]
                let sizes = names.map { TestFile.size(host.directory + "/logs/" + $0) }
                try #require(sizes[...2].allSatisfy { $0 <= 1 << 20 })
                try #require(sizes[3] == 0)
                try #require(try cluster.waitUntilRunning("loud").pid == run.pid)
                timing.expect(slowest, below: 3, "slowest API response")
            }
        }
    }
}
