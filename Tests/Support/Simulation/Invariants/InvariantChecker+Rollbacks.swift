import HoldfastControllers
import HoldfastCore
import HoldfastRecords

/// The users' memory of their releases, without any knowledge of rollback points.
///
/// A *group* is the pool or one other job, and a *version* is a command.
struct RollbackCheckerState: Sendable {
    typealias Versions = [Key: [String]]

    /// The versions of each group that had not failed when a change arrived, or that a user has chosen.
    var acceptable: [Key: Set<[String]>] = [:]
    /// The versions that each group had when the latest deployment changed it, if they had worked.
    var worked: [Key: (deployment: UInt64, versions: Versions)] = [:]
    /// The targets of each group's last `undo`, until its next change.
    var undone: [Key: Versions] = [:]
    /// The versions of all jobs at each commit.
    var moments: [Versions] = []
    /// The groups that each deployment was asked to change.
    var asked: [UInt64: Set<Key>] = [:]
    /// The versions whose watch has failed or was cut short.
    var unproven: [Key: Set<[String]>] = [:]
    /// The longest time for which each version of a job has been ready.
    var uptimes: [Key: [[String]: Duration]] = [:]
    /// The jobs that have missed a committed change.
    var missed: Set<Key> = []
    /// When each job was last deleted.
    var deletedAt: [Key: VirtualTime] = [:]
    /// The nonces of the rollbacks with `--to`.
    var chosenNonces: Set<UInt64> = []
    /// Whether a pool has kept an instance that should have been deleted, or had one rolled back by itself.
    var hasOddInstance = false
}

extension Key {
    var group: Key { self.template ?? self }
}

/// The expectations of users who roll back (I68 to I75).
extension InvariantChecker {
    private var rollbacks: RollbackCheckerState {
        get { self.deployments.rollbacks }
        set { self.deployments.rollbacks = newValue }
    }

    /// Whether only deployments have changed the definitions, so that the users' memory is complete.
    private var knowsAllChanges: Bool { !self.deployments.hasInterference }

    private func versions(of group: Key? = nil) -> RollbackCheckerState.Versions {
        self.deployments.records.filter { group == nil || $0.key.group == group }
            .compactMapValues { $0.job?.spec.command }
    }

    // MARK: Commands

    mutating func checkRollbacks(atCommitOf row: Deployment, _ jobs: [DeploymentRequest.Job]) {
        let now = self.versions()
        self.rollbacks.moments.append(now)
        guard row.options.kind != .undo else { return self.checkUndo(row, jobs) }
        let changed = self.deployments.records.filter {
            $0.value.fence == row.number
                && [.create, .replace, .delete].contains($0.value.mark?.attempt.change)
        }
        self.rollbacks.asked[row.number] = Set(changed.keys.map(\.group))
        for group in Set(changed.keys.map(\.group)) {
            let versions = now.filter { $0.key.group == group }
            let hasWorked =
                Set(versions.values).count == 1
                && versions.keys.allSatisfy { self.hasWorked($0, before: row) }
            self.rollbacks.worked[group] = hasWorked ? (row.number, versions) : nil
            self.rollbacks.undone[group] = nil
        }
    }

    private func hasWorked(_ key: Key, before row: Deployment) -> Bool {
        guard let record = self.deployments.records[key], let spec = record.job?.spec,
            !self.rollbacks.missed.contains(key)
        else { return false }
        let runs = record.totals?.definitionRuns ?? DefinitionRuns()
        guard runs.hasFailed || self.rollbacks.unproven[key]?.contains(spec.command) == true else {
            return true
        }
        // A job that has failed at first works once it has been ready for long. Only a calm cluster stages at once.
        let needed =
            Duration.seconds(16) + .milliseconds(runs.longestCrashMilliseconds) * 2
            + (spec.plan.health?.watchdog ?? .zero)
        return self.deployments.isCalm && spec.kind.isAwaitedUntilReady && row.batchCount == 1
            && self.deployments.readySince[key].map { self.now - $0 > needed } == true
    }

