/// The status of one scheduled job in the response to `GET /v1/timers`.
///
/// Times are in RFC 3339 format with milliseconds in UTC, and durations are in seconds.
public struct ScheduledJobDocument: Codable, Hashable, Sendable {
    /// The state of a job's schedule.
    public enum State: String, Codable, Hashable, Sendable, CaseIterable {
        /// The job is waiting for its next scheduled time.
        case scheduled
        /// A tick (scheduled run) is in progress or will be retried soon.
        case running
        /// The schedule is paused, so its ticks do not run.
        case paused
        /// A tick was lost with its host, and an operator must acknowledge it or run it again.
        case held
        /// The job was stopped manually.
        case stopped
        /// The schedule has no future ticks.
        case finished
        /// The responding host cannot compute the schedule's ticks.
        case unknown
    }

    /// The key of the job.
    public var key: String
    /// The state of the schedule.
    public var state: State
    /// The schedule expression and its time zone, in human-readable form.
    public var schedule: String
    /// The time at which the next run is due to start.
    public var next: String?
    /// The number of seconds until `next`.
    public var remainingSeconds: Double?
    /// The time of the most recent tick that has an outcome.
    public var last: String?
    /// The number of seconds since `last`.
    public var elapsedSeconds: Double?
    /// The outcome of the most recent tick.
    public var outcome: ScheduleTickDocument.Outcome?
    /// The result of the most recent tick, such as `exited 0`, `skipped`, `missed` or `lost`.
    public var result: String?
    /// The exit status of the most recent run.
    ///
    /// If a signal killed the run, `signal` is set instead.
    public var code: Int32?
    /// The number of the signal that killed the most recent run.
    public var signal: Int32?
    /// The host of the current or most recent run.
    public var host: String?
    /// The median duration of the retained runs, in seconds.
    ///
    /// It is absent until the job has run three times.
    public var typicalDurationSeconds: Double?
    /// The time zone of the schedule.
    public var timeZone: String?
    /// A human-readable remark on the state, such as the reason for a pause.
    public var note: String?
    /// The time that identifies a run that was requested with `run-now` and has not finished.
    ///
    /// Pass it to `GET /v1/keys/KEY/why` to get the outcome of that run.
    public var manualTick: String?
    /// Set while the schedule is paused, even if `state` describes a run or a stop.
    public var isPaused: Bool?

    package init(key: String, state: State, schedule: String) {
        self.key = key
        self.state = state
        self.schedule = schedule
    }

    enum CodingKeys: String, CodingKey {
        case key, state, schedule, next
        case remainingSeconds = "remaining_seconds"
        case last
        case elapsedSeconds = "elapsed_seconds"
        case outcome = "outcome"
        case result, code, signal, host
        case typicalDurationSeconds = "typical_duration_seconds"
        case timeZone = "timezone"
        case note
        case manualTick = "manual_tick"
        case isPaused = "paused"
    }
}

/// The body of `POST /v1/keys/KEY/run-now?arguments=1`.
package struct RunArguments: Codable, Hashable, Sendable {
    /// The arguments to add to the job's command.
    package var arguments: [String]

    package init(_ arguments: [String]) { self.arguments = arguments }
}

/// The response to `GET /v1/timers`, sorted by the time of the next run.
package struct ScheduledJobList: Codable, Hashable, Sendable {
    /// The scheduled jobs, sorted by the time of their next run.
    package var timers: [ScheduledJobDocument]

    package init(timers: [ScheduledJobDocument]) {
        self.timers = timers
    }
}

