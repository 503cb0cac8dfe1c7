import HoldfastCore

/// Limits how often a run's status is reported, because each report is a replicated write.
///
/// It is a token bucket of ten reports that gains one every 10 seconds. Changes of the text may
/// use only half of it, and are at least a second apart. Readiness is never delayed.
struct StatusRateLimiter {
    private static let refillPeriod = Duration.seconds(10)

    private var published: RunStatus?
    private var publishedAt = Duration.zero
    /// The time at which the bucket is full again.
    private var fullAt = Duration.zero

    /// Returns the earliest time at which to report a status, or `nil` if it is already reported.
    func dueTime(of status: RunStatus) -> Duration? {
        guard let published = self.published, status.isReady == published.isReady else {
            return .zero
        }
        guard status.processID == published.processID else {
            return self.fullAt - Self.refillPeriod * 9
        }
        guard status.text != published.text else { return nil }
        return max(self.publishedAt + .seconds(1), self.fullAt - Self.refillPeriod * 4)
    }

    /// Returns whether to report a status now, and then counts it as reported.
    mutating func admit(_ status: RunStatus, at now: Duration) -> Bool {
        guard let due = self.dueTime(of: status), now >= due else { return false }
        self.published = status
        self.publishedAt = now
        self.fullAt = max(self.fullAt, now) + Self.refillPeriod
        return true
    }
}
