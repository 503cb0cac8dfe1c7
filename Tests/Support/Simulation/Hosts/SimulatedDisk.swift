import HoldfastCore
import HoldfastPaxos

/// The simulated disk of one host: its durable state and its pending writes.
///
/// A batch is one transaction, and batches become durable atomically and in order (D1). Batches
/// that arrive during a sync wait for the next sync (D3).
struct SimulatedDisk: Sendable {
    struct Batch: Sendable {
        var writes: [DurableAcceptorWrite]
        var number: UInt64
    }

    private(set) var durable: DurableAcceptorState
    private(set) var syncing: [Batch] = []
    private var waiting: [Batch] = []
    var stalledUntil = VirtualTime.zero
    /// Earlier durable states for rollback faults, oldest first.
    ///
    /// All recent states are kept, and a sample of older ones.
    private(set) var earlierStates: [DurableAcceptorState] = []
    /// The number of unsynced batches that survive the next crash, or `nil` for a random number.
    var batchesSurvivingCrash: Int?

    private static let earlierStateLimit = 48
    private static let recentStateCount = 16
    /// The number of registers above which no earlier states are kept, because each write would
    /// copy all registers.
    private static let registerLimitForHistory = 2000

    init(acceptor: AcceptorID) {
        self.durable = DurableAcceptorState(acceptor: acceptor)
    }

    /// Creates a disk with the given durable state.
    init(holding state: DurableAcceptorState) {
        self.durable = state
    }

    /// The state once all pending writes are durable.
    var eventual: DurableAcceptorState {
        var state = self.durable
        for batch in self.syncing + self.waiting {
            state.apply(batch.writes, commitNumber: batch.number)
        }
        return state
    }

    var isSyncing: Bool { !self.syncing.isEmpty }

    mutating func add(_ batch: Batch) { self.waiting.append(batch) }

    /// Starts to sync the waiting batches, and returns whether a sync was started.
    mutating func beginSync() -> Bool {
        guard self.syncing.isEmpty, !self.waiting.isEmpty else { return false }
        swap(&self.syncing, &self.waiting)
        return true
    }

    /// Completes the current sync, and returns the batches that became durable, in order.
    mutating func endSync() -> [Batch] {
        let batches = self.syncing
        for batch in batches { self.apply(batch) }
        self.syncing = []
        return batches
    }

    /// Simulates a crash, which only a prefix of the unsynced batches survives.
    ///
    /// - Returns: The batches that became durable without being acknowledged.
    mutating func crash(_ random: inout SeededRandom) -> [Batch] {
        let all = self.syncing + self.waiting
        let kept = all.prefix(self.batchesSurvivingCrash ?? random.below(all.count + 1))
        for batch in kept { self.apply(batch) }
        self.batchesSurvivingCrash = nil
        self.syncing = []
        self.waiting = []
        return Array(kept)
    }

    private mutating func apply(_ batch: Batch) {
        if self.durable.registers.count > Self.registerLimitForHistory {
            self.earlierStates = []
        } else {
            self.earlierStates.append(self.durable)
        }
        if self.earlierStates.count > Self.earlierStateLimit {
            let older = self.earlierStates.dropLast(Self.recentStateCount).enumerated()
            self.earlierStates =
                older.filter { $0.offset % 2 == 0 }.map(\.element)
                + self.earlierStates.suffix(Self.recentStateCount)
        }
        self.durable.apply(batch.writes, commitNumber: batch.number)
    }
}
