import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// Deletes the dropped jobs: before the new ones start, or else last (C41).
extension DeploymentScan {
    /// Returns whether a job was deleted, and may still have a process.
    func isExiting(_ job: Job) -> Bool {
        guard job.record.job == nil, job.mark.isClosed || job.change == .delete else {
            return false
        }
        if let holder = job.record.holder, !self.cache.isClosed(holder.session) { return true }
        guard job.key == job.key.template, let keys = self.cache.templateKeys[job.key] else {
            return false
        }
        return !keys.held.isEmpty || keys.startingCount > 0
    }

    /// Deletes the dropped jobs that could run beside the new ones, and holds those back until the exits.
    mutating func replace(_ jobs: [Job], _ failures: [Job], _ order: inout Order, _ row: Deployment)
    {
        let drops = jobs.filter { $0.change == .delete && !$0.phase.isApplied }
        guard !drops.isEmpty || !self.exiting.isEmpty || row.isReplacing else { return }
        let dropped = Set(drops.map(\.key) + self.exiting)
        var rivals = Set<Key>()
        let successors = jobs.filter { job in
            guard job.phase.isPending, job.change != .delete else { return false }
            let own = self.cache.rivals(of: job.record).filter(dropped.contains)
            rivals.formUnion(own)
            return job.change == .create || !own.isEmpty
        }
        // mutant c41DeletionComesFirst: return
        guard !successors.isEmpty else { return }
        let needed = self.dependencies(of: successors)
        if row.isReplacing { order.unstoppable = needed.union(successors.map(\.key)) }
        let early = drops.filter { rivals.contains($0.key) || !self.isDeletedLast($0) }
        guard !early.isEmpty else {
            // mutant c41ExitIsAwaited: false
            if self.awaitsExits() { order.held.formUnion(successors.map(\.key)) }
            return
        }
        let isHeld = early.contains { order.held.contains($0.key) }
        order.held.formUnion(successors.map(\.key))
        guard !self.keeps(early, blocking: successors) else { return }
        guard early.filter({ self.awaitsMigration($0, row) }).isEmpty else { return }
        guard row.state == .rolling, !row.isReplacing else {
            return self.delete(early, of: jobs, row)
        }
        // mutant c41MigrationComesFirst: [Key]()
        let migrations = self.migrations(
            before: successors, needed.union(order.repeated), among: jobs)
        order.held.subtract(migrations.filter { self.job($0)?.change == .create })
        for key in migrations where needed.contains(key) && self.job(key)?.phase.isApplied != false
        {
            guard self.cache.keys[key]?.record.awaitsSuccess == true else { continue }
            self.awaitSuccess(of: key, for: successors, row)
            order.gates.insert(key)
        }
        guard migrations.isEmpty, !isHeld,
            !failures.contains(where: { $0.change != .keep || needed.contains($0.key) })
        else { return }
        // C34: the row changes before its effects.
        self.row?.isReplacing = true
        self.wait("\(early[0].key) to be deleted")
    }

    /// Returns whether no new job could be the successor of a dropped one.
    private mutating func isDeletedLast(_ job: Job) -> Bool {
        !job.record.canRun || (job.key.numberedPool != nil && self.pool(of: job).staysUp != nil)
    }

    /// Returns the migrations that have yet to succeed, and need no new service.
    private mutating func migrations(
        before successors: [Job], _ needed: Set<Key>, among jobs: [Job]
    )
        -> [Key]
    {
        func isMigration(_ key: Key) -> Bool {
            self.finalSpec(of: key)?.kind.isMigration == true
        }
        var later = Set<Key>()
        var pending = successors.map(\.key).filter { !isMigration($0) }
        while let key = pending.popLast() {
            pending += (self.cache.index.dependents[key]?.all ?? []).filter {
                later.insert($0).inserted
            }
        }
        self.cost += later.count
        let changed = jobs.filter { $0.change != .keep && $0.phase != .succeeded }.map(\.key)
        let awaited = needed.filter { self.cache.keys[$0]?.record.awaitsSuccess == true }
        return awaited.union(changed).subtracting(later).filter(isMigration).sorted()
    }

