import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastServer
import NIOCore

/// `run`, which returns the ready process of a key and otherwise starts one, and the waits for stored templates.
extension JobService {
    /// Starts a job unless it has a process, and waits until that process is ready.
    ///
    /// A declared job or a stored template wins over `job`. The reply shows the end of a run only if
    /// this call has started it. With `requiresReady`, anything but a ready process is an error.
    @discardableResult
    func run(
        _ key: Key, _ job: JobSpec, wait: Duration?, requiresReady: Bool = false,
        auditor: Auditor = .disabled, _ completion: @escaping ReplyHandler<KeyDocument>
    ) -> Cancellation {
        let (loop, reply) = (self.node.loop, CancellableReply(completion))
        let deadline = loop.now + TimeAmount(wait ?? .zero)
        let (summary, isAttached) = ("cannot run '\(key)'", job.plan.attachSecret != nil)
        func watch(_ record: KeyRecord?, isOwn: Bool) {
            let next = CancellableReply<KeyDocument> { result in
                guard case .success(let document) = result, !reply.isCancelled,
                    !self.isReady(document)
                else { return reply(result) }
                let hasEnded = self.hasEnded(document)
                guard loop.now < deadline, !hasEnded || !isOwn && !isAttached else {
                    return reply(requiresReady ? .failure(Self.notReady(key, document)) : result)
                }
                if hasEnded {
                    start()
                } else {
                    watch(self.node.cache.keys[key]?.record, isOwn: isOwn)
                }
            }
            reply.onCancel = { [weak next] in next?.cancel() }
            self.waiters.wait(
                for: key, within: Duration(deadline - loop.now),
                until: { self.isReady($0) || self.hasEnded($0) }, record, next)
        }
        func declare(over stored: JobDefinition?) {
            let job = job.admitted(over: stored?.spec)
            // A declared job wins, and the same definition is no new one.
            if stored?.isTransient != false, stored?.spec != job,
                let failure = self.context.accountFailure(for: [(key, job)])
                    ?? self.node.cache.admissionFailure(for: [(key, job)])
            {
                return reply(.failure(failure))
            }
            self.declare(key, job, onFailure: { reply(.failure($0)) }, if: { !reply.isCancelled }) {
                auditor.record("run", of: key, $0)
                switch $0 {
                case .changed(let later): watch(later.current, isOwn: true)
                case .refused(.running, let record): watch(record, isOwn: false)
                case .refused(.already, let record): watch(record, isOwn: record?.shouldRun != true)
                case .refused(.notWanted, let record?):
                    reply(.failure(.awaitsUser(summary, key, record)))
                case .refused(.declared, let record):
                    reply(.failure(Self.declaredJobError(key, record)))
                default: self.completeChange(key, $0, "run", wait: nil, until: { _ in true }, reply)
                }
            }
        }
        func start() {
            guard job.hasOwnProcess, !isAttached || key.storedTemplate != nil else {
                return declare(over: self.node.cache.keys[key]?.record.job)
            }
            self.locator.read(key) { response in
                guard case .chosen(let record) = response, !reply.isCancelled else {
                    return reply(.failure(self.context.readFailure(summary, response)))
                }
                if self.node.cache.template(of: key) != nil {
                    guard !isAttached else {
                        return reply(.failure(Self.declaredJobError(key, nil)))
                    }
                    return self.startTemplateKey(
                        key, wait: Duration(deadline - loop.now), requiresReady: requiresReady,
                        reply)
                }
                guard !isAttached, let record, record.shouldRun,
                    record.holder != nil || record.job?.spec == job.admitted(over: record.job?.spec)
                else { return declare(over: record?.job) }
                watch(record, isOwn: false)
            }
        }
        start()
        return reply.cancel
    }

    /// Validates a job from `run`, and proposes it.
    private func declare(
        _ key: Key, _ job: JobSpec, onFailure: @escaping (APIFailure) -> Void,
        if isWanted: @escaping () -> Bool, _ completion: @escaping (NodeResponse) -> Void
    ) {
        if let failure = self.context.validationFailure(for: [(key, job)]) {
            return onFailure(failure)
        }
        _ = self.context.checkDependencies(of: [(key, job)], onFailure: onFailure) {
            let awaited = job.dependencies.first {
                self.node.cache.keys[$0]?.record.delaysChange(ofDependent: nil) == true
            }
            if let awaited {
                onFailure(
                    APIFailure(
                        status: 409, summary: "cannot run job '\(key)'",
                        why: "the new definition of its dependency '\(awaited)' has yet to succeed",
                        next: "see 'holdfast show \(shell: awaited)'; nothing was changed",
                        exit: .badData))
            } else if isWanted() {
                self.node.request(.change(key, .run(job)), completion)
            }
            return {}
        }
    }

