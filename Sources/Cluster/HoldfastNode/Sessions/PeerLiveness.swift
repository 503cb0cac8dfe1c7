import HoldfastCore

/// Records when each peer was last reachable, and why its messages are rejected, if they are.
struct PeerLiveness: Sendable {
    private var lastMessages: [HostName: ClockReading] = [:]
    private var lastVoterMessages: [HostName: ClockReading] = [:]
    private var lastProbeResponses: [HostName: ClockReading] = [:]
    private var rejectionReasons: [HostName: String] = [:]
    /// The time at which each host last sent a message from an unrelated cluster, and that
    /// cluster with its configuration version.
    private(set) var foreignMessages:
        [HostName: (received: ClockReading, cluster: ClusterID?, version: UInt64)] = [:]
    /// The hosts that have an open session and were reported as unreachable.
    private(set) var suspected: Set<HostName> = []

    // MARK: Messages

    /// Returns when the last message from a member of this cluster arrived.
    func lastMessage(from host: HostName) -> ClockReading? { self.lastMessages[host] }

    /// Returns when the last message arrived from the data directory that votes under a host's
    /// name.
    func lastVoterMessage(from host: HostName) -> ClockReading? { self.lastVoterMessages[host] }

    /// Returns when a voter last responded to a probe.
    func lastProbeResponse(from host: HostName) -> ClockReading? { self.lastProbeResponses[host] }

    /// Returns the reason why a host's messages are rejected.
    ///
    /// A valid message from the host clears it.
    func rejectionReason(for host: HostName) -> String? { self.rejectionReasons[host] }

    mutating func recordMessage(from host: HostName, isVoter: Bool, at now: ClockReading) {
        self.lastMessages[host] = now
        if isVoter { self.lastVoterMessages[host] = now }
        self.rejectionReasons[host] = nil
        self.foreignMessages[host] = nil
    }

    mutating func recordForeignMessage(
        _ envelope: Envelope, from host: HostName, at now: ClockReading
    ) {
        self.foreignMessages[host] = (now, envelope.cluster, envelope.version)
    }

    mutating func recordProbeResponse(from host: HostName, at now: ClockReading) {
        self.lastProbeResponses[host] = now
    }

    mutating func recordRejection(of host: HostName, _ text: String) {
        self.rejectionReasons[host] = text
    }

    // MARK: Suspicion

    /// Marks a host as unreachable, and returns whether it was considered reachable before.
    mutating func suspect(_ host: HostName) -> Bool { self.suspected.insert(host).inserted }

    /// Marks a host as reachable, and returns whether it was suspected before.
    @discardableResult
    mutating func clearSuspicion(_ host: HostName) -> Bool { self.suspected.remove(host) != nil }
}
