package import HoldfastCore
package import HoldfastPaxos

/// What a row of a store says of numbers, for whoever looks at a store from outside.
package enum StoredNumbers: Equatable, Sendable {
    /// These were given, and under which ballot first.
    case given(SequenceName, ClosedRange<UInt64>, Ballot)
    /// The numbers of a chunk that are the host's own, and the first that the chunk can have.
    case own(SequenceName, chunk: UInt64, [UInt64])
    /// The same for those that are somebody else's and are to be replaced.
    case lost(SequenceName, chunk: UInt64, [UInt64])

    /// - Returns: `nil` for a row of anything else, and for one that can't be read.
    package init?(_ row: SequenceWrite) {
        guard let key = try? RowName(bytes: row.key) else { return nil }
        var input = ByteReader(row.value ?? [])
        switch key {
        case .span(let name, let first):
            guard let last = try? input.number(from: first), let ballot = try? input.ballot()
            else { return nil }
            self = .given(name, first...last, ballot)
        case .own(let name, let chunk):
            self = .own(name, chunk: chunk, Self.numbers(of: chunk, try? input.chunk()))
        case .lost(let name, let chunk):
            self = .lost(name, chunk: chunk, Self.numbers(of: chunk, try? input.chunk()))
        case .promise, .owner, .mine, .renumbering, .reader, .tellable: return nil
        }
    }

    /// Whether a row is the same on all hosts of a partition that is at rest.
    package static func isShared(key: [UInt8]) -> Bool {
        switch try? RowName(bytes: key) {
        case .span, .owner: true
        case .promise, .own, .lost, .mine, .renumbering, .reader, .tellable, nil: false
        }
    }

    private static func numbers(of chunk: UInt64, _ words: [UInt64]?) -> [UInt64] {
        guard let words else { return [] }
        var set = NumberSet()
        set[chunk: chunk] = words
        return set.numbers(in: 0...NumberMap.greatest)
    }
}
