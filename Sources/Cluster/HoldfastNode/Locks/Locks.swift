import HoldfastCore
import HoldfastGuardCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// Manages the local processes that are acquiring, holding or releasing a lock (C4).
struct Locks: Sendable {
    static let retryDelay = LockAttempt.retryDelay

    var attempts = LockAttempts()
    /// The attachments that the guard has listed so far, while its list is incomplete.
    var listedAttachments: [LiveProcessAttachment] = []
    /// Whether the guard has finished listing its attachments.
    var knowsAttachments = false
    /// The holdings that must end with their first process and that the guard has not listed yet.
    var endingWithProcess: [Nonce: Key] = [:]
    /// The queue entries that belong to no local attempt and are being revoked (C2).
    var revoking: [Nonce: (key: Key, session: SessionID)] = [:]
    let settings: NodeSettings

    init(settings: NodeSettings) { self.settings = settings }

    /// Sends the final update of a lock attempt to its client.
    mutating func notifyFinal(_ nonce: Nonce, _ update: LockUpdate, _ outbox: inout Outbox) {
        self.notify(self.attempts[nonce]?.client, update, &outbox)
        self.attempts[nonce]?.client = nil
    }

    // MARK: Client requests

    mutating func receive(_ event: LockEvent, _ view: View, _ outbox: inout Outbox) -> [Output] {
        switch event {
        case .requested(let id, let request):
            return self.handleRequest(request, for: id, view, &outbox)
        case .abandoned(let id):
            guard let nonce = self.attempts.nonce(ofClient: id) else { return [] }
            self.attempts[nonce]?.client = nil
            return self.abandon(nonce, view, &outbox)
        case .confirmed(let id):
            guard let nonce = self.attempts.nonce(ofClient: id) else { return [] }
            self.attempts[nonce]?.isConfirmed = true
            return []
        case .releaseRequested(let id):
            return self.attempts.nonce(ofClient: id).map { self.abandon($0, view, &outbox) } ?? []
        case .releaseRequestedByID(let id, let key, let nonce):
            guard let attempt = self.attempts[nonce], attempt.request.key == key,
                attempt.request.hold.isSingleProcess, attempt.client == nil
            else {
                let refusal: LockRefusal = self.knowsAttachments ? .notHeld : .guardUnavailable
                self.notify(id, .refused(refusal), &outbox)
                return []
            }
            self.attempts[nonce]?.client = id
            return self.withdraw(nonce, view, &outbox)
        case .workAbandoned(let key, let nonce):
            guard let request = self.attempts[nonce]?.request, request.key == key,
                request.hold == .processOnly, self.holds(nonce)
            else { return [] }
            outbox.add(.sendToGuard(.attachment(.abandonWork(nonce))))
            return []
        case .endsWithProcess(let key, let nonce):
            return self.endWithProcess(key, nonce, view, &outbox)
        case .breakRequested(let key, let token):
            self.killHolders(key, afterWarning: true, &outbox) { held, _ in held == token }
            return []
        }
    }

    private mutating func abandon(_ nonce: Nonce, _ view: View, _ outbox: inout Outbox) -> [Output]
    {
        guard self.attempts[nonce]?.outlivesClient == false else { return [] }
        return self.withdraw(nonce, view, &outbox)
    }

    private mutating func handleRequest(
        _ request: LockRequest, for id: LockID, _ view: View, _ outbox: inout Outbox
    ) -> [Output] {
        guard view.local.configuration != nil else {
            self.notify(id, .refused(.noQuorum), &outbox)
            return []
        }
        if let nonce = request.resumes {
            self.resume(nonce, request, for: id, &outbox)
            return []
        }
        guard self.attempts.count < Limits.runCount else {
            self.notify(id, .refused(.tooMany), &outbox)
            return []
        }
        var nonce = request.fallbackNonce ?? outbox.randomness.nextIdentifier()
        if let clientNonce = request.nonce, self.attempts[clientNonce] == nil,
            self.revoking[clientNonce] == nil
        {
            nonce = clientNonce
        }
        self.attempts[nonce] = LockAttempt(
            request: request, owner: request.owner, client: id,
            deadlineNanoseconds: self.newDeadline(outbox))
        return self.attach(nonce, view, &outbox)
    }

