import HoldfastCore

/// Records whether this host has a quorum, and when it last lost and regained it.
struct QuorumStatusTracker: Equatable, Sendable {
    private(set) var isAvailable = false
    /// The time at which the current loss of the quorum was detected, or `nil` while there is a
    /// quorum.
    private(set) var lostAt: ClockReading?
    /// The monotonic time at which the quorum last returned after a significant outage.
    private(set) var regainedAtNanoseconds: Int64 = .min

    /// Records whether there is a quorum.
    ///
    /// An outage of at most `minimumOutage` does not update the time at which the quorum was
    /// regained.
    ///
    /// - Returns: Whether the state has changed.
    mutating func record(
        _ isAvailable: Bool, at now: ClockReading, minimumOutage duration: Duration
    )
        -> Bool
    {
        guard isAvailable != self.isAvailable else { return false }
        self.isAvailable = isAvailable
        if let lost = self.lostAt, now.holderElapsed(since: lost) > duration {
            self.regainedAtNanoseconds = now.monotonicNanoseconds
        }
        self.lostAt = isAvailable ? nil : now
        return true
    }
}
