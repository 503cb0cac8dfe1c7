import HoldfastCore

/// A freeze that a client has requested, to see whether a job falls silent.
struct TrialFreeze: Hashable, Sendable {
    /// The time at which the guard ends the freeze by itself.
    var until: ClockReading
    /// The request that is answered once the freeze is verified.
    var pendingRequest: UInt64?
    /// Whether a process of the run was found outside its tree.
    var hasEscaped = false
}

/// Trial freezes (G23).
///
/// A trial freeze is independent of `GuardRun.freezeState`. For the lease, the run still counts as
/// running, so a deadline freezes and verifies it like any other run. The run is thawed only when
/// neither the trial nor the lease keeps it frozen.
extension GuardStateMachine {
    private static let escapeText =
        "a process has left the run's cgroup and was not frozen; on a loss of quorum, the guard "
        + "kills the job instead"

    /// Freezes a live run that is neither frozen nor stopping.
    mutating func startTrialFreeze(
        _ slot: Int, for duration: Duration, _ request: UInt64, at now: ClockReading
    ) -> [GuardEffect] {
        guard let run = self.run(in: slot) else { return [] }
        guard run.isReady else { return [run.response(to: request, .refused(.starting))] }
        guard run.onDeadline == .freeze else {
            let reason = "the job must not be frozen, because 'on_quorum_loss' is not 'freeze'"
            return [run.response(to: request, .failed(reason))]
        }
        let limit = min(duration, Limits.trialFreeze, run.freezeLimit ?? duration)
        self.runs[slot]?.trialFreeze = TrialFreeze(
            until: now.advanced(by: limit), pendingRequest: request)
        return [.freeze(slot: slot)]
    }

    /// Ends a trial freeze at a client's request, and reports whether it has held.
    mutating func thaw(_ slot: Int, _ request: UInt64, at now: ClockReading) -> [GuardEffect] {
        guard let run = self.run(in: slot) else { return [] }
        let response: GuardEffect =
            switch run.trialFreeze {
            case nil: run.response(to: request, .failed("the freeze has already ended"))
            case let trial? where trial.pendingRequest != nil:
                run.response(to: request, .failed("the freeze was not complete yet"))
            case let trial? where trial.hasEscaped:
                run.response(to: request, .failed(Self.escapeText))
            case _?: .reportFrozen(slot: slot, request: request)
            }
        return [response] + self.endTrialFreeze(slot, at: now)
    }

    /// Answers the request of a trial freeze that the event loop has verified.
    mutating func confirmTrialFreeze(_ slot: Int) -> [GuardEffect] {
        guard let run = self.run(in: slot), run.stopState != .killed,
            let request = run.trialFreeze?.pendingRequest
        else { return [] }
        self.runs[slot]?.trialFreeze?.pendingRequest = nil
        return [.reportFrozen(slot: slot, request: request)]
    }

    /// Records that a trial freeze has missed a process, which does not end the run.
    mutating func recordTrialEscape(_ slot: Int, at now: ClockReading) -> [GuardEffect] {
        self.runs[slot]?.trialFreeze?.hasEscaped = true
        guard self.run(in: slot)?.trialFreeze?.pendingRequest != nil else { return [] }
        return self.endTrialFreeze(slot, at: now)
    }

    mutating func endDueTrialFreezes(at now: ClockReading) -> [GuardEffect] {
        var effects: [GuardEffect] = []
        for slot in self.runs.indices where self.runs[slot]?.isTrialFreezeDue(at: now) == true {
            effects += self.endTrialFreeze(slot, at: now)
        }
        return effects
    }

    /// Ends a trial freeze, and thaws the run unless the lease forbids that.
    mutating func endTrialFreeze(_ slot: Int, at now: ClockReading) -> [GuardEffect] {
        guard let run = self.run(in: slot), let trial = run.trialFreeze else { return [] }
        self.runs[slot]?.trialFreeze = nil
        let reason =
            trial.hasEscaped
            ? Self.escapeText : "a process did not freeze; it may be blocked in a system call"
        let effects = trial.pendingRequest.map { [run.response(to: $0, .failed(reason))] } ?? []
        guard run.stopState != .killed, run.freezeState == .running else { return effects }
        guard case .valid(let deadlines, _)? = self.served?.lease,
            // mutant g23ThawNeedsLease: true
            self.mayStartProcess(at: now)
        else {
            // The next renewal thaws the run.
            self.runs[slot]?.freezeState = .freezing(since: now)
            return effects
        }
        return effects + [.thaw(slot: slot, before: deadlines.hard)]
    }
}

extension GuardRun {
    func isTrialFreezeDue(at now: ClockReading) -> Bool {
        self.trialFreeze.map { now.hasReached($0.until) } ?? false
    }

    func response(to request: UInt64, _ result: RunControl.Result) -> GuardEffect {
        .report(.controlled(self.name, request: request, result))
    }
}
