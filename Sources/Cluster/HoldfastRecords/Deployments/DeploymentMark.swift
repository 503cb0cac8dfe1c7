package import HoldfastCore

/// The part of the latest deployment that concerns one job, stored in that job's record (C33).
///
/// A mark stays after its deployment has ended, because its number fences all earlier deployments.
///
///     staged ──▶ waiting ──turn──▶ started ──▶ succeeded ──▶ failed
///        └──────────┴──▶ blocked      └────────────────────────▲
package struct DeploymentMark: Hashable, Sendable {
    /// The effect of a target on its job.
    package enum Change: UInt8, Hashable, Sendable, CaseIterable {
        case keep = 0
        case create = 1
        case replace = 2
        case restart = 3
        case delete = 4

        /// Whether the job gets another definition, or loses its own.
        package var isRelease: Bool { self != .keep && self != .restart }
    }

    package enum Phase: UInt8, Hashable, Sendable, CaseIterable {
        case staged = 0
        /// The ready run continues until it has the turn of its pool (C32).
        case waiting = 1
        /// The change will not be made.
        case blocked = 2
        /// The change was made, and the job is being watched.
        case started = 3
        case succeeded = 4
        case failed = 5

        /// Whether the change has yet to be made, and still can be.
        package var isPending: Bool { self == .staged || self == .waiting }
        package var isApplied: Bool { self == .started || self == .succeeded || self == .failed }
    }

    /// The progress of one change: the requested one, or its revert.
    package struct Attempt: Hashable, Sendable {
        package var change: Change
        package var phase = Phase.staged
        /// The runs with a higher fencing token decide the outcome.
        package var baseline: Token = 0
        /// The latest of those runs that has failed, after which another host may have succeeded.
        @Indirect package var failedRun: RunOutcome?
        /// Whether the job has failed after it had succeeded, which counts while the deployment is open.
        package var hasRelapsed = false
        /// The number of runs that their host or an operator has ended.
        package var interruptions: UInt8 = 0
        /// A reason or remark that completes a sentence about the job.
        package var note: String?

        package init(_ change: Change) { self.change = change }
    }

    /// The number of the deployment.
    package var number: UInt64
    /// The index of the request that has staged the job, among those of the deployment.
    package var batch: UInt32 = 0
    /// Whether the job belongs to a pool.
    package var isInstance = false
    package var isRestoration = false
    /// Whether the deployment can no longer change the job.
    package var isClosed = false
    /// The highest revision number that the job has had, which outlasts its deletion.
    package var lastRevision: UInt64 = 0
    /// The fencing token of the last run that a deployment has seen working, or 0 (C32).
    package var provenToken: Token = 0
    /// The rollback point that the deployment gives the job, unless it leaves the job's pool unchanged (C37).
    package var point: RollbackPoint?
    /// The point that an earlier deployment has given the job.
    package var earlierPoint: RollbackPoint?
    /// Whether the job has missed the change of a committed deployment, and no later one has reached it.
    package var isBehind = false
    package var attempt: Attempt
    /// The requested change, once `attempt` has become its revert.
    @Indirect package var reverted: Attempt?
    /// The change that has yet to be made.
    @Indirect package var target: DeploymentTarget?
    /// The ticks that the change or its revert has kept from running under this name (C47).
    @Indirect package var givenUp: TickSpan?

    package init(_ number: UInt64, _ change: Change) {
        self.number = number
        self.attempt = Attempt(change)
    }

    package var isRevert: Bool { self.reverted != nil }
    package var isPending: Bool { !self.isClosed && self.attempt.phase.isPending }
    package var isInProgress: Bool {
        self.isPending || (!self.isClosed && self.attempt.phase == .started)
    }
}

extension KeyRecord {
    /// The number of the latest deployment that has marked the job, or 0.
    package var fence: UInt64 { self.mark?.number ?? 0 }

    /// Whether the latest deployment has stopped a run of the job, and has seen its successor work.
    package var hasProvenChange: Bool {
        guard let attempt = self.mark?.attempt else { return false }
        return [.replace, .restart].contains(attempt.change) && attempt.phase == .succeeded
            && self.isServing
    }

    /// Whether the job does not exist yet, and a deployment is about to create it.
    package var awaitsCreation: Bool {
        self.job == nil && self.mark?.isPending == true && self.mark?.attempt.change == .create
    }

    /// Whether the mark must be closed after its deployment has ended.
    ///
    /// Any other mark can do no harm, and staying open saves a write for each job.
    package var hasLooseMark: Bool {
        guard let mark = self.mark, !mark.isClosed else { return false }
        return self.job == nil || mark.attempt.phase != .succeeded
    }

