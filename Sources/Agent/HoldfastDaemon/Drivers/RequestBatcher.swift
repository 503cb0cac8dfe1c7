import NIOCore

/// Collects the requests for values while many clients are busy with them (D3).
///
/// The lease loop has real-time priority, so it would otherwise handle each request at once, with a frame and a commit of its own.
struct RequestBatcher {
    /// The number of overlapping requests from which new ones wait.
    static let busyCount = 8
    static let maximumDelay = TimeAmount.milliseconds(3)
    /// The time for which a request counts, even if it has no response by then.
    static let period = TimeAmount.milliseconds(20)

    /// The IDs of the requests of this period that have no response.
    private var unanswered: Set<UInt64> = []
    /// The largest number of overlapping requests in this period and the one before, which estimates the number of clients.
    private var peak = (current: 0, previous: 0)
    private var periodEnd = NIODeadline.distantPast
    private var unsentCount = 0

    /// Counts a new request, and returns whether it should wait for those of the other clients.
    mutating func shouldHold(_ id: UInt64, at now: NIODeadline) -> Bool {
        if now >= self.periodEnd {
            self.peak = (0, now < self.periodEnd + Self.period ? self.peak.current : 0)
            self.periodEnd = now + Self.period
            self.unanswered.removeAll(keepingCapacity: true)
        }
        self.unanswered.insert(id)
        self.unsentCount += 1
        self.peak.current = max(self.peak.current, self.unanswered.count)
        let clients = max(self.peak.current, self.peak.previous)
        return clients >= Self.busyCount && self.unsentCount < clients
    }

    mutating func didSend() { self.unsentCount = 0 }

    mutating func didAnswer(_ id: UInt64) { self.unanswered.remove(id) }
}
