/// The response to `GET /v1/status`, which describes the cluster as seen from one host.
package struct StatusDocument: Codable, Hashable, Sendable {
    /// Whether the responding host can reach a majority of the voters.
    package struct Quorum: Codable, Hashable, Sendable {
        /// The number of reachable voters, including this host.
        package var have: Int
        /// The number of voters that form a quorum.
        package var need: Int
        /// The total number of voters.
        package var of: Int
        /// Whether the responding host has a quorum.
        package var ok: Bool
        /// The number of seconds since the host detected the loss of the quorum.
        ///
        /// It is absent while there is a quorum.
        package var lostSeconds: Double?

        package init(have: Int, need: Int, of: Int, ok: Bool, lostSeconds: Double? = nil) {
            self.have = have
            self.need = need
            self.of = of
            self.ok = ok
            self.lostSeconds = lostSeconds
        }

        enum CodingKeys: String, CodingKey {
            case have, need, of, ok
            case lostSeconds = "lost_seconds"
        }
    }

    /// A peer that sends no messages, does not respond to heartbeats, or whose session has ended.
    package struct MissingHost: Codable, Hashable, Sendable {
        /// The name of the peer.
        package var host: String
        /// The number of seconds since the last message from the peer.
        ///
        /// It is absent if none has arrived since this agent started.
        package var lastSeenSeconds: Double?
        /// The number of seconds since the peer last responded to a heartbeat from this host.
        package var lastResponseSeconds: Double?
        /// The number of seconds since the peer's session was found to have ended.
        ///
        /// It is absent until then.
        package var downSeconds: Double?
        /// The number of the peer's jobs that have failed over to other hosts.
        package var takenOver: Int
        /// A one-sentence, human-readable summary of the peer's state.
        package var text: String

        package init(
            host: String, lastSeenSeconds: Double? = nil, lastResponseSeconds: Double? = nil,
            downSeconds: Double? = nil, takenOver: Int = 0, text: String
        ) {
            self.host = host
            self.lastSeenSeconds = lastSeenSeconds
            self.lastResponseSeconds = lastResponseSeconds
            self.downSeconds = downSeconds
            self.takenOver = takenOver
            self.text = text
        }

        enum CodingKeys: String, CodingKey {
            case host
            case lastSeenSeconds = "last_seen_seconds"
            case lastResponseSeconds = "last_response_seconds"
            case downSeconds = "down_seconds"
            case takenOver = "taken_over"
            case text
        }
    }

    /// A port or socket of a job on which a host cannot listen.
    package struct PortError: Codable, Hashable, Sendable {
        /// The name of the host.
        package var host: String
        /// The key of the job.
        package var key: String
        /// A human-readable description of the error, which is also in `warnings`.
        package var text: String

        package init(host: String, key: String, text: String) {
            self.host = host
            self.key = key
            self.text = text
        }
    }

    /// The session under whose lease a host runs jobs and holds locks.
    package struct Session: Codable, Hashable, Sendable {
        /// The number of the session, or 0 if the host has no active session.
        package var epoch: UInt64
        /// The state: `open`, `opening`, `frozen`, `expired`, `ending`, `none` or `no guard`.
        package var state: String
        /// The number of seconds until the lease expires.
        package var leaseRemainingSeconds: Double?
        /// The lease term in seconds, or `nil` if the host has no active session.
        package var leaseTermSeconds: Double?

        package init(
            epoch: UInt64, state: String, leaseRemainingSeconds: Double? = nil,
            leaseTermSeconds: Double? = nil
        ) {
            self.epoch = epoch
            self.state = state
            self.leaseRemainingSeconds = leaseRemainingSeconds
            self.leaseTermSeconds = leaseTermSeconds
        }

        enum CodingKeys: String, CodingKey {
            case epoch
            case state
            case leaseRemainingSeconds = "lease_remaining_seconds"
            case leaseTermSeconds = "lease_term_seconds"
        }
    }

    /// A maintenance window, which `pause '*'` and `stop '*'` open.
    package struct Window: Codable, Hashable, Sendable {
        /// The number of schedules and queues that the window has paused.
        package var paused = 0
        /// The number of jobs that the window has stopped.
        package var stopped = 0
        /// The end of the pause, unless it lasts until `resume '*'`.
        package var until: String?
        /// The reason for the pause.
        package var note: String?
        /// Set if the window holds some jobs but would not hold a new one, as after an interrupted close.
        package var incomplete: Bool?

        package init() {}

        /// The window for display, with the commands that close it.
        package var text: String {
            let pause =
                "\(self.paused) paused until \(self.until ?? "\"holdfast resume '*'\"")"
                + (self.note.map { " (\($0))" } ?? "")
            let stop = "\(self.stopped) stopped until \"holdfast start '*'\""
            let parts = [
                self.paused > 0 || self.stopped == 0 ? pause : nil, self.stopped > 0 ? stop : nil,
                self.incomplete.map { _ in
                    "incomplete, so new jobs are refused until it is closed, or opened again with all hosts upgraded"
                },
            ]
            return parts.compactMap(\.self).joined(separator: "; ")
        }
    }

    /// The number of jobs in each state.
    package struct JobCounts: Codable, Hashable, Sendable {
        /// The number of running jobs.
        package var running: Int
        /// The number of jobs whose host has passed its lease deadline.
        package var frozen: Int
        /// The number of jobs that no host has claimed yet.
        package var pending: Int
        /// The number of jobs that are being launched or have not become ready yet.
        ///
        /// It is absent if there are none.
        package var starting: Int?
        /// The number of jobs that wait for their next scheduled time.
        package var scheduled = 0
        /// The number of jobs that wait for their restart delay to pass.
        package var backoff = 0
        /// The number of stopped jobs.
        package var stopped: Int
        /// The number of finished jobs.
        ///
        /// It is absent if there are none, or if the agent counts finished jobs as stopped.
        package var finished: Int?
        /// The number of failed jobs and queues, which no other count includes.
        package var failed: Int
        /// The number of locks that are currently held.
        package var locked: Int

        package init(
            running: Int = 0, frozen: Int = 0, pending: Int = 0, stopped: Int = 0,
            finished: Int? = nil, failed: Int = 0, locked: Int = 0
        ) {
            self.locked = locked
            self.running = running
            self.frozen = frozen
            self.pending = pending
            self.stopped = stopped
            self.finished = finished
            self.failed = failed
        }

        enum CodingKeys: String, CodingKey {
            case running
            case frozen = "frozen"
            case pending = "pending"
            case stopped, finished, failed, locked
            case scheduled, backoff, starting
        }
    }

    /// The latency of the event loop that renews the lease.
    ///
    /// Delays on this loop delay the renewal.
    package struct LeaseLoop: Codable, Hashable, Sendable {
        /// The longest time that an event has waited on the loop since the agent started, in
        /// seconds.
        package var longestWaitSeconds: Double

        package init(longestWaitSeconds: Double) { self.longestWaitSeconds = longestWaitSeconds }

        enum CodingKeys: String, CodingKey {
            case longestWaitSeconds = "longest_wait_seconds"
        }
    }

    /// The name of the cluster.
    ///
    /// It is empty if this host is not in a cluster.
    package var cluster: String
    /// The unique ID of the cluster.
    ///
    /// It is absent if this host is not in a cluster.
    package var clusterID: String?
    /// The name of the responding host.
    package var host: String
    /// The version of the agent on the responding host.
    package var version: String
    /// The number of reachable and required voters.
    package var quorum: Quorum
    /// The peers that are unreachable or down, sorted by name.
    package var missing: [MissingHost]
    /// This host's voter state: `voting`, `verifying`, `rolled-back`, or `none` for a non-voter.
    package var voterState: String
    /// The host that keeps an up-to-date replica of the data.
    ///
    /// It is present only while the cluster has a single voter.
    package var replica: String?
    /// `true` while this voter loads the cluster's state, as after a start or a partition.
    ///
    /// Until then, `jobs` counts only this host's jobs, and lists wait or fail.
    package var loading: Bool?
    /// The external store, the voter and the standbys.
    ///
    /// It is absent on the built-in engine.
    package var engine: EngineDocument?
    /// The session of the responding host.
    package var session: Session
    /// The mechanism with which the guard tracks the processes of jobs, such as `cgroup`.
    package var containment: String
    /// A description of the guard's user and privileges.
    ///
    /// It is absent if no guard is connected.
    package var guardPrivileges: String?
    /// The address that this host advertises to other hosts.
    ///
    /// It is absent if the host does not listen for peers.
    package var address: String?
    /// The absolute path of the host configuration on the responding host.
    package var configurationFile: String?
    /// A description of the users that jobs may run as on this host.
    package var users: String
    /// The problems, most urgent first, and then the warnings, each with its code.
    ///
    /// It is absent if there are none.
    package var findings: [FindingDocument]?
    /// The findings that need an operator.
    package var problems: [FindingDocument] = []
    /// The texts of the other findings.
    package var warnings: [String] = []
    /// The open deployments, oldest first.
    ///
    /// It is absent if the responding host has not loaded all jobs.
    package var deployments: [DeploymentDocument]?
    /// The templates whose instances a deployment has left on different releases.
    ///
    /// Each has a warning.
    ///
    /// It is absent if the responding host has not loaded all jobs.
    package var mixedPools: [String]?
    /// The ports of jobs on which hosts cannot listen, at most 10 for each host.
    ///
    /// It is absent if there are none. A non-voter knows only its own.
    package var portErrors: [PortError]?
    /// The prerequisites of jobs that are missing on their eligible hosts.
    ///
    /// It is present only if the request has `check_jobs` and there is a quorum.
    package var prerequisites: PrerequisiteReport?
    /// The number of jobs in each state.
    package var jobs: JobCounts
    /// The maintenance window, while one is open.
    package var window: Window?
    /// The latency of the event loop that renews the lease.
    package var loop: LeaseLoop
    /// A one-sentence, human-readable summary of the cluster status.
    package var summary: String

    package init(
        cluster: String, clusterID: String?, host: String, version: String, quorum: Quorum,
        missing: [MissingHost] = [], voterState: String, session: Session, containment: String,
        users: String,
        jobs: JobCounts,
        loop: LeaseLoop = LeaseLoop(longestWaitSeconds: 0), summary: String
    ) {
        self.cluster = cluster
        self.clusterID = clusterID
        self.host = host
        self.version = version
        self.quorum = quorum
        self.missing = missing
        self.voterState = voterState
        self.session = session
        self.containment = containment
        self.users = users
        self.jobs = jobs
        self.loop = loop
        self.summary = summary
    }

    enum CodingKeys: String, CodingKey {
        case cluster
        case clusterID = "cluster_id"
        case host, version, quorum, missing
        case voterState = "voter_state"
        case session
        case containment, users, warnings, jobs, loop, summary, problems, address, replica
        case findings, prerequisites, engine, loading, deployments, window
        case mixedPools = "mixed_pools"
        case portErrors = "port_errors"
        case configurationFile = "configuration_file"
        case guardPrivileges = "guard"
    }
}

extension StatusDocument {
    /// Appends findings, and lists each as a problem or as a warning.
    package mutating func add(_ findings: [FindingDocument]) {
        guard !findings.isEmpty else { return }
        self.findings = (self.findings ?? []) + findings
        self.problems += findings.filter { $0.state == .failure }
        self.warnings += findings.filter { $0.state != .failure }.map(\.text)
    }
}
