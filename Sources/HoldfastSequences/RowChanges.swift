import HoldfastCore

/// Names a row of the store.
enum RowName: Hashable, Sendable {
    case promise
    case span(SequenceName, first: UInt64)
    case owner(SequenceName, OwnerRecord.ID)
    case own(SequenceName, chunk: UInt64)
    case lost(SequenceName, chunk: UInt64)
    case mine(SequenceName)
    /// A run, by its last position.
    case renumbering(SequenceName, through: UInt64)
    case reader(SequenceName, SequenceReader)
    case tellable(SequenceName)
}

/// Rows that are to be written, each once, in the order in which they first changed.
struct RowChanges: Hashable, Sendable {
    private var rows: [RowName] = []
    private var known: Set<RowName> = []

    var isEmpty: Bool { self.rows.isEmpty }

    mutating func note(_ row: RowName) {
        if self.known.insert(row).inserted { self.rows.append(row) }
    }

    mutating func note(_ rows: [RowName]) {
        for row in rows { self.note(row) }
    }

    mutating func take() -> [RowName] {
        defer { self = RowChanges() }
        return self.rows
    }
}
