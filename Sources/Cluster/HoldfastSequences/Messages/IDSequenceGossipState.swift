import HoldfastCore
import HoldfastPaxos

/// The state of one sequence that a host replicates to other hosts.
///
/// The information never becomes false, so it can safely arrive late, twice or incomplete.
struct IDSequenceGossipState: Hashable, Sendable {
    var name: IDSequenceName
    var spans: [AllocatedIDBallotMap.Span] = []
    var owners: [IDSequenceHostCounts] = []
}

/// A host's own count of the numbers that it has allocated and replaced in a sequence.
package struct IDSequenceHostCounts: Hashable, Sendable {
    /// Identifies an owner by its host and disk.
    ///
    /// A host that loses its disk starts a new record, and its old record remains.
    package struct ID: Hashable, Comparable, Sendable {
        var host: HostName
        var diskID: UInt64

        package static func < (left: Self, right: Self) -> Bool {
            (left.host, left.diskID) < (right.host, right.diskID)
        }
    }

    /// The number of recent renumberings that are replicated to all hosts for display.
    static let recentCount = 3

    var id: ID
    /// The version of the record, which increases with each change.
    ///
    /// A merge keeps the highest version.
    var version: UInt64 = 0
    var numbers: UInt64 = 0
    var renumbered: UInt64 = 0
    var recent: [Renumbering] = []
}

/// The position at which the next chunk of gossip starts: after `number` in the sequence `name`.
struct IDSequenceGossipCursor: Hashable, Sendable {
    var name: IDSequenceName
    var number: UInt64
    /// The last owner that was sent.
    ///
    /// Owners come before spans, so `number` is 0 if this is set.
    var owner: IDSequenceHostCounts.ID?
}

/// A part of a host's replicated sequence state that fits in one message.
struct IDSequenceGossipChunk: Hashable, Sendable {
    var gossip: [IDSequenceGossipState] = []
    /// The cursor of the next chunk, or `nil` if this is the last chunk.
    var next: IDSequenceGossipCursor?
}
