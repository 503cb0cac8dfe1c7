import HoldfastCore
import HoldfastPaxos

/// Everything that a host has on disk, and which rows of it have changed since the last commit.
struct Ledger: Hashable, Sendable {
    /// The most owners of one sequence in one message.
    static let ownersPerPiece = 256

    /// This host, and a name for its disk: one that was lost and begun anew has another.
    private let owner: OwnerRecord.ID
    /// The highest ballot that was promised (N2).
    private(set) var promised: Ballot?
    private(set) var sequences = OrderedMap<SequenceName, SequenceRecord>()
    /// Sequences in which this host has numbers to replace.
    private(set) var losing = OrderedKeys<SequenceName>()
    private(set) var changes = RowChanges()

    /// Begins with what a store holds; `newDisk` names a disk that has no name yet.
    init(host: HostName, memory: SequenceMemory, newDisk: UInt64) {
        self.owner = OwnerRecord.ID(host: host, disk: memory.disk ?? newDisk)
        self.promised = memory.promised
        self.sequences = memory.sequences
        for (name, record) in memory.sequences where !record.lost.isEmpty {
            self.losing.insert(name)
        }
    }

    var disk: UInt64 { self.owner.disk }

    mutating func promise(_ ballot: Ballot) {
        self.promised = ballot
        self.changes.note(.promise)
    }

    /// Writes what was promised once more: whether the disk takes anything again.
    mutating func tryDisk() { self.changes.note(.promise) }

    /// The rows that have changed since the last call.
    mutating func takeWrites() -> [SequenceWrite] {
        let rows = self.changes.take()
        return rows.map { row in SequenceWrite(key: row.bytes, value: self.value(of: row)) }
    }

    private mutating func change(
        _ name: SequenceName, _ body: (inout SequenceRecord, inout RowChanges) -> Void
    ) {
        var record = self.sequences[name] ?? SequenceRecord()
        // Without the copy in the map it is changed in place.
        self.sequences[name] = SequenceRecord()
        body(&record, &self.changes)
        if record.lost.isEmpty { self.losing.remove(name) } else { self.losing.insert(name) }
        self.sequences[name] = record
    }

    // MARK: What all hosts know

    /// Takes in what another host says.
    mutating func join(_ facts: [SequenceFacts]) {
        for facts in facts {
            self.change(facts.name) { record, changes in
                for span in facts.spans {
                    let change = record.map.join(span.first...span.last, span.ballot)
                    changes.note(change.touched.map { .span(facts.name, first: $0) })
                    for range in change.lowered {
                        // N6: whoever was given a number under a lower ballot keeps it.
                        // mutant n6LostIsNoticed: []
                        let chunks = record.own.move(range, to: &record.lost)
                        changes.note(
                            chunks.flatMap { chunk in
                                [.own(facts.name, chunk: chunk), .lost(facts.name, chunk: chunk)]
                            })
                    }
                }
                for owner in facts.owners
                where owner.version > record.owners[owner.id]?.version ?? 0 {
                    record.owners[owner.id] = owner
                    changes.note(.owner(facts.name, owner.id))
                }
            }
        }
    }

    /// What this host knows from a place on, as much as a message takes.
    func facts(from place: FactsPlace?, limitBytes: Int = 48 * 1024) -> FactsPiece {
        var piece = FactsPiece()
        var size = 0
        func add(_ record: SequenceRecord, from start: FactsPlace) -> Bool {
            guard size < limitBytes else {
                piece.next = start
                return false
            }
            let (name, number) = (start.name, start.number)
            var facts = SequenceFacts(name: name)
            if number == 0 {
                // Every host that ever took a number is an owner, so owners are paged too.
                let ids = record.owners.keys(after: start.owner, limit: Self.ownersPerPiece + 1)
                facts.owners = ids.prefix(Self.ownersPerPiece).compactMap { record.owners[$0] }
                if ids.count > Self.ownersPerPiece {
                    piece.facts.append(facts)
                    piece.next = FactsPlace(name: name, number: 0, owner: facts.owners.last?.id)
                    return false
                }
            }
            size += 80 + facts.owners.count * 160
            let room = max(1, (limitBytes - size) / 40)
            facts.spans = record.map.spans(after: number, limit: room)
            size += facts.spans.count * 40
            piece.facts.append(facts)
            guard let last = facts.spans.last?.last, last < record.map.last else { return true }
            piece.next = FactsPlace(name: name, number: last)
            return false
        }
        if let place, let record = self.sequences[place.name] {
            guard add(record, from: place) else { return piece }
        }
        self.sequences.walk(after: place?.name) { name, record in
            add(record, from: FactsPlace(name: name, number: 0))
        }
        return piece
    }

    /// What others must hear of numbers that this host was given.
    func facts(
        of name: SequenceName, _ ranges: [ClosedRange<UInt64>], _ ballot: Ballot
    ) -> SequenceFacts {
        SequenceFacts(
            name: name,
            spans: ranges.map {
                NumberMap.Span(first: $0.lowerBound, last: $0.upperBound, ballot: ballot)
            },
            owners: self.sequences[name]?.owners[self.owner].map { [$0] } ?? [])
    }

    // MARK: What is this host's alone

