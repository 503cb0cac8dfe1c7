import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// Decides the next steps of one deployment from the cached records (C34 to C37).
struct DeploymentScan {
    /// What one scan leaves for the next.
    ///
    /// A controller that lacks it only waits longer.
    struct Memory: Sendable {
        var waits: [Key: DeploymentWait] = [:]
        /// The row and the number of marks, and since when they have been the same.
        var standstill: (row: Deployment, count: Int, since: ClockReading)?
        /// The jobs whose saved revisions a quorum has returned.
        var readHistories: Set<Key> = []
        /// The maintenance window, as a quorum has returned it for each job that may have to join it.
        var windows: [Key: WindowReading] = [:]
        /// The instance of each pool whose change was requested last, and may be in flight.
        var turns: [Key: Key] = [:]
    }

    /// A marked job, which is a class because a scan passes each of these large values on many times.
    final class Job {
        let key: Key
        let record: KeyRecord
        let mark: DeploymentMark

        init(key: Key, record: KeyRecord, mark: DeploymentMark) {
            self.key = key
            self.record = record
            self.mark = mark
        }

        var phase: DeploymentMark.Phase { self.mark.attempt.phase }
        var change: DeploymentMark.Change { self.mark.attempt.change }
        var hasFailed: Bool { self.phase == .failed || self.mark.attempt.hasRelapsed }

        /// Describes the failure of a watched run that keeps running (G32).
        var failureNote: String? {
            guard let holder = self.record.holder, let failure = holder.failure,
                self.record.token > self.mark.attempt.baseline, !self.record.isScheduled
            else { return nil }
            return RunDetails.truncated("failed on \(holder.session.host): \(failure)")
        }
    }

    let number: UInt64
    let cache: ClusterCache
    let now: EventTime
    var memory: Memory
    /// The row as it should be written.
    var row: Deployment?
    var requests: [(key: Key, request: NodeRequest)] = []
    /// The work of the scan, in units of one marked job.
    var cost = 0
    /// The waits of the previous scan.
    ///
    /// Those that this scan does not continue are forgotten.
    let earlierWaits: [Key: DeploymentWait]
    /// The object of the first wait.
    var waitsFor: String?
    /// Whether the deployment waits for something that ends by itself.
    var hasTimedWait = false
    var obstacles: [Key: Obstacles] = [:]
    var pools: [Key: Pool] = [:]
    /// The deleted jobs whose processes have yet to exit.
    var exiting: [Key] = []
    /// A marked job that a user has deleted.
    var removed: Key?
    var migrationsByDependency: [Key: Key]?
    /// The time after which the ticks of the deployment's new schedules count, once it is needed (C47).
    var cutOver: WallTime?
    /// The `lastRequest` of each job that waits for a read of the maintenance window.
    var windowReaders: [Key: Nonce?] = [:]
    let candidates: [PlacementOrder.Candidate]

    var time: WallTime { self.cache.clusterTime(at: self.now) }

    init(_ number: UInt64, _ memory: Memory, _ cache: ClusterCache, at now: EventTime) {
        self.number = number
        self.cache = cache
        self.now = now
        self.memory = memory
        self.earlierWaits = memory.waits
        self.row = cache.deployments[number]
        self.memory.waits = [:]
        self.candidates = cache.candidates(at: now)
    }

    mutating func run() {
        guard let row = self.row, row.isOpen else { return self.closeMarks() }
        guard self.number > self.cache.recoveryBase else {
            return self.end(.abandoned, because: "the cluster was recovered")
        }
        let count = self.cache.index.marks[self.number]?.count ?? 0
        // mutant c33AllMarksAreAwaited: true
        let isComplete = count == row.markCount
        // mutant c33CommitIsAwaited: false
        let isStaging = row.state == .staging
        guard !isStaging, isComplete else { return self.awaitMarks(row, count) }
        self.memory.standstill = nil
        let jobs = self.jobs()
        self.exiting = jobs.filter(self.isExiting).map(\.key)
        self.removed = jobs.first { $0.mark.isClosed && $0.change != .delete }?.key
        let reverts = row.options.revertsOnFailure
        // C41: once a deployment deletes jobs, it stays open until they have exited.
        let mustFinish =
            row.state == .reverting || (row.prunes && (row.isReplacing || row.state == .pruning))
        if let removed = self.removed, reverts ? row.state == .rolling : !mustFinish {
            self.row?.culprit = row.culprit ?? removed
            return self.end(reverts ? .reverting : .superseded, because: "\(removed) was deleted")
        }
        let open = jobs.filter { !$0.mark.isClosed }
        if row.state == .reverting, open.contains(where: { !$0.mark.isRevert }) {
            return self.stageRevert(of: open, row)
        }
        // The cached row is older than the marks.
        guard row.state == .reverting || !open.contains(where: \.mark.isRevert) else { return }
        self.roll(open, row)
    }

    private mutating func jobs() -> [Job] {
        self.cost += self.cache.index.marks[self.number]?.count ?? 0
        return (self.cache.index.marks[self.number]?.all ?? []).compactMap { [cache] key in
            guard let record = cache.keys[key]?.record, let mark = record.mark else { return nil }
            return Job(key: key, record: record, mark: mark)
        }
    }

    mutating func end(_ state: Deployment.State, because failure: String? = nil) {
        let time = self.time
        self.row?.enter(state, because: failure, at: time)
        self.row?.isLaunched = true
    }

