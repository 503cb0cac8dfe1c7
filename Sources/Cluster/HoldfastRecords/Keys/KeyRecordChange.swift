package import HoldfastCore

/// A change function for the record of a job or lock (P1), represented as a value that can be
/// forwarded and retried.
package enum KeyRecordChange: Hashable, Sendable {
    /// Defines a job or updates its definition.
    ///
    /// An identical specification changes nothing.
    case declare(JobSpec, request: Nonce)
    /// Stages, makes or judges a change of a deployment (C33).
    indirect case deploy(DeploymentStep, at: WallTime)
    /// Defines and starts a job for `holdfast run`.
    ///
    /// The change is rejected if the key is already running, or waits for a user's `start` (C23). A
    /// declared job keeps its definition. The copy of a stored template starts that key (C38).
    case run(JobSpec, request: Nonce)
    /// Deletes the job, unless a revision is named and the job has another one (C25).
    ///
    /// If the job is running, its host stops it.
    case remove(request: Nonce, revision: UInt64? = nil)
    /// Starts the job.
    ///
    /// Ticks that were due while it was stopped, through the cluster time `endedAt`, never run.
    case start(request: Nonce, at: WallTime)
    /// Starts, restarts or stops the job, unless a user has stopped it (C23).
    case automatic(AutomaticJobChange, request: Nonce, at: WallTime)
    /// Stops the job until a user starts or restarts it.
    case stop(request: Nonce)
    /// Acts like `stop`, but first gives an absent key this copy of its template (C38).
    case stopTemplateKey(JobSpec, request: Nonce)
    /// Stops the current run and starts a new one without delay.
    ///
    /// If the job is not running, this acts like `start`.
    case restart(request: Nonce, at: WallTime)
    /// Makes `session` the holder, if the job should run and the key is free or its holder's
    /// session is closed (C1).
    case claim(session: SessionID, nonce: Nonce, at: WallTime)
    /// Acts like `claim`, but only if the key is free and has no restart delay or destination.
    ///
    /// A host proposes it before it knows the record that the claim will find (C20).
    case claimWithoutDelay(session: SessionID, nonce: Nonce, at: WallTime)
    /// Records that the holder has launched the process, or that the run's status has changed (C16).
    case started(
        nonce: Nonce, processID: Int32, at: WallTime, isReady: Bool = true, text: String? = nil,
        isStopping: Bool = false, failure: String? = nil)
    /// Frees the key after all processes of the holding have ended and its token is revoked (C8).
    case free(nonce: Nonce, ExitReport)
    /// Ends a holding whose session is closed, without claiming the key for a new run.
    case reap(at: WallTime)
    case lock(LockChange)
    case schedule(ScheduleChange)
    /// Records a move or its next phase, unless the key's token has changed (C9, C32).
    indirect case move(JobMove, Token)
    /// Moves the job at a user's request, whether it is running, in backoff or abandoned (C9).
    case requestMove(to: HostName, request: Nonce, needsTurn: Bool = false)
    /// Replaces the pause of a queue, or resumes the queue if the pause is `nil` (C26).
    case pauseQueue(SchedulePause?, request: Nonce)
    indirect case window(WindowChange, request: Nonce, at: WallTime)
    /// Makes a change, and puts a schedule or a queue that it creates into a maintenance window (C40).
    indirect case joiningWindow(KeyRecordChange, WindowEntry)

    /// The holder's report of how its run ended, sent when it frees the key.
    package struct ExitReport: Hashable, Sendable {
        package var termination: RunOutcome.Termination
        package var cause: RunOutcome.Cause
        package var endedAt: WallTime
        package var duration: Duration
        package var details: RunDetails
        /// Whether the holder knows another available host that has not tried the job (C15).
        package var hasUntriedHost = false
        /// Why the run has failed, whatever its exit status (G32).
        package var failure: String?

        package init(
            termination: RunOutcome.Termination, cause: RunOutcome.Cause, endedAt: WallTime,
            duration: Duration,
            details: RunDetails = RunDetails(), failure: String? = nil
        ) {
            self.failure = failure
            self.details = details
            self.termination = termination
            self.cause = cause
            self.endedAt = endedAt
            self.duration = duration
        }
    }

    package enum Result: Hashable, Sendable {
        case write(KeyRecord)
        /// The record stays unchanged, because it is already in the requested state or the change
        /// is rejected.
        case keep(Refusal)
        /// The ballot's counter is not above the record's token, so the proposer must retry with a
        /// higher ballot (P12).
        case needsCounter(above: UInt64)
    }

    package enum Refusal: UInt8, Hashable, Sendable, CaseIterable {
        /// The record is already in the requested state.
        case already = 1
        case unknownKey = 2
        /// The key is held by a session that is not known to be closed, or the requesting session
        /// is closed.
        case held = 3
        /// The job should not run at this time.
        case notWanted = 4
        /// The job is already running.
        case running = 5
        /// The job has no schedule, or is not a queue.
        case notScheduled = 6
        /// The key already has a job definition, which conflicts with the requested lock or run.
        case declared = 20
        /// A job cannot be defined, because the key is a lock that has holders or waiters.
        case locked = 21
        /// The lock's current holders or waiters requested a different number of permits.
        case otherPermits = 22
        case queueFull = 23
        /// The new record would be too large to decode (P1).
        case tooLarge = 24
        /// The job does not have the revision that the change expects (C25).
        case conflict = 30
        /// A deployment is changing the job (C33).
        case deploying = 31
        /// The job is a running migration (C35).
        case migrating = 32
    }

    /// Applies the change to the record that a ballot found.
    ///
    /// - Parameters:
    ///   - record: The current record, or `nil` if the register is empty.
    ///   - counter: The counter of the ballot that would write the result.
    ///   - isClosed: Returns whether the close of a session is known to be chosen (C1).
    /// - Returns: The record to propose, or the reason why the register stays unchanged.
    package func apply(
        to record: KeyRecord?, counter: UInt64, isClosed: (SessionID) -> Bool
    ) -> Result {
        let result = self.evaluate(on: record, counter: counter, isClosed: isClosed)
        guard case .write(var next) = result,
            next.move != nil || (next.holder == nil && next.job?.isTransient == true)
        else { return result }
        next.endObsoleteMove()
        if next.job?.isTransient == true { next.dropCopiedDefinition() }
        return .write(next)
    }

    private func evaluate(on record: KeyRecord?, counter: UInt64, isClosed: (SessionID) -> Bool)
        -> Result
    {
        var next = record ?? KeyRecord()
        // mutant c11SlotRefusesUsers: false
        if next.kind == .task, self.isForbiddenForSlot { return .keep(.declared) }
        switch self {
        case .declare where next.mark?.isPending == true,
            .schedule(.declare) where next.mark?.isPending == true,
            .run where next.mark?.isPending == true && next.job?.isTransient != false,
            .stopTemplateKey where next.mark?.isPending == true && next.job == nil,
            .restart where next.mark?.isInProgress == true:
            return .keep(.deploying)
        case .declare(let spec, let request):
            guard next.removeAbandonedLock(isClosed) else { return .keep(.locked) }
            return Self.declare(spec, request, isTransient: false, counter: counter, &next)
        case .deploy(let step, let now):
            return step.apply(to: next, at: now, counter: counter, isClosed: isClosed)
        case .run(let spec, let request):
            guard next.removeAbandonedLock(isClosed) else { return .keep(.locked) }
            if let task = spec.task { return next.assigning(task, spec, request, counter: counter) }
            return Self.run(spec, request, counter: counter, &next)
        case .start where next.isTemplateKey && next.holder != nil && next.shouldRun:
            return .keep(.already)
        case .start(let request, _) where next.isTemplateKey,
            .restart(let request, _) where next.isTemplateKey,
            .remove(let request, nil) where next.isTemplateKey:
            // C38: only a caller starts the next run, with the definition that is current then.
            next.retireTemplateKey()
            next.lastRequest = request
            return .write(next)
        case .stopTemplateKey(let spec, let request):
            guard next.removeAbandonedLock(isClosed) else { return .keep(.locked) }
            if next.job == nil {
                _ = Self.declare(spec, request, isTransient: true, counter: counter, &next)
            }
            return Self.stop(request: request)
                .evaluate(on: next, counter: counter, isClosed: isClosed)
        case .remove(let request, let revision):
            guard next.job != nil || next.awaitsCreation else { return .keep(.unknownKey) }
            // mutant c25DeletionNamesRevision: true
            guard revision ?? next.revisionNumber == next.revisionNumber else {
                return .keep(.conflict)
            }
            // mutant c33DeletionClosesMark: ()
            next.closeMark(isCommitted: true)
            next.endSchedule()
            next.forgetJob()
            next.lastRequest = request
            return .write(next)
        case .start(let request, let now):
            guard var job = next.job else { return .keep(.unknownKey) }
            let isStarted = next.shouldRun || (next.isScheduled && job.isWanted)
            let isDelayed = next.holder == nil && next.delay > .zero
            guard !isStarted || next.isGoingIdle || isDelayed else { return .keep(.already) }
            // An attached job cannot run without a client, and its client waits for only one run.
            guard job.kind != .attached else { return .keep(.declared) }
            next.endStop(at: now)
            job.isWanted = true
            if next.hasStoppedRun {
                // A new generation would repeat a tick.
                if next.isScheduled { next.holder?.isStopping = true } else { job.generation += 1 }
            }
            return Self.write(job, request, &next)
        case .automatic(let change, let request, let now):
            guard let job = next.job, change.affects(next) else { return .keep(.already) }
            if case .noteKey(_, let hasWorked) = change {
                var totals = next.totals ?? RunTotals()
                totals.definitionRuns.hasSucceeded = hasWorked
                totals.definitionRuns.hasFailed = totals.definitionRuns.hasFailed || !hasWorked
                next.totals = totals
                next.lastRequest = request
                return .write(next)
            }
            if case .forget = change {
                next.retireTemplateKey()
                next.lastRequest = request
                return .write(next)
            }
            guard change != .restart else { return Self.restart(job, request, now, &next) }
            return Self.start(request: request, at: now)
                .apply(to: record, counter: counter, isClosed: isClosed)
        case .stop(let request):
            guard var job = next.job else { return .keep(.unknownKey) }
            guard job.isWanted || job.canStartOnDemand || next.isStoppedByWindow else {
                return .keep(.already)
            }
            // C40: the job stays stopped when the window closes.
            // mutant c40OwnStopStays: next.window
            next.window = next.window?.pause.map { MaintenanceWindow(pause: $0) }
            let isKeyHeld = next.holder != nil
            next.schedule?.cancelPendingTicks(
                isKeyHeld: isKeyHeld, historyLimit: job.spec.schedule?.historyLimit)
            job.stopForUser()
            // C38: a `start` must not spare the keys that this change has condemned.
            if next.isTemplate { job.generation += 1 }
            // C23: a restart that has not reached the job yet must not start it again.
            if next.mark?.isPending == true, next.mark?.attempt.change == .restart {
                next.mark?.attempt.change = .keep
            }
            return Self.write(job, request, &next)
        case .restart(let request, let now):
            guard let job = next.job else { return .keep(.unknownKey) }
            // mutant c35MigrationIsNotRestarted: false
            if next.runsMigration, !job.isTransient { return .keep(.migrating) }
            return Self.restart(job, request, now, &next)
        case .claim(let session, let nonce, let now):
            return Self.claim(session, nonce, now, &next, counter, isClosed)
        case .claimWithoutDelay(let session, let nonce, let now):
            // mutant c20DelayIsObeyed: true
            guard next.isClaimableWithoutDelay else { return .keep(.notWanted) }
            return Self.claim(session, nonce, now, &next, counter, isClosed)
        case .started(
            let nonce, let processID, let now, let isReady, let text, let isStopping, let failure):
            guard var holder = next.holder,
                // mutant p9ReleaseByNonce: true
                holder.nonce == nonce
            else { return .keep(.already) }
            // C16: a ready run stays ready, so this change was overtaken by a later one.
            guard isReady || !holder.isReady else { return .keep(.already) }
            if holder.phase == .starting {
                holder.since = now
                next.recordTickStart(at: now)
            }
            if isReady, !holder.isReady {
                holder.startupMilliseconds = UInt32(
                    clamping: now.milliseconds - holder.since.milliseconds)
            }
            holder.phase = .running(processID: processID)
            holder.isAwaitingReadiness = !isReady
            holder.statusText = text
            if isStopping { holder.isStopping = true }
            holder.failure = holder.failure ?? failure
            guard holder != next.holder else { return .keep(.already) }
            next.holder = holder
            return .write(next)
        case .free(let nonce, let report):
            // P9: end only the holding that the change names.
            guard let holder = next.holder,
                // mutant p9ReleaseByNonce: true
                holder.nonce == nonce
            else { return .keep(.already) }
            next.endHolding(holder, report)
            return .write(next)
        case .reap(let now):
            guard let holder = next.holder else { return .keep(.already) }
            guard isClosed(holder.session) else { return .keep(.held) }
            next.loseHolding(holder, at: now)
            return .write(next)
        case .lock(let change):
            return change.apply(to: next, counter: counter, isClosed: isClosed)
        case .schedule(let change):
            return change.apply(to: next, counter: counter, isClosed: isClosed)
        case .move(let move, let token):
            guard next.isMovable else { return .keep(.notWanted) }
            return next.token == token && next.advance(move) ? .write(next) : .keep(.already)
        case .requestMove(let host, let request, let needsTurn):
            guard next.job != nil else { return .keep(.unknownKey) }
            if next.idleReason == .gaveUp { next.idleReason = .none }
            guard next.isMovable else { return .keep(.notWanted) }
            let stays = next.holder?.session.host == host && !next.isLeaving
            guard !stays || next.move?.phase == .waiting else { return .keep(.already) }
            Self.resetRestartState(&next)
            let origin = (next.holder?.session ?? next.lastOutcome?.session)?.host ?? host
            let move = JobMove(after: next, from: origin, to: host, needsTurn: needsTurn)
            next.begin(stays ? move.advanced(to: .done) : move)
            next.lastRequest = request
            return .write(next)
        case .pauseQueue(let pause, let request):
            guard let job = next.job else { return .keep(.unknownKey) }
            guard job.kind == .queue else { return .keep(.notScheduled) }
            if pause == nil { next.dropWindowPause() }
            guard next.queuePause != pause || next.window != record?.window else {
                return .keep(.already)
            }
            next.queuePause = pause
            next.lastRequest = request
            return .write(next)
        case .window(let change, let request, let now):
            return change.apply(to: next, request, at: now)
        case .joiningWindow(let change, let window):
            let result = change.evaluate(on: record, counter: counter, isClosed: isClosed)
            guard case .write(var created) = result, created.canBePaused, !next.canBePaused else {
                return result
            }
            created.join(window, at: window.pause?.since ?? WallTime(milliseconds: 0))
            return .write(created)
        }
    }

    /// Whether the change would rerun the task in a queue's slot, or erase the slot's turn (C11).
    private var isForbiddenForSlot: Bool {
        switch self {
        case .declare, .remove, .start, .automatic, .restart, .schedule, .requestMove: true
        case .deploy, .pauseQueue, .stopTemplateKey, .window, .joiningWindow: true
        case .run(let spec, _): spec.kind != .task
        case .stop, .claim, .claimWithoutDelay, .started, .free, .reap, .lock, .move: false
        }
    }

    /// Returns whether `record` shows that this change was already applied (P9).
    package func isApplied(in record: KeyRecord?) -> Bool {
        guard let record else { return false }
        switch self {
        case .declare(_, let request), .run(_, let request), .remove(let request, _),
            .start(let request, _), .stop(let request), .restart(let request, _),
            .automatic(_, let request, _), .requestMove(_, let request, _),
            .pauseQueue(_, let request), .stopTemplateKey(_, let request),
            .window(_, let request, _):
            return record.lastRequest == request
        case .joiningWindow(let change, _): return change.isApplied(in: record)
        case .deploy(let step, _): return step.isApplied(in: record)
        case .claim(_, let nonce, _), .claimWithoutDelay(_, let nonce, _):
            return record.holder?.nonce == nonce
        case .started(
            let nonce, let processID, _, let isReady, let text, let isStopping, let failure):
            guard let holder = record.holder, holder.nonce == nonce else { return false }
            let status = RunStatus(
                processID: processID, isReady: isReady, text: text, failure: failure)
            return holder.shows(status) && (!isStopping || holder.isStopping)
        case .lock(.acquire(let entry, _, _)):
            return record.lock?.contains(entry.nonce, of: entry.session) ?? false
        case .free, .reap, .lock, .move:
            return false
        case .schedule(let change):
            return change.isApplied(in: record)
        }
    }

    /// Whether applying the change twice is harmless, so that a retry need not report `unknown`
    /// (P9).
    ///
    /// A repeated claim or lock request gets a higher token. The other such changes name one
    /// specific holding.
    package var isSafeToRepeat: Bool {
        switch self {
        case .claim, .claimWithoutDelay, .started, .free, .reap, .lock, .move, .deploy: true
        case .schedule(let change): change.request == nil
        case .declare, .run, .remove, .start, .automatic, .stop, .restart, .requestMove: false
        case .pauseQueue, .stopTemplateKey, .window: false
        case .joiningWindow(let change, _): change.isSafeToRepeat
        }
    }

    private static func run(
        _ spec: JobSpec, _ request: Nonce, counter: UInt64, _ next: inout KeyRecord
    ) -> Result {
        let isCopy = spec.kind == .templateKey
        guard var job = next.job else {
            return Self.declare(spec, request, isTransient: true, counter: counter, &next)
        }
        // A queue neither replaces an existing job nor is replaced by one.
        guard spec.kind.hasOwnProcess, job.kind.hasOwnProcess else { return .keep(.declared) }
        if next.shouldRun, next.holder != nil { return .keep(.running) }
        // C14: a second sender of an alert, or a repeated request, must not run it again.
        if AlertJobRules.isSameMessage(spec, job.spec) { return .keep(.already) }
        guard job.isTransient else {
            guard !next.shouldRun else { return .keep(.already) }
            guard !isCopy, spec.kind != .attached,
                AutomaticJobChange.startForConnection.affects(next)
            else { return .keep(.declared) }
            if next.hasStoppedRun { job.generation += 1 }
            job.isWanted = true
            return Self.write(job, request, &next)
        }
        // mutant c23RunObeysStop: true
        guard !next.awaitsUser else { return .keep(.notWanted) }
        guard isCopy == next.isTemplateKey else { return .keep(.declared) }
        if isCopy, next.holder != nil { return .keep(.already) }
        // Another request must not end the restart delay.
        if next.shouldRun, isCopy || job.spec == spec { return .keep(.already) }
        // mutant c38FailedKeyKeepsDelay: false
        guard isCopy, job.spec == spec else {
            return Self.declare(spec, request, isTransient: true, counter: counter, &next)
        }
        next.job?.isWanted = true
        next.lastRequest = request
        return .write(next)
    }

    private static func declare(
        _ spec: JobSpec, _ request: Nonce, isTransient: Bool, counter: UInt64,
        _ next: inout KeyRecord
    ) -> Result {
        // A scheduled job must be defined with a `ScheduleChange`, which carries the current time.
        guard spec.kind != .scheduled else { return .keep(.notWanted) }
        if let job = next.job, job.spec == spec, job.isTransient == isTransient, !isTransient {
            return .keep(.already)
        }
        next.endSchedule()
        next.clearOutcomeOfDeletedJob()
        let isDeclared = !isTransient && next.job?.isTransient == false
        // A file can take over a job from `holdfast run`.
        let isSameJob = isDeclared || (!isTransient && next.hasUnknownOutcome)
        // mutant c35SuccessOutlastsSettings: false
        let keepsOutcome = isSameJob && next.keepsOutcome(changingTo: spec)
        if keepsOutcome { next.keepUsedState(for: spec) } else { next.prepare(for: spec) }
        let isSame = keepsOutcome || next.job?.spec.isRunEquivalent(to: spec) == true
        // A change that restarts no running job must not repeat a finished one either.
        let staysIdle = keepsOutcome || (isSame && isDeclared && next.idleReason == .finished)
        let idleReason = staysIdle && next.idleReason != .gaveUp ? next.idleReason : .none
        let previous = isTransient || next.job?.isTransient == true ? nil : next.job
        let isStopped = previous?.isStoppedByUser == true
        let isWanted =
            isTransient || previous?.isWanted == true || (spec.start == .automatic && !isStopped)
        // A holding can outlive its job definition. The generation continues from the holder's, so
        // that the old run is recognized as outdated.
        let generation = next.job?.generation ?? next.holder?.generation ?? 0
        let keepsRun = isSame && !(isWanted && next.hasStoppedRun)
        var nextGeneration = generation + (keepsRun ? 0 : 1)
        if spec.kind == .template {
            // C38: a change spares the keys that run, but those of a deleted template must end.
            nextGeneration = next.isTemplate ? generation : max(generation + 1, counter)
        }
        next.job = JobDefinition(
            spec: spec, generation: nextGeneration, isWanted: isWanted,
            isTransient: isTransient,
            visibleRunFloor: next.visibleRunFloor(for: spec, counter: counter))
        if isStopped { next.job?.stopForUser() }
        Self.resetRestartState(&next)
        next.idleReason = idleReason
        next.lastRequest = request
        return .write(next)
    }

    private static func restart(
        _ job: JobDefinition, _ request: Nonce, _ now: WallTime, _ next: inout KeyRecord
    ) -> Result {
        guard job.kind != .attached else { return .keep(.declared) }
        var job = job
        next.endStop(at: now)
        job.isWanted = true
        job.generation += 1
        return Self.write(job, request, &next)
    }

    private static func write(
        _ job: JobDefinition, _ request: Nonce, _ next: inout KeyRecord
    ) -> Result {
        next.job = job
        Self.resetRestartState(&next)
        next.lastRequest = request
        return .write(next)
    }

    fileprivate static func resetRestartState(_ next: inout KeyRecord) {
        next.restarts = 0
        next.losses = 0
        next.delay = .zero
        next.recentExitTimes = []
        next.idleReason = .none
        next.destination = nil
        // C15: the job starts on the host whose turn it is, not on the one that failed last.
        next.hostFailures.startRound()
    }

    private static func claim(
        _ session: SessionID, _ nonce: Nonce, _ now: WallTime, _ next: inout KeyRecord,
        _ counter: UInt64, _ isClosed: (SessionID) -> Bool
    ) -> Result {
        guard let job = next.job, next.shouldRun else { return .keep(.notWanted) }
        // C1: a holder is replaced only if its session is known to be closed.
        // mutant c1HolderIsClosed: false
        if let holder = next.holder, !isClosed(holder.session) { return .keep(.held) }
        // No host would launch the claim of a closed session.
        if isClosed(session) { return .keep(.held) }
        if let holder = next.holder {
            next.loseHolding(holder, at: now)
            guard next.shouldRun, next.canStart(at: now) else { return .write(next) }
            // C12: the backoff of a service starts when this record is chosen.
            if !next.isScheduled, next.delay > .zero { return .write(next) }
        }
        guard next.canStart(at: now) else { return .keep(.notWanted) }
        if next.skipExpiredTick(at: now), !next.shouldRun { return .write(next) }
        // P12: the new token must be greater than every earlier token.
        // mutant p12TokenRises: true
        guard counter > next.token else { return .needsCounter(above: next.token) }
        // mutant c11AboveLastRun: false
        if let floor = next.task?.tokenFloor, counter <= floor {
            return .needsCounter(above: floor)
        }
        next.token = counter
        next.holder = Holder(
            session: session, nonce: nonce, phase: .starting, generation: job.generation,
            since: now)
        next.destination = nil
        if next.isScheduled { next.schedule?.run?.token = counter }
        return .write(next)
    }
}

