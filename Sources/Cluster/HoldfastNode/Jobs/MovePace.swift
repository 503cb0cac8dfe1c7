import HoldfastCore
import HoldfastRecords

/// Decides when a drain or a rebalance starts its next move (C18).
struct MovePace: Sendable {
    /// The number of services for each one that may be down.
    private static let servicesPerMove = 20
    private static let maximumConcurrency = 32
    /// The limit of unproven moves, each of which the lease loop examines in every step.
    private static let maximumInFlight = 128

    /// The number of services that the operation looks at.
    var serviceCount = 0
    /// The number of instances in each pool, which only a rebalance knows.
    var poolSizes: [Key: Int] = [:]
    /// The pools and single jobs of which the operation has moved a service that works.
    private(set) var provenGroups: Set<Key> = []

    /// The number of moves that may wait for a ready run at once.
    var concurrency: Int {
        max(1, min(Self.maximumConcurrency, self.serviceCount / Self.servicesPerMove))
    }

    /// Updates a move in flight from the record of its service.
    mutating func observe(_ record: KeyRecord, of key: Key, in watch: inout MoveWatch) {
        let host = record.holder?.session.host
        watch.isReady =
            record.move?.number == watch.move.number && record.isReadyAfterMove
            && host != watch.move.origin
        if watch.isReady, record.hasProvenMove { self.provenGroups.insert(key.template ?? key) }
    }

    mutating func forgetProofs() { self.provenGroups = [] }

    /// Returns whether the move of `key` may start beside those in flight, which map to whether their next run is ready.
    func admits(_ key: Key, beside inFlight: [Key: Bool]) -> Bool {
        guard inFlight.count >= self.concurrency else { return true }
        guard !self.provenGroups.isEmpty, inFlight.count < Self.maximumInFlight,
            inFlight.count(where: { !$1 }) < self.concurrency
        else { return false }
        // `PoolController` limits the unproven instances of one pool by the size of that pool.
        if let pool = key.template, self.provenGroups.contains(pool),
            inFlight.keys.allSatisfy({ $0.template == pool })
        {
            return true
        }
        var window = ObservationWindow(groupSize: self.serviceCount, hasProof: true)
        for _ in inFlight { window.addUnproven(isReady: true) }
        return window.isOpen
    }

    /// Returns the pools in which a rebalance may not propose another move yet.
    ///
    /// A move that waited for its turn would still get it after a sibling had failed.
    func busyPools(among inFlight: [Key: Bool]) -> Set<Key> {
        var windows: [Key: ObservationWindow] = [:]
        for (key, isReady) in inFlight {
            guard let pool = key.template else { continue }
            let empty = ObservationWindow(
                groupSize: self.poolSizes[pool] ?? 0, hasProof: self.provenGroups.contains(pool))
            windows[pool, default: empty].addUnproven(isReady: isReady)
        }
        return Set(windows.filter { !$0.value.isOpen }.keys)
    }
}

/// A move that this host has proposed, and whose result it awaits.
struct MoveWatch: Sendable {
    let move: JobMove
    /// The monotonic time after which the move is no longer awaited.
    let deadlineNanoseconds: Int64
    /// Whether the next run is ready on another host, and only has to last for the minimum healthy time.
    fileprivate(set) var isReady = false

    init(_ move: JobMove, _ record: KeyRecord, _ outbox: Outbox) {
        self.move = move
        self.deadlineNanoseconds = outbox.deadline(after: record.job?.spec.moveTimeout ?? .zero)
    }
}
