import HoldfastCore

// The requests that a host serves from its local state.
extension SequenceViewParticipant {
    func summaries(
        of name: IDSequenceName?
    ) -> Result<IDSequenceResponse, IDSequenceFailure> {
        if let name {
            guard let record = self.durableState.sequences[name] else {
                return .failure(.unknownSequence)
            }
            return .success(.summaries([self.summary(of: record, name)]))
        }
        return .success(
            .summaries(self.durableState.sequences.map { self.summary(of: $0.value, $0.key) }))
    }

    private func summary(of record: IDSequenceRecord, _ name: IDSequenceName) -> IDSequenceSummary {
        var owners: [IDSequenceSummary.Owner] = []
        // Owners are sorted, so the records for all disks of one host are adjacent.
        for (id, owner) in record.owners {
            if let last = owners.last, last.host == id.host {
                owners[owners.count - 1].numbers &+= owner.numbers
                owners[owners.count - 1].renumbered &+= owner.renumbered
                owners[owners.count - 1].recent = Array(
                    (last.recent + owner.recent).suffix(IDSequenceHostCounts.recentCount))
            } else {
                owners.append(
                    IDSequenceSummary.Owner(
                        host: id.host, numbers: owner.numbers, renumbered: owner.renumbered,
                        recent: owner.recent))
            }
        }
        return IDSequenceSummary(
            name: name, allocatedCount: record.map.count, last: record.map.last, owners: owners,
            view: self.phase == .open ? self.view?.hosts ?? [] : [])
    }

    /// Returns the current replacement of one of this host's numbers, or the number itself if it
    /// was not replaced.
    func currentNumber(
        for number: UInt64, in name: IDSequenceName
    ) -> Result<IDSequenceResponse, IDSequenceFailure> {
        guard let record = self.durableState.sequences[name] else {
            return .failure(.unknownSequence)
        }
        guard (1...AllocatedIDBallotMap.maximumNumber).contains(number),
            record.map.span(of: number) != nil
        else {
            return .failure(.unknownNumber)
        }
        var number = number
        var last: UInt64 = 0
        while let renumbering = record.renumberings.successor(of: number),
            renumbering.position > last, renumbering.position <= record.announcedPosition
        {
            // A number can be replaced only after it was allocated, so the positions must increase.
            last = renumbering.position
            number = renumbering.new
        }
        return .success(.number(number))
    }

    func renumberings(
        _ name: IDSequenceName, _ reader: RenumberingConsumerName, after position: UInt64?
    ) -> Result<IDSequenceResponse, IDSequenceFailure> {
        guard let record = self.durableState.sequences[name] else {
            return .failure(.unknownSequence)
        }
        // N7: renumberings are redelivered until they are acknowledged.
        // mutant n7UntilAcknowledged: position ?? record.announcedPosition
        let start = position ?? record.readers[reader] ?? 0
        return .success(
            .renumberings(
                record.renumberings.between(
                    min(start, record.announcedPosition), record.announcedPosition,
                    limit: IDSequenceStateMachine.renumberingLimit)))
    }

    mutating func acknowledge(
        _ id: UInt64, _ name: IDSequenceName, _ reader: RenumberingConsumerName,
        through position: UInt64
    ) {
        guard let record = self.durableState.sequences[name] else {
            return self.respond(id, .failure(.unknownSequence))
        }
        let through = min(position, record.announcedPosition)
        self.durableState.acknowledge(name, reader, through: through)
        self.respondWhenDurable(id, .acknowledged)
    }

    /// Issues a small write to test whether the disk works.
    ///
    /// - Returns: The number of the write.
    mutating func probeDisk() -> UInt64 {
        self.durableState.probeDisk()
        self.commit()
        return self.newestWrite
    }
}
