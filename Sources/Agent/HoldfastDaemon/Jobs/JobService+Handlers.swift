import HoldfastAPI
import HoldfastCore
import HoldfastJSON
import HoldfastRecords
import HoldfastServer
import HoldfastSpec

extension JobService {
    /// Registers the handlers for jobs and their output.
    ///
    /// `policy` decides which users and groups an operator may choose for a job.
    func register(
        with router: Router, _ admission: WriteAdmission,
        policy: HostJobLaunchPolicy
    ) {
        self.registerReads(with: router)
        self.registerDefinitions(with: router, admission, policy: policy)
        router.handle(.startJob) {
            $0.cancelOnDisconnect(
                self.start(
                    $0[.key], inWindow: $0[.inWindow], wait: $0[.wait], auditor: $0.auditor,
                    self.reply(to: $0)))
        }
        router.handle(.stopJob) {
            let key = $0[.key]
            let wait = $0[.wait]
            let reply = self.reply(to: $0)
            guard let token = $0[.stoppedRun] else {
                let isWindow = $0[.inWindow]
                return $0.cancelOnDisconnect(
                    self.stop(
                        key, isWindow ? .window(.stop) : .stop, wait: wait, auditor: $0.auditor,
                        reply))
            }
            $0.cancelOnDisconnect(self.stop(run: token, of: key, wait: wait, $0.auditor, reply))
        }
        router.handle(.moveJob) {
            $0.cancelOnDisconnect(
                self.move(
                    $0[.key], to: $0[.destination], wait: $0[.wait], auditor: $0.auditor,
                    self.reply(to: $0)))
        }
        router.handle(.restartJob) {
            $0.cancelOnDisconnect(
                self.restart($0[.key], wait: $0[.wait], auditor: $0.auditor, self.reply(to: $0)))
        }
    }

    /// Returns the function that adapts a document to what a client may see.
    private func presenter(for redaction: RedactionPolicy) -> (KeyDocument) -> KeyDocument {
        let builder = self.context.documentBuilder
        return { redaction.redact(builder.addingOutput(to: $0, for: redaction)) }
    }

    /// Returns the handler that sends the result of a change to its client.
    private func reply<Body>(to request: APIRequest<Body, KeyDocument>) -> ReplyHandler<KeyDocument>
    {
        { result in
            request.withRedactionPolicy { request.reply(result.map(self.presenter(for: $0))) }
        }
    }

    private func registerReads(with router: Router) {
        self.context.handleListing(.listKeys, "cannot list the jobs and locks", on: router) {
            request in
            request.withRedactionPolicy { redaction in
                request.paginate { range, reply in
                    self.list(
                        range, states: request[.keyStates],
                        includesDefinitions: !request[.omitDefinitions],
                        onlyDependents: request[.onlyDependents]
                    ) { page in
                        request.charged {
                            let present = self.presenter(for: redaction)
                            let role = request.role == .operator ? "operator" : nil
                            reply(
                                page.map {
                                    KeyList(keys: $0.keys.map(present), next: $0.next, role: role)
                                })
                        }
                    }
                }
            }
        }
        router.handle(.getKey) { request in
            let start = request[.start] && request.permitChange()
            request.withRedactionPolicy { redaction in
                let mayRead = request.access.mayRead(request.peer)
                let reply: ReplyHandler<KeyDocument> = {
                    let result = $0.map(self.presenter(for: redaction))
                    request.reply(mayRead ? result : result.map(\.location))
                }
                let cancel =
                    if let seen = request[.seen], !start, !request[.stale] {
                        self.nextState(
                            of: request[.key], within: request[.wait],
                            wasSeen: { (mayRead ? $0 : $0.location).progressMark == seen }, reply)
                    } else {
                        self.whereis(
                            request[.key], start: start, stale: request[.stale],
                            wait: request[.wait],
                            auditor: request.auditor, reply)
                    }
                request.cancelOnDisconnect(cancel)
            }
        }
        router.handle(.listRuns) { request in
            request.withRedactionPolicy {
                self.runs(request[.key], stale: request[.stale], for: $0, request.reply)
            }
        }
        router.handle(.listRevisions) { self.revisions($0[.key], $0.reply) }
        router.handle(.logParts) { request in
            try Self.authorizeLogs(request) { query, refusal in
                request.streamLines { subscriber in
                    self.logs(request[.key], query, refusal: refusal) {
                        subscriber($0.map(LogDocument.init))
                    }
                }
            }
        }
        router.handle(.logFrames) { request in
            try Self.authorizeLogs(request) { query, refusal in
                request.streamBytes { subscriber in
                    self.logs(request[.key], query, refusal: refusal) {
                        subscriber($0.map(\.frame))
                    }
                }
            }
        }
        router.handle(.logText) { request in
            try Self.authorizeLogs(request) { query, refusal in
                var formatter = LogTextFormatter()
                request.streamBytes { subscriber in
                    self.logs(request[.key], query, refusal: refusal) { event in
                        subscriber(event.map { formatter.bytes(of: $0) })
                    }
                }
            }
        }
    }

