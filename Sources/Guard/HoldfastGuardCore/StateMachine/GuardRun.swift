import HoldfastCore

/// The state of one run or attachment, from the request that creates it until its whole process
/// tree is gone.
struct GuardRun: Hashable, Sendable {
    /// The progress of a run's stop sequence.
    enum StopState: Hashable, Sendable {
        case notRequested
        /// The stop signal was sent.
        ///
        /// The process tree is killed at the given time.
        case grace(until: ClockReading)
        case killed
    }

    /// Whether a run can execute, or is frozen or halted.
    enum FreezeState: Hashable, Sendable {
        case running
        /// A freeze was requested and has not been verified yet.
        case freezing(since: ClockReading)
        case frozen(since: ClockReading)
        /// The run was killed and has not exited, but can never execute again (G11).
        case halted

        var since: ClockReading? {
            switch self {
            case .running, .halted: nil
            case .freezing(let since), .frozen(let since): since
            }
        }
    }

    struct MainExit: Hashable, Sendable {
        var status: RunExit.Status
        var duration: Duration
    }

    /// The key and the token.
    ///
    /// The token of an attachment is 0 while it waits for its lock.
    var name: RunID
    let stopGrace: Duration
    let onDeadline: LeaseDeadlinePolicy
    let freezeLimit: Duration?
    var waitsForOrphans: Bool
    var mustStayInForeground = false
    /// The PID of the process that the guard started, or 0 until it has been forked.
    var processID: Int32 = 0
    /// Whether the process has been forked and the result of the launch is still unknown.
    var isStarting = false
    /// Whether the process was seen waiting in the kernel while it was starting.
    var isBlocked = false
    var launchedAt: ClockReading
    var stopState = StopState.notRequested
    var freezeState = FreezeState.running
    var trialFreeze: TrialFreeze?
    /// The exit of the main process.
    ///
    /// It is `nil` while that process runs, and for an attachment.
    var mainExit: MainExit?
    /// The first reason for which the guard stopped the run, or `natural` if there was none.
    var cause = RunExit.Cause.natural
    /// The details of the exit that are known so far.
    var details = RunDetails()
    /// The first reason for which the run has failed, whatever its exit status (G32).
    var failure: String?
    /// When an operator last requested a signal for the run, or when a lock holder was warned (G28).
    var signaledAt: ClockReading?
    /// Whether the kernel's OOM killer has killed a process of the run.
    var ranOutOfMemory = false
    /// The state of the runner, or `nil` for a launch without a plan.
    var runner: RunnerState?
    /// The tokens whose revocation is confirmed when this run is gone, in ascending order (C8).
    var waitingRevocations: [Token] = []
    /// The hashes of the keys of the runs that a shutdown stops only after this one (G27).
    var dependencies: [UInt64] = []
    /// The state of an attachment, or `nil` for a run that the guard launched.
    var attachment: ProcessAttachmentState?

    init(_ spec: LaunchSpec, at now: ClockReading) {
        self.init(
            name: spec.name, stopGrace: spec.stopGrace, onDeadline: spec.onDeadline,
            freezeLimit: spec.freezeLimit, waitsForOrphans: spec.waitsForOrphans,
            launchedAt: now)
        self.mustStayInForeground = spec.mustStayInForeground
        if !spec.plan.isEmpty { self.runner = RunnerState() }
    }

    init(
        name: RunID, stopGrace: Duration, onDeadline: LeaseDeadlinePolicy, freezeLimit: Duration?,
        waitsForOrphans: Bool = false, launchedAt: ClockReading
    ) {
        self.waitsForOrphans = waitsForOrphans
        self.name = name
        self.stopGrace = stopGrace
        self.onDeadline = onDeadline
        self.freezeLimit = freezeLimit
        self.launchedAt = launchedAt
    }

    /// The run's own deadlines, apart from the lease: the end of its grace period and of its freeze
    /// limit.
    var dueAt: (grace: ClockReading?, freezeLimit: ClockReading?) {
        var due: (grace: ClockReading?, freezeLimit: ClockReading?) = (nil, nil)
        guard self.stopState != .killed else { return due }
        if case .grace(let until) = self.stopState { due.grace = until }
        if let since = self.freezeState.since, let limit = self.freezeLimit {
            due.freezeLimit = since.advanced(by: limit)
        }
        return due
    }

    /// Whether the run is verified to be frozen or halted, or is an attachment that still waits for
    /// its lock or is never stopped (G3, G29).
    var isQuiescent: Bool {
        switch self.freezeState {
        case .frozen, .halted: true
        case .running, .freezing: self.isWaitingAttachment || self.isUncontained
        }
    }

    /// Whether the run counts toward `GuardStateMachine.launchLimit`.
    var competesForLaunch: Bool { self.isStarting && !self.isBlocked }

