package import HoldfastCore
package import HoldfastRecords

/// The local state of one run of a job, from the chosen claim until the key is freed.
///
///     launching ──launched──▶ running ──exited──▶ ended ──key freed──▶ removed
///         └────────failed, rejected─────────────────┘
package struct Run: Hashable, Sendable {
    package enum Phase: Hashable, Sendable {
        case launching
        case running(processID: Int32)
        /// No process of the run is executing, and its token is revoked (C8).
        case ended(KeyRecordChange.ExitReport)
    }

    /// The reason why the guard was asked to stop a run, if it was.
    enum StopReason: Hashable, Sendable {
        case notRequested
        case requested
        /// The run has exceeded its timeout.
        case timedOut
        /// The service is being handed over to another host (C9).
        case moving
        /// The job had no connection for its `idle_timeout`.
        case idle
    }

    package let token: Token
    /// The nonce of the holding.
    ///
    /// It is `nil` for a run that was adopted from the guard, until its record is read.
    package internal(set) var nonce: Nonce?
    package internal(set) var phase: Phase
    /// Whether the run is ready as soon as it is launched, or was ready when it was adopted.
    var isReadyAtLaunch = true
    /// The latest status that the guard reported, if the run has a runner.
    var reportedStatus: RunStatus?
    var stopReason = StopReason.notRequested
    /// Whether the guard has reported that it is stopping the run.
    var isStopping = false
    /// The monotonic time at which a ready run that follows a move works.
    var worksAtNanoseconds: Int64?
    /// The dependencies that the guard was last told of, or `nil` for a run that was adopted.
    var dependencies: [Key]? = []
    /// Whether the change that frees the key is in flight.
    package internal(set) var isFreeing = false

    /// The status that the record should show, or `nil` while the job has no known process (C16).
    ///
    /// The process of a launch with a runner is the runner, so the record waits for its report.
    var status: RunStatus? {
        guard case .running(let processID) = self.phase else { return nil }
        // mutant c16ReadyIsReported: return RunStatus(processID: processID, isReady: true)
        guard self.reportedStatus == nil, self.isReadyAtLaunch else { return self.reportedStatus }
        return RunStatus(processID: processID, isReady: true)
    }

    package var hasEnded: Bool {
        if case .ended = self.phase { true } else { false }
    }
}

/// A claimed holding that will not be launched, and whose token the guard is revoking (C2, C8).
struct PendingTokenRevocation: Hashable, Sendable {
    let nonce: Nonce
    let how: RunOutcome.Termination
    let cause: RunOutcome.Cause
    var launchFailure: LaunchFailureCause?
}
