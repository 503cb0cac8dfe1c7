import HoldfastCore
import HoldfastPaxos
import HoldfastSequences

/// The sequence numbers in one row of the sequence store.
enum DecodedSequenceRow: Equatable, Sendable {
    /// A range of allocated numbers, with the lowest ballot under which they were allocated.
    case allocated(IDSequenceName, ClosedRange<UInt64>, Ballot)
    /// The numbers in one bitmap chunk that the host owns.
    case owned(IDSequenceName, chunk: UInt64, [UInt64])
    /// The numbers in one bitmap chunk that were lost to another host and must be replaced.
    case lost(IDSequenceName, chunk: UInt64, [UInt64])

    /// Decodes a row, or returns `nil` if the row is of another kind or is malformed.
    init?(_ row: IDSequenceStoreWrite) {
        guard let key = try? IDSequenceStoreRowKey(bytes: row.key) else { return nil }
        var input = ByteReader(row.value ?? [])
        switch key {
        case .span(let name, let first):
            guard let last = try? input.number(from: first), let ballot = try? input.ballot()
            else { return nil }
            self = .allocated(name, first...last, ballot)
        case .owned(let name, let chunk):
            self = .owned(name, chunk: chunk, Self.numbers(of: chunk, try? input.chunk()))
        case .lost(let name, let chunk):
            self = .lost(name, chunk: chunk, Self.numbers(of: chunk, try? input.chunk()))
        case .promise, .owner, .hostNumber, .renumbering, .reader, .announcedPosition: return nil
        }
    }

    /// Returns whether a row is replicated, and therefore the same on all hosts of a converged
    /// partition.
    static func isShared(key: [UInt8]) -> Bool {
        switch try? IDSequenceStoreRowKey(bytes: key) {
        case .span, .owner: true
        case .promise, .owned, .lost, .hostNumber, .renumbering, .reader, .announcedPosition, nil:
            false
        }
    }

    private static func numbers(of chunk: UInt64, _ words: [UInt64]?) -> [UInt64] {
        guard let words else { return [] }
        var set = SparseIDBitmap()
        set[chunk: chunk] = words
        return set.numbers(in: 0...Limits.counter)
    }
}
