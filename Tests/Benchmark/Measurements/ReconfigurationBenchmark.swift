import HoldfastAPI
import HoldfastCommand
import Synchronization

@testable import ClusterHarness

/// Measures how long writes stall while the set of voters changes.
enum ReconfigurationBenchmark {
    private static let loaderCount = 64
    private static let body = Array(#"{"text":"some twenty bytes here","replace":true}"#.utf8)

    private struct Interval {
        var start: Double
        var end: Double
    }

    /// Fills the cluster with values, and measures the longest write during each reconfiguration.
    ///
    /// - Parameters:
    ///   - cluster: A cluster of three voters.
    ///   - count: The number of values to store. State transfer copies all of them to each new
    ///     voter.
    ///   - target: The maximum acceptable duration of a write during a reconfiguration, in seconds.
    ///   - report: The report to which the results are added.
    /// - Throws: `BenchmarkError` if a write is rejected or the number of voters does not change.
    static func measure(
        _ cluster: BenchmarkCluster, values count: Int, target: Double,
        _ report: inout BenchmarkReport
    ) throws {
        let sockets = cluster.hosts.map(\.socket)
        let start = BenchmarkClock.now()
        try WorkerThreads.run(Self.loaderCount) { number in
            let connection = try BlockingHTTPConnection(unixSocket: sockets[number % sockets.count])
            for value in stride(from: number, to: count, by: Self.loaderCount) {
                try connection.request("PUT", "/v1/kv/default/value-\(value)", Self.body)
            }
        }
        report.add(
            "\(count) values put by \(Self.loaderCount) clients", BenchmarkClock.now() - start, "s")
        BenchmarkClock.sleep(3)

        let api = cluster.hosts[0].api
        let puts = Mutex<[Interval]>([])
        let changes = Mutex<[(name: String, interval: Interval)]>([])
        try WorkerThreads.run(1 + sockets.count) { number in
            guard number > 0 else {
                defer { changes.withLock { $0.append(("end", Interval(start: 0, end: 0))) } }
                for voterCount in [3, 1, 3] {
                    let startedAt = BenchmarkClock.now()
                    let voters = try api.send(
                        EndpointRequest(.setVoterCount).with(.voterCount, voterCount)
                    ).voters.count
                    guard voters == voterCount else {
                        throw BenchmarkError("\(voters) vote, not \(voterCount)")
                    }
                    // The first request keeps three voters, so it serves as the control.
                    BenchmarkClock.sleep(2)
                    changes.withLock {
                        $0.append(
                            (
                                "\(voterCount) votes",
                                Interval(start: startedAt, end: BenchmarkClock.now())
                            ))
                    }
                }
                return
            }
            let connection = try BlockingHTTPConnection(unixSocket: sockets[number - 1])
            while changes.withLock({ $0.last?.name != "end" }) {
                let startedAt = BenchmarkClock.now()
                try connection.request("PUT", "/v1/kv/default/writer-\(number)", Self.body)
                let put = Interval(start: startedAt, end: BenchmarkClock.now())
                puts.withLock { $0.append(put) }
            }
        }
        let reconfigurations = changes.withLock(\.self).dropLast()
        for (index, change) in reconfigurations.enumerated() {
            let during = puts.withLock(\.self).filter {
                $0.end > change.interval.start && $0.start < change.interval.end
            }
            report.add(
                "longest put, \(count) values, "
                    + (index == 0 ? "nothing changes" : "change to \(change.name)"),
                (during.map { $0.end - $0.start }.max() ?? 0) * 1000, "ms",
                target: index == 0 ? nil : target * 1000)
        }
    }
}
