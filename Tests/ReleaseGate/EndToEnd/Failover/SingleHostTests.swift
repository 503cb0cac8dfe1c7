import Glibc
import HoldfastAPI
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Single-host cluster")
    struct SingleHostTests {
        @Test(
            "A single host keeps its job across an agent restart and restarts it after a crash",
            .timeLimit(.minutes(3)))
        func jobAcrossRestarts() throws {
            try Cluster.runFormed(Cluster.Options(size: 1)) { cluster in
                let host = cluster.hosts[0]
                var (command, log) = cluster.recorder("web")
                try cluster.apply("  web: {command: \(command)}\n")
                let first = try cluster.waitUntilRunning("web")
                host.killAgent()
                try host.startAgent()
                try cluster.waitUntilServing()
                try #require(try cluster.waitUntilRunning("web").pid == first.pid)

                let exits = try host.stop()
                try #require(exits.guardEnd == "exit status 0")
                try #require(exits.agentEnd == "exit status 0")
                try #require(!ProcessTable.isAlive(first.pid ?? 0))
                try #require(host.leakedResources == [])
                try host.start()
                let second = try cluster.waitUntilRunning("web", above: first.token ?? 0)
                try #require(second.last?.token == first.token)

                host.kill()
                let killed = MonotonicClock.now()
                try host.start()
                let third = try cluster.waitUntilRunning("web", above: second.token ?? 0)
                try log.wait(for: third.token)
                try #require(log.violations == [])
                TimingReport.record(
                    "one host killed and started, its job runs again (T \(cluster.leaseSeconds) s)",
                    (log.newest?.firstSeconds ?? 0) - killed)
            }
        }
    }
}
