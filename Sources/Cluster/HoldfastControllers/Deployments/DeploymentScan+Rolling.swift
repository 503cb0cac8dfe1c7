import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// Makes the changes in order, and decides the outcome of the deployment (C36).
extension DeploymentScan {
    /// What keeps the dependents of a job from changing, among that job and its own dependencies.
    struct Obstacles {
        /// A job of this deployment that does not have its target yet.
        var unapplied: Key?
        /// A job of this deployment that has not succeeded under its target.
        var unproven: Key?
        /// The one-time jobs that have yet to succeed under their present definitions.
        var unfinished: Set<Key> = []

        mutating func add(_ other: Obstacles) {
            self.unapplied = self.unapplied ?? other.unapplied
            self.unproven = self.unproven ?? other.unproven
            self.unfinished.formUnion(other.unfinished)
        }
    }

    struct Pool {
        /// Whether an instance that stays has a host, and so can show that the release works.
        var hasHost = false
        /// Whether the deployment has yet to stop a run that has outlasted a healthy time.
        var hasLongRunToStop = false
        /// Whether an instance stays, and if so whether one of them works or can start on demand.
        var staysUp: Bool?
        var point: RollbackPoint?
    }

    private static let maxDependencyDepth = 64

    mutating func roll(_ jobs: [Job], _ row: Deployment) {
        let isRevert = row.state == .reverting
        self.row?.doneCount = row.markCount - UInt32(jobs.count { $0.mark.isInProgress })
        let changes = jobs.filter { $0.change != .delete }
        // The deletions have begun, and a failure can no longer stop the deployment.
        guard row.state != .pruning else { return self.prune(jobs, row) }
        // A deployment that only waits for a long migration to end has watched the other jobs enough.
        let relapsed = changes.filter { $0.mark.attempt.hasRelapsed && $0.phase == .succeeded }
        let open = changes.filter(\.mark.isInProgress)
        if !relapsed.isEmpty, !open.isEmpty,
            open.allSatisfy({
                $0.mark.isPending && $0.record.isInterruptedByMark && $0.record.runsMigration()
            })
        {
            for job in relapsed { self.judge(job, .succeeded) }
            return
        }
        let failures = changes.filter { $0.hasFailed || $0.phase == .blocked }
        let broken = changes.first { $0.hasFailed && $0.change != .keep }
        // mutant c36FailureStopsAllSteps: false
        let isHalted = broken != nil && !isRevert && row.isLaunched
        if let broken, !isRevert, row.options.revertsOnFailure {
            return self.fail(with: broken, in: .reverting)
        }
        var gates: Set<Key> = []
        self.promote(changes, failures, isHalted: isHalted, row, &gates)
        // Until the first changes are all made, a failure must not make their order matter.
        if self.requests.isEmpty { self.row?.isLaunched = true }
        for job in relapsed { self.judge(job, .failed) }
        self.watch(changes.filter { $0.phase == .started && !gates.contains($0.key) }, row)
        self.row?.waitsFor = self.waitsFor.map(RunDetails.truncated)
        guard self.requests.isEmpty, self.waitsFor == nil else { return }
        let held = changes.first { !$0.phase.isApplied }
        guard !isRevert else { return self.prune(jobs, row) }
        guard let culprit = broken ?? failures.first ?? held else {
            return jobs.count > changes.count ? self.end(.pruning) : self.prune(jobs, row)
        }
        self.fail(
            with: culprit, in: row.options.revertsOnFailure && held != nil ? .reverting : .failed)
    }

    private mutating func fail(with job: Job, in state: Deployment.State) {
        let attempt = job.mark.attempt
        var text = attempt.note ?? "cannot be changed, because its dependencies wait for it"
        if let run = attempt.failedRun, job.hasFailed {
            text =
                (attempt.note ?? "failed") + " on \(run.session.host): "
                + run.termination.text(run.cause, run.details)
        } else if job.phase == .blocked {
            text = "was not changed, because \(text)"
        }
        if self.row?.culprit == nil {
            self.row?.culprit = job.key
            self.row?.isCulpritNew = job.change == .create
        }
        self.end(state, because: "\(job.key) \(text)")
    }

