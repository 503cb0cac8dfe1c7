import HoldfastCore
import HoldfastEngine
import HoldfastPaxos
import HoldfastSessions

/// Keeps a living voter in place, and repairs a store that has lost some of its data (V13 to V15).
///
///     serving ──finds an older head──▶ restored ──all standbys confirm──▶ incomplete ──upload──▶ serving
///             ──finds wrong rows───────────────────────────────────────▶
extension ExternalStore {
    /// A loss of data that the voter repairs from its own rows.
    struct Loss: Sendable {
        /// The latest head that the store may have had.
        let head: StoreHead
        /// The time since which nothing has been committed.
        let start: ClockReading
        var problem = StoreHealth.Problem.mismatched
        /// The last ID that was drawn before the loss was found.
        var lastID: UInt64 = 0
        var unconfirmed: Set<AcceptorID> = []
        /// The monotonic time at which the leases that an earlier voter may have renewed are over.
        var earliestNanoseconds = Int64.min / 2
    }

    /// A head that the commit in flight has found instead of the expected one.
    struct Conflict: Sendable {
        let bytes: [UInt8]
        let since: ClockReading
        /// The last ID that was drawn before it was found.
        let lastID: UInt64
        /// The standbys that may still complete a takeover.
        var rivals: Set<AcceptorID>
    }

    // MARK: A commit that finds another head (V14)

    /// Repeats the commit or starts a repair, unless the head shows a successor or a recovery.
    mutating func remainsVoter(despite bytes: [UInt8]?, _ context: Context, _ outbox: inout Outbox)
        -> Bool
    {
        guard self.hasTakenOver, let owned = self.ownership, owned.head.state != .uploading,
            let pending = self.headCall, let next = pending.result?.head,
            !self.lacksKnownChange(next)
        else { return false }
        self.repeatHeadCall(outbox)
        guard let bytes else {
            self.record(.empty, &outbox)
            // mutant v14VoterOutlastsEmptyStore: false
            return true
        }
        guard case .present(let found) = Stored<StoreHead>(bytes), found.nonce != 0,
            found.state != .diverged,
            found.cluster == next.cluster
                ? next.watermark.includes(found.watermark)
                : found.cluster == context.configuration.origin?.cluster
        else { return false }
        let isLater =
            found.cluster == next.cluster && found.nonce != next.nonce
            && (found.version > owned.version || found.commitNumber > next.commitNumber)
        // mutant v14VoterOutlastsSwap: !isLater
        guard !isLater || found.state == .loading && owned.stage == .serving else { return false }
        guard let conflict = pending.conflict, conflict.bytes == bytes else {
            let rivals = isLater ? self.successors : []
            self.headCall?.conflict = Conflict(
                bytes: bytes, since: outbox.now.clocks, lastID: outbox.lastID, rivals: rivals)
            // An old primary also shows an older head, so another server is tried first.
            self.isConnectionSuspect = !isLater
            return true
        }
        // mutant v14RivalsHaveGivenUp: true
        guard conflict.rivals.isEmpty,
            owned.stage == .serving
        else {
            // Without the promises, only a new takeover can renew the leases.
            let age = outbox.now.clocks.voterElapsed(since: conflict.since)
            return age < (self.missingStandby == nil ? self.lease.leaseDuration * 3 : .zero)
        }
        if [owned.head, next].contains(where: { $0.watermark == found.watermark }),
            [owned.head, next, found].allSatisfy({ !$0.state.isMarked && $0.checksum != nil }),
            isLater || found.nonce == next.nonce, case .commit(var commit) = pending.call
        {
            // No change is missing, so the same commit can follow this head.
            var head = next
            head.commitNumber = max(found.commitNumber, next.commitNumber) + 1
            (commit.expected, commit.head) = (bytes, head.bytes)
            self.headCall?.call = .commit(commit)
            self.headCall?.result?.head = head
            return true
        }
        // mutant v13LossIsRepaired: return false
        self.startRepair(over: found, owned, latest: owned.loss?.head ?? next, outbox)
        return true
    }

    // MARK: The repair (V13)

    private mutating func startRepair(
        over found: StoreHead, _ owned: Ownership, latest: StoreHead, _ outbox: Outbox
    ) {
        var latest = latest
        latest.standbys = self.successors.sorted()
        latest.commitNumber = max(latest.commitNumber, owned.head.commitNumber + 1)
        var loss = Loss(
            head: latest, start: owned.loss?.start ?? self.headCall?.created ?? outbox.now.clocks,
            problem: .restored, lastID: outbox.lastID, unconfirmed: self.successors)
        loss.earliestNanoseconds =
            found.voter == self.localVoter
            ? owned.loss?.earliestNanoseconds ?? loss.earliestNanoseconds
            : outbox.deadline(after: found.leaseBound)
        self.ownership?.head = found
        self.startRepair(of: loss)
    }

