import HoldfastCore

/// Asserts the guard's rules after each event, by comparing its effects with the resulting state.
///
/// The checks do not allocate. They take constant time per effect, except when the guard completes
/// a fence or disarms the kernel timer.
extension GuardStateMachine {
    /// The part of the state before an event that the rules refer to.
    struct Summary {
        let lease: Lease?
        let retiredThrough: Epoch
        let liveCount: Int

        init(of machine: borrowing GuardStateMachine) {
            self.lease = machine.served?.lease
            self.retiredThrough = machine.retiredThrough
            self.liveCount = machine.liveCount
        }
    }

    /// Returns the first rule that the handling of `event` broke, if any.
    func violation(
        after event: GuardEvent, _ effects: [GuardEffect], from before: Summary,
        at now: ClockReading
    ) -> InvariantViolation? {
        for effect in effects {
            if let violation = self.violation(in: effect, at: now) { return violation }
        }
        return self.violation(after: event, from: before, at: now)
            ?? InvariantViolation(
                unless: self.retiredThrough >= before.retiredThrough
                    && self.served?.session.epoch ?? .max >= self.retiredThrough,
                "S10: a retired epoch stays retired")
            ?? InvariantViolation(
                unless: self.isKernelTimerArmed || self.liveCount == 0 || self.isFenced,
                "G4: the kernel timer is armed while a run may execute")
    }

    private func violation(
        after event: GuardEvent, from before: Summary, at now: ClockReading
    ) -> InvariantViolation? {
        switch (event, self.served?.lease) {
        case (.halted, _):
            return InvariantViolation(
                unless: self.liveCount == before.liveCount, "G11: a halted run keeps its key")
        case (.clockDisrupted, .valid(let deadlines, _)?), (.vmCloned, .valid(let deadlines, _)?):
            return InvariantViolation(
                unless: now.hasReached(deadlines.hard), "S8: a clock disruption ends the lease")
        case (_, .valid(let deadlines, _)?) where self.served?.lease != before.lease:
            let limit = now.advanced(by: self.served?.session.fencingBudget ?? .zero)
            return InvariantViolation(
                unless: deadlines.hard.bootNanoseconds <= limit.bootNanoseconds
                    && deadlines.hard.rawNanoseconds <= limit.rawNanoseconds,
                "G2: a deadline is at most the fencing budget ahead")
        default: return nil
        }
    }

    private func violation(in effect: GuardEffect, at now: ClockReading) -> InvariantViolation? {
        switch effect {
        case .launch(let spec, let slot, let deadline):
            return self.leaseViolation(executingBefore: deadline, at: now)
                ?? InvariantViolation(
                    unless: spec.epoch == self.served?.session.epoch
                        && self.tokens.isUsed(spec.name) && self.exits[spec.name] == nil
                        && self.slotsByKey[ByteEqualString(spec.name.key)] == slot,
                    "G5: a launch belongs to the served epoch, and uses up its key and token")
                ?? InvariantViolation(
                    unless: self.allowedUsers.contains(spec.userID)
                        && (!spec.allowsRoot || self.allowedUsers.contains(0)),
                    "G16: a job runs only as an allowed user")
        case .runner(let slot, .stop(let isFenced)):
            return InvariantViolation(
                unless: self.runs[slot]?.freezeState == .running
                    && (isFenced || self.mayStartProcess(at: now)),
                "G19: a stop command runs only under a valid lease")
        case .runner(let slot, .control), .sendSignal(let slot, _):
            return InvariantViolation(
                unless: self.runs[slot]?.freezeState == .running
                    && self.runs[slot]?.stopState == .notRequested,
                "G20: an action reaches only a run that is neither frozen nor stopping")
        case .thaw(_, let deadline), .attachment(.grant(_, let deadline)):
            return self.leaseViolation(executingBefore: deadline, at: now)
        case .disarmKernelTimer, .report(.fenced):
            return InvariantViolation(
                unless: self.isQuiescent, "G3, G4: a fence ends only when no run can execute")
        case .report(.exited(let name, let exit)):
            return InvariantViolation(
                unless: self.liveToken(of: name.key) != name.token && self.exits[name] != nil,
                "G6, G7: a reported exit belongs to a finished run, and is retained")
                ?? InvariantViolation(
                    unless: exit.cause != .natural || !exit.details.wasKilledAfterGrace,
                    "G21: a run that was killed after its grace period has a cause")
        case .report(.revoked(let name)):
            return InvariantViolation(
                unless: self.tokens.isUsed(name)
                    && self.liveToken(of: name.key).map { $0 > name.token } ?? true,
                "C8: a revoked token has no run, and cannot be launched")
        case .report(.retired(let epoch)):
            return InvariantViolation(
                unless: self.served.map { $0.session.epoch > epoch } ?? (self.liveCount == 0),
                "S10: a retired epoch has no process")
        default: return nil
        }
    }

    /// Checks that a process may start or resume now, provided that it does so before `deadline`.
    private func leaseViolation(
        executingBefore deadline: ClockReading, at now: ClockReading
    ) -> InvariantViolation? {
        var isCovered = false
        if case .valid(let deadlines, _)? = self.served?.lease {
            isCovered =
                !now.hasReached(deadline)
                && deadline.bootNanoseconds <= deadlines.hard.bootNanoseconds
                && deadline.rawNanoseconds <= deadlines.hard.rawNanoseconds
        }
        return InvariantViolation(
            unless: isCovered && self.retiring == nil,
            "G3, G5: a process starts or resumes only under a valid lease")
            ?? InvariantViolation(unless: !self.isVMClone, "S11: a clone runs no process")
    }

    private func liveToken(of key: String) -> Token? {
        self.slotsByKey[ByteEqualString(key)].flatMap { slot in self.runs[slot]?.name.token }
    }
}
