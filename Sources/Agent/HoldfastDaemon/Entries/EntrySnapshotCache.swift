import HoldfastCore
import HoldfastRecords

/// Shared snapshots of the current entries, which watchers read after they have missed changes.
///
/// A snapshot lives as long as its slowest reader, so their number is limited. At the limit, a
/// watcher shares the newest snapshot and then replays the changes after it.
///
/// Confined to the API loop.
final class EntrySnapshotCache {
    /// All entries as of the change with sequence number `number`.
    final class Snapshot {
        let number: UInt64
        /// The entries, or `nil` if the snapshot was discarded because the change log no longer
        /// reaches back to it.
        fileprivate(set) var entries: [(EntryID, EntryRecord)]?

        fileprivate init(number: UInt64, entries: [(EntryID, EntryRecord)]) {
            self.number = number
            self.entries = entries
        }
    }

    private struct Reference {
        weak var snapshot: Snapshot?
    }

    static let maxSnapshots = 4

    /// Weak references to the snapshots in use, oldest first.
    private var references: [Reference] = []

    /// Returns a snapshot from which `log` can be replayed.
    ///
    /// `entries` is called if a new snapshot is needed.
    func snapshot(of log: EntryChangeLog, entries: () -> [(EntryID, EntryRecord)]) -> Snapshot {
        self.references.removeAll { $0.snapshot == nil }
        if self.references.count >= Self.maxSnapshots, let newest = self.references.last?.snapshot {
            if newest.number + 1 >= log.firstNumber { return newest }
            self.references.removeFirst().snapshot?.entries = nil
        }
        let snapshot = Snapshot(number: log.lastNumber, entries: entries())
        self.references.append(Reference(snapshot: snapshot))
        return snapshot
    }
}
