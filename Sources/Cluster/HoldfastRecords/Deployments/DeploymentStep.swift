package import HoldfastCore

/// A change of a job's record by a deployment (C33, C34).
///
/// Each step names the mark that it advances, so a late or repeated one changes nothing.
package struct DeploymentStep: Hashable, Sendable {
    package enum Action: Hashable, Sendable {
        /// Replaces the mark of an earlier deployment, which has ended.
        case stage(DeploymentTarget, MarkParameters)
        /// Replaces the requested change with one that takes it back.
        case revert(DeploymentTarget)
        /// Makes the staged change, or lets it wait if it needs the turn of its pool.
        case promote(Promotion)
        /// Makes the change that waits, provided that the job still has the run with this token.
        case takeTurn(Token)
        /// Decides the outcome, provided that the job is still as the controller has seen it.
        case judge(Observation, DeploymentMark.Phase, note: String?)
        case close(isCommitted: Bool)
    }

    package struct MarkParameters: Hashable, Sendable {
        package var batch: UInt32 = 0
        package var isInstance = false
        /// The `KeyRecord.fence` that the stager has read.
        package var owner: UInt64 = 0
        package var isOwnerCommitted = true
        /// The present rollback point of the job's pool if the deployment changes that pool, or the point of a rollback.
        package var point: RollbackPoint?
        /// Whether the base of `point` stays even if the job's record is sound.
        package var keepsBase = false
        /// The revision that the job must have, if the client has named one (C25).
        package var expectedRevision: UInt64?

        package init() {}
    }

    /// What the controller knows about the rest of the cluster.
    package struct Promotion: Hashable, Sendable {
        /// Whether an available host can run the new definition.
        package var hasHost = true
        /// Whether the job is an instance that had no host before, and therefore cannot be tested.
        package var isStranded = false
        /// The highest number among the job's saved revisions.
        package var revisionFloor: UInt64 = 0
        /// Whether a change waits for this unchanged job, which therefore runs again if it has failed (C35).
        package var repeatsFailure = false
        /// The facts that the encoding omits, so that no other host can apply the step (P7).
        package var local = LocalFacts()

        package init() {}
    }

    /// The facts that a promotion needs about ticks, a deleted job and the maintenance window.
    package struct LocalFacts: Hashable, Sendable {
        /// The time after which new ticks count, if that is not the present (C47).
        package var cutOver: WallTime?
        /// The undecided ticks that the change gives up (C47).
        package var givenUp: TickSpan?
        /// The state that the deletion has saved, if a rollback creates the job again (C37).
        package var savedState: SavedJobState?
        package var window: WindowReading?

        package init() {}
    }

    /// The state of a job on which a verdict is based.
    package struct Observation: Hashable, Sendable {
        var phase: DeploymentMark.Phase
        var token: Token
        var hasHolder: Bool
        var isServing: Bool
    }

    package var number: UInt64
    /// Whether the step belongs to the revert of the deployment.
    package var isRevert: Bool
    package var action: Action

    package init(_ number: UInt64, isRevert: Bool = false, _ action: Action) {
        self.number = number
        self.isRevert = isRevert
        self.action = action
    }

    /// Returns the step that decides the outcome of the change that `record` shows.
    package static func judge(_ record: KeyRecord, _ phase: DeploymentMark.Phase, _ note: String?)
        -> Self
    {
        Self(
            record.fence, isRevert: record.mark?.isRevert == true,
            .judge(record.observation, phase, note: note.map(RunDetails.truncated)))
    }

    func isApplied(in record: KeyRecord) -> Bool {
        guard case .stage(_, let staging) = self.action else { return false }
        return record.fence == self.number && record.mark?.batch == staging.batch
    }

    func apply(
        to record: KeyRecord, at now: WallTime, counter: UInt64, isClosed: (SessionID) -> Bool
    ) -> KeyRecordChange.Result {
        var next = record
        if case .stage(let target, let staging) = self.action {
            guard next.removeAbandonedLock(isClosed) else { return .keep(.locked) }
            let isStaged = next.stage(target, for: self.number, staging, at: now)
            return isStaged ? .write(next) : .keep(.conflict)
        }
        // mutant c34StepNamesDeployment: true
        let isOwn = record.fence == self.number
        guard var mark = record.mark, isOwn, !mark.isClosed else { return .keep(.already) }
        // mutant c34StepNamesPhase: true
        let isCurrent = mark.isRevert == self.isRevert
        switch self.action {
        case .close(let isCommitted): next.closeMark(isCommitted: isCommitted)
        case .revert(let target) where !mark.isRevert:
            next.closeMark(isCommitted: true)
            mark.reverted = mark.attempt
            mark.isBehind = next.mark?.isBehind == true
            next.assign(target, to: mark)
        case .promote(let promotion) where isCurrent && mark.isPending:
            return record.promoting(promotion, hasTurn: false, at: now, counter, isClosed)
        case .takeTurn(record.token) where isCurrent && mark.attempt.phase == .waiting:
            return record.promoting(Promotion(), hasTurn: true, at: now, counter, isClosed)
        case .judge(record.observation, let phase, let note)
        where isCurrent && (phase != mark.attempt.phase || mark.attempt.hasRelapsed):
            if phase == .succeeded, mark.attempt.hasRelapsed {
                mark.attempt.hasRelapsed = false
                mark.attempt.failedRun = nil
            }
            if let target = mark.target, target.movesSet(of: record.job) {
                next.job?.revision?.set = target.set
            }
            mark.attempt.phase = phase
            mark.attempt.note = note
            mark.target = nil
            if phase == .succeeded, record.isServing { mark.provenToken = record.token }
            next.mark = mark
        case .stage, .revert, .promote, .takeTurn, .judge: return .keep(.already)
        }
        return .write(next)
    }
}

