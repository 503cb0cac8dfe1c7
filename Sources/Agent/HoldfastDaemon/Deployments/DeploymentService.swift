import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastServer
import NIOCore

/// Validates the requests that start deployments, and hands them to `DeploymentStager` (C33).
///
/// Confined to the API loop.
final class DeploymentService {
    /// How long a response waits for the changes that wait for nothing.
    private static let launchTimeout = Duration.seconds(10)

    let context: APIServiceContext
    var node: APILoopNodeClient { self.context.node }

    init(_ context: APIServiceContext) { self.context = context }

    /// Checks the definitions of one batch against the cluster, and stages it.
    ///
    /// `restored` has the earlier revision that each job of a rollback gets.
    @discardableResult
    func deploy(
        _ request: DeploymentRequest, restored: [Key: UInt64] = [:], auditor: Auditor = .disabled,
        _ completion: @escaping ReplyHandler<ApplyResult>
    ) -> Cancellation {
        let jobs = request.jobs.compactMap { job -> (Key, JobSpec)? in
            // A rollback repeats the definitions that it does not change.
            guard !job.target.isRestoration || restored[job.key] != nil else { return nil }
            return job.target.spec.map { (job.key, $0) }
        }
        if let failure = self.context.validationFailure(for: jobs) {
            completion(.failure(failure))
            return {}
        }
        return self.context.checkDependencies(
            of: jobs, in: request.continues, checksHosts: true,
            onFailure: { completion(.failure($0)) }
        ) {
            self.node.controllers.submit(.deploy(request)) { result in
                guard case .deployment(let result, let superseded) = result else { return }
                for number in superseded {
                    let action = "\(request.options.kind.verb) (supersede deployment \(number))"
                    auditor.record(AuditRecord(action, key: nil, .done))
                }
                self.finish(request, result, restored, auditor, completion)
            }
            return {
                self.node.controllers.submit(.cancelDeployment(nonce: request.nonce)) { _ in }
            }
        }
    }

    private func finish(
        _ request: DeploymentRequest, _ result: DeploymentRequest.Result, _ restored: [Key: UInt64],
        _ auditor: Auditor, _ completion: @escaping ReplyHandler<ApplyResult>
    ) {
        let verb = request.options.kind.verb
        let summary =
            "cannot \(request.options.kind == .undo ? "roll back" : verb) "
            + (request.jobs.count == 1
                ? "the job"
                : request.continues != nil ? "the jobs" : "any of the \(request.jobs.count) jobs")
        switch result {
        case .refused(let refusal): completion(.failure(self.failure(summary, refusal)))
        case .unknown(let number):
            auditor.record(AuditRecord("\(verb) (deployment \(number))", key: nil, .unknown))
            completion(
                .failure(self.context.failure(summary, .unknown, checkWith: "holdfast status")))
        case .staged(let row, let effects):
            // Another user may have sent the earlier batches.
            if request.continues != nil, request.isLast, row.markCount > 0 {
                auditor.record(AuditRecord("\(verb) (deployment \(row.number))", key: nil, .done))
            }
            let rows = zip(request.jobs, effects).map { job, effect in
                if let action = Self.auditAction(effect, verb) {
                    auditor.record(AuditRecord(action, key: job.key, .done))
                }
                var row = ApplyResult.JobResult(key: job.key.text, outcome: .init(effect.change))
                row.revision = effect.change == .keep && effect.revision > 0 ? effect.revision : nil
                (row.previousSet, row.restoredRevision) = (effect.previousSet, restored[job.key])
                return row
            }
            func reply(_ row: Deployment) {
                completion(
                    .success(
                        ApplyResult(
                            deployment: DeploymentDocument(row, self.node.cache), results: rows)))
            }
            guard row.isCommitted, !row.isLaunched else { return reply(row) }
            let timeout = Self.launchTimeout + .milliseconds(2) * Int(row.markCount)
            self.wait(
                for: row.number, within: min(timeout, .seconds(120)),
                until: { $0.isLaunched || !$0.isOpen }
            ) { reply((try? $0.get()) ?? row) }
        }
    }

    private static func auditAction(_ effect: DeploymentRequest.Effect, _ verb: String) -> String? {
        switch effect.change {
        case .keep: effect.previousSet == nil ? nil : "\(verb) (change)"
        case .create: "\(verb) (create)"
        case .replace: "\(verb) (change)"
        case .restart: verb
        case .delete: "\(verb) (delete)"
        }
    }