    private mutating func checkUndo(_ row: Deployment, _ jobs: [DeploymentRequest.Job]) {
        let isChosen = self.rollbacks.chosenNonces.contains(row.nonce)
        var all = RollbackCheckerState.Versions()
        let groups = Dictionary(grouping: jobs, by: \.key.group)
        for (group, jobs) in groups.sorted(by: { $0.key < $1.key }) {
            var aims = self.versions(of: group)
            for job in jobs { aims[job.key] = job.target.spec?.command }
            all.merge(aims) { $1 }
            if isChosen {
                self.rollbacks.acceptable[group, default: []].formUnion(aims.values)
                self.rollbacks.worked[group] = nil
                self.rollbacks.undone[group] = nil
            }
            guard self.knowsAllChanges else { continue }
            if Set(aims.values).count > 1, aims != self.versions(of: group),
                !self.rollbacks.hasOddInstance
            {
                self.fail(.rollbackIsWhole, "\(row.summary), and aims at the mixed pool \(aims)")
            }
            if let earlier = self.rollbacks.undone[group], earlier != aims {
                self.fail(.undoIsRepeatable, "\(row.summary), and aims at \(aims), not \(earlier)")
            } else if let worked = self.rollbacks.worked[group], worked.versions != aims {
                self.fail(
                    .workingReleaseReturns,
                    "\(row.summary), and aims at \(aims), not \(worked.versions)")
            }
            for (key, version) in aims { self.checkAim(of: key, at: version, by: row) }
            if !isChosen { self.rollbacks.undone[group] = aims }
        }
        guard self.knowsAllChanges, !isChosen,
            !self.rollbacks.moments.contains(where: {
                $0.filter { groups[$0.key.group] != nil } == all
            })
        else { return }
        self.fail(.rollbackIsWhole, "\(row.summary), and aims at \(all), which never ran together")
    }

    /// Checks that `undo` is not refused for groups that worked when one deployment changed them.
    mutating func checkRefusedUndo(of groups: [Key]) {
        let deployments = Set(groups.map { self.rollbacks.worked[$0]?.deployment })
        guard self.knowsAllChanges, deployments.count == 1, deployments != [nil] else { return }
        self.fail(
            .workingReleaseReturns, "the undo of \(groups) is refused, although they had worked")
    }

    private mutating func checkAim(of key: Key, at version: [String], by row: Deployment) {
        guard self.knowsAllChanges, version != self.deployments.records[key]?.job?.spec.command,
            self.rollbacks.acceptable[key.group]?.contains(version) != true
        else { return }
        self.fail(
            .failedReleaseStaysOut,
            "\(row.summary), and gives \(key) the version \(version), which had not worked")
    }

    mutating func checkRollbacks(atEndOf row: Deployment) {
        guard row.options.revertsOnFailure, row.state != .succeeded, row.state != .abandoned,
            row.isReverted == nil
        else { return }
        // A job that was already failing is no reason to take back the changes that work.
        let hasBadChange = self.deployments.records.values.contains {
            guard $0.fence == row.number, let attempt = $0.mark?.attempt else { return false }
            return attempt.change != .keep && attempt.change != .delete
                && attempt.phase != .succeeded && !attempt.hasRelapsed
        }
        if row.state == .superseded || hasBadChange {
            self.fail(.revertIsKept, "\(row.summary), without a revert")
        }
    }

    // MARK: Jobs

    mutating func noteReadyTime(_ time: Duration, of key: Key, _ version: [String]) {
        let longest = self.rollbacks.uptimes[key]?[version] ?? .zero
        self.rollbacks.uptimes[key, default: [:]][version] = max(longest, time)
    }

