/// The JSON representation of the status of a job, lock or queue.
///
/// Durations are in seconds, and times are in RFC 3339 format with milliseconds. Fields that do not
/// apply to the current state are absent. For example, a job that is not running has no `pid`.
public struct KeyDocument: Codable, Sendable {
    /// The lifecycle state of a job, lock or queue.
    public enum State: String, Codable, Hashable, Sendable, CaseIterable {
        /// The host cannot determine the state, because no quorum responded and the key is not
        /// cached, or because a newer version has written its record.
        case unknown
        /// The job is defined but is not meant to run.
        case stopped
        /// The job is waiting for its next scheduled time, or the key is a queue that accepts
        /// tasks or a stored template that starts keys.
        case scheduled
        /// The job should run, but no host has claimed it yet or no host matches its constraints.
        case pending
        /// The job waits for its restart delay to pass.
        case backoff
        /// The job is being launched, or its run has not become ready yet.
        case starting
        /// The job is running and ready.
        case running
        /// The key is a held lock, and `lock` lists the holders.
        case locked
        /// The host has passed its lease deadline, so the run is frozen or about to be killed.
        case frozen
        /// The job was asked to stop and has not exited yet.
        case stopping
        /// The job has exited and will not be restarted.
        case finished
        /// The job has a `failure`. As a `phase`, it stays down until the next `start`.
        case failed

        /// Whether the job is enabled but has no run at the moment.
        public var isWaiting: Bool { self == .scheduled || self == .pending || self == .backoff }

        /// Creates the state of a job in `phase`.
        package init(phase: State, hasFailure: Bool) { self = hasFailure ? .failed : phase }
    }

    /// The condition that makes a job or queue count as failed, and that `on_failure` reports.
    public struct Failure: Codable, Hashable, Sendable {
        /// The kind of failure.
        public enum Kind: String, Codable, Hashable, Sendable, CaseIterable {
            /// The job reached its restart limit.
            case restartLimit = "restart-limit"
            /// The last run failed and is not retried, a running service was refused a program, or a queue has a failed task.
            case runFailed = "run-failed"
            /// A service has failed and has not recovered yet.
            case restarting
            /// The last run was lost with its host, or was interrupted by it.
            case lost
            /// The job, a tick or a task is held until an operator releases it.
            case held
            /// The job has had no successful run for longer than expected.
            case overdue
            /// The job should run, but cannot start or has not started for a minute.
            case notStarted = "not-started"
            /// A kind that a later version added.
            case unknown
        }

        /// The kind of failure.
        public var kind: Kind
        /// A human-readable description of the failure.
        public var message: String

        package init(kind: Kind, message: String) {
            self.kind = kind
            self.message = message
        }
    }

    /// The state that the user has requested for a job, as opposed to its actual state.
    public enum DesiredState: String, Codable, Hashable, Sendable, CaseIterable {
        /// The job should run.
        case running
        /// The job should not run.
        case stopped
        /// No job is defined under the key.
        case absent
        /// A state that a later version added.
        case unknown
    }

    /// The source from which the status was read.
    public enum Basis: String, Codable, Hashable, Sendable, CaseIterable {
        /// The status was read from a quorum.
        case consistent
        /// The status was read from the responding host's cache and may be stale.
        case cached
    }

    /// The condition that a job without a process waits for.
    public enum WaitCause: String, Codable, Hashable, Sendable, CaseIterable {
        /// The next tick of its schedule.
        case nextTick = "next-tick"
        /// The end of a pause of the schedule or queue.
        case paused
        /// An operator, who must release the held job or tick.
        case held
        /// An operator, because the job has reached its restart limit.
        case restartLimit = "restart-limit"
        /// The end of its restart delay.
        case backoff
        /// A job in `depends_on`.
        case dependency
        /// A host that matches its `hosts`, of which none is available.
        case noMatchingHost = "no-matching-host"
        /// A host to claim it, which is about to happen.
        case placement
        /// A cause that a later version added.
        case unknown
    }

    /// What keeps a job paused or stopped.
    public enum Suspension: String, Codable, Hashable, Sendable, CaseIterable {
        /// A command that has named the job.
        case user
        /// A maintenance window, which `pause '*'` or `stop '*'` has opened.
        case window
        /// A value that a later version added.
        case unknown

        /// Decodes a value, and maps one that a later version added to ``unknown``.
        ///
        /// - Throws: `DecodingError` if the value is not a string.
        public init(from decoder: any Decoder) throws {
            self = try decoder.decodeCase(or: .unknown)
        }
    }