    private mutating func remove(_ nonce: Nonce, _ outbox: inout Outbox) {
        guard let attempt = self.attempts[nonce] else { return }
        self.attempts[nonce] = nil
        outbox.timers.cancel(.lockAttempt(nonce))
        self.notify(attempt.client, .released, &outbox)
        // The holder's own attempt may have ended with an earlier agent.
        if attempt.isAdopted || attempt.enclosingToken != nil {
            outbox.setTimer(.reconcile(attempt.request.key), within: .zero)
        }
    }

    /// Reconnects the holder of a single-process lock to this agent after an agent restart.
    private mutating func resume(
        _ nonce: Nonce, _ request: LockRequest, for id: LockID, _ outbox: inout Outbox
    ) {
        guard let attempt = self.attempts[nonce], let token = self.token(of: nonce, for: request)
        else {
            let refusal: LockRefusal = self.knowsAttachments ? .notHeld : .guardUnavailable
            return self.notify(id, .refused(refusal), &outbox)
        }
        self.attempts[nonce]?.client = id
        self.notify(id, .held(nonce, token, attempt.containment), &outbox)
    }

    /// Resumes an earlier agent's grant for the same request, and returns whether one exists (P9).
    private mutating func resumeEarlierGrant(_ nonce: Nonce, _ outbox: inout Outbox) -> Bool {
        guard let attempt = self.attempts[nonce], let client = attempt.client,
            let earlier = attempt.request.earlierNonces.first(where: {
                self.token(of: $0, for: attempt.request) != nil
            })
        else { return false }
        self.attempts[nonce]?.client = nil
        self.remove(nonce, &outbox)
        self.resume(earlier, attempt.request, for: client, &outbox)
        return true
    }

    // MARK: Acquiring

    private mutating func attach(
        _ nonce: Nonce, _ view: View, _ outbox: inout Outbox
    ) -> [Output] {
        guard var attempt = self.attempts[nonce], attempt.attachment == .absent else { return [] }
        if self.knowsAttachments, self.resumeEarlierGrant(nonce, &outbox) { return [] }
        let quota = self.attempts.usage.check(
            attempt.request.owner, against: self.settings.lockQuota)
        if case .exceeded(let refusal) = quota { return self.refuse(nonce, refusal, view, &outbox) }
        guard let session = view.session, let hello = view.guardHello, self.knowsAttachments,
            quota == .withinQuota
        else {
            guard !outbox.hasExpired(attempt.deadlineNanoseconds) else {
                let refusal: LockRefusal = view.guardHello == nil ? .guardUnavailable : .noQuorum
                return self.refuse(nonce, refusal, view, &outbox)
            }
            outbox.setTimer(.lockAttempt(nonce), after: Self.retryDelay)
            return []
        }
        if self.isBlockedByDrain(attempt, view) {
            return self.refuse(nonce, .drained, view, &outbox)
        }
        attempt.session = session
        attempt.guardIncarnation = hello.incarnation
        attempt.attachment = .attaching
        self.attempts[nonce] = attempt
        // A stopped guard does not respond, although its connection stays open.
        outbox.timers.set(.lockAttempt(nonce), dueNanoseconds: attempt.deadlineNanoseconds)
        let request = attempt.request
        outbox.add(.sendToGuard(.attachment(.attach(request.attachSpec(as: nonce)))))
        // An attempt that cannot be inside a holder needs a queue entry whatever the guard
        // responds. The grant waits for both the attachment and the queue entry.
        let mayBeNested =
            !request.hold.isSingleProcess && self.attempts.nonces(for: request.key).count > 1
        guard !mayBeNested, !request.requiresCgroup else { return [] }
        return self.acquire(nonce, view, &outbox)
    }

    /// Proposes to add a lock attempt to the lock's queue, unless it can share a holding.
    mutating func acquire(_ nonce: Nonce, _ view: View, _ outbox: inout Outbox) -> [Output] {
        guard let attempt = self.attempts[nonce], let session = view.session, !attempt.isProposed,
            attempt.intent == .acquire
        else { return [] }
        self.attempts[nonce]?.session = session
        if let outputs = self.enterEnclosingHolding(nonce, view, &outbox) { return outputs }
        self.attempts[nonce]?.queueState = .proposed(isRecorded: false)
        let request = attempt.request
        let entry = LockQueueEntry(
            session: session, nonce: nonce, processID: request.processID, since: outbox.now.wall,
            owner: request.owner)
        return [
            .propose(
                .acquire(entry, permits: request.permits, waits: request.waits), request.key,
                nonce, .acquire)
        ]
    }

