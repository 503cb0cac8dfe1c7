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

    /// Which changes one scan makes, apart from the order of their dependencies.
    struct Order {
        /// Whether a changed job has failed.
        let isHalted: Bool
        /// The unchanged migrations that run again.
        let repeated: Set<Key>
        var held: Set<Key> = []
        /// The successors of deleted jobs, with their dependencies.
        var unstoppable: Set<Key> = []
        /// The one-time jobs for whose success a change waits.
        var gates: Set<Key> = []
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
            open.allSatisfy({ $0.mark.isPending && $0.record.isDelayedByMigration })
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
        var order = Order(
            isHalted: isHalted, repeated: self.repeatedMigrations(among: jobs, row))
        if jobs.contains(where: \.mark.isBehind), self.awaitsRepair(among: changes, row) {
            order.held = Set(jobs.filter { $0.mark.isBehind && $0.change.isRelease }.map(\.key))
        }
        self.replace(jobs, failures, &order, row)
        self.promote(changes, failures, &order, row)
        // Until the first changes are all made, a failure must not make their order matter.
        if self.requests.isEmpty { self.row?.isLaunched = true }
        for job in relapsed { self.judge(job, .failed) }
        // A service that fails without an exit leaves no relapse in its mark (G32).
        for job in changes where job.phase == .succeeded && !job.hasFailed && job.change != .keep {
            if let note = job.failureNote { self.judge(job, .failed, note) }
        }
        if row.isReplacing, let key = self.exiting.first { self.wait("\(key) to exit") }
        self.watch(changes.filter { $0.phase == .started && !order.gates.contains($0.key) }, row)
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

    mutating func fail(with job: Job, in state: Deployment.State) {
        let attempt = job.mark.attempt
        var text = attempt.note ?? "cannot be changed, because its dependencies wait for it"
        if let run = attempt.failedRun, job.hasFailed {
            text =
                (attempt.note ?? "failed") + " on \(run.session.host): "
                + run.termination.text(run.cause, run.details)
        } else if job.phase == .blocked {
            text = "was not \(job.change == .delete ? "deleted" : "changed"), because \(text)"
        }
        if self.row?.culprit == nil {
            self.row?.culprit = job.key
            self.row?.isCulpritNew = job.change == .create
        }
        self.end(state, because: "\(job.key) \(text)")
    }

    // MARK: Promotion

    /// Requests the changes that are due.
    private mutating func promote(
        _ jobs: [Job], _ failures: [Job], _ order: inout Order, _ row: Deployment
    ) {
        let failedPools = Set(failures.compactMap(\.key.template))
        let watchedPools = self.watchedPools(among: jobs)
        let waitingPools = Set(jobs.filter { $0.phase == .waiting }.compactMap(\.key.template))
        var busyPools = watchedPools
        var turns = [Job]()
        var awaited = [Key: [Job]]()
        for job in jobs where job.phase.isPending && !order.held.contains(job.key) {
            let isHalted = order.isHalted && !order.unstoppable.contains(job.key)
            let isRepeated = order.repeated.contains(job.key)
            let hasFailedSibling = job.key.template.map(failedPools.contains) == true
            if job.phase == .waiting {
                if isHalted || hasFailedSibling
                    || (!failures.isEmpty && self.obstacles(to: job).isHeld)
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
            if job.change != .keep || isRepeated {
                let (isHeld, unfinished) = self.obstacles(to: job)
                for key in unfinished { awaited[key, default: []].append(job) }
                guard !isHeld || (isUrgent && !failures.isEmpty), unfinished.isEmpty,
                    !self.awaitsMigration(job, row), !self.awaitsHost(job, row)
                else { continue }
            }
            // mutant c36OneInstanceAtATime: job.record.isServing
            let needsTurn = job.record.isServing || (job.change == .replace && !isUrgent)
            guard job.mark.isInstance, needsTurn, job.record.isInterruptedByMark else {
                self.promote(job, row, repeatsFailure: isRepeated)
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
            order.gates.insert(key)
        }
    }

    /// Returns the pools in which no further instance may change yet (C32).
    private func watchedPools(among jobs: [Job]) -> Set<Key> {
        var windows: [Key: ObservationWindow] = [:]
        for job in jobs {
            guard let pool = job.key.template else { continue }
            var window = windows[pool] ?? ObservationWindow()
            if job.record.countsAsLoad { window.groupSize += 1 }
            if job.record.hasProvenChange { window.hasProof = true }
            if job.phase == .started {
                window.addUnproven(
                    isReady: job.mark.attempt.failedRun == nil
                        && self.cache.readyTime(of: job.key, job.record, at: self.now) != nil)
            }
            windows[pool] = window
        }
        return Set(windows.filter { !$0.value.isOpen }.keys)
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
                || (hasHost && self.cache.isStranded(job.record, among: self.candidates))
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
                || (next.rank.0 == 0
                    && keys.count(where: { self.cache.keys[$0]?.record.isServing == true }) < 2)
        else { return }
        self.memory.turns[pool] = next.job.key
        let isLast = ranked.allSatisfy { $0.rank.0 == 2 }
        for job in isLast ? jobs : [next.job] { self.promote(job, row) }
    }

    private mutating func promote(_ job: Job, _ row: Deployment, repeatsFailure: Bool = false) {
        guard let floor = self.saveRevision(of: job), let facts = self.facts(for: job, row) else {
            return
        }
        var promotion = DeploymentStep.Promotion()
        promotion.local = facts
        promotion.revisionFloor = floor
        promotion.repeatsFailure = repeatsFailure
        guard let spec = job.mark.target?.spec ?? job.record.job?.spec else {
            return self.send(.promote(promotion), to: job)
        }
        promotion.hasHost = self.cache.hasHost(for: spec.placement, among: self.candidates)
        promotion.isStranded =
            self.cache.isStranded(job.record, among: self.candidates) && self.pool(of: job).hasHost
        self.send(.promote(promotion), to: job, needsClusterTime: spec.kind == .scheduled)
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
            let isMarked = record.fence == self.number
            let isStopped = record.job?.isStoppedByUser == true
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
                pool.hasHost = pool.hasHost || hasHost
                pool.staysUp = pool.staysUp == true || isUp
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

    /// Returns the jobs on which these depend, directly or not, once every job has its target.
    mutating func dependencies(of jobs: [Job]) -> Set<Key> {
        var found = Set<Key>()
        var pending = jobs.map(\.key)
        while let key = pending.popLast() {
            pending += (self.finalSpec(of: key)?.dependencies ?? []).filter {
                found.insert($0).inserted
            }
        }
        self.cost += found.count
        return found
    }

    /// Returns the definition that a job has after this deployment, or `nil` if it has none.
    func finalSpec(of key: Key) -> JobSpec? {
        let record = self.cache.keys[key]?.record
        guard let mark = record?.mark, mark.number == self.number else { return record?.job?.spec }
        return mark.attempt.change == .delete ? nil : mark.target?.spec ?? record?.job?.spec
    }

    // MARK: Repeated requests

    /// Returns the unchanged migrations that have failed, and for which a change waits (C35).
    private mutating func repeatedMigrations(among jobs: [Job], _ row: Deployment) -> Set<Key> {
        let failed = jobs.filter {
            $0.change == .keep && $0.phase == .staged && $0.record.hasRepeatableFailure
        }
        guard !failed.isEmpty, row.options.kind == .apply, row.state == .rolling
        else { return [] }
        // A deletion waits for every migration, and so does a change that was held back.
        guard
            !jobs.contains(where: {
                $0.change == .delete || ($0.change.isRelease && $0.mark.isBehind)
            })
        else { return Set(failed.map(\.key)) }
        // An earlier deployment can have created a job that still waits for its first run.
        let waiting = jobs.filter {
            let record = $0.record
            let hasNeverRun = !record.hasEverSucceeded && record.token <= record.definitionToken
            return $0.change.isRelease || (hasNeverRun && record.job?.isWanted == true)
        }
        return self.dependencies(of: waiting).intersection(failed.map(\.key))
    }

    /// Returns whether an unchanged job, whose failure may have held back other changes, has yet to work (C36).
    private mutating func awaitsRepair(among jobs: [Job], _ row: Deployment) -> Bool {
        guard row.options.kind == .apply, row.state == .rolling else { return false }
        let suspects = jobs.filter {
            !$0.change.isRelease && $0.phase != .succeeded && $0.record.job?.isWanted == true
                && $0.record.revisionStatus(tasks: nil, at: self.time) == .failed
        }
        // The change of one of its dependencies may be the repair.
        return suspects.contains { suspect in
            !self.dependencies(of: [suspect]).contains {
                self.job($0).map { $0.change.isRelease && !$0.phase.isApplied } == true
            }
        }
    }
}