    /// Returns whether one of the jobs must stay, so that no other is deleted and no successor starts.
    private mutating func keeps(_ jobs: [Job], blocking successors: [Job]) -> Bool {
        if let kept = jobs.first(where: { $0.phase == .blocked }) {
            let reason = "\(kept.key) was not deleted: \(kept.mark.attempt.note ?? "it is needed")"
            for job in successors { self.judge(job, .blocked, reason) }
            return true
        }
        for job in jobs {
            let dependents = self.cache.index.dependents[job.key]?.all ?? []
            guard
                let dependent = dependents.first(where: {
                    self.finalSpec(of: $0)?.dependencies.contains(job.key) == true
                })
            else { continue }
            self.judge(job, .blocked, "'\(dependent)' depends on it")
            return true
        }
        return false
    }

    /// Returns whether a deleted job may still have a process.
    ///
    /// The wait has no limit, because a timeout would not prove the exit.
    private mutating func awaitsExits() -> Bool {
        guard let key = self.exiting.first else { return false }
        self.wait("\(key) to exit")
        return true
    }

    private mutating func delete(_ due: [Job], of jobs: [Job], _ row: Deployment) {
        let limit = row.options.revertsOnFailure ? .max : RevisionHistory.maxSavedDeletions
        let saved = Set(jobs.lazy.filter { $0.change == .delete }.prefix(limit).map(\.key))
        for job in due
        where self.saveRevision(of: job, savesOnlyRevision: saved.contains(job.key)) != nil {
            guard let facts = self.facts(for: job, row) else { continue }
            var promotion = DeploymentStep.Promotion()
            promotion.local = facts
            self.send(.promote(promotion), to: job)
        }
    }

    /// Deletes the remaining jobs that nothing needs, and then ends the deployment.
    mutating func prune(_ jobs: [Job], _ row: Deployment) {
        let pending = jobs.filter { $0.change == .delete && $0.phase.isPending }
        let reasons = self.reasonsToKeep(pending)
        for job in pending {
            if let reason = reasons[job.key] { self.judge(job, .blocked, reason) }
        }
        self.delete(
            pending.filter { reasons[$0.key] == nil && !self.awaitsMigration($0, row) }, of: jobs,
            row)
        let isExiting = self.awaitsExits()
        self.row?.waitsFor = self.waitsFor.map(RunDetails.truncated)
        guard pending.isEmpty, !isExiting else { return }
        guard row.state != .reverting else {
            self.row?.isReverted = !jobs.contains {
                let isPending = $0.change != .delete && !$0.phase.isApplied
                let isMissing =
                    $0.mark.reverted?.change == .delete && $0.record.job == nil
                    && $0.key.template == nil
                return $0.hasFailed || isPending || isMissing || $0.record.keepsRevertedRelease
            }
            return self.end(.failed)
        }
        if let removed = self.removed, !row.options.revertsOnFailure {
            return self.end(.superseded, because: "\(removed) was deleted")
        }
        let kept = jobs.first {
            $0.change == .delete && $0.phase == .blocked && $0.record.kind != .queue
        }
        guard let kept, row.options.kind == .apply else { return self.end(.succeeded) }
        self.fail(with: kept, in: .failed)
    }

    /// Returns why each of these jobs is still needed, if it is.
    private mutating func reasonsToKeep(_ jobs: [Job]) -> [Key: String] {
        var reasons = [Key: String]()
        var removable = Set<Key>()
        for job in jobs {
            if self.cache.tasks[job.key]?.isDone == false
                || self.cache.firstUnreadable(inQueue: job.key) != nil
            {
                reasons[job.key] = "the queue has unfinished tasks"
            } else if job.mark.isRevert, job.record.token > job.record.definitionToken,
                job.record.kind?.isMigration == true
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
        var dependents = Set(removable.flatMap { self.cache.index.dependents[$0]?.all ?? [] })
            .subtracting(removable).sorted()
        self.cost += dependents.count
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