    var hasMainExited: Bool { self.attachment?.hasExited ?? (self.mainExit != nil) }

    /// Records why the guard is stopping the run, unless a cause is already recorded.
    ///
    /// If the main process has exited on its own, that remains the cause regardless of what happens
    /// to the other processes. There are two exceptions: the run was waiting for those processes,
    /// or the agent asked to stop the whole run.
    mutating func recordCause(_ cause: RunExit.Cause) {
        let isRunning =
            self.mainExit == nil || (self.waitsForOrphans && self.stopState == .notRequested)
        guard self.cause == .natural, isRunning || cause == .stopped else { return }
        self.cause = cause
    }

    /// Whether a runner receives the requests for this run.
    var hasRunner: Bool { self.runner.map { $0.stage != .closed } ?? false }
    var isReady: Bool { self.runner.map { $0.status?.isReady == true } ?? true }
    /// The PID of the job's main process, which is only for display.
    var jobID: Int32 { self.runner?.status?.processID ?? self.processID }

    /// The reports that tell an agent the current state of the run.
    var reports: [GuardEffect] {
        let launched = GuardEffect.report(.launched(self.name, processID: self.jobID))
        return [launched] + self.statusReport
    }

    /// The report of the run's status, unless there is none or a runner has yet to name the job's process.
    var statusReport: [GuardEffect] {
        let ownStatus =
            self.hasRunner || self.failure == nil
            ? nil : RunStatus(processID: self.processID, isReady: self.isReady)
        guard var status = self.runner?.status ?? ownStatus else { return [] }
        status.failure = self.failure
        return [.report(.status(self.name, status))]
    }

    /// Records the exit of the process that the guard started.
    mutating func recordMainExit(
        _ processStatus: RunExit.Status, orphanCount: UInt32, at now: ClockReading
    ) {
        let status = self.runner?.jobExit ?? processStatus
        if let signaledAt = self.signaledAt {
            self.details.followsSignal =
                now.holderElapsed(since: signaledAt) <= self.stopGrace + .seconds(1)
        }
        if self.stopState == .notRequested {
            self.details.orphanCount = orphanCount
            let age = now.holderElapsed(since: self.runner?.commandStartedAt ?? self.launchedAt)
            // mutant g21DaemonFails: false
            if self.mustStayInForeground, status == .exited(code: 0), orphanCount > 0,
                age < .seconds(1)
            {
                self.cause = .daemonExited
                self.details.message =
                    "the command exited at once and left processes in the background, which were "
                    + "stopped; run it in the foreground, or set 'pid_file'"
            } else if let runner = self.runner, runner.commandStartedAt == nil,
                runner.jobExit == nil, case .signaled(let signal, _) = status
            {
                // The runner sets an alarm (signal 14) around calls that a file system can block.
                self.cause = .setupFailed
                self.details.message =
                    signal == 14
                    ? "timed out while preparing the job; a file system may be hanging"
                    : "holdfast-run was killed by signal \(signal) before it started the job"
            }
        }
        // Nothing supervises a job whose runner died, so the run must end.
        if self.jobID != self.processID, self.runner?.jobExit == nil {
            self.waitsForOrphans = false
        }
        self.mainExit = MainExit(
            status: status, duration: max(.zero, now.holderElapsed(since: self.launchedAt)))
    }

    static let strayText =
        "has left the job's cgroup, so it would outlive the guard and two copies could run; "
        + "set 'user' instead of starting a login session"

    /// The run's status, if that reports a process outside its cgroup.
    var strayWarning: String? {
        self.runner?.status?.text.flatMap { $0.hasSuffix(Self.strayText) ? $0 : nil }
    }

    /// The exit to report for the run, or `nil` while its main process is running.
    var exit: RunExit? {
        guard let mainExit = self.mainExit else { return nil }
        var exit = RunExit(
            status: mainExit.status, cause: self.cause, duration: mainExit.duration,
            details: self.details)
        // mutant g32FailureOutlastsExit: nil
        exit.failure = self.failure
        // Orphans that the run waited for exited on their own, so they are not counted.
        if self.stopState == .notRequested { exit.details.orphanCount = 0 }
        // An OOM kill explains any failure that a runner saw. A job that succeeded has handled it,
        // unless the victim was an orphan whose exit status nobody checks (G21).
        let mayHaveFailed = mainExit.status != .exited(code: 0) || self.waitsForOrphans
        if self.ranOutOfMemory, self.cause.isJobFailure || (self.cause == .natural && mayHaveFailed)
        {
            exit.cause = .outOfMemory
            exit.details.message = nil
            exit.details.lastLine = nil
        } else if self.cause == .natural, self.strayWarning != nil {
            // The job can imitate a status, so the text is not copied.
            exit.details.message = "a process " + Self.strayText
        }
        return exit
    }
}
