import HoldfastCore
import HoldfastPaxos

// What both the disk and the wire have.

extension ByteWriter {
    mutating func write(_ id: OwnerRecord.ID) {
        self.write(id.host.text)
        self.write(id.disk)
    }

    mutating func write(_ renumbering: Renumbering) {
        self.writeVariable(renumbering.position)
        self.writeVariable(renumbering.old)
        self.writeVariable(renumbering.new)
        self.write(renumbering.time)
    }

    mutating func write(_ owner: OwnerRecord) {
        self.write(owner.id)
        self.writeVariable(owner.version)
        self.writeVariable(owner.numbers)
        self.writeVariable(owner.renumbered)
        self.write(list: owner.recent) { $0.write($1) }
    }

    mutating func write(_ range: ClosedRange<UInt64>) {
        self.writeVariable(range.lowerBound)
        self.writeVariable(range.upperBound - range.lowerBound)
    }

    mutating func write(_ facts: SequenceFacts) {
        self.write(facts.name.text)
        self.write(list: facts.spans) { out, span in
            out.write(span.first...span.last)
            out.write(span.ballot)
        }
        self.write(list: facts.owners) { $0.write($1) }
    }
}

extension ByteReader {
    mutating func sequenceName() throws(MalformedBytes) -> SequenceName {
        let text = try self.text(limit: Limits.sequenceNameBytes)
        do { return try SequenceName(text) } catch { throw .badText }
    }

    /// A number of a sequence or a position, within what can be counted on from.
    mutating func number(from first: UInt64 = 1) throws(MalformedBytes) -> UInt64 {
        try self.integer(in: first...NumberMap.greatest)
    }

    mutating func count() throws(MalformedBytes) -> UInt64 {
        let value = try self.variable()
        guard value <= NumberMap.greatest else { throw .tooLarge }
        return value
    }

    mutating func ownerID() throws(MalformedBytes) -> OwnerRecord.ID {
        OwnerRecord.ID(host: try self.hostName(), disk: try self.integer())
    }

    mutating func renumbering() throws(MalformedBytes) -> Renumbering {
        Renumbering(
            position: try self.count(), old: try self.count(), new: try self.count(),
            time: try self.wallTime())
    }

    mutating func owner() throws(MalformedBytes) -> OwnerRecord {
        OwnerRecord(
            id: try self.ownerID(), version: try self.count(), numbers: try self.count(),
            renumbered: try self.count(),
            recent: try self.list(limit: OwnerRecord.recentCount) { (r) throws(MalformedBytes) in
                try r.renumbering()
            })
    }

    mutating func chunkNumber() throws(MalformedBytes) -> UInt64 {
        try self.integer(in: 0...NumberMap.greatest / NumberSet.chunkSize - 1)
    }

    /// The bits of a chunk, of which one is set.
    mutating func chunk() throws(MalformedBytes) -> [UInt64] {
        var words: [UInt64] = []
        for _ in 0..<NumberSet.wordCount { words.append(try self.integer()) }
        guard words.contains(where: { $0 != 0 }) else { throw .unknown }
        return words
    }

    mutating func range() throws(MalformedBytes) -> ClosedRange<UInt64> {
        let first = try self.count()
        let length = try self.count()
        guard first >= 1, length <= NumberMap.greatest - first else { throw .tooLarge }
        return first...(first + length)
    }

    mutating func facts() throws(MalformedBytes) -> SequenceFacts {
        SequenceFacts(
            name: try self.sequenceName(),
            spans: try self.list(limit: 64 * 1024) { (r) throws(MalformedBytes) in
                let range = try r.range()
                return NumberMap.Span(
                    first: range.lowerBound, last: range.upperBound, ballot: try r.ballot())
            },
            owners: try self.list(limit: Ledger.ownersPerPiece) { (r) throws(MalformedBytes) in
                try r.owner()
            })
    }
}
