package import HoldfastCore
import HoldfastPaxos

// The encodings that the sequence store and the sequence messages share.

extension ByteWriter {
    mutating func write(_ id: IDSequenceHostCounts.ID) {
        self.write(id.host.text)
        self.write(id.diskID)
    }

    mutating func write(_ renumbering: Renumbering) {
        self.writeVarint(renumbering.position)
        self.writeVarint(renumbering.old)
        self.writeVarint(renumbering.new)
        self.write(renumbering.time)
    }

    mutating func write(_ owner: IDSequenceHostCounts) {
        self.write(owner.id)
        self.writeVarint(owner.version)
        self.writeVarint(owner.numbers)
        self.writeVarint(owner.renumbered)
        self.write(list: owner.recent) { $0.write($1) }
    }

    mutating func write(_ range: ClosedRange<UInt64>) {
        self.writeVarint(range.lowerBound)
        self.writeVarint(range.upperBound - range.lowerBound)
    }

    mutating func write(_ gossip: IDSequenceGossipState) {
        self.write(gossip.name.text)
        self.write(list: gossip.spans) { out, span in
            out.write(span.first...span.last)
            out.write(span.ballot)
        }
        self.write(list: gossip.owners) { $0.write($1) }
    }
}

extension ByteReader {
    mutating func sequenceName() throws(WireFormatError) -> IDSequenceName {
        let text = try self.text(limit: Limits.sequenceNameBytes)
        do { return try IDSequenceName(text) } catch { throw .badText }
    }

    /// Reads a fixed-width sequence number or log position that can safely be incremented.
    package mutating func number(from first: UInt64 = 1) throws(WireFormatError) -> UInt64 {
        try self.integer(in: first...AllocatedIDBallotMap.maximumNumber)
    }

    mutating func boundedVarint() throws(WireFormatError) -> UInt64 {
        let value = try self.varint()
        guard value <= AllocatedIDBallotMap.maximumNumber else { throw .tooLarge }
        return value
    }

    mutating func ownerID() throws(WireFormatError) -> IDSequenceHostCounts.ID {
        IDSequenceHostCounts.ID(host: try self.hostName(), diskID: try self.integer())
    }

    mutating func renumbering() throws(WireFormatError) -> Renumbering {
        Renumbering(
            position: try self.boundedVarint(), old: try self.boundedVarint(),
            new: try self.boundedVarint(),
            time: try self.wallTime())
    }

    mutating func owner() throws(WireFormatError) -> IDSequenceHostCounts {
        IDSequenceHostCounts(
            id: try self.ownerID(), version: try self.boundedVarint(),
            numbers: try self.boundedVarint(),
            renumbered: try self.boundedVarint(),
            recent: try self.list(limit: IDSequenceHostCounts.recentCount) {
                (r) throws(WireFormatError) in
                try r.renumbering()
            })
    }

    mutating func chunkNumber() throws(WireFormatError) -> UInt64 {
        try self.integer(in: 0...AllocatedIDBallotMap.maximumNumber / SparseIDBitmap.chunkSize - 1)
    }

    /// Reads the bitmap words of a chunk, which must have at least one bit set.
    package mutating func chunk() throws(WireFormatError) -> [UInt64] {
        var words: [UInt64] = []
        for _ in 0..<SparseIDBitmap.wordCount { words.append(try self.integer()) }
        guard words.contains(where: { $0 != 0 }) else { throw .unknown }
        return words
    }

    mutating func range() throws(WireFormatError) -> ClosedRange<UInt64> {
        let first = try self.boundedVarint()
        let length = try self.boundedVarint()
        guard first >= 1, length <= AllocatedIDBallotMap.maximumNumber - first else {
            throw .tooLarge
        }
        return first...(first + length)
    }

    mutating func gossip() throws(WireFormatError) -> IDSequenceGossipState {
        IDSequenceGossipState(
            name: try self.sequenceName(),
            spans: try self.list(limit: 64 * 1024) { (r) throws(WireFormatError) in
                let range = try r.range()
                return AllocatedIDBallotMap.Span(
                    first: range.lowerBound, last: range.upperBound, ballot: try r.ballot())
            },
            owners: try self.list(limit: DurableIDSequenceState.ownersPerChunk) {
                (r) throws(WireFormatError) in
                try r.owner()
            })
    }
}
