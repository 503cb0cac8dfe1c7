import Foundation
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Running as an unprivileged user")
    struct UnprivilegedUserTests {
        @Test(
            "An unprivileged cluster runs jobs, and warns if it cannot use cgroups (G9)",
            .timeLimit(.minutes(3)))
        func restartAndFailover() throws {
            try Cluster.runFormed(.init(users: .unprivileged)) { cluster in
                let status = try cluster.hosts[0].api.send(.status)
                print("ordinary user: containment \(status.containment)")
                #expect(status.containment == "cgroup" || !status.warnings.isEmpty)
                var (command, log) = cluster.recorder("web")
                try cluster.apply("  web: {command: \(command), restart: {delay: 0s}}\n")
                let first = try cluster.waitUntilRunning("web")
                kill(try #require(first.pid), SIGKILL)
                let second = try cluster.waitUntilRunning("web", above: first.token ?? 0)
                try #require(second.last?.signal == SIGKILL)

                let holder = try cluster[second.host ?? ""]
                let other = try #require(cluster.hosts.first { $0.name != holder.name })
                holder.kill()
                let third = try cluster.waitUntilRunning(
                    "web", above: second.token ?? 0, at: other)
                try #require(third.host != holder.name)
                log.readNewLines()
                try #require(log.violations == [])

                let stopped = try other.api.send(
                    EndpointRequest(.stopJob, "web").with(.wait, .seconds(10)))
                try #require(stopped.state == .stopped)
                try #require(!ProcessTable.isAlive(third.pid ?? 0))

                try cluster.apply(
                    "  root: {command: [id], user: root, restart: never}\n", at: other)
                let refused = try cluster.wait("root", for: .finished, at: other)
                try #require(refused.last?.exitReason == .failedToStart)
            }
        }

        @Test(
            "A lock is held until all descendants of its command exit, even without cgroups",
            .timeLimit(.minutes(3)))
        func lockCoversDescendants() throws {
            try Cluster.runFormed(.init(users: .unprivileged)) { cluster in
                let host = cluster.hosts[0]
                var runs = 0
                func lock(_ arguments: String...) throws -> (
                    end: ChildProcess.Termination?, output: String
                ) {
                    runs += 1
                    let output = host.directory + "/lock.\(runs)"
                    let command = try ChildProcess(
                        host.commandPrefix(for: host.users.jobAccount) + [
                            TestPrograms.command, "lock", "k",
                        ]
                            + arguments, output: output,
                        environment: ["HOLDFAST_SOCKET=\(host.socket)"])
                    return (command.waitForExit(20), TestFile.read(output))
                }
                #expect(try lock("--", "sh", "-c", "exit 7").end == .exited(7))
                #expect(try lock("--", "sh", "-c", "kill -TERM $$").end == .exited(143))
                #expect(try lock("--", "/nowhere/at/all").end == .exited(127))

                // The command leaves two processes behind, which run until the test creates the
                // file `end`.
                let end = host.directory + "/end"
                let waitScript =
                    "until test -e \(end); do sleep 0.1; done; sleep 0.5; echo > \(end)"
                let first = try lock(
                    "--", "sh", "-c",
                    "(\(waitScript).1) & setsid -f sh -c '\(waitScript).2'; echo begun")
                // The client exits with the command. It does not wait for the processes that the
                // command left behind.
                #expect(first.end == .exited(0) && first.output.contains("begun"))
                #expect(try lock("--timeout", "0", "--", "true").end == .exited(75))
                try TestFile.write("", to: end)
                #expect(try lock("--", "cat", end + ".1", end + ".2").end == .exited(0))
            }
        }

        @Test(
            "The agent exits with an error that names an unwritable data directory",
            .timeLimit(.minutes(3)))
        func unwritableDataDirectory() throws {
            try Cluster.run(.init(size: 1, users: .unprivileged)) { cluster in
                let host = cluster.hosts[0]
                for data in ["/usr/holdfast-test", "/usr"] {
                    try TestFile.write(
                        cluster.configuration(of: host, appending: "data: \(data)"),
                        to: host.configurationPath)
                    try host.startAgent()
                    try #require(host.agent?.waitForExit(10) == .exited(77), "\(data)")
                    let log = TestFile.read(host.agentLog)
                    #expect(log.contains(data) && log.contains("permission denied"), "\(log)")
                }
            }
        }
    }
}