    mutating func send(_ action: DeploymentStep.Action, to job: Job, needsClusterTime: Bool = false)
    {
        let step = DeploymentStep(self.number, isRevert: job.mark.isRevert, action)
        self.requests.append(
            (job.key, .change(job.key, .deploy(step, needsClusterTime: needsClusterTime))))
    }

    mutating func judge(_ job: Job, _ phase: DeploymentMark.Phase, _ note: String? = nil) {
        self.requests.append((job.key, .change(job.key, .deploy(.judge(job.record, phase, note)))))
    }

    /// Ends a deployment whose stager has died, or whose marks cannot be found.
    private mutating func awaitMarks(_ row: Deployment, _ count: Int) {
        var standstill = self.memory.standstill ?? (row, count, self.now.clocks)
        if standstill.row != row || standstill.count != count {
            standstill = (row, count, self.now.clocks)
        }
        self.memory.standstill = standstill
        // mutant c33StagingIsAbandoned: false
        guard self.now.clocks.voterElapsed(since: standstill.since) >= Deployment.stagingTimeout
        else { return }
        guard row.state != .staging else {
            return self.end(.abandoned, because: "its client or agent has stopped sending the jobs")
        }
        let hasUnreadable = self.cache.unreadable.all.contains { $0.jobKey != nil }
        guard hasUnreadable || !row.options.revertsOnFailure else {
            self.row?.markCount = UInt32(count)
            if row.state == .rolling {
                self.end(.reverting, because: "one of its jobs was deleted")
            }
            return
        }
        self.end(
            hasUnreadable ? .failed : .superseded,
            because: hasUnreadable
                ? "only a newer version of Holdfast than that of \(self.cache.host) can read its jobs"
                : "one of its jobs was deleted")
    }

    private mutating func closeMarks() {
        let ledger = self.cache.deployments
        // This host has not learned of the opening yet.
        guard self.number <= max(ledger.counter, self.cache.recoveryBase) else { return }
        // mutant x2FenceOutlastsStaging: false
        let keepsFences = ledger.isStaging(below: self.number)
        var isSettled = true
        for job in self.jobs() where job.record.hasLooseMark {
            isSettled = false
            // A closed mark without a job is collected, and the earlier deployment would not meet it.
            guard job.record.job != nil || !keepsFences else { continue }
            self.send(.close(isCommitted: self.row?.isCommitted == true), to: job)
        }
        if isSettled { self.row?.isSettled = true }
    }

    // MARK: Reverting (C37)

    private mutating func stageRevert(of jobs: [Job], _ row: Deployment) {
        // Nobody has voided the readings of the jobs that had their targets.
        self.memory.windows = [:]
        let unstaged = jobs.filter { !$0.mark.isRevert }
        // The cache may lack a revision that another controller has saved.
        let unread = unstaged.filter {
            ($0.change == .replace || $0.change == .delete) && $0.phase.isApplied
                && !self.memory.readHistories.contains($0.key)
        }
        self.requests = unread.map {
            ($0.key, .readEntry(RevisionHistory.entry(of: $0.key), within: nil))
        }
        guard unread.isEmpty else { return }
        self.cost += 10 * jobs.count
        let groups = Dictionary(grouping: unstaged) { $0.key.template ?? $0.key }
        for (name, jobs) in groups.sorted(by: { $0.key < $1.key }) {
            let targets = RollbackGroup(of: name, self.cache, at: self.time).targets(reverting: row)
            for job in jobs { self.send(.revert(targets[job.key] ?? .keep), to: job) }
        }
    }

    // MARK: Saved revisions (C25)

    /// Returns the highest saved revision number once the job may change, and until then saves its revision.
    ///
    /// Without `savesOnlyRevision`, a job that has no earlier revisions is deleted without a trace.
    mutating func saveRevision(of job: Job, savesOnlyRevision: Bool = true)
        -> UInt64?
    {
        guard job.change.isRelease else { return 0 }
        let entry = RevisionHistory.entry(of: job.key)
        guard !self.cache.unreadable.contains(entry.register) else {
            self.judge(job, .blocked, "only a newer version of Holdfast can read its revisions")
            return nil
        }
        let stored = self.cache.entries[entry]?.record
        var history = RevisionHistory(in: stored)
        let floor = history.revisions.first?.number ?? 0
        let isDeletion = job.change == .delete
        if var current = JobRevision(
            of: job.record, tasks: self.cache.tasks[job.key], at: self.time)
        {
            var point = RollbackPoint(before: self.number)
            point.base = (self.pool(of: job).point ?? job.record.rollbackPoint ?? point).base
            if isDeletion {
                current.deletion = point
                current.savedState = SavedJobState(of: job.record, at: self.time)
                current.info.set = job.mark.target?.set ?? current.info.set
            }
            // A higher number shows that this cache is stale.
            guard floor <= current.number, floor > 0 || savesOnlyRevision else { return floor }
            let saved = history[current.number]
            // mutant c25RevisionIsSaved: true
            let isSaved =
                saved?.info == current.info && saved?.isComplete == current.isComplete
                && saved?.deletion == current.deletion && saved?.savedState == current.savedState
            if isSaved, isDeletion == (stored?.bindings.timeToLive != nil) { return floor }
            history.save(current, keeping: point.base)
        } else if stored?.hasValue != true || stored?.bindings.timeToLive == nil || isDeletion {
            return floor
        }
        // Rewriting the revisions of a deleted job that returns cancels their expiry.
        let write = NodeRequest.write(
            history.bytes, to: entry, if: .unchanged(stored),
            keep: isDeletion ? RevisionHistory.retention : nil, at: self.time)
        self.requests.append((job.key, write))
        return nil
    }
}
