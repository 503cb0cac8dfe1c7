import HoldfastCore

/// The set of hosts that are drained and currently accept no new jobs (C9).
struct DrainedHosts: Sendable {
    private let host: HostName
    private var drained: Set<HostName> = []
    /// The local services that were already reported as unable to move during the current drain.
    private var blockedServices: Set<Key> = []

    init(host: HostName) { self.host = host }

    var isEmpty: Bool { self.drained.isEmpty }

    func contains(_ host: HostName) -> Bool { self.drained.contains(host) }

    /// Replaces the set of drained hosts, and returns the hosts whose state changed, sorted by
    /// name.
    mutating func replace(with drained: Set<HostName>) -> [HostName] {
        let changed = drained.symmetricDifference(self.drained).sorted()
        self.drained = drained
        if !drained.contains(self.host) { self.blockedServices = [] }
        return changed
    }

    /// Emits an event that a service cannot move off this host, at most once per drain.
    mutating func reportBlockedMove(
        _ key: Key, _ token: Token, reason: String, _ outbox: inout Outbox
    ) {
        guard self.blockedServices.insert(key).inserted else { return }
        outbox.logEvent(
            .moveBlocked, key: key, host: self.host, token: token,
            "cannot move off draining host \(self.host): \(reason)")
    }
}
