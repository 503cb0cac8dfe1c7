import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastServer
import NIOCore

/// Serves the API requests for jobs.
///
/// Each request reads or changes a key, and then optionally waits for a state. When the wait
/// expires, the reply contains the key's current status, not an error.
///
/// Confined to the API loop.
final class JobService {
    /// The default time that a request waits for an on-demand job that it started.
    private static let startTimeout = Duration.seconds(20)
    /// The maximum time that a deletion waits for the run to end.
    ///
    /// Clients time out after 30 s.
    private static let deleteTimeout = Duration.seconds(20)
    /// The maximum number of keys that are examined for one page, including those that the filter
    /// excludes.
    private static let maxKeysPerPage = 1024

    let context: APIServiceContext
    let waiters: KeyStateWaiters
    let routing: KeyRouterDriver
    var node: APILoopNodeClient { self.context.node }

    init(_ context: APIServiceContext, _ waiters: KeyStateWaiters, _ routing: KeyRouterDriver) {
        self.context = context
        self.waiters = waiters
        self.routing = routing
    }

    // MARK: Reads

    /// Replies with the state and location of a job or lock.
    ///
    /// `start` starts an on-demand job, and `stale` reads this host's cache instead of a quorum.
    @discardableResult
    func whereis(
        _ key: Key, start: Bool = false, stale: Bool = false, wait: Duration? = nil,
        auditor: Auditor = .disabled,
        _ completion: @escaping ReplyHandler<KeyDocument>
    ) -> Cancellation {
        let completion = CancellableReply<KeyDocument> { [node = self.node] result in
            guard case .success(let document) = result else { return completion(result) }
            node.addHolderCommands(to: [document]) { completion(.success($0[0])) }
        }
        if stale {
            self.ensureCached(key, completion) {
                let record = self.node.cache.keys[key]?.record
                guard record?.isInUse == true || record?.awaitsCreation == true else {
                    return completion(.failure(self.context.unknownKey(key)))
                }
                completion(
                    .success(self.context.documentBuilder.describe(key, record, basis: .cached)))
            }
            return completion.cancel
        }
        self.context.readWithTemplate(key) { response in
            self.awaitHolderLiveness(key, response) {
                self.completeWhereis(key, start: start, wait: wait, response, auditor, completion)
            }
        }
        return completion.cancel
    }

    /// Replies with a key's state from a quorum, once it is not the one that the client has seen or the time is up.
    func nextState(
        of key: Key, within timeout: Duration?, wasSeen: @escaping (KeyDocument) -> Bool,
        _ completion: @escaping ReplyHandler<KeyDocument>
    ) -> Cancellation {
        let reply = CancellableReply(completion)
        _ = self.whereis(key) { result in
            guard case .success(let document) = result, wasSeen(document) else {
                return reply(result)
            }
            // The cache only ends the wait, because it can be older than the answer that was seen.
            self.waiters.wait(
                for: key, within: timeout, until: { !wasSeen(self.waiters.describe(key, $0)) },
                self.node.cache.keys[key]?.record, reply
            ) { _ in _ = self.whereis(key) { reply($0) } }
        }
        return reply.cancel
    }

    /// Delays `body` while the key's holder has just disconnected, until that host sends a
    /// heartbeat or counts as unreachable.
    private func awaitHolderLiveness(
        _ key: Key, _ response: NodeResponse, _ body: @escaping () -> Void
    ) {
        guard case .chosen(let record?) = response, let host = record.holder?.session.host,
            self.node.cache.wasRecentlyDisconnected(host, at: NodeDriver.now()),
            self.context.documentBuilder.phase(key, record) == .running
        else { return body() }
        self.node.loop.assumeIsolated().scheduleTask(in: .milliseconds(20)) {
            self.node.refresh { self.awaitHolderLiveness(key, response, body) }
        }
    }

    /// Calls `body` once the cache can answer a stale read of `key`.
    ///
    /// A key that is missing from an incomplete cache is first read from the voters.
    private func ensureCached(
        _ key: Key, _ completion: CancellableReply<KeyDocument>, _ body: @escaping () -> Void
    ) {
        self.node.refresh {
            guard self.node.cache.keys[key] == nil, !self.node.isCacheComplete else {
                return body()
            }
            self.node.request(.read(key)) { response in
                guard case .chosen = response else {
                    return completion(
                        .failure(self.context.failure("cannot locate '\(key)'", response)))
                }
                body()
            }
        }
    }

