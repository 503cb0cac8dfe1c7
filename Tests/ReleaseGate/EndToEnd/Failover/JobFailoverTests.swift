import Glibc
import HoldfastAPI
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Job failover and restart")
    struct JobFailoverTests {
        @Test(
            """
            All hosts agree where a job runs, and it fails over with a higher token (C1, P8, \
            P12, S2)
            """, .timed,
            .timeLimit(.minutes(3)))
        func failoverAfterHostCrash() throws {
            try Cluster.runFormed { cluster in
                var (command, log) = cluster.recorder("web")
                try cluster.apply("  web: {command: \(command)}\n")
                let first = try cluster.waitUntilRunning("web")
                for host in cluster.hosts {
                    let seen = try cluster.whereis("web", at: host)
                    try #require(seen.host == first.host)
                    try #require(seen.token == first.token)
                    try #require(seen.pid == first.pid)
                    try #require(seen.basis == .consistent)
                }
                let holder = try cluster[first.host ?? ""]
                try #require(ProcessTable.isAlive(first.pid ?? 0))
                try log.wait(for: first.token)

                let timing = TimeLimit()
                let killed = MonotonicClock.now()
                holder.kill()
                let other = try #require(cluster.hosts.first { $0.name != holder.name })
                let second = try cluster.waitUntilRunning("web", above: first.token ?? 0, at: other)
                try log.wait(for: second.token)
                let start = try #require(log.newest).firstSeconds
                try #require(second.host != holder.name)
                try #require(log.violations == [])
                try #require(!ProcessTable.isAlive(first.pid ?? 0))
                TimingReport.record(
                    "host killed, running elsewhere (T \(cluster.leaseSeconds) s)", start - killed)
                timing.expect(start - killed, below: cluster.leaseSeconds + 1, "failover")
                #expect(second.last?.exitReason == .lost)
                #expect(second.last?.token == first.token)
            }
        }

        @Test(
            "A killed job restarts within milliseconds if its restart delay is zero (C3, G6)",
            .timed,
            .timeLimit(.minutes(3)))
        func immediateRestart() throws {
            try Cluster.runFormed { cluster in
                var (command, log) = cluster.recorder("web", "--every 1")
                try cluster.apply("  web: {command: \(command), restart: {delay: 0s}}\n")
                let timing = TimeLimit()
                var gaps: [Double] = []
                var token: UInt64 = 0
                for _ in 0..<10 {
                    let run = try cluster.waitUntilRunning("web", above: token)
                    token = run.token ?? 0
                    let killed = MonotonicClock.now()
                    kill(try #require(run.pid), SIGKILL)
                    let next = try MonotonicClock.wait(10, every: 0.002, for: "the next run") {
                        log.readNewLines()
                        return log.newest.flatMap { $0.token > token ? $0 : nil }
                    }
                    gaps.append(next.firstSeconds - killed)
                }
                try #require(log.violations == [])
                gaps.sort()
                TimingReport.record("job restart latency, p50 of 10", gaps[5])
                TimingReport.record("job restart latency, slowest of 10", gaps[9])
                timing.expect(gaps[5], below: 1, "median restart")
            }
        }
    }
}
