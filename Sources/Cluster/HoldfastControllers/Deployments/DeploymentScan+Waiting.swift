import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// The timer of a deployment's wait for one job (C36).
struct DeploymentWait: Sendable {
    /// How long a job may make no progress, unless the user has set a timeout.
    private static let defaultLimit = Duration.seconds(30)
    /// A process that is stuck in the kernel outlasts every grace period.
    private static let ceiling = Duration.seconds(3600)

    enum Progress {
        case none
        /// The job is stopping or starting, which its own settings bound.
        case bounded
        /// A migration is running, or a wait with its own timer comes first.
        case unbounded
    }

    /// The job's generation, because a new definition starts a new wait.
    let generation: UInt64?
    private let startedAt: ClockReading
    private var progressAt: ClockReading
    private var unboundedAt: ClockReading
    private var lastToken: Token?

    init(for record: KeyRecord?, at now: ClockReading) {
        self.generation = record?.job?.generation
        self.lastToken = record?.lastOutcome?.token
        self.startedAt = now
        self.progressAt = now
        self.unboundedAt = now
    }

    /// Notes the job's latest state, and returns whether the wait is over.
    mutating func hasExpired(
        _ record: KeyRecord?, _ progress: Progress, timeout: Duration?, at now: ClockReading
    ) -> Bool {
        if let timeout { return now.voterElapsed(since: self.startedAt) >= timeout }
        if progress != .none { self.progressAt = now }
        if progress == .unbounded { self.unboundedAt = now }
        let elapsed = now.voterElapsed(since: self.unboundedAt)
        if let last = record?.lastOutcome, exchange(&self.lastToken, with: last.token) != last.token
        {
            // A job that never becomes ready would otherwise make progress forever.
            if last.status == .failed, elapsed >= Self.defaultLimit { return true }
            if last.status != .failed, last.termination != .neverStarted { self.progressAt = now }
        }
        return now.voterElapsed(since: self.progressAt) >= Self.defaultLimit
            || elapsed >= Self.ceiling + (record?.job?.spec.readinessLimit ?? .zero)
    }
}

/// Waits for changed jobs and for migrations.
extension DeploymentScan {
    /// Decides the outcomes of the jobs that have their targets, or keeps waiting for them.
    ///
    /// A job that waits for another job of the deployment has no limit while any other wait has one. Without such a
    /// wait, the dependency is part of a cycle, is held back by a failure, or is deleted only afterward.
    mutating func watch(_ jobs: [Job], _ row: Deployment) {
        var dependents: [Job] = []
        for job in jobs {
            let unmet = self.cache.unmetDependency(of: job.key, job.record, at: self.time)
            if unmet.flatMap({ self.job($0.key) })?.mark.isInProgress == true {
                dependents.append(job)
            } else {
                self.watch(job, row, isQueued: false)
            }
        }
        // mutant c36CycleHasTimeout: true
        let isQueued = self.hasTimedWait || !self.requests.isEmpty
        for job in dependents { self.watch(job, row, isQueued: isQueued) }
    }

