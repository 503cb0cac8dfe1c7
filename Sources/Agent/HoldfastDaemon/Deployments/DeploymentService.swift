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
    @discardableResult
    func deploy(
        _ request: DeploymentRequest, asking hosts: PrerequisiteService? = nil,
        auditor: Auditor = .disabled,
        _ completion: @escaping ReplyHandler<ApplyResult>
    ) -> Cancellation {
        self.check(request, asking: hosts, onFailure: { completion(.failure($0)) }) {
            self.node.controllers.submit(.deploy(request)) { result in
                guard case .deployment(let result, let superseded) = result else { return }
                for number in superseded {
                    let action = "\(request.options.kind.verb) (supersede deployment \(number))"
                    auditor.record(AuditRecord(action, key: nil, .done))
                }
                self.finish(request, result, auditor, completion)
            }
            return {
                self.node.controllers.submit(.cancelDeployment(nonce: request.nonce)) { _ in }
            }
        }
    }

    static func summary(ofRefused request: DeploymentRequest) -> String {
        let verb = request.options.kind == .undo ? "roll back" : request.options.kind.verb
        let count = request.jobs.count
        let mayHaveOthers = request.continues != nil || (request.sets != nil && count < 2)
        if mayHaveOthers { return "cannot \(verb) the jobs" }
        return "cannot \(verb) " + (count == 1 ? "the job" : "any of the \(count) jobs")
    }

    private func finish(
        _ request: DeploymentRequest, _ result: DeploymentRequest.Result,
        _ auditor: Auditor, _ completion: @escaping ReplyHandler<ApplyResult>
    ) {
        let verb = request.options.kind.verb
        let summary = Self.summary(ofRefused: request)
        switch result {
        case .refused(.inProgress(let key, let row)) where request.options.kind == .undo:
            auditor.record(AuditRecord("undo (revert deployment \(row.number))", key: key, .done))
            completion(
                .success(
                    ApplyResult(deployment: DeploymentDocument(row, self.node.cache), results: [])))
        case .refused(let refusal): completion(.failure(self.failure(refusal, of: request)))
        case .planned: break
        case .unknown(let number):
            auditor.record(AuditRecord("\(verb) (deployment \(number))", key: nil, .unknown))
            completion(
                .failure(self.context.failure(summary, .unknown, checkWith: "holdfast status")))
        case .staged(let row, let effects):
            // Another user may have sent the earlier batches.
            if request.continues != nil, request.isLast, row.markCount > 0 {
                auditor.record(AuditRecord("\(verb) (deployment \(row.number))", key: nil, .done))
            }
            let rows = effects.enumerated().map { index, effect in
                if let action = Self.auditAction(effect, verb) {
                    auditor.record(AuditRecord(action, key: effect.key, .done))
                }
                var row = ApplyResult.JobResult(key: effect.key.text, outcome: .init(effect.change))
                row.revision = effect.change == .keep && effect.revision > 0 ? effect.revision : nil
                row.previousSet = effect.previousSet
                row.error = effect.reasonToKeep
                row.skippedTicks = effect.givenUp.map(ScheduleTickDocument.init(givenUp:))
                row.restoredRevision = request.jobs.dropFirst(index).first?.restoredRevision
                row.typicalDurationSeconds =
                    self.node.cache.keys[effect.key]?.record.schedule?.typicalRunDuration?.inSeconds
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

    func failure(_ refusal: DeploymentRequest.Refusal, of request: DeploymentRequest) -> APIFailure
    {
        let summary = Self.summary(ofRefused: request)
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
        case .plan(let refusal):
            if let key = refusal.unreadable { return .unreadable(summary, .key(key)) }
            var failure = APIFailure(
                status: 409, summary: summary, why: refusal.why + "; no job was changed",
                next: refusal.next, exit: request.options.kind == .undo ? .negative : .badData)
            failure.document.options = refusal.options.isEmpty ? nil : refusal.options
            return failure
        case .waitingTicks(let key, let record, let ticks):
            return self.failure(summary, waiting: ticks, of: key, record)
        case .duplicate(let key):
            return conflict("an earlier batch has named '\(key)'", "name each job once", .badData)
        case .inProgress(let key, let row):
            let canRevert =
                row.isProtected && row.options.kind == .apply && row.state != .reverting
            return conflict(
                "'\(key)' belongs to an open deployment: \(row.summary)",
                "run this command again when 'holdfast status' no longer lists it"
                    + (canRevert
                        ? ", or revert it now with 'holdfast undo \(shell: key.template ?? key)'"
                        : ""))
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
    func planUndo(
        of keys: [Key], to revision: UInt64?, as role: JobRole,
        _ completion: @escaping ReplyHandler<[DeploymentRequest.Job]>
    ) {
        let names = Set(keys.map { $0.template ?? $0 }).sorted()
        let summary =
            "cannot roll back "
            + (names.count == 1 ? "'\(keys.count == 1 ? keys[0] : names[0])'" : "the jobs")
        let fail = { completion(.failure($0)) }
        self.learnInstances(of: names.filter { $0.template != nil }, summary, fail) {
            let reads: [NodeRequest] = Set(names.flatMap(self.node.cache.members) + keys).flatMap {
                [.read($0), .readEntry(RevisionHistory.entry(of: $0), within: nil)]
            }
            self.read(reads + [.readEntry(DeploymentLedger.entry, within: nil)]) { failed in
                if let failed { return fail(self.context.readFailure(summary, failed)) }
                if let failure = keys.lazy.compactMap(self.missingRevisions).first {
                    return fail(failure)
                }
                let cache = self.node.cache
                let plan = Result { () throws(RollbackGroup.Refusal) in
                    try RollbackGroup.plan(
                        undoing: keys, to: revision, as: role, cache,
                        at: cache.clusterTime(at: NodeDriver.now()))
                }
                completion(
                    plan.mapError {
                        APIFailure(
                            status: $0.isMissing ? 404 : 409, summary: summary, why: $0.why,
                            next: $0.next,
                            exit: $0.isMissing ? .unknownKey : .negative)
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

    private func missingRevisions(of key: Key) -> APIFailure? {
        let cache = self.node.cache
        if let record = cache.keys[key]?.record, record.job?.isTransient == true {
            return APIFailure(
                status: 404, summary: "'\(key)' has no revisions",
                why: record.isTemplateKey
                    ? "only its template has them"
                    : "it was created by 'holdfast run' or 'holdfast queue add', not by 'holdfast apply'",
                next: "run 'holdfast get \(shell: key)' to see its definition", exit: .unknownKey)
        }
        let isKnown = (key == key.template ? cache.members(of: key) : [key]).contains {
            cache.keys[$0]?.record.job != nil || cache.keys[$0]?.record.awaitsCreation == true
                || cache.entries[RevisionHistory.entry(of: $0)]?.record.hasValue == true
        }
        return isKnown ? nil : self.context.unknownKey(key)
    }

    /// Calls `completion` with the reason why one of these running jobs could not start again, if any.
    func checkRestart(of keys: [Key], _ completion: @escaping (APIFailure?) -> Void) {
        self.context.requireCompleteCache("cannot restart the jobs", completion) {
            for key in keys {
                guard let record = self.node.cache.keys[key]?.record, let job = record.job else {
                    continue
                }
                if job.kind == .attached {
                    return completion(.needsClient("restart", key))
                }
                if record.runsMigration, !job.isTransient {
                    return completion(.migrating("restart", key))
                }
            }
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
        let loop = self.node.loop
        let summary = "cannot read deployment \(number)"
        let start = loop.now
        let deadline = loop.now + TimeAmount(timeout ?? .zero)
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
    /// Returns the error for a start of an attached job.
    static func needsClient(_ verb: String, _ key: Key) -> APIFailure {
        APIFailure(
            status: 409, summary: "cannot \(verb) '\(key)'",
            why: "this job needs a client for its input and output",
            next: "run it again with 'holdfast run --attach'; nothing was changed", exit: .badData)
    }

    /// Returns the error for a request that would interrupt a migration (C35).
    static func migrating(_ verb: String, _ key: Key) -> APIFailure {
        APIFailure(
            status: 409, summary: "cannot \(verb) '\(key)'",
            why: "it is a one-time job that is still running, and may be left half done",
            next: "wait until it ends, or interrupt it with 'holdfast stop \(shell: key)'; "
                + "nothing was changed", exit: .negative)
    }

    /// Returns the error for a request that would disturb an open deployment.
    static func deploying(_ summary: String, _ key: Key, _ number: UInt64) -> APIFailure {
        APIFailure(
            status: 409, summary: summary, why: "deployment \(number) is changing '\(key)'",
            next: "wait until 'holdfast status' no longer lists it; nothing was changed",
            exit: .negative)
    }
}
