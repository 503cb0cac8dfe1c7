import HoldfastCore
import HoldfastPaxos
import HoldfastRecords

/// The state of the garbage collection of tombstones, which deleted records leave behind (X1 to
/// X3).
struct TombstoneGC: Sendable {
    /// The maximum number of tombstones that one reconfiguration collects.
    ///
    /// If more exist, another collection follows soon.
    static let limit = 4096
    private static let batchDelay = Duration.milliseconds(20)
    /// The interval between collections while a large backlog of tombstones remains.
    private static let backlogInterval = Duration.seconds(10)

    /// The collected tombstones that have not been deleted from disk yet.
    private var pendingDeletions: [RegisterID] = []
    /// The last cached tombstone that was compared with the rows of the current version.
    var tombstoneCursor: RegisterID?
    /// The monotonic time of the last collection.
    private var lastCollectionNanoseconds: Int64?
    /// Whether the last collection was large.
    ///
    /// The next one then collects the remaining tombstones regardless of the threshold.
    private(set) var hasBacklog = false
    /// The registers that a quorum read found to be empty, although peers still spread their old
    /// records (X3).
    private var absent: Set<RegisterID> = []
    /// The highest tokens of the deletions that were evicted last, in two generations.
    private var reported: [[RegisterID: Token]] = [[:], [:]]
    /// The holdings that values are bound to and whose key records are being read.
    private var holdingsBeingRead: Set<EntryBoundKeyHolding> = []

    /// Returns whether enough tombstones have accumulated to justify a reconfiguration.
    func isDue(_ learner: Learner, _ settings: NodeSettings, _ outbox: Outbox) -> Bool {
        let count = learner.tombstones.count
        let interval =
            self.hasBacklog || count >= Self.limit
            ? Self.backlogInterval : settings.tombstoneGCInterval
        return count > (self.hasBacklog ? 0 : settings.tombstoneGCThreshold)
            && count * 4 > learner.count
            && self.lastCollectionNanoseconds.map {
                outbox.hasExpired($0 + interval.wholeNanoseconds)
            } ?? true
    }

    /// Records that this voter has activated a new version without the given tombstones.
    mutating func didCollect(_ registers: [RegisterID], _ outbox: Outbox) {
        self.absent = []
        self.hasBacklog = registers.count >= Self.limit / 2
        guard !registers.isEmpty else { return }
        self.lastCollectionNanoseconds = outbox.deadline(after: .zero)
        self.pendingDeletions += registers
    }

    /// Removes and returns the next batch of tombstones to delete from disk, and schedules the
    /// following batch.
    mutating func popBatch(count: Int, _ outbox: inout Outbox) -> [RegisterID] {
        let batch = Array(self.pendingDeletions.suffix(count))
        self.pendingDeletions.removeLast(batch.count)
        if !self.pendingDeletions.isEmpty {
            outbox.setTimer(.deleteTombstones, after: Self.batchDelay)
        }
        return batch
    }

    // MARK: Stale references to collected records

    func isKnownAbsent(_ register: RegisterID) -> Bool { self.absent.contains(register) }

    mutating func recordAbsent(_ register: RegisterID) {
        if self.absent.count >= Self.limit { self.absent = [] }
        self.absent.insert(register)
    }

    mutating func recordReported(through token: Token, of register: RegisterID) {
        if self.reported[0].count >= Self.limit { self.reported = [[:], self.reported[0]] }
        self.reported[0][register] = token
    }

    /// Returns whether watchers already know of this deletion, whose tombstone a voter has written back (X1).
    func wasReported(_ record: EntryRecord, of register: RegisterID) -> Bool {
        record.isEmpty && self.reported.contains { $0[register].map { record.token <= $0 } == true }
    }

    /// Records that a holding's key is being read, and returns `false` if that read was already in
    /// flight.
    mutating func startReading(_ bound: EntryBoundKeyHolding) -> Bool {
        self.holdingsBeingRead.insert(bound).inserted
    }

    mutating func didRead(_ bound: EntryBoundKeyHolding) { self.holdingsBeingRead.remove(bound) }
}
