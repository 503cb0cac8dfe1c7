package import HoldfastCore

/// The specification of a job: its command, user, placement and restart behavior.
///
/// A value of this type is complete and validated, and all strings are within their limits. HoldfastSpec
/// parses the YAML form and fills in today's defaults. The initial values here are the meanings of absent
/// fields in a record, which never change (C42).
package struct JobSpec: Hashable, Sendable {
    /// The program and its arguments, with at least one element.
    ///
    /// A `shell:` line becomes `/bin/sh -c LINE`.
    @ByteEqual package var command: [String]
    /// The environment variables, sorted by name and without duplicates.
    package var environment: [EnvironmentVariable]
    /// The absolute path of the working directory, or `nil` for the root directory.
    @ByteEqual package var directory: String?
    /// The name or decimal ID of the job's user, or `nil` for the host's default job user.
    @ByteEqual package var user: String?
    @ByteEqual package var group: String?
    package var placement: Placement
    package var start: StartMode
    /// The declared type, or `nil` if the other fields decide the kind.
    package var type: JobType?
    package var restart: RestartPolicy
    package var stop: StopPolicy
    package var onQuorumLoss: QuorumLossAction
    /// How long a run may stay frozen before it is killed, or `nil` if it stays so until its host's session is closed.
    package var freezeLimit: Duration?
    /// Whether a launch keeps the job from handing work to the daemons of its host (G32).
    package var refusesOutsideWork = false
    /// The checks that a launch makes, which are among `applicableChecks`.
    package var checks: LaunchChecks = []
    /// Whether the commands and variables are meant as written, even where they look like errors.
    package var isLiteral = false
    /// Whether an operator has chosen `user`, so that a host must list that account for operators (G24).
    ///
    /// The agent that accepts a definition sets it. `role` cannot tell, because a task or a rollback can lower that.
    @Incidental package var needsListedAccount = false
    package var logs: LogPolicy
    /// The policy for processes that outlive the main process.
    package var leftovers: OrphanProcessPolicy
    /// The job's schedule, or `nil` if the job runs continuously.
    @Indirect package var schedule: JobSchedule?
    /// The process attributes that the job sets.
    ///
    /// All other attributes have their defaults.
    package var attributes: [ProcessAttribute: Int32]
    /// The source of the job's `HOLDFAST_NUMBER`, or `nil` if the job gets no number.
    @Indirect package var number: HostSequenceNumberSetting?
    package var alertHooks = AlertHooks()
    /// The port that every host proxies to the job, or `nil` if there is none.
    @Indirect package var port: JobPort?
    /// The queue settings, if this specification defines a queue.
    @Indirect package var queue: QueuePolicy?
    /// The task attempt, if this specification runs in a queue's slot.
    @Indirect package var task: TaskAttempt?
    /// The maximum number of keys, if this specification is a stored template (C38).
    package var maxInstances: UInt32?
    /// The generation of the stored template from which this specification was copied.
    package var templateGeneration: UInt64?
    /// The hook that this job runs for another one, if Holdfast has made it.
    ///
    /// A record stores it only as a variable of the job.
    @Incidental package var hook: JobKind.Hook? = nil
    /// The state directories that a launch must find, which no record stores with the definition (C46).
    @Incidental package var usedStateDirectories: [String] = []
    /// A one-line summary of the job for operators.
    @ByteEqual package var summary: String?
    /// The exit codes that count as success, sorted and without duplicates.
    package var successCodes: [UInt8] = [0]
    /// The jobs that must be ready or have succeeded before this job starts, in sorted order.
    package var dependencies: [Key] = []
    /// The action of `holdfast reload`, or `nil` if the job cannot be reloaded.
    @Indirect package var reload: RunControl?
    /// The container that runs the job, in which case `command` is `JobContainer.hostCommand`.
    @Indirect package var container: JobContainer?
    /// The lowest role of the clients that contributed to this specification.
    package var role = JobRole.administrator
    /// The fields of a later release, which this one ignores and keeps.
    package var unknownFields = UnknownFields()
    /// Whether the stored form has none of the marks of 1.0.0-rc4, which only `rc4Form` needs to know.
    @Incidental var isUnmarked = true
    /// The value of `plan`, or `nil` if that is empty.
    @Indirect private(set) var storedPlan: RunPlan?

    /// The fields that `holdfast-run` implements.
    package var plan: RunPlan {
        get { self.storedPlan ?? RunPlan() }
        set { self.storedPlan = newValue == RunPlan() ? nil : newValue }
    }

    /// Whether the job is started through `holdfast-run`, which then reports when it is ready.
    ///
    /// Any other job is ready as soon as its command has been executed.
    package var needsRunner: Bool {
        if case .command = self.reload { return true }
        return self.storedPlan != nil || self.port != nil || self.container != nil || self.isDaemon
            || !self.placement.addresses.isEmpty
    }

    /// Whether the job has a number or a runtime directory, which it could share with another one.
    package var usesHostResource: Bool { self.number != nil || !self.plan[.runtime].isEmpty }

    /// The specification to store for a submitted definition, which notes who has chosen its account (G24).
    package var admitted: JobSpec {
        var spec = self
        spec.needsListedAccount = self.role == .operator && self.user != nil
        spec.isUnmarked = false
        return spec
    }

    package init(
        command: [String], environment: [EnvironmentVariable] = [], directory: String? = nil,
        user: String? = nil, group: String? = nil, placement: Placement = Placement(),
        start: StartMode = .automatic, restart: RestartPolicy = RestartPolicy(),
        stop: StopPolicy = StopPolicy(), onQuorumLoss: QuorumLossAction = .freeze,
        freezeLimit: Duration? = nil, logs: LogPolicy = LogPolicy(),
        leftovers: OrphanProcessPolicy? = nil, schedule: JobSchedule? = nil,
        attributes: [ProcessAttribute: Int32] = [:], number: HostSequenceNumberSetting? = nil
    ) {
        self.leftovers = leftovers ?? (schedule == nil ? .stop : .wait)
        self.attributes = attributes
        self.command = command
        self.environment = environment
        self.directory = directory
        self.user = user
        self.group = group
        self.placement = placement
        self.start = start
        self.restart = restart
        self.stop = stop
        self.onQuorumLoss = onQuorumLoss
        self.freezeLimit = freezeLimit
        self.logs = logs
        self.schedule = schedule
        self.number = number
    }
}

