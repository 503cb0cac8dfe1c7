import HoldfastAPI

/// Jobs that testify, on hosts that something is done to.
struct WitnessedJobs {
    let cluster: Cluster
    let keys: [String]
    private var logs: [String: WitnessLog] = [:]

    /// Declares one for each key, and waits until they run.
    ///
    /// - Parameters:
    ///   - cluster: Formed.
    ///   - keys: Of the jobs.
    ///   - host: Where they run, and rather than elsewhere.
    ///   - options: More of each job, as lines of YAML.
    /// - Throws: `Trouble`, when they do not run.
    init(
        _ cluster: Cluster, _ keys: [String], on host: TestHost, _ options: [String] = []
    ) throws {
        self.cluster = cluster
        self.keys = keys
        for key in keys {
            let (command, log) = cluster.witness(key)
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
        try Instant.wait(15, until: "the witnesses to testify") {
            try self.look()
            return self.newest.map(\.token) == tokens
        }
    }

    /// What each last did, in the order of the keys.
    var newest: [WitnessLog.Run] { self.keys.compactMap { self.logs[$0]?.newest } }

    /// The first run of each key above these tokens, in the order of the keys.
    func successors(of earlier: [WitnessLog.Run]) -> [WitnessLog.Run] {
        zip(self.keys, earlier).compactMap { key, run in
            self.logs[key]?.runs.first { $0.token > run.token }
        }
    }

    /// What has become of these runs, in the order of the keys.
    func now(of earlier: [WitnessLog.Run]) -> [WitnessLog.Run] {
        zip(self.keys, earlier).compactMap { key, run in
            self.logs[key]?.runs.first { $0.token == run.token }
        }
    }

    /// Reads on; throws when it ever shows two at once.
    mutating func look() throws {
        for key in self.keys {
            self.logs[key]?.look()
            guard let violations = self.logs[key]?.violations, violations.isEmpty else {
                throw Trouble("two of '\(key)': \(self.logs[key]?.violations ?? [])")
            }
        }
    }

    /// Whether all of them act at present.
    mutating func areActing(within span: Double = 0.3) throws -> Bool {
        try self.look()
        let now = Instant.now()
        return self.newest.count == self.keys.count
            && self.newest.allSatisfy { now - $0.last < span }
    }

    /// Until all of them act, one after the other or not.
    mutating func waitUntilActing(within limit: Double) throws {
        let start = Instant.now()
        while try !self.areActing() {
            guard Instant.now() - start < limit else {
                throw Trouble("not all of \(self.keys) act within \(limit) s: \(self.newest)")
            }
            Instant.pause(0.02)
        }
    }

    /// Looks for so long, and finds none of them to act.
    mutating func requireSilence(_ span: Double) throws {
        try self.look()
        let before = self.newest
        Instant.pause(span)
        try self.look()
        guard self.newest == before else { throw Trouble("some of \(self.keys) act") }
    }
}
