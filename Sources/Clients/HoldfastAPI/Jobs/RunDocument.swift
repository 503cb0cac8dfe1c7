/// The outcome of one run of a job: how it ended, or why it never started.
public struct RunDocument: Codable, Hashable, Sendable {
    /// The way in which a run ended.
    public enum Reason: String, Codable, Hashable, Sendable, CaseIterable {
        /// The main process exited, and `code` is its exit status.
        case exited
        /// The main process was killed by a signal, and `signal` is its number.
        case signaled
        /// The main process was killed by a signal and dumped core.
        case coreDumped = "core-dumped"
        /// The run exited after it was asked to stop.
        case stopped
        /// A step of the launch failed, and `message` names the step.
        case failedToStart = "failed-to-start"
        /// The host's lease ended during the run, so the result is unknown.
        case lost
        /// The host released the key before it launched the job.
        case neverStarted = "never-started"
        /// The agent reported a reason that this version of the client does not know.
        case unknown
    }

    /// The event that ended a run, if its main process did not end by itself.
    public enum Cause: String, Codable, Hashable, Sendable, CaseIterable {
        /// A user stopped, restarted, changed or deleted the job.
        case stopped
        /// The job was handed over to another host.
        case moved
        /// The job had no connection for its `idle_timeout`.
        case idle
        /// The run was stopped or moved, and was killed because it outlived `stop.grace`.
        case killedAfterGrace = "killed-after-grace"
        /// The run exceeded the `timeout` of its schedule or queue.
        case timedOut = "timed-out"
        /// The kernel killed a process of the run for lack of memory.
        case outOfMemory = "out-of-memory"
        /// The run did not become ready within its timeout.
        case notReady = "not-ready"
        /// The run failed its health check.
        case unhealthy
        /// A `pre_start` command failed, so the job's command was not executed.
        case preStartFailed = "pre-start-failed"
        /// The job's command left a daemon behind, which has died or could not be supervised.
        case daemonDied = "daemon-died"
        /// The client of an attached run disconnected and did not come back.
        case clientLost = "client-lost"
        /// The run's host was refused a floating address of the job, for example by another machine.
        case addressLost = "address-lost"
        /// The run's host lost the quorum.
        case quorumLost = "quorum-lost"
        /// The run's host lost the link of a floating address for a whole lease term.
        case linkLost = "link-lost"
        /// The run's host was shutting down.
        case hostShutdown = "host-shutdown"
        /// The run's host or guard failed.
        case hostLost = "host-lost"
        /// The agent reported a cause that this version of the client does not know.
        case unknown
    }

    /// The part of a job's definition that kept one of its commands from being executed.
    public enum LaunchFailure: String, Codable, Hashable, Sendable, CaseIterable {
        /// The user or the group does not exist on the host.
        case unknownAccount = "unknown-account"
        /// The host's user database did not answer.
        case accountLookup = "account-lookup"
        /// The host configuration forbids the user or the group.
        case accountNotAllowed = "account-not-allowed"
        /// The job needs more rights than the operator who declared it has.
        case operatorNotAllowed = "operator-not-allowed"
        /// The host configuration forbids a variable.
        case environmentNotAllowed = "environment-not-allowed"
        /// An `env_file` cannot be used.
        case environmentFile = "environment-file"
        /// The working directory is missing, inaccessible or forbidden.
        case directory
        /// The job's program is missing, or cannot be executed.
        case program
        /// The agent reported a failure that this version of the client does not know.
        case unknown
    }

    /// The fencing token of the run.
    public var token: UInt64
    /// The host that ran the job.
    public var host: String
    /// The way in which the run ended.
    public var exitReason: Reason
    /// The event that ended the run.
    ///
    /// It is absent if the main process ended by itself or failed to start.
    public var cause: Cause?
    /// What kept the job's command, or one of its hooks or probes, from being executed.
    ///
    /// It is absent if the cause is not in the job's definition.
    public var launchFailure: LaunchFailure?
    /// The exit status of the main process.
    public var code: Int32?
    /// The number of the signal that killed the main process.
    public var signal: Int32?
    /// A human-readable explanation, such as the step of the launch that failed.
    public var message: String?
    /// Whether the run failed.
    ///
    /// A run that ended because it was asked to stop does not count as failed.
    public var failed = false
    /// Set if the run was interrupted because its host was lost, had no quorum or was shutting
    /// down.
    ///
    /// The progress of such a run is unknown.
    public var interrupted: Bool?
    /// Set if the run ended soon after a signal from `holdfast signal`, `reload` or `drill`.
    public var afterSignal: Bool?
    /// The time at which the run ended, in RFC 3339 format with milliseconds.
    public var at: String
    /// The duration of the run in seconds.
    public var durationSeconds: Double?
    /// The number of orphaned processes that were stopped after the main process exited.
    public var leftovers: UInt32?
    /// Set if processes of the run were killed because they outlived `stop.grace`.
    public var killedAfterGrace: Bool?
    /// The last line of output of the probe or hook that failed.
    ///
    /// It is present only if the client may read the job's logs.
    public var lastLine: String?
    /// The user and system CPU time of all processes of the run in seconds, if known.
    public var cpuSeconds: Double?
    /// The peak memory use of the run in bytes, if known.
    public var peakMemoryBytes: UInt64?

    package init(
        token: UInt64, host: String, exitReason: Reason, code: Int32? = nil, signal: Int32? = nil,
        message: String? = nil, at: String, durationSeconds: Double? = nil, leftovers: UInt32? = nil
    ) {
        self.leftovers = leftovers
        self.token = token
        self.host = host
        self.exitReason = exitReason
        self.code = code
        self.signal = signal
        self.message = message
        self.at = at
        self.durationSeconds = durationSeconds
    }

    enum CodingKeys: String, CodingKey {
        case token, host
        case exitReason = "reason"
        case cause, code, signal
        case launchFailure = "launch_failure"
        case message = "message"
        case failed, interrupted, at
        case afterSignal = "after_signal"
        case durationSeconds = "duration_seconds"
        case leftovers
        case killedAfterGrace = "killed_after_grace"
        case lastLine = "last_line"
        case cpuSeconds = "cpu_seconds"
        case peakMemoryBytes = "peak_memory_bytes"
    }
}

extension RunDocument.Reason {
    /// Decodes a reason, and maps one that a later version added to ``unknown``.
    ///
    /// - Throws: `DecodingError` if the value is not a string.
    public init(from decoder: any Decoder) throws { self = try decoder.decodeCase(or: .unknown) }
}

extension RunDocument.Cause {
    /// Decodes a cause, and maps one that a later version added to ``unknown``.
    ///
    /// - Throws: `DecodingError` if the value is not a string.
    public init(from decoder: any Decoder) throws { self = try decoder.decodeCase(or: .unknown) }
}

extension RunDocument.LaunchFailure {
    /// Decodes a failure, and maps one that a later version added to ``unknown``.
    ///
    /// - Throws: `DecodingError` if the value is not a string.
    public init(from decoder: any Decoder) throws { self = try decoder.decodeCase(or: .unknown) }
}