    // MARK: Promotion

    /// Requests the changes that are due.
    ///
    /// `gates` receives the one-time jobs for whose success a change waits.
    private mutating func promote(
        _ jobs: [Job], _ failures: [Job], isHalted: Bool, _ row: Deployment, _ gates: inout Set<Key>
    ) {
        let failedPools = Set(failures.compactMap(\.key.template))
        let watchedPools = Set(jobs.filter { $0.phase == .started }.compactMap(\.key.template))
        let waitingPools = Set(jobs.filter { $0.phase == .waiting }.compactMap(\.key.template))
        var busyPools = watchedPools
        var (turns, awaited) = ([Job](), [Key: [Job]]())
        for job in jobs where job.phase.isPending {
            let hasFailedSibling = job.key.template.map(failedPools.contains) == true
            if job.phase == .waiting {
                if isHalted || hasFailedSibling
                    || !failures.isEmpty && self.obstacles(to: job).isHeld
                {
                    self.judge(job, .blocked, "\(failures[0].key) has failed")
                } else if self.awaitsHost(job, row) {
                    continue
                } else if job.record.isServing
                    || job.key.template.map(watchedPools.contains) == true
                {
                    self.waitsFor = self.waitsFor ?? "the other instances, before \(job.key) stops"
                    if job.key.template.map(watchedPools.contains) != true {
                        self.hasTimedWait = true
                    }
                } else {
                    self.promote(job, row)
                    if let pool = job.key.template { busyPools.insert(pool) }
                }
                continue
            }
            guard job.change == .keep || !isHalted else { continue }
            // A failed release has nothing to lose, and its rollback needs no proof.
            let isUrgent =
                job.mark.isRestoration && !job.record.isServing
                && job.record.revisionStatus(tasks: nil, at: self.time) == .failed
            if job.change != .keep {
                let (isHeld, unfinished) = self.obstacles(to: job)
                for key in unfinished { awaited[key, default: []].append(job) }
                guard !isHeld || isUrgent && !failures.isEmpty, unfinished.isEmpty,
                    !self.awaitsMigration(job, row), !self.awaitsHost(job, row)
                else { continue }
            }
            // mutant c36OneInstanceAtATime: job.record.isServing
            let needsTurn = job.record.isServing || job.change == .replace && !isUrgent
            guard job.mark.isInstance, needsTurn, job.record.isInterruptedByMark else {
                self.promote(job, row)
                if let pool = job.key.template { busyPools.insert(pool) }
                continue
            }
            if !hasFailedSibling { turns.append(job) }
        }
        for (pool, turns) in Dictionary(grouping: turns, by: { $0.key.template ?? $0.key })
            .sorted(by: { $0.key < $1.key })
        where !busyPools.contains(pool) {
            self.promoteNext(of: turns, in: pool, isTaken: waitingPools.contains(pool), row)
        }
        for (key, dependents) in awaited.sorted(by: { $0.key < $1.key }) {
            self.awaitSuccess(of: key, for: dependents, row)
            gates.insert(key)
        }
    }

    /// Changes one instance: a broken one, or else a ready one.
    ///
    /// Those that cannot test the release come last, together. `isTaken` is whether a ready instance waits for the turn of the pool.
    private mutating func promoteNext(
        of jobs: [Job], in pool: Key, isTaken: Bool, _ row: Deployment
    ) {
        let hasHost = self.pool(of: jobs[0]).hasHost
        func rank(_ job: Job) -> (Int, Int, Key) {
            let isIdle =
                job.record.job?.isWanted != true
                || hasHost && self.cache.isStranded(job.record, among: self.candidates)
            return (job.record.isServing ? 1 : isIdle ? 2 : 0, job.key.text.utf8.count, job.key)
        }
        let ranked = jobs.map { (job: $0, rank: rank($0)) }
        guard
            let next = ranked.first(where: { $0.job.key == self.memory.turns[pool] })
                ?? ranked.min(by: { $0.rank < $1.rank })
        else { return }
        // The last ready instance waits for the repair of a broken one. Any other gets its turn soon.
        let keys = isTaken ? self.cache.index.pools[pool]?.all ?? [] : []
        guard
            !isTaken
                || next.rank.0 == 0
                    && keys.count(where: { self.cache.keys[$0]?.record.isServing == true }) < 2
        else { return }
        self.memory.turns[pool] = next.job.key
        let isLast = ranked.allSatisfy { $0.rank.0 == 2 }
        for job in isLast ? jobs : [next.job] { self.promote(job, row) }
    }

