import HoldfastCore
import HoldfastRecords

/// A pass in small batches over the keys or entries that an event may have affected.
///
/// The work of one node step must not grow with the number of keys, because the same loop renews
/// the lease.
struct IncrementalScan: Equatable, Sendable {
    /// The set of keys or entries that an incremental scan covers.
    enum Scope: Equatable, Sendable {
        /// The keys that a session of the given host holds or waits for.
        case keysOf(HostName)
        /// The jobs that depend on the given key.
        case dependentsOf(Key)
        case entriesOf(HostName)
        case entriesBoundTo(Key)
        case entriesOfProcess(ProcessIdentity)
        case schedules
        /// The active keys on a voter, and all keys on a non-voter.
        case keys
        case allKeys
        case entries

        /// Whether the scope is directly affected by an event.
        ///
        /// The other scopes are scanned to catch missed updates.
        var isUrgent: Bool {
            switch self {
            case .keysOf, .dependentsOf, .entriesOf, .entriesBoundTo, .entriesOfProcess: true
            case .schedules, .keys, .allKeys, .entries: false
            }
        }
    }

    let scope: Scope
    /// The last key that the scan has visited.
    var lastKey: Key?
    var lastEntry: EntryID?
    /// Whether the scan restarts when it ends, because it was requested again while in progress.
    var needsRepeat = false

    var hasStarted: Bool { self.lastKey != nil || self.lastEntry != nil }
}

/// The queue of incremental scans that are in progress.
///
/// Urgent scans run first.
struct IncrementalScanQueue: Equatable, Sendable {
    private var urgent: [IncrementalScan] = []
    private var others: [IncrementalScan] = []

    var isEmpty: Bool { self.urgent.isEmpty && self.others.isEmpty }

    /// Queues a scan.
    ///
    /// If a scan of the same scope has already started, that scan is repeated instead.
    mutating func enqueue(_ scope: IncrementalScan.Scope) {
        if scope.isUrgent {
            Self.enqueue(scope, in: &self.urgent)
        } else {
            Self.enqueue(scope, in: &self.others)
        }
    }

    private static func enqueue(_ scope: IncrementalScan.Scope, in scans: inout [IncrementalScan]) {
        guard let index = scans.firstIndex(where: { $0.scope == scope }) else {
            return scans.append(IncrementalScan(scope: scope))
        }
        scans[index].needsRepeat = scans[index].needsRepeat || scans[index].hasStarted
    }

    func contains(_ scope: IncrementalScan.Scope) -> Bool {
        (self.urgent + self.others).contains { $0.scope == scope }
    }

    /// Moves the current scan, which must not be urgent, to the back of the queue.
    ///
    /// - Returns: Whether other scans are queued.
    mutating func rotate() -> Bool {
        self.others.append(self.others.removeFirst())
        return self.others.count > 1
    }

    /// The scan that runs next.
    var current: IncrementalScan? {
        get { self.urgent.first ?? self.others.first }
        set {
            if self.urgent.isEmpty {
                Self.replace(&self.others, newValue)
            } else {
                Self.replace(&self.urgent, newValue)
            }
        }
    }

    /// Replaces the first scan.
    ///
    /// A restarted scan moves to the back, so that repeated requests cannot starve other scans.
    private static func replace(_ scans: inout [IncrementalScan], _ scan: IncrementalScan?) {
        scans.removeFirst()
        guard let scan else { return }
        scans.insert(scan, at: scan.hasStarted ? 0 : scans.endIndex)
    }
}
