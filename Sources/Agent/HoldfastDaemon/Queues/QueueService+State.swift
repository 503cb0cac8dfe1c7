import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastServer
import NIOCore

/// Looks up, waits for, pauses and resumes queues.
extension QueueService {
    /// The maximum number of queue names that are compared with a misspelled one.
    private static let maxSuggestionCandidates = 1000

    /// Returns whether the cache has the definition or any task of a queue.
    func isKnown(_ queue: Key) -> Bool {
        self.node.cache.queueKeys.contains(queue)
            || (self.node.cache.tasks[queue] != nil
                && !self.node.cache.unreadable.contains(.key(queue)))
    }

    /// Returns the error for a name that is not a queue, with a spelling suggestion.
    func unknownQueue(_ queue: Key, isAdding: Bool = false) -> APIFailure {
        if let failure = self.context.unreadableError("cannot read queue '\(queue)'", .key(queue)) {
            return failure
        }
        let names = self.node.cache.queueKeys.sorted().prefix(Self.maxSuggestionCandidates)
        let nearest = SpellingSuggestion.nearest(to: queue.text, among: names.map(\.text))
        let isTaken = self.node.cache.keys[queue]?.record.isInUse == true
        func failure(isTaken: Bool, nearest: String?) -> APIFailure {
            let advice =
                isAdding && !isTaken
                ? "define the queue in a jobs file, or pass --create; nothing was added"
                : "run 'holdfast queue list' to list the queues"
            return APIFailure(
                status: 404, summary: "cannot find queue '\(queue)'",
                why: isTaken ? "the name belongs to a job or a lock" : "no queue has this name",
                next: nearest.map { "did you mean '\($0)'? Otherwise, \(advice)" } ?? advice,
                exit: .unknownKey)
        }
        var result = failure(isTaken: isTaken, nearest: nearest)
        result.restrictedDocument = failure(isTaken: false, nearest: nil).document
        return result
    }

    // MARK: Waiting

    /// Replies with the state of a queue once it is idle or blocked, or after `wait`.
    ///
    /// With `wait`, a quorum confirms that the queue is idle or blocked.
    func queue(_ queue: Key, wait: Duration?, _ reply: CancellableReply<QueueDocument>) {
        let summary = "cannot read queue '\(queue)'"
        let deadline = wait.map { NIODeadline.now() + .nanoseconds($0.wholeNanoseconds) }
        func isIdle() -> Bool { self.node.cache.tasks[queue]?.isIdle != false }
        func respond() { reply(.success(self.context.documentBuilder.queue(queue))) }
        func failWithoutQuorum() { reply(.failure(self.context.failure(summary, .noQuorum))) }
        func check() {
            self.context.requireCompleteCache(
                summary, reading: .tasks(of: queue), onFailure: { reply(.failure($0)) }
            ) {
                guard self.isKnown(queue) else { return reply(.failure(self.unknownQueue(queue))) }
                if let register = self.node.cache.firstUnreadable(inQueue: queue) {
                    return reply(.failure(.unreadable(summary, register)))
                }
                guard let deadline, !reply.isCancelled else { return respond() }
                guard isIdle() else {
                    let remaining = Duration.nanoseconds((deadline - .now()).nanoseconds)
                    guard remaining > .zero else { return respond() }
                    reply.onCancel = self.waiters.wait(
                        for: queue, within: remaining, until: { _, _ in isIdle() }, check)
                    return
                }
                self.verifier.verify(queue) {
                    switch $0 {
                    case .current where isIdle(): respond()
                    case .current, .changed: check()
                    case .noQuorum: failWithoutQuorum()
                    }
                }
            }
        }
        // Without the quorum read, an isolated host would report outdated counts.
        self.node.request(.read(queue)) {
            if case .chosen = $0 {
                check()
            } else {
                reply(.failure(self.context.readFailure(summary, $0)))
            }
        }
    }

    /// Replies with a task once its state is final or it is blocked, or after `wait`.
    func task(
        _ id: Key, of queue: Key, in states: Set<TaskDocument.State>, wait: Duration?,
        _ reply: CancellableReply<TaskDocument>
    ) {
        self.show(id, of: queue, in: states) { result in
            guard case .success(var document) = result, let wait, wait > .zero, !reply.isCancelled,
                let name = QueuedTaskID(id, in: queue), !document.state.isFinal,
                document.blocked == nil
            else { return reply(result) }
            // The outcome comes from the change itself, because a finished task may soon expire.
            func isDone(_ changed: QueuedTaskID, _ record: EntryRecord) -> Bool {
                guard changed == name else {
                    guard document.waitingFor != nil else { return false }
                    let mayBlock =
                        record.task.map { $0.phase == .failed || $0.phase == .held }
                        ?? (record.deletionCause != .until)
                    return mayBlock && self.blockage(of: id, in: queue) != nil
                }
                if let task = record.task {
                    document = self.describe(name, task)
                } else {
                    document.state = record.deletionCause == .until ? .done : .deleted
                    document.due = nil
                    document.host = nil
                    document.token = nil
                    document.waitingFor = nil
                }
                return document.state.isFinal
            }
            if let cached = self.node.cache.entries[name.entry], isDone(name, cached.record) {
                return reply(.success(document))
            }
            reply.onCancel = self.waiters.wait(for: queue, within: wait, until: isDone) {
                guard !document.state.isFinal else { return reply(.success(document)) }
                self.show(id, of: queue, in: []) { reply($0) }
            }
        }
    }

    // MARK: Pausing

    /// Returns the function that answers a request to pause or resume a queue (C26).
    func responder(
        to verb: String, _ queue: Key, _ completion: @escaping ReplyHandler<QueueDocument>
    )
        -> (NodeResponse) -> Void
    {
        { response in
            self.context.refreshAll { _ in
                switch response {
                case .changed, .refused(.already, _):
                    let record = response.currentRecord
                    guard record?.kind == .queue else {
                        return completion(.failure(self.unknownQueue(queue)))
                    }
                    completion(.success(self.context.documentBuilder.queue(queue, record)))
                case .refused(let refusal, _) where refusal != .tooLarge:
                    completion(.failure(self.unknownQueue(queue)))
                default:
                    completion(
                        .failure(
                            self.context.failure(
                                "cannot \(verb) '\(queue)'", response,
                                checkWith: "holdfast queue list")))
                }
            }
        }
    }
}
