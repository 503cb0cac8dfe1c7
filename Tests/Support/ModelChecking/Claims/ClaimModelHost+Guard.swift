import HoldfastCore
import HoldfastGuardCore

/// The host's guard and its child process.
///
/// The guard is a production `GuardStateMachine`.
extension ClaimModelHost {
    mutating func handleNextRequest(at now: ClockReading) {
        guard !self.toGuard.isEmpty else { return }
        let request = self.toGuard.removeFirst()
        self.execute(self.guardMachine.receive(.request(request), at: now))
    }

    mutating func handleNextStaleLaunch(at now: ClockReading) {
        guard !self.staleLaunches.isEmpty else { return }
        let request = self.staleLaunches.removeFirst()
        self.execute(self.guardMachine.receive(.request(request), at: now))
    }

    /// Completes a launch, after checking the deadline again before the exec (G5).
    ///
    /// - Returns: The run that starts to execute, if any.
    mutating func finishLaunch(at now: ClockReading) -> RunID? {
        guard case .launching(let name, let slot, let before) = self.child else { return nil }
        guard !now.hasReached(before) else {
            self.child = .none
            self.execute(self.guardMachine.receive(.launchTooLate(slot: slot), at: now))
            return nil
        }
        self.child = .executing(name, slot: slot)
        self.execute(self.guardMachine.receive(.launched(slot: slot, processID: 9), at: now))
        return name
    }

    /// Returns whether the guard has a deadline to enforce at `now`.
    func mustEnforce(at now: ClockReading) -> Bool {
        var copy = self.guardMachine
        return copy.enforce(at: now) { _, _ in }
    }

    mutating func enforce(at now: ClockReading) {
        var effects: [LeaseDeadlineEffect] = []
        guard self.guardMachine.enforce(at: now, { effect, _ in effects.append(effect) }) else {
            return
        }
        for effect in effects { self.execute(effect) }
        // The model counts K from the timer. A freeze or kill that was requested takes no longer
        // because the guard extends the timer afterwards (G11).
        let timer = self.kernelTimer
        self.execute(self.guardMachine.receive(.enforced, at: now))
        if self.kernelTimer != nil { self.kernelTimer = timer }
    }

    private mutating func execute(_ effect: LeaseDeadlineEffect) {
        switch (effect, self.child) {
        case (.freeze, .executing(let name, let slot)):
            self.child = .freezing(name, slot: slot)
        case (.kill, _): self.kill()
        case (.freeze, _), (.signal, _): break
        }
    }

    private mutating func kill() {
        switch self.child {
        case .executing(let name, let slot), .freezing(let name, let slot):
            self.child = .dying(name, slot: slot, executes: true)
        case .frozen(let name, let slot):
            self.child = .dying(name, slot: slot, executes: false)
        case .none, .launching, .dying: break
        }
    }

    /// Completes a pending freeze or kill, so that the child is frozen or has exited.
    mutating func completeFreezeOrKill(at now: ClockReading) {
        switch self.child {
        case .freezing(let name, let slot):
            self.child = .frozen(name, slot: slot)
            self.execute(self.guardMachine.receive(.frozen(slot: slot), at: now))
        case .dying(_, let slot, _):
            self.reapChild(slot, .signaled(9, dumpedCore: false), at: now)
        case .none, .launching, .executing, .frozen: break
        }
    }

    mutating func exitChild(at now: ClockReading) {
        guard case .executing(_, let slot) = self.child else { return }
        self.exits += 1
        self.reapChild(slot, .exited(code: 0), at: now)
    }

    private mutating func reapChild(_ slot: Int, _ status: RunExit.Status, at now: ClockReading) {
        self.child = .none
        self.execute(
            self.guardMachine.receive(
                .mainExited(slot: slot, status, isEmpty: true), at: now))
    }

    mutating func execute(_ effects: [GuardEffect]) {
        for effect in effects {
            switch effect {
            case .report(let report): self.report(report)
            case .launch(let order, let slot, let before):
                self.child = .launching(order.name, slot: slot, before: before)
            case .kill: self.kill()
            case .thaw(let slot, _):
                if case .frozen(let name, slot) = self.child {
                    self.child = .executing(name, slot: slot)
                } else if case .freezing(let name, slot) = self.child {
                    self.child = .executing(name, slot: slot)
                }
            case .armKernelTimer(let moment): self.kernelTimer = moment
            case .disarmKernelTimer: self.kernelTimer = nil
            case .invariantViolated(let violation): self.brokenRule = violation.rule
            case .signal, .runner, .sendSignal, .freeze, .reportFrozen, .release, .closeLogPipe,
                .disconnectAgent, .exit,
                .attachment:
                break
            }
        }
    }

    /// Queues a report for the agent, unless the agent makes no decision based on it.
    private mutating func report(_ report: GuardReport) {
        switch report {
        case .adopted, .renewed, .fenced, .shuttingDown, .attachment, .stuck, .stopping, .status,
            .controlled, .rehearsed:
            break
        case .hello, .launched, .refused, .launchFailed, .exited, .revoked, .retired:
            self.toAgent.append(report)
        }
    }
}
