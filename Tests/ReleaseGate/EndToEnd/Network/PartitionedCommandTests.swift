import Dispatch
import Glibc
import HoldfastAPI
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests.NetworkTests {
    /// Tests the output and exit status of each CLI command on a host that is partitioned from the
    /// quorum.
    @Suite("Commands on a partitioned host")
    struct PartitionedCommandTests {
        typealias Network = EndToEndTests.NetworkTests

        struct CommandExpectation: Sendable {
            let arguments: [String]
            let status: Int32
            /// A substring that the command's output must contain.
            let output: String
        }

        static func expectations(_ file: String) -> [CommandExpectation] {
            let summary = "no quorum: 1 of 3; 2 jobs frozen, 1 terminated"
            let noQuorum = ": no quorum: 1 of 3 voters reachable\nhint: "
            let unchangedHint =
                "bring the unreachable voters back, or wait for them; nothing was changed"
            return [
                CommandExpectation(arguments: ["status"], status: 69, output: summary + "\n"),
                CommandExpectation(
                    arguments: ["status"], status: 69, output: "\nmissing      h2 unreachable for "),
                CommandExpectation(arguments: ["status"], status: 69, output: " needed; lost "),
                CommandExpectation(
                    arguments: ["status", "--json"], status: 69,
                    output: "\"summary\" : \"\(summary)\""),
                CommandExpectation(arguments: ["hosts"], status: 0, output: "not responding"),
                CommandExpectation(
                    arguments: ["ps"], status: 69, output: "this host has no quorum"),
                CommandExpectation(
                    arguments: ["ps"], status: 69,
                    output: "terminated on quorum loss; restarts when quorum returns"),
                CommandExpectation(
                    arguments: ["ps"], status: 69, output: "h2 has not answered for "),
                CommandExpectation(
                    arguments: ["whereis", "web"], status: 69,
                    output: "cannot locate 'web'\(noQuorum)try again later, or run "
                        + "'holdfast whereis --stale web'"),
                CommandExpectation(
                    arguments: ["whereis", "web", "--timeout", "30s"], status: 69,
                    output: "cannot locate 'web'\(noQuorum)"),
                CommandExpectation(
                    arguments: ["whereis", "web", "--stale"], status: 3,
                    output: "its state is frozen on h1: this host has no quorum"),
                CommandExpectation(
                    arguments: ["whereis", "away", "--stale"], status: 69,
                    output: "its last known host is h2: h2 has not answered for "),
                CommandExpectation(
                    arguments: ["whereis", "brief", "--stale"], status: 3,
                    output: "its state is pending on h1: terminated on quorum loss"),
                CommandExpectation(
                    arguments: ["whereis", "lazy"], status: 69,
                    output: "cannot locate 'lazy'\(noQuorum)"),
                CommandExpectation(
                    arguments: ["start", "lazy"], status: 69,
                    output: "cannot start 'lazy'\(noQuorum)\(unchangedHint)"),
                CommandExpectation(
                    arguments: ["stop", "mail"], status: 69,
                    output: "cannot stop 'mail'\(noQuorum)\(unchangedHint)"),
                CommandExpectation(
                    arguments: ["restart", "mail"], status: 69,
                    output: "cannot restart 'mail'\(noQuorum)\(unchangedHint)"),
                CommandExpectation(
                    arguments: ["delete", "lazy"], status: 69,
                    output: "cannot delete 'lazy'\(noQuorum)\(unchangedHint)"),
                CommandExpectation(
                    arguments: ["run", "new", "--", "/bin/true"], status: 69,
                    output: "cannot run 'new'\(noQuorum)\(unchangedHint)"),
                CommandExpectation(
                    arguments: ["timers", "--verify"], status: 69,
                    output: "cannot audit the schedules\(noQuorum)try again when the cluster has"),
                CommandExpectation(
                    arguments: ["history", "yearly"], status: 69,
                    output: "cannot read the history of 'yearly'\(noQuorum)"),
                CommandExpectation(
                    arguments: ["why", "yearly", "--at", "2030-01-01"], status: 69,
                    output: "cannot look up a tick of 'yearly'\(noQuorum)"),
                CommandExpectation(
                    arguments: ["next", "yearly"], status: 69,
                    output: "cannot list the next ticks of 'yearly'\(noQuorum)"),
                CommandExpectation(arguments: ["timers"], status: 69, output: "0 3 1 1 *"),
                CommandExpectation(
                    arguments: ["run-now", "yearly"], status: 69,
                    output: "cannot run 'yearly'\(noQuorum)\(unchangedHint)"),
                CommandExpectation(
                    arguments: ["pause", "yearly"], status: 69,
                    output: "cannot pause 'yearly'\(noQuorum)\(unchangedHint)"),
                CommandExpectation(
                    arguments: ["apply", file], status: 69,
                    output: "cannot apply any of the 2 jobs\(noQuorum)\(unchangedHint)"),
            ]
        }

        @Test("A wait for a job ends when its host is reachable again", .timeLimit(.minutes(3)))
        func waitsEndWithPartition() throws {
            try Cluster.runFormed(.init(leaseSeconds: 15, isNetworked: true)) { cluster in
                try cluster.apply(
                    "  away: {command: [sleep, '1000'], hosts: {require: {host: h2}}}")
                _ = try cluster.waitUntilRunning("away")
                // Both hosts keep a quorum, so the job's record never changes.
                try cluster.network.cut("h1", "h2")
                try MonotonicClock.wait(30, until: "h1 to miss h2") {
                    try cluster.shell("holdfast ps away").output.contains("h2 has not answered")
                }
                let arguments = ["start": "", "whereis": "", "run": "-- sleep 1000"]
                let commands = try arguments.map { name, rest in
                    try cluster.startShell(
                        "holdfast \(name) away --timeout 5m \(rest); echo status $?", output: name)
                }
                defer { for command in commands { command.signal(SIGKILL) } }
                func output(_ name: String) -> String {
                    TestFile.read("\(cluster.scratch.path)/\(name)")
                }
                MonotonicClock.sleep(2)
                for name in arguments.keys { #expect(!output(name).contains("status "), "\(name)") }
                try cluster.network.heal()
                for name in arguments.keys {
                    try MonotonicClock.wait(60, until: "'\(name)' to succeed") {
                        output(name).hasSuffix("status 0\n")
                    }
                }
            }
        }

        @Test(
            "Every command promptly reports the missing quorum in its output and exit status",
            .timed,
            .timeLimit(.minutes(3)))
        func commandsReportNoQuorum() throws {
            // Use the same deadline as the other tests, but allow more time to kill a job before
            // the kernel kills the guard (G4). A host without a guard prints different messages.
            let lease = ["heartbeat: 416ms", "soft: 1500ms", "fence: 1750ms", "wake_up: 800ms"]
            let options = Cluster.Options(leaseSeconds: 5, leaseSettings: lease, isNetworked: true)
            try Cluster.runFormed(options) { cluster in
                let (host, scratch) = (cluster.hosts[0], cluster.scratch)
                try cluster.apply(
                    """
                      lazy: {command: [sleep, '1000'], start: on-demand}
                      yearly: {command: [id], schedule: {cron: "0 3 1 1 *"}}
                      away: {command: [sleep, '1000'], hosts: {require: {host: h2}}}
                    """)
                _ = try cluster.waitUntilRunning("away")
                var jobs = try RecordedJobs(cluster, ["web", "mail"], on: host)
                var brief = try RecordedJobs(
                    cluster, ["brief"], on: host, ["on_quorum_loss: kill"])
                let file = scratch.path + "/jobs.yaml"
                try TestFile.write(
                    "version: 1\njobs: {a: {command: [id]}, b: {command: [id]}}\n", to: file)
                try cluster.network.isolate([host.name])
                _ = try Network.waitForSummary(
                    "no quorum: 1 of 3; 2 jobs frozen, 1 terminated", at: host)
                // Wait for the lease to expire.
                MonotonicClock.sleep(cluster.leaseSeconds - 1.5)

                let commands = Self.expectations(file)
                let socket = host.socket
                // Limit the concurrency. Otherwise the measured times would reflect CPU contention
                // instead of the host.
                let slots = DispatchSemaphore(value: 4)
                let timing = TimeLimit()
                let runs = ThreadGroup(commands.count) { number in
                    slots.wait()
                    defer { slots.signal() }
                    return try? CompletedCommand.run(
                        commands[number].arguments, socket: socket, scratch, timeout: 20)
                }.join()
                for (command, run) in zip(commands, runs) {
                    let run = try #require(run, "\(command.arguments) hangs")
                    #expect(run.status == command.status, "\(command.arguments): \(run.output)")
                    #expect(
                        run.output.contains(command.output), "\(command.arguments): \(run.output)")
                    timing.expect(run.seconds, below: 4, "\(command.arguments)")
                }
                let slowest = runs.compactMap { $0?.seconds }.max() ?? 0
                TimingReport.record("slowest command of \(commands.count), cut off", slowest)

                try cluster.network.heal()
                try Network.waitUntilHealthy(cluster)
                for key in ["lazy", "a", "b", "new"] {
                    let now = try? cluster.whereis(key, at: cluster.hosts[1])
                    #expect(now == nil || now?.state == .stopped, "\(key)")
                }
                try jobs.checkLogs()
                try brief.checkLogs()
            }
        }
    }
}
