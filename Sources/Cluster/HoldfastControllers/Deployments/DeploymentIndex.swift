package import HoldfastCore
package import HoldfastRecords

/// Finds the cached jobs of each deployment, set and pool without a scan of all keys.
package struct DeploymentIndex: Sendable {
    /// The keys that have the mark of each deployment.
    package private(set) var marks: [UInt64: SortedKeySet<Key>] = [:]
    /// The number of marks of each deployment that must be closed after its end.
    private(set) var looseCounts: [UInt64: Int] = [:]
    /// The instances of each template that exist or are about to be created.
    package private(set) var pools: [Key: SortedKeySet<Key>] = [:]
    /// The instances that have missed a change.
    private(set) var behind: Set<Key> = []
    /// The jobs that are in each set or are staged for it, by the `JobSets.location` of that set.
    private(set) var sets: [ByteEqualString: [ByteEqualString: SortedKeySet<Key>]] = [:]
    /// The jobs that depend on each key, now or under a staged definition.
    package private(set) var dependents: [Key: SortedKeySet<Key>] = [:]
    /// The migrations that have dependencies and a holder.
    private(set) var runningDependents: Set<Key> = []
    /// The committed deployments in the ledger of which the cache has had all marks at once.
    private(set) var seenDeployments: Set<UInt64> = []

    /// Notes that the ledger has changed.
    mutating func update(_ ledger: DeploymentLedger) {
        let seen = ledger.rows.filter {
            self.seenDeployments.contains($0.number) || self.isWhole($0)
        }
        self.seenDeployments = Set(seen.map(\.number))
    }

    /// Notes that a mark of a deployment has arrived.
    mutating func update(_ row: Deployment) {
        if self.isWhole(row) { self.seenDeployments.insert(row.number) }
    }

    private func isWhole(_ row: Deployment) -> Bool {
        row.isCommitted && self.marks[row.number]?.count ?? 0 == row.markCount
    }

    /// Notes that the record of `key` has changed.
    ///
    /// A record is `nil` if it is not cached.
    mutating func update(_ key: Key, from old: KeyRecord?, to new: KeyRecord?) {
        let wasInstance = old?.isPoolMember == true
        let isInstance = new?.isPoolMember == true
        if wasInstance != isInstance, let pool = key.template {
            Self.update(&self.pools, pool, key, isMember: isInstance)
        }
        let before = old?.mark
        let after = new?.mark
        if old?.job != new?.job || before?.target != after?.target {
            self.updateDefinition(of: key, from: old, to: new)
        }
        if new?.holder != nil, let spec = new?.job?.spec, !spec.dependencies.isEmpty,
            spec.kind.isMigration
        {
            self.runningDependents.insert(key)
        } else if !self.runningDependents.isEmpty {
            self.runningDependents.remove(key)
        }
        guard before != nil || after != nil else { return }
        if before?.number != after?.number {
            if let before { Self.update(&self.marks, before.number, key, isMember: false) }
            if let after { Self.update(&self.marks, after.number, key, isMember: true) }
        }
        for (record, mark, sign) in [(old, before, -1), (new, after, 1)] {
            guard let mark, record?.hasLooseMark == true else { continue }
            let sum = self.looseCounts[mark.number, default: 0] + sign
            self.looseCounts[mark.number] = sum == 0 ? nil : sum
        }
        if after?.isInstance == true, after?.isBehind == true, new?.job != nil {
            self.behind.insert(key)
        } else if !self.behind.isEmpty {
            self.behind.remove(key)
        }
    }

    private mutating func updateDefinition(of key: Key, from old: KeyRecord?, to new: KeyRecord?) {
        for case (let record?, let isMember) in [(old, false), (new, true)] {
            let target = record.mark?.target
            for other in (record.job?.spec.dependencies ?? []) + (target?.spec?.dependencies ?? [])
            {
                Self.update(&self.dependents, other, key, isMember: isMember)
            }
            // mutant c41StagedCreationIsMember: String?.none
            let staged = target?.set
            for case let set? in [record.job?.revision?.set, staged] {
                let location = JobSets.location(of: set)
                Self.update(
                    &self.sets[location, default: [:]], ByteEqualString(set), key,
                    isMember: isMember)
                if self.sets[location]?.isEmpty == true { self.sets[location] = nil }
            }
        }
    }

    private static func update<Name>(
        _ sets: inout [Name: SortedKeySet<Key>], _ name: Name, _ key: Key, isMember: Bool
    ) {
        guard !isMember else { return sets[name, default: SortedKeySet()].insert(key) }
        sets[name]?.remove(key)
        if sets[name]?.isEmpty == true { sets[name] = nil }
    }
}

