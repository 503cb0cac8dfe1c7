import Glibc
import HoldfastAPI
import HoldfastCommand
import HoldfastCore

@testable import ClusterHarness

/// Measures the latency that a client sees for record changes, job starts and stops, and
/// `holdfast whereis`.
enum JobLatencyBenchmark {
    private static let rounds = 200

    static func measure(
        _ cluster: BenchmarkCluster, _ baselines: Baselines, _ report: inout BenchmarkReport
    ) throws {
        try self.measureChange(cluster, baselines, &report)
        try self.measureClaim(cluster, of: "h1", baselines, "this host", &report)
        try self.measureClaim(cluster, of: "h2", baselines, "another", &report)
        try self.measureWhereis(cluster, baselines, &report)
    }

    /// Measures a single record change.
    ///
    /// No host is eligible to run the job, so each API call changes the record once and launches
    /// nothing.
    private static func measureChange(
        _ cluster: BenchmarkCluster, _ baselines: Baselines, _ report: inout BenchmarkReport
    ) throws {
        let key = try Key("unplaced")
        try cluster.createJobs([key.text], try cluster.job(host: "nowhere"))
        let api = cluster.hosts[0].api
        var shouldStart = true
        let sample = try LatencySample.measure(Self.rounds) {
            shouldStart.toggle()
            _ =
                try shouldStart
                ? api.send(EndpointRequest(.startJob, key.text))
                : api.send(EndpointRequest(.stopJob, key.text))
        }
        report.add("one change of a record, API call", sample, baseline: baselines.changeSeconds)
    }

    private static func measureClaim(
        _ cluster: BenchmarkCluster, of host: String, _ baselines: Baselines, _ location: String,
        _ report: inout BenchmarkReport
    ) throws {
        let key = try Key("claimed-\(host)")
        let job = try cluster.job(host: host, extraFields: "start: on-demand")
        try cluster.createJobs([key.text], job)
        let api = cluster.hosts[0].api
        var (claims, releases, children) = (LatencySample(), LatencySample(), LatencySample())
        for round in 0..<Self.rounds {
            cluster.startPipe.clear()
            // Waiting for the response would delay reading the start line, so the two measurements
            // use alternate rounds.
            let measuresChild = round % 2 == 0
            let start = BenchmarkClock.now()
            if measuresChild {
                try api.send(EndpointRequest(.startJob, key.text))
                children.add(try cluster.startPipe.next(within: 10).readAt - start)
            }
            let run = try api.send(EndpointRequest(.startJob, key.text).with(.wait, .seconds(10)))
            if !measuresChild { claims.add(BenchmarkClock.now() - start) }
            guard run.state == .running else { throw BenchmarkError("'\(key)' is \(run.state)") }

            let release = BenchmarkClock.now()
            let end = try api.send(EndpointRequest(.stopJob, key.text).with(.wait, .seconds(10)))
            releases.add(BenchmarkClock.now() - release)
            guard end.state == .stopped else { throw BenchmarkError("'\(key)' is \(end.state)") }
        }
        report.add(
            "start → child's first line, on \(location)", children, baseline: baselines.claimSeconds
        )
        report.add(
            "start → running is chosen, on \(location)", claims, baseline: baselines.claimSeconds)
        report.add("stop → key is free, on \(location)", releases, baseline: baselines.claimSeconds)
    }

    private static func measureWhereis(
        _ cluster: BenchmarkCluster, _ baselines: Baselines, _ report: inout BenchmarkReport
    ) throws {
        let key = "looked-for"
        try cluster.createJobs([key], try cluster.job())
        _ = try cluster.startPipe.next(within: 10)
        let socket = cluster.hosts[0].directory + "/holdfast.sock"
        let sample = try LatencySample.measure(Self.rounds) {
            let command = [
                BenchmarkExecutables.cli, "whereis", "--socket", socket, key, "--timeout", "10s",
            ]
            guard try ChildProcess.run(command) == .exited(0) else {
                throw BenchmarkError("whereis failed")
            }
        }
        report.add(
            "holdfast whereis, wall", sample, baseline: baselines.emptyProgram.median, target: 15e-3
        )
    }
}
