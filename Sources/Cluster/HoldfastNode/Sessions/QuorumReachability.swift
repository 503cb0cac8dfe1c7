import HoldfastCore
import HoldfastPaxos
import HoldfastSessions

/// Tracks whether a majority of voters responds to this host, and when the last outage ended (S13).
///
/// Only responses to heartbeats and probes count, because they prove that a link works in both
/// directions.
struct QuorumReachability: Sendable {
    /// The time that the transport may need to reconnect after the network has recovered.
    ///
    /// It covers one connection attempt that times out, the following backoff, and the handshake.
    private static let reconnectTime = Duration.seconds(2)

    /// The time without responses after which the majority counts as unreachable.
    private let timeout: Duration
    /// The time that other hosts get to renew their leases after an outage.
    private let gracePeriod: Duration
    private var lastResponses: [HostName: ClockReading] = [:]
    /// The latest time since which a majority of voters has responded.
    private var confirmedAt: ClockReading
    /// The time at which the last outage ended, or `nil` if there was none.
    private var restoredAt: ClockReading?

    /// Starts as if a majority had just responded, because the quarantine of S7 covers the startup.
    init(lease: LeaseSettings, now: ClockReading) {
        self.timeout = lease.heartbeatInterval * 3
        // mutant s13ReconnectTime: lease.leaseDuration
        self.gracePeriod = max(
            lease.leaseDuration, Self.reconnectTime + lease.heartbeatInterval * 2)
        self.confirmedAt = now
    }

    /// Records that a voter has responded to a heartbeat or a probe.
    mutating func recordResponse(
        from voter: HostName, _ configuration: ClusterConfiguration, at now: ClockReading
    ) {
        if self.isLost(at: now) { self.restoredAt = now }
        self.lastResponses[voter] = now
        let newest = configuration.voters.compactMap { self.lastResponses[$0.host] }
            .sorted { $0.monotonicNanoseconds > $1.monotonicNanoseconds }
        guard newest.count >= configuration.majority else { return }
        let moment = newest[configuration.majority - 1]
        if moment.monotonicNanoseconds > self.confirmedAt.monotonicNanoseconds {
            self.confirmedAt = moment
        }
    }

    /// Returns whether no majority has responded for three heartbeat intervals.
    func isLost(at now: ClockReading) -> Bool {
        now.voterElapsed(since: self.confirmedAt) > self.timeout
    }

    /// Returns whether a majority responds, and has done so for the full grace period since the
    /// last outage.
    func isStable(at now: ClockReading) -> Bool {
        guard !self.isLost(at: now) else { return false }
        return self.restoredAt.map { now.voterElapsed(since: $0) >= self.gracePeriod } ?? true
    }
}
