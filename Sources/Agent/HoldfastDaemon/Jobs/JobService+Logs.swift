import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords

extension JobService {
    /// Streams the last lines of a job's output from all hosts that ran it, followed by new output
    /// if requested.
    ///
    /// `refusal` is the access check. It receives the job's user, or `nil` if the job no longer
    /// exists, and returns an error to deny access. It is called at the start and after each change
    /// to the key. A client that is denied for `nil` receives only the output of runs under the
    /// job's current user.
    func logs(
        _ key: Key, _ query: LogQuery, refusal: @escaping (_ user: String?) -> APIFailure?,
        _ subscriber: @escaping Subscriber<LogStreamEvent>
    ) -> Cancellation {
        guard !self.node.isCacheComplete else {
            return self.streamLogs(key, query, refusal, subscriber)
        }
        // A host with an incomplete cache knows where the job runs only while it is subscribed to
        // the key.
        let unsubscribe = query.follow ? self.node.subscribe(to: key) : {}
        var isCancelled = false
        var stopStream = Cancellation?.none
        let history = NodeRequest.readEntry(RevisionHistory.entry(of: key), within: nil)
        func read(_ completion: @escaping (NodeResponse) -> Void) {
            self.context.readWithTemplate(key) { response in
                guard response.isChosen, response.currentRecord?.job == nil else {
                    return completion(response)
                }
                self.node.request(history) { _ in completion(response) }
            }
        }
        read { response in
            guard !isCancelled else { return }
            guard case .chosen = response else {
                return subscriber(
                    .ended(self.context.failure("cannot read the log of '\(key)'", response)))
            }
            stopStream = self.streamLogs(key, query, refusal, subscriber)
        }
        return {
            isCancelled = true
            unsubscribe()
            stopStream?()
        }
    }

    private func streamLogs(
        _ key: Key, _ query: LogQuery, _ refusal: @escaping (_ user: String?) -> APIFailure?,
        _ subscriber: @escaping Subscriber<LogStreamEvent>
    ) -> Cancellation {
        let record = self.node.cache.keys[key]?.record ?? KeyRecord()
        // The logs of a template's key outlive it, and so do those of a job that a revert has deleted.
        let history = self.node.cache.entries[RevisionHistory.entry(of: key)]?.record
        let isForgotten =
            !record.isInUse
            && (self.node.cache.template(of: key) != nil || history?.hasValue == true)
        guard record.isInUse || isForgotten else {
            subscriber(.ended(self.context.unknownKey(key)))
            return {}
        }
        guard !record.isTemplate else {
            subscriber(.ended(.isTemplate("cannot read the log of '\(key)'", key)))
            return {}
        }
        if let lock = record.lock {
            subscriber(
                .ended(
                    .isLock(
                        "cannot read the log of '\(key)'", key, lock,
                        next: "only jobs have logs; check the output of the command that holds "
                            + "the lock")))
            return {}
        }
        guard record.kind != .queue else {
            subscriber(.ended(Self.queueError("cannot read the log of", key)))
            return {}
        }
        if let failure = refusal(record.job?.spec.user) {
            subscriber(.ended(failure))
            return {}
        }
        if let host = query.host, !self.node.cache.hosts.contains(host) {
            let failure = APIFailure(
                status: 409, summary: "cannot read the log of '\(key)'",
                why: "host '\(host)' is not a member of this cluster",
                next: "run 'holdfast hosts' to list the members", exit: .badData)
            subscriber(.ended(failure))
            return {}
        }
        let source = query.host ?? record.holder?.session.host ?? record.lastOutcome?.session.host
        // A client that may read the output of the agent's user may read all output.
        let canReadAllRuns = refusal(nil) == nil
        if query.follow {
            // After a job is deleted, its last output still belongs to the job's user.
            var job = record.job
            let follower = LogFollower(
                key, query.filter, loop: self.node.loop, relay: self.node.logRelay,
                currentHost: { [node] in
                    query.host ?? node.cache.keys[$0]?.record.holder?.session.host
                },
                refusal: { [node] in
                    if let current = node.cache.keys[key]?.record.job { job = current }
                    return refusal(job?.spec.user)
                }, isShown: { canReadAllRuns || $0.isFromRun(after: job?.visibleRunFloor ?? 0) },
                subscriber)
            return follower.start(from: source, lines: query.lines) {
                self.waiters.observe(key, $0)
            }
        }
        guard source != nil || isForgotten || record.isTemplateKey else {
            subscriber(.opened)
            subscriber(.ended(nil))
            return {}
        }
        let floor = canReadAllRuns ? 0 : record.job?.visibleRunFloor ?? 0
        return self.node.mergeLogs(of: key, query, above: floor, subscriber)
    }
}