    mutating func startRepair(of loss: Loss) {
        self.ownership?.loss = loss
        self.raiseWatermark(to: loss.head.watermark)
        // The acceptor has all of these changes.
        (self.queue, self.headCall) = (StoreCommitQueue(), nil)
        self.isStalled = true
        self.lastCallNanoseconds = .min / 2
    }

    /// Records that a standby has read the marked head, and has served under no later version.
    mutating func recordConfirmation(_ id: UInt64, of standby: AcceptorID) {
        if id == self.inquiry?.id { self.inquiry?.confirmed.insert(standby) }
        guard let loss = self.ownership?.loss, id > loss.lastID else { return }
        self.ownership?.loss?.unconfirmed.remove(standby)
        if loss.unconfirmed == [standby] { self.lastCallNanoseconds = .min / 2 }
    }

    /// Creates the commit that marks the head, or the one that starts the upload.
    mutating func commit(
        after owned: Ownership, _ loss: Loss, _ context: Context, _ outbox: inout Outbox
    ) {
        // A restarted agent resumes only if its disk has the watermark of the head.
        guard context.acceptor.durableWrite >= self.watermarkWrite else {
            self.lastCallNanoseconds -= self.lease.heartbeatInterval.wholeNanoseconds * 9 / 20
            return
        }
        var (next, found) = (owned, owned.head)
        var commit = StoreCommit(expected: found.bytes, head: [])
        next.head = loss.head
        next.head.storedChange = loss.head.lastChange
        next.head.commitNumber = max(found.commitNumber, loss.head.commitNumber) + 1
        // mutant v13StandbysConfirm: true
        let isConfirmed = loss.unconfirmed.isEmpty && !self.lacksKnownChange(loss.head)
        // A recovery that this host is storing needs the head to stay marked.
        if isConfirmed, found.watermark == loss.head.watermark,
            outbox.hasExpired(loss.earliestNanoseconds),
            context.newestVersion == context.configuration.version
        {
            (next.head.state, next.head.checksum) = (.incomplete, nil)
            commit.deletesAllRows = true
            self.queue = StoreCommitQueue()
            // mutant v13AllRowsAreUploaded: ()
            self.queue.upload(context.acceptor)
            self.ownership?.loss = nil
            self.isStalled = false
            self.record(nil, &outbox)
            outbox.logEvent(
                .warning, host: self.localVoter.host,
                loss.problem.text(of: context.configuration.engine)
                    + "; this host has everything, and writes its data there again")
        } else {
            // The mark still describes the old rows, from which a recovery may start.
            if found.cluster != loss.head.cluster || found.state == .loading {
                found.checksum = nil
            }
            (next.head.state, next.head.checksum) = (.restored, found.checksum)
            if found.checksum != nil {
                (next.head.version, next.head.ceiling) = (found.version, found.ceiling)
            }
        }
        commit.head = next.head.bytes
        self.headCall = PendingCall(call: .commit(commit), result: next, created: outbox.now.clocks)
    }

    /// Returns whether the local disk has every acknowledged change up to a head, and no host knows a later one.
    func hasRows(of head: StoreHead, _ context: Context) -> Bool {
        // mutant v13RepairIsResumed: false
        context.hasLatestRows && !self.promiser.isRolledBack
            && self.watermark == head.watermark && self.hasStoredLatestTakeover
            && self.storedWatermark?.commitNumber ?? 0 >= head.storedChange
    }

    // MARK: Checking the rows (V15)

    /// The monotonic time at which the voter reads the next page, or `nil` if that must wait.
    var nextCheckNanoseconds: Int64? {
        // mutant v15VoterChecksRows: false
        guard self.headCall == nil,
            self.ownership?.stage == .serving, self.ownership?.head.state == .serving,
            self.ownership?.loss == nil, self.commitTime <= self.lease.leaseDuration / 8
        else { return nil }
        return self.queue.checksum.dueNanoseconds
    }

    mutating func checkRows(_ page: StoreResponse?, latency: Duration, _ outbox: Outbox) {
        self.headCall = nil
        let (lease, now) = (self.lease, outbox.now.clocks)
        guard let page, let head = self.ownership?.head, page.head == head.bytes else {
            return self.queue.checksum.postponePage(lease, outbox)
        }
        // A restore that is still in progress would overwrite the repair.
        guard self.queue.checksum.add(page.rows, latency: latency, lease, outbox),
            let (_, since, first) = self.queue.checksum.mismatch,
            now.voterElapsed(since: since) >= lease.leaseDuration
                || now.voterElapsed(since: first) >= lease.leaseDuration * 3
        else { return }
        self.startRepair(of: Loss(head: head, start: now))
    }
}
