import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// The progress of one `DeploymentRequest` (C33).
///
///     opening ──▶ planning ──▶ reading ──▶ superseding ⇄ marking ──▶ committing
///                    └────────────┴────────────┴────────────┴──▶ abandoning
///
/// All jobs are read before any other deployment is superseded, so that a refusal rarely disturbs one.
struct DeploymentSubmission: Sendable {
    private enum Phase: Equatable {
        case opening, planning, reading, superseding, marking, committing
        case abandoning(DeploymentRequest.Refusal)
    }

    /// How long requests may fail before the client is told.
    private static let patience = Duration.seconds(10)
    private static let renewalInterval = Deployment.stagingTimeout / 4

    private(set) var request: DeploymentRequest
    private(set) var result: DeploymentRequest.Result?
    /// The deployments that this request has ended, or may have ended by a write that is in doubt.
    private(set) var superseded: Set<UInt64> = []
    private var phase = Phase.opening
    /// The phase for which the ledger request in flight was made.
    private var editedPhase: Phase?
    /// The deployment's row, as of its opening or the start of this batch.
    private var row: Deployment?
    /// A ledger that is at least as recent as the opening, and as the last superseding.
    private var ledger = DeploymentLedger(in: nil)
    /// The indices of the jobs to read or mark next, last first.
    private var queue: [Int] = []
    /// The indices of the jobs that are marked once the owners have ended.
    private var unmarked: [Int] = []
    /// The fence that was read for each job that needs a mark.
    private var fences: [UInt64?]
    private var effects: [DeploymentRequest.Effect]
    private var markCount: UInt32 = 0
    private var firstMarked: Int?
    /// The open deployments that have marked one of the jobs, each with such a job, preferably a changed one.
    private var owners: [UInt64: Key] = [:]
    /// The unchanged jobs, which need a mark only if their pool changes or the deployment prunes.
    private var skipped: [Int] = []
    private var changedPools: Set<Key> = []
    /// The present rollback point of each pool, and of each queue whose tasks have failed.
    private var points: [Key: RollbackPoint] = [:]
    private var locks: [Key: LockState] = [:]
    private var window = RequestWindow()
    private var startedAt: ClockReading?
    private var progressAt: ClockReading?
    private var renewedAt: ClockReading?
    /// When the ledger was last read in vain, because this request must wait for others.
    private var pausedAt: ClockReading?
    private var isCommitInDoubt = false
    private var survey: JobSetSurvey?
    /// The pools that keep an instance.
    private let pools: Set<Key>
    private var prunes = false
    private var endingSchedules = EndingSchedules()

    init(_ request: DeploymentRequest) {
        self.request = request
        self.fences = Array(repeating: nil, count: request.jobs.count)
        self.effects = request.jobs.map { .init(key: $0.key) }
        let kept = request.jobs.filter { $0.target.action != .delete }.map(\.key)
        self.pools = Set((kept + (request.sets?.declared ?? [])).compactMap(\.template))
    }

    /// Gives up the deployment, unless its commit may have been sent.
    mutating func refuse(_ refusal: DeploymentRequest.Refusal) {
        if case .abandoning = self.phase { return }
        guard self.phase != .committing else { return }
        guard !self.request.isDryRun else { return self.result = .refused(refusal) }
        self.phase = .abandoning(refusal)
        self.queue = []
    }

    private static func age(_ time: ClockReading?, _ now: EventTime) -> Duration {
        time.map(now.clocks.voterElapsed) ?? .zero
    }

    // MARK: The ledger

    private func isRenewalDue(_ now: EventTime) -> Bool {
        Self.age(self.renewedAt, now) >= Self.renewalInterval
    }

    func needsLedger(at now: EventTime) -> Bool {
        guard self.pausedAt == nil || Self.age(self.pausedAt, now) >= .milliseconds(50) else {
            return false
        }
        return !self.isAtJobs || self.isRenewalDue(now)
    }

    private var isAtJobs: Bool { [.planning, .reading, .marking].contains(self.phase) }

    /// Whether the request depends on jobs that it does not name.
    private var needsSurvey: Bool {
        self.request.sets != nil || self.request.jobs.contains { $0.deletedAt != nil }
    }

    private func ownRow(in ledger: DeploymentLedger) -> Deployment? {
        if let number = self.row?.number ?? self.request.continues { return ledger[number] }
        return ledger.rows.last { $0.nonce == self.request.nonce }
    }

