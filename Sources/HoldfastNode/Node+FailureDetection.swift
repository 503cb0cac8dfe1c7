import HoldfastCore
import HoldfastPaxos
import HoldfastSessions

/// Decides which hosts are not worth waiting for (P14).
extension Node {
    /// The additional time after which an unresponsive host counts as down.
    private static let downDelay = Duration.milliseconds(500)

    /// For how long a host has owed this one an answer or a heartbeat.
    private func overdue(_ host: HostName, at now: Moment) -> Duration {
        guard self.configuration?.voter(host) == nil else {
            return self.detector.overdue(host, at: now)
        }
        // A host without a vote gets no requests, but it sends heartbeats to every voter.
        guard self.hasVote, let heard = self.otherHosts.lastHeard(host) else { return .zero }
        let interval = self.settings.lease.heartbeat.scaled(by: 1.05)
        return max(.zero, now.voterElapsed(since: heard) - interval)
    }

    /// Whether a host is late enough to be passed over where a mistake costs only a retry.
    func isUnresponsive(_ host: HostName, at now: Now) -> Bool {
        self.overdue(host, at: now.moment) >= self.detector.patience * 4
    }

    func isUnresponsive(_ host: HostName) -> Bool { self.isUnresponsive(host, at: self.now) }

    /// Whether a host is late enough to be passed over where a mistake is expensive or visible.
    func isDown(_ host: HostName, at now: Now) -> Bool {
        self.overdue(host, at: now.moment) >= self.detector.patience * 4 + Self.downDelay
    }

    func isDown(_ host: HostName) -> Bool { self.isDown(host, at: self.now) }

    /// The other voters.
    var otherVoters: [HostName] {
        (self.configuration?.voters ?? []).map(\.host).filter { $0 != self.settings.host }
    }

    /// The number of responsive hosts that come before this one; all of them if it is not listed.
    func rank(among order: [HostName]) -> Int {
        // mutant p14RankSkipsSilent: order.prefix { $0 != self.settings.host }.count
        order.prefix { $0 != self.settings.host }.count { !self.isUnresponsive($0) }
    }
}
