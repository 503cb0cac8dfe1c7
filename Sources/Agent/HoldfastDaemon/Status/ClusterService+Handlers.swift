import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastServer

extension ClusterService {
    /// Registers the handlers for health checks, status, hosts and events.
    func register(with router: Router, prerequisites: PrerequisiteService) {
        router.handle(.health) { $0.reply(text: "ok\n") }
        router.handle(.readiness) { request in
            self.status { result in
                switch result {
                case .success(let status):
                    request.reply(readinessOf: status, refusal: self.node.cache.refusalOfJobs)
                case .failure(let failure): request.fail(failure)
                }
            }
        }
        router.handle(.openAPI) { $0.respond(OpenAPI.document, type: MediaType.json) }
        router.handle(.status) { request in
            let showsSecrets =
                request.anonymousVisibility == nil && request.access.maySeeSecrets(request.peer)
            guard !request[.hostOnly] else {
                return self.hostStatus(showsSecrets: showsSecrets, request.reply)
            }
            self.status(showsSecrets: showsSecrets, checksJobs: request[.checkJobs]) { result in
                guard request[.checkJobs], case .success(var status) = result, status.quorum.ok
                else { return request.reply(result) }
                request.withRedactionPolicy { redaction in
                    prerequisites.checkDefinedJobs { survey in
                        request.charged { status.prerequisites = survey.report(for: redaction) }
                        request.reply(.success(status))
                    }
                }
            }
        }
        router.handle(.checkEngine) { request in
            self.context.inspectStore(cluster: self.node.cache.configuration?.name) {
                request.reply(.success(EngineCheckDocument(findings: $0.map { .init($0) })))
            }
        }
        router.handle(.checkPrerequisites) { request in
            let role = request.role
            request.decode(inBackground: true) { body in
                var jobs = try JobService.jobs(in: body)
                for index in jobs.indices { jobs[index].1.role = role }
                return jobs
            } then: { jobs in
                let check = {
                    prerequisites.check(
                        self.node.cache.asLaunched(jobs), within: request[.wait] ?? .seconds(30),
                        onlyHere: request[.onlyThisHost]
                    ) { request.reply(.success($0.report(for: nil))) }
                }
                // A host can rehearse before it has a cluster.
                if request[.onlyThisHost] {
                    check()
                } else {
                    self.context.refreshAll { _ in check() }
                }
            }
        }
        router.handle(.listHosts) { self.hosts($0.reply) }
        router.handle(.listEvents) { request in
            if let failure = self.node.logs.stallFailure { throw failure }
            var query = EventQuery(key: request[.eventKey], from: request[.eventsFrom])
            query.count = request[.eventCount] ?? query.count
            query.before = request[.beforeIndex]
            query.isAuditOnly = request[.auditOnly]
            query.includesData = request.access.maySeeSecrets(request.peer)
            self.node.events.find(query) { request.reply(.success($0)) }
        }
        router.handle(.recentEvents) { request in
            let events = self.node.events.entries(above: request[.sinceIndex] ?? 0)
                .map(\.document).filter(request.maySee)
            request.reply(
                .success(EventList(events: events.suffix(APILimits().maxEventsPerResponse))))
        }
        router.handle(.followEvents) { request in
            // Each lock causes events, and each write wakes the client.
            request.streamEvents(writeInterval: .milliseconds(10)) { subscriber in
                func send(_ entry: EventLog.Entry) {
                    let event = entry.document
                    if request.maySee(event) { subscriber(.element(event)) }
                }
                subscriber(.opened)
                if let since = request[.sinceIndex] {
                    for entry in self.node.events.entries(above: since) { send(entry) }
                }
                let stopSubscription = self.node.subscribeToAll()
                let unsubscribe = self.node.events.subscribe(send)
                return {
                    unsubscribe()
                    stopSubscription()
                }
            }
        }
    }
}

extension APIRequest {
    /// Sends the status summary, with status 503 if this host cannot start jobs or list them.
    func reply(readinessOf status: StatusDocument, refusal: String? = nil)
    where Response == String {
        // A host without a guard, or a paused machine, has no open session and cannot launch jobs.
        // During an outage of the store, a load balancer must keep using the jobs that still run.
        let hasLease = status.quorum.ok || status.engine?.isInToleratedOutage == true
        let isReady = hasLease && status.session.state == "open" && status.loading != true
        if isReady, let refusal { return self.reply(text: "\(refusal)\n", status: 503) }
        self.reply(text: "\(status.summary)\n", status: isReady ? 200 : 503)
    }

    /// Returns whether the client may see an event.
    ///
    /// Audit records that name tasks or values are visible only to privileged clients.
    fileprivate func maySee(_ event: EventDocument) -> Bool {
        event.kind != EventDocument.auditDataKind || self.access.maySeeSecrets(self.peer)
    }
}

extension ClusterCache {
    /// Why jobs are not placed on this host although its session is open, or `nil` if they are (C9).
    var refusalOfJobs: String? {
        if self.health.status.hasFailedDisk { return "disk writes are stalled" }
        let hosts = self.candidates(for: Placement(), among: self.candidates(at: NodeDriver.now()))
        guard !hosts.contains(where: { $0.host == self.host }) else { return nil }
        return "this host starts no jobs, because it is "
            + (self.isWitness(self.host) ? "a witness" : "drained or removed")
    }
}
