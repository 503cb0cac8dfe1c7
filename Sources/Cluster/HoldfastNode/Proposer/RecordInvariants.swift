import HoldfastCore
import HoldfastRecords
import HoldfastSessions

// The rules that relate a record to its predecessor, which `RegisterChangeBatcher` asserts for each change.
// The predecessor comes from peers, so no rule assumes that it is consistent in itself.

extension SessionRecord {
    /// Stops the process unless this record may follow `old`.
    ///
    /// `isChosen` is whether `old` is known to be chosen.
    func checkTransition(from old: SessionRecord, isChosen: Bool) {
        if self.epoch == old.epoch {
            invariant(old.isOpen && self.nonce == old.nonce, "S2: a close is final")
        } else {
            invariant(
                self.epoch > old.epoch && !old.isOpen && isChosen,
                "S1: a session follows the chosen close of an earlier one")
        }
    }
}

extension HostRecord {
    /// Stops the process unless this record may follow `old`.
    func checkTransition(from old: HostRecord) {
        invariant(!old.hasRetired(self.acceptor), "M15: a retired directory is not readmitted")
        invariant(
            self.acceptor == old.acceptor || self.hasRetired(old.acceptor),
            "M15: a replaced directory is retired")
    }
}

extension EntryRecord {
    /// Returns the rule that `change` broke when it produced this record from `old`, if any.
    func violation(after change: EntryRecordChange, of old: EntryRecord?) -> InvariantViolation? {
        guard case .expire(let token, _, _) = change else { return nil }
        return InvariantViolation(
            unless: old?.token == token && old?.bindings.isEmpty == false,
            "C5: an expiry deletes only the bound value that it names")
    }
}

extension KeyRecord {
    /// Returns the first rule that `change` broke when it produced this record from `old`, if any.
    func violation(
        after change: KeyRecordChange, of old: KeyRecord?, isClosed: (SessionID) -> Bool
    ) -> InvariantViolation? {
        guard let old else { return nil }
        switch change {
        case .joiningWindow(let change, _):
            return self.violation(after: change, of: old, isClosed: isClosed)
        case .lock(let change): return self.lockViolation(after: change, of: old)
        case .schedule(.decideTicks(let plan, _, _, _)):
            if let violation = self.tickViolation(after: plan, of: old) { return violation }
        case .automatic(.forget, _, _):
            return InvariantViolation(
                unless: !old.awaitsUser, "C23: only a user deletes a job that a user has stopped")
        case .automatic:
            return InvariantViolation(
                unless: old.job?.isStoppedByUser == false,
                "C23: only a user starts a job that a user has stopped")
        case .deploy(let step, _):
            return InvariantViolation(
                unless: old.fence <= step.number && self.fence == step.number,
                "C34: a deployment changes no job that a later one has marked")
                ?? InvariantViolation(
                    unless: !old.runsMigration || self.job?.generation == old.job?.generation,
                    "C35: a deployment interrupts no migration")
                ?? self.repetitionViolation(of: old)
        case .move, .requestMove:
            return InvariantViolation(
                unless: self.isMovable, "C9: only a restartable service moves")
        case .claimWithoutDelay:
            return InvariantViolation(
                unless: old.holder == nil && old.delay == .zero && old.destination == nil,
                "C20: a claim that accompanies an exit skips no delay and no move")
        case .started(let nonce, _, _, _, _, _, _):
            return InvariantViolation(
                unless: old.holder?.nonce == nonce
                    && (old.holder?.isReady == false || self.holder?.isReady == true),
                "C16: only its own holding changes a run's status, and a ready run stays ready")
        case .free(_, let report)
        where self.idleReason == .gaveUp && old.idleReason != .gaveUp
            && self.lastOutcome?.status == .failed && self.token > self.definitionToken
            && self.job?.spec.restart.moveAfter != nil && !self.hasFailedAsLoop:
            return InvariantViolation(
                unless: !report.hasUntriedHost
                    || self.hostFailures.triedCount >= JobFailuresByHost.requiredHostCount,
                "C15: a failing job is abandoned only after other hosts were tried")
        default: break
        }
        return self.holdingViolation(after: change, of: old, isClosed) ?? self.turnViolation(old)
    }

    /// Checks that a new definition with the same work does not start a job that may have done it.
    private func repetitionViolation(of old: KeyRecord) -> InvariantViolation? {
        guard old.hasUnknownOutcome, let stored = old.job, self.job?.isTransient == false,
            let spec = self.job?.spec, spec != stored.spec, spec.kind.isDoneAfterSuccess
        else { return nil }
        return InvariantViolation(
            unless: !self.shouldRun || !stored.spec.hasSameWork(as: spec),
            "C35: an unknown outcome lasts until a start, or until the work changes")
    }

    private func holdingViolation(
        after change: KeyRecordChange, of old: KeyRecord, _ isClosed: (SessionID) -> Bool
    ) -> InvariantViolation? {
        guard let holder = old.holder, self.holder == nil || self.token != old.token else {
            return nil
        }
        if case .free(holder.nonce, _) = change {
            return InvariantViolation(
                unless: self.lastOutcome?.token == old.token,
                "C3: the change that frees a key records the outcome of the run")
        }
        let restarts = !old.isScheduled && old.job?.spec.restart.condition != .never
        return InvariantViolation(
            unless: isClosed(holder.session), "C1: only a closed session loses a key")
            ?? InvariantViolation(
                unless: !restarts || self.idleReason == old.idleReason,
                "C12: a loss does not stop a service from restarting")
    }

    private func lockViolation(after change: LockChange, of old: KeyRecord) -> InvariantViolation? {
        guard let lock = self.lock else { return nil }
        if case .updateProcessID = change { return nil }
        if case .acquire(let entry, _, _) = change, !entry.owner.isPrivileged,
            let violation = InvariantViolation(
                unless: lock.waiters.count <= LockState.unprivilegedWaiterCount,
                "C13: the end of a lock's queue is reserved for privileged requests")
        {
            return violation
        }
        guard self.token == old.token else {
            let number = lock.holders.last?.number
            return InvariantViolation(
                unless: lock.holders.count <= lock.permits, "C4: a grant needs a free permit")
                ?? InvariantViolation(
                    unless: lock.holders.dropLast().allSatisfy { $0.number != number },
                    "C4: a grant needs a free number")
        }
        return InvariantViolation(
            unless: lock.waiters.isEmpty || lock.holders.count >= lock.permits,
            "C4: a change grants a free permit to a waiter")
    }

    private func tickViolation(after plan: DueTickDecisionPlan, of old: KeyRecord)
        -> InvariantViolation?
    {
        let isNext =
            old.schedule?.decidedThrough == plan.after && plan.after < plan.through
            && self.schedule?.decidedThrough == plan.through
        var isUnknown = false
        if let tick = plan.due.first, let last = old.schedule?.unknownThrough {
            isUnknown = tick <= last
        }
        return InvariantViolation(unless: isNext, "C7: a plan continues at the last decided tick")
            ?? InvariantViolation(unless: !isUnknown, "R8: no tick from before a recovery runs")
    }

    private func turnViolation(_ old: KeyRecord) -> InvariantViolation? {
        guard let previous = old.task?.assignment, self.task?.assignment != previous else {
            return nil
        }
        return InvariantViolation(
            unless: old.holder == nil && self.task?.assignment.turn ?? 0 > previous.turn,
            "C11: a slot takes each turn once, and only while it is idle")
            ?? InvariantViolation(
                unless: self.lastTurn > old.lastTurn, "C22: a slot never takes a skipped turn")
    }
}
