import HoldfastCore
import HoldfastPaxos
import HoldfastRecords

/// Garbage collects the tombstones of deleted records (X1 to X3).
///
/// Tombstones are collected by a reconfiguration to the same voters. Each voter drops the
/// tombstones that it knows to be chosen. Delayed messages belong to the previous version, so they
/// cannot resurrect a record.
extension Node {
    /// The reconfiguration that would collect tombstones, or `nil` if no collection is due.
    var tombstoneCollection: ClusterConfiguration? {
        guard let configuration = self.configuration, !configuration.voters.isEmpty,
            self.tombstoneGC.isDue(self.learner, self.settings, self.outbox)
        else { return nil }
        return configuration.next(
            voters: configuration.voters, desiredVoterCount: configuration.desiredVoterCount)
    }

    /// Returns the tombstones that this voter drops when it activates a version with the same
    /// voters.
    ///
    /// - Parameter rows: The rows that this voter received by state transfer.
    /// - Returns: At most as many tombstones as one step can remove.
    func collectableTombstones(excluding rows: [RegisterRow]) -> [RegisterID] {
        let newer = Set(rows.map(\.register))
        return self.learner.tombstones.keys(after: nil, limit: TombstoneGC.limit).filter {
            register in
            // X1 °: the tombstone must be known to be chosen at exactly the stored ballot.
            // mutant x1ChosenAtThatBallot:
            //   !newer.contains(register) && !self.hasBoundEntries(register)
            self.learner.ballot(of: register) == self.acceptor.acceptedBallot(of: register)
                && !newer.contains(register) && !self.hasBoundEntries(register)
        }
    }

    /// Returns whether an entry is bound to a holding of this key.
    ///
    /// Only the key's record can prove that the holding has ended (C5).
    private func hasBoundEntries(_ register: RegisterID) -> Bool {
        guard register.bucket == RegisterID.keyBucket, let key = try? Key(register.key) else {
            return false
        }
        return self.learner.dependencies.entriesByKey[key] != nil
    }

    /// Removes collected tombstones from memory immediately, and from the disk in batches.
    ///
    /// If the agent exits first, some tombstones reappear after the restart, which is harmless.
    mutating func removeCollectedTombstones(_ registers: [RegisterID]) {
        self.tombstoneGC.didCollect(registers, self.outbox)
        guard !registers.isEmpty else { return }
        self.evictTombstones(registers)
        self.deleteTombstoneBatch()
    }

    mutating func deleteTombstoneBatch() {
        let batch = self.tombstoneGC.popBatch(count: 4 * self.settings.stepLimit, &self.outbox)
        // A register that was written again in the meantime is kept.
        let writes = batch.filter { self.acceptor.acceptedBallot(of: $0) == nil }
            .map { DurableAcceptorWrite.dropped($0) }
        if !writes.isEmpty { self.write(writes, number: self.acceptor.nextWrite()) }
    }

    /// Evicts the tombstones that the voters have collected from the cache, one page per step (X3).
    mutating func evictCollectedTombstones() {
        let page = self.learner.tombstones.keys(
            after: self.tombstoneGC.tombstoneCursor, limit: self.rowsPerStep)
        self.evictTombstones(page.filter({ self.isCachedRecordCollected($0) }))
        self.tombstoneGC.tombstoneCursor = page.last
        guard page.count == self.rowsPerStep else {
            return self.outbox.timers.cancel(.evictTombstones)
        }
        self.outbox.setTimer(.evictTombstones, after: .nanoseconds(1))
    }

    /// Evicts the cached tombstones of the given registers, and discards the related proposer and
    /// anti-entropy state.
    mutating func evictTombstones(_ registers: [RegisterID]) {
        self.rememberDeletions(of: registers)
        let evicted = registers.filter { self.learner.evictTombstone($0) }
        guard !evicted.isEmpty else { return }
        for register in evicted {
            self.cancelRead(of: register)
            self.antiEntropy.cancelRepair(of: register)
        }
        self.proposals.evict(collected: evicted, self.localView, &self.outbox)
        self.outbox.add(.evicted(evicted))
    }

    /// Notes the cached tombstones of entries that are about to be evicted.
    mutating func rememberDeletions(of registers: [RegisterID]) {
        for register in registers where self.learner.tombstones.contains(register) {
            guard let record = self.learner.entries[register]?.record else { continue }
            self.tombstoneGC.recordReported(through: record.token, of: register)
        }
    }

    /// Handles a quorum read that found no record for a register.
    ///
    /// A voter that did not know a tombstone to be chosen during a collection still stores it. It
    /// writes that leftover back, so that all voters learn it and the next collection removes it (X1).
    mutating func handleAbsentRecord(at register: RegisterID) {
        let local = self.acceptor.read(register).accepted
        if self.mayVote, let local, self.acceptor.isCopy(local),
            Self.isTombstone(register, local.value)
        {
            // A pending read stays, so that a failed write is repeated.
            guard !self.proposals.isQueued(.background, at: register) else { return }
            self.proposals.raiseCounter(
                to: self.acceptor.promisedCounter(of: register), at: register)
            // mutant x1LeftoverIsWrittenBack: ()
            self.submit(.rewrite, to: register, for: .background, within: .seconds(2))
            return
        }
        // A record that was learned during the read may have to be verified again.
        if !register.isKeyOrEntry || self.learner.ballot(of: register) == nil {
            self.cancelRead(of: register)
        }
        if self.mayVote { self.tombstoneGC.recordAbsent(register) }
    }

    private static func isTombstone(_ register: RegisterID, _ value: [UInt8]) -> Bool {
        switch RegisterContent(register, value, KeyRecordDecoder()) {
        case .key(let record): record?.isEmpty == true
        case .entry(let record): record?.isEmpty == true
        case .session, .host, .nextConfiguration, .unreadable: false
        }
    }

    /// Returns whether the cached record of a register predates this voter's version and has no
    /// local row.
    func isCachedRecordCollected(_ register: RegisterID) -> Bool {
        self.learner.ballot(of: register).map { self.isCollected(register, $0) } ?? false
    }

    /// Returns whether this voter has garbage collected the chosen record at `ballot` (X3 °).
    ///
    /// Without this check, a host that missed the collection would spread the record to all other
    /// hosts forever.
    func isCollected(_ register: RegisterID, _ ballot: Ballot) -> Bool {
        // mutant x3CollectedStaysDeleted: false
        self.mayVote && ballot.counter <= self.acceptor.activeConfiguration.base
            && self.acceptor.acceptedBallot(of: register) == nil
    }
}
