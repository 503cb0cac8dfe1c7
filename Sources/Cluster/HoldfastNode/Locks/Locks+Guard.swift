import HoldfastCore
import HoldfastGuardCore
import HoldfastRecords

/// Handles the reports of the guard, and changes of the guard, the agent and the session.
extension Locks {
    // MARK: Guard reports

    mutating func receive(
        _ report: ProcessAttachmentReport, _ view: View, _ outbox: inout Outbox
    ) -> [Output] {
        switch report {
        case .live(let attachment):
            if self.knowsAttachments {
                return self.handleSurvivor(
                    attachment.attachment, attachment.processID, view, &outbox)
            }
            self.listedAttachments.append(attachment)
        case .endOfList: return self.reconcileAttachments(view, &outbox)
        case .attached(let nonce, let containment):
            return self.didAttach(nonce, containment, view, &outbox)
        case .inside(let nonce, let token): self.attempts[nonce]?.enclosingToken = token
        case .refused(let nonce, let refusal):
            self.attempts[nonce]?.attachment = .detached(isProven: true)
            return self.refuse(nonce, LockRefusal(refusal), view, &outbox)
        case .granted(let nonce, let containment):
            // The move into a cgroup can fail at the grant.
            if let attempt = self.attempts[nonce], case .granting = attempt.attachment,
                self.missesChildren(of: attempt.request, containment)
            {
                return self.refuse(nonce, .childrenNotCovered, view, &outbox)
            }
            self.didGrant(nonce, containment, &outbox)
        case .denied(let nonce, let reason):
            guard case .granting = self.attempts[nonce]?.attachment else { return [] }
            self.attempts[nonce]?.attachment = .waiting
            if reason == .shuttingDown { return self.refuse(nonce, .shuttingDown, view, &outbox) }
            outbox.setTimer(.lockAttempt(nonce), after: Self.retryDelay)
        case .warned(let nonce, let reason):
            guard self.holds(nonce) else { return [] }
            self.notify(self.attempts[nonce]?.client, .warned(reason), &outbox)
        case .detached(let nonce, let end):
            // The report is about the earlier attachment of an attempt that is attaching again.
            let state = self.attempts[nonce]?.attachment
            if state == .absent || state == .attaching, self.revoking[nonce] == nil { return [] }
            return self.didDetach(nonce, end, view, &outbox)
        }
        return []
    }

    private mutating func didAttach(
        _ nonce: Nonce, _ containment: Containment, _ view: View, _ outbox: inout Outbox
    ) -> [Output] {
        guard let attempt = self.attempts[nonce], attempt.attachment == .attaching else {
            return []
        }
        self.attempts[nonce]?.attachment = .waiting
        self.attempts[nonce]?.containment = containment
        guard !attempt.request.requiresCgroup || containment == .cgroup else {
            return self.refuse(nonce, .notContained, view, &outbox)
        }
        guard !self.missesChildren(of: attempt.request, containment) else {
            return self.refuse(nonce, .childrenNotCovered, view, &outbox)
        }
        let isQueued = attempt.isProposed || view.isRecorded(nonce, attempt)
        guard isQueued, attempt.session == view.session else {
            return self.acquire(nonce, view, &outbox)
        }
        return [.reconcile(attempt.request.key)]
    }

    /// Returns whether the children of a holder that crashes could work on beside the next holder (G33).
    ///
    /// The command of `holdfast lock` leads a process group from its start, and so is covered anyway.
    private func missesChildren(of request: LockRequest, _ containment: Containment) -> Bool {
        self.settings.needsCgroupsForLocks && containment != .cgroup
            && [.processOnly, .treeAfterGrant].contains(request.hold)
    }

    private mutating func didGrant(
        _ nonce: Nonce, _ containment: Containment, _ outbox: inout Outbox
    ) {
        guard let attempt = self.attempts[nonce], case .granting(let token) = attempt.attachment
        else { return }
        self.attempts[nonce]?.attachment = .held(token)
        self.attempts[nonce]?.containment = containment
        guard attempt.enclosingToken != token else {
            self.attempts[nonce]?.isConfirmed = true
            return self.notifyFinal(nonce, .inside(nonce, token, containment), &outbox)
        }
        self.notify(attempt.client, .held(nonce, token, containment), &outbox)
    }