package struct EnvironmentVariable: Hashable, Sendable {
    @ByteEqual package var name: String
    @ByteEqual package var value: String

    package init(name: String, value: String) {
        self.name = name
        self.value = value
    }
}

/// A host label such as `zone: eu`, which a job can require or prefer.
package struct Label: Hashable, Comparable, Sendable {
    @ByteEqual package var name: String
    @ByteEqual package var value: String

    package init(name: String, value: String) {
        self.name = name
        self.value = value
    }

    package static func < (left: Self, right: Self) -> Bool {
        (ByteEqualString(left.name), ByteEqualString(left.value))
            < (ByteEqualString(right.name), ByteEqualString(right.value))
    }
}

/// The host labels that a job requires and prefers.
///
/// Both lists are sorted by label name.
///
/// Every host implicitly has the label `host`, whose value is the host's name.
package struct Placement: Hashable, Sendable {
    /// The failure domain of which the instances of a template should each have their own.
    package enum Spread: UInt8, Hashable, Sendable, CaseIterable {
        case none = 1
        case host = 2
        /// The hosts with the same label `zone`, and then each host.
        case zone = 3
    }

    /// The value of `with`, which names the scheduled dependency whose host a tick uses (C17).
    package enum Companion: Hashable, Sendable {
        /// The only scheduled dependency.
        case automatic
        case nobody
        indirect case job(Key)
    }

    /// The labels that a host must have.
    ///
    /// Of several labels `host`, it must have one.
    package var require: [Label]
    package var prefer: [Label]
    package var spread: Spread
    package var companion = Companion.automatic
    /// The job's floating addresses in ascending order, which only some hosts can have (G30).
    package var addresses: [IPPrefix] = []

    /// The names of the only hosts that may run the job, if `require` names any.
    package var requiredHosts: [String] { self.require.filter { $0.name == "host" }.map(\.value) }

    /// Whether the definition excludes no host.
    package var isUnrestricted: Bool { self.require.isEmpty && self.addresses.isEmpty }

    package init(require: [Label] = [], prefer: [Label] = [], spread: Spread = .none) {
        self.spread = spread
        self.require = require
        self.prefer = prefer
    }
}

