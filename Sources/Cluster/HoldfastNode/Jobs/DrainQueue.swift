import HoldfastCore
import HoldfastRecords

/// The services that leave this drained host in turn: dependents first, and a few at a time (C18).
struct DrainQueue: Sendable {
    /// A service that was stopped here and is not yet ready on another host.
    struct Handover: Sendable {
        /// The fencing token of the run that was stopped.
        let token: Token
        /// The monotonic time after which the next service no longer waits.
        let deadlineNanoseconds: Int64
    }

    /// The maximum length of a chain of dependents that `next` follows.
    private static let maximumDepth = 64

    private var pending = SortedKeySet<Key>()
    private(set) var inFlight: [Key: Handover] = [:]
    /// The dependencies of each service that is pending or in flight.
    private var dependencies: [Key: [Key]] = [:]
    /// The inverse of `dependencies`.
    private var dependents: [Key: SortedKeySet<Key>] = [:]
    private var largestCount = 0

    var isEmpty: Bool { self.dependencies.isEmpty }

    func contains(_ key: Key) -> Bool { self.dependencies[key] != nil }

    mutating func add(_ key: Key, dependencies: [Key]) {
        guard !self.contains(key) else { return }
        self.pending.insert(key)
        self.dependencies[key] = dependencies
        for other in dependencies { self.dependents[other, default: SortedKeySet()].insert(key) }
        self.largestCount = max(self.largestCount, self.dependencies.count)
    }

    /// The service to stop now, or `nil` if a move in flight must complete first.
    var next: Key? {
        guard self.inFlight.count < Rebalance.concurrency(forServiceCount: self.largestCount),
            var key = self.pending.first
        else { return nil }
        // Concurrent applies can create a cycle, in which any service may go first.
        for _ in 0..<Self.maximumDepth {
            // mutant c18DependentsGoFirst: return key
            guard let dependents = self.dependents[key] else { break }
            let candidates = dependents.keys(after: nil, limit: self.inFlight.count + 1)
            guard let dependent = candidates.first(where: { self.inFlight[$0] == nil }) else {
                return nil
            }
            key = dependent
        }
        return key
    }

    mutating func start(_ key: Key, _ handover: Handover) {
        self.pending.remove(key)
        self.inFlight[key] = handover
    }

    mutating func remove(_ key: Key) {
        self.pending.remove(key)
        self.inFlight[key] = nil
        for other in self.dependencies.removeValue(forKey: key) ?? [] {
            self.dependents[other]?.remove(key)
            if self.dependents[other]?.isEmpty == true { self.dependents[other] = nil }
        }
    }
}
