@testable import ClusterHarness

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

        let sockets = cluster.hosts.map(\.socket)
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
        let jobs = Self.schedules(count)
        var seconds = 0.0
        let kilobytes = try self.growth(of: cluster) {
            let start = BenchmarkClock.now()
            try cluster.apply(jobs)
            seconds = BenchmarkClock.now() - start
        }
        report.add("apply of 100,000 jobs", seconds, "s", target: 15)
        report.add("agent memory per schedule", kilobytes / Double(count), "KB", target: 1.5)
    }

    /// Measures what 20,000 schedules that are not due cost a voter, and how fast they are listed.
    static func measureIdleSchedules(_ cluster: BenchmarkCluster, _ report: inout BenchmarkReport)
        throws
    {
        try cluster.apply(Self.schedules(20_000))
        BenchmarkClock.sleep(10)
        let (voter, other) = (cluster.hosts[0], cluster.hosts[2])
        let (agent, seconds) = (voter.agent?.processID ?? 0, 15.0)
        let (bytes, start) = (
            try ProcessMetrics.writtenBytes(agent), try ProcessMetrics.cpuSeconds(agent)
        )
        BenchmarkClock.sleep(seconds)
        let rate = try (ProcessMetrics.writtenBytes(agent) - bytes) / seconds
        report.add("20,000 idle schedules: a voter writes", rate / 1000, "KB/s", target: 5)

        let idle = try ProcessMetrics.cpuSeconds(agent)
        other.kill()
        try other.start()
        BenchmarkClock.sleep(seconds)
        let extra = try ProcessMetrics.cpuSeconds(agent) - idle - (idle - start)
        report.add("20,000 idle schedules: a voter's CPU for a reboot", extra, "s", target: 0.1)
        try cluster.waitUntilServing(other)

        var sample = LatencySample()
        for _ in 0..<5 {
            let start = BenchmarkClock.now()
            let command = [BenchmarkExecutables.cli, "ps", "--socket", voter.socket]
            guard try ChildProcess.run(command, output: "/dev/null") == .exited(0) else {
                throw BenchmarkError("ps failed")
            }
            sample.add(BenchmarkClock.now() - start)
        }
        report.add("ps of 20,000 jobs", sample, target: 0.3)
    }

    /// Returns jobs whose ticks are spread over the day, on a date that occurs once in four years.
    private static func schedules(_ count: Int) -> String {
        let jobs = (0..<count).map {
            "  job-\($0): {command: [/bin/true], schedule: {cron: '\($0 % 60) \($0 % 24) 29 2 *'}}"
        }
        return "jobs:\n" + jobs.joined(separator: "\n")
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