    /// A tick, task or one-time job that cannot move, and that a shutdown of its host would cut off.
    public struct Work: Codable, Hashable, Sendable {
        /// The host that runs the work, or to which a due tick must follow its dependency.
        public var host: String
        /// A value that differs for each tick, task or run of the key.
        public var id: String
        /// The scheduled jobs whose host the tick follows, nearest first.
        public var follows: [String]

        package init(host: String, id: String, follows: [String]) {
            self.host = host
            self.id = id
            self.follows = follows
        }
    }

    /// A move of a service to another host that has not succeeded yet.
    public struct Move: Codable, Hashable, Sendable {
        /// The progress of a move.
        public enum State: String, Codable, Hashable, Sendable, CaseIterable {
            /// The run continues until other services or instances have moved.
            case waiting
            /// The run was stopped, and the next one does not work yet.
            case moving
            /// The run stays on its drained host until another host can start it.
            case blocked
            /// The move has failed or was refused, and is not repeated without a new request.
            case failed
            /// A state that a later version added.
            case unknown

            /// Decodes a state, and maps one that a later version added to ``unknown``.
            ///
            /// - Throws: `DecodingError` if the value is not a string.
            public init(from decoder: any Decoder) throws {
                self = try decoder.decodeCase(or: .unknown)
            }
        }

        /// The progress of the move.
        public var state: State
        /// The host that the service should leave.
        public var from: String
        /// Why the move is blocked or has failed.
        public var reason: String?

        package init(state: State, from: String, reason: String? = nil) {
            self.state = state
            self.from = from
            self.reason = reason
        }

        package var isInProgress: Bool { self.state == .waiting || self.state == .moving }
    }

    /// The part that a deployment has in the state of a job.
    public struct Deployment: Codable, Hashable, Sendable {
        /// The number of the deployment.
        public var number: UInt64
        /// A human-readable description of what it means for the job.
        public var text: String
        /// Set while the deployment has yet to change, restart or delete the job.
        public var pending: Bool?
        /// The fields that the job will get, as YAML and without the values of `env`.
        ///
        /// It is present only if the client may read secrets.
        public var definition: String?

        package init(number: UInt64, text: String) {
            self.number = number
            self.text = text
        }
    }

    /// The numbers of a stored template's keys, by state.
    public struct Instances: Codable, Hashable, Sendable {
        /// The keys whose process is ready.
        public var running = 0
        /// The keys whose process is not ready yet.
        public var starting = 0
        /// The keys whose last run has failed.
        public var failed = 0
        /// The keys that a user has stopped.
        public var stopped = 0
        /// The keys whose process has an earlier revision of the template.
        public var outdated = 0

        package init() {}

        /// The counts for display, such as "1204 running, 2 failed".
        package var text: String {
            let others = [
                (self.starting, "starting"), (self.failed, "failed"), (self.stopped, "stopped"),
                (self.outdated, "on an earlier revision"),
            ]
            return "\(self.running) running" + others.map { $0 > 0 ? ", \($0) \($1)" : "" }.joined()
        }
    }

