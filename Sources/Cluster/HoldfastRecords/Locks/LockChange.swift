package import HoldfastCore

/// A change function for the holders and waiters of a lock (C4).
package enum LockChange: Hashable, Sendable {
    /// Acquires a free permit or joins the queue.
    ///
    /// If `waits` is `false`, a request that would have to wait is rejected.
    case acquire(LockQueueEntry, permits: UInt32, waits: Bool)
    /// Releases the permit or the queue position that the session has under this nonce.
    ///
    /// A permit is released only after all of its processes have ended and the guard has revoked it
    /// (C8).
    case release(Nonce, of: SessionID, at: WallTime)
    /// Removes the holders and waiters of closed sessions, and grants one free permit to the first
    /// waiter (C1, C4).
    case advance(at: WallTime)
    /// Replaces the PID of a holder whose first process has exited with the PID of a surviving
    /// process in its tree.
    case updateProcessID(Nonce, processID: Int32)

    /// Applies the change to the record that a ballot found.
    ///
    /// - Parameters:
    ///   - record: The current record of the key.
    ///   - counter: The counter of the ballot that would write the result.
    ///   - isClosed: Returns whether the close of a session is known to be chosen (C1).
    /// - Returns: The record to propose, or the reason why the register stays unchanged.
    func apply(
        to record: KeyRecord, counter: UInt64, isClosed: (SessionID) -> Bool
    ) -> KeyRecordChange.Result {
        guard record.job == nil, record.holder == nil, record.mark?.isPending != true else {
            return self.isAcquiring ? .keep(.declared) : .keep(.already)
        }
        var lock = record.lock ?? LockState(permits: 1)
        let now: WallTime
        switch self {
        case .acquire(let entry, let permits, let waits):
            now = entry.since
            if lock.contains(entry.nonce, of: entry.session) { return .keep(.already) }
            // A permit for a closed session would never be used.
            if isClosed(entry.session) { return .keep(.notWanted) }
            // S1: a request that is repeated under the host's next session replaces its old entry,
            // because the old session is closed.
            lock.remove { entry.isRetry(of: $0) }
            lock.dropClosed(isClosed)
            // C1: clients choose the nonces, so this one may belong to another client, which must
            // keep its entry.
            guard !lock.containsNonce(entry.nonce) else { return .keep(.held) }
            if lock.isEmpty { lock.permits = permits }
            guard lock.permits == permits else { return .keep(.otherPermits) }
            let ahead = lock.holders.count + lock.waiters.count
            guard waits || ahead < Int(permits) else { return .keep(.held) }
            guard lock.waiters.count < Limits.lockWaiterCount else { return .keep(.queueFull) }
            let isReserved = lock.waiters.count >= LockState.unprivilegedWaiterCount
            // mutant c13QueueReserve: true
            guard entry.owner.isPrivileged || !isReserved else { return .keep(.queueFull) }
            lock.waiters.append(entry)
        case .release(let nonce, let session, let time):
            now = time
            guard lock.contains(nonce, of: session) else { return .keep(.already) }
            lock.remove { $0.nonce == nonce && $0.session == session }
            lock.dropClosed(isClosed)
        case .advance(let time):
            now = time
            guard lock.needsAdvance(isClosed) else { return .keep(.already) }
            lock.dropClosed(isClosed)
        case .updateProcessID(let nonce, let processID):
            guard let index = lock.holders.firstIndex(where: { $0.queueEntry.nonce == nonce }),
                lock.holders[index].queueEntry.processID != processID
            else { return .keep(.already) }
            lock.holders[index].queueEntry.processID = processID
            var next = record
            next.lock = lock
            return .write(next)
        }
        return Self.grantNextPermit(lock, record, counter, now)
    }

    private var isAcquiring: Bool {
        switch self {
        case .acquire: true
        case .release, .advance, .updateProcessID: false
        }
    }

    /// Grants one free permit to the first waiter, in the same ballot.
    ///
    /// A ballot grants at most one permit, because its counter becomes the fencing token of one
    /// holding (P12). Later ballots grant any other free permits.
    private static func grantNextPermit(
        _ lock: LockState, _ record: KeyRecord, _ counter: UInt64, _ now: WallTime
    ) -> KeyRecordChange.Result {
        var (lock, next) = (lock, record)
        // mutant c4NoMoreThanPermits: lock.holders.count < 2 * Int(lock.permits)
        if lock.holders.count < Int(lock.permits), !lock.waiters.isEmpty {
            // mutant p12TokenRises: true
            guard counter > record.token else { return .needsCounter(above: record.token) }
            // mutant c4FirstComeFirstServed: lock.waiters.removeLast()
            let entry = lock.waiters.removeFirst()
            next.token = counter
            // mutant c4NumberIsFree: UInt16(lock.holders.count + 1)
            let number = lock.lowestFreeNumber
            lock.holders.append(
                LockHolder(queueEntry: entry, token: counter, since: now, number: number))
        }
        next.lock = lock.isEmpty ? nil : lock
        return .write(next)
    }
}

extension LockQueueEntry {
    /// Returns whether this is the same lock request as `other`, repeated under a later session of
    /// its host.
    fileprivate func isRetry(of other: LockQueueEntry) -> Bool {
        self.nonce == other.nonce && self.session.host == other.session.host
            && self.session.epoch > other.session.epoch
    }
}

extension LockState {
    fileprivate mutating func remove(where isGone: (LockQueueEntry) -> Bool) {
        self.holders.removeAll { isGone($0.queueEntry) }
        self.waiters.removeAll(where: isGone)
    }

    /// Removes the holders and waiters whose session close is chosen (C1, C4).
    fileprivate mutating func dropClosed(_ isClosed: (SessionID) -> Bool) {
        // mutant c1HolderIsClosed: self.holders.removeAll()
        self.holders.removeAll { isClosed($0.queueEntry.session) }
        // mutant c4SkipsClosed: ()
        self.waiters.removeAll { isClosed($0.session) }
    }
}
