import HoldfastCore

/// The only voter's choice of its replica, and that replica's open poll (R10).
struct ReplicaFeed: Sendable {
    private(set) var host: HostName?
    /// When `host` last polled or was chosen.
    private var lastContact: Moment?
    private var isComplete = false
    /// Hosts that were chosen and did not poll; they are tried again after all others.
    private var failed: Set<HostName> = []
    /// The poll that has not been answered yet.
    var poll: ReplicaPoll?

    /// The replica, if it has all rows and has polled within `timeout`.
    func completeReplica(at now: Moment, timeout: Duration) -> HostName? {
        self.isComplete && self.isActive(at: now, timeout: timeout) ? self.host : nil
    }

    private func isActive(at now: Moment, timeout: Duration) -> Bool {
        self.lastContact.map { now.voterElapsed(since: $0) < timeout } ?? false
    }

    /// Accepts a poll, unless another host is the replica and is at least as far.
    mutating func accept(
        _ poll: ReplicaPoll, from host: HostName, at now: Moment, timeout: Duration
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

    /// Chooses the first suitable candidate if the replica is silent or no longer a candidate.
    mutating func choose(among candidates: [HostName], at now: Moment, timeout: Duration) {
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