    /// The name of the job, lock or queue.
    public var key: String
    /// The state to show and to filter by: `failed` if there is a `failure`, and otherwise `phase`.
    public private(set) var state: State
    /// The current step of the lifecycle, regardless of earlier failures.
    ///
    /// Use it to decide whether a job has a process, or whether it will run again.
    public var phase: State {
        didSet { self.state = State(phase: self.phase, hasFailure: self.failure != nil) }
    }
    /// The reason why the job or queue counts as failed.
    public var failure: Failure? {
        didSet { self.state = State(phase: self.phase, hasFailure: self.failure != nil) }
    }
    /// A human-readable explanation of the state.
    public var reason: String?
    /// The condition that the job waits for, if it is enabled and has no run.
    public var waitCause: WaitCause?
    /// The host that runs the job or holds the lock.
    public var host: String?
    /// The ID of the main process on `host`.
    public var pid: Int32?
    /// The fencing token of the run.
    public var token: UInt64?
    /// The session that holds the key, as `HOST/EPOCH`.
    public var session: String?
    /// The time at which the key entered its state, in RFC 3339 format.
    public var since: String?
    /// The number of seconds until the lease of `host` expires, if known.
    public var leaseRemainingSeconds: Double?
    /// Whether the status was read from a quorum or from a cache.
    public var basis: Basis
    /// The definition of the job.
    public var job: JobDocument?
    /// The number of the job's revision.
    ///
    /// It is absent if `holdfast run` or `holdfast queue add` created the job.
    public var revision: UInt64?
    /// The file or the named set that declared the job.
    public var set: String?
    /// The value `operator` if the job has only the rights of an operator.
    public var role: String?
    /// The state that the user has requested.
    public var desiredState: DesiredState
    /// The source of the job's stop, unless it is started or waits for a client to start it.
    public var stoppedBy: Suspension?
    /// The source of the pause of the schedule or the queue, which is `user` if there are two.
    public var pausedBy: Suspension?
    /// The number of times the job has been restarted.
    public var restarts: UInt64
    /// The outcome of the last run that has ended.
    public var last: RunDocument?
    /// The number of seconds until the job is restarted.
    public var nextAttemptSeconds: Double?
    /// The number of seconds until the next scheduled run.
    ///
    /// It is present only for a scheduled job that has no tick in progress.
    public var nextTickSeconds: Double?
    /// The time zone of the job's schedule.
    public var timeZone: String?
    /// The TCP port or socket name that every host proxies to the job, or `by key`.
    public var port: String?
    /// The other TCP ports that every host proxies to the job, by name.
    public var extraPorts: [String: Int]?
    /// The counts of the keys, if this is a stored template.
    public var instances: Instances?
    /// The stored template from which the key was started.
    public var template: String?
    /// The floating IP addresses in the job's definition, each with its prefix length.
    public var address: [String]?
    /// Whether the run has become ready.
    ///
    /// It is present if `pid` is the process of a job.
    public var ready: Bool?
    /// The deployment that is changing or watching the job, or has left its pool mixed.
    public var deployment: Deployment?
    /// Set if the responding host has seen the service's present run ready for five seconds.
    public var works: Bool?
    /// The number of seconds that a run has to become ready.
    ///
    /// It is absent if a run is ready as soon as its command is executed.
    public var readyTimeoutSeconds: Double?
    /// The job's `description`.
    public var description: String?
    /// The latest `STATUS=` text that the run sent with sd_notify.
    ///
    /// It is present only if the client may read the job's logs.
    public var statusText: String?
    /// The jobs in `depends_on` that keep this job from starting.
    public var waitingFor: [String]?
    /// The jobs in `depends_on` that would keep this running job from starting again.
    public var blockedBy: [String]?
    /// Set while the job stops or starts, or waits for a dependency that does so without failures.
    ///
    /// A client that waits for the job can extend its timeout meanwhile.
    public var inProgress: Bool?
    /// The eligible hosts to which a failing job can still move, because it has not failed there.
    public var untriedHosts: [String]?
    /// The service's latest move, unless it has succeeded.
    public var move: Move?
    /// The unfinished work for which a drain of its host waits.
    public var work: Work?
    /// The task counts, if the key is a queue.
    public var tasks: QueueDocument?
    /// A condition that deserves attention but is not a failure.
    ///
    /// It is present if the job could not start again, or if the last run was killed after its
    /// grace period.
    public var warning: String?
    /// The holders and waiters, if the key is a lock.
    public var lock: LockStateDocument?
    /// The names of the fields that were redacted because the client may not see them, such as
    /// `job.env`.
    public var withheld: [String]?

    package init(
        key: String, state: State, reason: String? = nil, host: String? = nil, pid: Int32? = nil,
        token: UInt64? = nil, session: String? = nil, since: String? = nil,
        leaseRemainingSeconds: Double? = nil, basis: Basis, job: JobDocument? = nil,
        desiredState: DesiredState,
        restarts: UInt64 = 0, last: RunDocument? = nil, nextAttemptSeconds: Double? = nil,
        lock: LockStateDocument? = nil
    ) {
        self.key = key
        self.state = state
        self.phase = state
        self.reason = reason
        self.host = host
        self.pid = pid
        self.token = token
        self.session = session
        self.since = since
        self.leaseRemainingSeconds = leaseRemainingSeconds
        self.basis = basis
        self.job = job
        self.desiredState = desiredState
        self.restarts = restarts
        self.last = last
        self.nextAttemptSeconds = nextAttemptSeconds
        self.lock = lock
    }

    /// Whether the job or queue counts as failed.
    public var hasFailed: Bool { self.state == .failed }

    /// Whether the key is a stored template, which has no process of its own.
    package var isTemplate: Bool { self.instances != nil }

    /// The value of the parameter `seen` that waits for the next state.
    package var progressMark: String {
        let fields: [(any CustomStringConvertible)?] = [
            self.phase.rawValue, self.token, self.pid, self.last?.token, self.move?.state.rawValue,
        ]
        return fields.map { $0?.description ?? "" }.joined(separator: ",")
    }

    /// The state for messages, followed by the phase if that differs, as in "failed (backoff)".
    ///
    /// A job that has a run is described by that run, as in "running (overdue)".
    package var stateText: String {
        if self.hasFailed, [.starting, .running].contains(self.phase) {
            let problem = self.failure?.kind == .overdue ? "overdue" : "after a failure"
            return "\(self.phase.rawValue) (\(problem))"
        }
        // A queue that accepts tasks has no step of a lifecycle to report.
        let isPlain =
            self.state == self.phase
            || ((self.tasks != nil || self.isTemplate) && self.phase == .scheduled)
        return self.state.rawValue + (isPlain ? "" : " (\(self.phase.rawValue))")
    }

