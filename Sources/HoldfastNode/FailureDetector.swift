import HoldfastCore

/// Measures for how long each voter has left this host's messages unanswered (P14).
///
/// It only shortens waits. A wrong suspicion costs a retry and never affects safety.
struct FailureDetector: Sendable {
    private static let minimumPatience = Duration.milliseconds(20)
    private static let maximumPatience = Duration.milliseconds(200)

    /// When the oldest unanswered message was sent to each host, on the monotonic clock.
    private var unanswered: [HostName: Int64] = [:]
    /// When each host was last heard, on the monotonic clock.
    private var heard: [HostName: Int64] = [:]
    /// The recent round-trip time to a majority, which rises at once and falls gradually.
    private var roundTrip = Duration.zero

    /// The time within which a working voter is expected to answer.
    var patience: Duration {
        min(max(self.roundTrip * 3, Self.minimumPatience), Self.maximumPatience)
    }

    /// Records that a message was sent that a working voter answers.
    mutating func recordRequest(to host: HostName, at now: Moment) {
        if self.unanswered[host] == nil { self.unanswered[host] = now.monotonic }
    }

    /// Records any message from a host as a sign of life.
    mutating func recordMessage(from host: HostName, at now: Moment) {
        self.unanswered[host] = nil
        self.heard[host] = now.monotonic
    }

    mutating func recordRoundTrip(_ duration: Duration) {
        self.roundTrip = max(min(duration, Self.maximumPatience), self.roundTrip * 3 / 4)
    }

    /// For how long a host has owed an answer; zero if it owes none.
    func overdue(_ host: HostName, at now: Moment) -> Duration {
        self.unanswered[host].map { .nanoseconds(now.monotonic - $0) } ?? .zero
    }

    /// Whether a host was heard after, or just before, a time on the monotonic clock.
    func wasHeard(_ host: HostName, around time: Int64) -> Bool {
        self.heard[host].map { $0 >= time - self.patience.wholeNanoseconds } ?? false
    }

    /// How much longer to wait for the remaining voters after a majority has answered.
    ///
    /// - Parameters:
    ///   - voters: The voters that have not answered.
    ///   - began: When the request was sent, on the monotonic clock.
    ///   - now: The present time.
    /// - Returns: Zero if all of them have been overdue for that long already.
    func wait(for voters: [HostName], since began: Int64, at now: Moment) -> Duration {
        // The majority shows how slow disks and links are at present.
        let allowed = max(self.patience, .nanoseconds(now.monotonic - began) * 2)
        let waited = voters.map { self.overdue($0, at: now) }.min() ?? allowed
        return max(.zero, allowed - waited)
    }
}

extension PeerMessage {
    /// Whether a working voter answers this message promptly.
    var expectsAnswer: Bool {
        switch self {
        case .prepare, .accept, .read, .heartbeat, .probe, .wouldClose, .wouldExpire: true
        default: false
        }
    }
}
