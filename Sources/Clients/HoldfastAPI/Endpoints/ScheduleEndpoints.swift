/// The endpoints for scheduled jobs.
extension AnyEndpoint {
    static let schedules: [AnyEndpoint] = [
        listTimers, auditSchedules, nextTicks, explainTick, tickHistory, runWithArguments, runNow,
        pauseSchedule,
        resumeSchedule, acknowledgeTick, openWindow, closeWindow,
    ]

    package static let listTimers = Endpoint(
        .get, "/v1/timers", permission: .read, summary: "List scheduled jobs.",
        parameters: [.stale], response: .json(ScheduledJobList.self))

    package static let auditSchedules = Endpoint(
        .get, "/v1/audit", permission: .read,
        summary: "Verify that every tick has exactly one outcome.", parameters: [.auditSince],
        response: .json(ScheduleAuditDocument.self), clientTimeout: .seconds(300),
        quotas: [.longRequests, .audits])

    package static let nextTicks = Endpoint(
        .get, "/v1/keys/{key}/next", permission: .read,
        summary: "List the next ticks of a scheduled job.", parameters: [.key, .tickCount],
        response: .json(UpcomingTickList.self))

    package static let explainTick = Endpoint(
        .get, "/v1/keys/{key}/why", permission: .read, summary: "Explain the outcome of a tick.",
        parameters: [.key, .tickTime], response: .json(ScheduleTickDocument.self))

    package static let tickHistory = Endpoint(
        .get, "/v1/keys/{key}/history", permission: .read,
        summary: "List the retained ticks and their outcomes.", parameters: [.key],
        response: .json(TickHistory.self))

    package static let runNow = Endpoint(
        .post, "/v1/keys/{key}/run-now", permission: .write,
        summary: "Run a scheduled job once, outside its schedule.", parameters: [.key, .pastTick],
        response: .json(ScheduledJobDocument.self))

    package static let runWithArguments = Endpoint(
        .post, "/v1/keys/{key}/run-now", selectedBy: .withArguments, permission: .write,
        summary: "Run a scheduled job once, with further arguments.",
        parameters: [.key, .pastTick],
        body: .json(RunArguments.self, maxBytes: 128 * 1024),
        response: .json(ScheduledJobDocument.self))

    package static let pauseSchedule = Endpoint(
        .post, "/v1/keys/{key}/pause", permission: .write, summary: "Pause the schedule of a job.",
        parameters: [.key, .pauseDuration, .note, .inWindow, .keepsLongerPause],
        response: .json(ScheduledJobDocument.self))

    package static let resumeSchedule = Endpoint(
        .post, "/v1/keys/{key}/resume", permission: .write, summary: "Resume a paused schedule.",
        parameters: [.key, .inWindow], response: .json(ScheduledJobDocument.self))

    package static let acknowledgeTick = Endpoint(
        .post, "/v1/keys/{key}/acknowledge", permission: .write,
        summary: "Acknowledge a tick that was lost with its host.", parameters: [.key, .again],
        response: .json(ScheduledJobDocument.self))

    package static let openWindow = Endpoint(
        .post, "/v1/window", permission: .write,
        summary: "Open the maintenance window for the jobs that are created from now on.",
        parameters: [.stopsJobs, .pauseDuration, .note],
        response: .json(OpenedWindowDocument.self), clientTimeout: .seconds(120))

    package static let closeWindow = Endpoint(
        .delete, "/v1/window", permission: .write,
        summary: "Close the maintenance window, and free all jobs that it holds.",
        response: .json(ClosedWindowDocument.self), clientTimeout: .seconds(300))
}

extension AnyParameter {
    package static let defaultTickCount = 10

    package static let auditSince = text("since", "A time, or a duration such as 24h.")
    package static let tickCount = number(
        "count", in: 1...1000, "Number of ticks. Default: \(defaultTickCount).")
    package static let tickTime = text("at", "Time of the tick, such as 2026-07-01T12:00:00Z.")
        .required(
            orThrow: .badRequest(
                "cannot look up the tick", why: "the parameter 'at' is missing",
                next: "pass the time of the tick, such as '2026-07-01T12:00:00Z'"))
    package static let pastTick = text(
        "at", "The past tick to run, such as 2026-07-01T12:00:00Z. Default: the present time.")
    package static let dryRun = flag("dry_run", "Only plan the deployment.")
    package static let showsEnvironment = flag("show_env", "Include the values of `env`.")
    package static let withArguments = flag("arguments", "The body has arguments for the job.")
    package static let pauseDuration = duration(
        "for", upTo: .seconds(366 * 86_400), "Duration of the pause. Default: until `resume`.")
    package static let note = text("note", "The reason, shown to other users.")
    package static let inWindow = flag(
        "window",
        "Change the job's part in the maintenance window, and leave its own pause and stop alone.")
    package static let stopsJobs = flag("stop", "Stop the jobs instead of pausing them.")
    package static let keepsLongerPause = flag("keep_longer", "Do not shorten an earlier pause.")
    package static let again = flag("again", "Run the tick again.")
}
