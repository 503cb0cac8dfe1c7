import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// Finds deletions that this host missed before their tombstones were swept (X4, X5).
///
/// Other hosts only raise a suspicion. A quorum read decides, so a deletion is never reported for a
/// record that still exists.
extension Node {
    /// Checks by a quorum read whether a cached key or entry still exists.
    mutating func verify(_ register: RegisterID) {
        guard register.concernsFew, self.learner.ballot(of: register) != nil else { return }
        self.readSoon(register)
        // No list shows a tombstone, so no user has to wait for its read.
        if !self.learner.empty.contains(register) { self.audit.add(register, &self.outbox) }
    }

    /// Compares the result of a quorum read with the record that was cached when it began.
    mutating func compareCache(of register: RegisterID, _ cached: Ballot?, with accepted: Accepted?)
    {
        guard register.concernsFew, let known = self.learner.ballot(of: register) else { return }
        // X4 °: a record that was learned since then may be newer than the result.
        // mutant x4CachedBeforeRead: true
        guard known == cached else { return }
        if accepted == nil { self.learnDeletion(of: register) }
    }

    /// Reports the deletion of a record that no longer exists, and removes it from the cache.
    private mutating func learnDeletion(of register: RegisterID) {
        // mutant x4DeletionIsReported: false
        if let news = self.learner.deletion(of: register, at: self.now) {
            self.outbox.add(.learned(news))
            if case .key(let key, let before, let now) = news {
                self.narrate(key, before, now.record)
            }
        }
        let entry = EntryID(register).flatMap { self.learner.entries[$0]?.record }
        self.dropKnown([register])
        self.forgetProcess(of: entry)
    }

    /// Verifies the cached records that a voter's page of all records lacks, or has an older one of.
    mutating func verifyCache(
        against rows: [Row], after place: LearnerPlace?, before next: LearnerPlace?
    ) {
        let theirs = Dictionary(rows.map { ($0.register, $0.accepted.ballot) }) { $1 }
        // mutant x4PagesAreCompared: [KnownBallot]()
        let own = self.learner.ballots(after: place, through: next)
        for known in own where theirs[known.register].map({ $0 < known.ballot }) ?? true {
            self.verify(known.register)
        }
    }

    /// Begins to verify the cached records for which this voter has no row.
    mutating func beginAudit() {
        // mutant x4VoterAudits: return
        self.audit.place = LearnerPlace(part: 0)
        self.continueAudit()
    }

    /// Looks at the next page of the cache, and answers waiting users once all reads have finished.
    mutating func continueAudit() {
        if let place = self.audit.place {
            let page = self.learner.page(
                after: place, for: nil, count: 4 * self.settings.stepLimit, bytes: .max)
            self.audit.place = self.hasVote ? page.next : nil
            for row in page.rows where self.isForgotten(row.register, row.accepted.ballot) {
                self.verify(row.register)
            }
        }
        self.audit.removeFinished(self.stock, self.outbox)
        guard !self.audit.isRunning else {
            let pause = self.audit.place == nil ? CacheAudit.interval : .nanoseconds(1)
            return self.outbox.setTimer(.audit, within: pause)
        }
        self.reportMissedChanges()
        self.subscription.answerIfWhole(&self.outbox)
    }

    // MARK: Deletions that left no trace (X5)

    /// Notes whether messages of a voter are missing at present.
    mutating func noteInterruption() {
        guard
            self.contact.isLost(at: self.now.moment)
                || self.otherVoters.contains(where: self.isDown)
        else { return }
        self.audit.recordInterruption(at: self.now.moment)
    }

    /// Tells the API if the stream of learned records has a gap that cannot be filled.
    mutating func reportMissedChanges() {
        self.noteCoverage()
        // Watchers are sent the present entries next, so the cache must be up to date.
        guard !self.audit.isRunning, self.hasVote ? self.mayVote : !self.subscription.isFetching,
            self.audit.takeGap(window: self.settings.lease.term * 2, at: self.now.moment)
        else { return }
        // mutant x5GapIsReported: ()
        self.outbox.add(.missedChanges)
    }

    /// Reports a gap when this host stops receiving all records.
    mutating func noteCoverage() {
        if self.audit.wasComplete, !self.keepsAll { self.outbox.add(.missedChanges) }
        self.audit.wasComplete = self.keepsAll
    }
}
