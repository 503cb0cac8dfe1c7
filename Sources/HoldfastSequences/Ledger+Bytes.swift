import HoldfastCore
import HoldfastPaxos

// What a row is on disk. Rows are small, and each has one form.

extension RowName {
    private enum Tag: UInt8 {
        case promise = 1
        case span, owner, own, lost, mine, renumbering, reader, tellable
    }

    var bytes: [UInt8] {
        var out = ByteWriter()
        func name(_ tag: Tag, _ name: SequenceName) {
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
        case .own(let sequence, let chunk):
            name(.own, sequence)
            out.write(chunk)
        case .lost(let sequence, let chunk):
            name(.lost, sequence)
            out.write(chunk)
        case .mine(let sequence): name(.mine, sequence)
        case .renumbering(let sequence, let position):
            name(.renumbering, sequence)
            out.write(position)
        case .reader(let sequence, let reader):
            name(.reader, sequence)
            out.write(reader.text)
        case .tellable(let sequence): name(.tellable, sequence)
        }
        return out.bytes
    }

    init(bytes: [UInt8]) throws(MalformedBytes) {
        var input = ByteReader(bytes)
        let tag: Tag = try input.tag()
        switch tag {
        case .promise: self = .promise
        case .span: self = .span(try input.sequenceName(), first: try input.number())
        case .owner: self = .owner(try input.sequenceName(), try input.ownerID())
        case .own: self = .own(try input.sequenceName(), chunk: try input.chunkNumber())
        case .lost: self = .lost(try input.sequenceName(), chunk: try input.chunkNumber())
        case .mine: self = .mine(try input.sequenceName())
        case .renumbering:
            self = .renumbering(try input.sequenceName(), through: try input.number())
        case .reader:
            self = .reader(
                try input.sequenceName(), SequenceReader(try input.text(limit: Limits.keyBytes)))
        case .tellable: self = .tellable(try input.sequenceName())
        }
        try input.finish()
    }
}

extension Ledger {
    /// What a row holds now; `nil`: it is to go.
    func value(of row: RowName) -> [UInt8]? {
        var out = ByteWriter()
        switch row {
        case .promise:
            out.write(self.disk)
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
        case .own(let name, let chunk):
            guard let words = self.sequences[name]?.own[chunk: chunk] else { return nil }
            for word in words { out.write(word) }
        case .lost(let name, let chunk):
            guard let words = self.sequences[name]?.lost[chunk: chunk] else { return nil }
            for word in words { out.write(word) }
        case .mine(let name):
            guard let mine = self.sequences[name]?.mine else { return nil }
            out.write(mine.number)
            out.write(mine.isKnown)
        case .renumbering(let name, let position):
            guard let run = self.sequences[name]?.renumberings[through: position] else {
                return nil
            }
            out.write(run.first)
            out.writeVariable(run.count)
        case .reader(let name, let reader):
            guard let position = self.sequences[name]?.readers[reader] else { return nil }
            out.write(position)
        case .tellable(let name):
            guard let position = self.sequences[name]?.tellablePosition else { return nil }
            out.write(position)
        }
        return out.bytes
    }
}
