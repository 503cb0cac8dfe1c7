import HoldfastCore

/// A sole voter's choice of replica, and that replica's outstanding poll (R10).
struct ReplicaFeed: Sendable {
    private(set) var host: HostName?
    /// The time at which the replica last polled or was appointed.
    private var lastContact: ClockReading?
    private var isComplete = false
    /// The hosts that were appointed but did not poll.
    ///
    /// They are tried again after all other hosts.
    private var failed: Set<HostName> = []
    /// The replica's poll that awaits a response.
    var poll: ReplicaPoll?

    /// Returns the replica if it has all rows and has polled within `timeout`.
    func completeReplica(at now: ClockReading, timeout: Duration) -> HostName? {
        self.isComplete && self.isActive(at: now, timeout: timeout) ? self.host : nil
    }

    private func isActive(at now: ClockReading, timeout: Duration) -> Bool {
        self.lastContact.map { now.voterElapsed(since: $0) < timeout } ?? false
    }

    /// Accepts a poll, unless another host is the active replica and is at least as complete.
    mutating func accept(
        _ poll: ReplicaPoll, from host: HostName, at now: ClockReading, timeout: Duration
    ) -> Bool {
        guard
            host == self.host || !self.isActive(at: now, timeout: timeout)
                || poll.isComplete && !self.isComplete
        else { return false }
        (self.host, self.lastContact, self.isComplete) = (host, now, poll.isComplete)
        self.poll = poll
        self.failed.remove(host)
        return true
    }

    /// Appoints the first suitable candidate if the replica has stopped polling or is no longer a
    /// candidate.
    mutating func choose(among candidates: [HostName], at now: ClockReading, timeout: Duration) {
        if let host = self.host {
            if candidates.contains(host), self.isActive(at: now, timeout: timeout) { return }
            self.failed.insert(host)
        }
        if candidates.allSatisfy(self.failed.contains) { self.failed = [] }
        self.host = candidates.first { !self.failed.contains($0) }
        self.lastContact = self.host.map { _ in now }
        self.isComplete = false
        self.poll = nil
    }
}
