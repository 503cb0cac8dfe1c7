import HoldfastCore
import HoldfastRecords

/// The starts and ends of scheduled runs that wait while this host launches other ticks (C21).
///
/// Many ticks share one instant. The ballots that record the first runs would delay the last ones.
struct DeferredRunWrites: Sendable {
    struct Write: Sendable {
        var change: KeyRecordChange
        var origin: ProposalOrigin
        var timeout: Duration
    }

    /// The maximum time for which a change waits.
    static let maximumDelay = Duration.milliseconds(100)

    /// The waiting changes of each key: at most the start and the end of one run.
    private var writes: [Key: [Write]] = [:]
    /// The keys of `writes`, oldest first, and some keys that were removed from it.
    private var order: ArraySlice<Key> = []
    /// The keys whose tick may not have been launched yet, oldest first.
    private var startingTicks: ArraySlice<Key> = []

    var isEmpty: Bool { self.writes.isEmpty }

    func contains(_ key: Key) -> Bool { self.writes[key] != nil }

    mutating func didStartTick(_ key: Key) { self.startingTicks.append(key) }

    /// Returns whether the claim or the launch of a tick is in flight.
    mutating func hasStartingTick(in runs: Runs) -> Bool {
        while let key = self.startingTicks.first {
            if runs.claim(of: key) != nil || runs[key]?.phase == .launching { return true }
            self.startingTicks.removeFirst()
        }
        // An empty slice would keep its storage.
        self.startingTicks = []
        return false
    }

    mutating func append(_ write: Write, of key: Key) {
        if self.writes[key] == nil { self.order.append(key) }
        self.writes[key, default: []].append(write)
    }

    mutating func popOldestKey() -> Key? { self.order.popFirst() }

    /// Removes and returns the changes of a key, oldest first.
    mutating func remove(_ key: Key) -> [Write] {
        defer { if self.writes.isEmpty { self.order = [] } }
        return self.writes.removeValue(forKey: key) ?? []
    }
}
