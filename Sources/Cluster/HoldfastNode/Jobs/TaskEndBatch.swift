import HoldfastCore
import HoldfastRecords

/// The ends of very short tasks that wait for the other tasks of this host (C22).
///
/// This is group commit. The ballots of one batch share their frames and commits, which cost more
/// than such a task. The next tasks then start together, and so tend to end together.
struct TaskEndBatch: Sendable {
    struct End: Sendable {
        var slot: Key
        var token: Token
        var nonce: Nonce
        var exit: KeyRecordChange.ExitReport
    }

    /// The longest run whose end may wait, and the age up to which a task is waited for.
    static let maximumDuration = Duration.milliseconds(20)
    /// The longest time for which an end waits.
    static let maximumDelay = Duration.milliseconds(10)
    /// The maximum number of ends in a batch, and of tasks that are waited for.
    private static let limit = 32

    private(set) var ends: [End] = []
    /// The slots that this host has claimed most recently and whose tasks have not ended.
    private var started: [(slot: Key, at: ClockReading)] = []

    mutating func didStart(_ slot: Key, at now: ClockReading) {
        if self.started.count == Self.limit { self.started.removeFirst() }
        self.started.append((slot, now))
    }

    mutating func didEnd(_ slot: Key) { self.started.removeAll { $0.slot == slot } }

    mutating func append(_ end: End) { self.ends.append(end) }

    /// Returns whether the batch has room, and another task is likely to end soon.
    func expectsMore(at now: ClockReading) -> Bool {
        guard self.ends.count < Self.limit, let newest = self.started.last else { return false }
        return now.holderElapsed(since: newest.at) < Self.maximumDuration
    }

    mutating func removeEnds() -> [End] { exchange(&self.ends, with: []) }
}