    /// Whether a revert has found no earlier release for a job that its deployment had changed.
    package var keepsRevertedRelease: Bool {
        self.mark?.reverted?.change == .replace && self.mark?.attempt.change == .keep
            && self.job?.revision?.lineage.release == self.fence
    }

    /// Whether the job is a migration whose run nothing but its user may end (C35).
    package var runsMigration: Bool {
        guard let holder = self.holder, let job = self.job, holder.generation == job.generation
        else { return false }
        return self.shouldRun && job.kind.isMigration
    }

    /// Whether the staged change must wait for the job's own running migration (C35).
    ///
    /// A service with the same work shows that the run was never meant to end.
    package var isDelayedByMigration: Bool {
        guard self.runsMigration, self.isInterruptedByMark else { return false }
        guard let new = self.mark?.target?.spec, new.kind == .service else { return true }
        // mutant c35ServiceReplacesItsRun: true
        return self.job?.spec.hasSameWork(as: new) != true
    }

    /// Whether the staged change would interrupt a tick or a manual run, which it lets finish (C47).
    package var isDelayedByTick: Bool {
        self.isScheduled && self.holder != nil && self.shouldRun && self.isInterruptedByMark
            && self.mark?.attempt.change.isRelease == true
    }

    /// The staged definition, or else the present one if it can still run.
    package var upcomingSpec: JobSpec? {
        let staged = self.mark?.isPending == true ? self.mark?.target?.spec : nil
        return staged ?? (self.canRun ? self.job?.spec : nil)
    }

    /// Whether the job has a process or can get one, unlike a queue or a job that has finished.
    package var canRun: Bool {
        switch self.kind {
        case nil: self.awaitsCreation
        case .service, .scheduled, .template, .templateKey: true
        case .oneTime, .untilSuccess, .task, .attached, .hook:
            self.idleReason != .finished || self.holder != nil
        case .queue, .clusterAlerts: false
        }
    }

    /// Whether the job's one run has reported a failure or has not begun, so that `apply` may repeat it (C35).
    package var hasRepeatableFailure: Bool {
        guard self.awaitsSuccess, self.idleReason == .finished, self.holder == nil,
            let run = self.standingFailure, run.status == .failed
        else { return false }
        if case .exited = run.termination, run.cause == .spontaneous { return true }
        return run.failedBeforeCommand
    }

    /// The last run, if it has left the present definition of a job without a schedule failed.
    package var standingFailure: RunOutcome? {
        guard let last = self.lastOutcome, last.token > self.definitionToken, !self.isScheduled,
            self.job?.isWanted == true
        else { return nil }
        let isDown =
            self.idleReason == .none
            ? last.status == .failed && self.restarts > 0 && !self.isServing
            : last.status == .failed || last.status == .interrupted
        return isDown ? last : nil
    }

    /// Ends the deployment's hold on the job, and notes what it has left unfinished (C37).
    package mutating func closeMark(isCommitted: Bool) {
        guard var mark = self.mark, !mark.isClosed else { return }
        let change = mark.attempt.change
        let phase = mark.attempt.phase
        if !isCommitted, phase == .staged, !mark.isRevert {
            mark.point = nil
            mark.attempt.change = .keep
        } else if change.isRelease, !phase.isApplied {
            // An instance that is still needed can stay permanently, and must not hold the point back.
            if change != .delete || phase != .blocked { mark.isBehind = true }
        } else if change.isRelease, phase != .succeeded {
            self.totals = self.totals ?? RunTotals()
            // mutant c37CutShortHasFailed: do { if phase == .started { self.mark?.isClosed = true; return } }
            self.totals?.definitionRuns.hasFailed = true
        }
        // C41: an adopted job must not stay behind in its old set.
        // mutant c41OnlyCommitMovesSet: true
        let movesSet = isCommitted
        if movesSet, let target = mark.target, target.movesSet(of: self.job) {
            self.job?.revision?.set = target.set
        }
        mark.isClosed = true
        mark.target = nil
        self.mark = mark
    }