    /// Makes this request's change in a ledger that may be stale, and may already include it.
    mutating func edit(_ ledger: inout DeploymentLedger, _ cache: ClusterCache, at now: EventTime) {
        let time = cache.clusterTime(at: now)
        for (number, key) in self.owners.sorted(by: <) where self.phase == .superseding {
            // mutant c33RevertIsProtected: false
            if let owner = ledger[number], owner.isProtected {
                self.refuse(.inProgress(key, owner))
            }
        }
        self.editedPhase = self.phase
        self.pausedAt = nil
        guard var row = self.ownRow(in: ledger) else {
            guard self.phase == .opening, self.request.continues == nil, !self.request.isDryRun
            else { return }
            return ledger.open(
                self.request.options, nonce: self.request.nonce, above: cache.recoveryBase, at: time
            )
        }
        guard self.mayExtend(row, cache) else { return }
        defer { ledger[row.number] = row }
        if self.isRenewalDue(now) { row.updatedAt = time }
        switch self.phase {
        case .opening, .planning, .reading, .marking: break
        case .superseding:
            for number in self.owners.keys where ledger[number]?.isOpen == true {
                ledger[number]?.successor = row.number
                ledger[number]?.enter(.superseded, at: time)
                self.superseded.insert(number)
            }
        case .committing:
            guard row.batchCount == self.row?.batchCount else { return }
            row.nonce = self.request.nonce
            row.batchCount = row.batchCount + 1
            row.markCount = row.markCount + self.markCount
            row.subject = row.subject ?? self.subject
            row.prunes = row.prunes || self.prunes
            row.endsSchedules = row.endsSchedules || !self.endingSchedules.isEmpty
            guard self.request.isLast else { return }
            row.isCommitted = true
            row.isLaunched = row.markCount == 0
            row.enter(row.markCount == 0 ? .succeeded : .rolling, at: time)
        case .abandoning(.superseded(let successor)):
            row.successor = successor
            row.enter(.superseded, at: time)
        case .abandoning(.inProgress(let key, let owner))
        where row.options.kind == .undo && owner.options.kind == .apply
            && [.rolling, .pruning].contains(ledger[owner.number]?.state):
            ledger[owner.number]?.culprit = key
            ledger[owner.number]?.enter(.reverting, because: "\(key) was undone", at: time)
            fallthrough
        case .abandoning: row.enter(.abandoned, at: time)
        }
    }

    private func mayExtend(_ row: Deployment, _ cache: ClusterCache) -> Bool {
        // An operator must not decide when an administrator's deployment is complete.
        row.state == .staging && row.number > cache.recoveryBase
            && row.options.role == self.request.options.role
    }

    /// Handles the ledger that a quorum has returned after `edit`.
    mutating func receive(_ ledger: DeploymentLedger, _ cache: ClusterCache, at now: EventTime) {
        self.superseded = self.superseded.filter { [number = self.row?.number] in
            ledger[$0] == nil || ledger[$0]?.successor == number
        }
        guard self.editedPhase == self.phase else { return }
        let row = self.ownRow(in: ledger)
        if row?.updatedAt != self.ownRow(in: self.ledger)?.updatedAt { self.renewedAt = now.clocks }
        self.ledger = ledger
        if !self.isAtJobs { self.progressAt = now.clocks }
        guard !self.request.isDryRun else {
            if self.phase == .opening {
                self.phase = .planning
                self.survey = JobSetSurvey(ledger)
            }
            return
        }
        if self.phase == .committing, let row, row.nonce == self.request.nonce,
            row.batchCount > self.row?.batchCount ?? 0
        {
            return self.result = .staged(row, self.effects)
        }
        guard let row, self.mayExtend(row, cache),
            row.batchCount == self.row?.batchCount ?? row.batchCount
        else { return self.end(finding: row, at: now) }
        switch self.phase {
        case .opening:
            // The earlier deployment would meet a restart's mark and give up, and a plan would miss its jobs.
            // mutant c41PlanAwaitsStaging: false
            let plans = self.needsSurvey
            if self.request.options.kind == .restart || plans, ledger.isStaging(below: row.number) {
                return self.pause(upTo: Deployment.stagingTimeout + Self.patience, at: now)
            }
            self.row = row
            self.phase = self.needsSurvey ? .planning : .reading
            self.survey = self.needsSurvey ? JobSetSurvey(ledger) : nil
            self.queue = self.needsSurvey ? [] : self.request.jobs.indices.reversed()
        case .superseding where !self.owners.keys.contains { ledger[$0]?.isOpen == true }:
            self.owners = [:]
            self.phase = .marking
            self.queue = exchange(&self.unmarked, with: []).reversed()
        case .planning, .reading, .superseding, .marking, .committing, .abandoning: break
        }
    }

