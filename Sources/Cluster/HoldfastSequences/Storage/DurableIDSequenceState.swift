import HoldfastCore
import HoldfastPaxos

/// A host's durable state for all sequences, and the rows that have changed since the last commit.
struct DurableIDSequenceState: Hashable, Sendable {
    /// The maximum number of owner records of one sequence in one message.
    static let ownersPerChunk = 256

    /// Identifies this host and its disk.
    ///
    /// A host that loses its disk gets a new disk ID.
    private let owner: IDSequenceHostCounts.ID
    /// The highest view ballot that this host has promised (N2).
    private(set) var promised: Ballot?
    private(set) var sequences = SortedMap<IDSequenceName, IDSequenceRecord>()
    /// The sequences in which this host has lost numbers that it must replace.
    private(set) var sequencesWithLostNumbers = SortedKeySet<IDSequenceName>()
    private(set) var dirtyRows = UnwrittenSequenceRows()

    /// Restores the state from the store.
    ///
    /// `newDiskID` is used if the store has no disk ID yet.
    init(host: HostName, stored: StoredIDSequenceState, newDiskID: UInt64) {
        self.owner = IDSequenceHostCounts.ID(host: host, diskID: stored.diskID ?? newDiskID)
        self.promised = stored.promised
        self.sequences = stored.sequences
        for (name, record) in stored.sequences where !record.lost.isEmpty {
            self.sequencesWithLostNumbers.insert(name)
        }
    }

    var diskID: UInt64 { self.owner.diskID }

    mutating func promise(_ ballot: Ballot) {
        invariant(ballot > self.promised ?? AllocatedIDBallotMap.settled, "N2: promises increase")
        self.promised = ballot
        self.dirtyRows.insert(.promise)
    }

    /// Marks the promise row for rewriting, to test whether the disk accepts writes again.
    mutating func probeDisk() { self.dirtyRows.insert(.promise) }

    /// Returns the writes for all rows that have changed since the last call.
    mutating func drainWrites() -> [IDSequenceStoreWrite] {
        let rows = self.dirtyRows.drain()
        return rows.map { row in IDSequenceStoreWrite(key: row.bytes, value: self.value(of: row)) }
    }

    private mutating func modify(
        _ name: IDSequenceName,
        _ body: (inout IDSequenceRecord, inout UnwrittenSequenceRows) -> Void
    ) {
        var record = self.sequences[name] ?? IDSequenceRecord()
        // Remove the map's reference first, so that the record is mutated in place instead of
        // copied.
        self.sequences[name] = IDSequenceRecord()
        body(&record, &self.dirtyRows)
        if record.lost.isEmpty {
            self.sequencesWithLostNumbers.remove(name)
        } else {
            self.sequencesWithLostNumbers.insert(name)
        }
        self.sequences[name] = record
    }

    // MARK: Replicated state

    /// Merges the state that another host has sent, and detects the numbers that this host has lost
    /// (N5, N6).
    mutating func merge(_ gossip: [IDSequenceGossipState]) {
        for gossip in gossip {
            self.modify(gossip.name) { record, changes in
                for span in gossip.spans {
                    let change = record.map.merge(span.first...span.last, span.ballot)
                    changes.insert(change.touched.map { .span(gossip.name, first: $0) })
                    for range in change.lowered {
                        // N6: the host that received a number under the lower ballot keeps it.
                        // mutant n6LostIsNoticed: []
                        let chunks = record.owned.move(range, to: &record.lost)
                        changes.insert(
                            chunks.flatMap { chunk in
                                [
                                    .owned(gossip.name, chunk: chunk),
                                    .lost(gossip.name, chunk: chunk),
                                ]
                            })
                    }
                }
                for owner in gossip.owners
                where owner.version > record.owners[owner.id]?.version ?? 0 {
                    record.owners[owner.id] = owner
                    changes.insert(.owner(gossip.name, owner.id))
                }
            }
        }
    }

