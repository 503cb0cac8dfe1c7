package import HoldfastCore

/// The replicated record of a job or lock: its definition, its holder and the outcome of its last
/// run.
///
/// The chosen record is the only source of truth. An event that no chosen record shows is treated
/// as if it had not happened.
package struct KeyRecord: StoredRecord, Hashable, Sendable {
    /// The fencing token of the latest holding, which is the counter of the ballot that created the
    /// holding (P12).
    ///
    /// The token outlives the holding and never decreases.
    package var token: Token = 0
    @Indirect package var holder: Holder?
    @Indirect package var job: JobDefinition?
    /// The outcome of the most recent holding that has ended.
    @Indirect package var lastOutcome: RunOutcome?
    /// The summary of the job's runs, or `nil` before the first one has ended.
    @Indirect package var totals: RunTotals?
    /// How long the key may not be claimed after this record is chosen (C3).
    ///
    /// Each host measures the delay from the time at which it learns the record, so no clocks are
    /// compared.
    package var delay: Duration = .zero
    /// The end times of recent runs, oldest first, for the restart limit.
    package var recentExitTimes: [WallTime] = []
    /// The nonce of the latest user request, which lets a retry detect that it already succeeded
    /// (P9).
    package var lastRequest: Nonce? {
        get { self.requests?.last }
        set { self.requests = Requests(newValue, self.writers) }
    }
    /// The proposers of the latest user requests (P9).
    package var writers: RecentWriters {
        get { self.requests?.writers ?? RecentWriters() }
        set { self.requests = Requests(self.lastRequest, newValue) }
    }
    @Indirect var requests: Requests?
    package var idleReason: JobIdleReason = .none
    /// The number of consecutive runs that were lost with their host soon after they started (C12).
    package var losses: UInt8 = 0
    /// The number of consecutive failed runs, which determines the restart delay (C3).
    package var restarts: UInt32 = 0
    /// The holders and waiters if the key is used as a lock, and otherwise `nil`.
    @Indirect package var lock: LockState?
    /// The state of the job's current or former schedule (C7).
    @Indirect package var schedule: ScheduleState?
    /// The host that should run the job next (C9).
    package var destination: HostName? {
        get { self.directives?.destination }
        set { self.changeDirectives { $0.destination = newValue } }
    }
    package var move: JobMove? {
        get { self.directives?.move }
        set { self.changeDirectives { $0.move = newValue } }
    }
    /// The latest pause of the queue, which may have ended (C26).
    package var queuePause: SchedulePause? {
        get { self.directives?.queuePause }
        set { self.changeDirectives { $0.queuePause = newValue } }
    }
    package var window: MaintenanceWindow? {
        get { self.directives?.window }
        set { self.changeDirectives { $0.window = newValue } }
    }
    var succeededWork: SucceededWork? {
        get { self.directives?.succeededWork }
        set { self.changeDirectives { $0.succeededWork = newValue } }
    }
    var usedState: UsedState? {
        get { self.directives?.usedState }
        set { self.changeDirectives { $0.usedState = newValue } }
    }
    /// The fields of a later release, which a rewrite keeps.
    var unknownFields: UnknownFields {
        get { self.directives?.unknownFields ?? UnknownFields() }
        set { self.changeDirectives { $0.unknownFields = newValue } }
    }
    @Indirect private var directives: Directives?
    /// The hosts on which the job has recently failed (C15).
    package var hostFailures = JobFailuresByHost()
    /// The key's fencing token when the job's specification last changed.
    ///
    /// Runs with a higher token have the present specification.
    package var definitionToken: Token = 0
    /// The job's part in the latest deployment that has named it (C33).
    @Indirect package var mark: DeploymentMark?

    /// The rarely set fields that decide where and when the key's work runs, which share one box.
    private struct Directives: Hashable, Sendable {
        var destination: HostName?
        @Indirect var move: JobMove?
        var queuePause: SchedulePause?
        @Indirect var window: MaintenanceWindow?
        var succeededWork: SucceededWork?
        @Indirect var usedState: UsedState?
        var unknownFields = UnknownFields()
    }

    private mutating func changeDirectives(_ change: (inout Directives) -> Void) {
        var next = self.directives ?? Directives()
        change(&next)
        let isEmpty =
            next.destination == nil && next.move == nil && next.queuePause == nil
            && next.window == nil && next.succeededWork == nil && next.usedState == nil
            && next.unknownFields.isEmpty
        self.directives = isEmpty ? nil : next
    }

    /// The traces of user requests, which share one box because a lock has none.
    struct Requests: Hashable, Sendable {
        let last: Nonce?
        let writers: RecentWriters

        init?(_ last: Nonce?, _ writers: RecentWriters) {
            guard last != nil || !writers.writes.isEmpty else { return nil }
            self.last = last
            self.writers = writers
        }
    }

    package init() {}

    /// Whether the key has a job, a holder or a lock, and is therefore visible to users.
    package var isInUse: Bool { self.job != nil || self.holder != nil || self.lock != nil }

    /// Whether the record is a tombstone that can be garbage collected without losing information
    /// (X2).
    package var isEmpty: Bool {
        // mutant x2OpenMarkIsKept: false
        if self.mark?.isClosed == false { return false }
        // mutant x2LastTickIsKept: return !self.isInUse
        return !self.isInUse && self.schedule == nil
    }

    /// The fencing tokens of the key's current holders, whether it is a job or a lock.
    package var holderTokens: [Token] {
        let run = self.holder == nil ? [] : [self.token]
        return run + (self.lock?.holders.map(\.token) ?? [])
    }

    /// Returns whether the holding with `token` has ended.
    ///
    /// A lock can have several holders, so a token below the latest one may still be current (C5).
    package func hasHoldingEnded(_ token: Token) -> Bool {
        self.token >= token && !self.holderTokens.contains(token)
    }

    /// Whether the job should be running on some host.
    package var shouldRun: Bool {
        guard let job = self.job else { return false }
        guard job.isWanted, self.idleReason == .none, job.kind.hasOwnProcess else { return false }
        return job.kind != .scheduled || self.schedule?.shouldRun == true
    }

    /// Whether the job counts toward its host's load, for placement and for `holdfast balance`.
    package var countsAsLoad: Bool {
        self.shouldRun && self.kind?.countsAsLoad == true
    }

    /// Whether the running job can move to another host.
    ///
    /// A scheduled run or a job that runs at most once cannot move, because it would not restart
    /// there. Neither can a migration (C35).
    package var isMovable: Bool {
        guard let job = self.job, self.countsAsLoad else { return false }
        // mutant c9AtMostOnceJobStays: true
        return job.spec.restart.condition != .never && !job.kind.isMigration
    }
}

