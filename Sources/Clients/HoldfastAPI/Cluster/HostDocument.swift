/// The state of a cluster member, as seen from the responding host.
package struct HostDocument: Codable, Hashable, Sendable {
    /// Whether a host is reachable and a member.
    package enum State: String, Codable, Hashable, Sendable, CaseIterable {
        /// The host is reachable.
        case up
        /// No message has arrived from the host for longer than a heartbeat interval.
        case suspected
        /// The host's session has expired, or the host has closed it.
        case down
        /// The responding host has not heard from the host yet.
        case neverSeen = "never-seen"
        /// The host has been removed from the cluster.
        case removed
        /// The agent reported a state that this version of the client does not know.
        case unknown
    }

    /// The name of the host.
    package var host: String
    /// Whether the host is reachable and a member.
    package var state: State
    /// The number of the host's session, which increases with each new session.
    package var epoch: UInt64?
    /// The labels that placement constraints are matched against.
    package var labels: [String: String]
    /// The address at which other hosts reach the host, as `HOST:PORT`.
    package var address: String
    /// Whether this document describes the responding host.
    package var isSelf: Bool
    /// The number of seconds since the last message from the host.
    package var lastSeenSeconds: Double?
    /// The shortest recent round trip to the host in seconds, if the host is up and has been measured.
    package var roundTripSeconds: Double?
    /// The number of jobs running on the host.
    package var running: Int
    /// Whether the host is a voter.
    package var isVoter: Bool
    /// `true` if the host keeps an up-to-date replica of the only voter's data, and absent
    /// otherwise.
    package var isReplica: Bool?
    /// `true` if the host can take the voter's place at an external store, and absent otherwise.
    package var isStandby: Bool?
    /// `true` if the host only votes and never runs a job, and absent otherwise.
    package var isWitness: Bool?
    /// The version of the host's agent, if known.
    package var version: String?
    /// The time zone of the host's machine when its agent started, which is absent for UTC, and empty if it has no name.
    package var timeZone: String?
    /// The fingerprint of the host key, as 32 hexadecimal digits.
    package var key: String?
    /// `true` if the host is drained and accepts no jobs, and absent otherwise.
    package var isDrained: Bool?
    /// The time at which the drain ends, if it has a time limit.
    package var drainedUntil: String?
    /// The time at which the host was removed from the cluster.
    package var removedAt: String?

    package init(
        host: String, state: State, epoch: UInt64? = nil, labels: [String: String] = [:],
        address: String, isSelf: Bool, lastSeenSeconds: Double? = nil, running: Int,
        isVoter: Bool = false, version: String? = nil, isDrained: Bool? = nil,
        drainedUntil: String? = nil, removedAt: String? = nil
    ) {
        self.host = host
        self.state = state
        self.epoch = epoch
        self.labels = labels
        self.address = address
        self.isSelf = isSelf
        self.lastSeenSeconds = lastSeenSeconds
        self.running = running
        self.isVoter = isVoter
        self.version = version
        self.isDrained = isDrained
        self.drainedUntil = drainedUntil
        self.removedAt = removedAt
    }

    enum CodingKeys: String, CodingKey {
        case host, state
        case epoch = "lease_number"
        case labels, address
        case isSelf = "is_self"
        case lastSeenSeconds = "last_seen_seconds"
        case roundTripSeconds = "round_trip_seconds"
        case running
        case isVoter = "voter"
        case version, key
        case timeZone = "timezone"
        case isReplica = "is_replica"
        case isStandby = "is_standby"
        case isWitness = "is_witness"
        case isDrained = "is_drained"
        case drainedUntil = "drained_until"
        case removedAt = "removed_at"
    }
}

/// The response to `GET /v1/hosts`, sorted by host name.
package struct HostList: Codable, Hashable, Sendable {
    /// The hosts, sorted by name.
    package var hosts: [HostDocument]
    /// A warning that is present if one more host failure would stop the cluster.
    package var warning: String?

    package init(hosts: [HostDocument]) {
        self.hosts = hosts
    }
}

extension HostDocument.State {
    /// Decodes a state, and maps one that a later version added to ``unknown``.
    ///
    /// - Throws: `DecodingError` if the value is not a string.
    package init(from decoder: any Decoder) throws { self = try decoder.decodeCase(or: .unknown) }
}