extension KeyRecord {
    fileprivate var observation: DeploymentStep.Observation {
        .init(
            phase: self.mark?.attempt.phase ?? .staged, token: self.token,
            hasHolder: self.holder != nil, isServing: self.isServing)
    }

    /// Whether the staged change ends the present run, if there is one.
    package var isInterruptedByMark: Bool {
        guard let mark = self.mark, let old = self.job?.spec else { return false }
        return mark.target?.spec.map(old.isInterrupted) ?? (mark.attempt.change != .keep)
    }

    fileprivate mutating func stage(
        _ target: DeploymentTarget, for number: UInt64, _ staging: DeploymentStep.MarkParameters,
        at now: WallTime
    ) -> Bool {
        // mutant c33OwnerIsNamed: true
        guard self.fence == staging.owner, self.fence < number else { return false }
        // mutant c25RevisionIsCompared: true
        let isExpected = staging.expectedRevision ?? self.revisionNumber == self.revisionNumber
        guard isExpected || (target.action == .delete && self.job == nil) else { return false }
        self.closeMark(isCommitted: staging.isOwnerCommitted)
        var mark = DeploymentMark(number, .keep)
        mark.batch = staging.batch
        mark.isInstance = staging.isInstance
        mark.provenToken = self.mark?.provenToken ?? 0
        mark.lastRevision = max(self.revisionNumber, self.mark?.lastRevision ?? 0)
        mark.earlierPoint = self.rollbackPoint
        mark.isBehind = self.mark?.isBehind == true
        if staging.point != nil || target.change(of: self.job).isRelease {
            mark.point = self.nextPoint(before: number, staging, at: now)
        }
        self.assign(target, to: mark)
        return true
    }

    /// Returns the rollback point that a deployment gives the job (C37).
    private func nextPoint(
        before number: UInt64, _ staging: DeploymentStep.MarkParameters, at now: WallTime
    )
        -> RollbackPoint
    {
        var point = RollbackPoint(before: number)
        // mutant c37SoundReleaseIsPoint: false
        let isSound = self.isSound(tasks: nil, at: now)
        if staging.keepsBase, let base = staging.point?.base {
            // mutant c37RollbackKeepsPoint: point.base
            point.base = min(base, point.chosenAt + 1)
        } else if let own = self.rollbackPoint, !isSound {
            let shared = staging.point.flatMap { $0.chosenAt == own.chosenAt ? $0.base : nil }
            point.base = min(own.base, shared ?? own.base)
        }
        return point
    }

    fileprivate mutating func assign(_ target: DeploymentTarget, to mark: DeploymentMark) {
        var mark = mark
        mark.attempt = DeploymentMark.Attempt(target.change(of: self.job))
        mark.isRestoration = target.isRestoration || mark.isRevert
        // An operator who repeats an administrator's definition leaves the job its role.
        let isDefined = target.action == .define && mark.attempt.change == .keep
        mark.target = isDefined ? target.withoutDefinition : target
        self.mark = mark
    }

