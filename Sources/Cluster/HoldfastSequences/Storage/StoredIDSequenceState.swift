package import HoldfastCore
import HoldfastPaxos

/// The decoded contents of a host's sequence store.
package struct StoredIDSequenceState: Sendable {
    private(set) var diskID: UInt64?
    private(set) var promised: Ballot?
    private(set) var sequences = SortedMap<IDSequenceName, IDSequenceRecord>()

    /// Creates the state of an empty store.
    package init() {}

    /// Decodes the rows of a sequence store.
    ///
    /// - Parameter rows: All rows of the store, in any order.
    /// - Throws: `WireFormatError` for the first row that cannot be decoded.
    package init(rows: [IDSequenceStoreWrite]) throws(WireFormatError) {
        for row in rows { try self.restore(row) }
    }

    /// Decodes one stored row and adds it to the state.
    private mutating func restore(_ row: IDSequenceStoreWrite) throws(WireFormatError) {
        guard let value = row.value else { return }
        var input = ByteReader(value)
        switch try IDSequenceStoreRowKey(bytes: row.key) {
        case .promise:
            self.diskID = try input.integer()
            self.promised = try input.optional { (r) throws(WireFormatError) in try r.ballot() }
        case .span(let name, let first):
            let last = try input.number(from: first)
            let ballot = try input.ballot()
            self.restore(name) { _ = $0.map.merge(first...last, ballot) }
        case .owner(let name, let id):
            let owner = try input.owner()
            guard owner.id == id else { throw .unknown }
            self.restore(name) { $0.owners[id] = owner }
        case .owned(let name, let chunk):
            let words = try input.chunk()
            self.restore(name) { $0.owned[chunk: chunk] = words }
        case .lost(let name, let chunk):
            let words = try input.chunk()
            self.restore(name) { $0.lost[chunk: chunk] = words }
        case .hostNumber(let name):
            let hostNumber = IDSequenceRecord.HostNumberState(
                number: try input.number(), isReplicated: try input.bool())
            self.restore(name) { $0.hostNumber = hostNumber }
        case .renumbering(let name, let position):
            let run = RenumberingLog.Run(
                first: try input.renumbering(), count: try input.boundedVarint())
            guard run.count > 0, run.last.position == position else { throw .unknown }
            self.restore(name) { $0.renumberings.insert(run) }
        case .reader(let name, let reader):
            let position = try input.number()
            self.restore(name) { $0.readers[reader] = position }
        case .announcedPosition(let name):
            let position = try input.number()
            self.restore(name) { $0.announcedPosition = position }
        }
        try input.finishWithUnknownFields()
    }

    private mutating func restore(
        _ name: IDSequenceName, _ body: (inout IDSequenceRecord) -> Void
    ) {
        var record = self.sequences[name] ?? IDSequenceRecord()
        self.sequences[name] = IDSequenceRecord()
        body(&record)
        self.sequences[name] = record
    }
}
