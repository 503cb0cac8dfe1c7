package import HoldfastAPI
internal import HoldfastCore

/// Decides when a command stops waiting for a job to become ready.
///
/// A timeout that the user chose is exact. The default does not count the time in which the job
/// makes progress, because the job's own `stop.grace` and `ready.timeout` bound that time.
package struct StartTimeout {
    package static let defaultLimit = Duration.seconds(30)

    private let limit: Duration?
    private var elapsed: Duration
    private var timeWithoutProgress = Duration.zero
    /// The token of the newest run that is known to have ended.
    private var lastToken: Token

    /// Creates a timeout for the runs above `token`.
    ///
    /// `limit` is the user's timeout, or `nil` for the default. `elapsed` is the time that the
    /// command has already waited.
    package init(_ limit: Duration?, above token: UInt64, elapsed: Duration = .zero) {
        self.elapsed = elapsed
        self.limit = limit
        self.lastToken = token
    }

    /// Records the job's latest status, and returns whether the wait is over.
    ///
    /// - Parameters:
    ///   - document: The status, or `nil` if it could not be read.
    ///   - now: The time since the wait began.
    /// - Returns: Whether the timeout has expired.
    package mutating func hasExpired(_ document: KeyDocument?, at now: Duration) -> Bool {
        if let limit = self.limit { return now >= limit }
        if document?.inProgress != true { self.timeWithoutProgress += now - self.elapsed }
        self.elapsed = now
        if let last = document?.last, last.token > self.lastToken {
            self.lastToken = last.token
            // A job that never becomes ready would otherwise make progress forever.
            if last.failed, now >= Self.defaultLimit { return true }
        }
        // A process that is stuck in the kernel outlasts every grace period.
        let ceiling = APILimits().maxWait + .seconds(document?.readyTimeoutSeconds ?? 0)
        return self.timeWithoutProgress >= Self.defaultLimit || now >= ceiling
    }
}
