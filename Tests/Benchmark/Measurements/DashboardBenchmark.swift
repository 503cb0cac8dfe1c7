import HoldfastAPI
import HoldfastCommand

/// Measures the response time of each page of the dashboard with 3,000 jobs.
enum DashboardBenchmark {
    private static let targetSeconds = 0.1
    private static let pages = [
        "", "jobs", "jobs?page=60", "jobs?q=report+99&state=scheduled", "schedules",
        "job?key=report-7", "job?key=failing-7", "job?key=service-7", "queues", "queue?key=mail",
        "locks", "hosts", "events",
    ]

    static func measure(_ cluster: BenchmarkCluster, _ report: inout BenchmarkReport) throws {
        try cluster.apply("queues:\n  mail: {concurrency: 1}")
        let groups = [
            ("report", 2800, "schedule: {cron: '30 4 * * 1', timezone: Europe/Berlin}", "true"),
            ("failing", 100, "schedule: {every: 10s, jitter: 9s}", "ls, /nope"),
            ("service", 100, "description: A service", "sleep, '1000'"),
        ]
        for (name, count, fields, command) in groups {
            try cluster.createJobs(
                (0..<count).map { "\(name)-\($0)" },
                BenchmarkCluster.job("command: [/bin/\(command)], \(fields)"))
        }
        // Every failing job gets a history.
        BenchmarkClock.sleep(25)
        let host = cluster.hosts[0]
        // On the API socket, each request summarizes the cluster again, which is the slowest case.
        let socket = try BlockingHTTPConnection(unixSocket: host.socketPath)
        for page in Self.pages {
            let sample = try LatencySample.measure(30) { try socket.request("GET", "/ui/" + page) }
            report.add("dashboard, 3,000 jobs: /\(page)", sample, target: Self.targetSeconds)
        }
        let open = try BlockingHTTPConnection(port: host.dashboardPort)
        report.add(
            "dashboard, 3,000 jobs: / on the http address",
            try LatencySample.measure(30) { try open.request("GET", "/") },
            target: Self.targetSeconds)
        report.add(
            "longest lag of the lease loop",
            try host.api.send(.status).loop.longestWaitSeconds * 1000, "ms")
    }
}