    /// Grants the lock to a nested attempt under the token of its holder (C29).
    ///
    /// - Returns: `nil` if the attempt is not nested, or if its holder no longer has the lock.
    private mutating func enterEnclosingHolding(
        _ nonce: Nonce, _ view: View, _ outbox: inout Outbox
    ) -> [Output]? {
        guard let attempt = self.attempts[nonce], let token = attempt.enclosingToken,
            attempt.queueState == .none, let session = attempt.session
        else { return nil }
        let request = attempt.request
        let holders = self.attempts(under: token, of: request.key).filter {
            self.holds($0.nonce) && $0.attempt.session == session
        }
        guard !holders.isEmpty else { return nil }
        // The holder's record is unknown only until it was read after an agent restart.
        guard view.mayLaunch, let lock = view.lock(request.key) else {
            outbox.setTimer(.lockAttempt(nonce), after: Self.retryDelay)
            return []
        }
        guard lock.permits == request.permits else {
            return self.refuse(nonce, .permitMismatch(lock), view, &outbox)
        }
        let same = holders.first {
            $0.attempt.request.processID == request.processID
                && $0.attempt.request.hold == request.hold && $0.attempt.outlivesClient
                && $0.attempt.survivor == nil
        }
        if let same {
            // The process has repeated its request, so it needs no second attachment.
            self.notifyFinal(nonce, .inside(same.nonce, token, same.attempt.containment), &outbox)
            return self.withdraw(nonce, view, &outbox)
        }
        self.attempts[nonce]?.attachment = .granting(token)
        outbox.add(.sendToGuard(.attachment(.grant(nonce, epoch: session.epoch, token))))
        return []
    }

    private mutating func didAcquire(
        _ key: Key, _ nonce: Nonce, _ outcome: RegisterChangeOutcome, _ view: View,
        _ outbox: inout Outbox
    ) -> [Output] {
        guard var attempt = self.attempts[nonce], attempt.isProposed else { return [] }
        let result = attempt.handleEnqueueOutcome(
            outcome, isRecorded: view.isRecorded(nonce, attempt),
            hasQuorum: view.local.quorum.isAvailable,
            isLate: outbox.hasExpired(attempt.deadlineNanoseconds))
        self.attempts[nonce] = attempt
        var refusal: LockRefusal?
        switch result {
        case .enqueued: break
        case .retry(let delay): outbox.setTimer(.lockAttempt(nonce), after: delay)
        case .refused(let reason): refusal = reason
        }
        if attempt.intent != .acquire { return self.release(nonce, view, &outbox) }
        if let refusal { return self.refuse(nonce, refusal, view, &outbox) }
        return [.reconcile(key)]
    }

    // MARK: Releasing

    mutating func refuse(
        _ nonce: Nonce, _ refusal: LockRefusal, _ view: View, _ outbox: inout Outbox
    ) -> [Output] {
        self.notifyFinal(nonce, .refused(refusal), &outbox)
        return self.withdraw(nonce, view, &outbox)
    }

    /// Ends an attempt that no longer wants the lock, or whose process may continue without it.
    mutating func withdraw(
        _ nonce: Nonce, _ view: View, _ outbox: inout Outbox
    ) -> [Output] {
        guard var attempt = self.attempts[nonce] else { return [] }
        if attempt.intent == .acquire { attempt.intent = .release }
        outbox.timers.cancel(.lockAttempt(nonce))
        switch attempt.attachment {
        case .absent: attempt.attachment = .detached(isProven: true)
        case .attaching, .waiting, .granting, .held:
            // Without a guard, this step waits until the next guard has listed its attachments.
            guard view.guardHello != nil else { break }
            attempt.attachment = .detaching
            outbox.add(.sendToGuard(.attachment(.detach(nonce, kills: false))))
        case .detaching, .detached: break
        }
        self.attempts[nonce] = attempt
        return self.release(nonce, view, &outbox)
    }