/// The response to `GET /v1/keys/KEY/next`, which lists the upcoming ticks of a scheduled job.
package struct UpcomingTickList: Codable, Hashable, Sendable {
    /// An upcoming scheduled time of a job.
    package struct Tick: Codable, Hashable, Sendable {
        /// The scheduled time in the job's time zone.
        package var tick: String
        /// The planned start of the run, if jitter moves it away from the scheduled time.
        package var runs: String?
        /// The number of seconds until the run is due to start.
        package var remainingSeconds: Double
        /// The reason why the tick will not run, or the effect of a clock change such as daylight
        /// saving time.
        package var note: String?

        package init(tick: String, runs: String?, remainingSeconds: Double, note: String?) {
            self.tick = tick
            self.runs = runs
            self.remainingSeconds = remainingSeconds
            self.note = note
        }

        enum CodingKeys: String, CodingKey {
            case tick, runs
            case remainingSeconds = "remaining_seconds"
            case note
        }
    }

    /// The key of the job.
    package var key: String
    /// The time zone of the schedule.
    package var timeZone: String
    /// The upcoming ticks, earliest first.
    package var ticks: [Tick]

    package init(key: String, timeZone: String, ticks: [Tick]) {
        self.key = key
        self.timeZone = timeZone
        self.ticks = ticks
    }

    enum CodingKeys: String, CodingKey {
        case key
        case timeZone = "timezone"
        case ticks
    }
}

/// The outcome of one tick (scheduled time) of a job, or of several consecutive ticks.
public struct ScheduleTickDocument: Codable, Hashable, Sendable {
    /// What happened at a scheduled time.
    public enum Outcome: String, Codable, Hashable, Sendable, CaseIterable {
        /// The tick ran.
        ///
        /// See `host`, `token`, `attempts`, `started`, `ended` and `result` for details.
        case ran
        /// The run exited with a nonzero status, was killed by a signal, or timed out.
        case failed
        /// A step of the last launch failed, and `result` names the step.
        case failedToStart = "failed-to-start"
        /// The tick did not run, for example because the previous run was still running.
        case skipped
        /// No host could start the tick in time.
        case missed
        /// The tick may have run on hosts that were lost before a recovery. It does not run again.
        case unknown
        /// The host failed, lost the quorum or was shut down during the run.
        case lost
        /// The run was lost, and an operator must acknowledge it or run it again.
        case held
        /// The tick is running.
        case running
        /// The tick is waiting for a retry or for a host to claim it.
        case pending
        /// The tick waits for the previous run to end.
        case queued
        /// The schedule was changed, and the old schedule's ticks up to this time did not occur.
        case rescheduled
        /// No outcome has been decided for the tick yet.
        case undecided
        /// The tick is older than the retained history, so its outcome is no longer known.
        case expired
        /// The requested time is not a tick of the schedule.
        case none
    }

    /// The scheduled time, in RFC 3339 format.
    public var tick: String
    /// The time of the last tick, if this document covers several ticks.
    public var through: String?
    /// The number of consecutive ticks that this document covers.
    public var count: UInt32
    /// What happened at the scheduled time.
    public var outcome: Outcome
    /// A one-sentence, human-readable description of the outcome.
    public var text: String
    /// Whether the run was requested with `holdfast run-now`.
    public var isManual: Bool
    /// The past tick for which a manual run was requested.
    ///
    /// `tick` is then the time of the request.
    public var forTick: String?
    /// Set if a manual run has further arguments.
    public var hasArguments: Bool?
    /// Set if a manual run does not count for the job's health and for its dependents.
    public var isBackfill: Bool?
    /// The host of the last attempt.
    public var host: String?
    /// The fencing token of the last attempt.
    public var token: UInt64?
    /// The number of attempts to run the tick.
    public var attempts: UInt32?
    /// The time at which the last attempt started, in RFC 3339 format.
    public var started: String?
    /// The time at which the last attempt ended, in RFC 3339 format.
    public var ended: String?
    /// The delay in seconds between the planned start of the run and the start of its last attempt.
    public var lateSeconds: Double?
    /// A short description of how the run ended, such as `exited 0`.
    public var result: String?
    /// The exit status of the run.
    ///
    /// If a signal killed the run, `signal` is set instead.
    public var code: Int32?
    /// The number of the signal that killed the run.
    public var signal: Int32?
    /// The event that ended the run, if its main process did not end by itself.
    public var cause: RunDocument.Cause?
    /// The user and system CPU time of the last attempt in seconds, if known.
    public var cpuSeconds: Double?
    /// The peak memory use of the last attempt in bytes, if known.
    public var peakMemoryBytes: UInt64?

