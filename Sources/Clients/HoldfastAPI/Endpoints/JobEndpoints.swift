package import HoldfastCore

/// The endpoints for jobs and their output.
extension AnyEndpoint {
    static let jobs: [AnyEndpoint] = [
        listKeys, getKey, deleteJob, listRuns, listRevisions, planJobs, applyJobs, undoJobs,
        restartJobs,
        getDeployment, listDeploymentJobs, deleteJobs, startJob,
        stopJob, restartJob, moveJob, reloadJob, signalJob, freezeJob, thawJob, runJob, logParts,
        logFrames, logText, attachToRun,
    ]

    /// The size limit of a body that contains a command.
    ///
    /// JSON can expand each byte of a string to six bytes, as in `\u0000`.
    static let commandBodyBytes = 6 * Limits.commandBytes + 64 * 1024
    /// The extra time for a bulk request, in which each change takes one or two Paxos rounds.
    private static let bulkTime = Duration.seconds(240)

    package static let listKeys = Endpoint(
        .get, "/v1/keys", permission: .read, summary: "List jobs and locks, sorted by key.",
        parameters: [
            .prefix, .after, .limit, .keyStates, .omitDefinitions, .onlyDependents, .stale,
        ],
        response: .pages(KeyList.self))

    package static let getKey = Endpoint(
        .get, "/v1/keys/{key}", permission: .read, grant: .lock,
        summary: "Get the state and location of a job or lock from a quorum.",
        parameters: [.key, .start, .stale, .wait, .seen], response: .json(KeyDocument.self))

    package static let deleteJob = Endpoint(
        .delete, "/v1/keys/{key}", permission: .write,
        summary: "Stop a job and delete its definition.", parameters: [.key],
        response: .json(KeyDocument.self))

    package static let listRuns = Endpoint(
        .get, "/v1/keys/{key}/runs", permission: .read,
        summary: "List the recent runs of a job, oldest first.", parameters: [.key, .stale],
        response: .json(RunList.self))

    package static let listRevisions = Endpoint(
        .get, "/v1/keys/{key}/revisions", permission: .readSecrets,
        summary: "List the revisions of a job, newest first.", parameters: [.key],
        response: .json(JobRevisionList.self))

    package static let applyJobs = Endpoint(
        .put, "/v1/jobs", permission: .write,
        summary: "Start a deployment of job definitions. Unchanged jobs are not restarted, and the "
            + "instances of a pool change one at a time.",
        body: .json(ApplyRequest.self, maxBytes: ApplyRequest.byteLimit),
        response: .json(ApplyResult.self), extraTime: bulkTime, clientTimeout: .seconds(300))

    package static let planJobs = Endpoint(
        .put, "/v1/jobs", selectedBy: .dryRun, permission: .read,
        summary:
            "Report what a deployment would change, or why it would be refused. Nothing is changed.",
        parameters: [.showsEnvironment],
        body: .json(ApplyRequest.self, maxBytes: ApplyRequest.byteLimit),
        response: .json(PlanDocument.self), extraTime: bulkTime, clientTimeout: .seconds(300))

    package static let undoJobs = Endpoint(
        .post, "/v1/undo", permission: .write,
        summary:
            "Start a deployment that returns jobs to their rollback point. If an open deployment of "
            + "them has `auto_revert` or prunes, this reverts and returns that one, without results. Repeat the "
            + "request when it has ended.",
        body: .json(UndoRequest.self, maxBytes: 4 * 1024 * 1024),
        response: .json(ApplyResult.self), extraTime: bulkTime, clientTimeout: .seconds(300))

    package static let restartJobs = Endpoint(
        .post, "/v1/restart", permission: .write,
        summary:
            "Start a deployment that restarts jobs, and the instances of a pool one at a time.",
        body: .json(RestartRequest.self, maxBytes: 4 * 1024 * 1024),
        response: .json(ApplyResult.self), extraTime: bulkTime, clientTimeout: .seconds(300))

