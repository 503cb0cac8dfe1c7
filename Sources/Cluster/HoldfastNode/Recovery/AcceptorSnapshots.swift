import HoldfastCore
import HoldfastPaxos

/// The snapshots of the local acceptor that this voter serves to backup coordinators (R5).
///
///     unread ──first page requested──▶ being read ──dropped or timed out──▶ removed
///
/// While a snapshot is unread, no later write is treated as durable. To other hosts, the disk
/// appears briefly slow.
struct AcceptorSnapshots: Sendable {
    private struct Snapshot: Sendable {
        let reader: HostName
        /// A copy-on-write copy of the acceptor, which shares all unchanged rows.
        let acceptor: Acceptor
        var isUnread = true
        /// The monotonic time at which the snapshot was last requested.
        var lastUsedNanoseconds: Int64
    }

    /// How long a snapshot is kept without a page request.
    ///
    /// The client of a backup may be slow.
    static let timeout = Duration.seconds(600)
    /// The maximum number of snapshots.
    ///
    /// A further snapshot evicts the least recently used one.
    private static let limit = 4

    private var snapshots = SortedMap<UInt64, Snapshot>()
    /// The latest durable write whose completion is being withheld from the node.
    private var withheldWrite: UInt64?

    /// The latest write that may be treated as durable, because every unread snapshot includes it.
    var visibleWriteLimit: UInt64 {
        self.snapshots.lazy.filter(\.value.isUnread).map(\.value.acceptor.newestWrite).min() ?? .max
    }

    /// Withholds the completion of a write if an unread snapshot predates it, and returns whether
    /// it did.
    ///
    /// `releaseWrite` returns the write later.
    mutating func withhold(write number: UInt64) -> Bool {
        // mutant r5NewerWritesAreWithheld: false
        guard self.withheldWrite != nil || number > self.visibleWriteLimit else { return false }
        self.withheldWrite = number
        return true
    }

    /// Returns the latest withheld write that may now be treated as durable, if it is newer than
    /// `durable`.
    ///
    /// A write waits only for snapshots that are older than it, so a series of snapshots cannot
    /// delay it indefinitely.
    mutating func releaseWrite(after durable: UInt64) -> UInt64? {
        guard let held = self.withheldWrite else { return nil }
        let number = min(held, self.visibleWriteLimit)
        if number == held { self.withheldWrite = nil }
        return number > durable ? number : nil
    }

    /// Takes a snapshot of the acceptor.
    ///
    /// - Parameters:
    ///   - acceptor: The local acceptor, which must be allowed to vote.
    ///   - host: The backup coordinator.
    ///   - unreadTimeout: How long the snapshot is kept if its first page is not requested.
    ///   - outbox: The outbox of the current step.
    /// - Returns: The number of the snapshot.
    mutating func create(
        _ acceptor: Acceptor, for host: HostName, unreadTimeout: Duration, _ outbox: inout Outbox
    ) -> UInt64 {
        if self.snapshots.count == Self.limit,
            let leastRecent = self.snapshots.min(by: {
                $0.value.lastUsedNanoseconds < $1.value.lastUsedNanoseconds
            })
        {
            self.remove(leastRecent.key, &outbox)
        }
        let number = outbox.nextID()
        self.snapshots[number] = Snapshot(
            reader: host, acceptor: acceptor,
            lastUsedNanoseconds: outbox.now.clocks.monotonicNanoseconds)
        outbox.setTimer(.snapshot(number), after: unreadTimeout)
        return number
    }

    /// Returns a snapshot for reading.
    ///
    /// If it no longer exists, notifies the coordinator and returns `nil`.
    mutating func read(_ number: UInt64, for host: HostName, _ outbox: inout Outbox) -> Acceptor? {
        guard let snapshot = self.snapshots[number], snapshot.reader == host else {
            outbox.send(.snapshot(.gone(number: number)), to: host)
            return nil
        }
        self.snapshots[number]?.isUnread = false
        self.snapshots[number]?.lastUsedNanoseconds = outbox.now.clocks.monotonicNanoseconds
        outbox.setTimer(.snapshot(number), after: Self.timeout)
        return snapshot.acceptor
    }

    mutating func drop(_ number: UInt64, for host: HostName, _ outbox: inout Outbox) {
        if self.snapshots[number]?.reader == host { self.remove(number, &outbox) }
    }

    mutating func remove(_ number: UInt64, _ outbox: inout Outbox) {
        // mutant r5UnreadSnapshotExpires:
        //   if self.snapshots[number] != nil { self.snapshots[number]?.isUnread = false; return }
        self.snapshots[number] = nil
        outbox.timers.cancel(.snapshot(number))
    }

    mutating func removeAll(onlyUnread: Bool, _ outbox: inout Outbox) {
        for (number, snapshot) in self.snapshots where snapshot.isUnread || !onlyUnread {
            self.remove(number, &outbox)
        }
    }
}
