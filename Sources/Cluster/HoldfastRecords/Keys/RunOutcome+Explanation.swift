package import HoldfastCore

extension RunOutcome.Cause {
    /// Whether the job's supervisor ended the run, so that its exit status says nothing about why.
    package var isSupervisionFailure: Bool {
        switch self {
        case .notReady, .unhealthy, .preStartFailed, .daemonExited, .clientLost, .addressLost: true
        case .spontaneous, .stopped, .fenced, .outOfMemory, .hostShutdown, .timedOut, .moved, .idle:
            false
        }
    }

    /// Returns the words with which all output explains why a run ended.
    ///
    /// Every user may read them. An example is "unhealthy: the HTTP probe returned status 503".
    ///
    /// - Returns: `nil` if `termination` explains the end by itself.
    package func explanation(_ termination: RunOutcome.Termination, _ details: RunDetails)
        -> String?
    {
        let cause = self.text(termination, details)
        guard details.wasUntaggedProcessKilled else { return cause }
        return (cause.map { $0 + "; " } ?? "")
            + "a detached process, possibly of this run, was killed because nothing identified "
            + "its job (set 'user' instead of using su or sudo)"
    }

    private func text(_ termination: RunOutcome.Termination, _ details: RunDetails) -> String? {
        let name: String
        switch self {
        case .spontaneous: return details.launchFailure == nil ? details.message : nil
        case .fenced where termination == .lost || termination == .neverStarted: return nil
        case .fenced: name = details.message == nil ? "host lost quorum" : "host lost its link"
        case .stopped: name = "stopped on request"
        case .moved: name = "moved to another host"
        case .idle: name = "idle timeout"
        case .hostShutdown: name = "host shut down"
        case .timedOut: name = "timed out"
        case .outOfMemory: name = "out of memory"
        case .notReady: name = "not ready"
        case .unhealthy: name = "unhealthy"
        case .preStartFailed: name = "pre_start failed"
        case .daemonExited: name = "daemon died"
        case .clientLost: name = "client lost"
        case .addressLost: name = "address lost"
        }
        return name + (details.message.map { ": \($0)" } ?? "")
            + (details.wasKilledAfterGrace ? ", \(RunOutcome.graceText)" : "")
    }
}

extension RunOutcome {
    /// The description of a run that ignored its stop signal for too long.
    package static let graceText = "killed after its grace period"

    package var explanation: String? { self.cause.explanation(self.termination, self.details) }
}
