import HoldfastCore
import HoldfastPaxos

/// What a host knows of a sequence and tells others.
///
/// Each fact is true for ever, so that it does no harm to hear it late, twice, or without the rest.
struct SequenceFacts: Hashable, Sendable {
    var name: SequenceName
    var spans: [NumberMap.Span] = []
    var owners: [OwnerRecord] = []
}

/// How much a host was given, as the host itself has written it down.
struct OwnerRecord: Hashable, Sendable {
    /// A host that has lost its disk counts anew, beside what is known of its old one.
    struct ID: Hashable, Comparable, Sendable {
        var host: HostName
        var disk: UInt64

        static func < (left: Self, right: Self) -> Bool {
            (left.host, left.disk) < (right.host, right.disk)
        }
    }

    /// Renumberings that all hosts show.
    static let recentCount = 3

    var id: ID
    /// One more with each change; the newest counts.
    var version: UInt64 = 0
    var numbers: UInt64 = 0
    var renumbered: UInt64 = 0
    var recent: [Renumbering] = []
}

/// Where the next piece of all facts begins: behind these numbers of this sequence.
struct FactsPlace: Hashable, Sendable {
    var name: SequenceName
    var number: UInt64
    /// The last owner that was sent.
    ///
    /// Owners come before spans, so `number` is 0 if this is set.
    var owner: OwnerRecord.ID?
}

/// A part of all facts that fits into a message.
struct FactsPiece: Hashable, Sendable {
    var facts: [SequenceFacts] = []
    /// `nil`: there is no more.
    var next: FactsPlace?
}
