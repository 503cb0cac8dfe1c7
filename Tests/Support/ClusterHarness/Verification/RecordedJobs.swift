import HoldfastAPI

/// A set of recorder jobs and their logs.
///
/// Tests use it to check that no two runs of a key overlap while faults are injected.
struct RecordedJobs {
    let cluster: Cluster
    let keys: [String]
    private var logs: [String: RecorderLog] = [:]

    /// Applies one recorder job for each key, and waits until all of them are running.
    ///
    /// - Parameters:
    ///   - cluster: A cluster that has been formed.
    ///   - keys: The keys of the jobs.
    ///   - host: The preferred host, on which the jobs start.
    ///   - options: Additional fields for each job, as lines of YAML.
    /// - Throws: `HarnessError` if the jobs do not start in time.
    init(
        _ cluster: Cluster, _ keys: [String], on host: TestHost, _ options: [String] = []
    ) throws {
        self.cluster = cluster
        self.keys = keys
        for key in keys {
            let (command, log) = cluster.recorder(key)
            self.logs[key] = log
            try cluster.apply(
                """
                  \(key):
                    command: \(command)
                    hosts: {prefer: {host: \(host.name)}}
                    restart: {delay: 20ms, max_delay: 100ms}
                    \(options.joined(separator: "\n    "))
                """)
        }
        let tokens = try keys.compactMap { key in
            try cluster.waitUntilRunning(key, preferring: host.name).token
        }
        try MonotonicClock.wait(15, until: "the recorders to write their first lines") {
            try self.checkLogs()
            return self.newest.map(\.token) == tokens
        }
    }

    /// The latest run of each key, in the order of the keys.
    var newest: [RecorderLog.Run] { self.keys.compactMap { self.logs[$0]?.newest } }

    /// Returns, for each key, the first run with a higher token than its run in `earlier`.
    func successors(of earlier: [RecorderLog.Run]) -> [RecorderLog.Run] {
        zip(self.keys, earlier).compactMap { key, run in
            self.logs[key]?.runs.first { $0.token > run.token }
        }
    }

    /// Returns the current state of the runs in `earlier`, in the order of the keys.
    func currentState(of earlier: [RecorderLog.Run]) -> [RecorderLog.Run] {
        zip(self.keys, earlier).compactMap { key, run in
            self.logs[key]?.runs.first { $0.token == run.token }
        }
    }

    /// Reads the new lines of all logs.
    ///
    /// Throws `HarnessError` if two runs of a key have ever overlapped.
    mutating func checkLogs() throws {
        for key in self.keys {
            self.logs[key]?.readNewLines()
            guard let violations = self.logs[key]?.violations, violations.isEmpty else {
                throw HarnessError(
                    "overlapping runs of '\(key)': \(self.logs[key]?.violations ?? [])")
            }
        }
    }

    /// Returns whether every job has written a line within the last `seconds`.
    mutating func areActive(within seconds: Double = 0.3) throws -> Bool {
        try self.checkLogs()
        let now = MonotonicClock.now()
        return self.newest.count == self.keys.count
            && self.newest.allSatisfy { now - $0.lastSeconds < seconds }
    }

    /// Waits until all jobs are writing lines.
    ///
    /// The timeout is in seconds.
    mutating func waitUntilActive(within timeout: Double) throws {
        let start = MonotonicClock.now()
        while try !self.areActive() {
            guard MonotonicClock.now() - start < timeout else {
                throw HarnessError(
                    "not all of \(self.keys) are active within \(timeout) s: \(self.newest)")
            }
            MonotonicClock.sleep(0.02)
        }
    }

    /// Waits for `seconds`, and throws `HarnessError` if any job wrote a line in that time.
    mutating func requireSilence(_ seconds: Double) throws {
        try self.checkLogs()
        let before = self.newest
        MonotonicClock.sleep(seconds)
        try self.checkLogs()
        guard self.newest == before else {
            throw HarnessError("some of \(self.keys) are still active")
        }
    }
}