    package static let getDeployment = Endpoint(
        .get, "/v1/deployments/{deployment}", permission: .read,
        summary: "Get the progress of a deployment. A wait ends when the deployment does.",
        parameters: [.deployment, .wait], response: .json(DeploymentDocument.self))

    package static let listDeploymentJobs = Endpoint(
        .get, "/v1/deployments/{deployment}/jobs", permission: .read,
        summary: "List the jobs that a deployment changes or watches, sorted by key.",
        parameters: [.deployment, .prefix, .after, .limit], response: .pages(DeploymentJobList.self)
    )

    package static let deleteJobs = Endpoint(
        .post, "/v1/delete", permission: .write, summary: "Delete several jobs.",
        body: .json(BulkJobDeletionRequest.self, maxBytes: 4 * 1024 * 1024),
        response: .json(BulkJobDeletionResult.self), extraTime: bulkTime,
        clientTimeout: .seconds(300))

    package static let startJob = Endpoint(
        .post, "/v1/keys/{key}/start", permission: .write, summary: "Start a job.",
        parameters: [.key, .wait, .inWindow], response: .json(KeyDocument.self))

    package static let stopJob = Endpoint(
        .post, "/v1/keys/{key}/stop", permission: .write,
        summary: "Stop a job and wait until it has stopped. Its definition is kept.",
        parameters: [.key, .stoppedRun, .wait, .inWindow], response: .json(KeyDocument.self))

    package static let restartJob = Endpoint(
        .post, "/v1/keys/{key}/restart", permission: .write, summary: "Restart a job.",
        parameters: [.key, .wait], response: .json(KeyDocument.self))

    package static let moveJob = Endpoint(
        .post, "/v1/keys/{key}/move", permission: .write,
        summary: "Move a service to another host. A wait ends when it is ready or has failed.",
        parameters: [.key, .destination, .wait], response: .json(KeyDocument.self))

    package static let reloadJob = Endpoint(
        .post, "/v1/keys/{key}/reload", permission: .write,
        summary: "Send a job its `reload` signal, or run its `reload` command and wait for it.",
        parameters: [.key, .runToken, .wait], response: .json(KeyDocument.self),
        checkWith: "holdfast events")

    package static let signalJob = Endpoint(
        .post, "/v1/keys/{key}/signal", permission: .write,
        summary: "Send a signal to the main process of a job.",
        parameters: [.key, .signalName, .runToken, .wait], response: .json(KeyDocument.self),
        checkWith: "holdfast events")

    package static let freezeJob = Endpoint(
        .post, "/v1/keys/{key}/freeze", permission: .write,
        summary: "Freeze a job's run as a loss of quorum would, for a limited time.",
        parameters: [.key, .freezeDuration, .runToken], response: .json(FreezeDocument.self),
        checkWith: "holdfast events")

    package static let thawJob = Endpoint(
        .post, "/v1/keys/{key}/thaw", permission: .write,
        summary: "End a requested freeze early. Fails if the freeze has not held.",
        parameters: [.key, .runToken], response: .json(FreezeDocument.self),
        checkWith: "holdfast events")

    package static let runJob = Endpoint(
        .post, "/v1/keys/{key}/run", permission: .write,
        summary:
            "Return the process of a key, and start it if there is none. `restart` defaults to `on-failure`.",
        parameters: [.key, .wait, .attach, .requireReady],
        body: .json(JobDocument.self, maxBytes: commandBodyBytes),
        response: .json(KeyDocument.self))

    package static let attachToRun = Endpoint(
        .post, "/v1/keys/{key}/attach", permission: .write,
        summary: "Connect to the standard streams of a run that was started with `attach`. After "
            + "the response head, the connection carries frames in both directions.",
        parameters: [.key, .runToken, .attachConnection], response: .byteStream)

    package static let logParts = Endpoint(
        .get, "/v1/keys/{key}/logs", selectedBy: .parts, permission: .read,
        summary: "Get the output of a job with its hosts and runs.", parameters: logParameters,
        response: .lines(LogDocument.self), quotas: [.logStreams])