    private mutating func promote(_ job: Job, _ row: Deployment) {
        guard let floor = self.saveRevision(of: job) else { return }
        var promotion = DeploymentStep.Promotion()
        promotion.revisionFloor = floor
        promotion.hasDependent = self.hasDependent(job)
        guard let spec = job.mark.target?.spec ?? job.record.job?.spec else {
            return self.send(.promote(promotion), to: job)
        }
        promotion.hasHost = self.cache.hasHost(for: spec.placement, among: self.candidates)
        promotion.isStranded =
            self.cache.isStranded(job.record, among: self.candidates) && self.pool(of: job).hasHost
        self.send(.promote(promotion), to: job, needsClusterTime: spec.schedule != nil)
    }

    /// Describes the job's pool.
    mutating func pool(of job: Job) -> Pool {
        guard let name = job.key.template, let row = self.row else { return Pool() }
        if let known = self.pools[name] { return known }
        var pool = Pool()
        for key in self.cache.index.pools[name]?.all ?? [] {
            guard let record = self.cache.keys[key]?.record,
                let spec = record.mark?.target?.spec ?? record.job?.spec
            else { continue }
            let (isMarked, isStopped) = (
                record.fence == self.number, record.job?.isStoppedByUser == true
            )
            if isMarked {
                pool.point = [pool.point, record.rollbackPoint].compactMap(\.self).max()
            }
            let isPending = isMarked && record.mark?.isPending == true
            if !isPending || record.mark?.attempt.change != .delete {
                let hasHost =
                    !isStopped && self.cache.hasHost(for: spec.placement, among: self.candidates)
                let isUp =
                    record.countsAsLoad
                    ? self.cache.readyTime(of: key, record, at: self.now) != nil
                    : hasHost && record.idleReason == .none
                (pool.hasHost, pool.staysUp) = (
                    pool.hasHost || hasHost, pool.staysUp == true || isUp
                )
            }
            if isPending, record.isInterruptedByMark,
                let uptime = self.cache.readyTime(of: key, record, at: self.now),
                uptime >= row.options.minimumHealthyTime || record.mark?.provenToken == record.token
            {
                pool.hasLongRunToStop = true
            }
        }
        self.pools[name] = pool
        return pool
    }

    /// Returns whether the job must wait for a job of this deployment, and the one-time jobs that it waits for.
    private mutating func obstacles(to job: Job) -> (isHeld: Bool, unfinished: [Key]) {
        let spec = job.mark.target?.spec ?? job.record.job?.spec
        guard let dependencies = spec?.dependencies, !dependencies.isEmpty else {
            return (false, [])
        }
        var found = Obstacles()
        for key in dependencies { found.add(self.obstacles(behind: key, depth: 0)) }
        guard found.unapplied == nil else { return (true, []) }
        // An earlier revision of a job could always start (C17).
        let isGated = !job.mark.isRestoration && job.change != .restart
        let unfinished = found.unfinished.filter { [cache] key in
            // mutant c36MigrationIsAwaited: false
            isGated && cache.keys[key]?.record.delaysChange(ofDependent: job.record.job) != false
        }
        // A new job has nothing to lose, and waits for its dependencies by itself.
        // mutant c36DependencyIsAwaited: false
        let isHeld = job.change != .create && found.unproven != nil
        return (isHeld, unfinished.sorted())
    }

