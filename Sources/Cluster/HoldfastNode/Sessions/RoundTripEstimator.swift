import HoldfastCore

/// The range of the recent round-trip times to a peer, or to a majority (P14).
struct RoundTrip: Equatable, Sendable {
    /// The shortest recent time, which reflects the distance.
    var shortest = Duration.zero
    /// The longest recent time, which includes the wait behind other messages.
    var longest = Duration.zero

    /// The time that messages currently spend in queues.
    var backlog: Duration { self.longest - self.shortest }

    /// The time for which a change may continue beyond its deadline, so that its outcome is known.
    var overrun: Duration { min(self.longest * 8, .seconds(3)) }

    /// Whether more data is being sent than the link can carry.
    var isCongested: Bool { self.backlog > .milliseconds(150) }
}

/// Keeps the shortest and the longest round-trip time of the last one to two seconds.
///
/// Source: the windowed filters of Cardwell et al., "BBR: Congestion-Based Congestion Control" (2016).
struct RoundTripEstimator: Sendable {
    private static let windowNanoseconds: Int64 = 1_000_000_000
    /// The limit of a sample, which bounds every wait that is derived from it.
    private static let limitNanoseconds: Int64 = 5_000_000_000

    private var current: ClosedRange<Int64>?
    private var previous: ClosedRange<Int64>?
    /// The monotonic time at which the current window began.
    private var startNanoseconds: Int64 = 0

    /// The estimate, or `nil` before the first sample.
    var value: RoundTrip? {
        guard let current else { return nil }
        let previous = self.previous ?? current
        return RoundTrip(
            shortest: .nanoseconds(min(current.lowerBound, previous.lowerBound)),
            longest: .nanoseconds(max(current.upperBound, previous.upperBound)))
    }

    /// Adds a sample, and returns whether the estimate may have changed.
    mutating func record(nanoseconds: Int64, at now: Int64) -> Bool {
        let sample = min(max(nanoseconds, 0), Self.limitNanoseconds)
        let age = now - self.startNanoseconds
        guard let current, age < Self.windowNanoseconds else {
            // An old backlog has drained, but the distance is still the same.
            let isOld = age > 3 * Self.windowNanoseconds
            self.previous = self.current.map { isOld ? $0.lowerBound...$0.lowerBound : $0 }
            (self.current, self.startNanoseconds) = (sample...sample, now)
            return true
        }
        guard !current.contains(sample) else { return false }
        self.current = min(current.lowerBound, sample)...max(current.upperBound, sample)
        return true
    }
}
