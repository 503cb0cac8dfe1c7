import HoldfastAPI
import HoldfastCommand

@testable import ClusterHarness

/// Measures the idle cost and the failover of clusters of each size and engine, for the sizing page.
enum ScaleBenchmark {
    private static let jobsPerHost = 5
    private static let idleSeconds = 15.0

    static func measure(_ directory: String, leaseSeconds: Double, _ report: inout BenchmarkReport)
        throws
    {
        func run(_ name: String, _ size: Int, engine: String) throws {
            try BenchmarkCluster.run(
                "\(directory)/\(name)\(size)", leaseSeconds: leaseSeconds, engine: engine,
                size: size
            ) { cluster in
                // An orderly stop would move the jobs from each host to the next.
                defer { for host in cluster.hosts { host.kill() } }
                try Self.measure(cluster, as: "\(name), \(size) hosts", &report)
            }
        }
        for size in [3, 6, 20, 60] {
            try run("built-in", size, engine: "builtin")
            try EtcdServers.run("\(directory)/etcd-data\(size)") { etcd in
                try run("etcd", size, engine: etcd.configuration())
            }
            let database = try PostgreSQLServers("\(directory)/postgresql-data\(size)")
            defer { database.destroy() }
            try run("postgresql", size, engine: database.configuration)
        }
    }

    private static func measure(
        _ cluster: BenchmarkCluster, as name: String, _ report: inout BenchmarkReport
    ) throws {
        let keys = (0..<cluster.hosts.count * Self.jobsPerHost).map { "job-\($0)" }
        try cluster.createJobs(keys, cluster.job())
        let holders = try keys.map { _ in try cluster.startPipe.next(within: 30).host }
        BenchmarkClock.sleep(cluster.leaseSeconds)

        // The first host is a voter. The last one is a non-voter, except among three built-in hosts.
        let (first, last) = (cluster.hosts[0], cluster.hosts[cluster.hosts.count - 1])
        let agents = [first, last].map { $0.agent?.processID ?? 0 }
        let times = try agents.map(ProcessMetrics.cpuSeconds)
        let bytes = try agents.map(ProcessMetrics.writtenBytes)
        BenchmarkClock.sleep(Self.idleSeconds)
        for (index, agent) in agents.enumerated() {
            let row = "\(name): \(index == 0 ? "first" : "last") agent"
            let time = try ProcessMetrics.cpuSeconds(agent) - times[index]
            let written = try ProcessMetrics.writtenBytes(agent) - bytes[index]
            let memory = try ProcessMetrics.memoryKilobytes(agent, "Anonymous")
            report.add("\(row), CPU", time / Self.idleSeconds * 100, "%")
            report.add("\(row), writes", written / Self.idleSeconds / 1000, "KB/s")
            report.add("\(row), memory", memory / 1000, "MB")
        }

        let count = holders.count { $0 == last.name }
        guard count > 0 else { throw BenchmarkError("\(last.name) runs no job") }
        let killed = BenchmarkClock.now()
        last.kill()
        for _ in 0..<count { _ = try cluster.startPipe.next(within: 3 * cluster.leaseSeconds) }
        report.add(
            "\(name): host killed → its jobs run elsewhere", BenchmarkClock.now() - killed, "s",
            target: cluster.leaseSeconds + 2)
    }
}
