import Glibc
import HoldfastAPI
import HoldfastCommand
import HoldfastCore

@testable import ClusterHarness

/// Measures how soon a job runs again after its process or its host is killed.
enum FailoverBenchmark {
    private static let restartRounds = 200

    static func measureRestart(
        _ cluster: BenchmarkCluster, _ baselines: Baselines, _ report: inout BenchmarkReport
    ) throws {
        cluster.startPipe.clear()
        try cluster.createJobs(
            ["restarted"], try cluster.job(extraFields: "restart: {policy: always, delay: 0s}"))
        var child = try cluster.startPipe.next(within: 10)
        var sample = LatencySample()
        for _ in 0..<Self.restartRounds {
            // Let the cluster record the start of the run before killing it.
            BenchmarkClock.sleep(0.02)
            let killed = BenchmarkClock.now()
            kill(child.processID, SIGKILL)
            child = try cluster.startPipe.next(within: 10)
            sample.add(child.readAt - killed)
        }
        report.add(
            "child killed → replacement's first line", sample, baseline: baselines.firstLine.median,
            target: 10e-3)
        try cluster.hosts[0].api.send(EndpointRequest(.deleteJob, "restarted"))
    }

    /// Measures failover by killing the host that runs a job, `rounds` times.
    ///
    /// Each host is restarted before the next one is killed.
    static func measureFailover(
        _ cluster: BenchmarkCluster, rounds: Int, _ report: inout BenchmarkReport
    ) throws {
        report.add(
            "host killed → runs elsewhere, T = \(Int(cluster.leaseSeconds)) s",
            try Self.failovers(cluster, rounds: rounds), baseline: cluster.leaseSeconds,
            target: cluster.leaseSeconds + 0.5)
    }

    /// Returns the times from killing a host until its job runs on another host.
    ///
    /// The job starts on the first host.
    static func failovers(_ cluster: BenchmarkCluster, rounds: Int) throws -> LatencySample {
        cluster.startPipe.clear()
        try cluster.createJobs(
            ["mover"], try cluster.job(extraFields: "hosts: {prefer: {host: h1}}"))
        var child = try cluster.startPipe.next(within: 10)
        var sample = LatencySample()
        for _ in 0..<rounds {
            // Kill the host at a random point in the heartbeat interval.
            BenchmarkClock.sleep(1 + Double.random(in: 0...cluster.leaseSeconds / 6))
            let host = try cluster.host(child.host)
            let killed = BenchmarkClock.now()
            host.kill()
            child = try cluster.startPipe.next(within: cluster.leaseSeconds * 3 + 10)
            guard child.host != host.name else { throw BenchmarkError("\(host.name) ran it again") }
            sample.add(child.readAt - killed)
            try host.start()
            try cluster.waitUntilServing(host)
        }
        try cluster.hosts[0].api.send(EndpointRequest(.deleteJob, "mover"))
        return sample
    }
}
