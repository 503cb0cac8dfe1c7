import Foundation
import HoldfastAPI
import HoldfastCore
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Ordinary user")
    struct OrdinaryUserTests {
        @Test(
            "An ordinary user runs the main job with the containment that is then possible, and is told so (G9)",
            .timeLimit(.minutes(3)))
        func mainJob() throws {
            try Cluster.runFormed(.init(users: .unprivileged)) { cluster in
                let status = try cluster.hosts[0].api.status()
                print("ordinary user: containment \(status.containment)")
                #expect(status.containment == "cgroup" || !status.warnings.isEmpty)
                var (command, log) = cluster.witness("web")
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
                log.look()
                try #require(log.violations == [])

                let stopped = try other.api.stop(Key("web"), wait: .seconds(10))
                try #require(stopped.state == .stopped)
                try #require(!ProcessTable.isAlive(third.pid ?? 0))

                try cluster.apply(
                    "  root: {command: [id], user: root, restart: never}\n", at: other)
                let refused = try cluster.wait("root", for: .finished, at: other)
                try #require(refused.last?.how == .failedToStart)
            }
        }

        @Test(
            "A lock is held as long as anything that its command started, without control groups, too",
            .timeLimit(.minutes(3)))
        func lock() throws {
            try Cluster.runFormed(.init(users: .unprivileged)) { cluster in
                let host = cluster.hosts[0]
                var runs = 0
                func lock(_ words: String...) throws -> (end: ChildProcess.End?, output: String) {
                    runs += 1
                    let output = host.folder + "/lock.\(runs)"
                    let command = try ChildProcess(
                        host.prefix(for: host.users.jobAccount) + [Programs.command, "lock", "k"]
                            + words, output: output,
                        environment: ["HOLDFAST_SOCKET=\(host.socket)"])
                    return (command.waitForEnd(20), TestFile.read(output))
                }
                #expect(try lock("--", "sh", "-c", "exit 7").end == .exited(7))
                #expect(try lock("--", "sh", "-c", "kill -TERM $$").end == .exited(143))
                #expect(try lock("--", "/nowhere/at/all").end == .exited(127))

                // What the command leaves behind goes on until it is told to end.
                let end = host.folder + "/end"
                let rest = "until test -e \(end); do sleep 0.1; done; sleep 0.5; echo > \(end)"
                let first = try lock(
                    "--", "sh", "-c", "(\(rest).1) & setsid -f sh -c '\(rest).2'; echo begun")
                // The command itself is not waited for by whoever asked, only its end.
                #expect(first.end == .exited(0) && first.output.contains("begun"))
                #expect(try lock("--wait", "0", "--", "true").end == .exited(75))
                try TestFile.write("", to: end)
                #expect(try lock("--", "cat", end + ".1", end + ".2").end == .exited(0))
            }
        }

        @Test(
            "A data directory that may not be written ends the agent with its name",
            .timeLimit(.minutes(3)))
        func unwritable() throws {
            try Cluster.run(.init(size: 1, users: .unprivileged)) { cluster in
                let host = cluster.hosts[0]
                for data in ["/usr/holdfast-test", "/usr"] {
                    try TestFile.write(
                        cluster.configuration(of: host, more: "data: \(data)"), to: host.file)
                    try host.startAgent()
                    try #require(host.agent?.waitForEnd(10) == .exited(77), "\(data)")
                    let said = TestFile.read(host.agentLog)
                    #expect(said.contains(data) && said.contains("permission denied"), "\(said)")
                }
            }
        }
    }
}
