package import HoldfastCore
package import HoldfastRecords

/// The effect of a request on the undeclared jobs of its sets, or the reason for its refusal (C41).
package struct JobSetPlan: Equatable, Sendable {
    /// Why a request changes nothing, and what would work instead.
    package struct Refusal: Equatable, Sendable {
        package let why: String
        package let next: String
        /// The options of `holdfast apply` that `next` recommends.
        package var options: [String] = []
        /// The record that may belong to the sets, and that only a later release can read (P20).
        package var unreadable: Key?
    }

    /// A job of the sets that no file declares.
    package struct Leftover: Equatable, Sendable {
        package let key: Key
        /// Why the job stays, or `nil` if it is dropped.
        package var reasonToKeep: String?
        /// The set that adopts the job.
        var newSet: String?
    }

    private static let maxNamedJobs = 20

    package private(set) var leftovers: [Leftover] = []
    package private(set) var refusal: Refusal?
    /// The records on which the plan is based, of the batch's jobs and the leftovers.
    package private(set) var records: [Key: KeyRecord] = [:]
    /// Whether a job is dropped that could run beside a new one.
    package private(set) var prunes = false
    /// Whether any batch creates a job.
    package private(set) var creates = false

    package var dropped: [Key] { self.leftovers.filter { $0.reasonToKeep == nil }.map(\.key) }

    /// Plans one batch.
    ///
    /// - Parameters:
    ///   - request: The batch.
    ///   - sets: Its sets.
    ///   - cache: A cache that has every mark of the committed deployments.
    ///   - ledger: A ledger that has those deployments.
    ///   - confirmed: The records that a quorum has returned, which replace the cached ones.
    ///   - now: The cluster time.
    package init(
        _ request: DeploymentRequest, _ sets: JobSets, _ cache: ClusterCache,
        _ ledger: DeploymentLedger, confirmed: [Key: KeyRecord] = [:], at now: WallTime
    ) {
        func record(_ key: Key) -> KeyRecord {
            confirmed[key] ?? cache.keys[key]?.record ?? KeyRecord()
        }
        for job in request.jobs { self.records[job.key] = record(job.key) }
        self.creates = sets.declared.contains { record($0).job == nil }
        let named = Set(request.jobs.filter { $0.target.action == .delete }.map(\.key))
        let pools = Set(sets.declared.compactMap(\.template))
        let candidates = sets.candidates(in: cache).union(confirmed.keys)
        // The sets of a counted pool's instances, which a definition without a set leaves there.
        let poolSets = request.jobs.filter { $0.target.set == nil && $0.key.template != nil }
            .compactMap { record($0.key).set(ledger).map { ByteEqualString($0) } }
        var unconfirmed = [Key]()
        var elsewhere = [(key: Key, set: String)]()
        for key in candidates.subtracting(sets.declared).sorted() {
            let record = record(key)
            let set = record.set(ledger)
            let relation = set.map(sets.relation)
            let isSurplus =
                key.numberedPool.map(sets.counted.contains) == true && record.job?.revision != nil
                && (relation != .foreign
                    || set.map { poolSets.contains(ByteEqualString($0)) } == true)
            let isRelated = relation != nil && relation != .foreign
            guard isSurplus || isRelated else { continue }
            self.records[key] = record
            var leftover = Leftover(key: key)
            if relation == .adopted || relation == .former {
                leftover.newSet = request.jobs.first?.target.set ?? sets.names.min()?.text
            }
            let isConfirmed =
                isSurplus || sets.prunes || named.contains(key)
                || (record.fence == request.continues && record.mark?.attempt.change == .delete)
            if cache.tasks[key]?.isDone == false {
                leftover.reasonToKeep = "the queue has unfinished tasks"
            } else if !isConfirmed, !record.canRun, record.isComplete, record.standingFailure == nil
            {
                leftover.reasonToKeep = "it has finished, and only --prune deletes it"
            } else if let set, relation == .sibling || (relation == .foreign && !sets.overrides) {
                elsewhere.append((key, set))
            } else if !isConfirmed {
                unconfirmed.append(key)
            }
            if leftover.reasonToKeep == nil, record.couldHaveSuccessor(key, keeping: pools) {
                self.prunes = true
            }
            self.leftovers.append(leftover)
        }
        self.refusal =
            self.unreadable(sets, cache) ?? self.takeover(request, sets, cache, ledger, elsewhere)
            ?? self.changedFormerSet(request, sets, ledger) ?? self.emptyAdoption(
                sets, cache, ledger)
            ?? self.blindPruning(sets, cache, ledger) ?? self.dependency(request, sets, cache)
            ?? self.suspension(pools, at: now) ?? self.repetition(request)
        // A later batch can still name the jobs.
        // mutant c41SetIsExact: false
        let isInexact = request.isLast && !unconfirmed.isEmpty
        guard self.refusal == nil, isInexact else { return }
        self.refusal = Refusal(
            why: "\(Self.list(unconfirmed)) no longer declared",
            next: "to delete \(unconfirmed.count == 1 ? "it" : "them"), add --prune",
            options: ["--prune"])
    }

    /// Returns the steps for the leftovers that the request does not name itself.
    func jobs(besides request: DeploymentRequest) -> [DeploymentRequest.Job] {
        let named = Set(request.jobs.map(\.key))
        return self.leftovers.compactMap { leftover in
            guard !named.contains(leftover.key),
                self.records[leftover.key]?.fence != request.continues
            else { return nil }
            var job = DeploymentRequest.Job(
                leftover.key, leftover.reasonToKeep == nil ? .delete : .keep)
            job.target.set = leftover.newSet
            job.reasonToKeep = leftover.reasonToKeep
            return job
        }
    }

    /// Returns the subject and the verb of a sentence about some jobs.
    static func list(_ keys: [Key]) -> String {
        keys.prefix(Self.maxNamedJobs).map { "'\($0)'" }.joined(separator: ", ")
            + (keys.count > Self.maxNamedJobs ? " and \(keys.count - Self.maxNamedJobs) more" : "")
            + (keys.count == 1 ? " is" : " are")
    }

    // MARK: Refusals

    private func unreadable(_ sets: JobSets, _ cache: ClusterCache) -> Refusal? {
        guard self.creates || sets.prunes || !self.dropped.isEmpty,
            let key = cache.unreadable.all.lazy.compactMap(\.jobKey).first(where: {
                !$0.text.hasPrefix(Key.queueSlotPrefix)
            })
        else { return nil }
        return Refusal(
            why:
                "'\(key)' may belong to these files, and only a newer version of Holdfast can read it",
            next: "upgrade this host", unreadable: key)
    }

    private func dependency(_ request: DeploymentRequest, _ sets: JobSets, _ cache: ClusterCache)
        -> Refusal?
    {
        let dropped = Set(self.dropped)
        guard !dropped.isEmpty else { return nil }
        let declared = request.jobs.flatMap { job in
            (job.target.spec?.dependencies ?? []).filter(dropped.contains).map { (job.key, $0) }
        }
        let others = self.dropped.flatMap { key in
            (cache.index.dependents[key]?.all ?? []).filter {
                !dropped.contains($0) && !sets.declared.contains($0)
            }.map { ($0, key) }
        }
        return (declared + others).first.map { dependent, key in
            Refusal(
                why: "'\(dependent)' depends on '\(key)', which is no longer declared",
                next: "declare '\(key)', or first remove it from the 'depends_on' of '\(dependent)'"
            )
        }
    }

    /// Refuses to create jobs while one is dropped that a person or a lost host has suspended.
    private func suspension(_ pools: Set<Key>, at now: WallTime) -> Refusal? {
        // mutant c41SuspensionIsKept: false
        let creates = self.creates
        let suspended = self.dropped.filter { key in
            guard creates, let record = self.records[key],
                key.numberedPool.map(pools.contains) != true
            else { return false }
            return record.ownPause?.lasts(beyond: now) == true || record.idleReason == .held
                || record.schedule?.held != nil
                || (record.job?.isStoppedByUser == true && !record.isStoppedByWindow)
        }
        guard !suspended.isEmpty else { return nil }
        return Refusal(
            why:
                "\(Self.list(suspended)) paused, stopped or held, and a new job could continue that work",
            next:
                "if the new jobs may run, first run 'holdfast delete \(shell: suspended.map(\.text))'"
        )
    }

    /// Refuses to run a job that has the work of an undeclared one-time job, unless that has failed.
    private func repetition(_ request: DeploymentRequest) -> Refusal? {
        let done = self.leftovers.flatMap { leftover -> [(key: Key, spec: JobSpec)] in
            guard let record = self.records[leftover.key] else { return [] }
            // A migration that is due or staged can start before its deletion.
            let due = [
                record.shouldRun ? record.job?.spec : nil,
                record.mark?.isPending == true ? record.mark?.target?.spec : nil,
            ].filter { $0?.kind.isMigration == true }
            let begun = record.mayHaveDoneWork || record.runsMigration ? record.job?.spec : nil
            return ([begun] + due).compactMap { $0.map { (leftover.key, $0) } }
        }
        // mutant c41WorkIsNotRenamed: false
        let hasDone = !done.isEmpty
        guard hasDone else { return nil }
        let byCommand = Dictionary(grouping: done) {
            $0.spec.command + ($0.spec.container?.command ?? [])
        }
        for job in request.jobs {
            guard let spec = job.target.spec, let record = self.records[job.key],
                record.job == nil || spec.kind.isDoneAfterSuccess,
                !record.mayHaveDoneWork || record.job?.spec.hasSameWork(as: spec) != true,
                let old = byCommand[spec.command + (spec.container?.command ?? [])]?.first(where: {
                    $0.spec.hasSameWork(as: spec)
                })
            else { continue }
            return Refusal(
                why: "'\(job.key)' would repeat the work of '\(old.key)'",
                next:
                    "keep the old name, or to repeat the work, first run 'holdfast delete \(shell: old.key)'"
            )
        }
        return nil
    }
}