    package init(tick: String, outcome: Outcome, text: String, count: UInt32 = 1) {
        self.tick = tick
        self.outcome = outcome
        self.text = text
        self.count = count
        self.isManual = false
    }

    enum CodingKeys: String, CodingKey {
        case tick, through, count
        case outcome = "outcome"
        case text
        case isManual = "manual"
        case forTick = "for_tick"
        case hasArguments = "has_arguments"
        case isBackfill = "backfill"
        case host, token, attempts, started, ended
        case lateSeconds = "late_seconds"
        case result, code, signal, cause
        case cpuSeconds = "cpu_seconds"
        case peakMemoryBytes = "peak_memory_bytes"
    }
}

/// The response to `GET /v1/keys/KEY/history`.
///
/// Ticks are listed oldest first, with undecided ticks last.
public struct TickHistory: Codable, Hashable, Sendable {
    /// The key of the job.
    public var key: String
    /// The time up to which every tick has been decided.
    public var decided: String
    /// The retained ticks, oldest first.
    public var ticks: [ScheduleTickDocument]
    /// The individual attempts, including those of ticks whose outcomes are no longer retained.
    ///
    /// `holdfast history` fills in this field.
    public var runs: [RunDocument]?
    /// The latest ticks, if they do not run because the job was paused or stopped.
    ///
    /// Unlike `ticks`, it includes those that no host has recorded yet.
    public var skipped: ScheduleTickDocument?

    package init(key: String, decided: String, ticks: [ScheduleTickDocument]) {
        self.key = key
        self.decided = decided
        self.ticks = ticks
    }
}

/// The response to `GET /v1/audit`, which verifies that every tick has exactly one outcome.
package struct ScheduleAuditDocument: Codable, Hashable, Sendable {
    /// An inconsistency in the history of a scheduled job.
    package struct Finding: Codable, Hashable, Sendable {
        /// The key of the job.
        package var key: String
        /// A human-readable description of the inconsistency.
        package var text: String

        package init(key: String, text: String) {
            self.key = key
            self.text = text
        }
    }

    /// The number of scheduled jobs that were checked.
    package var schedules: Int
    /// The number of ticks that have an outcome in the retained history.
    package var ticks: UInt64
    /// The number of runs in the retained histories of all checked jobs.
    package var runs: UInt64
    /// The number of those ticks that were skipped.
    package var skipped: UInt64?
    /// The number of those ticks that were missed.
    package var missed: UInt64?
    /// The number of schedules whose ticks the responding host cannot compute.
    ///
    /// The audit cannot detect gaps in them.
    package var uncomputed: Int
    /// The inconsistencies that were found, if any.
    package var findings: [Finding]

    package init(
        schedules: Int, ticks: UInt64, runs: UInt64, skipped: UInt64? = nil, missed: UInt64? = nil,
        uncomputed: Int = 0, findings: [Finding]
    ) {
        (self.skipped, self.missed) = (skipped, missed)
        self.uncomputed = uncomputed
        self.schedules = schedules
        self.ticks = ticks
        self.runs = runs
        self.findings = findings
    }
}

extension ScheduledJobDocument.State {
    /// Decodes a state, and maps one that a later version added to ``unknown``.
    ///
    /// - Throws: `DecodingError` if the value is not a string.
    public init(from decoder: any Decoder) throws { self = try decoder.decodeCase(or: .unknown) }
}

extension ScheduleTickDocument.Outcome {
    /// Decodes an outcome, and maps one that a later version added to ``unknown``.
    ///
    /// - Throws: `DecodingError` if the value is not a string.
    public init(from decoder: any Decoder) throws { self = try decoder.decodeCase(or: .unknown) }
}
