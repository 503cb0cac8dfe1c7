import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastDashboard
import HoldfastNode
import HoldfastRecords
import HoldfastServer
import HoldfastSpec
import NIOCore

/// Serves the pages of the dashboard, on the API socket and on the `http` address.
///
/// It selects what the client may see from this host's cache, so a voter needs no quorum for it.
/// Every key is examined once for each summary of the cluster. Only the rows that a page shows are
/// described in full. Confined to the API loop.
final class DashboardPages {
    private typealias Handler = (DashboardPages) -> (DashboardRequest) throws -> Void

    private static var pages: [(name: String, handler: Handler)] {
        [
            ("", DashboardPages.overview), ("jobs", DashboardPages.jobs),
            ("job", DashboardPages.job), ("schedules", DashboardPages.schedules),
            ("queues", DashboardPages.queues), ("queue", DashboardPages.queue),
            ("task", DashboardPages.task), ("locks", DashboardPages.locks),
            ("hosts", DashboardPages.hosts), ("events", DashboardPages.events),
            ("alerts", DashboardPages.alerts), ("output", DashboardPages.output),
        ]
    }

    /// The endpoints of the pages and of the files that they load.
    static let endpoints = (DashboardPages.pages.map(\.name) + DashboardFiles.assets.map(\.name))
        .map { Endpoint(.get, "/" + $0, permission: .read, summary: "", response: .text) }

    private static let eventCount = 10
    private static let eventsPerPage = 100

    private let services: APIServices
    private let prerequisites: PrerequisiteService
    private let summaries: ClusterSummaryCache
    private let outputs: OutputExcerptReader

    private var context: APIServiceContext { self.services.jobs.context }
    private var node: APILoopNodeClient { self.context.node }

    init(_ services: APIServices, _ prerequisites: PrerequisiteService) {
        self.prerequisites = prerequisites
        self.services = services
        self.summaries = ClusterSummaryCache(services.cluster)
        self.outputs = OutputExcerptReader(services.jobs)
    }

    /// Registers a handler for each of `endpoints`.
    func register(with router: Router) {
        for (endpoint, page) in zip(Self.endpoints, Self.pages) {
            router.handle(endpoint) { try self.serve($0, page.name, page.handler(self)) }
        }
        for (endpoint, asset) in zip(Self.endpoints[Self.pages.count...], DashboardFiles.assets) {
            let bytes = Array((DashboardFiles.texts[asset.name] ?? "").utf8)
            router.handle(endpoint) { $0.respond(bytes, type: asset.type) }
        }
    }

    private func serve(
        _ request: APIRequest<Void, String>, _ name: String,
        _ handler: @escaping (DashboardRequest) throws -> Void
    ) throws {
        guard request.anonymousVisibility != .nothing else {
            return request.reply(
                text: "the dashboard is disabled on this address\n"
                    + "run 'holdfast ui', or change 'access.http' in the host configuration\n",
                status: 403)
        }
        let url = DashboardURL(name, request.query)
        request.withRedactionPolicy { redaction in
            // An authenticated client sees the effect of its last change.
            let cancel = self.summaries.get(mayReuse: request.anonymousVisibility != nil) {
                result in
                request.whenScheduled {
                    switch result {
                    case .failure(let failure): request.fail(failure)
                    case .success(let cluster):
                        let page = DashboardPage(
                            cluster, url: url, mayWrite: request.access.mayWrite(request.peer),
                            now: self.node.cache.clusterTime(at: NodeDriver.now()))
                        let request = DashboardRequest(request, page, redaction)
                        do { try handler(request) } catch { request.fail(.wrapping(error)) }
                    }
                }
            }
            request.cancelOnDisconnect(cancel)
        }
    }

    // MARK: Lists

    private func overview(_ request: DashboardRequest) {
        let query = request.eventQuery(nil, count: DashboardPage.overviewRowCount)
        func send(_ survey: PrerequisiteSurvey?) {
            request.send {
                $0.overview(
                    events: self.node.events.recent(query) { !self.isRoutine($0) },
                    survey?.report(for: request.redaction), self.describer(for: request))
            }
        }
        guard request.page.cluster.status.quorum.ok else { return send(nil) }
        self.prerequisites.checkDefinedJobs(send)
    }

    /// Returns whether every lock, tick or one-off run causes such an event.
    private func isRoutine(_ event: ClusterEventLogEntry) -> Bool {
        switch event.kind {
        case .claimed, .ready, .finished, .queued, .locked, .unlocked, .audit, .auditData: true
        case .started, .ended, .applied, .deleted:
            event.key.map { key in
                let job = self.node.cache.keys[key]?.record.job
                let isRun = event.kind == .started || event.kind == .ended
                return ReservedKeyPrefixes.contains(key.text)
                    || (isRun && (job == nil || job?.kind == .scheduled))
            } ?? false
        default: false
        }
    }

    private func jobs(_ request: DashboardRequest) {
        request.send { $0.jobs(self.describer(for: request)) }
    }

    private func schedules(_ request: DashboardRequest) {
        request.send { page in
            page.schedules(self.describer(for: request)) { job in
                (try? Key(job.key)).flatMap(self.ticks)?.timer()
            }
        }
    }

