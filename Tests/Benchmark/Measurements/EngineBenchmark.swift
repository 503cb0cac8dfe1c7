import Glibc
import HoldfastAPI
import HoldfastCommand

@testable import ClusterHarness

/// Compares clusters on external stores with one on the built-in engine, and with the bare stores.
enum EngineBenchmark {
    private static let rounds = 5

    static func measureEtcd(_ builtin: BenchmarkCluster, _ report: inout BenchmarkReport) throws {
        try EtcdServers.run(builtin.directory + "/etcd") { etcd in
            let ports = try etcd.service().ports
            try Self.compare(
                "etcd", etcd.configuration(), with: builtin, &report,
                floor: ("transaction, JSON", { try Self.transactionLatency(ports[0]) })
            ) { try Self.measureGrowth(etcd, $0, &$1) }
        }
    }

    static func measurePostgreSQL(_ builtin: BenchmarkCluster, _ report: inout BenchmarkReport)
        throws
    {
        let database = try PostgreSQLServers(builtin.directory + "/postgresql-data")
        defer { database.destroy() }
        try Self.compare(
            "postgresql", database.configuration, with: builtin, &report,
            floor: ("bare UPDATE", database.updateLatency)
        ) { service, report in
            let (start, seconds) = (try database.usage, 30.0)
            BenchmarkClock.sleep(seconds)
            let idle = try database.usage
            report.add(
                "on postgresql: idle commits", (idle.commits - start.commits) / seconds, "/s")
            report.add(
                "on postgresql: idle log",
                (idle.logBytes - start.logBytes) / seconds * 86_400 / 1e6,
                "MB/day")
            for count in [50_000, 100_000] {
                for _ in 0..<100 { _ = try service.latency(of: .put) }
                report.add(
                    "on postgresql: tables after \(count) puts",
                    try database.usage.tableBytes / 1e3, "kB")
            }
        }
    }

    /// Runs the workloads on a cluster whose `engine` has the given name and settings.
    private static func compare(
        _ engine: String, _ settings: String, with builtin: BenchmarkCluster,
        _ report: inout BenchmarkReport, floor: (name: String, measure: () throws -> Double),
        measureGrowth: (HoldfastService, inout BenchmarkReport) throws -> Void
    ) throws {
        let holder = try ChildProcess(["/bin/sleep", "3600"], output: "/dev/null")
        defer { holder.kill() }
        try BenchmarkCluster.run(
            builtin.directory + "/on-" + engine, leaseSeconds: builtin.leaseSeconds,
            engine: settings
        ) { stored in
            let (ours, theirs) = (Self.service(stored, holder), Self.service(builtin, holder))
            try measureGrowth(ours, &report)
            func compare(
                _ name: String, with peer: String = "built-in engine", isRate: Bool = false,
                target: Double? = nil, other: (() throws -> Double)? = nil,
                _ measure: (HoldfastService) throws -> Double
            ) throws {
                let results = try (0..<Self.rounds).map { _ in
                    (try measure(ours), try other?() ?? measure(theirs))
                }
                report.addComparison(
                    "on \(engine): \(name)", results.map(\.0), with: peer, results.map(\.1),
                    isRate: isRate, target: target)
            }
            try compare("repeated put", with: floor.name, target: 0.5, other: floor.measure) {
                try $0.latency(of: .put)
            }
            try compare("repeated put") { try $0.latency(of: .put) }
            try compare("put of a new key") { try $0.latency(of: .putNewKey) }
            try compare("linearizable read") { try $0.latency(of: .get) }
            try compare("puts, 64 clients", isRate: true) { try $0.throughput(of: .put) }
            try compare("lock and unlock") { try $0.lockLatency() }
            // The job starts on the voter's host, which is the slowest case on an external store.
            let failovers = try [stored, builtin].map {
                try FailoverBenchmark.failovers($0, rounds: 1).median
            }
            report.addComparison(
                "on \(engine): voter killed → its job runs elsewhere", [failovers[0]],
                with: "built-in engine", [failovers[1]], isRate: false, target: nil)
        }
    }

    private static func service(_ cluster: BenchmarkCluster, _ holder: ChildProcess)
        -> HoldfastService
    {
        HoldfastService(sockets: cluster.hosts.map(\.socket), holder: holder.processID, job: "")
    }

    /// Measures how fast etcd grows without compaction, while the cluster is idle and with puts.
    private static func measureGrowth(
        _ etcd: EtcdServers, _ service: HoldfastService, _ report: inout BenchmarkReport
    ) throws {
        let (seconds, start) = (120.0, try etcd.usage)
        BenchmarkClock.sleep(seconds)
        let idle = try etcd.usage
        report.add("on etcd: idle commits", (idle.revision - start.revision) / seconds, "/s")
        report.add(
            "on etcd: idle growth", (idle.bytes - start.bytes) / seconds * 86_400 / 1e6, "MB/day")
        for _ in 0..<10 { _ = try service.latency(of: .put) }
        let busy = try etcd.usage
        report.add(
            "on etcd: growth per put", (busy.bytes - idle.bytes) / (busy.revision - idle.revision),
            "bytes")
    }

    /// Returns the median time of a transaction that compares one key and writes two, in seconds.
    private static func transactionLatency(_ port: UInt16) throws -> Double {
        let connection = try BlockingHTTPConnection(port: port)
        let puts = ["YQ==", "Yg=="].map {
            #"{"request_put":{"key":"\#($0)","value":"MDEyMzQ1Njc="}}"#
        }
        let body =
            #"{"compare":[{"key":"Yw==","target":"CREATE","create_revision":0}],"#
            + #""success":[\#(puts.joined(separator: ","))]}"#
        return try LatencySample.measure(500) {
            try connection.request("POST", "/v3/kv/txn", Array(body.utf8))
        }.median
    }
}
