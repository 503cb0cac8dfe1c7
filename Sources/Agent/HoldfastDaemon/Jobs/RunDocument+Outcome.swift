import HoldfastAPI
import HoldfastCore
import HoldfastRecords

extension RunDocument {
    /// Describes a run that has ended.
    ///
    /// `includesOutput` adds the job's own text, for a client that may read the run's log.
    init(_ run: RunOutcome, includesOutput: Bool) {
        self.init(
            token: run.token, host: run.session.host.text, exitReason: .lost,
            at: Timestamp.format(run.endedAt), durationSeconds: run.duration.inSeconds)
        let wasStopped = [.stopped, .moved, .idle].contains(run.cause)
        switch run.termination {
        case .exited(let code):
            self.exitReason = wasStopped ? .stopped : .exited
            self.code = Int32(code)
        case .signalled(let signal, let dumpedCore):
            self.exitReason = wasStopped ? .stopped : dumpedCore ? .coreDumped : .signaled
            self.signal = Int32(signal)
        case .launchFailed(let step, let errorNumber):
            self.exitReason = .failedToStart
            self.message = KeyDocumentBuilder.reason(step, errorNumber)
        case .refused(let reason):
            self.exitReason = .failedToStart
            self.message = reason
        case .lost: self.exitReason = .lost
        case .neverStarted:
            self.exitReason = .neverStarted
            if run.cause == .spontaneous {
                self.message = "the guard already has a newer or still active run of this job"
            }
        }
        self.launchFailure = run.details.launchFailure.map(LaunchFailure.init)
        self.cause = Cause(run.cause, run.termination, run.details)
        if run.cause != .stopped || run.details.wasUntaggedProcessKilled
            || run.details.message != nil
        {
            self.message = run.explanation ?? self.message
        } else if run.details.wasKilledAfterGrace {
            // The reason `stopped` already says the rest.
            self.message = RunOutcome.graceText
        }
        self.failed = run.status == .failed
        if run.status == .interrupted { self.interrupted = true }
        if run.details.wasKilledAfterGrace { self.killedAfterGrace = true }
        if run.details.followsSignal { self.afterSignal = true }
        if run.details.orphanCount > 0 { self.leftovers = run.details.orphanCount }
        self.cpuSeconds = run.details.cpuSeconds
        self.peakMemoryBytes = run.details.peakMemoryBytes
        if includesOutput { self.lastLine = run.details.lastLine.map(TerminalSanitizer.sanitize) }
    }
}

extension RunDocument.Cause {
    /// Returns the API's cause of a run's end, or `nil` if the run ended by itself.
    init?(_ cause: RunOutcome.Cause, _ termination: RunOutcome.Termination, _ details: RunDetails) {
        switch cause {
        case .spontaneous: return nil
        case .stopped: self = details.wasKilledAfterGrace ? .killedAfterGrace : .stopped
        case .moved: self = details.wasKilledAfterGrace ? .killedAfterGrace : .moved
        case .idle: self = .idle
        case .fenced:
            self =
                termination == .lost ? .hostLost : details.message == nil ? .quorumLost : .linkLost
        case .outOfMemory: self = .outOfMemory
        case .hostShutdown: self = .hostShutdown
        case .timedOut: self = .timedOut
        case .notReady: self = .notReady
        case .unhealthy: self = .unhealthy
        case .preStartFailed: self = .preStartFailed
        case .daemonExited: self = .daemonDied
        case .clientLost: self = .clientLost
        case .addressLost: self = .addressLost
        }
    }
}

extension RunDocument.LaunchFailure {
    fileprivate init(_ cause: LaunchFailureCause) {
        switch cause {
        case .unknownAccount: self = .unknownAccount
        case .accountLookup: self = .accountLookup
        case .accountNotAllowed: self = .accountNotAllowed
        case .operatorNotAllowed: self = .operatorNotAllowed
        case .environmentNotAllowed: self = .environmentNotAllowed
        case .environmentFile: self = .environmentFile
        case .directory: self = .directory
        case .program: self = .program
        }
    }
}

extension RunDetails {
    var cpuSeconds: Double? { self.cpuMilliseconds.map { Double($0) / 1000 } }
}
