package import HoldfastCore

/// The holders and waiters of a lock, in order of arrival (C4).
///
/// A key is either a lock or a job, never both.
package struct LockState: Hashable, Sendable {
    /// The queue length at which unprivileged lock requests are rejected.
    ///
    /// The remaining positions are reserved (C13).
    package static let unprivilegedWaiterCount = Limits.lockWaiterCount - 16

    /// The maximum number of concurrent holders, as set by the request that found the lock unused.
    package var permits: UInt32
    /// The current holders, sorted by fencing token.
    package var holders: [LockHolder]
    /// The waiters in FIFO order.
    ///
    /// The first waiter gets the next free permit.
    package var waiters: [LockQueueEntry]

    package init(permits: UInt32, holders: [LockHolder] = [], waiters: [LockQueueEntry] = []) {
        self.permits = permits
        self.holders = holders
        self.waiters = waiters
    }

    package var isEmpty: Bool { self.holders.isEmpty && self.waiters.isEmpty }

    /// The lowest number, from 1, that no holder has.
    var lowestFreeNumber: UInt16 {
        let taken = Set(self.holders.lazy.map(\.number))
        var number: UInt16 = 1
        while taken.contains(number) { number += 1 }
        return number
    }

    /// Returns whether any holder or waiter has a session that is not closed.
    package func isInUse(_ isClosed: (SessionID) -> Bool) -> Bool {
        self.holders.contains { !isClosed($0.queueEntry.session) }
            || self.waiters.contains { !isClosed($0.session) }
    }

    /// Returns whether any holder or waiter, on any host, uses `nonce`.
    ///
    /// Nonces are unique within a lock.
    func containsNonce(_ nonce: Nonce) -> Bool {
        self.holder(nonce) != nil || self.waiters.contains { $0.nonce == nonce }
    }

    /// Returns whether `session` holds the lock or waits for it under `nonce`.
    package func contains(_ nonce: Nonce, of session: SessionID) -> Bool {
        func matches(_ entry: LockQueueEntry) -> Bool {
            entry.nonce == nonce && entry.session == session
        }
        return self.holders.contains { matches($0.queueEntry) }
            || self.waiters.contains(where: matches)
    }

    package func holder(_ nonce: Nonce) -> LockHolder? {
        self.holders.first { $0.queueEntry.nonce == nonce }
    }

    /// Returns whether `advance` would change the lock.
    ///
    /// That is the case if a holder or waiter has a closed session, or a waiter could get a free
    /// permit.
    package func needsAdvance(_ isClosed: (SessionID) -> Bool) -> Bool {
        if self.holders.contains(where: { isClosed($0.queueEntry.session) }) { return true }
        if self.waiters.contains(where: { isClosed($0.session) }) { return true }
        return !self.waiters.isEmpty && self.holders.count < Int(self.permits)
    }
}

/// The request of a process that holds a lock or waits for it.
package struct LockQueueEntry: Hashable, Sendable {
    /// The session of the host on which the process runs.
    package var session: SessionID
    /// The nonce that identifies this attempt to acquire the lock.
    package var nonce: Nonce
    package var processID: Int32
    /// The time at which the lock was requested, by the wall clock of the requesting host.
    package var since: WallTime
    package var owner: LockOwner

    package init(
        session: SessionID, nonce: Nonce, processID: Int32, since: WallTime,
        owner: LockOwner = .root
    ) {
        self.owner = owner
        self.session = session
        self.nonce = nonce
        self.processID = processID
        self.since = since
    }
}

/// A process that holds a lock, with its fencing token.
package struct LockHolder: Hashable, Sendable {
    package var queueEntry: LockQueueEntry
    /// The holder's fencing token, which is the counter of the ballot that granted the lock (P12).
    package var token: Token
    /// The time at which the lock was granted, by the wall clock of the host that requested the
    /// granting change.
    package var since: WallTime
    /// The number of the holder's permit, from 1 to the lock's `permits`.
    ///
    /// No other holder of the lock has the same number (C4).
    package var number: UInt16

    package init(queueEntry: LockQueueEntry, token: Token, since: WallTime, number: UInt16 = 1) {
        self.number = number
        self.queueEntry = queueEntry
        self.token = token
        self.since = since
    }
}
