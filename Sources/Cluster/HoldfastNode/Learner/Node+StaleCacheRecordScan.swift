import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// Finds deletions that this host missed before their tombstones were garbage collected (X4, X5).
///
/// Information from peers only triggers a check. A quorum read decides, so a deletion is never
/// reported for a record that still exists.
extension Node {
    /// Schedules a quorum read that checks whether a cached key or entry still exists.
    mutating func verify(_ register: RegisterID) {
        guard register.isKeyOrEntry, self.learner.ballot(of: register) != nil else { return }
        self.scheduleRead(register)
        // Listings do not show tombstones, so clients need not wait for this read.
        if !self.learner.tombstones.contains(register) {
            self.cacheAudit.add(register, &self.outbox)
        }
    }

    /// Compares the result of a quorum read with the record that was cached when it began.
    mutating func compareCache(of register: RegisterID, _ cached: Ballot?, with accepted: Accepted?)
    {
        guard accepted == nil, register.isKeyOrEntry,
            let learned = self.learner.ballot(of: register)
        else { return }
        // X4 °: a record that was learned since then may be newer than the result.
        // mutant x4CachedBeforeRead: true
        guard learned == cached else { return }
        self.learnDeletion(of: register)
    }

    /// Reports the deletion of a record that no longer exists, and removes it from the cache.
    private mutating func learnDeletion(of register: RegisterID) {
        // mutant x4DeletionIsReported: false
        if let update = self.learner.deletion(of: register, at: self.now) {
            self.outbox.add(.learned(update))
            if case .key(let key, let before, let now) = update {
                self.emitEvents(key, before, now.record)
            }
        }
        let entry = EntryID(register).flatMap { self.learner.entries[$0]?.record }
        // The token of the real tombstone is unknown.
        if entry != nil { self.tombstoneGC.recordReported(through: .max, of: register) }
        self.evict([register])
        self.untrackProcess(of: entry)
    }

    /// Verifies the cached records that are missing from, or older in, a voter's page of all
    /// records.
    mutating func verifyCache(
        against rows: [RegisterRow], after cursor: LearnerCursor?, before next: LearnerCursor?
    ) {
        let remote = Dictionary(rows.map { ($0.register, $0.accepted.ballot) }) { $1 }
        // mutant x4PagesAreCompared: [RegisterBallot]()
        let local = self.learner.ballots(after: cursor, through: next)
        for learned in local where remote[learned.register].map({ $0 < learned.ballot }) ?? true {
            self.verify(learned.register)
        }
    }

    /// Starts verifying the cached records for which this voter has no row.
    mutating func startAudit() {
        // mutant x4VoterAudits: return
        self.cacheAudit.cursor = LearnerCursor(bucket: 0)
        self.continueAudit()
    }

    /// Audits the next page of the cache, and responds to waiting clients once all reads have
    /// finished.
    mutating func continueAudit() {
        if let cursor = self.cacheAudit.cursor {
            let page = self.learner.page(
                after: cursor, for: nil, count: 4 * self.settings.stepLimit, bytes: .max)
            self.cacheAudit.cursor = self.isVoter ? page.next : nil
            for row in page.rows where self.isCollected(row.register, row.accepted.ballot) {
                self.verify(row.register)
            }
        }
        self.cacheAudit.removeFinished(self.antiEntropy, self.outbox)
        guard !self.cacheAudit.isRunning else {
            let delay =
                self.cacheAudit.cursor == nil ? StaleCacheRecordScan.interval : .nanoseconds(1)
            return self.outbox.setTimer(.cacheAudit, within: delay)
        }
        self.reportMissedChanges()
    }

    // MARK: Undetectable deletions (X5)

    /// Records an interruption if this host has lost contact with the majority or with any voter.
    mutating func recordInterruptionIfAny() {
        guard
            self.quorumContact.isLost(at: self.now.clocks)
                || self.otherVoters.contains(where: { self.isDown($0) })
        else { return }
        self.cacheAudit.recordInterruption(at: self.now.clocks)
    }

    /// Notifies the API layer if the stream of learned records has a gap that cannot be filled.
    mutating func reportMissedChanges() {
        self.checkCacheCoverage()
        // Watchers receive the current entries after a gap, so the cache must be up to date.
        guard !self.cacheAudit.isRunning,
            self.isVoter ? self.mayVote : !self.subscription.isFetching,
            !self.cachesAllRecords || self.isCacheComplete,
            self.cacheAudit.popGap(
                window: self.settings.lease.leaseDuration * 2, at: self.now.clocks)
        else { return }
        // mutant x5GapIsReported: ()
        self.outbox.add(.missedChanges)
    }

    /// Reports a gap when this host stops receiving all records.
    mutating func checkCacheCoverage() {
        if self.cacheAudit.wasComplete, !self.cachesAllRecords { self.outbox.add(.missedChanges) }
        self.cacheAudit.wasComplete = self.cachesAllRecords
    }
}