    private func queues(_ request: DashboardRequest) {
        request.send { $0.queues(self.describer(for: request)) }
    }

    private func hosts(_ request: DashboardRequest) { request.send { $0.hosts() } }

    private func alerts(_ request: DashboardRequest) {
        request.send { page in
            var list = AlertService(self.services.jobs).list()
            // A note is free text, and can name a person.
            for index in list.silences.indices where request.hidesUsers {
                list.silences[index].note = nil
            }
            return page.alerts(list)
        }
    }

    private func locks(_ request: DashboardRequest) {
        let matches = JobSummary.filter(request.page.cluster.locks, by: request.page.url)
        let window = ListWindow(total: matches.count, request.page.url)
        let locks = matches[window.range].map(\.key).compactMap(self.describer(for: request))
        guard !request.hidesUsers else {
            return request.send { $0.locks(locks.map(Self.withoutUsers), window) }
        }
        self.node.addHolderCommands(to: locks) { locks in
            request.send { $0.locks(locks.map(request.redaction.redact), window) }
        }
    }

    private static func withoutUsers(_ key: KeyDocument) -> KeyDocument {
        func anonymous(_ all: [LockStateDocument.Participant]) -> [LockStateDocument.Participant] {
            all.map { .init(host: $0.host, pid: $0.pid, since: $0.since) }
        }
        var key = key
        key.lock = key.lock.map {
            .init(
                permits: $0.permits, holders: anonymous($0.holders), waiters: anonymous($0.waiters))
        }
        return key
    }

    private func events(_ request: DashboardRequest) throws {
        let key = request.page.url["key"] == nil ? nil : try request.key("key")
        var query = request.eventQuery(key, count: Self.eventsPerPage)
        query.before = request.page.url["before"].flatMap { UInt64($0) }
        let recent = self.node.events.recent(query)
        // A search of the archive can read all its files, so only the link to older events starts
        // one.
        guard query.before != nil, recent.count < query.count else {
            let older = recent.first?.index ?? self.node.events.nextIndex
            return request.send {
                $0.events(request.visible(recent), older: older > 1 ? older : nil)
            }
        }
        if let failure = self.node.logs.stallFailure { throw failure }
        try request.api.hold(.logStreams)
        self.node.events.find(query) { list in
            let older = list.events.count < Self.eventsPerPage ? nil : list.events.first?.index
            request.send { $0.events(request.visible(list.events), older: older) }
        }
    }

    // MARK: Jobs

    private func job(_ request: DashboardRequest) throws {
        let key = try request.key("key")
        let record = self.node.cache.keys[key]?.record
        // Events link to this page for every kind of key.
        if record?.lock != nil {
            return self.locks(request.showing(DashboardURL("locks", ["q": key.text])))
        }
        if record?.kind == .queue { return try self.queue(request) }
        guard let record, record.isInUse, record.kind != .task else {
            // A released lock or a deleted job has only its events.
            guard !self.recentEvents(of: key, request).isEmpty else {
                throw self.context.unknownKey(key)
            }
            return try self.events(request.showing(DashboardURL("events", ["key": key.text])))
        }
        var details = try self.details(of: key, request)
        if let ticks = self.ticks(of: key), record.isScheduled {
            details.timer = ticks.timer()
            details.nextTicks = ticks.next(count: 5)?.ticks ?? []
            details.openTicks = ticks.openTicks(limit: 20)
            details.readsTick = record.job?.spec.readsTick == true
        }
        let run = try request.run()
        self.services.jobs.runs(key, stale: true, for: request.redaction) { runs in
            details.runs = (try? runs.get().runs) ?? []
            self.services.control.usage.measure(key, record) { usage in
                details.usage = usage.map { (Double($0.millicores) / 1000, $0.memoryBytes) }
                self.outputs.read(key, run: run, .onPage, for: request) { output in
                    details.output = OutputExcerpt(output)
                    request.send { $0.job(details) }
                }
            }
        }
    }

    private func output(_ request: DashboardRequest) throws {
        self.outputs.read(try request.key("key"), run: try request.run(), .plain, for: request) {
            switch $0 {
            case .success(let text): request.api.respond(Array(text.utf8), type: MediaType.text)
            case .failure(let failure): request.fail(failure)
            }
        }
    }

    /// Returns the parts of a page that jobs and queues have in common.
    private func details(
        of key: Key, _ request: DashboardRequest
    ) throws(APIFailure) -> DashboardPage.JobDetails {
        guard let job = self.describer(for: request)(key) else {
            throw self.context.unknownKey(key)
        }
        var details = DashboardPage.JobDetails(job: job)
        details.events = self.recentEvents(of: key, request)
        details.denial = request.denial
        let cache = self.node.cache
        let time = cache.clusterTime(at: NodeDriver.now())
        details.silence = AlertService.describe(cache.alerts.silences[key], of: key, at: time)
        if request.hidesUsers { details.silence?.note = nil }
        if var spec = self.node.cache.keys[key]?.record.job?.spec,
            request.redaction.seesSecrets || request.redaction.owns(jobOf: spec.user)
        {
            // A page is often visible to bystanders, so it never shows the values of `env`.
            spec.environment = spec.environment.map {
                EnvironmentVariable(name: $0.name, value: JobDocument.hiddenValue)
            }
            details.definition = JobsFile.serializeFields(of: spec)
            let revisions = JobRevisionStore(self.node).cachedRevisions(of: key)
            let specs = revisions.map { try? $0.job?.spec(of: key) } + [nil]
            details.revisions = revisions.enumerated().map { index, revision in
                guard let new = specs[index], let old = specs[index + 1] else {
                    return (revision, [])
                }
                return (revision, JobDifference(from: old, to: new).fields.map(\.name))
            }
        }
        return details
    }

