import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastServer
import NIOCore

/// One request that returns the ready process of a key, and otherwise starts one.
///
/// Confined to the API loop.
struct RunOperation {
    /// Whether anything but a ready process is an error.
    var requiresReady = false
    var auditor = Auditor.disabled
    private let key: Key
    private let deadline: NIODeadline
    private let jobs: JobService
    private let reply: CancellableReply<KeyDocument>

    private var context: APIServiceContext { self.jobs.context }
    private var node: APILoopNodeClient { self.jobs.node }
    private var summary: String { "cannot run '\(self.key)'" }
    private var remainingTime: Duration { Duration(self.deadline - self.node.loop.now) }

    init(_ key: Key, wait: Duration?, by jobs: JobService, _ reply: CancellableReply<KeyDocument>) {
        self.key = key
        self.deadline = jobs.node.loop.now + TimeAmount(wait ?? .zero)
        self.jobs = jobs
        self.reply = reply
    }

    /// Starts a job unless it has a process, and waits until that process is ready.
    ///
    /// A declared job or a stored template wins over `job`. The reply shows the end of a run only if
    /// this request has started it.
    func run(_ job: JobSpec) {
        let isAttached = job.kind == .attached
        guard job.kind.hasOwnProcess, !isAttached || self.key.storedTemplate != nil else {
            return self.declare(job, over: self.node.cache.keys[self.key]?.record.job)
        }
        self.context.readWithTemplate(self.key) { response in
            guard case .chosen(let record) = response, !self.reply.isCancelled else {
                return self.fail(self.context.readFailure(self.summary, response))
            }
            if self.node.cache.template(of: self.key) != nil {
                return isAttached
                    ? self.fail(Self.declaredJobError(self.key, nil)) : self.startTemplateKey()
            }
            guard !isAttached, let record, record.shouldRun,
                record.holder != nil || record.job?.spec == job
            else { return self.declare(job, over: record?.job) }
            self.awaitRun(of: job, record, isOwn: false)
        }
    }

    /// Validates a job, and proposes it.
    private func declare(_ requested: JobSpec, over stored: JobDefinition?) {
        let job = requested.admitted
        let jobs = [(self.key, job)]
        // A declared job wins, and the same definition is no new one.
        if stored?.isTransient != false, stored?.spec != job,
            let failure = self.context.accountFailure(for: jobs)
                ?? self.node.cache.admissionFailure(for: jobs)
        {
            return self.fail(failure)
        }
        if let failure = self.context.validationFailure(for: jobs) { return self.fail(failure) }
        _ = self.context.checkDependencies(of: jobs, onFailure: self.fail) {
            if let failure = self.awaitedDependencyError(of: job) {
                self.fail(failure)
            } else if !self.reply.isCancelled {
                self.node.request(.change(self.key, .run(job))) { self.didPropose(requested, $0) }
            }
            return {}
        }
    }

    private func didPropose(_ job: JobSpec, _ response: NodeResponse) {
        self.auditor.record("run", of: self.key, response)
        switch response {
        case .changed(let later): self.awaitRun(of: job, later.current, isOwn: true)
        case .refused(.running, let record): self.awaitRun(of: job, record, isOwn: false)
        case .refused(.already, let record):
            self.awaitRun(of: job, record, isOwn: record?.shouldRun != true)
        case .refused(.notWanted, let record?):
            self.fail(.awaitsUser(self.summary, self.key, record))
        case .refused(.declared, let record): self.fail(Self.declaredJobError(self.key, record))
        default:
            self.jobs.completeChange(
                self.key, response, "run", wait: nil, until: { _ in true }, self.reply)
        }
    }

    /// Waits until the job is ready, and starts it again if the run of another request has ended.
    private func awaitRun(of job: JobSpec, _ record: KeyRecord?, isOwn: Bool) {
        self.wait(from: record, until: { $0.isReady || $0.hasEnded }) { status in
            let mayStartAgain = !isOwn && job.kind != .attached
            let isOver = status.hasEnded && !mayStartAgain
            if status.isReady || isOver || self.remainingTime <= .zero {
                self.finish(status, isReady: status.isReady)
            } else if status.hasEnded {
                self.run(job)
            } else {
                self.awaitRun(of: job, status.record, isOwn: isOwn)
            }
        }
    }

    // MARK: Stored templates (C38)

    /// Starts the key of a template as a caller does, and waits for a ready run with a token above `token`.
    func startTemplateKey(above token: Token = 0, after: Token? = nil) {
        self.jobs.routing.ask(KeyQuestion(mayStart: true, after: after), about: self.key) {
            answer in
            guard !self.reply.isCancelled else { return }
            switch answer.state {
            case .refused(let refusal): self.fail(APIFailure(refusal))
            case .pending(let after, _) where self.remainingTime > .zero:
                self.startTemplateKey(above: token, after: after)
            case .pending(_, let refusal) where self.requiresReady: self.fail(APIFailure(refusal))
            case .pending, .ready: self.confirmTemplateKey(above: token)
            }
        }
    }

    /// Reads the key from a quorum, and asks again once a run that is not the awaited one has ended.
    private func confirmTemplateKey(above token: Token) {
        func isAwaited(_ status: KeyStatus) -> Bool { status.isReady && status.token ?? 0 > token }
        self.context.read(self.key, KeyRefusal.summary(of: self.key), self.fail) { record in
            self.wait(from: record, until: { isAwaited($0) || $0.token == nil }) { status in
                guard isAwaited(status) || self.remainingTime <= .zero else {
                    return self.startTemplateKey(above: token)
                }
                self.finish(status, isReady: isAwaited(status))
            }
        }
    }

    // MARK: Replies

    private func wait(
        from record: KeyRecord?, until isDone: @escaping (KeyStatus) -> Bool,
        then next: @escaping (KeyStatus) -> Void
    ) {
        self.jobs.waiters.wait(
            for: self.key, within: self.remainingTime, until: isDone, record, self.reply, then: next
        )
    }

    private func finish(_ status: KeyStatus, isReady: Bool) {
        let document = self.jobs.waiters.describe(self.key, status)
        guard isReady || !self.requiresReady else {
            return self.fail(Self.notReady(self.key, document))
        }
        self.reply(.success(document))
    }

    private func fail(_ failure: APIFailure) { self.reply(.failure(failure)) }

    private func awaitedDependencyError(of job: JobSpec) -> APIFailure? {
        let awaited = job.dependencies.first {
            self.node.cache.keys[$0]?.record.delaysChange(ofDependent: nil) == true
        }
        return awaited.map {
            APIFailure(
                status: 409, summary: "cannot run job '\(self.key)'",
                why: "the new definition of its dependency '\($0)' has yet to succeed",
                next: "see 'holdfast show \(shell: $0)'; nothing was changed", exit: .badData)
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
        if record.kind == .queue || record.kind == .task {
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
}
