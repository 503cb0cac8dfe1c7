import HoldfastCore

/// What this host has noticed of the others.
struct OtherHosts: Sendable {
    private var heard: [HostName: Moment] = [:]
    private var heardVoters: [HostName: Moment] = [:]
    private var probeAnswers: [HostName: Moment] = [:]
    private var objections: [HostName: String] = [:]
    /// When each host last sent a message of an unrelated cluster, and that cluster's version.
    private(set) var foreignMessages: [HostName: (received: Moment, version: UInt64)] = [:]
    /// Hosts with an open session that are silent, as far as was told.
    private(set) var suspected: Set<HostName> = []

    // MARK: Messages

    /// When anything last came from a host of this cluster.
    func lastHeard(_ host: HostName) -> Moment? { self.heard[host] }

    /// When anything last came from the data directory that votes for a host.
    func lastHeardVoter(_ host: HostName) -> Moment? { self.heardVoters[host] }

    /// When a voter last answered a probe.
    func lastProbeAnswer(of host: HostName) -> Moment? { self.probeAnswers[host] }

    /// Why a host and this one do not work together; until it is heard as usual.
    func objection(to host: HostName) -> String? { self.objections[host] }

    mutating func didHear(_ host: HostName, votes: Bool, at now: Moment) {
        self.heard[host] = now
        if votes { self.heardVoters[host] = now }
        self.objections[host] = nil
        self.foreignMessages[host] = nil
    }

    mutating func didHearForeignCluster(from host: HostName, version: UInt64, at now: Moment) {
        self.foreignMessages[host] = (now, version)
    }

    mutating func didAnswerProbe(_ host: HostName, at now: Moment) {
        self.probeAnswers[host] = now
    }

    mutating func object(to host: HostName, _ text: String) { self.objections[host] = text }

    // MARK: Silence

    /// - Returns: Whether it is news that the host is silent.
    mutating func suspect(_ host: HostName) -> Bool { self.suspected.insert(host).inserted }

    /// - Returns: Whether the host was suspected.
    @discardableResult
    mutating func trust(_ host: HostName) -> Bool { self.suspected.remove(host) != nil }
}