extension KeyRecord {
    /// Whether the run was asked to stop, which a start must not take back (C16).
    fileprivate var hasStoppedRun: Bool {
        // mutant c16StopIsFinal: false
        (self.holder != nil && self.job?.isWanted == false) || self.isGoingIdle
    }

    /// Prepares a job for a user's start, after which only the ticks of a maintenance window can catch up.
    fileprivate mutating func endStop(at now: WallTime) {
        if self.job?.isWanted == false, !self.isStoppedByWindow { self.schedule?.restart(at: now) }
        self.changeWindow(at: now) { $0.stop = nil }
    }

    /// Whether the host is stopping a run whose end may leave the job idle (C39).
    var isGoingIdle: Bool {
        guard let holder = self.holder, holder.isStopping, let job = self.job else { return false }
        return job.spec.port?.idleTimeout != nil && holder.generation == job.generation
    }

    /// Whether only a user's `start` or `delete` lets the key run again (C23).
    ///
    /// An attached job does not count, because its own client stops it.
    package var awaitsUser: Bool {
        guard let job = self.job, job.kind != .attached else { return false }
        return job.isStoppedByUser || self.idleReason == .gaveUp || self.idleReason == .held
    }

    /// Deletes the job, and keeps only the key's token and its last outcome.
    mutating func forgetJob() {
        self.job = nil
        self.queuePause = nil
        self.hostFailures = JobFailuresByHost()
        self.window = nil
        self.succeededWork = nil
        self.usedState = nil
        KeyRecordChange.resetRestartState(&self)
    }

