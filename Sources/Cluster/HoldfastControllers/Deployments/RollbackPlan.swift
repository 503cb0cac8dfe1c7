package import HoldfastCore
package import HoldfastRecords

/// Finds the recorded revisions that take one pool, or one other job, back by a release (C37).
///
/// Every job gets an explicit target, even if it stays as it is. A change that an open deployment makes in the
/// meantime is thus taken back too.
package struct RollbackPlan {
    package struct Job {
        package let key: Key
        package var target: DeploymentTarget
        /// The number of the deployment that had marked the job when it was planned.
        package let fence: UInt64
        /// The earlier revision that is restored.
        package var revision: UInt64?
    }

    private struct Member {
        let key: Key
        /// The record as it will be once its mark is closed.
        let record: KeyRecord
        let history: RevisionHistory
        let hasOpenMark: Bool

        var lineage: RevisionLineage? { self.record.job?.revision?.lineage }
        /// The last revision of a deleted job.
        var deleted: JobRevision? {
            self.record.job == nil ? self.history.revisions.first : nil
        }
        /// The revision of a deleted job that a deployment has pruned, unless that was taken back.
        var pruned: JobRevision? {
            guard self.record.job == nil else { return nil }
            // A later release may have created the job again, and then been taken back itself.
            let later = self.history.revisions.prefix { $0.prunedBy == 0 }
            guard let revision = self.history.revisions.dropFirst(later.count).first,
                later.allSatisfy({ $0.info.lineage.release > revision.prunedBy })
            else { return nil }
            return revision
        }
        /// The last revision of a deleted instance that can run beside the present ones of `siblings`.
        func revision(matching siblings: [Member]) -> JobRevision? {
            guard let last = self.deleted else { return nil }
            let preferred = self.history[last.info.lastConfirmed] ?? last
            return ([preferred] + self.history.revisions).first { revision in
                siblings.allSatisfy { $0.matches(revision.info.lineage.release) }
            }
        }
        /// Returns `false` if this instance has had `release`, and has another one now.
        func matches(_ release: UInt64) -> Bool {
            (self.lineage ?? self.deleted?.info.lineage)?.release == release
                || !self.history.revisions.contains { $0.info.lineage.release == release }
        }
        /// Returns the revision that an operator's revert has restored with fewer rights than `role`, if any.
        func demotedRevision(of role: JobRole) -> JobRevision? {
            guard self.record.mark?.isRevert == true, var spec = self.record.job?.spec,
                spec.role < role
            else { return nil }
            spec.role = role
            let replaced = self.history.revisions.first {
                $0.info.lineage.release == self.lineage?.release
            }
            return replaced?.spec == spec ? replaced : nil
        }
        var wasCreated: Bool {
            self.record.mark.map { $0.reverted ?? $0.attempt }?.change == .create
        }
        /// The deployment that was to change the job, and has not done so or was reverted.
        var missedRelease: UInt64 {
            guard let mark = self.record.mark else { return 0 }
            let isMissed =
                mark.reverted.map { $0.change != .keep }
                ?? (!mark.isRestoration && !mark.attempt.phase.isApplied
                    && [.create, .replace, .delete].contains(mark.attempt.change))
            return isMissed ? mark.number : 0
        }
    }

    package private(set) var jobs: [Job] = []
    /// The jobs whose earlier revision is too old, or cannot be read by this release.
    package private(set) var lost: [Key] = []
    /// Whether the release has no predecessor, so that nothing of the pool would remain.
    package private(set) var isFirstRelease = false
    /// An instance that was not named and has a later release, so that the pool would be left mixed.
    package private(set) var laterInstance: Key?
    /// The instances that stay as they are, beside which a deleted one returns.
    private var siblings: [Member] = []

    /// Returns the instances of a deleted pool that were deleted last.
    package static func lastInstances(among all: [Key], _ cache: ClusterCache) -> [Key] {
        let members = all.map { Self.member($0, cache) }
        guard let first = members.first(where: { $0.deleted != nil }) else { return [] }
        return members.filter {
            guard let last = $0.deleted else { return false }
            return last.prunedBy == first.deleted?.prunedBy
                && first.matches(last.info.lineage.release)
        }.map(\.key)
    }

    /// Plans `undo` of the jobs in `named`, which belong to the pool with the keys in `all`.
    ///
    /// `role` is the highest role that a restored definition gets.
    package init(undoing named: Set<Key>, among all: [Key], as role: JobRole, _ cache: ClusterCache)
    {
        let members = all.map { Self.member($0, cache) }
        // Whoever names all instances also means those that a deployment has removed.
        let isWhole = members.allSatisfy { $0.lineage == nil || named.contains($0.key) }
        let selected = members.filter { isWhole || named.contains($0.key) }
        let release =
            selected.map {
                max($0.lineage?.release ?? 0, $0.missedRelease, $0.pruned?.prunedBy ?? 0)
            }.max() ?? 0
        let namesOnlyDeleted = members.allSatisfy {
            !named.contains($0.key) || $0.record.job == nil && !$0.hasOpenMark
        }
        let isUnfinished = members.contains {
            $0.missedRelease == release
                || $0.lineage?.release == release && $0.lineage?.isConfirmed == false
        }
        let living = members.filter { $0.lineage != nil }
        let isOutdated = members.contains {
            namesOnlyDeleted && named.contains($0.key) && $0.deleted != nil
                && $0.revision(matching: living) == nil
        }
        self.laterInstance =
            living.first { isOutdated || !namesOnlyDeleted && $0.lineage?.release ?? 0 > release }?
            .key
        self.siblings = namesOnlyDeleted ? living : []
        self.plan(members, takingBack: release, as: role, isRevert: false) { member in
            guard let lineage = member.lineage else {
                // A deleted job that is named returns, whatever has deleted it.
                return named.contains(member.key) && !member.hasOpenMark
                    || !namesOnlyDeleted && member.pruned?.prunedBy == release
            }
            // mutant c37UndoTakesWholeRelease: named.contains(member.key)
            let isOfRelease = lineage.release == release
            return !namesOnlyDeleted && (isOfRelease || isUnfinished && !lineage.isConfirmed)
        }
    }

    /// Plans the revert of a deployment, for the pool with the keys in `all`.
    init(reverting row: Deployment, among all: [Key], _ cache: ClusterCache) {
        let members = all.map { Self.member($0, cache) }
        self.plan(members, takingBack: row.number, as: row.options.role, isRevert: true) {
            $0.record.fence == row.number && $0.lineage?.isConfirmed == false
        }
        self.jobs.removeAll { $0.fence != row.number }
    }

    private static func member(_ key: Key, _ cache: ClusterCache) -> Member {
        var record = cache.keys[key]?.record ?? KeyRecord()
        let isOpen = record.mark?.isClosed == false
        record.closeMark(isDelivered: cache.deployments.isDelivered(record.fence))
        let entry = cache.entries[RevisionHistory.entry(of: key)]?.record
        return Member(
            key: key, record: record, history: RevisionHistory(in: entry), hasOpenMark: isOpen)
    }

    private mutating func plan(
        _ members: [Member], takingBack release: UInt64, as role: JobRole, isRevert: Bool,
        takesBack: (Member) -> Bool
    ) {
        let taken = members.map(takesBack)
        // An instance that the release has not reached is already where the others return to.
        let hasFallback = zip(members, taken).contains {
            $1
                ? $0.lineage?.fallback ?? 0 > 0
                : $0.missedRelease == release && $0.lineage?.isConfirmed == true
        }
        for (member, isTaken) in zip(members, taken) {
            var job = Job(key: member.key, target: .delete, fence: member.record.fence)
            let current = member.record.job
            var number = member.record.revisionNumber
            if isTaken, let lineage = member.lineage {
                // An instance without a fallback did not exist in the release to which `undo` returns its
                // siblings. Otherwise a job that was never confirmed gets what it had before this release.
                if lineage.fallback > 0 || hasFallback && !isRevert {
                    number = lineage.fallback
                } else if lineage.release == release {
                    number = lineage.replaced
                }
            } else if isTaken, !self.siblings.isEmpty {
                number = member.revision(matching: self.siblings)?.number ?? 0
            } else if isTaken,
                let last = member.pruned?.prunedBy == release ? member.pruned : member.deleted
            {
                number = member.history[last.info.lastConfirmed]?.number ?? last.number
            } else if !isRevert, member.missedRelease == release {
                number = member.demotedRevision(of: role)?.number ?? number
            }
            if number > 0, number != member.record.revisionNumber {
                if let target = member.history[number]?.restoration(as: role) {
                    (job.target, job.revision) = (target, number)
                    // A deleted job returns to its last set. `undo` leaves any other job in its set.
                    job.target.set = (isRevert ? member.history[number] : member.deleted)?.info.set
                } else {
                    self.lost.append(member.key)
                    job.target = .keep
                }
            } else if number > 0, var spec = current?.spec {
                spec.role = min(spec.role, role)
                job.target = DeploymentTarget(spec)
                job.target.lineage = member.lineage
                job.target.isComplete = member.record.isComplete
            } else if current != nil, current?.isTransient == true || isRevert && !member.wasCreated
            {
                // What `run` has defined has no revision to return to.
                job.target = .keep
            } else if current == nil, !member.hasOpenMark {
                continue
            }
            job.target.isRestoration = true
            self.jobs.append(job)
        }
        let remaining = self.jobs.filter { $0.target.action == .define }
        self.isFirstRelease =
            members.contains { $0.lineage != nil } && remaining.isEmpty && self.lost.isEmpty
    }
}
