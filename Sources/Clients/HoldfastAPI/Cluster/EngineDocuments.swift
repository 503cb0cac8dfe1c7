/// The state of a cluster whose data is in an external store, as seen from one host.
package struct EngineDocument: Codable, Hashable, Sendable {
    /// The name of the engine, such as `etcd`.
    package var name: String
    /// The host that commits to the store.
    package var voter: String
    /// The hosts that are up and can take the voter's place, sorted by name.
    package var standbys: [String]
    /// Whether the store responds to this host and has the cluster's data.
    ///
    /// It is absent if this host is not configured to reach the store.
    package var ok: Bool?
    /// The reason why `ok` is `false`.
    package var error: String?
    /// The time for which the voter has been unable to commit, in seconds.
    ///
    /// It is absent if the voter commits, or if this host does not reach it.
    package var outageSeconds: Double?
    /// Whether running jobs and locks continue without the store.
    ///
    /// They do while this host reaches the voter, and the voter reaches every standby.
    package var toleratesOutage = false
    /// The duration of this host's latest successful call to the store, in seconds.
    package var latencySeconds: Double?
    /// The duration of the voter's recent commits, in seconds.
    package var commitSeconds: Double?
    /// The number of commits that this agent has made since it started.
    package var commits: UInt64 = 0
    /// The number of this agent's calls to the store that failed or timed out.
    package var failures: UInt64 = 0

    package init(name: String, voter: String, standbys: [String]) {
        self.name = name
        self.voter = voter
        self.standbys = standbys
    }

    /// A phrase such as "etcd responds; voter: h1; standby: h2".
    package var summary: String {
        let state =
            self.outageSeconds.map { "has not committed for \(Int($0)) s" }
            ?? self.ok.map { $0 ? "responds" : "is unusable" } ?? "is not configured here"
        let names = self.standbys.prefix(5) + (self.standbys.count > 5 ? ["…"] : [])
        let standbys =
            names.isEmpty
            ? "no standby"
            : "\(names.count == 1 ? "standby" : "standbys"): \(names.joined(separator: ", "))"
        return "\(self.name) \(state); voter: \(self.voter); \(standbys)"
    }

    /// Whether nothing can be decided, while running jobs and locks continue.
    package var isInToleratedOutage: Bool { self.outageSeconds != nil && self.toleratesOutage }

    enum CodingKeys: String, CodingKey {
        case name, voter, standbys, ok, error, commits, failures
        case latencySeconds = "latency_seconds"
        case commitSeconds = "commit_seconds"
        case outageSeconds = "outage_seconds"
        case toleratesOutage = "tolerates_outage"
    }
}

/// The response to `GET /v1/engine/check`.
package struct EngineCheckDocument: Codable, Hashable, Sendable {
    /// The findings.
    ///
    /// There are none if the host configuration names no external store. A failure means that no
    /// cluster can be created.
    package var findings: [FindingDocument]

    package init(findings: [FindingDocument]) { self.findings = findings }
}