    /// Records that no process of an attempt runs under the guard or ever will (C8), where
    /// `isAuthentic` is false if the guard died before it could confirm their exit.
    private mutating func didDetach(
        _ nonce: Nonce, _ end: ProcessDetachReason, isProven: Bool = true, _ view: View,
        _ outbox: inout Outbox
    ) -> [Output] {
        if let entry = self.revoking[nonce] {
            return [
                .propose(
                    .release(nonce, of: entry.session, at: outbox.now.wall), entry.key, nonce,
                    .release)
            ]
        }
        guard let attempt = self.attempts[nonce] else { return [] }
        self.attempts[nonce]?.attachment = .detached(isProven: isProven)
        if attempt.intent == .acquire {
            self.attempts[nonce]?.intent = .release
            if attempt.token == nil {
                let refusal: LockRefusal = end == .guardShutdown ? .shuttingDown : .processGone
                self.notifyFinal(nonce, .refused(refusal), &outbox)
            } else if end != .exited {
                outbox.logEvent(
                    .lost, key: attempt.request.key, host: self.settings.host, token: attempt.token,
                    "lock holder \(attempt.request.processID) "
                        + (attempt.request.hold == .uncontained ? "lost the lock" : "was stopped")
                        + " because \(end.reason)")
                self.notifyFinal(nonce, .lost(end), &outbox)
            }
        }
        return self.release(nonce, view, &outbox)
    }

    // MARK: Guard, agent and session changes

    /// Prepares for the list of attachments that a guard sends after its hello message.
    mutating func resetAttachments() {
        self.listedAttachments = []
        self.knowsAttachments = false
    }

    /// Makes the attempts that need the guard wait for the next guard, with a new deadline.
    mutating func awaitGuard(_ view: View, _ outbox: inout Outbox) -> [Output] {
        self.resetAttachments()
        let deadline = self.newDeadline(outbox)
        var outputs: [Output] = []
        for nonce in self.attempts.nonces
        where self.attempts[nonce]?.awaitsGuard == true {
            self.attempts[nonce]?.deadlineNanoseconds = deadline
            outputs += self.waitForGuard(nonce, view, &outbox)
        }
        return outputs
    }

    mutating func waitForGuard(
        _ nonce: Nonce, _ view: View, _ outbox: inout Outbox
    ) -> [Output] {
        guard let attempt = self.attempts[nonce] else { return [] }
        guard !outbox.hasExpired(attempt.deadlineNanoseconds) else {
            return self.refuse(nonce, .guardUnavailable, view, &outbox)
        }
        outbox.timers.set(.lockAttempt(nonce), dueNanoseconds: attempt.deadlineNanoseconds)
        return []
    }

    /// Notifies all lock holders' clients that the guard died and their locks are lost (G4).
    mutating func reportHoldersLost(_ outbox: inout Outbox) {
        for nonce in self.attempts.nonces where self.attempts[nonce]?.token != nil {
            self.notifyFinal(nonce, .lost(.unknown), &outbox)
        }
    }

    /// Compares the guard's complete list of attachments with the local attempts.
    private mutating func reconcileAttachments(_ view: View, _ outbox: inout Outbox) -> [Output] {
        guard view.guardHello != nil else { return [] }
        let attachments = self.listedAttachments
        self.listedAttachments = []
        self.knowsAttachments = true
        self.revoking = [:]
        var outputs: [Output] = []
        for attachment in attachments { outputs += self.reconcile(attachment, view, &outbox) }
        let listed = Set(attachments.map(\.attachment))
        for nonce in self.attempts.nonces where !listed.contains(nonce) {
            outputs += self.handleMissingAttachment(nonce, view, &outbox)
        }
        self.endingWithProcess = [:]
        return outputs
    }