    /// Writes numbers down as this host's own.
    mutating func own(_ name: SequenceName, _ ranges: [ClosedRange<UInt64>], _ ballot: Ballot) {
        let owner = self.owner
        self.change(name) { record, changes in
            for range in ranges {
                let change = record.map.join(range, ballot)
                changes.note(change.touched.map { .span(name, first: $0) })
                changes.note(record.own.insert(range).map { .own(name, chunk: $0) })
            }
            record.count(ranges.total, 0, owner, name, &changes)
        }
    }

    /// Writes down which number stands for this host.
    mutating func setMine(_ name: SequenceName, _ mine: SequenceRecord.Mine) {
        self.change(name) { record, changes in
            record.mine = mine
            changes.note(.mine(name))
        }
    }

    /// Replaces numbers that are somebody else's, each once, in order (N6).
    mutating func renumber(
        _ name: SequenceName, _ old: [UInt64], by ranges: [ClosedRange<UInt64>], _ ballot: Ballot,
        at time: WallTime
    ) {
        self.own(name, ranges, ballot)
        let owner = self.owner
        self.change(name) { record, changes in
            var runs: [Renumberings.Run] = []
            var position = record.renumberings.lastPosition
            for (old, new) in zip(old, ranges.joined()) {
                // mutant n6ReplacedOnce: []
                let chunks = record.lost.remove(old...old)
                changes.note(chunks.map { .lost(name, chunk: $0) })
                position += 1
                if let last = runs.last?.last, last.old + 1 == old, last.new + 1 == new {
                    runs[runs.count - 1].count += 1
                } else {
                    runs.append(
                        Renumberings.Run(
                            first: Renumbering(position: position, old: old, new: new, time: time)))
                }
                if record.mine?.number == old {
                    record.mine = SequenceRecord.Mine(number: new, isKnown: false)
                    changes.note(.mine(name))
                }
            }
            for run in runs {
                record.renumberings.insert(run)
                changes.note(.renumbering(name, through: run.last.position))
            }
            let shown = UInt64(OwnerRecord.recentCount)
            let recent = record.renumberings.between(
                position - min(position, shown), position, limit: OwnerRecord.recentCount)
            record.count(0, UInt64(old.count), owner, name, &changes, recent)
        }
    }

    /// From now on the renumberings of a sequence may be told.
    mutating func releaseRenumberings(of name: SequenceName) {
        self.change(name) { record, changes in
            record.tellablePosition = record.renumberings.lastPosition
            changes.note(.tellable(name))
        }
    }

    /// Gives up numbers that are somebody else's and that nobody was told.
    mutating func drop(_ name: SequenceName, _ numbers: [UInt64]) {
        let owner = self.owner
        self.change(name) { record, changes in
            for number in numbers {
                let chunks = record.lost.remove(number...number)
                changes.note(chunks.map { .lost(name, chunk: $0) })
            }
            record.count(0, UInt64(numbers.count), owner, name, &changes, nil)
        }
    }

    /// Forgets which of its numbers are this host's: no other host can turn out to have them (N8).
    mutating func forgetOwn() {
        for name in self.sequences.map(\.key) where self.sequences[name]?.own.isEmpty == false {
            self.change(name) { record, changes in
                changes.note(record.own.chunkNumbers.map { .own(name, chunk: $0) })
                record.own = NumberSet()
            }
        }
    }

    /// Marks everything that was given before a view of all hosts (N8).
    mutating func settle(before ballot: Ballot) {
        for name in self.sequences.map(\.key) {
            self.change(name) { record, changes in
                let change = record.map.settle(before: ballot)
                changes.note(change.touched.map { .span(name, first: $0) })
            }
        }
    }

    /// Notes how far a reader is.
    ///
    /// Where there are too many, the one that is furthest behind is forgotten: should it ever come
    /// back, it hears everything again.
    mutating func acknowledge(
        _ name: SequenceName, _ reader: SequenceReader, through position: UInt64
    ) {
        guard let record = self.sequences[name], position > record.readers[reader] ?? 0 else {
            return
        }
        self.change(name) { record, changes in
            let isFull = record.readers.count >= SequenceHost.readerLimit
            if isFull, record.readers[reader] == nil,
                let oldest = record.readers.min(by: { $0.value < $1.value })?.key
            {
                record.readers[oldest] = nil
                changes.note(.reader(name, oldest))
            }
            record.readers[reader] = position
            changes.note(.reader(name, reader))
        }
    }
}

extension SequenceRecord {
    /// Counts in the record that all hosts have of this one.
    ///
    /// Without `news` the numbers that are gone were not replaced.
    fileprivate mutating func count(
        _ given: UInt64, _ gone: UInt64, _ id: OwnerRecord.ID, _ name: SequenceName,
        _ changes: inout RowChanges, _ news: [Renumbering]? = []
    ) {
        var owner = self.owners[id] ?? OwnerRecord(id: id)
        owner.version += 1
        owner.numbers = owner.numbers + given - min(owner.numbers + given, gone)
        if let news {
            owner.renumbered += gone
            owner.recent = Array((owner.recent + news).suffix(OwnerRecord.recentCount))
        }
        self.owners[id] = owner
        changes.note(.owner(name, id))
    }
}

extension [ClosedRange<UInt64>] {
    /// How many numbers they have.
    var total: UInt64 { self.reduce(0) { $0 + ($1.upperBound - $1.lowerBound + 1) } }
}
