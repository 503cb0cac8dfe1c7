package import HoldfastCore

/// The key of a row in the sequence store.
package enum IDSequenceStoreRowKey: Hashable, Sendable {
    case promise
    case span(IDSequenceName, first: UInt64)
    case owner(IDSequenceName, IDSequenceHostCounts.ID)
    case owned(IDSequenceName, chunk: UInt64)
    case lost(IDSequenceName, chunk: UInt64)
    case hostNumber(IDSequenceName)
    /// A run of renumberings, identified by its last log position.
    case renumbering(IDSequenceName, through: UInt64)
    case reader(IDSequenceName, RenumberingConsumerName)
    case announcedPosition(IDSequenceName)
}

/// The rows of the sequence store that need to be written, without duplicates and in the order in
/// which they first changed.
struct UnwrittenSequenceRows: Hashable, Sendable {
    private var rows: [IDSequenceStoreRowKey] = []
    private var seen: Set<IDSequenceStoreRowKey> = []

    var isEmpty: Bool { self.rows.isEmpty }

    mutating func insert(_ row: IDSequenceStoreRowKey) {
        if self.seen.insert(row).inserted { self.rows.append(row) }
    }

    mutating func insert(_ rows: [IDSequenceStoreRowKey]) {
        for row in rows { self.insert(row) }
    }

    mutating func drain() -> [IDSequenceStoreRowKey] {
        defer { self = UnwrittenSequenceRows() }
        return self.rows
    }
}