    /// Returns the chunk of this host's replicated state that starts at `cursor` and fits in one
    /// message.
    func gossipChunk(from cursor: IDSequenceGossipCursor?, limitBytes: Int = 48 * 1024)
        -> IDSequenceGossipChunk
    {
        var chunk = IDSequenceGossipChunk()
        var size = 0
        func add(_ record: IDSequenceRecord, from start: IDSequenceGossipCursor) -> Bool {
            guard size < limitBytes else {
                chunk.next = start
                return false
            }
            let (name, number) = (start.name, start.number)
            var gossip = IDSequenceGossipState(name: name)
            if number == 0 {
                // Every host that ever allocated a number is an owner, so the owners are also
                // paginated.
                let ids = record.owners.keys(after: start.owner, limit: Self.ownersPerChunk + 1)
                gossip.owners = ids.prefix(Self.ownersPerChunk).compactMap { record.owners[$0] }
                if ids.count > Self.ownersPerChunk {
                    chunk.gossip.append(gossip)
                    chunk.next = IDSequenceGossipCursor(
                        name: name, number: 0, owner: gossip.owners.last?.id)
                    return false
                }
            }
            size += 80 + gossip.owners.count * 160
            let capacity = max(1, (limitBytes - size) / 40)
            gossip.spans = record.map.spans(after: number, limit: capacity)
            size += gossip.spans.count * 40
            chunk.gossip.append(gossip)
            guard let last = gossip.spans.last?.last, last < record.map.last else { return true }
            chunk.next = IDSequenceGossipCursor(name: name, number: last)
            return false
        }
        if let cursor, let record = self.sequences[cursor.name] {
            guard add(record, from: cursor) else { return chunk }
        }
        self.sequences.walk(after: cursor?.name) { name, record in
            add(record, from: IDSequenceGossipCursor(name: name, number: 0))
        }
        return chunk
    }

    /// Returns the gossip that informs other hosts about numbers that were allocated to this host.
    func gossip(
        of name: IDSequenceName, _ ranges: [ClosedRange<UInt64>], _ ballot: Ballot
    ) -> IDSequenceGossipState {
        IDSequenceGossipState(
            name: name,
            spans: ranges.map {
                AllocatedIDBallotMap.Span(first: $0.lowerBound, last: $0.upperBound, ballot: ballot)
            },
            owners: self.sequences[name]?.owners[self.owner].map { [$0] } ?? [])
    }

    // MARK: Local state

    /// Records that this host owns the numbers in `ranges`, which were allocated under `ballot`.
    mutating func recordOwned(
        _ name: IDSequenceName, _ ranges: [ClosedRange<UInt64>], _ ballot: Ballot
    ) {
        invariant(ballot == self.promised, "N2: a host takes numbers only in its newest view")
        let owner = self.owner
        self.modify(name) { record, changes in
            for range in ranges {
                let change = record.map.merge(range, ballot)
                changes.insert(change.touched.map { .span(name, first: $0) })
                changes.insert(record.owned.insert(range).map { .owned(name, chunk: $0) })
            }
            record.updateOwner(ranges.total, 0, owner, name, &changes)
        }
    }

    /// Records the number that identifies this host in a sequence.
    mutating func setHostNumber(
        _ name: IDSequenceName, _ hostNumber: IDSequenceRecord.HostNumberState
    ) {
        self.modify(name) { record, changes in
            record.hostNumber = hostNumber
            changes.insert(.hostNumber(name))
        }
    }

    /// Replaces numbers that were lost to another host with newly allocated numbers, in order and
    /// exactly once (N6).
    mutating func renumber(
        _ name: IDSequenceName, _ old: [UInt64], by ranges: [ClosedRange<UInt64>], _ ballot: Ballot,
        at time: WallTime
    ) {
        self.recordOwned(name, ranges, ballot)
        let owner = self.owner
        self.modify(name) { record, changes in
            var runs: [RenumberingLog.Run] = []
            var position = record.renumberings.lastPosition
            for (old, new) in zip(old, ranges.joined()) {
                // mutant n6ReplacedOnce: []
                let chunks = record.lost.remove(old...old)
                invariant(!chunks.isEmpty, "N6: only a lost number is replaced, and only once")
                changes.insert(chunks.map { .lost(name, chunk: $0) })
                position += 1
                if let last = runs.last?.last, last.old + 1 == old, last.new + 1 == new {
                    runs[runs.count - 1].count += 1
                } else {
                    runs.append(
                        RenumberingLog.Run(
                            first: Renumbering(position: position, old: old, new: new, time: time)))
                }
                if record.hostNumber?.number == old {
                    record.hostNumber = IDSequenceRecord.HostNumberState(
                        number: new, isReplicated: false)
                    changes.insert(.hostNumber(name))
                }
            }
            for run in runs {
                invariant(
                    run.first.position == record.renumberings.lastPosition + 1,
                    "N7: renumberings are numbered consecutively")
                record.renumberings.insert(run)
                changes.insert(.renumbering(name, through: run.last.position))
            }
            let recentCount = UInt64(IDSequenceHostCounts.recentCount)
            let recent = record.renumberings.between(
                position - min(position, recentCount), position,
                limit: IDSequenceHostCounts.recentCount)
            record.updateOwner(0, UInt64(old.count), owner, name, &changes, recent)
        }
    }