    /// Proposes to remove an attempt's queue entry once the guard has detached its process, which
    /// revokes the token and the nonce (C8).
    mutating func release(
        _ nonce: Nonce, _ view: View, _ outbox: inout Outbox
    ) -> [Output] {
        guard let attempt = self.attempts[nonce],
            // mutant c8HolderExitsBeforeRelease: true
            attempt.isDetached, !attempt.isProposed,
            attempt.queueState != .releasing
        else { return [] }
        // Other hosts release the locks of a closed session (C1).
        let now = outbox.now
        let isOver = attempt.session.map { view.local.isOver($0, at: now.clocks) } ?? true
        guard isOver || attempt.attachment != .detached(isProven: false) else {
            outbox.setTimer(.lockAttempt(nonce), after: Self.retryDelay)
            return []
        }
        let key = attempt.request.key
        let sharers = self.attempts(under: attempt.grantedToken, of: key).filter {
            $0.nonce != nonce
        }
        let running = sharers.first { $0.attempt.attachment != .detached(isProven: true) }
        // mutant c29NestedHolderKeepsLock: false
        if let running, attempt.queueState == .recorded, !isOver {
            self.attempts[nonce]?.survivor = running.attempt.request.processID
            return [.reconcile(key)]
        }
        for sharer in sharers where sharer.attempt.isDetached {
            outbox.setTimer(.lockAttempt(sharer.nonce), after: .zero)
        }
        guard attempt.queueState == .recorded, !isOver, let session = attempt.session else {
            self.remove(nonce, &outbox)
            return []
        }
        self.attempts[nonce]?.queueState = .releasing
        return [
            .propose(
                .release(nonce, of: session, at: now.wall), attempt.request.key, nonce, .release)
        ]
    }

    private mutating func didRelease(
        _ nonce: Nonce, _ outcome: RegisterChangeOutcome, _ outbox: inout Outbox
    ) {
        let isDone =
            switch outcome {
            case .chosen, .refused(.key(.already), _), .refused(.identity, nil): true
            case .refused, .unknown, .notProposed: false
            }
        if let entry = self.revoking.removeValue(forKey: nonce) {
            if !isDone { outbox.setTimer(.reconcile(entry.key), after: Self.retryDelay) }
            return
        }
        guard self.attempts[nonce]?.queueState == .releasing else { return }
        self.attempts[nonce]?.queueState = .recorded
        if isDone { return self.remove(nonce, &outbox) }
        outbox.setTimer(.lockAttempt(nonce), after: Self.retryDelay)
    }

    /// Handles the outcome of a proposed change to a lock's record.
    mutating func handleOutcome(
        _ key: Key, _ nonce: Nonce, _ kind: LockProposalKind, _ outcome: RegisterChangeOutcome,
        _ view: View,
        _ outbox: inout Outbox
    ) -> [Output] {
        switch kind {
        case .acquire: return self.didAcquire(key, nonce, outcome, view, &outbox)
        case .release: self.didRelease(nonce, outcome, &outbox)
        case .recordSurvivor:
            self.attempts[nonce]?.isRecordingSurvivor = false
            if case .chosen = outcome { return [.reconcile(key)] }
            outbox.setTimer(.reconcile(key), after: Self.retryDelay)
        case .advance:
            if case .chosen = outcome { break }
            outbox.setTimer(.reconcile(key), after: Self.retryDelay)
        }
        return []
    }

    /// Retries or times out a lock attempt when its timer fires.
    mutating func handleTimer(_ nonce: Nonce, _ view: View, _ outbox: inout Outbox) -> [Output] {
        guard let attempt = self.attempts[nonce] else { return [] }
        if view.guardHello == nil, attempt.awaitsGuard {
            return self.waitForGuard(nonce, view, &outbox)
        }
        switch attempt.attachment {
        case .absent: return self.attach(nonce, view, &outbox)
        case .detached: return self.release(nonce, view, &outbox)
        case .attaching:
            guard !outbox.hasExpired(attempt.deadlineNanoseconds) else {
                return self.refuse(nonce, .guardUnavailable, view, &outbox)
            }
            outbox.timers.set(.lockAttempt(nonce), dueNanoseconds: attempt.deadlineNanoseconds)
            return [.reconcile(attempt.request.key)]
        case .waiting where !attempt.isProposed && !view.isRecorded(nonce, attempt):
            // An attempt that was queued before waits indefinitely for the next session.
            if view.session == nil, attempt.reportedPosition == nil {
                guard !outbox.hasExpired(attempt.deadlineNanoseconds) else {
                    return self.refuse(nonce, .noQuorum, view, &outbox)
                }
                outbox.setTimer(.lockAttempt(nonce), after: Self.retryDelay)
                return []
            }
            return self.acquire(nonce, view, &outbox)
        case .waiting, .granting, .held, .detaching: return [.reconcile(attempt.request.key)]
        }
    }