    /// Returns whether a move has a result: the job is ready, has failed or no longer runs.
    ///
    /// `token` is the key's fencing token before the move, and `host` is the destination if known.
    package func hasSettled(afterMoveOf token: UInt64, to host: String?) -> Bool {
        if let last = self.last, last.token > token, last.failed { return true }
        if self.phase == .running {
            return self.token ?? 0 > token || self.host == host || self.move?.isInProgress != true
        }
        return self.desiredState != .running || self.phase == .finished || self.phase == .failed
    }

    enum CodingKeys: String, CodingKey {
        case key, state, phase, failure, reason, host, pid, token
        case waitCause = "wait_cause"
        case session
        case since
        case leaseRemainingSeconds = "lease_remaining_seconds"
        case basis, job, revision, set, role
        case desiredState = "desired_state"
        case stoppedBy = "stopped_by"
        case pausedBy = "paused_by"
        case restarts, last
        case nextAttemptSeconds = "next_attempt_seconds"
        case nextTickSeconds = "next_tick_seconds"
        case timeZone = "timezone"
        case port, instances, template, address, ready, works, tasks, description
        case extraPorts = "extra_ports"
        case readyTimeoutSeconds = "ready_timeout_seconds"
        case statusText = "status_text"
        case waitingFor = "waiting_for"
        case blockedBy = "blocked_by"
        case inProgress = "in_progress"
        case untriedHosts = "untried_hosts"
        case warning, move, work, deployment
        case lock, withheld
    }
}

extension KeyDocument {
    /// Creates the item of a list for a key whose record a later release has written.
    package init(unreadable key: String) {
        self.init(
            key: key, state: .unknown, reason: "written by a newer version of Holdfast",
            basis: .cached, desiredState: .unknown)
    }

    /// Throws if the agent cannot read the key's record.
    package func requireReadable(_ summary: @autoclosure () -> String) throws(APIFailure) {
        // A later agent may use new states for a record that it can read, but then knows its revision.
        guard self.phase == .unknown, self.desiredState == .unknown, self.revision == nil else {
            return
        }
        throw .unreadable(summary(), record: "the record of '\(self.key)'")
    }

    /// The job's ports for display, such as "8080, metrics 9090", or `nil` if it has none.
    package var portsText: String? {
        let others = (self.extraPorts ?? [:]).sorted { $0.key < $1.key }
        return self.port.map { $0 + others.map { ", \($0.key) \($0.value)" }.joined() }
    }
}

/// The response to `GET /v1/keys`, sorted by key.
package struct KeyList: Codable, Sendable {
    /// The jobs, locks and queues on this page.
    package var keys: [KeyDocument]
    /// The value to pass as `after` to get the next page.
    ///
    /// It is absent on the last page.
    package var next: String?
    /// The value `operator` if the jobs that this client applies get only the rights of an operator.
    package var role: String?

    package init(keys: [KeyDocument], next: String? = nil, role: String? = nil) {
        self.role = role
        self.keys = keys
        self.next = next
    }
}

extension KeyDocument.State {
    /// Decodes a state, and maps a state that a later version added to ``unknown``.
    ///
    /// - Throws: `DecodingError` if the value is not a string.
    public init(from decoder: any Decoder) throws { self = try decoder.decodeCase(or: .unknown) }
}

extension KeyDocument.Failure.Kind {
    /// Decodes a kind, and maps a kind that a later version added to ``unknown``.
    ///
    /// - Throws: `DecodingError` if the value is not a string.
    public init(from decoder: any Decoder) throws { self = try decoder.decodeCase(or: .unknown) }
}

extension KeyDocument.DesiredState {
    /// Decodes a state, and maps one that a later version added to ``unknown``.
    ///
    /// - Throws: `DecodingError` if the value is not a string.
    public init(from decoder: any Decoder) throws { self = try decoder.decodeCase(or: .unknown) }
}

extension KeyDocument.Basis {
    /// Decodes a basis, and maps one that a later version added to ``cached``.
    ///
    /// - Throws: `DecodingError` if the value is not a string.
    public init(from decoder: any Decoder) throws { self = try decoder.decodeCase(or: .cached) }
}

extension KeyDocument.WaitCause {
    /// Decodes a cause, and maps one that a later version added to ``unknown``.
    ///
    /// - Throws: `DecodingError` if the value is not a string.
    public init(from decoder: any Decoder) throws { self = try decoder.decodeCase(or: .unknown) }
}
