import HoldfastCore
import HoldfastPaxos
import HoldfastSessions

/// Classifies hosts as unresponsive or down, so that operations do not wait for them (P14).
extension Node {
    /// The additional time after which an unresponsive host counts as down.
    private static let downDelay = Duration.milliseconds(500)

    /// Returns how long a host's response or heartbeat has been overdue.
    private func overdue(_ host: HostName, at now: ClockReading) -> Duration {
        guard self.configuration?.voter(host) == nil else {
            return max(.zero, self.failureDetector.overdue(host, at: now) - self.replyDelay)
        }
        // A non-voter receives no requests, but it sends heartbeats to every voter.
        guard self.isVoter, let lastContact = self.peerLiveness.lastMessage(from: host) else {
            return .zero
        }
        let interval = self.settings.lease.heartbeatInterval.scaled(by: 1.05)
        return max(.zero, now.voterElapsed(since: lastContact) - interval)
    }

    /// Returns whether a host is overdue enough to be skipped where a false suspicion costs only a
    /// retry.
    func isUnresponsive(_ host: HostName, at now: EventTime) -> Bool {
        self.overdue(host, at: now.clocks) >= self.failureDetector.responseTimeout * 4
    }

    func isUnresponsive(_ host: HostName) -> Bool { self.isUnresponsive(host, at: self.now) }

    /// Returns whether a host is overdue enough to be skipped where a false suspicion is expensive
    /// or visible to users.
    func isDown(_ host: HostName, at now: EventTime) -> Bool {
        self.overdue(host, at: now.clocks) >= self.failureDetector.responseTimeout * 4
            + Self.downDelay
    }

    func isDown(_ host: HostName) -> Bool { self.isDown(host, at: self.now) }

    /// The names of all voters except this host.
    var otherVoters: [HostName] {
        (self.configuration?.voters ?? []).map(\.host).filter { $0 != self.settings.host }
    }

    /// Returns the number of responsive hosts that precede this host in `order`.
    ///
    /// All of them count if this host is not listed.
    func rank(among order: [HostName]) -> Int {
        // mutant p14RankSkipsSilent: order.prefix { $0 != self.settings.host }.count
        order.prefix { $0 != self.settings.host }.count { !self.isUnresponsive($0) }
    }
}
