package import HoldfastCore
package import HoldfastRecords

/// A pool, or one other job, with the revisions that a rollback can restore (C37).
package struct RollbackGroup {
    /// Why `undo` changes nothing, and what would work instead.
    package struct Refusal: Error {
        package let why: String
        package let next: String
        /// Whether the revision does not exist, as opposed to the request being ambiguous.
        package var isMissing = true
    }

    private struct Member {
        let key: Key
        /// The record as it will be once its mark is closed.
        let record: KeyRecord
        /// The present revision and the saved ones, newest first.
        var revisions: [JobRevision]
        /// Whether a deployment has staged the job's deletion.
        let isDropped: Bool

        /// Returns the revision that the job had just before a position, or `nil` if it did not exist.
        func revision(before base: UInt64) -> JobRevision? {
            self.revisions.first { $0.position < base }.flatMap {
                $0.deletion?.chosenAt ?? base < base ? nil : $0
            }
        }
    }

    private let name: Key
    private let members: [Member]
    /// The position of the rollback point, or `nil` if nothing would remain of the group.
    package private(set) var base: UInt64?

    /// Describes the group of `key` as the cache shows it.
    package init(of key: Key, _ cache: ClusterCache, at now: WallTime) {
        self.name = key.template ?? key
        self.members = cache.members(of: self.name).map { key in
            let record = cache.closedRecord(of: key)
            let current = JobRevision(of: record, tasks: cache.tasks[key], at: now)
            let history = RevisionHistory(in: cache.entries[RevisionHistory.entry(of: key)]?.record)
            var saved = history.revisions.filter { $0.number < current?.number ?? .max }
            // 1.0.0-rc2 has noted only the deletions by `--prune`, and gave them no point.
            for index in saved.indices where saved[index].deletion == nil {
                if saved[index].prunedBy > 0 {
                    saved[index].deletion = RollbackPoint(before: saved[index].prunedBy)
                } else if index == 0, current == nil {
                    saved[index].deletion = RollbackPoint(at: saved[index].position + 1)
                    saved[index].deletion?.base = 0
                }
            }
            return Member(
                key: key, record: record, revisions: (current.map { [$0] } ?? []) + saved,
                isDropped: cache.keys[key]?.record.mark?.target?.action == .delete)
        }
        // The deletion of one instance must not make a failed release of the others the point.
        let isSound = self.members.allSatisfy {
            $0.record.job == nil || $0.record.isSound(tasks: cache.tasks[$0.key], at: now)
        }
        let deletions = self.members.compactMap { isSound ? $0.revisions.first?.deletion : nil }
        let points =
            self.members.compactMap(\.record.rollbackPoint) + deletions.filter { $0.base > 0 }
        // A job that a rollback has deleted was part of a failed release.
        let lastDeletion = self.members.flatMap(\.revisions).compactMap { revision in
            revision.deletion.flatMap {
                revision.position < $0.base || $0.chosenAt % 2 == 1 ? $0.chosenAt : nil
            }
        }.max()
        self.base = [points.max()?.base, lastDeletion].compactMap(\.self).first(where: self.exists)
    }

    private func exists(before base: UInt64) -> Bool {
        self.members.contains { $0.revision(before: base) != nil }
    }

    /// Returns the present and the saved revisions of a job, newest first.
    package func revisions(of key: Key) -> [JobRevision] {
        self.members.first { $0.key == key }?.revisions ?? []
    }

    /// Returns the number of the revision that `undo` gives a job.
    package func restoredRevision(of key: Key) -> UInt64? {
        self.base.flatMap { base in
            self.members.first { $0.key == key }?.revision(before: base)?.number
        }
    }

    /// Returns the change that gives a job a revision with at most `role`, or `nil` if it cannot be read.
    ///
    /// Even a job that stays as it is gets a definition, which takes back whatever changes it in the meantime.
    private func target(_ member: Member, _ revision: JobRevision?, as role: JobRole)
        -> DeploymentTarget?
    {
        var target = revision.map { $0.restoration(as: role) } ?? .delete
        target?.isRestoration = true
        if revision?.spec == member.record.job?.spec {
            target?.lineage = member.record.job?.revision?.lineage
        }
        return target
    }

    // MARK: Reverts

    /// Returns the targets that take back the open deployment `row`, except for the jobs that stay.
    func targets(reverting row: Deployment) -> [Key: DeploymentTarget] {
        let marked = self.members.filter { $0.record.fence == row.number }
        let base = marked.compactMap(\.record.mark).compactMap { mark in
            let isChange = (mark.reverted ?? mark.attempt).change.isRelease
            return mark.point?.base ?? (isChange ? 2 * row.number : nil)
        }.min()
        let remains = base.map(self.exists) == true
        return marked.reduce(into: [:]) { targets, member in
            // mutant c37RevertKeepsScope: (base ?? self.base).flatMap(member.revision)
            var revision = base.flatMap(member.revision)
            let change = member.record.mark.map { $0.reverted ?? $0.attempt }?.change
            // C41: a dropped job returns even if it has never worked.
            // mutant c41DroppedJobReturns: false
            if change == .delete, !remains { revision = member.revisions.first }
            guard
                revision != nil || change == .create
                    || (remains && member.record.job?.isTransient != true)
            else { return }
            targets[member.key] = self.target(member, revision, as: row.options.role)
            targets[member.key]?.set = member.revisions.first?.info.set
        }
    }

    // MARK: Undo

    /// Plans `undo` of some jobs and templates: to their rollback point, or to a revision of the first.
    ///
    /// `role` is the highest role that a restored definition gets.
    package static func plan(
        undoing named: [Key], to number: UInt64?, as role: JobRole, _ cache: ClusterCache,
        at now: WallTime
    ) throws(Refusal) -> [DeploymentRequest.Job] {
        // The submission finds the protected deployment, and reverts it.
        for key in named.flatMap({ cache.members(of: $0.template ?? $0) })
        where cache.deployments[cache.keys[key]?.record.fence ?? 0]?.isProtected == true {
            var job = DeploymentRequest.Job(key, .keep)
            job.expectedFence = cache.keys[key]?.record.fence
            job.onlyReverts = true
            return [job]
        }
        var seen = Set<Key>()
        let groups = named.filter { seen.insert($0.template ?? $0).inserted }.map {
            Self(of: $0, cache, at: now)
        }
        var jobs: [DeploymentRequest.Job] = []
        if let number {
            jobs = try Self.plan(groups, Set(named), to: number, as: role)
        } else {
            let base = try Self.commonBase(of: groups, Set(named))
            for group in groups {
                jobs += try group.jobs(group.members, base: base, as: role) {
                    $0.revision(before: base)
                }.map(group.notingDeletion)
            }
        }
        return jobs
    }

    /// Adds when the revision that returns was first deleted, unless nothing could have taken its place.
    private func notingDeletion(_ job: DeploymentRequest.Job) -> DeploymentRequest.Job {
        guard let member = self.members.first(where: { $0.key == job.key }),
            member.record.job == nil,
            let spec = job.target.spec, spec.kind.needsCommand,
            !spec.kind.isMigration, !job.target.isComplete,
            job.key.numberedPool == nil || !self.members.contains(where: { $0.record.job != nil })
        else { return job }
        var job = job
        // A later, failed return of the job does not make its successor any older.
        let deleted = member.revisions.last {
            $0.number >= job.restoredRevision ?? 0 && $0.deletion != nil
        }
        job.deletedAt = deleted?.deletion?.chosenAt ?? 0
        return job
    }

    /// Refuses to revive a job beside a declared one that can run, and did not exist before the deletion.
    static func refusal(
        toRevive jobs: [DeploymentRequest.Job], _ cache: ClusterCache,
        _ confirmed: [Key: KeyRecord],
        at now: WallTime
    ) -> JobSetPlan.Refusal? {
        // mutant c37SuccessorIsFound: return nil
        guard let old = jobs.min(by: { $0.deletedAt ?? .max < $1.deletedAt ?? .max }),
            let position = old.deletedAt
        else { return nil }
        let named = Set(jobs.map(\.key))
        let successor = Set(cache.keys.keys).union(confirmed.keys).filter { key in
            guard let record = confirmed[key] ?? cache.keys[key]?.record, !named.contains(key)
            else { return false }
            // A job that is about to be created, or is still exiting, leaves no trace of its age.
            guard let job = record.job else { return record.awaitsCreation || record.holder != nil }
            guard record.canRun, let release = job.revision?.lineage.release,
                2 * release >= position
            else { return false }
            let group = Self(of: key, cache, at: now)
            return key.numberedPool != nil
                ? !group.exists(before: position)
                : group.members.first { $0.key == key }?.revision(before: position) == nil
        }.min()
        return successor.map {
            JobSetPlan.Refusal(
                why:
                    "'\(old.key)' would run beside '\($0)', which was created when or after it was deleted",
                next: "apply the earlier jobs file with --prune; if both may run, insist with "
                    + "'holdfast undo \(shell: old.key) --to \(shell: old.restoredRevision ?? 1)'")
        }
    }

    /// Returns all members if the user has named the whole group, and otherwise the named ones.
    private func selection(_ named: Set<Key>) -> [Member] {
        let living = self.members.filter { $0.record.job?.revision != nil }
        let isWhole =
            named.contains(self.name)
            || (!living.isEmpty && living.allSatisfy { named.contains($0.key) })
        return self.members.filter { isWhole || named.contains($0.key) }
    }

    private static func commonBase(of groups: [Self], _ named: Set<Key>) throws(Refusal) -> UInt64 {
        for group in groups {
            let selection = group.selection(named)
            let choose =
                "choose from 'holdfast revisions \(shell: selection.first?.key ?? group.name)' and add --to"
            guard selection.count == group.members.count else {
                throw Refusal(
                    why: "the instances of '\(group.name)' have one rollback point",
                    next: "run 'holdfast undo \(shell: group.name)', or \(choose)", isMissing: false
                )
            }
            guard group.base != nil else {
                throw Refusal(
                    why: "'\(group.name)' has no earlier release that had not failed",
                    next: "apply a corrected jobs file, delete a job that is new, or \(choose)")
            }
        }
        let oldest = groups.compactMap(\.base).min() ?? 0
        // mutant c37PointsAreCompared: true
        guard groups.allSatisfy({ $0.base == oldest }) else {
            let points = groups.prefix(12).map {
                "revision \($0.restoredRevision(of: $0.members[0].key) ?? 0) of '\($0.name)'"
            }
            // The latest revision at the oldest point names that moment.
            let ordered = groups.map { ($0, $0.members[0].revision(before: oldest)) }
                .sorted { $0.1?.position ?? 0 > $1.1?.position ?? 0 }
            let all = ordered.map(\.0)
            let number = ordered[0].1?.number ?? 0
            let command = "'holdfast undo \(shell: all.map(\.name.text)) --to \(shell: number)'"
            let works = (try? Self.plan(all, named, to: number, as: .administrator)) != nil
            throw Refusal(
                why: "their rollback points are from different deployments: "
                    + points.joined(separator: ", "),
                next: "undo one job or pool at a time"
                    + (works ? ", or take all to the oldest point with \(command)" : ""),
                isMissing: false)
        }
        return oldest
    }

    private static func plan(
        _ groups: [Self], _ named: Set<Key>, to number: UInt64, as role: JobRole
    )
        throws(Refusal) -> [DeploymentRequest.Job]
    {
        let selections = groups.map { $0.selection(named) }
        let first = selections[0].first { $0.record.job != nil } ?? selections[0].first
        guard let first, let chosen = first.revisions.first(where: { $0.number == number }) else {
            let key = first?.key ?? groups[0].name
            throw Refusal(
                why: "revision \(number) of '\(key)' does not exist, or is too old",
                next: "run 'holdfast revisions \(shell: key)' to list the revisions")
        }
        let base = chosen.position + 1
        let isAlone = selections.joined().count == 1
        // The revert of the same deployment can have replaced the revision.
        let isFound = first.revision(before: base)?.number == number
        return try zip(groups, selections).map { (group, selection) throws(Refusal) in
            let oldest = selection.compactMap { $0.revision(before: base)?.position }.min()
            let isUniform = selection.allSatisfy { member in
                let found = member.revisions.first { $0.position < base }
                let next = member.revisions.last { $0.position >= base }?.number
                // A gap in the numbers can hide the right revision.
                let isKept = next.map { $0 - 1 == found?.number ?? 0 } != false
                guard isKept || found?.position == chosen.position else { return false }
                // Since the oldest target, an instance may only have been added, or rolled back to it.
                guard let target = member.revision(before: base), let oldest else { return true }
                return member.revision(before: oldest + 1).map { $0.spec == target.spec }
                    ?? (target.status != .failed)
            }
            let hasCommonTarget = isFound && isUniform && oldest != nil
            guard isAlone || hasCommonTarget else {
                throw Refusal(
                    why:
                        "'\(group.name)' has no whole release from the time of revision \(number) of '\(first.key)'",
                    next: "apply the earlier jobs file, or name one job or instance at a time")
            }
            let isWhole = selection.count == group.members.count
            return try group.jobs(
                selection, base: !isWhole ? group.base : isFound ? base : .max, as: role
            ) {
                isAlone ? chosen : $0.revision(before: base)
            }
        }.flatMap(\.self)
    }

    private func jobs(
        _ members: [Member], base: UInt64?, as role: JobRole, _ find: (Member) -> JobRevision?
    )
        throws(Refusal) -> [DeploymentRequest.Job]
    {
        var jobs: [DeploymentRequest.Job] = []
        for member in members {
            let revision = find(member)
            let present = member.record.job
            guard
                revision != nil || present?.isTransient == false
                    || member.record.mark?.isBehind == true
            else { continue }
            guard var target = self.target(member, revision, as: role) else {
                throw Refusal(
                    why:
                        "only a newer version of Holdfast can read revision \(revision?.number ?? 0) of '\(member.key)'",
                    next: "apply the earlier jobs file")
            }
            // A deleted job returns to its last set, and any other job stays in its own.
            if present == nil { target.set = member.revisions.first?.info.set }
            var job = DeploymentRequest.Job(member.key, target)
            job.expectedFence = member.record.fence
            job.base = base ?? 0
            // The deletion keeps the fence, and a revival needs another plan.
            if member.isDropped { job.expectedRevision = present?.revision?.number }
            job.restoredRevision = target.change(of: present) == .keep ? nil : revision?.number
            jobs.append(job)
        }
        return jobs
    }
}

extension ClusterCache {
    /// Returns the instances of a pool that exist or have saved revisions, or else the job itself, in order.
    package func members(of name: Key) -> [Key] {
        guard name.template != nil else { return [name] }
        let first = RevisionHistory.entry(of: name)
        let saved = self.entries.dropSortedPrefix { $0 < first }.lazy
            .prefix { $0.key.bucket == .jobRevisions && $0.key.key.template == name }
            .filter { $0.value.record.hasValue }.map(\.key.key)
        return Set(self.index.pools[name]?.all ?? []).union(saved)
            .sorted { ($0.text.utf8.count, $0) < ($1.text.utf8.count, $1) }
    }

    /// Returns a job's record as it will be once its mark is closed.
    package func closedRecord(of key: Key) -> KeyRecord {
        var record = self.keys[key]?.record ?? KeyRecord()
        record.closeMark(isCommitted: self.deployments[record.fence]?.isCommitted == true)
        return record
    }
}
