import HoldfastCore
import HoldfastGuardCore

/// Remembers the earlier state of one guard, and checks each step against it.
struct GuardObserver: Sendable {
    /// The hard deadline of the latest valid lease.
    private var deadline: ClockReading?
    /// The longest wake-up delay (G) that the guard was given since that deadline was set (M19).
    private var wakeUpDelay = Duration.zero
    /// When the guard enforced that deadline.
    private var fencedAt: ClockReading?
    /// The highest token of each key that was launched or revoked.
    private var usedTokens: [String: Token] = [:]

    /// Checks the deadline and the tokens after an event (I60, I62).
    mutating func check(
        _ machine: GuardStateMachine, after event: GuardEvent, _ effects: [GuardEffect],
        at now: ClockReading, on host: HostName, _ checker: inout InvariantChecker
    ) {
        if let current = machine.validLease {
            var limit = self.fencedAt == nil ? self.deadline : nil
            if case .request(.renew(current.session.epoch, _, let requested)) = event,
                !(limit?.covers(current.deadline) ?? false)
            {
                limit = requested.hard
            }
            // A disruption of the clocks ends the lease at once.
            if current.deadline != now, limit?.covers(current.deadline) != true {
                checker.fail(.deadlineMovesByRenewal, "the guard of \(host) extends its own lease")
            }
            if current.deadline != self.deadline { self.wakeUpDelay = current.session.wakeUpDelay }
            (self.deadline, self.fencedAt) = (current.deadline, nil)
        } else if self.fencedAt == nil {
            self.fencedAt = now
        }
        if case .request(.adopt(let session)) = event {
            self.wakeUpDelay = max(self.wakeUpDelay, session.wakeUpDelay)
        }
        for effect in effects {
            switch effect {
            case .launch(let spec, _, _): self.record(spec.name)
            case .report(.revoked(let name)): self.record(name)
            default: break
            }
        }
        let forgotten = self.usedTokens.filter { !machine.isUsed(RunID(key: $0, token: $1)) }
        if let key = forgotten.keys.min() {
            checker.fail(.tokenMarksRise, "the guard of \(host) forgets a token of \(key)")
        }
    }

    private mutating func record(_ name: RunID) {
        self.usedTokens[name.key] = max(name.token, self.usedTokens[name.key] ?? 0)
    }

    /// Checks that the kernel timer backs up the deadline of a process that executes (I61).
    func checkKernelTimer(
        _ timer: ClockReading?, on host: HostName, _ checker: inout InvariantChecker
    ) {
        let limit =
            self.fencedAt?.advanced(by: self.wakeUpDelay * 3)
            ?? self.deadline?.advanced(by: self.wakeUpDelay / 2)
        if let timer, let limit, limit.covers(timer) { return }
        checker.fail(
            .kernelTimerIsDue, "a process executes on \(host), whose kernel timer is late or unset")
    }
}

extension ClockReading {
    /// Returns whether `other` is not later on either clock that a guard reads.
    fileprivate func covers(_ other: ClockReading) -> Bool {
        other.bootNanoseconds <= self.bootNanoseconds && other.rawNanoseconds <= self.rawNanoseconds
    }
}