    private static func declaredJobError(_ key: Key, _ record: KeyRecord?) -> APIFailure {
        func conflict(_ why: String, _ next: String) -> APIFailure {
            APIFailure(
                status: 409, summary: "cannot run another command as '\(key)'", why: why,
                next: next + ", or choose another name; nothing was changed", exit: .badData)
        }
        guard let record, !record.isTemplateKey, !record.isTemplate else {
            return conflict(
                "the name belongs to the template '\(key.template ?? key)'",
                "use 'holdfast connect' with one of its keys")
        }
        if record.job?.spec.queue != nil || record.task != nil {
            return conflict("the name is in use by a queue", "use 'holdfast queue add'")
        }
        return conflict(
            "a jobs file defines a \(record.isScheduled ? "scheduled " : "")job with this name, "
                + "and the job is not running",
            record.isScheduled && record.job?.isWanted == true
                ? "run it now with 'holdfast run-now \(shell: key)'"
                : "start it with 'holdfast start \(shell: key)'")
    }

    private static func notReady(_ key: Key, _ document: KeyDocument) -> APIFailure {
        let state = document.phase == .running ? "unknown" : document.phase.rawValue
        let reason = (document.reason ?? document.failure?.message).map { ": \($0)" } ?? ""
        let isDeleted = document.desiredState == .absent
        return APIFailure(
            status: 424, summary: "job '\(key)' is not ready",
            why: isDeleted ? "it was deleted" : "its state is \(state)\(reason)",
            next: isDeleted ? "run it again" : "see 'holdfast show \(shell: key)'",
            exit: .notRunning)
    }

    private func isReady(_ document: KeyDocument) -> Bool {
        guard document.phase == .running, document.pid != nil,
            let host = try? HostName(document.host ?? "")
        else { return false }
        return !self.node.cache.wasRecentlyDisconnected(host, at: NodeDriver.now())
    }

    /// Returns whether a job will have no process without a further request.
    private func hasEnded(_ document: KeyDocument) -> Bool {
        guard document.desiredState != .absent else {
            // A non-voter may only have evicted the record.
            return (try? Key(document.key)).flatMap { self.node.cache.keys[$0] } != nil
        }
        return document.phase == .stopped || document.phase != .running && Self.isRunning(document)
    }

    // MARK: Stored templates (C38)

    /// Starts the key of a template as a caller does, and waits for a ready run with a token above `token`.
    func startTemplateKey(
        _ key: Key, above token: Token = 0, wait: Duration?, requiresReady: Bool = false,
        _ reply: CancellableReply<KeyDocument>
    ) {
        let loop = self.node.loop
        let deadline = loop.now + TimeAmount(wait ?? .zero)
        func ask(after: Token?) {
            self.locator.ask(.init(mayStart: true, after: after), about: key) { answer in
                guard !reply.isCancelled else { return }
                switch answer.state {
                case .refused(let failure): reply(.failure(failure))
                case .pending(let after, _) where loop.now < deadline: ask(after: after)
                case .pending(_, let failure) where requiresReady: reply(.failure(failure))
                case .pending, .ready: self.node.request(.read(key), confirm)
                }
            }
        }
        func confirm(_ response: NodeResponse) {
            guard case .chosen(let record) = response else {
                return reply(.failure(self.context.readFailure(KeyLocator.summary(key), response)))
            }
            let document = self.context.documentBuilder.describe(key, record, basis: .consistent)
            if self.isReady(document), document.token ?? 0 > token {
                return reply(.success(document))
            }
            guard loop.now < deadline else {
                return reply(
                    requiresReady ? .failure(Self.notReady(key, document)) : .success(document))
            }
            loop.assumeIsolated().scheduleTask(in: .milliseconds(50)) { ask(after: nil) }
        }
        ask(after: nil)
    }

    /// Replies with the status of a template, once the keys that must stop have exited or `wait` is over.
    func describeTemplate(
        _ key: Key, wait: Duration? = nil, _ reply: CancellableReply<KeyDocument>
    ) {
        let (loop, summary) = (self.node.loop, "cannot count the keys of '\(key)'")
        let deadline = loop.now + TimeAmount(wait ?? .zero)
        func poll(isConfirmed: Bool) {
            guard !reply.isCancelled else { return }
            self.context.requireCompleteCache(summary, { reply(.failure($0)) }) {
                let isDone = self.node.cache.stoppingKeyCount(of: key) == 0
                if isDone, wait != nil, !isConfirmed {
                    // The cache may lack a key that another host has just claimed.
                    return self.node.catchUp(on: .key(key)) { hasQuorum in
                        hasQuorum
                            ? poll(isConfirmed: true)
                            : reply(.failure(self.context.failure(summary, .unknown)))
                    }
                }
                guard isDone || loop.now >= deadline else {
                    loop.assumeIsolated().scheduleTask(in: .milliseconds(100)) {
                        poll(isConfirmed: false)
                    }
                    return
                }
                let record = self.node.cache.keys[key]?.record
                reply(
                    .success(self.context.documentBuilder.describe(key, record, basis: .consistent))
                )
            }
        }
        poll(isConfirmed: false)
    }
}