    private func registerDefinitions(
        with router: Router, _ admission: WriteAdmission,
        policy: HostJobLaunchPolicy
    ) {
        router.handle(.runJob) { request in
            let key = request[.key]
            let rights = PrivilegeEscalationCheck(for: request, policy)
            let role = request.role
            let owner = request[.attach]
            let requiresReady = request[.requireReady]
            let isFree = self.node.cache.isFreeSequence
            request.decode(inBackground: role == .operator) { body in
                var job = try Self.job(body, of: key, fieldPath: "")
                job.role = role
                job.settleSequenceKind(isFree: isFree)
                if body.fields[JobField.restart.rawValue].map(Self.hasPolicy) != true,
                    job.kind.hasOwnProcess
                {
                    job.restart.condition = .onFailure
                }
                guard job.kind != .template else {
                    throw APIFailure.invalidBody(
                        "max_instances", "a template must be applied with PUT /v1/jobs")
                }
                guard job.kind.hasOwnProcess || !requiresReady else {
                    throw APIFailure.invalidBody(
                        job.kind == .queue ? "queue" : "cluster_alerts", "such a job has no process"
                    )
                }
                guard job.kind != .scheduled else {
                    throw APIFailure.invalidBody(
                        "schedule", "a scheduled job must be applied with PUT /v1/jobs")
                }
                if let owner {
                    guard job.restart.condition == .never, job.container == nil, job.kind != .queue
                    else {
                        throw APIFailure.invalidQuery(
                            "'attach' requires 'restart: never', and no 'container' or 'queue'")
                    }
                    job.plan.attachSecret = .random(in: 0...UInt64.max)
                    job.plan.attachOwner = owner
                }
                try rights.check([(key, job)], action: "run job")
                return job
            } then: { job in
                admission.admit(
                    .jobs([key], in: self.node.cache), for: request, else: "cannot run '\(key)'"
                ) {
                    let reply = CancellableReply(self.reply(to: request))
                    var operation = RunOperation(key, wait: request[.wait], by: self, reply)
                    operation.requiresReady = requiresReady
                    operation.auditor = request.auditor
                    operation.run(job)
                    request.cancelOnDisconnect(reply.cancel)
                }
            }
        }
        router.handle(.deleteJob) {
            $0.cancelOnDisconnect(self.delete($0[.key], waits: true, auditor: $0.auditor, $0.reply))
        }
        router.handle(.deleteJobs) { request in
            request.decode(inBackground: true) { body in
                let keys = try Self.keys(body.keys, in: "keys")
                guard body.ifRevisions?.count ?? keys.count == keys.count else {
                    throw APIFailure.invalidBody("if_revisions", "each key needs one revision")
                }
                let revisions = Dictionary(uniqueKeysWithValues: zip(keys, body.ifRevisions ?? []))
                return (keys, revisions)
            } then: { keys, revisions in
                BulkJobDeletionOperation(keys, for: request, on: self.node.loop) {
                    self.delete(
                        $0, ifRevision: revisions[$0],
                        waits: false, auditor: request.auditor, $1)
                }.start()
            }
        }
    }

