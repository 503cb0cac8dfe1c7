import HoldfastCore
import HoldfastPaxos

/// What the acceptor of this host held when backups began (R5).
///
///     fresh ──its first page is asked for──▶ being read ──dropped, or not asked for──▶ gone
///
/// While a snapshot is fresh, no later write counts as durable: to all others the disk is slow for a moment.
struct Snapshots: Sendable {
    private struct Snapshot: Sendable {
        let reader: HostName
        /// A copy shares all that has not changed since.
        let acceptor: Acceptor
        var isFresh = true
        /// When it was last asked for, on the monotonic clock.
        var used: Int64
    }

    /// How long a snapshot waits for the next question: the reader of a backup may be slow.
    static let timeout = Duration.seconds(600)
    /// With one more, the one goes that was not asked for the longest.
    private static let limit = 4

    private var snapshots = OrderedMap<UInt64, Snapshot>()
    /// The newest write that is durable, and doesn't count yet.
    private var heldWrite: UInt64?

    /// The newest write that may count, as every fresh snapshot has it.
    private var bound: UInt64 {
        self.snapshots.lazy.filter(\.value.isFresh).map(\.value.acceptor.newestWrite).min() ?? .max
    }

    /// Whether the news of a durable write is kept here, for `releaseWrite`.
    mutating func holds(write number: UInt64) -> Bool {
        // mutant r5NothingNewerIsShown: false
        guard self.heldWrite != nil || number > self.bound else { return false }
        self.heldWrite = number
        return true
    }

    /// The newest of the held writes that counts by now, if it is newer than `durable`.
    ///
    /// A write waits only for snapshots that are older, however many follow each other.
    mutating func releaseWrite(after durable: UInt64) -> UInt64? {
        guard let held = self.heldWrite else { return nil }
        let number = min(held, self.bound)
        if number == held { self.heldWrite = nil }
        return number > durable ? number : nil
    }

    /// - Parameters:
    ///   - acceptor: That of this host, which may vote.
    ///   - attempt: Of the question.
    ///   - host: Who asks.
    ///   - span: How long the snapshot may be fresh; it is gone then.
    ///   - outbox: Takes the answer.
    mutating func take(
        _ acceptor: Acceptor, _ attempt: UInt64, for host: HostName, span: Duration,
        _ outbox: inout Outbox
    ) {
        if self.snapshots.count == Self.limit,
            let idlest = self.snapshots.min(by: { $0.value.used < $1.value.used })
        {
            self.end(idlest.key, &outbox)
        }
        let number = outbox.nextNumber()
        self.snapshots[number] = Snapshot(
            reader: host, acceptor: acceptor, used: outbox.now.moment.monotonic)
        outbox.setTimer(.snapshot(number), after: span)
        outbox.send(.snapshot(.taken(attempt: attempt, number: number)), to: host)
    }

    /// The acceptor as it was; `nil` if the snapshot is gone, which the host is told.
    mutating func read(_ number: UInt64, for host: HostName, _ outbox: inout Outbox) -> Acceptor? {
        guard let snapshot = self.snapshots[number], snapshot.reader == host else {
            outbox.send(.snapshot(.gone(number: number)), to: host)
            return nil
        }
        self.snapshots[number]?.isFresh = false
        self.snapshots[number]?.used = outbox.now.moment.monotonic
        outbox.setTimer(.snapshot(number), after: Self.timeout)
        return snapshot.acceptor
    }

    mutating func drop(_ number: UInt64, for host: HostName, _ outbox: inout Outbox) {
        if self.snapshots[number]?.reader == host { self.end(number, &outbox) }
    }

    mutating func end(_ number: UInt64, _ outbox: inout Outbox) {
        // mutant r5LateReaderGetsNothing:
        //   if self.snapshots[number] != nil { self.snapshots[number]?.isFresh = false; return }
        self.snapshots[number] = nil
        outbox.timers.cancel(.snapshot(number))
    }

    mutating func endAll(onlyFresh: Bool, _ outbox: inout Outbox) {
        for (number, snapshot) in self.snapshots where snapshot.isFresh || !onlyFresh {
            self.end(number, &outbox)
        }
    }
}