/// The session that holds a key, with the nonce that identifies this holding.
package struct Holder: Hashable, Sendable {
    package enum Phase: Hashable, Sendable {
        case starting
        case running(processID: Int32)
    }

    package var session: SessionID
    package var nonce: Nonce
    package var phase: Phase
    /// The generation of the job definition that this holding runs.
    package var generation: UInt64
    /// The time at which the current phase started, by the holder's wall clock.
    package var since: WallTime
    /// Whether the run has been launched and has yet to become ready.
    package var isAwaitingReadiness = false
    /// Whether the host has begun to stop the run, although the record may not ask for that (C16).
    package var isStopping = false
    /// The time from `since` until the run became ready.
    package var startupMilliseconds: UInt32 = 0
    /// The latest `RunStatus.text`.
    package var statusText: String?
    /// Why the run has failed although it continues (G32).
    package var failure: String?

    /// Whether the run has been launched and has become ready.
    package var isReady: Bool { self.phase != .starting && !self.isAwaitingReadiness }

    /// The recorded status of the run, or `nil` before its launch.
    package var status: RunStatus? {
        guard case .running(let processID) = self.phase else { return nil }
        return RunStatus(
            processID: processID, isReady: self.isReady, text: self.statusText,
            failure: self.failure)
    }

    /// Returns whether recording a status would change nothing.
    ///
    /// A failure stays, even if a guard of an earlier release has forgotten it.
    package func shows(_ status: RunStatus) -> Bool {
        var status = status
        status.failure = self.failure ?? status.failure
        return status == self.status
    }

    package init(
        session: SessionID, nonce: Nonce, phase: Phase, generation: UInt64, since: WallTime
    ) {
        self.session = session
        self.nonce = nonce
        self.phase = phase
        self.generation = generation
        self.since = since
    }
}

