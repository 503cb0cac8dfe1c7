import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import Synchronization

@testable import ClusterHarness

/// Measures the latency and throughput of sequence number allocation, and how soon an isolated host
/// allocates its first number.
enum SequenceBenchmark {
    private static let rounds = 300
    private static let commandRounds = 40
    private static let isolationRounds = 5
    private static let clients = 12
    private static let throughputRounds = 3
    /// The duration of one throughput round, in seconds.
    private static let roundSeconds = 2.0

    static func measure(
        _ cluster: BenchmarkCluster, _ baselines: Baselines, _ report: inout BenchmarkReport
    ) throws {
        let sockets = cluster.hosts.map(\.socket)
        let client = try BlockingHTTPConnection(unixSocket: sockets[0])
        let one = try Self.latency { try client.request("POST", "/v1/sequences/one/next?agreed=0") }
        report.add("next, one client", one, baseline: baselines.changeSeconds)
        report.add("numbers a second, one client", 1 / one.median, "/s")
        report.add(
            "next -n 1000, API",
            try Self.latency {
                try client.request("POST", "/v1/sequences/thousand/next?count=1000&agreed=0")
            },
            baseline: baselines.changeSeconds)
        var command = LatencySample()
        for _ in 0..<Self.commandRounds {
            let start = BenchmarkClock.now()
            let arguments = ["seq", "next", "thousand", "-n", "1000", "--socket", sockets[0]]
            guard try ChildProcess.run([BenchmarkExecutables.cli] + arguments) == .exited(0) else {
                throw BenchmarkError("'holdfast seq next' fails")
            }
            command.add(BenchmarkClock.now() - start)
        }
        report.add(
            "holdfast seq next -n 1000, wall", command,
            baseline: baselines.changeSeconds + baselines.emptyProgram.median)
        report.add(
            "numbers a second, \(Self.clients) clients of three hosts",
            LatencySample(
                try (0..<Self.throughputRounds).map { _ in
                    try Self.throughput(sockets, "many/next?agreed=0")
                }
            ).median,
            "/s")
        report.add(
            "next --agreed, one client",
            try Self.latency { try client.request("POST", "/v1/sequences/agreed/next?agreed=1") },
            baseline: baselines.changeSeconds)
        report.add(
            "the same, \(Self.clients) clients of three hosts",
            LatencySample(
                try (0..<Self.throughputRounds).map { _ in
                    try Self.throughput(sockets, "agreed/next?agreed=1")
                }
            ).median, "/s")
        try Self.measureIsolatedHost(cluster, &report)
    }

    private static func latency(_ operation: () throws -> Void) throws -> LatencySample {
        var sample = LatencySample()
        for round in 0..<Self.rounds + 20 {
            let start = BenchmarkClock.now()
            try operation()
            // Discard the warm-up rounds.
            if round >= 20 { sample.add(BenchmarkClock.now() - start) }
        }
        return sample
    }

    /// Returns the total numbers per second that many concurrent clients allocate.
    private static func throughput(_ sockets: [String], _ path: String) throws -> Double {
        let count = Atomic(0)
        let end = BenchmarkClock.now() + Self.roundSeconds
        try WorkerThreads.run(Self.clients) { number in
            let client = try BlockingHTTPConnection(unixSocket: sockets[number % sockets.count])
            while BenchmarkClock.now() < end {
                try client.request("POST", "/v1/sequences/\(path)")
                count.add(1, ordering: .relaxed)
            }
        }
        return Double(count.load(ordering: .relaxed)) / Self.roundSeconds
    }

    /// Measures the time from killing two of the three hosts until the surviving host allocates a
    /// number.
    private static func measureIsolatedHost(
        _ cluster: BenchmarkCluster, _ report: inout BenchmarkReport
    ) throws {
        let name = try IDSequenceName("alone")
        var sample = LatencySample()
        for _ in 0..<Self.isolationRounds {
            try cluster.hosts[0].api.send(
                EndpointRequest(.nextNumbers, name.text).with(.agreed, false))
            let start = BenchmarkClock.now()
            for host in cluster.hosts.dropFirst() { host.kill() }
            try cluster.hosts[0].api.send(
                EndpointRequest(.nextNumbers, name.text).with(.agreed, false))
            sample.add(BenchmarkClock.now() - start)
            for host in cluster.hosts.dropFirst() { try host.start() }
            for host in cluster.hosts { try cluster.waitUntilServing(host) }
        }
        report.add("all others killed → a lone host's first number", sample, target: 1)
    }
}
