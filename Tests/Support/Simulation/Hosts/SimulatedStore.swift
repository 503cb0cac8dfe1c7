import HoldfastCore
import HoldfastEngine
import HoldfastNode
import HoldfastPaxos
import MemoryStore

/// The simulated external store, with the earlier states that stale reads and restores return.
struct SimulatedStore: Sendable {
    /// A fault of the store in a cluster that has no other (I32).
    struct Episode: Sendable {
        var until: VirtualTime
        /// The numbers of freezes and takeovers that must not be exceeded.
        var freezes: Int
        var takeovers = Int.max
    }

    /// A period in which commits are slow, and reads are not.
    struct Slowness: Sendable {
        var commitTime = Duration.zero
        var until = VirtualTime.zero
        /// Whether a commit is visible at once, and only its response is late.
        var isVisible = false
        /// The probability that a commit is affected.
        var share = 1.0
    }

    var current = MemoryStore()
    /// The parts of a restore that have not arrived, in order of time.
    ///
    /// The head has the empty key.
    var arrivingRows: [(time: VirtualTime, row: StoreRow)] = []
    /// Recent states and a sample of older ones, oldest first.
    private(set) var earlierStates: [MemoryStore] = []
    /// A counter that changes when the store is restored, which drops the calls in flight.
    private(set) var generation = 0
    var downUntil = VirtualTime.zero
    /// For each host, the time until which it cannot reach the store.
    var cutUntil: [Int: VirtualTime] = [:]

    /// For each host with an open connection, the incarnation of its agent.
    var connections: [Int: UInt64] = [:]
    var refusesConnectionsUntil = VirtualTime.zero
    var slowness = Slowness()
    var episode: Episode?
    /// The cluster whose acknowledged changes the store has lost (I31).
    var damagedCluster: ClusterID?
    /// The last voter before the latest loss, which alone may repair it (V13).
    var repairer: ClusterConfiguration.Voter?
    /// The rows that the current repair has written.
    var uploadedRows: [StoreRow] = []
    /// The time of that loss.
    var lostAt = VirtualTime.zero
    /// Whether a repair has been completed that the operator has not seen yet.
    var isRepaired = false

    /// The highest ballots and the highest ceiling that were ever committed (I5).
    var committed = DurableAcceptorState(acceptor: AcceptorID(high: 0, low: 0))
    /// For each host, the time at which it created its latest successful commit.
    var lastCommit: [Int: VirtualTime] = [:]
    /// For each host, the standbys in its latest successful commit.
    var standbys: [Int: [AcceptorID]] = [:]
    /// For each data directory, the time of its latest promise.
    var lastPromise: [AcceptorID: VirtualTime] = [:]
    /// For each session, the arrival of its latest acknowledged heartbeat.
    var lastRenewal: [SessionID: VirtualTime] = [:]
    /// Whether the configuration of the last host lacks the engine at the moment.
    var isLastHostWorker = false
    /// The time until which reads succeed and commits fail.
    var readOnlyUntil = VirtualTime.zero

    var head: StoreHead? { self.current.head.flatMap { try? StoreHead(bytes: $0) } }

    mutating func recordEarlierState(_ state: MemoryStore) {
        self.earlierStates.append(state)
        guard self.earlierStates.count > 32 else { return }
        let older = self.earlierStates.dropLast(8).enumerated().filter { $0.offset % 2 == 0 }
        self.earlierStates = older.map(\.element) + self.earlierStates.suffix(8)
    }

    mutating func restore(_ state: MemoryStore) {
        self.current = state
        self.earlierStates = []
        self.generation += 1
    }
}