    mutating func checkRollbacks(of key: Key, from before: KeyRecord, to record: KeyRecord) {
        if before.job != nil, record.job == nil { self.rollbacks.deletedAt[key] = self.now }
        guard let mark = record.mark else { return }
        if let old = before.mark, old.number != mark.number || old.isRevert != mark.isRevert {
            self.noteEnd(of: old, in: before, key)
        }
        if mark.attempt.phase.isApplied, mark.attempt.change != .restart,
            self.deployments.ledger[mark.number]?.options.kind != .restart
        {
            self.rollbacks.missed.remove(key)
        }
        if mark.attempt.change == .delete, mark.attempt.phase == .blocked, key.template != nil {
            self.rollbacks.hasOddInstance = true
        }
        guard let row = self.deployments.ledger[mark.number] else { return }
        if before.fence != record.fence, row.options.kind == .apply, !self.hasFailed(key, before),
            let version = before.job?.spec.command
        {
            self.rollbacks.acceptable[key.group, default: []].insert(version)
        }
        if mark.isRevert, before.mark?.isRevert != true, mark.isPending {
            self.checkRevert(of: key, record, mark, row)
        }
        guard self.deployments.isCalm, let old = before.job?.spec, let spec = record.job?.spec,
            old.command != spec.command
        else { return }
        // A user's deletion can overtake a step that is in flight.
        if before.isServing, before.restarts == 0,
            let missing = spec.dependencies.first(where: {
                self.deployments.records[$0]?.job == nil
                    && self.now - (self.rollbacks.deletedAt[$0] ?? .zero) > .milliseconds(200)
            })
        {
            self.fail(.stopCanBeFollowed, "\(row.summary), and stops \(key) without \(missing)")
        }
        guard key.template != nil, !mark.isRestoration else { return }
        for (sibling, other) in self.deployments.records where sibling.template != nil {
            guard sibling != key, other.fence == mark.number, let attempt = other.mark?.attempt,
                attempt.change == .replace, attempt.phase == .started || attempt.phase == .failed,
                !attempt.hasRelapsed
            else { continue }
            // I40 limits the overlap in a large pool.
            let isLarge = self.deployments.records.keys.count { $0.template != nil } >= 8
            if isLarge, attempt.phase == .started, other.isServing { continue }
            self.fail(
                .oneInstanceAtATime, "\(row.summary), and changes \(key) before \(sibling) works")
        }
    }

    private mutating func noteEnd(of mark: DeploymentMark, in record: KeyRecord, _ key: Key) {
        guard self.deployments.committed.contains(mark.number),
            [.create, .replace, .delete].contains(mark.attempt.change)
        else { return }
        if !mark.attempt.phase.isApplied {
            self.rollbacks.missed.insert(key)
        } else if mark.attempt.phase != .succeeded, let version = record.job?.spec.command {
            self.rollbacks.unproven[key, default: []].insert(version)
        }
    }

    /// Returns whether a job has failed, or was never tested, and has certainly not earned any trust since.
    private func hasFailed(_ key: Key, _ record: KeyRecord) -> Bool {
        guard let version = record.job?.spec.command else { return false }
        let runs = record.totals?.definitionRuns ?? DefinitionRuns()
        let isCut =
            record.mark.map {
                [.create, .replace].contains($0.attempt.change)
                    && [.started, .failed].contains($0.attempt.phase)
            } == true
        // With faults, the clock of a host can be ahead, or a chosen record can include a verdict.
        let mayHaveWorked =
            self.rollbacks.uptimes[key]?[version] ?? .zero
            >= (self.deployments.isCalm ? .seconds(4) : .nanoseconds(1))
        return (runs.hasFailed || isCut) && !runs.hasSucceeded && !mayHaveWorked
    }

    private mutating func checkRevert(
        of key: Key, _ record: KeyRecord, _ mark: DeploymentMark, _ row: Deployment
    ) {
        let isKept = mark.attempt.change == .keep
        let version = isKept ? record.job?.spec.command : mark.target?.spec?.command
        if !isKept, self.rollbacks.asked[row.number]?.contains(key.group) == false {
            self.fail(
                .revertKeepsScope, "\(row.summary), and changes \(key), which it had left alone")
        }
        if let version { self.checkAim(of: key, at: version, by: row) }
        guard self.knowsAllChanges, let worked = self.rollbacks.worked[key.group],
            worked.deployment == row.number, worked.versions[key] != version
        else { return }
        self.fail(
            .workingReleaseReturns,
            "\(row.summary), and gives \(key) \(version ?? []), not \(worked.versions[key] ?? [])")
    }
}
