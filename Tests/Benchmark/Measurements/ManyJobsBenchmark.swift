import Glibc
import HoldfastAPI
import HoldfastCore

@testable import ClusterHarness

/// Measures the memory and CPU usage of one host that runs 1,000 jobs.
enum ManyJobsBenchmark {
    private static let jobCount = 1000

    static func measure(
        _ cluster: BenchmarkCluster, idleSeconds seconds: Double, _ report: inout BenchmarkReport
    ) throws {
        let host = cluster.hosts[0]
        guard let agent = host.agent?.processID, let guardPID = host.guardProcess?.processID
        else { throw BenchmarkError("\(host.name) does not run") }
        report.add(
            "agent, no key: RSS", try ProcessMetrics.memoryKilobytes(agent, "Rss") / 1000, "MB")
        cluster.startPipe.clear()
        let start = BenchmarkClock.now()
        try cluster.createJobs(
            (0..<Self.jobCount).map { "crowd-\($0)" }, try cluster.job(host: host.name))
        report.add("1,000 keys declared by one call", BenchmarkClock.now() - start, "s")
        for _ in 0..<Self.jobCount { _ = try cluster.startPipe.next(within: 60) }
        report.add("1,000 keys declared and executing", BenchmarkClock.now() - start, "s")
        BenchmarkClock.sleep(3)
        try self.measureMemory(agent, guardPID, &report)
        try self.measureIdle(agent, guardPID, seconds, &report)
    }

    private static func measureMemory(
        _ agent: pid_t, _ guardPID: pid_t, _ report: inout BenchmarkReport
    ) throws {
        let agentSize = try ProcessMetrics.memoryKilobytes(agent, "Rss") / 1000
        report.add("agent, 1,000 running keys: RSS", agentSize, "MB", target: 40)
        report.add("the same: PSS", try ProcessMetrics.memoryKilobytes(agent, "Pss") / 1000, "MB")
        report.add(
            "guard of 1,000 running keys: PSS",
            try ProcessMetrics.memoryKilobytes(guardPID, "Pss") / 1000,
            "MB", target: 7)
    }

    private static func measureIdle(
        _ agent: pid_t, _ guardPID: pid_t, _ seconds: Double, _ report: inout BenchmarkReport
    ) throws {
        let before = try [agent, guardPID].map(ProcessMetrics.cpuSeconds)
        let wakeUpsBefore = try [agent, guardPID].map(ProcessMetrics.wakeUps)
        let start = BenchmarkClock.now()
        BenchmarkClock.sleep(seconds)
        let elapsed = BenchmarkClock.now() - start
        let after = try [agent, guardPID].map(ProcessMetrics.cpuSeconds)
        let wakeUpsAfter = try [agent, guardPID].map(ProcessMetrics.wakeUps)
        for (index, name) in ["agent", "guard"].enumerated() {
            report.add(
                "\(name), 1,000 idle keys: CPU",
                (after[index] - before[index]) / elapsed * 100, "%")
            report.add(
                "\(name), 1,000 idle keys: wake-ups",
                (wakeUpsAfter[index] - wakeUpsBefore[index]) / elapsed, "/s")
        }
        let both = (after[0] + after[1] - before[0] - before[1]) / elapsed * 100
        report.add("host of 1,000 idle keys: CPU", both, "%", target: 1)
    }
}
