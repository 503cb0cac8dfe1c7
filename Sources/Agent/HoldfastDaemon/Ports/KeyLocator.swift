import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords

/// Finds and starts the runs of keys for callers (C39).
///
/// A voter answers by itself, except that one voter starts all new keys of a template.
/// Confined to the API loop.
final class KeyLocator {
    struct Question: Equatable {
        /// Whether a caller waits for the run.
        ///
        /// Otherwise the answer comes at once, and starts nothing.
        var mayStart: Bool
        /// The token of the caller's last pending answer.
        var after: Token?
    }

    enum State: Equatable {
        case ready(Token, HostName)
        /// The caller may ask again, or give up with this error.
        case pending(after: Token?, APIFailure)
        case refused(APIFailure)
    }

    struct Answer: Equatable {
        /// The port of the key's job or template, if that is known.
        var port: PublishedPort?
        var state: State
    }

    /// How long a voter may take to answer, which covers a wait for a run and a slow read.
    private static let timeout = Duration.seconds(3)

    private let context: APIServiceContext
    private let questions: PendingRequests<Answer>
    private var node: APILoopNodeClient { self.context.node }

    init(_ context: APIServiceContext) {
        self.context = context
        self.questions = PendingRequests(on: context.node.loop)
    }

    /// Calls `completion` within a few seconds, possibly before this method returns.
    func ask(_ question: Question, about key: Key, _ completion: @escaping (Answer) -> Void) {
        let isNew =
            question.mayStart && self.node.cache.keys[key]?.record.job == nil
            && self.node.cache.template(of: key) != nil
        guard !self.node.cache.isVoter || isNew else {
            return self.answer(question, key, completion)
        }
        self.node.refresh {
            let (cache, now) = (self.node.cache, NodeDriver.now())
            let voters = cache.configuration?.voters.map(\.host) ?? []
            let reachable = voters.filter { !cache.isUnreachable($0, at: now) }
            // All questions about one template go to one voter, which keeps its count exact.
            let name = (key.template ?? key).text
            guard cache.host(earlierThan: "1.0.0-rc3") == nil,
                let voter = reachable.max(by: {
                    StableHash.of(name, $0.text) < StableHash.of(name, $1.text)
                })
            else { return self.read(key) { _ in self.answer(question, key, completion) } }
            guard voter != self.node.host else { return self.answer(question, key, completion) }
            let id = self.questions.add(to: voter, timeout: Self.timeout) { answer in
                let failure = APIFailure(
                    status: 503, summary: Self.summary(key), why: "\(voter) has not answered",
                    next: "try again, or run 'holdfast status'", exit: .unavailable)
                completion(answer ?? Answer(state: .pending(after: question.after, failure)))
            }
            self.node.send(.port(.question(id, key, question)), to: voter)
        }
    }

    func receive(_ question: Question, _ id: UInt64, about key: Key, from host: HostName) {
        self.answer(question, key) { self.node.send(.port(.answer(id, $0)), to: host) }
    }

    func receive(_ answer: Answer, _ id: UInt64, from host: HostName) {
        self.questions.finish(id, from: host, with: answer)
    }

    /// Reads a key and the stored template that could start it, and passes on the response that has failed, if any.
    func read(_ key: Key, _ completion: @escaping (NodeResponse) -> Void) {
        self.node.request(.read(key)) { response in
            guard case .chosen(let record) = response, let template = key.storedTemplate,
                record?.isInUse != true || record?.isTemplateKey == true
            else { return completion(response) }
            self.node.request(.read(template)) { completion($0.isChosen ? response : $0) }
        }
    }

    private func answer(_ question: Question, _ key: Key, _ completion: @escaping (Answer) -> Void)
    {
        func reply(_ location: KeyLocation) {
            completion(Answer(port: self.port(of: key), state: self.state(location, of: key)))
        }
        func replyFromCache() {
            let record = self.node.cache.keys[key]?.record
            guard self.port(of: key) != nil else { return reply(.down(record)) }
            let host = record.flatMap(self.node.cache.readyHost)
            reply(host.map { .ready(record?.token ?? 0, $0) } ?? .pending(after: nil))
        }
        guard !question.mayStart else {
            return self.node.controllers.submit(.locate(key, after: question.after)) {
                if case .location(let location) = $0 { reply(location) }
            }
        }
        guard self.port(of: key) == nil else { return replyFromCache() }
        self.read(key) { response in
            guard !response.isChosen else { return replyFromCache() }
            completion(
                Answer(state: .refused(self.context.readFailure(Self.summary(key), response))))
        }
    }