    /// Returns whether the value of a job's `restart` field sets the policy.
    private static func hasPolicy(_ restart: JSON) -> Bool {
        if case .string = restart { true } else { restart["policy"] != nil }
    }

    /// Calls `body` with the query of a log request and with the check of the job's user.
    private static func authorizeLogs<Response>(
        _ request: APIRequest<Void, Response>,
        _ body: @escaping (LogQuery, @escaping (_ user: String?) -> APIFailure?) -> Void
    ) throws(APIFailure) {
        var filter = JobLogReadOptions(
            since: request[.logsFrom], hasTimestamps: request[.timestamps])
        if let run = request[.run] {
            filter.runs = run...max(run, request[.throughRun] ?? run)
            filter.followsUntilExit = request[.wholeRun]
        } else if request[.throughRun] != nil || request[.wholeRun] {
            throw .invalidQuery("'through' and 'whole' require 'run'")
        }
        let defaultLines = filter.isRestrictive ? LogQuery.allLines : AnyParameter.defaultLogLines
        let query = LogQuery(
            lines: request[.lines] ?? defaultLines,
            follow: request[.followLogs] && !filter.followsUntilExit,
            host: request[.logHost], filter: filter)
        request.withRedactionPolicy { redaction in
            body(query) { user in
                guard !redaction.seesSecrets, !redaction.owns(jobOf: user) else { return nil }
                return .secretsDenied(
                    "cannot show the output of '\(request[.key])'", request.peer, request.access,
                    owner: ", or as the job's user")
            }
        }
    }

    static func jobs(in body: ApplyRequest) throws(APIFailure) -> [(Key, JobSpec)] {
        let keys = try Self.keys(body.jobs.map(\.key), in: "jobs", field: ".key")
        return try keys.indices.map { index throws(APIFailure) in
            let key = keys[index]
            return (
                key, try Self.job(body.jobs[index].job, of: key, fieldPath: "jobs[\(index)].job")
            )
        }
    }

    /// Validates the keys in the array `list` of a request body, where each is at `field`.
    static func keys(
        _ names: [String], in list: String, field: String = ""
    ) throws(APIFailure) -> [Key] {
        guard names.count <= Limits.jobsPerCall else {
            throw .invalidBody(list, "a request can contain at most \(Limits.jobsPerCall) \(list)")
        }
        var keys = [Key]()
        var seen = Set<Key>()
        for (index, name) in names.enumerated() {
            do throws(InvalidName) {
                keys.append(try Key(name))
            } catch {
                throw .invalidBody("\(list)[\(index)]\(field)", error.reason)
            }
            guard seen.insert(keys[index]).inserted else {
                throw .invalidBody("\(list)[\(index)]", "'\(name)' is listed twice")
            }
        }
        return keys
    }

    private static func job(
        _ document: JobDocument, of key: Key, fieldPath: String
    ) throws(APIFailure) -> JobSpec {
        do {
            return try document.spec(of: key)
        } catch {
            var failure = APIFailure.invalidBody(fieldPath, error.why)
            // A saved revision can have a field of a release that was rolled back.
            if error.why.split(separator: " ").contains("unknown") {
                failure.document.hint +=
                    ". If the field belongs to a newer version of Holdfast, upgrade this host"
            }
            throw failure
        }
    }
}

extension KeyDocument {
    /// The part that a grant shows, which names no other job, queue or file.
    fileprivate var location: KeyDocument {
        guard self.lock == nil else { return self }
        var document = self
        document.job = nil
        document.set = nil
        document.description = nil
        document.tasks = nil
        document.waitingFor = nil
        document.blockedBy = nil
        document.last = nil
        document.reason = nil
        document.warning = nil
        document.statusText = nil
        document.deployment = nil
        document.work = nil
        document.failure?.message = "the job has failed"
        return document
    }
}