/// A job's specification and its desired state, as stored in the key's record.
package struct JobDefinition: Hashable, Sendable {
    /// The fields that are stored on the heap, to keep the definition small.
    private struct Details: Hashable, Sendable {
        var visibleRunFloor: Token = 0
        var revision: JobRevisionInfo?
    }

    var encodedSpec: EncodedJobSpec
    /// The value of `details`, or `nil` if that is empty.
    @Indirect private var storedDetails: Details?
    private var details: Details {
        get { self.storedDetails ?? Details() }
        set { self.storedDetails = newValue == Details() ? nil : newValue }
    }
    package var spec: JobSpec {
        get { self.encodedSpec.spec }
        set { self.encodedSpec = EncodedJobSpec(newValue) }
    }
    /// A counter that increases with each requested restart, and with each change that needs one.
    ///
    /// A run of an older generation is stopped and replaced.
    package var generation: UInt64
    /// Whether the job's desired state is started rather than stopped.
    package var isWanted: Bool {
        get { self.desiredState == .started }
        set { self.desiredState = newValue ? .started : .idle }
    }
    var desiredState: DesiredState
    /// Whether the job was created by `holdfast run` rather than from a jobs file.
    package var isTransient: Bool
    /// The fencing token above which runs belong to this job.
    ///
    /// The job's user may not see the output of earlier runs.
    ///
    /// The value increases when the job's user changes, when its role is lowered, and when a
    /// deleted job is defined again.
    package var visibleRunFloor: Token { self.storedDetails?.visibleRunFloor ?? 0 }

    /// Returns whether the run with `token` may execute a command of this definition (G24).
    ///
    /// A run that an administrator declared can outlive an operator's change of its job.
    package func mayCommand(run token: Token) -> Bool {
        self.spec.role == .administrator || token > self.visibleRunFloor
    }
    /// The job's revision and set, or `nil` if `holdfast run` or a queue created the job.
    package var revision: JobRevisionInfo? {
        get { self.storedDetails?.revision }
        set { self.details.revision = newValue }
    }

    package init(
        spec: JobSpec, generation: UInt64, isWanted: Bool, isTransient: Bool,
        visibleRunFloor: Token = 0
    ) {
        self.init(
            encodedSpec: EncodedJobSpec(spec), generation: generation, isWanted: isWanted,
            isTransient: isTransient, visibleRunFloor: visibleRunFloor)
    }

    init(
        encodedSpec: EncodedJobSpec, generation: UInt64, isWanted: Bool, isTransient: Bool,
        visibleRunFloor: Token, revision: JobRevisionInfo? = nil
    ) {
        self.encodedSpec = encodedSpec
        self.generation = generation
        self.desiredState = isWanted ? .started : .idle
        self.isTransient = isTransient
        self.details = Details(visibleRunFloor: visibleRunFloor, revision: revision)
    }
}

/// The reason why no host runs a job although the job has not been stopped.
package enum JobIdleReason: UInt8, Hashable, Sendable, CaseIterable {
    case none = 0
    /// The last run has ended, and the restart policy allows no further run.
    case finished = 1
    /// The job has reached its restart limit, or is a service that has exited as soon as it was deployed (C45).
    case gaveUp = 2
    /// The job runs at most once, and may have run on hosts that were lost before a recovery (R8).
    case held = 3

    /// The message that explains the `held` state to an operator.
    package static let heldText =
        "held because the job may have run before the recovery; use 'holdfast start' to run it"
}

