import HoldfastCore

/// A host's durable state for one sequence.
struct IDSequenceRecord: Hashable, Sendable {
    /// The number that identifies this host in the sequence.
    struct HostNumberState: Hashable, Sendable {
        var number: UInt64
        /// Whether all members of a view have persisted the number.
        ///
        /// It is not returned to clients until then (N4).
        var isReplicated: Bool
    }

    // State that is replicated to all hosts of a partition.
    var map = AllocatedIDBallotMap()
    var owners = SortedMap<IDSequenceHostCounts.ID, IDSequenceHostCounts>()

    // State that is local to this host.

    /// This host's numbers that are not settled yet, and may still turn out to be duplicates (N8).
    var owned = SparseIDBitmap()
    /// This host's numbers that belong to another host and have not been replaced yet (N6).
    var lost = SparseIDBitmap()
    var hostNumber: HostNumberState?
    var renumberings = RenumberingLog()
    /// The log position through which each reader has acknowledged the renumberings.
    var readers = SortedMap<RenumberingConsumerName, UInt64>()
    /// The log position through which renumberings are visible to readers.
    ///
    /// All members of a view have persisted those new numbers (N4).
    var announcedPosition: UInt64 = 0
}