    private func completeWhereis(
        _ key: Key, start: Bool, wait: Duration?, _ response: NodeResponse, _ auditor: Auditor,
        _ completion: CancellableReply<KeyDocument>
    ) {
        guard case .chosen(let record) = response else {
            completion(
                .failure(
                    self.context.failure(
                        "cannot locate '\(key)'", response,
                        next: "try again later, or run 'holdfast whereis --stale "
                            + "\(shell: key)' for the last known host"))
            )
            return
        }
        guard let record, record.isInUse || record.awaitsCreation else {
            return completion(.failure(self.context.unknownKey(key)))
        }
        if record.isTemplate { return self.describeTemplate(key, completion) }
        if start, AutomaticJobChange.startForLookup.affects(record) {
            self.node.request(.change(key, .automatic(.startForLookup))) { response in
                auditor.record("start", of: key, response)
                self.completeChange(
                    key, response, "start", wait: wait ?? Self.startTimeout,
                    until: \.hasSettled, completion)
            }
            return
        }
        let isStarting = start && record.job?.spec.start == .onDemand && record.shouldRun
        self.waiters.wait(
            for: key, within: wait ?? (isStarting ? Self.startTimeout : nil),
            until: \.hasSettled, record, completion)
    }

    /// Replies with one page of jobs and locks.
    ///
    /// Alert deliveries are included only if the prefix selects nothing else, and so are the keys of a
    /// stored template, unless they are leaving a drained host or have outlived it.
    ///
    /// An empty `states` includes all states. Keys in other states do not count toward the limit,
    /// but a page examines a bounded number of keys, so it can be empty and still have a next page.
    func list(
        _ range: KeyPageBounds, states: Set<KeyDocument.State> = [],
        includesDefinitions: Bool = true, onlyDependents: Bool = false,
        _ completion: @escaping ReplyHandler<KeyList>
    ) {
        self.prepareCache(for: range, { completion(.failure($0)) }) {
            let builder = self.context.documentBuilder
            var list = KeyList(keys: [])
            list.keys.reserveCapacity(min(range.limit, builder.cache.keys.count))
            var count = 0
            var last = Key?.none
            let listsDeliveries = ReservedKeyPrefixes.isAlertDelivery(range.prefix)
            let listsTemplateKeys = range.prefix.utf8.contains(UInt8(ascii: "@"))
            let keys = self.node.sortedKeys().dropSortedPrefix { range.starts(after: $0) }
            for key in keys {
                guard range.contains(key) else { break }
                // `get` and `apply --prune` find the cluster alerts in this list.
                let record = builder.cache.keys[key]?.record
                let isListed = record.map { record in
                    if onlyDependents, record.job?.spec.dependencies.isEmpty != false {
                        return false
                    }
                    if record.isInUse, listsDeliveries || key == ClusterAlerts.key { return true }
                    guard record.isTemplateKey else { return record.isListed(key) }
                    return listsTemplateKeys || builder.cache.template(of: key) == nil
                        || builder.drainMove(ofTemplateKey: record) != nil
                }
                // An unreadable record may match any filter.
                guard isListed ?? builder.cache.unreadable.contains(.key(key)) else { continue }
                guard list.keys.count < range.limit, count < Self.maxKeysPerPage else {
                    list.next = last?.text
                    break
                }
                count = count + 1
                last = key
                guard let record else {
                    list.keys.append(KeyDocument(unreadable: key.text))
                    continue
                }
                let document = builder.describe(
                    key, record, basis: .cached, withJob: includesDefinitions)
                guard states.isEmpty || states.contains(document.state) else {
                    continue
                }
                list.keys.append(document)
            }
            self.node.addHolderCommands(to: list.keys) { keys in
                list.keys = keys
                completion(.success(list))
            }
        }
    }

    private func prepareCache(
        for range: KeyPageBounds, _ onFailure: @escaping (APIFailure) -> Void,
        _ body: @escaping () -> Void
    ) {
        let summary = "cannot list the jobs and locks"
        self.context.requireCompleteCache(summary, onFailure) {
            // A resumed `holdfast each` must not miss a job that still runs.
            guard range.prefix.utf8.starts(with: ReservedKeyPrefixes.each.utf8),
                let prefix = try? Key(range.prefix)
            else { return body() }
            self.node.catchUp(on: .key(prefix)) { hasQuorum in
                hasQuorum ? body() : onFailure(self.context.failure(summary, .noQuorum))
            }
        }
    }

    // MARK: Changes

    func revisions(_ key: Key, _ completion: @escaping ReplyHandler<JobRevisionList>) {
        // The rollback point of an instance is that of its pool.
        guard key.template != nil else { return self.readRevisions(key, completion) }
        self.context.requireCompleteCache(
            "cannot read the revisions of '\(key)'", { completion(.failure($0)) }
        ) {
            self.readRevisions(key, completion)
        }
    }