    private mutating func obstacles(behind key: Key, depth: Int) -> Obstacles {
        if let known = self.obstacles[key] { return known }
        var found = Obstacles()
        if self.cache.unreadable.contains(.key(key)) { found.unfinished = [key] }
        guard let record = self.cache.keys[key]?.record, depth < Self.maxDependencyDepth else {
            return found
        }
        if let mark = record.mark, mark.number == self.number, mark.attempt.change != .delete {
            if !mark.attempt.phase.isApplied { found.unapplied = key }
            if mark.attempt.phase != .succeeded || mark.attempt.hasRelapsed { found.unproven = key }
        }
        if record.awaitsSuccess { found.unfinished = [key] }
        // Concurrent deployments can create a cycle.
        self.obstacles[key] = found
        for other in record.job?.spec.dependencies ?? [] {
            found.add(self.obstacles(behind: other, depth: depth + 1))
        }
        self.obstacles[key] = found
        return found
    }

    /// Returns whether any job depends on a one-time job, now or under a staged definition.
    mutating func hasDependent(_ job: Job) -> Bool {
        guard
            [job.record.job?.spec, job.mark.target?.spec].contains(where: {
                $0?.isOneTime == true && $0?.restart.condition != .never
            })
        else { return false }
        return self.isDependency(job.key)
    }

    mutating func isDependency(_ key: Key) -> Bool {
        if self.dependencies == nil { self.cost += self.cache.keys.count / 10 }
        let all =
            self.dependencies
            ?? Set(
                self.cache.keys.values.lazy.map(\.record).flatMap {
                    ($0.job?.spec.dependencies ?? []) + ($0.mark?.target?.spec?.dependencies ?? [])
                })
        self.dependencies = all
        return all.contains(key)
    }

    // MARK: Deletion

    /// Deletes the jobs that nothing needs, and then ends the deployment.
    private mutating func prune(_ jobs: [Job], _ row: Deployment) {
        let pending = jobs.filter { $0.change == .delete && $0.phase.isPending }
        let reasons = self.reasonsToKeep(pending)
        let saved = Set(
            jobs.filter { $0.change == .delete }.prefix(RevisionHistory.maxSavedDeletions).map(
                \.key))
        for job in pending {
            if let reason = reasons[job.key] {
                self.judge(job, .blocked, reason)
            } else if !self.awaitsMigration(job, row),
                self.saveRevision(of: job, savesOnlyRevision: saved.contains(job.key)) != nil
            {
                var promotion = DeploymentStep.Promotion()
                promotion.hasDependent = self.hasDependent(job)
                self.send(.promote(promotion), to: job)
            }
        }
        self.row?.waitsFor = self.waitsFor.map(RunDetails.truncated)
        guard pending.isEmpty else { return }
        guard row.state == .reverting else { return self.end(.succeeded) }
        self.row?.isReverted = !jobs.contains {
            $0.hasFailed || $0.change != .delete && !$0.phase.isApplied
                || $0.record.keepsRevertedRelease
        }
        self.end(.failed)
    }

    /// Returns why each of these jobs is still needed, if it is.
    private mutating func reasonsToKeep(_ jobs: [Job]) -> [Key: String] {
        guard !jobs.isEmpty else { return [:] }
        var (reasons, removable) = ([Key: String](), Set<Key>())
        for job in jobs {
            if self.cache.tasks[job.key]?.isDone == false
                || self.cache.firstUnreadable(inQueue: job.key) != nil
            {
                reasons[job.key] = "the queue has unfinished tasks"
            } else if job.mark.isRevert, job.record.token > job.record.definitionToken,
                job.record.job?.spec.isMigration(hasDependent: false) == true
            {
                reasons[job.key] = "it has run, and must not run again with the next deployment"
            } else if job.record.isServing, self.pool(of: job).staysUp == false,
                let pool = job.key.template
            {
                reasons[job.key] = "it is the last instance of \(pool) that works"
                self.pools[pool]?.staysUp = true
            } else {
                removable.insert(job.key)
            }
        }
        self.cost += self.cache.keys.count / 10
        var dependents = self.cache.keys.filter {
            $0.value.record.job?.spec.dependencies.isEmpty == false && !removable.contains($0.key)
        }.keys.sorted()
        while let dependent = dependents.popLast() {
            for key in self.cache.keys[dependent]?.record.job?.spec.dependencies ?? []
            where removable.remove(key) != nil {
                reasons[key] = "'\(dependent)' depends on it"
                dependents.append(key)
            }
        }
        return reasons
    }
}