    package static let logFrames = Endpoint(
        .get, "/v1/keys/{key}/logs", selectedBy: .frames, permission: .read,
        summary: "Get the output of a job with its hosts and runs, without an encoding.",
        parameters: logParameters, response: .byteStream, quotas: [.logStreams])

    package static let logText = Endpoint(
        .get, "/v1/keys/{key}/logs", permission: .read,
        summary: "Get the output of a job from all hosts that ran it.", parameters: logParameters,
        response: .textStream, quotas: [.logStreams])

    private static let logParameters: [AnyParameter] = [
        .key, .lines, .followLogs, .logHost, .run, .throughRun, .logsFrom, .wholeRun, .timestamps,
    ]
}

extension AnyParameter {
    /// The number of lines that a log request returns unless it selects a run or a time.
    package static let defaultLogLines = 100

    package static let keyStates: Parameter<Set<KeyDocument.State>> = states(
        "Only keys in one of these states.")
    package static let deployment: Parameter<UInt64> = path(
        "deployment", "The number of the deployment.", noun: "deployment",
        hint: "pass the number that the agent has returned"
    ) { text throws(InvalidName) in
        guard let number = UInt64(text) else {
            throw InvalidName(text: text, reason: "it is not a number")
        }
        return number
    }
    package static let onlyDependents = flag("dependents", "List only jobs that have `depends_on`.")
    package static let requireReady = flag(
        "require_ready",
        "Fail with status 424 unless the job is ready within `wait`."
    )
    package static let omitDefinitions = flag("brief", "Omit the job definitions.")
    package static let start = flag("start", "Start the job first if it is an on-demand job.")
    package static let seen = text(
        "seen",
        "The `phase`, `token`, `pid`, `last.token` and `move.state` of an earlier answer, separated by commas. "
            + "A wait then ends when one of them is different. It has no effect with `start` or `stale`."
    )
    package static let signalName = text("signal", "The signal, such as `HUP`, `SIGHUP` or `1`.")
        .required(hint: "pass a signal, such as signal=HUP")
    package static let freezeDuration = duration(
        "duration", upTo: Limits.trialFreeze, "The time after which the guard thaws the run."
    ).required(hint: "pass a number of seconds, such as duration=3")
    package static let runToken = unsigned(
        "token", "Fail unless the job's current run has this fencing token.")
    package static let attach = unsigned(
        "attach",
        "A secret random number. The command starts when a client attaches with this number in its "
            + "hello, and takes its input only from that client.")
    package static let attachConnection = unsigned(
        "connection",
        "The ID in the client's hello. If it is set, a disconnect ends the run sooner.")
    package static let lines = number(
        "lines", in: 0...APILimits().maxLogLines,
        "Number of lines from the end. Default: \(defaultLogLines), or all lines if a run or a "
            + "time is selected.")
    package static let destination: Parameter<HostName?> = identifier(
        "to", "The new host. Default: the best other host.", HostName.init)
    package static let followLogs = flag("follow", "Stream new output.")
    package static let logHost: Parameter<HostName?> = identifier(
        "host", "Only output from the named host.", HostName.init)
    package static let run = unsigned("run", "Only the run with this fencing token.")
    package static let stoppedRun = unsigned(
        "run", "Stop only the run with this fencing token, and keep the job's schedule.")
    package static let throughRun = unsigned(
        "through", "With `run`: include later runs up to this fencing token.")
    package static let logsFrom: Parameter<WallTime?> = time(
        "from", "Only from this time on (RFC 3339).")
    package static let wholeRun = flag("whole", "With `run`: stream until the run ends.")
    package static let timestamps = flag("times", "Prefix each line with a timestamp.")
    package static let parts = flag(
        "parts", "Return JSON documents that identify the host and run of the output.")
    package static let frames = flag(
        "frames",
        "Like `parts`, but each line has a `length` in place of `base64`, and that many bytes of output follow it."
    )
}

extension KeyList: Page {
    package static var empty: Self { Self(keys: []) }
    package var items: [KeyDocument] { self.keys }
}