    private func port(of key: Key) -> PublishedPort? {
        let record = self.node.cache.keys[key]?.record
        guard record?.isTemplate != true,
            let spec = (record?.job ?? self.node.cache.template(of: key)?.job)?.spec
        else { return nil }
        return PublishedPort(of: spec) ?? spec.port.map { PublishedPort(port: $0) }
    }

    static func summary(_ key: Key) -> String { "cannot reach '\(key)'" }

    /// Explains a location in words that a caller without a role may read.
    private func state(_ location: KeyLocation, of key: Key) -> State {
        let (summary, template) = (Self.summary(key), key.template ?? key)
        switch location {
        case .ready(let token, let host): return .ready(token, host)
        case .pending(let after): return .pending(after: after, self.waitFailure(key))
        case .ended(let last):
            return .refused(
                APIFailure(
                    status: 424, summary: summary,
                    why: "it did not start on \(last.session.host): "
                        + last.termination.text(last.cause, last.details),
                    next: "see 'holdfast logs \(shell: key)'; the next caller starts it again",
                    exit: .notRunning))
        case .templateIsStopped:
            return .refused(
                APIFailure(
                    status: 409, summary: summary, why: "its template is stopped",
                    next: "start it with 'holdfast start \(shell: template)'", exit: .notRunning))
        case .templateIsFull(let limit):
            return .refused(
                APIFailure(
                    status: 503, summary: summary,
                    why: "'\(template)' has reached its limit of \(limit) keys",
                    next: "try again when one has ended, or raise 'max_instances'", exit: .temporary
                ))
        case .down(let record): return .refused(self.downFailure(key, record))
        }
    }

    private func waitFailure(_ key: Key) -> APIFailure {
        let (cache, summary) = (self.node.cache, Self.summary(key))
        guard cache.health.status.quorum.isAvailable else {
            return .noQuorum(
                summary, cache.health.status, next: "try again when the quorum is back")
        }
        var why = "no process was ready in time"
        if let record = cache.keys[key]?.record {
            if let holder = record.holder {
                why +=
                    "; it is \(holder.isReady ? "stopping" : "starting") on \(holder.session.host)"
            } else if let last = record.lastOutcome, record.restarts > 0 {
                why += "; the last run failed: \(last.termination.text(last.cause, last.details))"
            } else if let spec = record.job?.spec,
                cache.fitsNowhere(spec, cache.candidates(at: NodeDriver.now()))
            {
                why += "; \(cache.noHostReason(spec.placement))"
            }
        }
        return APIFailure(
            status: 424, summary: summary, why: why, next: "see 'holdfast show \(shell: key)'",
            exit: .notRunning)
    }

    private func downFailure(_ key: Key, _ record: KeyRecord?) -> APIFailure {
        let summary = Self.summary(key)
        if let lock = record?.lock { return .isLock(summary, key, lock) }
        guard let record, let job = record.job else {
            guard let template = key.template, key.storedTemplate == nil,
                self.node.cache.keys[template]?.record.isTemplate == true
            else { return .unknownKey(key) }
            return .badRequest(
                summary, why: "the name after '@' must have \(Key.instanceNameRule)",
                next: "encode the name, for example in hexadecimal")
        }
        if record.isTemplate { return .isTemplate(summary, key) }
        guard job.spec.port != nil else {
            return APIFailure(
                status: 409, summary: summary, why: "the job has no 'port' or 'socket'",
                next: "add one to its definition", exit: .badData)
        }
        return .awaitsUser(summary, key, record)
    }
}

extension APIFailure {
    /// Returns the error for a request that needs a process, and names a stored template.
    static func isTemplate(_ summary: String, _ key: Key) -> APIFailure {
        APIFailure(
            status: 409, summary: summary, why: "it is a template, which has no process of its own",
            next: "name one of its keys; 'holdfast ps \(shell: key)' lists those that run",
            exit: .badData)
    }

    /// Returns the error for a job that does not run, and that only a user's `start` can start.
    static func awaitsUser(_ summary: String, _ key: Key, _ record: KeyRecord) -> APIFailure {
        let why =
            switch record.idleReason {
            case _ where record.job?.isStoppedByUser == true: "it is stopped"
            case .gaveUp: "it has reached its restart limit"
            case .held: "it is held, because it may have run before the recovery"
            case .finished, .none: "it has ended"
            }
        let isReplaceable = record.job?.isTransient == true && !record.isTemplateKey
        return APIFailure(
            status: 409, summary: summary, why: why,
            next: "start it with 'holdfast start \(shell: key)'"
                + (isReplaceable ? ", or free its name with 'holdfast delete \(shell: key)'" : ""),
            exit: .notRunning)
    }
}
