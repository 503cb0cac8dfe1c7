@testable import ClusterHarness

/// Measures the memory, store size and startup time after 200,000 values have been written and
/// deleted.
enum TombstoneGCBenchmark {
    private static let clients = 64
    private static let body = Array(#"{"text":"some twenty bytes here"}"#.utf8)

    static func measure(_ cluster: BenchmarkCluster, _ report: inout BenchmarkReport) throws {
        let host = cluster.hosts[0]
        let sockets = cluster.hosts.map(\.socket)
        func reportUsage(_ when: String, store: Double? = nil) throws {
            report.add("\(when): agent, RSS", try host.agentResidentMegabytes(), "MB")
            let anonymous = try ProcessMetrics.memoryKilobytes(
                host.agent?.processID ?? 0, "Anonymous")
            report.add("\(when): anonymous memory", anonymous / 1000, "MB")
            report.add(
                "\(when): store",
                try BenchmarkExecutables.fileMegabytes(host.directory + "/data/store.db"), "MB",
                target: store)
        }
        func restart(_ when: String) throws {
            let other = cluster.hosts[2]
            _ = try other.stop()
            let start = BenchmarkClock.now()
            try other.start()
            try cluster.waitUntilServing(other)
            report.add("\(when): start", (BenchmarkClock.now() - start) * 1000, "ms")
        }
        try reportUsage("before")
        try restart("before")
        for method in ["PUT", "DELETE"] {
            try WorkerThreads.run(Self.clients) { number in
                let connection = try BlockingHTTPConnection(
                    unixSocket: sockets[number % sockets.count])
                for value in stride(from: number, to: 200_000, by: Self.clients) {
                    try connection.request(
                        method, "/v1/kv/default/value-\(value)", method == "PUT" ? Self.body : [])
                }
            }
            try reportUsage("after \(method)")
        }
        // Tombstone collection removes about 400 records per second, and free memory is returned to
        // the system once a minute.
        BenchmarkClock.sleep(600)
        try reportUsage("ten minutes later", store: 2)
        try restart("ten minutes later")
    }
}