    private func failure(_ summary: String, _ refusal: DeploymentRequest.Refusal) -> APIFailure {
        func conflict(_ why: String, _ next: String, _ exit: ExitStatusCode = .negative)
            -> APIFailure
        {
            APIFailure(
                status: 409, summary: summary, why: why, next: next + "; no job was changed",
                exit: exit)
        }
        switch refusal {
        case .locked(let locks):
            let locks = locks.sorted { $0.key < $1.key }
            return APIFailure(
                status: 409, summary: summary,
                why: locks.map { "'\($0)' is a lock: \(LockStateDocument.text($1))" }.joined(
                    separator: "; "),
                next: "wait until the \(locks.count == 1 ? "lock is" : "locks are") released, or "
                    + "use a different job name; nothing was changed"
                    + locks.map { "; " + LockBreakHints.breakLock($0.key.text, all: true) }.joined(),
                exit: .badData)
        case .conflict(let key, let record):
            return conflict(
                "\(key): \(JobRevisionStore.conflictText(record))",
                "check 'holdfast revisions \(shell: key)' before you try again")
        case .unknownKey(let key): return self.context.unknownKey(key)
        case .duplicate(let key):
            return conflict("an earlier batch has named '\(key)'", "name each job once", .badData)
        case .inProgress(let key, let number): return .deploying(summary, key, number)
        case .superseded(let successor):
            return conflict(
                "the later deployment \(successor) has some of the same jobs",
                "see 'holdfast status', and try again only to replace that deployment")
        case .notStaging, .canceled:
            return conflict(
                "the deployment has ended, or another role has opened it", "send all jobs again")
        case .busy:
            return APIFailure(
                status: 503, summary: summary, why: "too many other deployments are open",
                next: "see 'holdfast status', and try again later; no job was changed",
                exit: .temporary)
        case .failed(let response):
            if case .refused(.tooLarge, _) = response {
                return self.context.failure(summary, response)
            }
            return self.context.readFailure(summary, response)
        }
    }

    // MARK: Undo and restart

    /// Finds what `undo` restores, from records that a quorum has confirmed.
    ///
    /// `completion` receives the jobs, and the earlier revision of each one that changes.
    func planUndo(
        of keys: [Key], to revision: UInt64?, as role: JobRole,
        _ completion: @escaping ReplyHandler<([DeploymentRequest.Job], [Key: UInt64])>
    ) {
        let summary = "cannot roll back " + (keys.count == 1 ? "'\(keys[0])'" : "the jobs")
        let groups = Dictionary(grouping: keys) { revision == nil ? $0.template ?? $0 : $0 }
            .sorted { $0.key < $1.key }
        let pools = revision == nil ? groups.map(\.key).filter { $0.template != nil } : []
        self.learnInstances(of: pools, summary, { completion(.failure($0)) }) {
            let members = groups.map { name, named in
                revision == nil ? Set(named).union(self.instances(of: name)).sorted() : named
            }
            let reads: [NodeRequest] =
                members.joined().flatMap {
                    [.read($0), .readEntry(RevisionHistory.entry(of: $0), within: nil)]
                }
                + [.readEntry(DeploymentLedger.entry, within: nil)]
            self.read(reads) { failed in
                if let failed {
                    return completion(.failure(self.context.readFailure(summary, failed)))
                }
                completion(
                    Result { () throws(APIFailure) in
                        if let revision {
                            for key in keys { try self.requireRevisions(of: key) }
                            return try self.restoration(of: keys, revision, as: role)
                        }
                        var (jobs, restored) = ([DeploymentRequest.Job](), [Key: UInt64]())
                        for (group, all) in zip(groups, members) {
                            let last =
                                group.value == [group.key] && all.count > 1
                                ? RollbackPlan.lastInstances(among: all, self.node.cache) : []
                            let named = last.isEmpty ? group.value : last
                            for key in named { try self.requireRevisions(of: key) }
                            let plan = RollbackPlan(
                                undoing: Set(named), among: all, as: role, self.node.cache)
                            try Self.requireTargets(
                                plan, of: group.value.count == 1 ? group.value[0] : group.key,
                                group.value[0])
                            jobs += plan.jobs.map(DeploymentRequest.Job.init)
                            for job in plan.jobs { restored[job.key] = job.revision }
                        }
                        return (jobs, restored)
                    })
            }
        }
    }