    private func readRevisions(_ key: Key, _ completion: @escaping ReplyHandler<JobRevisionList>) {
        JobRevisionStore(self.node).revisions(of: key) { response, found in
            guard case .chosen(let record) = response else {
                let summary = "cannot read the revisions of '\(key)'"
                return completion(.failure(self.context.failure(summary, response)))
            }
            guard record?.job != nil || !found.isEmpty else {
                return completion(.failure(self.context.unknownKey(key)))
            }
            completion(.success(JobRevisionList(revisions: found)))
        }
    }

    func runs(
        _ key: Key, stale: Bool, for redaction: RedactionPolicy,
        _ completion: @escaping ReplyHandler<RunList>
    ) {
        self.node.controllers.history(of: key, stale: stale) { response, history in
            guard case .entry = response else {
                return completion(
                    .failure(self.context.failure("cannot list the runs of '\(key)'", response)))
            }
            let record = self.node.cache.keys[key]?.record
            if let lock = record?.lock {
                return completion(.failure(.isLock("cannot list the runs of '\(key)'", key, lock)))
            }
            if record?.kind == .queue {
                return completion(.failure(Self.queueError("cannot list the runs of", key)))
            }
            guard record?.isInUse == true || record?.schedule != nil || !self.node.isCacheComplete
            else {
                return completion(.failure(self.context.unknownKey(key)))
            }
            let documents = history.runs.map {
                RunDocument($0, includesOutput: redaction.mayReadLog(of: $0.token, record?.job))
            }
            completion(.success(RunList(runs: documents)))
        }
    }

    static func queueError(_ summary: String, _ key: Key) -> APIFailure {
        APIFailure(
            status: 409, summary: "\(summary) '\(key)'", why: "'\(key)' is a queue, not a job",
            next:
                "list its tasks with 'holdfast queue list \(shell: key)', "
                + "then inspect one with 'holdfast queue show'",
            exit: .badData)
    }

    /// Deletes a job, and waits for its run to exit if `waits` is set.
    ///
    /// If `revision` is set, a job that has another revision is not deleted.
    @discardableResult
    func delete(
        _ key: Key, ifRevision revision: UInt64? = nil,
        waits: Bool, auditor: Auditor = .disabled,
        _ completion: @escaping ReplyHandler<KeyDocument>
    ) -> Cancellation {
        let completion = CancellableReply(completion)
        func delete(over record: KeyRecord?) {
            JobRevisionStore(self.node).delete(
                key, ifRevision: revision, over: record
            ) { response, job in
                auditor.record("delete", of: key, response)
                let grace = job?.spec.stop.grace ?? .seconds(10)
                let wait = waits ? min(grace + .seconds(5), Self.deleteTimeout) : nil
                if waits, response.isChosen, key.template == key {
                    return self.describeTemplate(key, wait: wait, completion)
                }
                self.awaitExit(key, response, "delete", wait: wait, completion)
            }
        }
        let cached = self.node.cache.keys[key]?.record
        if revision == nil || revision == cached?.revisionNumber {
            delete(over: cached)
        } else {
            self.node.request(.read(key)) { response in
                if case .chosen(let record) = response { return delete(over: record) }
                completion(.failure(self.context.readFailure("cannot delete '\(key)'", response)))
            }
        }
        return completion.cancel
    }

    @discardableResult
    func start(
        _ key: Key, inWindow: Bool = false, wait: Duration?, auditor: Auditor = .disabled,
        _ completion: @escaping ReplyHandler<KeyDocument>
    ) -> Cancellation {
        self.change(
            key, inWindow ? .window(.start) : .start, "start", wait: wait, auditor, completion)
    }

    @discardableResult
    func stop(
        _ key: Key, _ change: RequestedJobChange = .stop, wait: Duration?,
        auditor: Auditor = .disabled,
        _ completion: @escaping ReplyHandler<KeyDocument>
    ) -> Cancellation {
        let completion = CancellableReply(completion)
        func finish(_ response: NodeResponse) {
            auditor.record("stop", of: key, response)
            guard !response.isSatisfied || response.currentRecord?.isTemplate != true else {
                return self.describeTemplate(key, wait: wait, completion)
            }
            self.awaitExit(key, response, "stop", wait: wait, completion)
        }
        self.node.request(.change(key, change)) { response in
            guard case .refused(.unknownKey, _) = response, change == .stop,
                let template = key.storedTemplate
            else {
                return finish(response)
            }
            // C38: the key must stay stopped even if it has no process at the moment.
            self.node.request(.read(template)) { found in
                guard case .chosen(let record) = found else { return finish(found.asReadFailure) }
                guard let spec = record?.specForKeys else { return finish(response) }
                self.node.request(.change(key, .stopTemplateKey(spec)), finish)
            }
        }
        return completion.cancel
    }