    private mutating func watch(_ job: Job, _ row: Deployment, isQueued: Bool) {
        let record = job.record
        // The job has not shown that its dependents, or the rest of its pool, may follow.
        guard record.job?.isStoppedByUser != true else {
            return self.judge(job, .failed, "was stopped before it had worked")
        }
        guard let spec = record.job?.spec, record.job?.isWanted == true else {
            return self.judge(job, .succeeded)
        }
        guard record.idleReason != .held else {
            return self.judge(job, .failed, "is \(JobIdleReason.heldText)")
        }
        let last = record.lastOutcome.flatMap { $0.token > job.mark.attempt.baseline ? $0 : nil }
        let hasHost = self.cache.hasHost(for: spec.placement, among: self.candidates)
        let isDone =
            spec.kind.waitsForWork
            ? hasHost
            : record.idleReason == .finished || (last?.status == .succeeded && record.holder == nil)
        let minimum = row.options.minimumHealthyTime
        // The rest of the pool would follow, and nothing of it would run.
        if isDone, spec.kind.isAwaitedUntilReady, !job.mark.isRestoration, let last,
            last.duration < minimum,
            self.pool(of: job).hasLongRunToStop
        {
            let time = DurationFormat.format(minimum)
            return self.judge(
                job, .failed,
                "exited within the --min-healthy-time of \(time), unlike the other instances")
        }
        guard !isDone else { return self.judge(job, .succeeded) }
        // C35: an earlier release may have accepted a run that never ends.
        let isUnproven = spec.kind == .oneTime && job.mark.provenToken != record.token
        if record.holder != nil, isUnproven {
            return self.awaitSuccess(of: job.key, for: [], row)
        }
        if let note = job.failureNote { return self.judge(job, .failed, note) }
        if !record.isScheduled, let uptime = self.cache.readyTime(of: job.key, record, at: self.now)
        {
            // mutant c36MinimumHealthyTime: true
            guard uptime >= minimum else {
                // The timeout is for becoming ready, so it does not cut the healthy time short.
                return self.wait("\(job.key) to stay ready for \(DurationFormat.format(minimum))")
            }
            return self.judge(job, .succeeded)
        }
        let unmet = self.cache.unmetDependency(of: job.key, record, at: self.time)
        let dependency = unmet.flatMap { self.job($0.key) }
        if let dependency, dependency.hasFailed {
            return self.judge(
                job, .failed, "is waiting for \(dependency.key), which is not running")
        }
        let progress = isQueued ? .unbounded : self.progress(job.key, record)
        let reason =
            unmet?.text ?? (hasHost ? nil : self.cache.noHostReason(spec.placement))
            ?? (last?.termination == .neverStarted ? last?.explanation : nil)
            ?? (record.holder?.isReady == false ? spec.readinessText : nil)
        guard self.hasExpired(job.key, record, progress, row) else {
            return self.wait("\(job.key) to start" + (reason.map { " (\($0))" } ?? ""))
        }
        let hasFailedRun = job.mark.attempt.failedRun != nil
        self.judge(
            job, .failed,
            hasFailedRun ? nil : "is not running yet" + (reason.map { ": \($0)" } ?? ""))
    }

    /// Waits for a one-time job whose success must precede the changes of `dependents` (C17).
    mutating func awaitSuccess(of key: Key, for dependents: [Job], _ row: Deployment) {
        let record = self.cache.keys[key]?.record
        let marked = self.job(key)
        guard marked?.hasFailed != true else { return }
        let problem: String
        if record?.job?.canStartOnDemand == true {
            self.requests.append((key, .change(key, .automatic(.startForDependent))))
            return
        } else if let record, record.shouldRun {
            let isRunning = record.holder != nil && record.restarts == 0
            guard
                self.hasExpired(
                    key, record, isRunning ? .unbounded : self.progress(key, record), row)
            else { return self.wait("\(key) to finish") }
            problem = "has not finished yet"
        } else if let record {
            problem = record.job?.isWanted == true ? "has not succeeded" : "is stopped"
        } else {
            problem = "can only be read by a newer version of Holdfast"
        }
        if let marked { return self.judge(marked, .failed, problem) }
        for job in dependents { self.judge(job, .blocked, "\(key) \(problem)") }
    }

    /// Returns whether the job's change must wait, because it would interrupt a migration or a tick (C35, C47).
    mutating func awaitsMigration(_ job: Job, _ row: Deployment) -> Bool {
        guard job.record.holder != nil, job.record.isInterruptedByMark else { return false }
        let isMigration =
            job.record.isDelayedByMigration || job.record.isDelayedByTick
        guard let key = isMigration ? job.key : self.migration(needing: job.key) else {
            return false
        }
        let mayExpire = job.change != .delete || !row.isReplacing
        if mayExpire, self.hasExpired(job.key, job.record, .unbounded, row) {
            let subject = isMigration ? "it" : "its dependent \(key)"
            self.judge(
                job, .blocked, "\(subject) is still running, and only 'holdfast stop' interrupts it"
            )
        } else {
            // A stop by name would also discard the ticks that wait.
            let options = job.record.isDelayedByTick ? ["--keep-schedule"] : []
            self.wait(
                "the present run of \(key) to end ('holdfast stop \(shell: [key.text] + options)' interrupts it)"
            )
        }
        return true
    }

    /// Returns a running migration that depends on a job, directly or not, and whose end something awaits.
    ///
    /// Any other job with `restart: never` may be meant to run forever.
    private mutating func migration(needing key: Key) -> Key? {
        if let known = self.migrationsByDependency { return known[key] }
        self.cost += self.cache.index.runningDependents.count
        var found: [Key: Key] = [:]
        for migration in self.cache.index.runningDependents.sorted() {
            guard let record = self.cache.keys[migration]?.record, record.runsMigration else {
                continue
            }
            var pending = record.job?.spec.dependencies ?? []
            let isReplaced = record.mark?.isPending == true && record.isDelayedByMigration
            guard isReplaced || self.cache.index.dependents[migration] != nil else { continue }
            while let next = pending.popLast() {
                guard found.updateValue(migration, forKey: next) == nil else { continue }
                pending += self.cache.keys[next]?.record.job?.spec.dependencies ?? []
            }
        }
        self.migrationsByDependency = found
        return found[key]
    }