    // MARK: Reconciling with the record

    /// Compares a lock's record with the local attempts, and acts on the differences.
    mutating func reconcile(
        _ key: Key, _ cached: Learner.Chosen<KeyRecord>, _ view: View, _ outbox: inout Outbox
    ) -> [Output] {
        guard let session = view.session, self.knowsAttachments else { return [] }
        let (record, lock) = (cached.record, cached.record.lock)
        var outputs = self.rejectWaitersIfDrained(key, view, &outbox)
        // One pass finds them all, because a semaphore can have hundreds of holders.
        var noncesByToken: [Token: [Nonce]] = [:]
        for nonce in self.attempts.nonces(for: key) {
            guard let token = self.attempts[nonce]?.grantedToken else { continue }
            noncesByToken[token, default: []].append(nonce)
        }
        for holder in lock?.holders ?? [] where holder.queueEntry.session == session {
            let sharers = noncesByToken[holder.token] ?? []
            for nonce in sharers where self.attempts[nonce]?.owner == nil {
                self.attempts[nonce]?.owner = holder.queueEntry.owner
            }
            // A nested holder from an earlier agent keeps the entry of a holder that has ended.
            // mutant c29AdoptedHolderKeepsLock: false
            if self.attempts[holder.queueEntry.nonce] == nil, !sharers.isEmpty { continue }
            guard self.verifyOwnership(holder.queueEntry, of: key, &outbox) else { continue }
            outputs += self.reconcile(key, holder, view, &outbox)
        }
        // C29: in a record from before a local grant, the entry that a nested holder keeps is still
        // a waiter. It must not be revoked.
        let predatesGrant = noncesByToken.keys.contains { $0 > record.token }
        for (ahead, entry) in (lock?.waiters ?? []).enumerated() where entry.session == session {
            if predatesGrant, self.attempts[entry.nonce] == nil { continue }
            guard self.verifyOwnership(entry, of: key, &outbox) else { continue }
            self.attempts[entry.nonce]?.markRecorded()
            outputs += self.reportPosition(entry.nonce, ahead, lock, view, &outbox)
        }
        self.killHolders(key, &outbox) { token, nonce in
            // A nested holder shares the entry of another attempt, and an adopted one may be nested (C29).
            let isOwnEntry = self.attempts[nonce].map { !$0.isAdopted && $0.enclosingToken == nil }
            return cached.excludes(token, of: session, nonce: isOwnEntry == true ? nonce : nil)
        }
        for nonce in self.attempts.nonces(for: key) {
            guard let attempt = self.attempts[nonce], attempt.isWaiting,
                attempt.queueState == .recorded,
                !view.isRecorded(nonce, attempt)
            else { continue }
            // Another host treated the local session as closed, or the entry was never written.
            outbox.setTimer(.lockAttempt(nonce), within: Self.retryDelay)
        }
        return outputs
    }

    /// Returns whether a queue entry belongs to a local attempt, and revokes it if none exists.
    private mutating func verifyOwnership(
        _ entry: LockQueueEntry, of key: Key, _ outbox: inout Outbox
    ) -> Bool {
        guard let attempt = self.attempts[entry.nonce] else {
            self.revoke(key, entry, &outbox)
            return false
        }
        guard attempt.request.key == key else {
            // A client used one nonce for two keys. The guard tracks only one of them at a time.
            outbox.setTimer(.reconcile(key), within: Self.retryDelay)
            return false
        }
        return true
    }