    /// Handles a ledger in which the deployment is not staging.
    private mutating func end(finding row: Deployment?, at now: EventTime) {
        if case .abandoning(let refusal) = self.phase { return self.result = .refused(refusal) }
        if row == nil, self.phase == .opening, self.request.continues == nil {
            // The write has lost a race, or the ledger is full.
            guard !self.ledger.hasRoom else { return }
            return self.pause(upTo: Self.patience * 3, at: now)
        }
        if row == nil, self.phase == .committing, let number = self.row?.number {
            return self.result = .unknown(number)
        }
        let successor = row?.successor ?? 0
        self.result = .refused(successor > 0 ? .superseded(by: successor) : .notStaging)
    }

    private mutating func pause(upTo limit: Duration, at now: EventTime) {
        self.pausedAt = now.clocks
        if Self.age(self.startedAt, now) > limit { self.refuse(.busy) }
    }

    mutating func ledgerFailed(_ response: NodeResponse, _ isWrite: Bool, at now: EventTime) {
        if isWrite, response == .unknown, self.editedPhase == .committing, self.request.isLast {
            self.isCommitInDoubt = true
        }
        // The controller abandons a row that this agent leaves behind.
        if case .abandoning(let refusal) = self.phase { return self.result = .refused(refusal) }
        let isFirst = self.phase == .opening && response == .noQuorum
        guard isFirst || !response.isTimeout || Self.age(self.progressAt, now) > Self.patience
        else { return }
        self.result =
            self.isCommitInDoubt ? .unknown(self.row?.number ?? 0) : .refused(.failed(response))
    }

    /// The first few names of the pools and jobs that change.
    private var subject: String? {
        var names = [Key]()
        var seen = Set<Key>()
        for (job, effect) in zip(self.request.jobs, self.effects) where effect.change != .keep {
            let name = job.key.template ?? job.key
            if seen.insert(name).inserted { names.append(name) }
        }
        if names.isEmpty, let key = self.firstMarked.map({ self.request.jobs[$0].key }) {
            names = [key.template ?? key]
        }
        guard !names.isEmpty else { return nil }
        let rest =
            !self.request.isLast
            ? " and more" : names.count > 3 ? " and \(names.count - 3) more" : ""
        return RunDetails.truncated(names.prefix(3).map(\.text).joined(separator: ", ") + rest)
    }

    // MARK: The plan (C41)

    /// Returns the requests of the survey that are due, and plans the deployment once that has ended.
    mutating func plan(_ cache: ClusterCache, _ horizon: inout UInt64?, at now: EventTime)
        -> [NodeRequest]
    {
        guard self.phase == .planning, self.result == nil, var survey = self.survey.take()
        else { return [] }
        let requests = survey.nextRequests(cache, known: horizon) { [request] in
            let others = request.sets.map { $0.candidates(in: cache).subtracting($0.declared) }
            return Set(request.jobs.map(\.key)).union(others ?? [])
        }
        guard survey.isDone else {
            self.survey = survey
            return requests
        }
        horizon = survey.horizon
        let time = cache.clusterTime(at: now)
        var refusal = RollbackGroup.refusal(
            toRevive: self.request.jobs, cache, survey.records, at: time)
        if let sets = self.request.sets {
            let plan = JobSetPlan(
                self.request, sets, cache, survey.ledger, confirmed: survey.records, at: time)
            guard !self.request.isDryRun else {
                self.result = .planned(plan)
                return []
            }
            refusal = plan.refusal
            self.prunes = plan.prunes
            // Its revert could bring back a job that the plan has not seen, and end before the staging.
            for (key, record) in plan.records.sorted(by: { $0.key < $1.key })
            where refusal == nil && record.fence != self.row?.number {
                guard let owner = survey.ledger[record.fence], owner.isProtected else { continue }
                self.phase = .reading
                self.refuse(.inProgress(key, owner))
                return []
            }
            if refusal == nil { self.add(plan) }
        }
        self.phase = .reading
        if let refusal { self.refuse(.plan(refusal)) }
        for (index, job) in self.request.jobs.enumerated() {
            guard self.phase == .reading, let row = self.row else { break }
            if let record = survey.records[job.key] {
                self.examine(record, ofJob: index, row, cache)
            } else {
                self.queue.append(index)
            }
        }
        self.queue.reverse()
        return []
    }