    fileprivate func promoting(
        _ promotion: DeploymentStep.Promotion, hasTurn: Bool, at now: WallTime, _ counter: UInt64,
        _ isClosed: (SessionID) -> Bool
    ) -> KeyRecordChange.Result {
        guard var mark = self.mark, let target = mark.target else { return .keep(.already) }
        let facts = promotion.local
        // mutant c40ReadingIsFenced: true
        let isCurrent = facts.window.map { $0.lastRequest == self.lastRequest } ?? true
        guard isCurrent else { return .keep(.conflict) }
        var next = self
        if self.isInterruptedByMark {
            if self.isDelayedByTick { return .keep(.running) }
            // mutant c35MigrationIsNotReplaced: false
            if self.isDelayedByMigration { return .keep(.running) }
            // mutant c32DeploymentNeedsTurn: false
            let needsTurn =
                mark.isInstance && mark.attempt.change != .delete && self.isServing
                && target.spec?.kind.canBePaused != true
            if needsTurn, !hasTurn {
                guard mark.attempt.phase == .staged else { return .keep(.already) }
                mark.attempt.phase = .waiting
                next.mark = mark
                return .write(next)
            }
        }
        if promotion.repeatsFailure, self.hasRepeatableFailure, mark.attempt.change == .keep {
            mark.attempt.change = .restart
        }
        next.mark = nil
        // The mark makes this step recognizable, so it needs no nonce of its own (P9).
        let nonce = Nonce(high: 0, low: 0)
        var change: KeyRecordChange?
        switch (mark.attempt.change, target.spec) {
        case (.delete, _): change = .remove(request: nonce)
        case (.restart, _): change = .restart(request: nonce, at: now)
        case (_, let spec?) where spec.kind != .scheduled: change = .declare(spec, request: nonce)
        case (_, let spec?):
            change = .schedule(.declare(spec, request: nonce, at: facts.cutOver ?? now))
        case (_, nil): break
        }
        switch change?.apply(to: next, counter: counter, isClosed: isClosed) {
        case .write(let changed)?: next = changed
        case .keep(.already)?, .keep(.unknownKey)?, nil: break
        case .keep?, .needsCounter?:
            mark.attempt.phase = .blocked
            mark.attempt.note = "it needs its client to run"
            mark.target = nil
            next.mark = mark
            return .write(next)
        }
        let isUnscheduled = self.isScheduled && !next.isScheduled
        // mutant c47GivenUpTicksAreListed: mark.givenUp
        mark.givenUp = .covering([
            mark.givenUp, facts.givenUp, isUnscheduled ? self.waitingAttempts(at: now) : nil,
        ])
        if let state = facts.savedState { next.restore(state, at: now) }
        // mutant c40NewJobJoinsWindow: false
        if let window = facts.window?.entry, next.kind?.isMigration == false {
            next.join(window, at: facts.cutOver ?? now)
        }
        next.lastRequest = self.lastRequest
        mark.lastRevision = max(mark.lastRevision, promotion.revisionFloor)
        if target.action == .define || target.action == .keep {
            next.recordRevision(of: target, &mark, replacing: self.job?.revision, at: now)
        }
        if let spec = target.spec, self.job?.spec.isRunEquivalent(to: spec) != true {
            // mutant c35RetrySkips: false
            let isRetry = self.hasEarlierSuccess(of: spec)
            let isComplete = target.isComplete || isRetry
            // mutant c35OnlyRestorationSkips: true
            let isRestoration = target.isRestoration
            if isComplete || (isRestoration && spec.kind.isMigration && !next.hasUnknownOutcome) {
                mark.attempt.note = next.skipRun(isComplete: isComplete, at: now)
            }
        }
        if target.action != .restart { mark.isBehind = false }
        mark.target = nil
        next.beginWatch(mark, promotion)
        return .write(next)
    }

    /// Ends a one-time job that has just got its definition without a run, and returns the note about that (C35).
    private mutating func skipRun(isComplete: Bool, at now: WallTime) -> String {
        // mutant c35RestoredMigrationIsSkipped: JobIdleReason.none
        self.idleReason = .finished
        self.lastOutcome = nil
        guard isComplete else { return "is not run again, although it has not succeeded" }
        self.restoreSuccess(at: now)
        return "has succeeded before, and is not run again"
    }

    /// Gives a new definition or set its revision (C25).
    private mutating func recordRevision(
        of target: DeploymentTarget, _ mark: inout DeploymentMark, replacing old: JobRevisionInfo?,
        at now: WallTime
    ) {
        let isNew = target.spec != nil
        guard var revision = old ?? (isNew ? .init(number: 0, set: nil, appliedAt: now) : nil)
        else { return }
        if isNew || old.map({ !$0.set.hasSameBytes(as: target.set ?? $0.set) }) == true {
            mark.lastRevision = min(max(revision.number, mark.lastRevision) + 1, Limits.counter)
            revision.number = mark.lastRevision
            revision.set = target.set ?? revision.set
        }
        if isNew {
            revision.appliedAt = now
            revision.lineage = RevisionLineage()
            revision.lineage.release = mark.number
            revision.lineage.replaced = old?.number ?? 0
        }
        self.job?.revision = revision
    }

