import HoldfastCore
import HoldfastPaxos

/// Tracks the search for cached records that were deleted and garbage collected without this host's
/// knowledge (X4, X5).
struct StaleCacheRecordScan: Sendable {
    /// The interval at which the audit checks whether its pending quorum reads have finished.
    static let interval = Duration.milliseconds(10)
    /// The audit stops waiting for its pending reads if none finishes within this duration.
    ///
    /// The duration is long enough for one retry of a failed read.
    private static let timeout = Duration.seconds(4)

    /// The position from which a voter continues to compare its cache with its rows, or `nil` if
    /// the comparison has finished.
    var cursor: LearnerCursor?
    /// The registers whose cached value is being verified by a quorum read.
    private var pending: [RegisterID] = []
    private var deadlineNanoseconds: Int64 = 0

    /// The time at which this host learned of a tombstone collection whose tombstones it may have
    /// missed.
    private var lastCollection: ClockReading?
    /// The time of the oldest earlier tombstone collection that may have left a gap.
    ///
    /// It is kept so that a later collection cannot hide that gap.
    private var earlierCollection: ClockReading?
    /// The last time at which this host was not receiving the messages of a voter.
    private var interruption: ClockReading?
    /// Whether this host was receiving all records at the last check.
    var wasComplete = false

    var isRunning: Bool { self.cursor != nil || !self.pending.isEmpty }

    mutating func add(_ register: RegisterID, _ outbox: inout Outbox) {
        if self.pending.isEmpty { self.deadlineNanoseconds = outbox.deadline(after: Self.timeout) }
        self.pending.append(register)
        outbox.setTimer(.cacheAudit, within: Self.interval)
    }

    /// Stops waiting for reads that have finished, and for all of them after the timeout.
    mutating func removeFinished(_ antiEntropy: AntiEntropy, _ outbox: Outbox) {
        // Reads finish in order, so the finished reads are at the front.
        let finished = self.pending.prefix { !antiEntropy.isReadPending($0) }.count
        self.pending.removeFirst(finished)
        if finished > 0 { self.deadlineNanoseconds = outbox.deadline(after: Self.timeout) }
        if outbox.hasExpired(self.deadlineNanoseconds) { self.pending = [] }
    }

    // MARK: Undetectable deletions (X5)

    mutating func recordCollection(at now: ClockReading) {
        self.earlierCollection = self.earlierCollection ?? self.lastCollection
        self.lastCollection = now
    }

    /// Records that this voter carried over all rows, including the tombstones of the last
    /// collection.
    mutating func recordAllTombstones() { self.lastCollection = nil }

    mutating func recordInterruption(at now: ClockReading) { self.interruption = now }

    /// Returns `true` once for each tombstone collection that happened within `window` of an
    /// interruption.
    mutating func popGap(window: Duration, at now: ClockReading) -> Bool {
        guard let oldest = self.earlierCollection ?? self.lastCollection else { return false }
        let isGap =
            self.interruption.map {
                oldest.monotonicNanoseconds - $0.monotonicNanoseconds < window.wholeNanoseconds
            }
            ?? false
        func isPending(_ collection: ClockReading) -> Bool {
            !isGap && now.voterElapsed(since: collection) <= window
        }
        if self.lastCollection.map(isPending) == false { self.lastCollection = nil }
        if self.earlierCollection.map(isPending) == false { self.earlierCollection = nil }
        return isGap
    }
}