    /// Calls `body` once the cache is complete, and has every instance that these templates had before.
    private func learnInstances(
        of pools: [Key], _ summary: String, _ onFailure: @escaping (APIFailure) -> Void,
        _ body: @escaping () -> Void
    ) {
        self.context.requireCompleteCache(summary, onFailure) {
            AdaptiveBatch(concurrency: 8).run(Array(pools.indices)) { index, done in
                self.node.catchUp(on: .key(pools[index])) { done($0 ? .completed : .timedOut) }
            } then: { missing in
                missing.isEmpty ? body() : onFailure(self.context.failure(summary, .noQuorum))
            }
        }
    }

    /// Returns the instances of a template that have a record or saved revisions.
    private func instances(of template: Key) -> [Key] {
        guard template.template == template else { return [] }
        let first = RevisionHistory.entry(of: template)
        let saved = self.node.cache.entries.dropSortedPrefix { $0 < first }.lazy.map(\.key)
            .prefix { $0.bucket == .jobRevisions && $0.key.template == template }.map(\.key)
        let known = self.node.sortedKeys().dropSortedPrefix { $0 < template }
            .prefix { $0.template == template }
            .filter { self.node.cache.keys[$0]?.record.isTemplateKey != true }
        return known + Array(saved)
    }

    private func requireRevisions(of key: Key) throws(APIFailure) {
        let record = self.node.cache.keys[key]?.record
        guard record?.job?.isTransient != true else {
            throw APIFailure(
                status: 404, summary: "'\(key)' has no revisions",
                why:
                    "it was created by 'holdfast run' or 'holdfast queue add', not by 'holdfast apply'",
                next: "run 'holdfast get \(shell: key)' to see its definition", exit: .unknownKey)
        }
        guard record?.job == nil, record?.awaitsCreation != true,
            self.node.cache.entries[RevisionHistory.entry(of: key)]?.record.hasValue != true
        else { return }
        throw self.context.unknownKey(key)
    }

    private static func requireTargets(_ plan: RollbackPlan, of name: Key, _ key: Key)
        throws(APIFailure)
    {
        if let later = plan.laterInstance, let pool = later.template {
            throw APIFailure(
                status: 409, summary: "cannot roll back '\(name)'",
                why: "'\(later)' has a later release, so the pool would be left mixed",
                next:
                    "run 'holdfast undo \(shell: pool)', or choose from 'holdfast revisions \(shell: key)' and add --to",
                exit: .negative)
        }
        guard plan.isFirstRelease || !plan.lost.isEmpty else { return }
        let key = plan.lost.first ?? key
        throw APIFailure(
            status: 404, summary: "cannot roll back '\(name)'",
            why: plan.lost.isEmpty
                ? "it has no earlier release"
                : "the earlier revision of '\(key)' is too old, or needs a newer version of Holdfast",
            next:
                "apply a corrected jobs file, or choose from 'holdfast revisions \(shell: key)' and add --to",
            exit: .unknownKey)
    }

    /// Restores revision `number` of the first job, and the revisions of the same release in the others.
    private func restoration(of keys: [Key], _ number: UInt64, as role: JobRole) throws(APIFailure)
        -> ([DeploymentRequest.Job], [Key: UInt64])
    {
        let cache = self.node.cache
        var (jobs, restored) = ([DeploymentRequest.Job](), [Key: UInt64]())
        var release: UInt64?
        for key in keys {
            let record = cache.keys[key]?.record ?? KeyRecord()
            let history = RevisionHistory(in: cache.entries[RevisionHistory.entry(of: key)]?.record)
            let current = JobRevision(of: record, tasks: nil, at: cache.health.clusterTime)
            let revision = ([current].compactMap(\.self) + history.revisions).first {
                release == nil ? $0.number == number : $0.info.lineage.release == release
            }
            guard release == nil || revision != nil else {
                throw APIFailure(
                    status: 404, summary: "cannot roll back '\(key)'",
                    why:
                        "it has no revision that was deployed with revision \(number) of '\(keys[0])'",
                    next: "apply the earlier jobs file; no job was changed", exit: .unknownKey)
            }
            guard let revision, var target = revision.restoration(as: role) else {
                throw .unknownRevision(
                    revision?.number ?? number, of: key, isKnown: revision != nil)
            }
            release = revision.info.lineage.release
            // A revision that the user has chosen is a release of its own.
            target.lineage = nil
            target.set = record.job == nil ? history.revisions.first?.info.set : nil
            jobs.append(.init(key, target, ifRevision: record.revisionNumber))
            restored[key] = revision.number
        }
        return (jobs, restored)
    }