    /// Stores the mark of a change that has just been made, with its outcome if that is already known.
    private mutating func beginWatch(_ mark: DeploymentMark, _ promotion: DeploymentStep.Promotion)
    {
        var mark = mark
        let keepsRun = self.holder != nil && self.holder?.generation == self.job?.generation
        mark.attempt.baseline = keepsRun ? max(self.token, 1) - 1 : self.token
        mark.attempt.phase = .succeeded
        let isDue = self.shouldRun && !self.isScheduled
        let isUnfinished = self.job?.isWanted == true && self.idleReason != .finished
        let cannotRun = !promotion.hasHost || self.idleReason == .held
        if promotion.isStranded {
            mark.attempt.note = "had no host before, and is not awaited"
        } else if mark.isRevert, mark.attempt.change == .keep {
            // The revert has not changed the job, and its state must not hold back the others.
        } else if let run = self.standingFailure {
            mark.attempt.phase = .failed
            mark.attempt.failedRun = run
            mark.attempt.note = "was still not running"
        } else if isDue || (isUnfinished && cannotRun) {
            mark.attempt.phase = .started
        }
        self.mark = mark
    }
}

extension ByteWriter {
    mutating func write(_ step: DeploymentStep) {
        self.writeVarint(step.number)
        self.write(step.isRevert)
        switch step.action {
        case .stage(let target, let staging):
            self.write(UInt8(staging.point == nil ? 1 : 7))
            self.write(target)
            self.write(staging.batch)
            self.write(staging.isInstance)
            self.writeVarint(staging.owner)
            self.write(staging.isOwnerCommitted)
            self.write(staging.expectedRevision) { $0.writeVarint($1) }
            guard let point = staging.point else { break }
            RollbackPoint.codec.write(&self, point)
            self.write(staging.keepsBase)
        case .revert(let target):
            self.write(UInt8(2))
            self.write(target)
        case .promote(let promotion):
            self.write(UInt8(promotion.repeatsFailure ? 8 : 3))
            // The format has a flag here that has no meaning.
            self.write(false)
            self.write(promotion.hasHost)
            self.write(promotion.isStranded)
            self.writeVarint(promotion.revisionFloor)
        case .takeTurn(let token):
            self.write(UInt8(4))
            self.write(token)
        case .judge(let observation, let phase, let note):
            self.write(UInt8(5))
            self.write(observation.phase.rawValue)
            self.write(observation.token)
            self.write(observation.hasHolder)
            self.write(observation.isServing)
            self.write(phase.rawValue)
            self.write(note) { $0.write($1) }
        case .close(let isCommitted):
            self.write(UInt8(6))
            // The format has a flag here that has no meaning.
            self.write(false)
            self.write(isCommitted)
        }
    }
}

extension ByteReader {
    mutating func deploymentStep() throws(WireFormatError) -> DeploymentStep {
        DeploymentStep(try self.smallCounter(), isRevert: try self.bool(), try self.stepAction())
    }

    private mutating func stepAction() throws(WireFormatError) -> DeploymentStep.Action {
        let tag = try self.byte()
        switch tag {
        case 1, 7:
            let target = try self.deploymentTarget(EncodedJobSpec.init(bytes:))
            var staging = DeploymentStep.MarkParameters()
            staging.batch = try self.integer()
            staging.isInstance = try self.bool()
            staging.owner = try self.smallCounter()
            staging.isOwnerCommitted = try self.bool()
            staging.expectedRevision = try self.bool() ? try self.varint() : nil
            if tag == 7 {
                staging.point = try RollbackPoint.codec.read(&self)
                staging.keepsBase = try self.bool()
            }
            return .stage(target, staging)
        case 2: return .revert(try self.deploymentTarget(EncodedJobSpec.init(bytes:)))
        case 3, 8:
            var promotion = DeploymentStep.Promotion()
            promotion.repeatsFailure = tag == 8
            _ = try self.bool()
            promotion.hasHost = try self.bool()
            promotion.isStranded = try self.bool()
            promotion.revisionFloor = try self.smallCounter()
            return .promote(promotion)
        case 4: return .takeTurn(try self.counter())
        case 5:
            let observation = DeploymentStep.Observation(
                phase: try self.tag(), token: try self.counter(), hasHolder: try self.bool(),
                isServing: try self.bool())
            return .judge(observation, try self.tag(), note: try self.runMessage())
        case 6:
            _ = try self.bool()
            return .close(isCommitted: try self.bool())
        default: throw .unknown
        }
    }
}