    /// Asks the guard to grant the lock to a waiting attempt that the record lists as a holder.
    private mutating func reconcile(
        _ key: Key, _ holder: LockHolder, _ view: View, _ outbox: inout Outbox
    ) -> [Output] {
        let nonce = holder.queueEntry.nonce
        guard let attempt = self.attempts[nonce] else { return [] }
        self.attempts[nonce]?.markRecorded()
        if attempt.owner == nil { self.attempts[nonce]?.owner = holder.queueEntry.owner }
        guard attempt.isWaiting, attempt.session == holder.queueEntry.session else {
            return self.recordSurvivor(key, holder, attempt)
        }
        guard view.mayLaunch else {
            outbox.setTimer(.lockAttempt(nonce), within: Self.retryDelay)
            return []
        }
        self.attempts[nonce]?.attachment = .granting(holder.token)
        outbox.add(
            .sendToGuard(
                .attachment(.grant(nonce, epoch: holder.queueEntry.session.epoch, holder.token))))
        return []
    }

    /// Reports a waiter's queue position only after a significant change, because reporting every
    /// change would take quadratically many messages.
    private mutating func reportPosition(
        _ nonce: Nonce, _ ahead: Int, _ lock: LockState?, _ view: View, _ outbox: inout Outbox
    ) -> [Output] {
        guard let attempt = self.attempts[nonce], let lock,
            attempt.shouldReport(ahead: ahead)
        else { return [] }
        if attempt.reportedPosition == nil, let cycle = self.deadlockCycle(completedBy: nonce, view)
        {
            return self.refuse(nonce, .deadlock(cycle), view, &outbox)
        }
        self.attempts[nonce]?.reportedPosition = ahead
        self.notify(attempt.client, .queued(ahead: ahead, lock), &outbox)
        return []
    }

    /// Revokes and then releases a queue entry of the local session that an earlier agent or an
    /// abandoned attempt has left behind (C2).
    private mutating func revoke(_ key: Key, _ entry: LockQueueEntry, _ outbox: inout Outbox) {
        // mutant c2UnknownHoldingIsFreed: false
        guard self.revoking[entry.nonce] == nil else { return }
        self.revoking[entry.nonce] = (key, entry.session)
        outbox.add(.sendToGuard(.attachment(.detach(entry.nonce, kills: true))))
    }

    // MARK: Surviving processes

    /// Makes a holding end with its first process, so that survivors continue without the lock.
    private mutating func endWithProcess(
        _ key: Key, _ nonce: Nonce, _ view: View, _ outbox: inout Outbox
    ) -> [Output] {
        guard self.attempts[nonce] != nil || self.knowsAttachments else {
            // The holding is from an earlier agent, and the guard has not listed it yet.
            guard self.endingWithProcess.count < Limits.runCount else { return [] }
            self.endingWithProcess[nonce] = key
            return []
        }
        guard self.attempts[nonce]?.request.key == key else { return [] }
        self.attempts[nonce]?.endsWithProcess = true
        return self.attempts[nonce]?.survivor.map { self.handleSurvivor(nonce, $0, view, &outbox) }
            ?? []
    }

    /// Records the surviving process of a holder whose first process has exited.
    mutating func handleSurvivor(
        _ nonce: Nonce, _ survivor: Int32, _ view: View, _ outbox: inout Outbox
    ) -> [Output] {
        guard let attempt = self.attempts[nonce], self.holds(nonce) else { return [] }
        self.attempts[nonce]?.survivor = survivor
        guard !attempt.endsWithProcess else { return self.withdraw(nonce, view, &outbox) }
        if attempt.survivor != survivor {
            self.notify(attempt.client, .heldBySurvivor(nonce, processID: survivor), &outbox)
        }
        return [.reconcile(attempt.request.key)]
    }

    /// Proposes to store the surviving process in the lock's record, so users can find the holder.
    private mutating func recordSurvivor(
        _ key: Key, _ holder: LockHolder, _ attempt: LockAttempt
    ) -> [Output] {
        guard let survivor = attempt.survivor, survivor != holder.queueEntry.processID,
            attempt.grantedToken != nil, attempt.queueState != .releasing,
            !attempt.isRecordingSurvivor
        else { return [] }
        let nonce = holder.queueEntry.nonce
        self.attempts[nonce]?.isRecordingSurvivor = true
        return [.propose(.updateProcessID(nonce, processID: survivor), key, nonce, .recordSurvivor)]
    }
}