    /// Makes all current renumberings of a sequence visible to readers.
    mutating func releaseRenumberings(of name: IDSequenceName) {
        self.modify(name) { record, changes in
            record.announcedPosition = record.renumberings.lastPosition
            changes.insert(.announcedPosition(name))
        }
    }

    /// Discards numbers that were lost to another host and were never returned to a client.
    mutating func drop(_ name: IDSequenceName, _ numbers: [UInt64]) {
        let owner = self.owner
        self.modify(name) { record, changes in
            for number in numbers {
                let chunks = record.lost.remove(number...number)
                changes.insert(chunks.map { .lost(name, chunk: $0) })
            }
            record.updateOwner(0, UInt64(numbers.count), owner, name, &changes, nil)
        }
    }

    /// Stops tracking which numbers this host owns, because they can no longer be lost to another
    /// host (N8).
    mutating func clearOwnedNumbers() {
        for name in self.sequences.map(\.key) where self.sequences[name]?.owned.isEmpty == false {
            self.modify(name) { record, changes in
                changes.insert(record.owned.chunkNumbers.map { .owned(name, chunk: $0) })
                record.owned = SparseIDBitmap()
            }
        }
    }

    /// Marks all numbers that were allocated before `ballot` as settled.
    ///
    /// The ballot must belong to a view of all hosts (N8).
    mutating func settle(before ballot: Ballot) {
        for name in self.sequences.map(\.key) {
            self.modify(name) { record, changes in
                let change = record.map.settle(before: ballot)
                changes.insert(change.touched.map { .span(name, first: $0) })
            }
        }
    }

    /// Advances a reader's cursor in the renumberings of a sequence.
    ///
    /// If there are too many readers, the one that is furthest behind is evicted. If that reader
    /// returns, it receives all renumberings again.
    mutating func acknowledge(
        _ name: IDSequenceName, _ reader: RenumberingConsumerName, through position: UInt64
    ) {
        guard let record = self.sequences[name], position > record.readers[reader] ?? 0 else {
            return
        }
        self.modify(name) { record, changes in
            let isFull = record.readers.count >= IDSequenceStateMachine.readerLimit
            if isFull, record.readers[reader] == nil,
                let oldest = record.readers.min(by: { $0.value < $1.value })?.key
            {
                record.readers[oldest] = nil
                changes.insert(.reader(name, oldest))
            }
            record.readers[reader] = position
            changes.insert(.reader(name, reader))
        }
    }
}

extension IDSequenceRecord {
    /// Updates the counters in this host's replicated owner record.
    ///
    /// If `renumberings` is `nil`, the lost numbers were discarded rather than replaced.
    fileprivate mutating func updateOwner(
        _ allocatedCount: UInt64, _ lostCount: UInt64, _ id: IDSequenceHostCounts.ID,
        _ name: IDSequenceName,
        _ changes: inout UnwrittenSequenceRows, _ renumberings: [Renumbering]? = []
    ) {
        var owner = self.owners[id] ?? IDSequenceHostCounts(id: id)
        owner.version += 1
        owner.numbers =
            owner.numbers + allocatedCount - min(owner.numbers + allocatedCount, lostCount)
        if let renumberings {
            owner.renumbered += lostCount
            owner.recent = Array(
                (owner.recent + renumberings).suffix(IDSequenceHostCounts.recentCount))
        }
        self.owners[id] = owner
        changes.insert(.owner(name, id))
    }
}

extension [ClosedRange<UInt64>] {
    /// The total count of numbers in the ranges.
    var total: UInt64 { self.reduce(0) { $0 + ($1.upperBound - $1.lowerBound + 1) } }
}
