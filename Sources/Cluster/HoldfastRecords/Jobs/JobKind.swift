/// The kind of a job.
///
/// Each decision names every kind, so that the compiler lists those that a new kind needs.
package enum JobKind: Hashable, Sendable {
    /// A job with `type: service`, `restart: always`, a readiness check, a health check, a PID file, a port or a socket.
    case service
    /// A job with `type: once`, or with `restart: never` and nothing that makes it a service.
    case oneTime
    /// A job that restarts after a failure or a lost host, and has nothing else that settles its kind.
    ///
    /// It is supervised like a service. Only a stored definition can depend on it, and waits for its success.
    case untilSuccess
    case scheduled
    case queue
    /// The copy of a queue's definition that runs one attempt of a task.
    case task
    /// A stored template, from which callers start keys (C38).
    case template
    /// The copy of a stored template for one key.
    case templateKey
    /// A command whose standard streams belong to a client.
    case attached
    /// A command that Holdfast runs on behalf of another job.
    case hook(Hook)
    /// The section `cluster_alerts` of a jobs file.
    case clusterAlerts

    package enum Hook: Hashable, Sendable {
        /// `on_failure` or `on_recovery`.
        case alert
        /// `on_renumber`.
        case renumbering
    }

    /// Whether `command` runs under the job's own key.
    package var hasOwnProcess: Bool {
        switch self {
        case .service, .oneTime, .untilSuccess, .scheduled, .task, .templateKey, .attached, .hook:
            true
        case .queue, .template, .clusterAlerts: false
        }
    }

    /// Whether the definition must have a command, for the job itself or for its keys.
    package var needsCommand: Bool {
        switch self {
        case .service, .oneTime, .untilSuccess, .scheduled, .task, .template, .templateKey,
            .attached, .hook:
            true
        case .queue, .clusterAlerts: false
        }
    }

    /// Whether the job is in place without a run, because a tick, a task, a caller or a problem starts its work.
    package var waitsForWork: Bool {
        switch self {
        case .scheduled, .queue, .template, .clusterAlerts: true
        case .service, .oneTime, .untilSuccess, .task, .templateKey, .attached, .hook: false
        }
    }

    /// Whether a run is work that ends, and has the status of its command.
    package var runsToEnd: Bool {
        switch self {
        case .oneTime, .scheduled, .queue, .task, .attached, .hook: true
        case .service, .untilSuccess, .template, .templateKey, .clusterAlerts: false
        }
    }

    /// Whether dependents wait for the job to be ready, rather than for it to succeed.
    package var isAwaitedUntilReady: Bool {
        switch self {
        case .service, .queue, .template, .templateKey, .clusterAlerts: true
        case .oneTime, .untilSuccess, .scheduled, .task, .attached, .hook: false
        }
    }

    /// Whether one successful run completes the job.
    package var isDoneAfterSuccess: Bool {
        switch self {
        case .oneTime, .untilSuccess, .task, .attached, .hook: true
        case .service, .scheduled, .queue, .template, .templateKey, .clusterAlerts: false
        }
    }

    /// Whether a deployment must neither interrupt nor repeat the job (C35).
    package var isMigration: Bool {
        switch self {
        case .oneTime, .task, .attached: true
        case .service, .untilSuccess, .scheduled, .queue, .template, .templateKey, .hook,
            .clusterAlerts:
            false
        }
    }

    /// Whether each run is one of many ticks or tasks.
    package var runsInTurns: Bool {
        switch self {
        case .scheduled, .task: true
        case .service, .oneTime, .untilSuccess, .queue, .template, .templateKey, .attached, .hook,
            .clusterAlerts:
            false
        }
    }

    /// Whether the definition is a copy that a queue or a template has made, and looks after.
    package var isCopy: Bool {
        switch self {
        case .task, .templateKey: true
        case .service, .oneTime, .untilSuccess, .scheduled, .queue, .template, .attached, .hook,
            .clusterAlerts:
            false
        }
    }

    package var canBePaused: Bool {
        switch self {
        case .scheduled, .queue: true
        case .service, .oneTime, .untilSuccess, .task, .template, .templateKey, .attached, .hook,
            .clusterAlerts:
            false
        }
    }

    /// Whether a run counts toward its host's load, which the short ones do not.
    package var countsAsLoad: Bool {
        switch self {
        case .service, .oneTime, .untilSuccess, .hook: true
        case .scheduled, .queue, .task, .template, .templateKey, .attached, .clusterAlerts: false
        }
    }
}