    /// Stops one run of a scheduled job and waits for its exit, unless it has already ended.
    func stop(
        run token: Token, of key: Key, wait: Duration?, _ auditor: Auditor,
        _ completion: @escaping ReplyHandler<KeyDocument>
    ) -> Cancellation {
        let completion = CancellableReply(completion)
        let summary = "cannot stop the run of '\(key)'"
        func finish(_ response: NodeResponse) {
            self.completeChange(
                key, response, "stop", wait: wait, until: { $0.token != token }, completion)
        }
        func refuse(_ why: String, _ next: String, _ exit: ExitStatusCode) {
            completion(
                .failure(
                    APIFailure(status: 409, summary: summary, why: why, next: next, exit: exit)))
        }
        self.context.read(key, summary, { completion(.failure($0)) }) { record in
            guard let record, record.isInUse else {
                return completion(.failure(self.context.unknownKey(key)))
            }
            guard record.isScheduled else {
                return refuse(
                    "the job has no schedule", "use 'holdfast restart' or a plain 'holdfast stop'",
                    .badData)
            }
            guard let holder = record.holder, record.token == token else {
                return finish(.chosen(record))
            }
            guard let status = holder.status else {
                return refuse("the run has no process yet", "try again in a moment", .temporary)
            }
            self.node.request(.change(key, .schedule(.stopRun(holder.nonce, status)))) {
                auditor.record("stop --keep-schedule", of: key, $0)
                finish($0)
            }
        }
        return completion.cancel
    }

    /// Waits for the run that a change has stopped.
    ///
    /// The reply names a host only while that run lasts, even if another client has already started the next.
    private func awaitExit(
        _ key: Key, _ response: NodeResponse, _ verb: String, wait: Duration?,
        _ completion: CancellableReply<KeyDocument>
    ) {
        let token = response.currentRecord?.token ?? .max
        self.completeChange(
            key, response, verb, wait: wait, until: { $0.hasOutlasted(token) }, completion
        ) {
            var record = $0.record
            if record?.token ?? 0 > token {
                record?.holder = nil
                record?.lock = nil
            }
            completion(
                .success(self.context.documentBuilder.describe(key, record, basis: .consistent)))
        }
    }

    @discardableResult
    func restart(
        _ key: Key, wait: Duration?, auditor: Auditor = .disabled,
        _ completion: @escaping ReplyHandler<KeyDocument>
    ) -> Cancellation {
        func restart() -> Cancellation {
            self.change(
                key, .restart, "restart", wait: wait, auditor, completion)
        }
        let cached = self.node.cache.keys[key]?.record.job?.spec
        guard
            !self.node.isCacheComplete || cached?.dependencies.isEmpty == false
                || cached?.placement.isUnrestricted == false || cached?.kind == .scheduled
        else {
            return restart()
        }
        var isCancelled = false
        var cancel = Cancellation?.none
        // A non-voter may not have cached the job or its dependencies.
        self.context.requireCompleteCache("cannot restart '\(key)'", { completion(.failure($0)) }) {
            guard !isCancelled else { return }
            if let failure = self.context.restartFailure(key) {
                return completion(.failure(failure))
            }
            cancel = restart()
        }
        return {
            isCancelled = true
            cancel?()
        }
    }

    private func change(
        _ key: Key, _ change: RequestedJobChange, _ verb: String, wait: Duration?,
        _ auditor: Auditor,
        _ completion: @escaping ReplyHandler<KeyDocument>
    ) -> Cancellation {
        let completion = CancellableReply(completion)
        self.node.request(.change(key, change)) { response in
            auditor.record(verb, of: key, response)
            let record = response.isSatisfied ? response.currentRecord : nil
            func finish() {
                self.completeChange(
                    key, response, verb, wait: wait, until: Self.hasStarted(response), completion)
            }
            if record?.isTemplate == true {
                return self.describeTemplate(key, wait: change == .restart ? wait : nil, completion)
            }
            guard key.storedTemplate != nil, record?.job == nil || record?.isTemplateKey == true,
                change != .window(.start)
            else { return finish() }
            if case .refused(.unknownKey, _) = response {} else if record == nil { return finish() }
            // C38: the change has only cleared the key, which starts as it does for any caller.
            self.context.readWithTemplate(key) { _ in
                guard self.node.cache.template(of: key) != nil else {
                    guard response.isChosen else { return finish() }
                    return completion(
                        .failure(
                            APIFailure(
                                status: 404, summary: "cannot \(verb) '\(key)'",
                                why: "its template was deleted, and the key is now forgotten too",
                                next: "apply the template again", exit: .unknownKey)))
                }
                let old = record?.shouldRun == false ? record?.token : nil
                RunOperation(key, wait: wait, by: self, completion).startTemplateKey(
                    above: old ?? 0)
            }
        }
        return completion.cancel
    }

