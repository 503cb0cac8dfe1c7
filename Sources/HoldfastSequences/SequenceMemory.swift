package import HoldfastCore
import HoldfastPaxos

/// What a store holds, read.
package struct SequenceMemory: Sendable {
    private(set) var disk: UInt64?
    private(set) var promised: Ballot?
    private(set) var sequences = OrderedMap<SequenceName, SequenceRecord>()

    /// Of a new store.
    package init() {}

    /// - Parameter rows: All rows of the store, in any order.
    /// - Throws: What is wrong with the first row that can't be read.
    package init(rows: [SequenceWrite]) throws(MalformedBytes) {
        for row in rows { try self.restore(row) }
    }

    /// Takes in a row that `value` made.
    private mutating func restore(_ row: SequenceWrite) throws(MalformedBytes) {
        guard let value = row.value else { return }
        var input = ByteReader(value)
        switch try RowName(bytes: row.key) {
        case .promise:
            self.disk = try input.integer()
            self.promised = try input.optional { (r) throws(MalformedBytes) in try r.ballot() }
        case .span(let name, let first):
            let last = try input.number(from: first)
            let ballot = try input.ballot()
            self.restore(name) { _ = $0.map.join(first...last, ballot) }
        case .owner(let name, let id):
            let owner = try input.owner()
            guard owner.id == id else { throw .unknown }
            self.restore(name) { $0.owners[id] = owner }
        case .own(let name, let chunk):
            let words = try input.chunk()
            self.restore(name) { $0.own[chunk: chunk] = words }
        case .lost(let name, let chunk):
            let words = try input.chunk()
            self.restore(name) { $0.lost[chunk: chunk] = words }
        case .mine(let name):
            let mine = SequenceRecord.Mine(
                number: try input.number(), isKnown: try input.bool())
            self.restore(name) { $0.mine = mine }
        case .renumbering(let name, let position):
            let run = Renumberings.Run(first: try input.renumbering(), count: try input.count())
            guard run.count > 0, run.last.position == position else { throw .unknown }
            self.restore(name) { $0.renumberings.insert(run) }
        case .reader(let name, let reader):
            let position = try input.number()
            self.restore(name) { $0.readers[reader] = position }
        case .tellable(let name):
            let position = try input.number()
            self.restore(name) { $0.tellablePosition = position }
        }
        try input.finish()
    }

    private mutating func restore(
        _ name: SequenceName, _ body: (inout SequenceRecord) -> Void
    ) {
        var record = self.sequences[name] ?? SequenceRecord()
        self.sequences[name] = SequenceRecord()
        body(&record)
        self.sequences[name] = record
    }
}
