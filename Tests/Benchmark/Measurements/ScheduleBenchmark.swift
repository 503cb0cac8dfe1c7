import Glibc
import Holdfast
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import HoldfastSpec

@testable import ClusterHarness

/// Measures the resource usage of 10,000 schedules with random offsets, and how late their runs
/// start.
enum ScheduleBenchmark {
    private static let scheduleCount = 10_000
    private static let burstScheduleCount = 100

    /// Creates the schedules and observes them for `seconds`.
    ///
    /// In 90 seconds, about one schedule in seven has a tick.
    static func measure(
        _ cluster: BenchmarkCluster, for seconds: Double, _ report: inout BenchmarkReport
    ) throws {
        let hosts = try cluster.hosts.map { host in
            guard let agent = host.agent?.processID else { throw BenchmarkError("no agent") }
            return agent
        }
        let api = cluster.hosts[0].api
        let start = BenchmarkClock.now()
        try self.createSchedules(api)
        report.add("10,000 schedules declared", BenchmarkClock.now() - start, "s")
        BenchmarkClock.sleep(5)
        let ticks = try self.audit(api).ticks
        let since = BenchmarkClock.wall()
        let before = try hosts.map(ProcessMetrics.cpuSeconds)
        let begin = BenchmarkClock.now()
        BenchmarkClock.sleep(seconds)
        let elapsed = BenchmarkClock.now() - begin
        let after = try hosts.map(ProcessMetrics.cpuSeconds)
        let used = zip(after, before).map { $0 - $1 }.reduce(0, +) / elapsed / 3 * 100
        report.add("agent, 10,000 schedules: CPU", used, "%")
        let sizes = try hosts.map { try ProcessMetrics.memoryKilobytes($0, "Rss") / 1000 }
        report.add("agent, 10,000 schedules: RSS", sizes.max() ?? 0, "MB")
        try self.measureLateness(of: "tick", since: since, api, &report)
        let auditStart = BenchmarkClock.now()
        let audit = try self.audit(api)
        report.add("audit of 10,000 schedules", BenchmarkClock.now() - auditStart, "s")
        report.add("ticks per second over that time", Double(audit.ticks - ticks) / elapsed, "/s")
        try self.measureBurst(api, &report)
    }

    private static func audit(_ api: HoldfastClient) throws -> ScheduleAuditDocument {
        let audit = try api.send(.auditSchedules)
        guard audit.findings.isEmpty, audit.uncomputed == 0 else {
            throw BenchmarkError(
                "audit: \(audit.findings.prefix(3)), \(audit.uncomputed) uncomputed")
        }
        return audit
    }

    /// Adds 100 schedules that all tick at the same instant every second, and measures their run
    /// rate and lateness.
    private static func measureBurst(_ api: HoldfastClient, _ report: inout BenchmarkReport) throws
    {
        let names = (0..<Self.burstScheduleCount).map { "rush-\($0)" }
        let (start, since) = (BenchmarkClock.now(), BenchmarkClock.wall())
        try self.createSchedules(api, names.map { ($0, "{every: 1s, history_limit: 60}") })
        BenchmarkClock.sleep(20)
        // Count only the ticks that ran. A tick that was skipped because the previous run was still
        // active is not sustained throughput.
        let runs = try names.reduce(0) { sum, name in
            sum
                + (try api.send(EndpointRequest(.tickHistory, name)).ticks.count {
                    $0.outcome == .ran
                })
        }
        report.add(
            "\(Self.burstScheduleCount) schedules of a second: runs",
            Double(runs) / (BenchmarkClock.now() - start),
            "/s")
        _ = try self.audit(api)
        try self.measureLateness(of: "rush", since: since, api, &report)
    }

    /// Creates 10,000 schedules that tick every ten minutes, each at a random offset.
    private static func createSchedules(_ api: HoldfastClient) throws {
        var random = SeededRandom(seed: 5)
        for chunk in 0..<10 {
            let jobs = (0..<Self.scheduleCount / 10).map { index in
                let (minute, second) = (random.next() % 10, random.next() % 60)
                return (
                    "tick-\(chunk * Self.scheduleCount / 10 + index)",
                    "{cron: \"\(second) \(minute)/10 * * * *\", history_limit: 4}"
                )
            }
            try self.createSchedules(api, jobs)
        }
    }

    private static func createSchedules(
        _ api: HoldfastClient, _ jobs: [(key: String, schedule: String)]
    )
        throws
    {
        let jobs = try jobs.map { key, schedule in
            let file = try JobsFile.parse(
                text: "version: 1\njobs:\n  job: {command: [/bin/true], "
                    + "schedule: \(schedule)}\n", file: "jobs.yaml")
            guard let job = file.jobs.first else { throw BenchmarkError("there is no job") }
            return ApplyRequest.Job(key: key, job: JobDocument(job.spec))
        }
        let result = try api.send(EndpointRequest(.applyJobs, body: ApplyRequest(jobs: jobs)))
        for row in result.results where row.outcome != .created {
            throw BenchmarkError("'\(row.key)': \(row.outcome) \(row.error ?? "")")
        }
    }

    /// Measures the delay from a tick to the exec of its run, as recorded in the tick history.
    private static func measureLateness(
        of prefix: String, since: WallTime, _ api: HoldfastClient, _ report: inout BenchmarkReport
    ) throws {
        var late: [Double] = []
        for timer in try api.send(.listTimers).timers
        where timer.last != nil && timer.key.hasPrefix(prefix) && late.count < 2000 {
            let history = try api.send(EndpointRequest(.tickHistory, timer.key))
            late += history.ticks.filter { tick in
                tick.started.flatMap(Timestamp.parse).map { $0 >= since } ?? false
            }.compactMap(\.lateSeconds).map { $0 * 1000 }
        }
        late.sort()
        guard late.count >= 20 else { throw BenchmarkError("only \(late.count) ticks came") }
        report.add("\(prefix) → child executing, p50", late[late.count / 2], "ms")
        report.add("\(prefix) → child executing, p99", late[late.count * 99 / 100], "ms")
    }
}