    private mutating func reconcile(
        _ attachment: LiveProcessAttachment, _ view: View, _ outbox: inout Outbox
    ) -> [Output] {
        let nonce = attachment.attachment
        guard let attempt = self.attempts[nonce] else {
            return self.adopt(attachment, view, &outbox)
        }
        guard attempt.attachment != .absent || attempt.request.matches(attachment) else {
            // A client reused the nonce of a holding from an earlier agent.
            return self.refuse(nonce, .busy(nil), view, &outbox)
                + self.adopt(attachment, view, &outbox)
        }
        guard attempt.intent == .acquire else {
            self.attempts[nonce]?.attachment = .detaching
            outbox.add(.sendToGuard(.attachment(.detach(nonce, kills: false))))
            return []
        }
        guard let token = attachment.token else {
            if attempt.attachment == .attaching, !attempt.request.hold.isSingleProcess,
                self.attempts.nonces(for: attempt.request.key).count > 1
            {
                // A report that the process is inside a holder may have been lost, so attach again.
                outbox.add(.sendToGuard(.attachment(.detach(nonce, kills: false))))
                return self.handleMissingAttachment(nonce, view, &outbox)
            }
            self.attempts[nonce]?.attachment = .waiting
            return attempt.attachment == .attaching ? self.acquire(nonce, view, &outbox) : []
        }
        guard attempt.token == nil else {
            self.attempts[nonce]?.attachment = .held(token)
            return []
        }
        // The client has repeated a request that an earlier agent granted.
        if attempt.attachment == .absent { self.attempts[nonce]?.isAdopted = true }
        self.attempts[nonce]?.attachment = .granting(token)
        self.didGrant(nonce, attachment.containment, &outbox)
        return []
    }

    /// Adopts a lock holder from an earlier agent (G7), or detaches a waiter so that it retries.
    private mutating func adopt(
        _ attachment: LiveProcessAttachment, _ view: View, _ outbox: inout Outbox
    ) -> [Output] {
        let nonce = attachment.attachment
        guard let token = attachment.token, let key = try? Key(attachment.key) else {
            outbox.add(.sendToGuard(.attachment(.detach(nonce, kills: false))))
            return []
        }
        var attempt = LockAttempt(
            adopting: attachment, of: key, under: token, at: view.guardHello,
            host: self.settings.host)
        attempt.endsWithProcess = self.endingWithProcess[nonce] == key
        self.attempts[nonce] = attempt
        return [.adopted(key)]
    }

    /// Handles an attempt that the guard did not list, because it is unknown to that guard.
    private mutating func handleMissingAttachment(
        _ nonce: Nonce, _ view: View, _ outbox: inout Outbox
    ) -> [Output] {
        guard let attempt = self.attempts[nonce] else { return [] }
        switch attempt.attachment {
        case .absent, .detached: return []
        case .attaching, .waiting:
            // The lock was never granted, so the process may be attached again.
            guard attempt.intent == .acquire else {
                return self.didDetach(nonce, .unknown, view, &outbox)
            }
            let deadline = self.newDeadline(outbox)
            self.attempts[nonce]?.attachment = .absent
            self.attempts[nonce]?.deadlineNanoseconds = deadline
            outbox.setTimer(.lockAttempt(nonce), after: .zero)
            return []
        case .granting, .held, .detaching:
            return self.didDetach(
                nonce, attempt.inferredEnd(from: view.guardHello),
                // mutant s10NoProofWithoutCgroup: true
                isProven: !attempt.mayOutliveGuard(view.guardHello), view, &outbox)
        }
    }

    /// Queues all waiting attempts again under the new local session.
    mutating func requeueWaiters(_ view: View, _ outbox: inout Outbox) -> [Output] {
        // The time spent waiting under the previous session does not count toward the deadline.
        let deadline = self.newDeadline(outbox)
        var outputs: [Output] = []
        for nonce in self.attempts.nonces {
            guard let attempt = self.attempts[nonce], attempt.attachment == .waiting,
                attempt.session != view.session
            else { continue }
            self.attempts[nonce]?.reportedPosition = nil
            self.attempts[nonce]?.deadlineNanoseconds = deadline
            outputs += self.acquire(nonce, view, &outbox)
        }
        return outputs
    }
}
