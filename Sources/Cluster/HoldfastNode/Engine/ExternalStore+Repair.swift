import HoldfastCore
import HoldfastEngine
import HoldfastPaxos

/// Repairs a store that has lost commits of the serving voter (V13).
///
///     serving ──finds its own older head──▶ restored ──all standbys confirm──▶ diverged ──upload──▶ serving
extension ExternalStore {
    /// A loss of commits that the voter repairs once all standbys have confirmed it.
    struct Loss: Sendable {
        /// The latest head that the store may have had.
        let head: StoreHead
        /// The time since which nothing has been committed.
        let start: ClockReading
        /// The last ID that was drawn before the loss was found.
        let lastID: UInt64
        var unconfirmed: Set<AcceptorID>
    }

    /// Starts a repair if a failed commit has returned an older head of this process.
    ///
    /// - Returns: Whether this process remains the voter.
    mutating func startRepair(over bytes: [UInt8]?, after pending: PendingCall, _ outbox: Outbox)
        -> Bool
    {
        guard let owned = self.ownership, owned.stage == .serving, owned.head.state != .uploading,
            var latest = owned.loss?.head ?? pending.result?.head, !self.lacksKnownChange(latest),
            let found = bytes.flatMap({ try? StoreHead(bytes: $0) }),
            found.nonce == latest.nonce, found.voter == latest.voter,
            found.state != .uploading, found.state != .diverged,
            !found.watermark.includes(latest.watermark)
        else { return false }
        let standbys = Set(latest.standbys + (owned.loss == nil ? owned.head.standbys : []))
        latest.standbys = standbys.sorted()
        self.ownership?.head = found
        self.ownership?.loss = Loss(
            head: latest, start: owned.loss?.start ?? pending.created, lastID: outbox.lastID,
            unconfirmed: standbys)
        // The acceptor has all of these changes.
        self.queue = StoreCommitQueue()
        self.isStalled = true
        self.lastCallNanoseconds = .min / 2
        return true
    }

    /// Records that a standby has read the marked head, and has served under no later version.
    mutating func recordConfirmation(_ id: UInt64, of standby: AcceptorID) {
        guard let loss = self.ownership?.loss, id > loss.lastID else { return }
        self.ownership?.loss?.unconfirmed.remove(standby)
        if loss.unconfirmed == [standby] { self.lastCallNanoseconds = .min / 2 }
    }

    /// Creates the commit that marks the head, or the one that starts the upload.
    mutating func commit(
        after owned: Ownership, _ loss: Loss, _ context: Context, _ outbox: inout Outbox
    ) {
        var next = owned
        var commit = StoreCommit(expected: owned.head.bytes, head: [])
        let number = max(owned.head.commitNumber, loss.head.commitNumber) + 1
        // mutant v13StandbysConfirm: true
        let isConfirmed = loss.unconfirmed.isEmpty && !self.lacksKnownChange(loss.head)
        // A recovery that this host is storing needs the head to stay marked.
        if isConfirmed, owned.head.state == .restored,
            context.newestVersion == context.configuration.version
        {
            next.head = loss.head
            (next.head.state, next.head.lastChange) = (.diverged, number)
            commit.deletesAllRows = true
            // mutant v13AllRowsAreUploaded: ()
            self.queue.upload(context.acceptor)
            self.ownership?.loss = nil
            self.isStalled = false
            self.record(nil, &outbox)
            outbox.logEvent(
                .warning, host: self.localVoter.host,
                StoreHealth.Problem.restored.text(of: context.configuration.engine)
                    + "; this host has all of them, and writes its data there again")
        } else {
            next.head.state = .restored
        }
        next.head.commitNumber = number
        commit.head = next.head.bytes
        self.headCall = PendingCall(call: .commit(commit), result: next, created: outbox.now.clocks)
    }
}
