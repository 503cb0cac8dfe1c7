import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// The answers to questions about the runs of keys, and their wording (C39).
extension APIServiceContext {
    /// Lets this host's `KeyDemandController` answer a question, which takes up to a few seconds.
    func answer(
        _ question: KeyQuestion, about key: Key, _ completion: @escaping (KeyAnswer) -> Void
    ) {
        self.node.controllers.submit(.locate(key, question)) {
            guard case .location(let location) = $0 else { return }
            completion(
                KeyAnswer(port: self.node.cache.port(of: key), state: self.state(location, of: key))
            )
        }
    }

    /// Reads a key and the stored template that could start it, and passes on the response that has failed, if any.
    func readWithTemplate(_ key: Key, _ completion: @escaping (NodeResponse) -> Void) {
        self.node.request(.read(key)) { response in
            guard case .chosen(let record) = response, let template = key.storedTemplate,
                record?.isInUse != true || record?.isTemplateKey == true
            else { return completion(response) }
            self.node.request(.read(template)) { completion($0.isChosen ? response : $0) }
        }
    }

    /// Explains a location in words that a caller without a role may read.
    private func state(_ location: KeyLocation, of key: Key) -> KeyAnswer.State {
        let summary = KeyRefusal.summary(of: key)
        let template = key.template ?? key
        let failure: APIFailure
        switch location {
        case .ready(let token, let host): return .ready(token, host)
        case .pending(let after): return .pending(after: after, KeyRefusal(self.waitFailure(key)))
        case .ended(let last):
            failure = APIFailure(
                status: 424, summary: summary,
                why: "it did not start on \(last.session.host): "
                    + last.termination.text(last.cause, last.details),
                next: "see 'holdfast logs \(shell: key)'; the next caller starts it again",
                exit: .notRunning)
        case .templateIsStopped:
            failure = APIFailure(
                status: 409, summary: summary, why: "its template is stopped",
                next: "start it with 'holdfast start \(shell: template)'", exit: .notRunning)
        case .templateIsFull(let limit):
            failure = APIFailure(
                status: 503, summary: summary,
                why: "'\(template)' has reached its limit of \(limit) keys",
                next: "try again when one has ended, or raise 'max_instances'", exit: .temporary)
        case .down(let record):
            failure = self.unreadableError(summary, .key(key)) ?? self.downFailure(key, record)
        }
        return .refused(KeyRefusal(failure))
    }

    private func waitFailure(_ key: Key) -> APIFailure {
        let (cache, summary) = (self.node.cache, KeyRefusal.summary(of: key))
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
        let summary = KeyRefusal.summary(of: key)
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

extension KeyRefusal {
    fileprivate init(_ failure: APIFailure) {
        self.init(
            status: UInt16(failure.status), code: failure.document.code ?? "",
            summary: failure.summary,
            why: failure.why, next: failure.next, exit: failure.document.exit)
    }
}

extension APIFailure {
    init(_ refusal: KeyRefusal) {
        self.init(
            status: Int(refusal.status),
            document: ErrorDocument(
                code: ErrorCode(rawValue: refusal.code), message: refusal.summary,
                cause: refusal.why,
                hint: refusal.next, exit: refusal.exit))
    }

    static func socketOnWitness(_ key: Key) -> APIFailure {
        APIFailure(
            status: 409, summary: KeyRefusal.summary(of: key),
            why: "a witness does not offer the sockets of jobs", next: "connect on another host",
            exit: .badData)
    }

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
            case .gaveUp: "it has failed, and is no longer restarted"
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