    /// Notes the end of a run in the mark, after its restart has been decided (C36).
    ///
    /// A controller's cache can skip records, so only the record itself sees every run.
    mutating func updateMarkAfterRun(of holder: Holder, hasUntriedHost: Bool) {
        guard var mark = self.mark, !mark.isClosed, !mark.attempt.hasRelapsed,
            mark.attempt.phase == .started || mark.attempt.phase == .succeeded,
            let run = self.lastOutcome, run.token > mark.attempt.baseline,
            let job = self.job, job.kind != .scheduled,
            // A revert does not depend on the jobs that it leaves alone.
            !mark.isRevert || mark.attempt.change != .keep
        else { return }
        let isStarted = mark.attempt.phase == .started
        let isFatal: Bool
        if run.status == .failed, !run.details.followsSignal {
            // A failure to start may be the fault of the host. A slow one on a second host is not.
            let isBeforeReady =
                run.failedBeforeCommand || (!holder.isReady && job.spec.needsRunner)
            let isOnSecondHost =
                mark.attempt.failedRun.map { $0.session.host != run.session.host } == true
            let isRetried =
                self.shouldRun && hasUntriedHost && job.spec.restart.moveAfter != nil
                && self.hostFailures.triedCount < JobFailuresByHost.requiredHostCount
            isFatal = !isBeforeReady || !isRetried || (isOnSecondHost && !run.failedBeforeCommand)
            guard isFatal || isStarted else { return }
        } else if run.status == .failed || run.status == .interrupted {
            // The next run is watched instead, but a revision that takes its hosts down must fail.
            if isStarted { mark.attempt.interruptions = min(mark.attempt.interruptions, 8) + 1 }
            isFatal = self.idleReason != .none || mark.attempt.interruptions >= 3
            guard isFatal else { return self.mark = mark }
        } else {
            return
        }
        mark.attempt.failedRun = run
        if isFatal, isStarted { mark.attempt.phase = .failed }
        mark.attempt.hasRelapsed = isFatal && !isStarted
        self.mark = mark
    }
}

extension JobSpec {
    /// Returns whether a run of this specification ends if `new` replaces it.
    package func isInterrupted(by new: JobSpec) -> Bool {
        // A scheduled job finishes its current run under the old definition.
        !self.isRunEquivalent(to: new) && (self.kind != .scheduled || new.kind != .scheduled)
    }
}

extension DeploymentMark {
    /// The fields that follow those of the mark's record.
    static let trailingFields: [OptionalFieldCodec<Self>] = [
        .init(128, \.point, RollbackPoint.codec), .init(129, \.earlierPoint, RollbackPoint.codec),
        .init(130, \.isBehind, .bool, default: false),
    ]
}

extension ByteWriter {
    mutating func write(_ mark: DeploymentMark) {
        self.writeVarint(mark.number)
        self.writeVarint(UInt64(mark.batch))
        self.write(mark.isInstance)
        // The format has a flag here that has no meaning.
        self.write(false)
        self.write(mark.isRestoration)
        self.write(mark.isClosed)
        self.writeVarint(mark.lastRevision)
        self.writeVarint(mark.provenToken)
        self.write(mark.attempt)
        self.write(mark.reverted) { $0.write($1) }
        self.write(mark.target) { $0.write($1) }
    }

    private mutating func write(_ attempt: DeploymentMark.Attempt) {
        self.write(attempt.change.rawValue)
        self.write(attempt.phase.rawValue)
        self.writeVarint(attempt.baseline)
        self.write(attempt.failedRun) { $0.write($1) }
        self.write(attempt.hasRelapsed)
        self.write(attempt.interruptions)
        self.write(attempt.note) { $0.write($1) }
    }
}

extension ByteReader {
    mutating func deploymentMark(
        _ decodeSpec: ([UInt8]) throws(WireFormatError) -> EncodedJobSpec
    ) throws(WireFormatError) -> DeploymentMark {
        var mark = DeploymentMark(try self.smallCounter(), .keep)
        guard let batch = UInt32(exactly: try self.varint()) else { throw .tooLarge }
        mark.batch = batch
        mark.isInstance = try self.bool()
        _ = try self.bool()
        mark.isRestoration = try self.bool()
        mark.isClosed = try self.bool()
        mark.lastRevision = try self.smallCounter()
        mark.provenToken = try self.smallCounter()
        mark.attempt = try self.attempt()
        if try self.bool() { mark.reverted = try self.attempt() }
        if try self.bool() { mark.target = try self.deploymentTarget(decodeSpec) }
        return mark
    }

    private mutating func attempt() throws(WireFormatError) -> DeploymentMark.Attempt {
        var attempt = DeploymentMark.Attempt(try self.tag())
        attempt.phase = try self.tag()
        attempt.baseline = try self.smallCounter()
        if try self.bool() { attempt.failedRun = try self.runOutcome() }
        attempt.hasRelapsed = try self.bool()
        attempt.interruptions = try self.byte()
        attempt.note = try self.runMessage()
        return attempt
    }
}
