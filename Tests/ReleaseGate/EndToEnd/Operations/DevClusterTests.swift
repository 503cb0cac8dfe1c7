import Foundation
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Tests the CLI as a new user runs it, with `holdfast dev` in one terminal and other commands
    /// in a second one.
    @Suite("Development cluster")
    struct DevClusterTests {
        @Test(
            "holdfast dev runs a job, tolerates one host crash, and leaves no process behind",
            .timeLimit(.minutes(3)), arguments: [SIGINT, SIGTERM])
        func failoverAndShutdown(signalNumber: Int32) throws {
            let scratch = try ScratchDirectory()
            let directory = scratch.path + "/dev"
            defer {
                for process in ProcessTable.find(containing: scratch.path) {
                    kill(process, SIGKILL)
                }
                scratch.remove()
            }
            let port = try FreePorts.find(1)[0]
            let dev = try ChildProcess(
                [
                    TestPrograms.command, "dev", "--directory", directory, "--term", "4s",
                    "--base-port", "\(port)",
                ], output: scratch.path + "/dev.log", environment: ["HOME=\(scratch.path)"])
            let sockets = (1...3).map { "\(directory)/h\($0)/holdfast.sock" }
            func run(_ arguments: String..., at host: Int = 0) throws -> CompletedCommand {
                try CompletedCommand.run(arguments, socket: sockets[host], scratch)
            }
            do {
                try MonotonicClock.wait(30, every: 0.2, until: "three hosts to be up") {
                    let hosts = try run("hosts")
                    return hosts.output.split(separator: "\n").count { $0.contains(" yes ") } == 3
                }
                let jobs = scratch.path + "/jobs.yaml"
                try TestFile.write(
                    """
                    version: 1
                    jobs:
                      web: {shell: 'echo token $HOLDFAST_TOKEN; exec sleep 1000'}
                      lazy: {command: [sleep, '1000'], start: on-demand}
                    """, to: jobs)
                try #require(try run("check", jobs).status == 0)
                try #require(try run("apply", jobs).status == 0)

                let location = try run("whereis", "web", "--timeout", "20s", at: 1)
                try #require(location.status == 0)
                let fields = location.output.split(whereSeparator: \.isWhitespace).map(String.init)
                try #require(fields.count == 2)
                let host = fields[0]
                try #require(ProcessTable.isAlive(try #require(Int32(fields[1]))))
                try #require(try run("whereis", "lazy", "--no-start").status == 3)
                try #require(try run("whereis", "nobody").status == 4)
                try #require(try run("whereis", "lazy").status == 0)
                try #require(try run("stop", "lazy", at: 2).status == 0)
                try #require(try run("ps").output.contains("web"))
                try MonotonicClock.wait(10, until: "the job's output") {
                    try run("logs", "web", at: 2).output.contains("token ")
                }

                let other = host == "h1" ? 1 : 0
                for process in ProcessTable.find(
                    containing: "--config\0\(directory)/\(host)/holdfast.yaml")
                {
                    kill(process, SIGKILL)
                }
                try MonotonicClock.wait(30, every: 0.1, until: "the job to move") {
                    let current = try run("whereis", "web", "--no-start", at: other)
                    return current.status == 0 && !current.output.hasPrefix(host + " ")
                }
                let log = TestFile.read(scratch.path + "/dev.log")
                #expect(log.contains("To simulate a crash of h3"))
                #expect(log.contains("restarting in") || log.contains("restarted (pid"))
            } catch {
                print(TestFile.read(scratch.path + "/dev.log"))
                throw error
            }
            kill(dev.processID, signalNumber)
            try #require(dev.waitForExit(40) == .exited(0))
            try #require(ProcessTable.find(containing: scratch.path) == [])
        }
    }
}