extension KeyRecord {
    fileprivate var isPoolMember: Bool {
        self.kind?.isCopy == false || self.awaitsCreation
    }
}

extension ClusterCache {
    /// The counter above which a recovered cluster numbers its tokens and deployments, or 0 (R7).
    var recoveryBase: UInt64 { self.configuration?.origin?.base ?? 0 }

    /// The pools whose instances an ended deployment has left on different releases, in order.
    package var mixedPools: [Key] {
        Set(self.index.behind.compactMap(\.template)).sorted().filter { pool in
            let keys = self.index.pools[pool]?.all ?? []
            return !keys.allSatisfy(self.index.behind.contains)
                && !keys.contains {
                    self.deployments[self.keys[$0]?.record.fence ?? 0]?.isOpen == true
                }
        }
    }

    /// The deployments that have failed in the last hour, unless a later one has taken over the failed job.
    package func failedDeployments(at time: WallTime) -> [Deployment] {
        self.deployments.rows.filter { row in
            guard row.failure != nil, row.isCommitted, row.state != .superseded,
                time.milliseconds - row.updatedAt.milliseconds < 3_600_000
            else { return false }
            guard let culprit = row.culprit else { return true }
            let record = self.keys[culprit]?.record
            if row.isReverted == nil, record?.isHealthy(at: time) == true,
                record?.alert(at: time) == nil, !self.hasUnappliedChange(row)
            {
                return false
            }
            // The revert has deleted a new job, or else its user has dealt with it.
            return record?.fence ?? 0 <= row.number
                && (record?.job != nil || (row.isCulpritNew && row.isReverted != nil))
        }
    }

    private func hasUnappliedChange(_ row: Deployment) -> Bool {
        row.markCount > 1
            && (self.index.marks[row.number]?.all ?? []).contains {
                guard let attempt = self.keys[$0]?.record.mark?.attempt else { return false }
                return attempt.change != .keep && !attempt.phase.isApplied
            }
    }

    /// Returns the warning about a pool that is in `mixedPools`.
    package static func warning(aboutMixedPool pool: Key) -> String {
        "a deployment has left the instances of \(pool) on different releases; apply the jobs file "
            + "again, or run 'holdfast undo \(shell: pool)'"
    }
}

extension Deployment {
    /// One sentence about the deployment's progress or outcome, for the status, events and alerts.
    package var summary: String {
        let progress =
            "\(self.doneCount) of \(self.markCount) done"
            + (self.waitsFor.map { ", waiting for \($0)" } ?? "")
        let cause = self.failure.map { ": \($0)" } ?? ""
        let state =
            switch self.state {
            case .staging: "is receiving its jobs"
            case .rolling: "is in progress: \(progress)"
            case .pruning: "is deleting jobs: \(progress)"
            case .reverting: "has failed\(cause); it is being reverted: \(progress)"
            case .succeeded: "has succeeded"
            case .failed where self.isReverted == true: "has failed and was reverted\(cause)"
            case .failed where self.isReverted == false:
                "has failed, and was not completely reverted\(cause)"
            case .failed: "has failed\(cause)"
            case .superseded where self.successor > 0:
                "was superseded by deployment \(self.successor)"
            case .superseded: "was ended\(cause)"
            case .abandoned: "was abandoned\(cause)"
            }
        return
            "deployment \(self.number) (\(self.options.kind.verb)\(self.subject.map { " " + $0 } ?? "")) \(state)"
    }
}