/// The record of how, why and when a run of a job ended.
package struct RunOutcome: Hashable, Sendable {
    /// The way in which a run's process ended, or failed to start.
    package enum Termination: Hashable, Sendable {
        case exited(code: UInt8)
        case signalled(UInt8, dumpedCore: Bool)
        /// The launch failed at the given step, in the guard's numbering of launch steps.
        case launchFailed(step: UInt8, errorNumber: Int32)
        /// The host could not launch the job or declined to, for the given reason.
        case refused(String)
        /// The host's session was closed while it held the key.
        case lost
        /// The key was claimed, but the job was never launched.
        case neverStarted
    }

    /// The event that caused a run to end.
    package enum Cause: UInt8, Hashable, Sendable, CaseIterable {
        /// The run ended without any intervention by Holdfast.
        case spontaneous = 1
        /// A user stopped, restarted, updated or deleted the job.
        case stopped = 2
        /// The run's host lost quorum or, if the details have a message, the link of a floating address (G31).
        case fenced = 3
        case outOfMemory = 4
        /// The run's host was shutting down.
        case hostShutdown = 5
        /// The run exceeded the `timeout` of its schedule.
        case timedOut = 6
        /// The run's host handed the key over to another host (C9).
        case moved = 7
        /// The run did not become ready within its timeout.
        case notReady = 8
        /// The run failed its health check.
        case unhealthy = 9
        case preStartFailed = 10
        /// The job's command left a daemon behind, which could not be supervised or has died.
        case daemonExited = 11
        /// The job had no connection for its `idle_timeout`.
        case idle = 12
        /// The client of an attached run disconnected and did not come back.
        case clientLost = 13
        /// The host was refused a floating address of the run, for example by another machine (G30).
        case addressLost = 14
    }

    /// The classification of a finished run as successful, failed or interrupted.
    package enum Status: Hashable, Sendable {
        case succeeded
        /// The process failed, could not be launched, ran out of memory or timed out.
        case failed
        /// The host was lost, lost quorum or shut down, so the progress of the run is unknown.
        case interrupted
        /// The run was stopped or moved on request, or never started.
        case none
    }

    package var token: Token
    package var session: SessionID
    package var termination: Termination
    package var cause: Cause
    /// The time at which the run ended, by the wall clock of the reporting host.
    package var endedAt: WallTime
    package var duration: Duration
    /// The resource use of the run and the explanation of its end.
    ///
    /// If the launch could not change to the job's directory, `message` is the name of the host's
    /// default job user.
    package var details: RunDetails

    package init(
        token: Token, session: SessionID, termination: Termination, cause: Cause, endedAt: WallTime,
        duration: Duration,
        details: RunDetails = RunDetails()
    ) {
        self.details = details
        self.token = token
        self.session = session
        self.termination = termination
        self.cause = cause
        self.endedAt = endedAt
        self.duration = duration
    }

    package var status: Status { self.termination.status(cause: self.cause, self.details) }
}

extension RunOutcome.Termination {
    package func status(cause: RunOutcome.Cause, _ details: RunDetails) -> RunOutcome.Status {
        switch self {
        case .lost: return .interrupted
        case .neverStarted: return .none
        case .launchFailed, .refused: return .failed
        case .exited, .signalled: break
        }
        return switch cause {
        case .fenced, .hostShutdown: .interrupted
        case .stopped, .moved, .idle: .none
        case .timedOut, .outOfMemory, .notReady, .unhealthy, .preStartFailed, .daemonExited,
            .clientLost, .addressLost:
            .failed
        case .spontaneous:
            (self == .exited(code: 0)) != details.isExitCodeOverridden ? .succeeded : .failed
        }
    }
}