    /// Returns the condition that a start or restart waits for.
    ///
    /// An idle scheduled job meets it immediately, although no run has begun.
    private static func hasStarted(_ response: NodeResponse) -> (KeyStatus) -> Bool {
        guard case .changed(let later) = response, let record = later.current, record.isScheduled,
            record.holder == nil, record.schedule?.isBusy == false
        else {
            if case .refused(.already, let record) = response, record?.isScheduled == true {
                return { _ in true }
            }
            return \.hasSettled
        }
        return { _ in true }
    }

    /// Handles the node's response to a change, and waits until the key satisfies `isDone`.
    func completeChange(
        _ key: Key, _ response: NodeResponse, _ verb: String, wait: Duration?,
        until isDone: @escaping (KeyStatus) -> Bool, _ completion: CancellableReply<KeyDocument>,
        then next: ((KeyStatus) -> Void)? = nil
    ) {
        switch response {
        case .chosen, .changed, .refused(.already, _), .refused(.running, _):
            self.waiters.wait(
                for: key, within: wait, until: isDone, response.currentRecord, completion,
                then: next)
        case .refused(.declared, let record) where record?.kind == .task:
            completion(
                .failure(
                    APIFailure(
                        status: 409, summary: "cannot \(verb) '\(key)'",
                        why: "this job is managed by a queue and runs its tasks",
                        next: "see 'holdfast queue --help'; nothing was changed", exit: .badData)))
        case .refused(.declared, let record) where record?.kind == .attached:
            completion(.failure(.needsClient(verb, key)))
        case .refused(.deploying, let record):
            completion(.failure(.deploying("cannot \(verb) '\(key)'", key, record?.fence ?? 0)))
        case .refused(.migrating, _): completion(.failure(.migrating(verb, key)))
        case .refused(.unknownKey, let record?) where record.awaitsCreation:
            completion(.failure(.deploying("cannot \(verb) '\(key)'", key, record.fence)))
        case .refused(.conflict, let record):
            completion(
                .failure(
                    APIFailure(
                        status: 409, summary: "cannot \(verb) '\(key)'",
                        why: JobRevisionStore.conflictText(record),
                        next: "run 'holdfast revisions \(shell: key)' "
                            + "to see the change", exit: .negative)))
        case .refused(.unknownKey, let record) where record?.lock == nil:
            completion(.failure(self.context.unknownKey(key)))
        case .refused(.locked, let record), .refused(.unknownKey, let record):
            completion(.failure(.isLock("cannot \(verb) '\(key)'", key, record?.lock)))
        case .refused, .unknown, .noQuorum, .entry, .keys, .synced, .membership, .backup,
            .unreadable:
            completion(.failure(self.context.failure("cannot \(verb) '\(key)'", response)))
        }
    }

    /// Replies with the status of a template, once the keys that must stop have exited or `wait` is over.
    func describeTemplate(_ key: Key, wait: Duration? = nil, _ reply: CancellableReply<KeyDocument>)
    {
        let summary = "cannot count the keys of '\(key)'"
        func awaitKeys() {
            let unsubscribe =
                wait == nil || self.node.cache.isVoter ? {} : self.node.subscribeToAll()
            let subscribed = CancellableReply<KeyDocument> {
                unsubscribe()
                reply($0)
            }
            reply.onCancel = { [weak subscribed] in
                unsubscribe()
                subscribed?.cancel()
            }
            self.waiters.wait(
                for: key, within: wait,
                until: { _ in self.node.cache.stoppingKeyCount(of: key) == 0 },
                self.node.cache.keys[key]?.record, subscribed)
        }
        self.context.requireCompleteCache(summary, { reply(.failure($0)) }) {
            guard wait != nil else { return awaitKeys() }
            // The cache may lack a key that another host has just claimed.
            self.node.catchUp(on: .key(key)) { hasQuorum in
                hasQuorum ? awaitKeys() : reply(.failure(self.context.failure(summary, .unknown)))
            }
        }
    }
}

extension NodeResponse {
    /// Whether a key has the requested state, whether or not the request has changed it.
    fileprivate var isSatisfied: Bool {
        if case .refused(.already, _) = self { true } else { self.isChosen }
    }
}