/// Determines when a newly defined job starts.
package enum StartMode: UInt8, Hashable, Sendable, CaseIterable {
    /// The job starts as soon as it is defined.
    case automatic = 1
    /// The job starts on the first `whereis` or `start`.
    case onDemand = 2
}

/// Determines whether and when a job restarts after a run ends.
package struct RestartPolicy: Hashable, Sendable {
    package enum Condition: UInt8, Hashable, Sendable, CaseIterable {
        case always = 1
        /// Restarts the job unless it exited with status 0 or was stopped.
        case onFailure = 2
        /// Runs the job at most once.
        case never = 3
        /// Restarts the job only if its host was lost, was shut down or had no quorum.
        case onHostLoss = 4

        /// Whether a run that exits or fails by itself can be followed by another.
        package var coversExits: Bool { self == .always || self == .onFailure }
    }

    package var condition: Condition
    /// The delay before the first restart.
    ///
    /// The delay doubles with each failure, up to `maximumDelay`. It is reset when a run exits with
    /// status 0, or lasts longer than both 10 s and `maximumDelay`.
    package var delay: Duration
    package var maximumDelay: Duration
    /// The limit on exits after which the job is no longer restarted, or `nil` for no limit.
    package var limit: Limit?
    /// The number of consecutive failures on one host after which the job moves to another.
    ///
    /// The range is 1 to 100. If `nil`, a failure never moves the job.
    package var moveAfter: UInt32? = 3

    /// A restart limit: the job is not restarted after `count` exits within the given duration.
    package struct Limit: Hashable, Sendable {
        /// The number of exits that reaches the limit, from 1 to 100.
        package var count: UInt32
        package var within: Duration

        package init(count: UInt32, within: Duration) {
            self.count = count
            self.within = within
        }
    }

    package init(
        condition: Condition = .always, delay: Duration = .seconds(1),
        maximumDelay: Duration = .seconds(60), limit: Limit? = nil
    ) {
        self.condition = condition
        self.delay = delay
        self.maximumDelay = maximumDelay
        self.limit = limit
    }
}

/// The signal that stops a job, and the grace period before the job is killed.
package struct StopPolicy: Hashable, Sendable {
    /// The number of the stop signal, from 1 to 64.
    package var signal: Int32
    package var grace: Duration

    package init(signal: Int32 = 15, grace: Duration = .seconds(10)) {
        self.signal = signal
        self.grace = grace
    }
}

/// The action that the guard takes for a run when its host loses quorum and the lease deadline
/// passes (G3).
package enum QuorumLossAction: UInt8, Hashable, Sendable, CaseIterable {
    case freeze = 1
    case stop = 2
    case kill = 3
}

/// Configures the log files for a job's standard output and standard error, on the host that runs
/// the job.
package struct LogPolicy: Hashable, Sendable {
    package enum Target: String, Hashable, Sendable, CaseIterable {
        case file
        /// Sends the output to the systemd journal in addition to the files.
        case journal
    }

    package var target = Target.file
    /// The size in bytes above which a log file is rotated.
    package var fileBytes: UInt64
    /// The number of log files to keep, including the current one, from 1 to 100.
    package var fileCount: UInt32

    package init(fileBytes: UInt64 = 10 * 1024 * 1024, fileCount: UInt32 = 5) {
        self.fileBytes = fileBytes
        self.fileCount = fileCount
    }
}
