import HoldfastAPI
import HoldfastCommand

@testable import ClusterHarness

/// Measures the load caused by mass failure: 3,000 scheduled jobs, of which 100 fail each second.
enum MassFailureBenchmark {
    private static let minutes = 3

    static func measure(_ cluster: BenchmarkCluster, _ report: inout BenchmarkReport) throws {
        let (host, mail) = (cluster.hosts[0], cluster.directory + "/mail")
        let sessions = try host.api.send(.listHosts).hosts.map(\.epoch)
        let job = try BenchmarkCluster.job(
            "command: [/bin/ls, /nope], schedule: {every: 30s, jitter: 29s}, on_failure: 'echo >> \(mail)'"
        )
        try cluster.createJobs((0..<3000).map { "failing-\($0)" }, job)
        let page = try BlockingHTTPConnection(port: cluster.dashboardPort)
        var times = ["/": LatencySample(), "/metrics": LatencySample()]
        var failed = 0.0
        for minute in 1...Self.minutes {
            let start = BenchmarkClock.now()
            for path in Array(repeating: ["/", "/metrics"], count: 6).joined() {
                // Poll at the pace of a Prometheus scraper or an auto-refreshing page.
                BenchmarkClock.sleep(5)
                times[path]?.add(
                    try LatencySample.measure(1) { try page.request("GET", path) }.median)
            }
            let line = String(decoding: try page.request("GET", "/metrics"), as: UTF8.self)
                .split(separator: "\n").first {
                    $0.hasPrefix(#"holdfast_runs_total{result="failed"}"#)
                }
            let count = line?.split(separator: " ").last.flatMap { Double($0) } ?? 0
            report.add(
                "minute \(minute): failures", (count - failed) / (BenchmarkClock.now() - start),
                "/s")
            failed = count
            report.add("minute \(minute): agent, RSS", try host.agentResidentMegabytes(), "MB")
        }
        for (path, sample) in times.sorted(by: { $0.key < $1.key }) {
            report.add("GET \(path) meanwhile", sample, target: 0.1)
        }
        report.add(
            "alerts sent", Double(try ProcessMetrics.read(mail).count), "",
            target: Double(2 * Self.minutes))
        let lost = zip(sessions, try host.api.send(.listHosts).hosts.map(\.epoch)).count {
            $0 != $1
        }
        report.add("sessions lost", Double(lost), "", target: 0)
        report.add(
            "longest lag of the lease loop",
            try host.api.send(.status).loop.longestWaitSeconds * 1000, "ms")
    }
}