    /// Calls `completion` with the reason why one of these running jobs could not start again, if any.
    func checkRestart(of keys: [Key], _ completion: @escaping (APIFailure?) -> Void) {
        self.context.requireCompleteCache("cannot restart the jobs", completion) {
            completion(keys.lazy.compactMap(self.context.restartFailure).first)
        }
    }

    // MARK: Progress

    /// Sends read requests, and passes the first response that has failed to `completion`.
    func read(_ requests: [NodeRequest], _ completion: @escaping (_ failed: NodeResponse?) -> Void)
    {
        var failed: NodeResponse?
        AdaptiveBatch(concurrency: 64).run(Array(requests.indices)) { index, done in
            guard failed == nil else { return done(.completed) }
            self.node.request(requests[index]) { response in
                switch response {
                case .chosen, .entry: break
                default: failed = response
                }
                done(.completed)
            }
        } then: { _ in
            completion(failed)
        }
    }

    /// Replies with the row of a deployment once it satisfies `isDone`, or after `timeout`.
    @discardableResult
    func wait(
        for number: UInt64, within timeout: Duration?, until isDone: @escaping (Deployment) -> Bool,
        _ completion: @escaping ReplyHandler<Deployment>
    ) -> Cancellation {
        let (loop, summary) = (self.node.loop, "cannot read deployment \(number)")
        let (start, deadline) = (loop.now, loop.now + TimeAmount(timeout ?? .zero))
        var isCancelled = false
        func handle(_ row: Deployment, isCached: Bool) {
            guard !isDone(row), loop.now < deadline else { return completion(.success(row)) }
            let pause = min(
                max((loop.now - start).nanoseconds / 8, 2_000_000),
                isCached ? 25_000_000 : 100_000_000)
            loop.assumeIsolated().scheduleTask(
                deadline: min(loop.now + .nanoseconds(pause), deadline), poll)
        }
        func poll() {
            guard !isCancelled else { return }
            let cache = self.node.cache
            // A voter learns every change, and only its last answer must show that it has a quorum.
            if cache.isComplete, let row = cache.deployments[number],
                isDone(row) || loop.now < deadline
            {
                return handle(row, isCached: true)
            }
            self.node.request(.readEntry(DeploymentLedger.entry, within: nil)) { response in
                guard case .entry(let record, _) = response else {
                    return completion(.failure(self.context.readFailure(summary, response)))
                }
                guard let row = DeploymentLedger(in: record)[number] else {
                    let failure = APIFailure(
                        status: 404, summary: summary,
                        why: "it does not exist, or has ended long ago",
                        next: "run 'holdfast events' to see the recent deployments",
                        exit: .unknownKey)
                    return completion(.failure(failure))
                }
                handle(row, isCached: false)
            }
        }
        poll()
        return { isCancelled = true }
    }

    /// Replies with one page of the jobs that still have the mark of a deployment.
    func jobs(
        of number: UInt64, _ range: KeyPageBounds, for redaction: RedactionPolicy,
        _ completion: @escaping ReplyHandler<DeploymentJobList>
    ) {
        let summary = "cannot list the jobs of deployment \(number)"
        self.context.requireCompleteCache(summary, { completion(.failure($0)) }) {
            let cache = self.node.cache
            let keys =
                cache.index.marks[number]?.keys(after: range.after, limit: range.limit + 1) ?? []
            let page = keys.prefix(range.limit).filter(range.contains)
            // The row may have reached this host before the last change of a job.
            let unconfirmed =
                cache.deployments[number]?.isOpen == true
                ? [] : page.filter { cache.keys[$0]?.record.mark?.isInProgress == true }
            self.read(unconfirmed.map { .read($0) }) { failed in
                if let failed {
                    return completion(.failure(self.context.readFailure(summary, failed)))
                }
                let builder = self.context.documentBuilder
                let jobs = page.compactMap { builder.describe($0, in: number, for: redaction) }
                let next = keys.count > range.limit ? keys[range.limit - 1].text : nil
                completion(.success(DeploymentJobList(jobs: jobs, next: next)))
            }
        }
    }
}

extension APIFailure {
    /// Returns the error for a request that would disturb an open deployment.
    static func deploying(_ summary: String, _ key: Key, _ number: UInt64) -> APIFailure {
        APIFailure(
            status: 409, summary: summary, why: "deployment \(number) is changing '\(key)'",
            next: "wait until 'holdfast status' no longer lists it; nothing was changed",
            exit: .negative)
    }
}
