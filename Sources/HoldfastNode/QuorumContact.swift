import HoldfastCore
import HoldfastPaxos
import HoldfastSessions

/// Tracks whether a majority of voters answers this host, and when the last outage ended (S13).
///
/// Only answers to heartbeats and probes count, because they prove that a link works both ways.
struct QuorumContact: Sendable {
    /// The time that the transport may need to reconnect after the network has returned.
    ///
    /// It covers one connection attempt that times out, the pause after it, and the handshake.
    private static let reconnectTime = Duration.seconds(2)

    /// A majority that has not answered for this duration counts as unreachable.
    private let timeout: Duration
    /// The time that other hosts get to renew their leases after an outage.
    private let grace: Duration
    private var answers: [HostName: Moment] = [:]
    /// The latest moment since which a majority has answered.
    private var confirmed: Moment
    /// When the last outage ended; `nil` if there was none.
    private var restored: Moment?

    /// Begins as if a majority had just answered: the quarantine of S7 covers the start.
    init(lease: LeaseSettings, now: Moment) {
        self.timeout = lease.heartbeat * 3
        // mutant s13ReconnectTime: lease.term
        self.grace = max(lease.term, Self.reconnectTime + lease.heartbeat * 2)
        self.confirmed = now
    }

    /// Records that a voter has answered a heartbeat or a probe.
    mutating func recordAnswer(
        from voter: HostName, _ configuration: ClusterConfiguration, at now: Moment
    ) {
        if self.isLost(at: now) { self.restored = now }
        self.answers[voter] = now
        let newest = configuration.voters.compactMap { self.answers[$0.host] }
            .sorted { $0.monotonic > $1.monotonic }
        guard newest.count >= configuration.majority else { return }
        let moment = newest[configuration.majority - 1]
        if moment.monotonic > self.confirmed.monotonic { self.confirmed = moment }
    }

    /// Whether no majority has answered for three heartbeats.
    func isLost(at now: Moment) -> Bool { now.voterElapsed(since: self.confirmed) > self.timeout }

    /// Whether a majority answers, and has done so for the whole grace period after any outage.
    func isStable(at now: Moment) -> Bool {
        guard !self.isLost(at: now) else { return false }
        return self.restored.map { now.voterElapsed(since: $0) >= self.grace } ?? true
    }
}
