import HoldfastCore

/// The reports of runners (G19), and the actions on live runs (G20).
///
/// A runner shares its user with the job, so its reports are not trusted. They affect only its own
/// run, and the guard never acts on a PID that they contain.
extension GuardStateMachine {
    mutating func receive(
        _ report: RunnerReport, from slot: Int, at now: ClockReading
    ) -> [GuardEffect] {
        guard let run = self.run(in: slot), run.hasRunner, !run.isStarting else { return [] }
        switch report {
        case .status(let status): return self.updateStatus(slot, status, at: now)
        case .executing:
            self.runs[slot]?.runner?.stage = .executing
            self.runs[slot]?.runner?.commandStartedAt = now
        case .forking: self.runs[slot]?.runner?.commandStartedAt = now
        case .extendGrace(let extra):
            // The lease's deadlines do not depend on the grace period.
            guard case .grace(let until) = run.stopState, run.cause != .fenced,
                run.cause != .addressLost
            else { return [] }
            self.runs[slot]?.stopState = .grace(until: now.advanced(by: extra).latest(until))
        case .exited(let status): self.runs[slot]?.runner?.jobExit = status
        case .failed(let cause, let details):
            // mutant g19FirstCauseCounts: true
            guard run.stopState == .notRequested else { return [] }
            self.runs[slot]?.details.message = details.message
            self.runs[slot]?.details.lastLine = details.lastLine
            // A runner must not disguise a failure as a stop or a fence. An invalid report is no
            // evidence that the command did not run (C30).
            return self.startStopSequence(slot, cause.isJobFailure ? cause : .unhealthy, at: now)
        case .controlled(let request, let result):
            guard let index = run.runner?.pending.firstIndex(where: { $0.request == request })
            else { return [] }
            self.runs[slot]?.runner?.pending.remove(at: index)
            return [.report(.controlled(run.name, request: request, result))]
        }
        return []
    }

    private mutating func updateStatus(
        _ slot: Int, _ reported: RunStatus, at now: ClockReading
    ) -> [GuardEffect] {
        guard let run = self.run(in: slot) else { return [] }
        var status = reported
        // A run that is being stopped must not receive clients or release the jobs that wait for it.
        status.isReady = run.isReady || (reported.isReady && run.stopState == .notRequested)
        if status.processID != run.processID, run.runner?.status == nil {
            self.runs[slot]?.runner?.commandStartedAt = now
        }
        guard status != run.runner?.status else { return [] }
        self.runs[slot]?.runner?.status = status
        return self.runs[slot]?.statusReport ?? []
    }

    /// Takes over from a runner whose connection has closed.
    ///
    /// The runner may have executed the job's command without reading its last requests, so the
    /// guard sends their signals to the process. They are harmless if the runner is exiting.
    mutating func handleRunnerClosed(_ slot: Int, at now: ClockReading) -> [GuardEffect] {
        guard let run = self.run(in: slot), run.hasRunner, !run.isStarting else { return [] }
        let isExecuted = run.runner?.stage == .executing
        var effects: [GuardEffect] = []
        if isExecuted, run.stopState == .notRequested {
            let status = RunStatus(processID: run.processID, isReady: true)
            effects += self.updateStatus(slot, status, at: now)
        }
        effects += self.closeRunner(slot, deliversSignals: isExecuted, at: now)
        guard case .grace = run.stopState, run.freezeState == .running else { return effects }
        // mutant g19StopSurvivesExec: return effects
        return effects + [.signal(slot: slot)]
    }

    /// Stops using a runner, and responds to the requests that it has left unanswered.
    mutating func closeRunner(_ slot: Int, deliversSignals: Bool, at now: ClockReading)
        -> [GuardEffect]
    {
        guard let run = self.run(in: slot), let runner = run.runner else { return [] }
        self.runs[slot]?.runner?.stage = .closed
        self.runs[slot]?.runner?.pending = []
        return runner.pending.flatMap { pending -> [GuardEffect] in
            if let signal = pending.signal, deliversSignals {
                return self.control(run.name, pending.request, .signal(signal), at: now)
            }
            let result: RunControl.Result =
                pending.signal == nil
                ? .failed("the run ended before the command finished") : .refused(.notRunning)
            return [.report(.controlled(run.name, request: pending.request, result))]
        }
    }

    /// Signals the main process of exactly this run, or runs a command inside the run.
    mutating func control(
        _ name: RunID, _ request: UInt64, _ control: RunControl, at now: ClockReading
    ) -> [GuardEffect] {
        func respond(_ result: RunControl.Result) -> [GuardEffect] {
            [.report(.controlled(name, request: request, result))]
        }
        guard let slot = self.slotsByKey[ByteEqualString(name.key)], let run = self.run(in: slot),
            // mutant g20ExactToken: true
            run.name == name
        else { return respond(.refused(.notRunning)) }
        if control == .thaw { return self.thaw(slot, request, at: now) }
        guard run.trialFreeze == nil else { return respond(.refused(.frozen)) }
        // mutant g20NotWhileFrozen: true
        guard run.freezeState.since == nil else { return respond(.refused(.frozen)) }
        guard run.stopState == .notRequested else { return respond(.refused(.stopping)) }
        guard run.mainExit == nil else { return respond(.refused(.notRunning)) }
        guard !run.isStarting else { return respond(.refused(.starting)) }
        var signal: Int32?
        switch control {
        case .signal(let number):
            // SIGHUP, SIGUSR1, SIGUSR2 and SIGWINCH request a reload, which excuses no crash.
            if ![1, 10, 12, 28].contains(number) { self.runs[slot]?.signaledAt = now }
            guard run.hasRunner else { return [.sendSignal(slot: slot, number)] + respond(.done) }
            signal = number
        case .command:
            guard run.hasRunner else { return respond(.refused(.unsupervised)) }
            guard run.isReady else { return respond(.refused(.starting)) }
        case .freeze(let duration):
            return self.startTrialFreeze(slot, for: duration, request, at: now)
        case .thaw: return []
        }
        let pending = run.runner?.pending ?? []
        guard pending.count < RunnerState.pendingLimit,
            !pending.contains(where: {
                $0.request == request || ($0.signal == nil && signal == nil)
            })
        else { return respond(.refused(.busy)) }
        self.runs[slot]?.runner?.pending.append(.init(request: request, signal: signal))
        return [.runner(slot: slot, .control(request: request, control))]
    }
}

extension RunExit.Cause {
    /// Whether the cause is a failure of the job that a runner can detect.
    var isJobFailure: Bool {
        switch self {
        case .setupFailed, .preStartFailed, .notReady, .unhealthy, .daemonExited, .clientLost,
            .addressLost:
            true
        case .natural, .stopped, .fenced, .outOfMemory, .guardShutdown: false
        }
    }
}
