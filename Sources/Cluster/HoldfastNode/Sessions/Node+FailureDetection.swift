import HoldfastCore
import HoldfastPaxos
import HoldfastSessions

/// Classifies hosts as unresponsive or down, so that operations do not wait for them (P14).
extension Node {
    /// The number of hosts whose turns a host waits for.
    static let rankLimit = 20

    mutating func updateQuorumRoundTrip() {
        guard let configuration = self.configuration else { return }
        self.failureDetector.updateQuorumRoundTrip(
            configuration, from: self.settings.host, at: self.now.clocks)
        self.outbox.roundTrip = self.failureDetector.quorumRoundTrip
    }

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
        let overdue = self.overdue(host, at: now.clocks)
        return overdue > .zero && overdue >= self.failureDetector.suspicionTimeout(of: host)
    }

    func isUnresponsive(_ host: HostName) -> Bool { self.isUnresponsive(host, at: self.now) }

    /// Returns whether a host is overdue enough to be skipped where a false suspicion is expensive
    /// or visible to users.
    func isDown(_ host: HostName, at now: EventTime) -> Bool {
        let overdue = self.overdue(host, at: now.clocks) - VoterFailureDetector.downDelay
        return overdue > .zero && overdue >= self.failureDetector.suspicionTimeout(of: host)
    }

    func isDown(_ host: HostName) -> Bool { self.isDown(host, at: self.now) }

    /// The distance to the farthest voter that runs jobs.
    var longestRoundTrip: Duration {
        var longest = Duration.zero
        for voter in self.configuration?.voters ?? []
        where voter.host != self.settings.host && !self.membership.witnesses.contains(voter.host) {
            longest = max(longest, self.failureDetector.distance(to: voter.host))
        }
        return longest
    }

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

    /// Returns how long this host waits for the responsive hosts that precede it in `order`.
    ///
    /// Each gets `step`, and the time that its ballot needs at its distance.
    func delay(behind order: [HostName], step: Duration) -> Duration {
        var delay = step * self.rank(among: order)
        for host in order.prefix(Self.rankLimit) {
            guard host != self.settings.host else { break }
            if !self.isUnresponsive(host) { delay += self.failureDetector.turnDuration(of: host) }
        }
        return delay
    }
}
