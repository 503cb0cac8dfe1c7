import HoldfastCore
import HoldfastPaxos

/// The progress of a host that replicates the rows of a sole voter (R10).
///
/// The replica follows the voter's journal. It also scans all rows when it starts, after a gap in
/// the journal, and after each new version, which may have collected tombstones. A scan is never
/// restarted, so it finishes no matter how often tombstones are collected. Only one poll is
/// outstanding at a time, so each update reflects a later state of the voter than the previous one.
struct Replica: Sendable {
    let voter: HostName
    /// The outstanding poll, or the next poll while `pendingWrite` is set.
    private(set) var poll: ReplicaPoll
    /// The write that must be durable before the next poll is sent.
    var pendingWrite: UInt64?
    /// The voter's configuration version in the last update.
    private var version: UInt64 = 0
    /// Whether another scan must follow the current one.
    private var needsScan = false
    /// Whether changes were missed since the current scan started.
    private var hasGap = false

    init(of voter: HostName, attempt: UInt64) {
        self.voter = voter
        self.poll = ReplicaPoll(attempt: attempt)
    }

    /// Advances the replication state past an update, and prepares the next poll with the ID
    /// `attempt`.
    mutating func advance(past update: ReplicaUpdate, attempt: UInt64) {
        // The voter may not have voted in a skipped version, in which case its journal lacks
        // deletions.
        // mutant r10GapIsNoticed: self.version == 0
        if update.hasGap || update.mark.version > self.version + 1 {
            self.poll.isComplete = false
            (self.hasGap, self.needsScan) = (true, true)
        }
        if update.mark.version != self.version { self.needsScan = true }
        if let scan = update.scan {
            if self.poll.cursor == nil { (self.hasGap, self.needsScan) = (false, false) }
            self.poll.cursor = scan.last
            if scan.last == nil, !self.hasGap { self.poll.isComplete = true }
        }
        self.version = update.mark.version
        self.poll.isScanning = self.poll.cursor != nil || self.needsScan
        (self.poll.attempt, self.poll.incarnation) = (attempt, update.incarnation)
        self.poll.position = update.position
    }
}
