package import HoldfastCore
import HoldfastPaxos

// The encoding of the rows in the sequence store. Rows are small, and each has exactly one
// encoding.

extension IDSequenceStoreRowKey {
    private enum Tag: UInt8 {
        case promise = 1
        case span, owner, owned, lost, hostNumber, renumbering, reader, announcedPosition
    }

    var bytes: [UInt8] {
        var out = ByteWriter()
        func name(_ tag: Tag, _ name: IDSequenceName) {
            out.write(tag.rawValue)
            out.write(name.text)
        }
        switch self {
        case .promise: out.write(Tag.promise.rawValue)
        case .span(let sequence, let first):
            name(.span, sequence)
            out.write(first)
        case .owner(let sequence, let id):
            name(.owner, sequence)
            out.write(id)
        case .owned(let sequence, let chunk):
            name(.owned, sequence)
            out.write(chunk)
        case .lost(let sequence, let chunk):
            name(.lost, sequence)
            out.write(chunk)
        case .hostNumber(let sequence): name(.hostNumber, sequence)
        case .renumbering(let sequence, let position):
            name(.renumbering, sequence)
            out.write(position)
        case .reader(let sequence, let reader):
            name(.reader, sequence)
            out.write(reader.text)
        case .announcedPosition(let sequence): name(.announcedPosition, sequence)
        }
        return out.bytes
    }

    package init(bytes: [UInt8]) throws(WireFormatError) {
        var input = ByteReader(bytes)
        let tag: Tag = try input.tag()
        switch tag {
        case .promise: self = .promise
        case .span: self = .span(try input.sequenceName(), first: try input.number())
        case .owner: self = .owner(try input.sequenceName(), try input.ownerID())
        case .owned: self = .owned(try input.sequenceName(), chunk: try input.chunkNumber())
        case .lost: self = .lost(try input.sequenceName(), chunk: try input.chunkNumber())
        case .hostNumber: self = .hostNumber(try input.sequenceName())
        case .renumbering:
            self = .renumbering(try input.sequenceName(), through: try input.number())
        case .reader:
            self = .reader(
                try input.sequenceName(),
                RenumberingConsumerName(try input.text(limit: Limits.keyBytes)))
        case .announcedPosition: self = .announcedPosition(try input.sequenceName())
        }
        try input.finish()
    }
}

extension DurableIDSequenceState {
    /// Returns the current encoded value of a row, or `nil` if the row should be deleted.
    func value(of row: IDSequenceStoreRowKey) -> [UInt8]? {
        var out = ByteWriter()
        switch row {
        case .promise:
            out.write(self.diskID)
            out.write(self.promised) { $0.write($1) }
        case .span(let name, let first):
            guard let span = self.sequences[name]?.map.span(of: first), span.first == first else {
                return nil
            }
            out.write(span.last)
            out.write(span.ballot)
        case .owner(let name, let id):
            guard let owner = self.sequences[name]?.owners[id] else { return nil }
            out.write(owner)
        case .owned(let name, let chunk):
            guard let words = self.sequences[name]?.owned[chunk: chunk] else { return nil }
            for word in words { out.write(word) }
        case .lost(let name, let chunk):
            guard let words = self.sequences[name]?.lost[chunk: chunk] else { return nil }
            for word in words { out.write(word) }
        case .hostNumber(let name):
            guard let hostNumber = self.sequences[name]?.hostNumber else { return nil }
            out.write(hostNumber.number)
            out.write(hostNumber.isReplicated)
        case .renumbering(let name, let position):
            guard let run = self.sequences[name]?.renumberings[through: position] else {
                return nil
            }
            out.write(run.first)
            out.writeVarint(run.count)
        case .reader(let name, let reader):
            guard let position = self.sequences[name]?.readers[reader] else { return nil }
            out.write(position)
        case .announcedPosition(let name):
            guard let position = self.sequences[name]?.announcedPosition else { return nil }
            out.write(position)
        }
        return out.bytes
    }
}
