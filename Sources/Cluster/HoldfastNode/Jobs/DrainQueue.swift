import HoldfastCore
import HoldfastRecords

/// The services that leave this drained host in turn: dependents first, and a few at a time (C18).
struct DrainQueue: Sendable {
    struct Failure: Hashable, Sendable {
        let drain: UInt64?
        let reason: String
    }

    /// The maximum length of a chain of dependents that `next` follows.
    private static let maximumDepth = 64

    private var pending = SortedKeySet<Key>()
    private(set) var inFlight: [Key: MoveWatch] = [:]
    /// The dependencies of each service that is pending or in flight.
    private var dependencies: [Key: [Key]] = [:]
    /// The inverse of `dependencies`.
    private var dependents: [Key: SortedKeySet<Key>] = [:]
    private var pace = MovePace()
    /// The failed move that has ended a drain, after which the pending services stay.
    var failure: Failure?

    var isEmpty: Bool { self.dependencies.isEmpty }

    func contains(_ key: Key) -> Bool { self.dependencies[key] != nil }

    mutating func add(_ key: Key, dependencies: [Key]) {
        guard !self.contains(key) else { return }
        self.pending.insert(key)
        self.dependencies[key] = dependencies
        for other in dependencies { self.dependents[other, default: SortedKeySet()].insert(key) }
        self.pace.serviceCount = max(self.pace.serviceCount, self.dependencies.count)
    }

    /// The service to stop now, or `nil` if a move in flight must complete first.
    var next: Key? {
        self.first.flatMap {
            self.pace.admits($0, beside: self.inFlight.mapValues(\.isReady)) ? $0 : nil
        }
    }

    /// The pending service that comes first, unless its dependents are still moving.
    private var first: Key? {
        guard var key = self.pending.first else { return nil }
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

    mutating func start(_ key: Key, _ handover: MoveWatch) {
        self.pending.remove(key)
        self.inFlight[key] = handover
    }

    mutating func observe(_ key: Key, _ record: KeyRecord) {
        guard var watch = self.inFlight[key] else { return }
        self.pace.observe(record, of: key, in: &watch)
        self.inFlight[key] = watch
    }

    mutating func remove(_ key: Key) {
        self.pending.remove(key)
        self.inFlight[key] = nil
        for other in self.dependencies.removeValue(forKey: key) ?? [] {
            self.dependents[other]?.remove(key)
            if self.dependents[other]?.isEmpty == true { self.dependents[other] = nil }
        }
        if self.isEmpty { self.pace.forgetProofs() }
    }
}
