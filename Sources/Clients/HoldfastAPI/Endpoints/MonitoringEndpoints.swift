package import HoldfastCore

/// The endpoints for health checks, status and events.
extension AnyEndpoint {
    static let monitoring: [AnyEndpoint] = [
        health, readiness, openAPI, status, checkEngine, checkPrerequisites, followEvents,
        recentEvents,
        listEvents,
    ]

    package static let health = Endpoint(
        .get, "/healthz", permission: .read, summary: "Check that the agent responds.",
        response: .text, isHealthCheck: true)

    package static let readiness = Endpoint(
        .get, "/readyz", permission: .read,
        summary: "Check that this host can start jobs. Returns 200, or 503 with the reason.",
        response: .text)

    package static let openAPI = Endpoint(
        .get, "/v1/openapi.json", permission: .read, summary: "Get this OpenAPI document.",
        response: .text)

    package static let status = Endpoint(
        .get, "/v1/status", permission: .read,
        summary: "Get the cluster status as seen from this host.",
        parameters: [.checkJobs, .hostOnly],
        response: .json(StatusDocument.self))

    // The checks load the store, so they are not for every user.
    package static let checkEngine = Endpoint(
        .get, "/v1/engine/check", permission: .administer,
        summary: "Check the external store of the host configuration. Nothing is changed.",
        response: .json(EngineCheckDocument.self), extraTime: .seconds(60),
        clientTimeout: .seconds(90))

    // The client chooses the paths, so it needs the same rights as for running the jobs.
    package static let checkPrerequisites = Endpoint(
        .post, "/v1/prerequisites", permission: .write,
        summary: "Have the eligible hosts rehearse the launches of these jobs. Nothing is changed.",
        parameters: [.wait, .onlyThisHost],
        body: .json(ApplyRequest.self, maxBytes: ApplyRequest.byteLimit),
        response: .json(PrerequisiteReport.self), extraTime: .seconds(60),
        clientTimeout: .seconds(90))

    package static let followEvents = Endpoint(
        .get, "/v1/events", selectedBy: .followEvents, permission: .read,
        summary: "Stream events.", parameters: [.sinceIndex],
        response: .events(EventDocument.self))

    package static let recentEvents = Endpoint(
        .get, "/v1/events", selectedBy: .sinceIndex, permission: .read,
        summary: "List the recent events after an index.", response: .json(EventList.self))

    package static let listEvents = Endpoint(
        .get, "/v1/events", permission: .read,
        summary: "List the job, lock and host events that this host has recorded.",
        parameters: [.eventKey, .eventsFrom, .eventCount, .beforeIndex, .auditOnly],
        response: .json(EventList.self), quotas: [.logStreams])
}

extension AnyParameter {
    package static let checkJobs = flag(
        "check_jobs",
        "Count the jobs of all hosts on a non-voter too, and ask the hosts for missing programs, users and directories of jobs."
    )
    package static let hostOnly = flag(
        "host_only",
        "Leave out the jobs, their problems and the deployments, which take long in a large cluster."
    )
    package static let onlyThisHost = flag(
        "local", "Ask only this host, even if it is not eligible.")
    package static let followEvents = flag("follow", "Stream new events.")
    package static let sinceIndex = unsigned("since", "Only recent events after this index.")
    package static let eventKey: Parameter<Key?> = identifier(
        "key", "Only events for this key. Not with `since` or `follow`.", Key.init)
    package static let eventsFrom: Parameter<WallTime?> = time(
        "from", "Only events from this time on (RFC 3339). Not with `since` or `follow`.")
    package static let eventCount = number(
        "count", in: 0...APILimits().maxEventsPerResponse,
        "Number of newest events to return. Not with `since` or `follow`.")
    package static let beforeIndex = unsigned(
        "before", "Only events with a lower index. Not with `since` or `follow`.")
    package static let auditOnly = flag(
        "audit", "Only the audit trail. Not with `since` or `follow`.")
}

extension EventDocument: ResumableEvent {}
