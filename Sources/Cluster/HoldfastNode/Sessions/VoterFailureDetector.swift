import HoldfastCore

/// Measures how long each voter's response has been outstanding (P14).
///
/// The detector only shortens waits. A false suspicion costs a retry and never affects safety.
struct VoterFailureDetector: Sendable {
    private static let minimumResponseTimeout = Duration.milliseconds(20)
    private static let maximumResponseTimeout = Duration.milliseconds(200)

    /// The monotonic time at which the oldest unanswered request was sent to each host.
    private var oldestRequestNanoseconds: [HostName: Int64] = [:]
    /// The monotonic time at which the last message from each host arrived.
    private var lastMessageNanoseconds: [HostName: Int64] = [:]
    /// The recent round-trip time to a majority.
    ///
    /// The estimate rises immediately and decays gradually.
    private var roundTrip = Duration.zero

    /// The time within which a healthy voter is expected to respond.
    var responseTimeout: Duration {
        min(max(self.roundTrip * 3, Self.minimumResponseTimeout), Self.maximumResponseTimeout)
    }

    /// Records that a request was sent to `host` that a healthy voter responds to.
    mutating func recordRequest(to host: HostName, at now: ClockReading) {
        if self.oldestRequestNanoseconds[host] == nil {
            self.oldestRequestNanoseconds[host] = now.monotonicNanoseconds
        }
    }

    /// Records that a message arrived from `host`, which shows that the host is alive.
    mutating func recordMessage(from host: HostName, at now: ClockReading) {
        self.oldestRequestNanoseconds[host] = nil
        self.lastMessageNanoseconds[host] = now.monotonicNanoseconds
    }

    mutating func recordRoundTrip(_ duration: Duration) {
        self.roundTrip = max(min(duration, Self.maximumResponseTimeout), self.roundTrip * 3 / 4)
    }

    /// Returns how long a host's response has been outstanding, or zero if no request is pending.
    func overdue(_ host: HostName, at now: ClockReading) -> Duration {
        self.oldestRequestNanoseconds[host].map { .nanoseconds(now.monotonicNanoseconds - $0) }
            ?? .zero
    }

    /// Returns whether a message from `host` arrived after `time`, or at most one response timeout
    /// before it.
    ///
    /// `time` is in monotonic nanoseconds.
    func wasReachable(_ host: HostName, around time: Int64) -> Bool {
        self.lastMessageNanoseconds[host].map { $0 >= time - self.responseTimeout.wholeNanoseconds }
            ?? false
    }

    /// Returns how much longer to wait for the remaining voters after a majority has responded.
    ///
    /// - Parameters:
    ///   - voters: The voters that have not responded.
    ///   - startNanoseconds: The monotonic time at which the request was sent.
    ///   - now: The current time.
    /// - Returns: Zero if all of these voters are already overdue by the full wait.
    func remainingWait(for voters: [HostName], since startNanoseconds: Int64, at now: ClockReading)
        -> Duration
    {
        // The majority's response time reflects the current latency of disks and links.
        let allowed = max(
            self.responseTimeout, .nanoseconds(now.monotonicNanoseconds - startNanoseconds) * 2)
        let waited = voters.map { self.overdue($0, at: now) }.min() ?? allowed
        return max(.zero, allowed - waited)
    }
}

extension PeerMessage {
    /// Whether a healthy voter responds to this message promptly.
    var expectsResponse: Bool {
        switch self {
        case .prepare, .accept, .read, .heartbeat, .probe, .preClose, .preExpire: true
        default: false
        }
    }
}
