import HoldfastAPI
import HoldfastCommand

@testable import ClusterHarness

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
        try Self.measureUI(host, &report)
        try Self.measureOpenAddress(cluster.dashboardPort, &report)
        report.add(
            "longest lag of the lease loop",
            try host.api.send(.status).loop.longestWaitSeconds * 1000, "ms")
    }

    /// Measures the pages through `holdfast ui`, where each request summarizes the cluster again.
    private static func measureUI(_ host: TestHost, _ report: inout BenchmarkReport) throws {
        let log = host.directory + "/ui.log"
        let port = try FreePorts.find(1)[0]
        let process = try ChildProcess(
            [
                try BenchmarkExecutables.find("setpriv"), "--pdeathsig", "TERM",
                BenchmarkExecutables.cli, "ui", "--socket", host.socket, "--port", "\(port)",
            ], output: log)
        defer { process.terminate(within: 5) }
        let origin = "http://127.0.0.1:\(port)"
        var url: Substring?
        try BenchmarkClock.wait(20, until: "'holdfast ui' prints its URL") {
            url = (try? ProcessMetrics.read(log))?.split(separator: "\n")
                .first { $0.hasPrefix(origin) }
            return url != nil
        }
        let login = try BlockingHTTPConnection(port: port)
        login.headers = "host: 127.0.0.1:\(port)"
        try login.send("GET", String(url?.dropFirst(origin.count) ?? ""), [])
        // The cookie has the form `NAME=VALUE; Path=PREFIX; …`.
        let fields = try login.readHeader("set-cookie").split(separator: ";")
        let prefix = String(fields[1].drop { $0 != "/" })
        for page in Self.pages {
            let sample = try LatencySample.measure(30) {
                let connection = try BlockingHTTPConnection(port: port)
                connection.headers = "\(login.headers)\r\ncookie: \(fields[0])"
                try connection.request("GET", prefix + page)
            }
            report.add("3,000 jobs, holdfast ui: /\(page)", sample, target: Self.targetSeconds)
        }
    }

    /// Measures the pages on the `http` address, where most requests reuse a recent summary.
    private static func measureOpenAddress(
        _ port: UInt16, _ report: inout BenchmarkReport
    ) throws {
        let connection = try BlockingHTTPConnection(port: port)
        for page in Self.pages {
            let sample = try LatencySample.measure(30) { try connection.request("GET", "/" + page) }
            report.add("3,000 jobs, http address: /\(page)", sample, target: Self.targetSeconds)
        }
    }
}
