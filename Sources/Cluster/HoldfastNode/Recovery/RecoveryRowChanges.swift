package import HoldfastCore
import HoldfastPaxos
package import HoldfastRecords
import HoldfastSessions

/// The rows that a recovered or restored cluster rewrites before it serves any request (R6, R8).
///
/// The work grows with the number of rows. The node does it only while its host has no lease.
struct RecoveryRowChanges {
    private(set) var rows: [RegisterRow] = []
    private(set) var dropped: [RegisterID] = []

    /// Computes the rows that close all sessions and put unfinished work on hold.
    ///
    /// - Parameters:
    ///   - acceptor: The surviving rows.
    ///   - hosts: The members of the old cluster.
    ///   - ballot: The ballot of the rewritten rows. Its counter is the recovery's base (R7).
    ///   - time: The latest time at which the lost hosts can have started any work.
    init(of acceptor: Acceptor, hosts: [HostName], ballot: Ballot, time: WallTime) {
        var holds = RecoveryRecordRewriter(base: ballot.counter, time: time)
        var hosts = Set(hosts)
        acceptor.forEachRow { row in
            if row.register.bucket == RegisterID.sessionBucket,
                let host = try? HostName(row.register.key)
            {
                hosts.insert(host)
            }
            switch holds.apply(to: row.register, value: row.accepted.value) {
            case .keep:
                // A surviving host may have cached a later record from the lost voters. The new
                // ballot supersedes it.
                if row.register.isKeyOrEntry { self.add(row.register, ballot, row.accepted.value) }
            case .drop: self.dropped.append(row.register)
            case .replace(let value): self.add(row.register, ballot, value)
            }
        }
        // R6: the lost voters may have opened later sessions than the surviving rows show.
        // mutant r6SessionsAreClosed: return
        let closed = SessionRecord(
            epoch: ballot.counter, nonce: Nonce(high: 0, low: 0), phase: .closed(.expired))
        for host in hosts.union(holds.sessionHosts).sorted() {
            self.add(.session(of: host), ballot, closed.bytes)
        }
    }

    private mutating func add(_ register: RegisterID, _ ballot: Ballot, _ value: [UInt8]) {
        self.rows.append(
            RegisterRow(register: register, accepted: Accepted(ballot: ballot, value: value)))
    }
}

/// A snapshot of the state that a host would recover from, for computing a preview outside the
/// node's event loop.
package struct RecoveryPreviewSnapshot: Sendable {
    let acceptor: Acceptor
    /// The highest ballot counter in the surviving data.
    var storedCounter: Token
    /// The latest time in the surviving data that is known without scanning the rows.
    var knownTime: WallTime

    /// A record that this release cannot read, and which therefore prevents a recovery (P20).
    package var unreadableRegister: RegisterID? { self.acceptor.unreadableRegister }

    /// Whether the rows are those of a restored cluster that has not been released (R13).
    package var isOnHold: Bool {
        Node.isHeld(self.acceptor.read(RestoreHold.entry.register).accepted)
    }

    /// Computes the base counter of a recovery (R7).
    ///
    /// The work grows with the number of rows.
    ///
    /// - Throws: `RecoveryCounterBase.ClockError` if `clock` cannot be trusted, for example because the
    ///   data contains a later time.
    package func base(clock: WallTime, above: Token?) throws(RecoveryCounterBase.ClockError)
        -> Token
    {
        var newest = self.knownTime
        self.acceptor.forEachRow { newest = max(newest, $0.recordedTime ?? newest) }
        return try RecoveryCounterBase.compute(
            clock: clock, stored: self.storedCounter, backup: newest, above: above)
    }

    /// Computes the work that a recovery would put on hold.
    ///
    /// The cost grows with the number of rows.
    package func holds() -> RecoveryRecordRewriter {
        var holds = RecoveryRecordRewriter.preview
        self.acceptor.forEachRow { _ = holds.apply(to: $0.register, value: $0.accepted.value) }
        return holds
    }
}

extension RegisterRow {
    /// The cluster time up to which this row's schedule is decided, or `nil` if the row has no
    /// schedule.
    ///
    /// The write times of entries are ignored, because each comes from the clock of a single host.
    package var recordedTime: WallTime? {
        guard self.register.bucket == RegisterID.keyBucket,
            case .present(let record) = Stored<KeyRecord>(self.accepted.value)
        else { return nil }
        return record.schedule?.decidedThrough
    }
}

/// The settings with which a host creates a cluster from the rows of a backup (R4).
package struct RestoreOptions: Equatable, Sendable {
    /// The duration of the longest lease that the old cluster may have granted.
    package var longestLease: Duration
    /// The time at which the backup was taken.
    package var takenAt: WallTime
    /// The highest fencing token that was ever issued, if the operator specifies one (R7).
    package var above: Token?
    /// The desired number of voters in the old cluster.
    package var targetVoterCount = 3
    /// How long the old cluster waited before it replaced a voter, or `nil` if replacement was
    /// disabled (M13).
    package var replacementDelay: Duration? = ClusterConfiguration.defaultReplacementDelay
    /// The number of rows that this restore has stored, if another request can have cleared them.
    package var rowCount: Int?
    /// Whether the rows come from the external store, whose head is marked as restored.
    package var isFromStore = false
    /// The addresses of the old cluster's members, also of those that had no open session (R13).
    package var addresses: [String] = []

    package init(longestLease: Duration, takenAt: WallTime, above: Token? = nil) {
        self.longestLease = longestLease
        self.takenAt = takenAt
        self.above = above
    }
}
