import HoldfastControllers
import HoldfastCore
import HoldfastRecords

/// The expectations of the users of sets (I91 to I95).
extension Simulation {
    mutating func checkSets() {
        let ledger = self.checker.deployments.ledger
        for row in ledger.rows where row.isCommitted {
            if let release = self.sets.releases[row.nonce] {
                self.sets.committedDirectories.insert(release.directory)
            }
            if row.isReplacing, row.state == .rolling { self.checkMigrations(before: row) }
            if !row.isOpen, self.sets.checkedRows.insert(row.number).inserted {
                self.checkEnd(of: row)
            }
        }
        self.checkOwners()
        self.checkSingleton()
        self.checkWork()
    }

    private mutating func checkSingleton() {
        let ledger = self.checker.deployments.ledger
        func directory(_ record: KeyRecord?) -> Substring? {
            let staged =
                ledger[record?.fence ?? 0]?.isCommitted == true ? record?.mark?.target?.set : nil
            return (staged ?? record?.job?.revision?.set)?.dropLast(6)
        }
        for case let record? in SetWorkload.workers.map(self.chosen)
        where ledger[record.job?.revision?.lineage.release ?? record.fence]?.options.kind == .undo {
            if let own = directory(record), own != directory(self.chosen(SetWorkload.front)) {
                self.sets.hasUnrelatedSet = true
            }
        }
        let running = SetWorkload.workers.filter { key in
            self.hosts.contains {
                $0.children.values.contains {
                    $0.name.key == key.text && !$0.hasMainEnded && !$0.isFrozen
                }
            }
        }
        let declared = SetWorkload.workers.filter { self.chosen($0)?.job != nil }
        guard !self.sets.hasUnrelatedSet, Set(running + declared).count > 1 else { return }
        self.checker.fail(.droppedJobEndsFirst, "\(running) run, and \(declared) exist")
    }

    private mutating func checkMigrations(before row: Deployment) {
        for key in SetWorkload.migrations {
            guard let record = self.chosen(key), record.fence == row.number,
                let change = record.mark?.attempt.change, change == .create || change == .replace,
                !record.isComplete
            else { continue }
            self.checker.fail(
                .droppedJobEndsFirst, "\(row.summary), and deletes before \(key) has succeeded")
        }
    }

    private mutating func checkOwners() {
        let feed = self.chosen(SetWorkload.feed)?.job
        if self.sets.hasFeed, feed == nil {
            self.checker.fail(.setsAreSeparate, "the blog has lost its job")
        }
        self.sets.hasFeed = feed != nil
        for key in SetWorkload.keys {
            guard let job = self.chosen(key)?.job else { continue }
            let owner = key == SetWorkload.feed ? "blog" : "shop"
            let set = job.revision?.set ?? ""
            if job.spec.command[0] != owner || !set.hasPrefix(owner) {
                self.checker.fail(
                    .setsAreSeparate, "\(key) has \(job.spec.command) and the set '\(set)'")
            } else if owner == "shop",
                !self.sets.committedDirectories.contains(String(set.dropLast(6)))
            {
                self.checker.fail(.refusalChangesNothing, "\(key) is in \(set) without a commit")
            }
        }
    }

    private mutating func checkEnd(of row: Deployment) {
        guard
            !self.checker.deployments.ledger.rows.contains(where: {
                $0.number > row.number && $0.isCommitted
            }),
            let release = self.sets.releases[row.nonce]
        else { return }
        for key in SetWorkload.keys where key != SetWorkload.feed {
            let record = self.chosen(key) ?? KeyRecord()
            let isOwn = record.job?.revision?.set?.hasPrefix(release.directory) == true
            let isWrong =
                release.jobs[key].map { !isOwn || $0.command != record.job?.spec.command }
                ?? (record.job != nil && !record.isComplete
                    && (isOwn || !self.sets.hasUnrelatedSet))
            if row.state == .succeeded, isWrong {
                self.checker.fail(.setIsExact, "\(row.summary), but \(key) differs from its files")
            }
            if row.state == .failed, row.isReverted != nil, record.fence == row.number,
                record.mark?.reverted?.change == .delete, record.job == nil,
                row.isReverted == true || record.mark?.attempt.change == .keep
            {
                self.checker.fail(.setIsExact, "\(row.summary), but \(key) has not returned")
            }
        }
    }

    /// Checks that a request drops jobs only with `prune`, and no stopped worker for a new one.
    mutating func checkDrops(_ effects: [DeploymentRequest.Effect], of request: DeploymentRequest) {
        if self.sets.releases[request.nonce]?.prunes == false,
            let effect = effects.first(where: { $0.change == .delete })
        {
            self.checker.fail(.setIsExact, "\(effect.key) is deleted without --prune")
        }
        guard let (key, stop) = self.sets.releases[request.nonce]?.stopped,
            self.chosen(key)?.lastRequest == stop, self.chosen(key)?.job?.isStoppedByUser == true,
            effects.contains(where: { $0.key == key && $0.change == .delete }),
            effects.contains(where: { $0.change == .create && SetWorkload.workers.contains($0.key) }
            )
        else { return }
        self.checker.fail(.workIsNotRepeated, "a new name lifts the stop of \(key)")
    }

    private mutating func checkWork() {
        for key in SetWorkload.migrations {
            let record = self.chosen(key) ?? KeyRecord()
            guard let job = record.job, let lineage = job.revision?.lineage else {
                self.sets.done[key] = nil
                continue
            }
            // The job can have been deleted and created since the last check.
            if lineage.replaced == 0, lineage.release != self.sets.done[key]?.release {
                self.sets.done[key] = nil
            }
            let hasSucceeded = record.lastOutcome?.status == .succeeded && record.isComplete
            let wasLost =
                record.lastOutcome?.status == .interrupted && record.idleReason == .finished
            if hasSucceeded || wasLost {
                self.sets.done[key] = (job.spec.command, lineage.release)
            }
        }
        for key in SetWorkload.migrations {
            guard let record = self.chosen(key), record.shouldRun,
                let work = record.job?.spec.command,
                self.sets.done.values.contains(where: { $0.work == work })
            else { continue }
            self.checker.fail(.workIsNotRepeated, "\(key) repeats \(work)")
        }
    }
}