    private func recentEvents(of key: Key, _ request: DashboardRequest) -> [EventDocument] {
        var query = request.eventQuery(key, count: Self.eventCount)
        // A record for each added task would displace all other events of a queue.
        query.includesData = false
        return request.visible(self.node.events.recent(query))
    }

    private func ticks(of key: Key) -> ScheduleTickDocumentBuilder? {
        self.node.cache.keys[key].flatMap {
            ScheduleTickDocumentBuilder(key, $0.record, self.node.cache, at: NodeDriver.now())
        }
    }

    private func describer(for request: DashboardRequest) -> (Key) -> KeyDocument? {
        let builder = self.context.documentBuilder
        return { key in
            // The tasks of a deleted queue outlive its record.
            let record = builder.cache.keys[key]?.record ?? KeyRecord()
            let document = builder.describe(key, record, basis: .cached, withJob: false)
            guard record.isInUse || document.tasks != nil else { return nil }
            return builder.addingOutput(to: document, for: request.redaction)
        }
    }

    // MARK: Queues

    private func queue(_ request: DashboardRequest) throws {
        let key = try request.key("key")
        let details = try self.details(of: key, request)
        guard details.job.tasks != nil else { return try self.job(request) }
        let index = self.node.cache.tasks[key] ?? TaskIndex()
        let throughput = index.throughput
        guard request.redaction.seesSecrets else {
            return request.send { $0.queue(details, throughput, tasks: nil) }
        }
        let window = ListWindow(total: index.failedCount + index.heldCount, request.page.url)
        let failed = index.failedOrHeldIDs(limit: window.range.upperBound)
            .dropFirst(window.range.lowerBound)
            .compactMap { self.services.queues.cachedTask($0, in: key) }
        let after = request.page.url["after"] == nil ? nil : try request.key("after")
        let states = try request.page.url["state"].map { name -> Set<TaskDocument.State> in
            guard let state = TaskDocument.State.allCases.first(where: { $0.rawValue == name })
            else { throw APIFailure.invalidQuery("'state' is not the state of a task") }
            return [state]
        }
        self.findTasks(of: key, in: states ?? [], after: after, request) { all in
            request.send {
                $0.queue(
                    details, throughput,
                    tasks: .init(failed: failed, failedWindow: window, all: all))
            }
        }
    }

    /// Collects one page of tasks, which for a rare state can take several steps.
    private func findTasks(
        of queue: Key, in states: Set<TaskDocument.State>, after: Key?, _ request: DashboardRequest,
        found: [TaskDocument] = [], _ completion: @escaping (TaskList) -> Void
    ) {
        let range = KeyPageBounds(prefix: "", after: after, limit: ListWindow.size - found.count)
        self.services.queues.tasks(of: queue, range, in: states) { result in
            var list = (try? result.get()) ?? TaskList()
            list.tasks = found + list.tasks
            guard list.tasks.count < ListWindow.size, let next = list.next.flatMap({ try? Key($0) })
            else { return completion(list) }
            request.api.whenScheduled {
                self.findTasks(
                    of: queue, in: states, after: next, request, found: list.tasks, completion)
            }
        }
    }

    private func task(_ request: DashboardRequest) throws {
        guard request.redaction.seesSecrets else { throw request.denied("cannot show the task") }
        let queue = try request.key("key")
        let id = try request.key("id")
        guard let task = self.services.queues.cachedTask(id, in: queue) else {
            throw APIFailure(
                status: 404, summary: "cannot find task '\(id)'",
                why: "queue '\(queue)' has no task with this ID",
                next: "the task may have been deleted, or removed after its retention time",
                exit: .unknownKey)
        }
        guard let slot = task.slot.flatMap({ try? Key($0) }),
            let run = task.token ?? task.runs.last?.token
        else {
            let output = OutputExcerpt.unavailable("The task has not run yet.")
            return request.send { $0.task(task, in: queue.text, output: output) }
        }
        self.outputs.read(slot, run: run, .onPage, for: request) { output in
            request.send { $0.task(task, in: queue.text, output: OutputExcerpt(output)) }
        }
    }
}

extension OutputExcerpt {
    fileprivate init(_ result: Result<String, APIFailure>) {
        switch result {
        case .success(let text): self = .text(text)
        case .failure(let failure) where failure.status == 403: self = .unavailable(failure.next)
        case .failure(let failure):
            self = .unavailable("The output is unavailable: \(failure.why).")
        }
    }
}