    private mutating func add(_ plan: JobSetPlan) {
        let newSets = Dictionary(plan.leftovers.map { ($0.key, $0.newSet) }) { $1 }
        for (index, job) in self.request.jobs.enumerated() where job.target.action == .delete {
            self.request.jobs[index].target.set = newSets[job.key] ?? nil
        }
        for job in self.request.isLast ? plan.jobs(besides: self.request) : [] {
            self.request.jobs.append(job)
            self.fences.append(nil)
            self.effects.append(.init(key: job.key))
        }
    }

    mutating func receive(
        _ response: NodeResponse, toSurvey request: NodeRequest, at now: EventTime
    ) {
        guard let hasSucceeded = self.survey?.receive(response, to: request) else { return }
        if hasSucceeded {
            self.progressAt = now.clocks
        } else if !response.isTimeout || Self.age(self.progressAt, now) > Self.patience {
            self.refuse(.failed(response))
        }
    }

    // MARK: The jobs

    /// Returns the requests that are due, each with the index of its job.
    mutating func nextRequests(_ cache: ClusterCache, at now: EventTime) -> [(Int, NodeRequest)] {
        if self.startedAt == nil {
            self.startedAt = now.clocks
            self.progressAt = now.clocks
        }
        guard let row = self.row, self.result == nil,
            self.phase == .reading || self.phase == .marking
        else { return [] }
        if self.queue.isEmpty, self.window.inFlight == 0 {
            guard self.locks.isEmpty else {
                self.refuse(.locked(self.locks))
                return []
            }
            // C47: a marked schedule starts nothing, so the answer after the marking is final.
            for (index, record, ticks) in self.endingSchedules.ticksGivenUp(
                by: row, cache, at: cache.clusterTime(at: now))
            {
                if self.phase == .marking { self.effects[index].givenUp = ticks }
                // mutant c47WaitingTickRefuses: true
                guard row.options.skipsTicks else {
                    self.refuse(.waitingTicks(self.request.jobs[index].key, record, ticks))
                    return []
                }
            }
            let isDue = { [self] (index: Int) in
                self.prunes
                    || self.request.jobs[index].key.template.map(self.changedPools.contains) == true
            }
            self.unmarked += self.skipped.filter(isDue)
            self.skipped.removeAll(where: isDue)
            self.phase =
                !self.owners.isEmpty ? .superseding : self.unmarked.isEmpty ? .committing : .marking
            if self.phase == .marking { self.queue = exchange(&self.unmarked, with: []).reversed() }
        }
        var requests: [(Int, NodeRequest)] = []
        while let index = self.queue.last, self.window.reserve() {
            self.queue.removeLast()
            let job = self.request.jobs[index]
            // A job that seems to be new is marked at once, which fails if it has a mark.
            let isNew =
                job.target.action == .define && cache.keys[job.key] == nil && cache.isComplete
            guard let owner = self.fences[index] ?? (isNew && job.expectedFence ?? 0 == 0 ? 0 : nil)
            else {
                requests.append((index, .read(job.key)))
                continue
            }
            var staging = DeploymentStep.MarkParameters()
            staging.batch = row.batchCount
            staging.isInstance = job.key.template != nil
            staging.owner = owner
            staging.isOwnerCommitted = self.ledger[owner]?.isCommitted == true
            staging.expectedRevision = job.expectedRevision
            if let base = job.base {
                staging.point = RollbackPoint(at: base)
                staging.keepsBase = true
            } else if job.key.template.map(self.changedPools.contains) != false, owner > 0 {
                staging.point = self.points[job.key.template ?? job.key]
                staging.keepsBase = job.key.template == nil && staging.point != nil
            }
            let step = DeploymentStep(row.number, .stage(job.target, staging))
            requests.append((index, .change(job.key, .deploy(step))))
        }
        return requests
    }

    mutating func receive(
        _ response: NodeResponse, forJob index: Int, _ cache: ClusterCache, at now: EventTime
    ) {
        self.window.release(after: response)
        guard let row = self.row, self.phase == .reading || self.phase == .marking else { return }
        switch response {
        // A mark names its deployment and batch, so a later record tells whether it is still there.
        case .chosen, .changed, .refused(.conflict, _), .refused(.locked, _):
            self.progressAt = now.clocks
            let record = response.currentRecord
            self.examine(record ?? KeyRecord(), ofJob: index, row, cache)
        case _ where response.isTimeout && Self.age(self.progressAt, now) <= Self.patience:
            self.queue.append(index)
        default: self.refuse(.failed(response))
        }
    }

