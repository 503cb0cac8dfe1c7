import HoldfastCore
import HoldfastPaxos

/// The progress of a host that keeps a replica of the only voter's rows (R10).
///
/// The replica follows the voter's journal. It also scans all rows when it starts, after a gap in the
/// journal, and after each new version, which may have collected tombstones. A scan is never
/// restarted, so it ends however often tombstones are collected. Only one poll is open at a time, so
/// each update shows a later state of the voter than the previous one.
struct Replica: Sendable {
    let voter: HostName
    /// The open poll, or the next one while `pendingWrite` is set.
    private(set) var poll: ReplicaPoll
    /// The write that must be durable before the next poll is sent.
    var pendingWrite: UInt64?
    /// The voter's version in the last update.
    private var version: UInt64 = 0
    /// Whether another scan must follow the current one.
    private var needsScan = false
    /// Whether changes were missed since the current scan began.
    private var hasGap = false

    init(of voter: HostName, attempt: UInt64) {
        self.voter = voter
        self.poll = ReplicaPoll(attempt: attempt)
    }

    /// Advances past an update, and prepares the next poll with the number `attempt`.
    mutating func advance(past update: ReplicaUpdate, attempt: UInt64) {
        // The voter may have had no vote in a skipped version, and its journal lacks deletions then.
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
        (self.poll.attempt, self.poll.life) = (attempt, update.life)
        self.poll.position = update.position
    }
}
