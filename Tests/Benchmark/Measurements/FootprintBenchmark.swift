/// Measures how often an idle host wakes, the memory of values and schedules, and a large `apply`.
///
/// Each measurement needs a fresh cluster, so that it cannot reuse memory that another one freed.
enum FootprintBenchmark {
    static func measureValues(_ cluster: BenchmarkCluster, _ report: inout BenchmarkReport) throws {
        let host = cluster.hosts[0]
        let processes = [host.agent, host.guardProcess].compactMap { $0?.processID }
        BenchmarkClock.sleep(5)
        let before = try processes.map(ProcessMetrics.wakeUps).reduce(0, +)
        BenchmarkClock.sleep(20)
        let after = try processes.map(ProcessMetrics.wakeUps).reduce(0, +)
        report.add("idle host: wake-ups", (after - before) / 20, "/s", target: 10)

        let sockets = cluster.hosts.map(\.socketPath)
        let (count, clients) = (50_000, 64)
        let kilobytes = try self.growth(of: cluster) {
            try WorkerThreads.run(clients) { number in
                let connection = try BlockingHTTPConnection(unixSocket: sockets[number % 3])
                for value in stride(from: number, to: count, by: clients) {
                    try connection.request(
                        "PUT", "/v1/kv/default/value-\(value)",
                        Array(#"{"text":"0123456789abcdef"}"#.utf8))
                }
            }
        }
        report.add("agent memory per value", kilobytes / Double(count), "KB", target: 0.5)
    }

    static func measureSchedules(_ cluster: BenchmarkCluster, _ report: inout BenchmarkReport)
        throws
    {
        let count = 100_000
        // The ticks are spread over the day, on a date that occurs once in four years.
        let jobs = (0..<count).map {
            "  job-\($0): {command: [/bin/true], schedule: {cron: '\($0 % 60) \($0 % 24) 29 2 *'}}"
        }
        var seconds = 0.0
        let kilobytes = try self.growth(of: cluster) {
            let start = BenchmarkClock.now()
            try cluster.apply("jobs:\n" + jobs.joined(separator: "\n"))
            seconds = BenchmarkClock.now() - start
        }
        report.add("apply of 100,000 jobs", seconds, "s", target: 15)
        report.add("agent memory per schedule", kilobytes / Double(count), "KB", target: 1.5)
    }

    /// Returns how much the agents' anonymous memory grows on average during `body`, in kilobytes.
    private static func growth(of cluster: BenchmarkCluster, _ body: () throws -> Void) throws
        -> Double
    {
        func average() throws -> Double {
            try cluster.hosts.map {
                try ProcessMetrics.memoryKilobytes($0.agent?.processID ?? 0, "Anonymous")
            }.reduce(0, +) / Double(cluster.hosts.count)
        }
        let before = try average()
        try body()
        BenchmarkClock.sleep(2)
        return try average() - before
    }
}
