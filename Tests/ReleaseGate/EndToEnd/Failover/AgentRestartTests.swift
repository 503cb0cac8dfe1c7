import Glibc
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Agent restart")
    struct AgentRestartTests {
        @Test(
            "A job keeps running while its agent is killed, stopped and restarted (G7, S11)",
            .timeLimit(.minutes(3)))
        func jobSurvivesAgentRestarts() throws {
            try Cluster.runFormed { cluster in
                var (command, log) = cluster.recorder("web")
                try cluster.apply("  web: {command: \(command)}\n")
                let run = try cluster.waitUntilRunning("web")
                let holder = try cluster[run.host ?? ""]
                let other = try #require(cluster.hosts.first { $0.name != holder.name })
                for signalNumber in [SIGKILL, SIGTERM, SIGKILL] {
                    holder.agent?.signal(signalNumber)
                    let exitStatus = try #require(holder.agent).waitForExit(20)
                    try #require(
                        exitStatus == (signalNumber == SIGTERM ? .exited(0) : .signalled(SIGKILL)))
                    MonotonicClock.sleep(0.2)
                    try holder.startAgent()
                    try cluster.waitUntilServing()
                    for host in [holder, other] {
                        let current = try cluster.waitUntilRunning("web", at: host)
                        try #require(current.pid == run.pid)
                        try #require(current.token == run.token)
                        try #require(current.restarts == 0)
                        try #require(current.last == nil)
                    }
                }
                log.readNewLines()
                try #require(log.violations == [])
                try #require(log.runs.count == 1)
            }
        }

        @Test(
            "A job that exits while its agent is down is reported with its exit status (G7)",
            .timeLimit(.minutes(3)))
        func exitWhileAgentIsDown() throws {
            try Cluster.runFormed { cluster in
                var (command, log) = cluster.recorder("web")
                try cluster.apply("  web: {command: \(command), restart: never}\n")
                let run = try cluster.waitUntilRunning("web")
                // Until the recorder has logged its first line, SIGUSR1 would kill it instead of
                // making it exit.
                try log.wait(for: run.token)
                let holder = try cluster[run.host ?? ""]
                holder.killAgent()
                kill(try #require(run.pid), SIGUSR1)
                try MonotonicClock.wait(15, until: "the child to be gone") {
                    !ProcessTable.isAlive(run.pid ?? 0)
                }
                MonotonicClock.sleep(0.1)
                try holder.startAgent()
                let after = try cluster.wait("web", for: .finished, at: holder)
                try #require(after.last?.exitReason == .exited)
                try #require(after.last?.code == 42)
                try #require(after.last?.token == run.token)
                try #require(after.last?.host == holder.name)
            }
        }

        @Test(
            "A stop requested while the agent is down takes effect when it restarts (G7, C2)",
            .timeLimit(.minutes(3)))
        func stopWhileAgentIsDown() throws {
            try Cluster.runFormed { cluster in
                let (command, _) = cluster.recorder("web")
                try cluster.apply("  web: {command: \(command)}\n")
                let run = try cluster.waitUntilRunning("web")
                let holder = try cluster[run.host ?? ""]
                let other = try #require(cluster.hosts.first { $0.name != holder.name })
                holder.killAgent()
                try other.api.send(EndpointRequest(.stopJob, "web"))
                try #require(ProcessTable.isAlive(run.pid ?? 0))
                try holder.startAgent()
                let after = try cluster.wait("web", for: .stopped, at: other)
                try #require(after.last?.exitReason == .stopped)
                try #require(!ProcessTable.isAlive(run.pid ?? 0))
            }
        }
    }
}
