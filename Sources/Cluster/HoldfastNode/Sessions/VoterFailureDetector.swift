import HoldfastCore
import HoldfastPaxos

/// Measures the round trip to each peer, and how long its response has been outstanding (P14).
///
/// The detector only sets the length of waits. A false suspicion costs a retry and never affects safety.
struct VoterFailureDetector: Sendable {
    private struct Peer: Sendable {
        /// The monotonic time at which the oldest unanswered request was sent.
        var oldestRequestNanoseconds: Int64?
        /// The monotonic time at which the last message arrived.
        var lastMessageNanoseconds = Int64.min
        /// The send time of the peer's last envelope, minus the local time at which it arrived.
        var echoOffsetNanoseconds: Int64?
        /// The round trip from the peer to its nearest majority, as the peer reports it.
        var quorumMicroseconds: UInt32 = 0
        var roundTrip = RoundTripEstimator()
    }

    private static let minimumResponseTimeout = Duration.milliseconds(20)
    /// The limit up to which load lengthens the response timeout.
    ///
    /// Only distance takes it further.
    private static let loadedResponseTimeout = Duration.milliseconds(200)
    /// The additional time after which an unresponsive host counts as down.
    static let downDelay = Duration.milliseconds(500)
    /// The most negative sample that differing clock rates can explain.
    private static let lowestSampleNanoseconds: Int64 = -100_000_000

    private var peers: [HostName: Peer] = [:]
    /// The round trip to the nearest majority that responds.
    private(set) var quorumRoundTrip = RoundTrip()
    private var quorumMicroseconds: UInt32 = 0

    // MARK: Measuring

    /// Returns the timestamps for the envelopes that are now sent to `host`.
    ///
    /// `expectsResponse` means that they contain a request that a healthy voter responds to.
    mutating func recordSending(to host: HostName, expectsResponse: Bool, at now: ClockReading)
        -> Envelope.Timing
    {
        let time = now.monotonicNanoseconds
        func update(_ peer: inout Peer) -> Int64? {
            if expectsResponse, peer.oldestRequestNanoseconds == nil {
                peer.oldestRequestNanoseconds = time
            }
            return peer.echoOffsetNanoseconds
        }
        let offset = update(&self.peers[host, default: Peer()])
        return Envelope.Timing(
            sentNanoseconds: time, echoNanoseconds: offset.map { time &+ $0 } ?? 0,
            quorumMicroseconds: self.quorumMicroseconds)
    }

    /// Records that an envelope arrived from `host`, which shows that the host is alive.
    ///
    /// - Returns: Whether the round trip to the host may have changed.
    mutating func recordMessage(
        from host: HostName, _ timing: Envelope.Timing, at now: ClockReading
    )
        -> Bool
    {
        let time = now.monotonicNanoseconds
        func update(_ peer: inout Peer) -> Bool {
            (peer.oldestRequestNanoseconds, peer.lastMessageNanoseconds) = (nil, time)
            peer.echoOffsetNanoseconds = timing.sentNanoseconds &- time
            peer.quorumMicroseconds = timing.quorumMicroseconds
            // An echo from before a reboot lies in the future.
            let sample = time &- timing.echoNanoseconds
            return timing.echoNanoseconds != 0 && sample >= Self.lowestSampleNanoseconds
                && peer.roundTrip.record(nanoseconds: sample, at: time)
        }
        return update(&self.peers[host, default: Peer()])
    }

    /// Recomputes the round trip from `localHost` to a majority of the voters.
    mutating func updateQuorumRoundTrip(
        _ configuration: ClusterConfiguration, from localHost: HostName, at now: ClockReading
    ) {
        var times: [RoundTrip] = []
        times.reserveCapacity(configuration.voters.count)
        for voter in configuration.voters {
            if voter.host == localHost {
                times.append(RoundTrip())
            } else if let time = self.roundTrip(to: voter.host),
                self.overdue(voter.host, at: now) < Self.suspicionTimeout(for: time)
            {
                times.append(time)
            }
        }
        let index = configuration.majority - 1
        guard index < times.count else { return }
        times.sort { $0.shortest < $1.shortest }
        self.quorumRoundTrip.shortest = times[index].shortest
        times.sort { $0.longest < $1.longest }
        self.quorumRoundTrip.longest = times[index].longest
        self.quorumMicroseconds = UInt32(self.quorumRoundTrip.shortest.wholeNanoseconds / 1000)
    }

    // MARK: Distances

    /// Returns the round trip to a peer, or `nil` if the two have not exchanged messages.
    func roundTrip(to host: HostName) -> RoundTrip? { self.peers[host]?.roundTrip.value }

    /// Returns the shortest round trip to a peer, and assumes that an unknown one is as far as the voters.
    func distance(to host: HostName) -> Duration {
        (self.roundTrip(to: host) ?? self.quorumRoundTrip).shortest
    }

    /// Returns the shortest round trip from a host to its own nearest majority.
    func quorumDistance(of host: HostName) -> Duration {
        guard let peer = self.peers[host], peer.echoOffsetNanoseconds != nil else {
            return self.quorumRoundTrip.shortest
        }
        return .microseconds(min(peer.quorumMicroseconds, 5_000_000))
    }

    /// Returns the time in which a host can complete a pre-vote and a ballot, and tell this host.
    func turnDuration(of host: HostName) -> Duration {
        self.quorumDistance(of: host) * 3 + self.distance(to: host)
    }

    // MARK: Timeouts

    /// The time within which a majority of healthy voters is expected to respond.
    var responseTimeout: Duration { Self.responseTimeout(for: self.quorumRoundTrip) }

    /// Returns the time within which a healthy host is expected to respond.
    func responseTimeout(of host: HostName) -> Duration {
        Self.responseTimeout(for: self.roundTrip(to: host) ?? self.quorumRoundTrip)
    }

    /// Returns the time for which a host must be overdue to count as unresponsive.
    func suspicionTimeout(of host: HostName) -> Duration {
        Self.suspicionTimeout(for: self.roundTrip(to: host) ?? self.quorumRoundTrip)
    }

    private static func responseTimeout(for time: RoundTrip) -> Duration {
        min(
            max(time.longest * 3, Self.minimumResponseTimeout),
            max(time.shortest * 3, Self.loadedResponseTimeout))
    }

    private static func suspicionTimeout(for time: RoundTrip) -> Duration {
        let timeout = Self.responseTimeout(for: time)
        return timeout + min(timeout, Self.loadedResponseTimeout) * 3
    }

    /// Returns how long a host's response has been outstanding, or zero if no request is pending.
    func overdue(_ host: HostName, at now: ClockReading) -> Duration {
        self.peers[host]?.oldestRequestNanoseconds.map {
            .nanoseconds(now.monotonicNanoseconds - $0)
        }
            ?? .zero
    }

    /// Returns whether a message from `host` has arrived since the monotonic time `nanoseconds`.
    func hasMessage(from host: HostName, since nanoseconds: Int64) -> Bool {
        self.peers[host]?.lastMessageNanoseconds ?? .min >= nanoseconds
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
        case .prepare, .accept, .read, .heartbeat, .probe, .preClose, .preExpire, .forwardInquiry:
            true
        default: false
        }
    }
}