    /// Whether the job should run, and no holder, restart delay or move stands in the way (C20).
    package var isClaimableWithoutDelay: Bool {
        self.holder == nil && self.delay == .zero && self.destination == nil && self.shouldRun
    }

    /// Drops what an idle slot or a delivered alert has copied from the definition of its queue or job.
    ///
    /// Users cannot change the copy, so a field in it would outlive its removal and block a rollback. The
    /// user and the role remain, because they decide who may read the output.
    package mutating func dropCopiedDefinition() {
        guard self.holder == nil, !self.shouldRun, let spec = self.job?.spec else { return }
        // An alert that was given up is reported, and can be started again.
        let isOver = self.idleReason == .finished
        let isDelivered = isOver && AlertJobRules.isSameMessage(spec, spec)
        guard spec.kind == .task || isDelivered else { return }
        var rest = JobSpec(
            command: spec.command, user: spec.user, restart: RestartPolicy(condition: .never))
        rest.task = spec.task
        rest.hook = spec.hook
        rest.role = spec.role
        if spec.kind != .task {
            rest.environment = spec.environment.filter { $0.name.hasPrefix("HOLDFAST_ALERT") }
        }
        rest.leftovers = rest.absentLeftovers
        self.job?.spec = rest
    }

    /// Clears the last outcome when a deleted job is defined again, because the new job has never
    /// run.
    ///
    /// The deletion itself keeps the outcome for hosts and clients that have not seen it yet.
    mutating func clearOutcomeOfDeletedJob() {
        if self.job == nil, self.holder == nil {
            self.lastOutcome = nil
            self.totals = nil
        }
    }

    /// Returns the `visibleRunFloor` for a new definition of the job.
    func visibleRunFloor(for spec: JobSpec, counter: UInt64) -> Token {
        // Runs of the default user are visible only to clients that may see everything.
        if spec.user == nil, spec.role == .administrator { return 0 }
        if let job = self.job, job.spec.user == spec.user, job.spec.role <= spec.role {
            return job.visibleRunFloor
        }
        // X1: a garbage-collected key may have had runs that no record shows.
        return self.token == 0 ? counter : self.token
    }

    /// Removes the lock if all of its holders and waiters belong to closed sessions.
    ///
    /// - Returns: `false` if another session holds the lock or waits for it.
    mutating func removeAbandonedLock(_ isClosed: (SessionID) -> Bool) -> Bool {
        guard self.lock?.isInUse(isClosed) != true else { return false }
        self.lock = nil
        return true
    }
}