    /// Returns whether the job's change must wait, because its target could not start.
    mutating func awaitsHost(_ job: Job, _ row: Deployment) -> Bool {
        guard let obstacle = self.cache.obstacle(toChanging: job.key, job.record) else {
            // A job gives up its port before another takes it, unless they swap.
            return self.cache.rivals(of: job.record).compactMap(self.job).contains {
                $0.change == .replace && self.cache.rivals(of: $0.record).isEmpty
            }
        }
        if self.hasExpired(job.key, job.record, .none, row) {
            self.judge(job, .blocked, obstacle)
        } else {
            self.wait("\(job.key) to be able to start (\(obstacle))")
        }
        return true
    }

    func job(_ key: Key) -> Job? {
        guard let record = self.cache.keys[key]?.record, let mark = record.mark,
            mark.number == self.number
        else { return nil }
        return Job(key: key, record: record, mark: mark)
    }

    mutating func wait(_ text: @autoclosure () -> String) {
        self.hasTimedWait = true
        if self.waitsFor == nil { self.waitsFor = text() }
    }

    private func progress(_ key: Key, _ record: KeyRecord) -> DeploymentWait.Progress {
        guard let holder = record.holder else {
            return self.cache.isDependencyInProgress(of: key, record, at: self.time)
                ? .unbounded : .none
        }
        let isStopping = holder.isStopping || holder.generation != record.job?.generation
        return isStopping || record.job?.spec.needsRunner == true ? .bounded : .none
    }

    private mutating func hasExpired(
        _ key: Key, _ record: KeyRecord, _ progress: DeploymentWait.Progress, _ row: Deployment
    ) -> Bool {
        let earlier = self.memory.waits[key] ?? self.earlierWaits[key]
        var wait =
            earlier.flatMap { $0.generation == record.job?.generation ? $0 : nil }
            ?? DeploymentWait(for: record, at: self.now.clocks)
        defer { self.memory.waits[key] = wait }
        // mutant c36WaitHasTimeout: return false
        return wait.hasExpired(record, progress, timeout: row.options.timeout, at: self.now.clocks)
    }
}

extension ClusterCache {
    /// Returns whether a job that has run before has no host, whether or not it gets the target of its mark.
    func isStranded(_ record: KeyRecord, among candidates: [PlacementOrder.Candidate]) -> Bool {
        guard let placement = record.job?.spec.placement, record.token > 0 else { return false }
        return record.holder.map { self.isClosed($0.session) } != false
            && record.mark?.target?.spec?.placement ?? placement == placement
            && !self.hasHost(for: placement, among: candidates)
    }

    /// Returns the other jobs that have a port or an address which the target of a job's mark adds.
    func rivals(of record: KeyRecord) -> [Key] {
        guard let spec = record.mark?.target?.spec else { return [] }
        let old = record.job?.spec
        let ports = Set(spec.port?.reservedNames ?? []).subtracting(old?.port?.reservedNames ?? [])
        let addresses = Set(spec.placement.addresses.map(\.bytes))
            .subtracting(old?.placement.addresses.map(\.bytes) ?? [])
        let holders =
            addresses.isEmpty
            ? [:] : self.addresses.filter { !addresses.isDisjoint(with: $1.map(\.bytes)) }
        return (ports.flatMap { self.portOwners[ByteEqualString($0)] ?? [] } + holders.keys)
            .sorted()
    }

    /// Returns why a job could not start under the target of its mark, if that change would do harm (C36).
    func obstacle(toChanging key: Key, _ record: KeyRecord) -> String? {
        guard let spec = record.mark?.target?.spec ?? record.job?.spec else { return nil }
        // The same deployment can give the other job another port, or delete it.
        for rival in self.rivals(of: record)
        where self.keys[rival]?.record.mark.map({ $0.number == record.fence && $0.isPending })
            != true
        {
            return "job '\(rival)' has its port or address"
        }
        // mutant c36StopNeedsHost: return nil
        guard record.holder != nil, record.isInterruptedByMark else { return nil }
        // mutant c36StopNeedsDependencies: [UnmetDependency]()
        let unmet =
            spec.kind == .scheduled ? [] : self.restartObstacles(of: key, spec, findsCycles: false)
        return unmet.first(where: \.needsOperator).map { "it \($0.obstacleText)" }
            ?? self.placementObstacle(replacing: record, by: spec)
    }
}
