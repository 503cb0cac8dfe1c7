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
        var ranOutOfMemory: Bool
        /// The number of other processes in the tree when the main process exited, or 0 if the run
        /// was being stopped.
        var orphanCount: UInt32 = 0
    }

    /// The key and the token.
    ///
    /// The token of an attachment is 0 while it waits for its lock.
    var name: RunID
    let stopGrace: Duration
    let onDeadline: LeaseDeadlinePolicy
    let freezeLimit: Duration?
    let waitsForOrphans: Bool
    /// The PID of the main process, or 0 until it has been forked.
    var processID: Int32 = 0
    /// Whether the process has been forked and the result of the launch is still unknown.
    var isStarting = false
    var launchedAt: ClockReading
    var stopState = StopState.notRequested
    var freezeState = FreezeState.running
    /// The exit of the main process.
    ///
    /// It is `nil` while that process runs, and for an attachment.
    var mainExit: MainExit?
    /// The first reason for which the guard stopped the run, or `natural` if there was none.
    var cause = RunExit.Cause.natural
    /// The tokens whose revocation is confirmed when this run is gone, in ascending order (C8).
    var waitingRevocations: [Token] = []
    /// The state of an attachment, or `nil` for a run that the guard launched.
    var attachment: ProcessAttachmentState?

    init(_ spec: LaunchSpec, at now: ClockReading) {
        self.init(
            name: spec.name, stopGrace: spec.stopGrace, onDeadline: spec.onDeadline,
            freezeLimit: spec.freezeLimit, waitsForOrphans: spec.waitsForOrphans,
            launchedAt: now)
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
    /// its lock (G3).
    var isQuiescent: Bool {
        switch self.freezeState {
        case .frozen, .halted: true
        case .running, .freezing: self.isWaitingAttachment
        }
    }

    var hasMainExited: Bool { self.attachment?.hasExited ?? (self.mainExit != nil) }

    /// Records why the guard is stopping the run, unless a cause is already recorded.
    ///
    /// If the main process has exited on its own, that remains the cause regardless of what happens
    /// to the other processes. There are two exceptions: the run was waiting for those processes,
    /// or the agent asked to stop the whole run.
    mutating func recordCause(_ cause: RunExit.Cause) {
        let isRunning =
            self.mainExit == nil || self.waitsForOrphans && self.stopState == .notRequested
        guard self.cause == .natural, isRunning || cause == .stopped else { return }
        self.cause = cause
    }

    /// The exit to report for the run, or `nil` while its main process is running.
    var exit: RunExit? {
        guard let mainExit = self.mainExit else { return nil }
        let cause =
            self.cause == .natural && mainExit.ranOutOfMemory
            ? RunExit.Cause.outOfMemory : self.cause
        // Orphans that the run waited for exited on their own, so they are not counted.
        let orphanCount = self.stopState == .notRequested ? 0 : mainExit.orphanCount
        return RunExit(
            status: mainExit.status, cause: cause, duration: mainExit.duration,
            details: RunDetails(orphanCount: orphanCount))
    }
}