    /// Decides what a job needs, given a record that a quorum has returned.
    private mutating func examine(
        _ record: KeyRecord, ofJob index: Int, _ row: Deployment, _ cache: ClusterCache
    ) {
        let job = self.request.jobs[index]
        let change = record.fence == row.number ? record.mark?.attempt.change : nil
        self.effects[index] = .init(
            key: job.key, change: change ?? job.target.change(of: record.job),
            revision: record.revisionNumber, previousSet: job.target.previousSet(of: record.job),
            reasonToKeep: job.reasonToKeep)
        self.endingSchedules.update(job, at: index, record)
        if job.target.action == .delete, record.couldHaveSuccessor(job.key, keeping: self.pools) {
            self.prunes = true
        }
        if let pool = job.key.template, self.effects[index].change.isRelease {
            self.changedPools.insert(pool)
        }
        if record.fence == row.number {
            guard record.mark?.batch == row.batchCount else {
                return self.refuse(.duplicate(job.key))
            }
            self.markCount += 1
            return self.firstMarked = min(self.firstMarked ?? index, index)
        }
        guard record.fence < row.number else { return self.refuse(.superseded(by: record.fence)) }
        if let lock = record.lock {
            if job.target.action == .define { self.locks[job.key] = lock }
            return
        }
        let isGone = job.target.action == .delete && record.job == nil
        guard job.expectedRevision ?? record.revisionNumber == record.revisionNumber || isGone,
            job.expectedFence ?? record.fence == record.fence
        else { return self.refuse(.conflict(job.key, record)) }
        // The set cannot change before the mark is staged, because that names this fence.
        if let sets = self.request.sets, !sets.overrides || job.target.action == .define,
            sets.owner(against: job.target, of: record, self.ledger) != nil
        {
            return self.refuse(.conflict(job.key, record))
        }
        let isOwned = self.ledger[record.fence]?.isOpen == true
        guard !job.onlyReverts else {
            return self.refuse(.inProgress(job.key, self.ledger[record.fence] ?? row))
        }
        if row.options.kind == .restart {
            // mutant c33RestartSupersedesNothing: false
            if isOwned {
                return self.refuse(.inProgress(job.key, self.ledger[record.fence] ?? row))
            }
            guard record.job != nil else { return self.refuse(.unknownKey(job.key)) }
        }
        self.notePoint(of: job.key, record, isChanged: self.effects[index].change.isRelease, cache)
        self.fences[index] = record.fence
        if !isOwned, self.maySkip(job, record, row) {
            if record.job != nil { self.skipped.append(index) }
            return
        }
        // mutant c33OwnerEndsFirst: false
        if isOwned, self.owners[record.fence] == nil || record.mark?.attempt.change == .replace {
            self.owners[record.fence] = job.key
        }
        self.unmarked.append(index)
    }

    /// Notes what the change of one record cannot know about its rollback point (C37).
    private mutating func notePoint(
        of key: Key, _ record: KeyRecord, isChanged: Bool, _ cache: ClusterCache
    ) {
        var record = record
        record.closeMark(isCommitted: self.ledger[record.fence]?.isCommitted == true)
        guard let pool = key.template else {
            let hasFailed =
                isChanged && record.kind == .queue
                && !record.isSound(tasks: cache.tasks[key], at: cache.health.clusterTime)
            return self.points[key] = hasFailed ? record.rollbackPoint : nil
        }
        // Another batch can have the rest of the pool.
        let isSplit =
            self.points[pool] == nil && (self.request.continues != nil || !self.request.isLast)
        let others = isSplit ? cache.index.pools[pool]?.keys(after: nil, limit: 1000) ?? [] : []
        let points = others.map { cache.closedRecord(of: $0).rollbackPoint }
        self.points[pool] = (points + [record.rollbackPoint, self.points[pool]]).compactMap(\.self)
            .max()
    }

    /// Returns whether a job already has its target, and no earlier deployment can still change that.
    private func maySkip(_ job: DeploymentRequest.Job, _ record: KeyRecord, _ row: Deployment)
        -> Bool
    {
        // mutant c33NoSkipBehindStaging: false
        let followsStaging = row.followsStaging
        guard row.options.kind == .apply, !followsStaging, !record.hasLooseMark,
            job.target.change(of: record.job) == .keep, !job.target.movesSet(of: record.job)
        else { return false }
        guard record.job?.revision != nil else { return true }
        // mutant c33OnlyWorkingIsSkipped: return true
        return record.mark?.isBehind == false
            && record.mark?.attempt.phase == .succeeded && record.mark?.isRevert == false
            && record.standingFailure == nil && record.serviceFailure == nil
    }
}
