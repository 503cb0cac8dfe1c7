package import HoldfastCore

/// A request from the agent to the guard.
///
/// The set of requests is fixed, and each one is a single frame.
package enum GuardRequest: Hashable, Sendable {
    /// Makes the guard serve this session.
    ///
    /// It is rejected unless all earlier sessions are retired. Repeating it for the current session
    /// is harmless.
    case adopt(GuardSession)
    /// Sets new deadlines for the current epoch, each capped at the fencing budget from now (G2).
    ///
    /// The guard acknowledges every renewal, so it also serves as a liveness check (S11).
    case renew(epoch: Epoch, sequence: UInt64, GuardDeadlines)
    case launch(LaunchSpec)
    /// Starts the stop sequence of a run: the stop signal, the grace period, and a kill of the
    /// process tree.
    ///
    /// `immediately` skips to the kill. There is no response other than the run's exit.
    case stop(RunID, immediately: Bool)
    /// Permanently forbids launches of the key with this token or a lower one (C8).
    ///
    /// A live run with such a token is killed first. The response is `revoked`, which follows
    /// `exited` if a run was killed.
    case revoke(RunID)
    /// Confirms that the freeing of the run's key is chosen, so the guard no longer needs to retain
    /// the exit (G7).
    case acknowledge(RunID)
    /// Kills all processes of the epoch and never serves it again.
    ///
    /// The response is `retired` (S10).
    case retire(epoch: Epoch)
    /// A request about a lock-holding process that the guard did not start.
    case attachment(ProcessAttachmentRequest)
    /// Signals or reloads exactly this run.
    ///
    /// The response is `controlled`, with the same request number.
    case control(RunID, request: UInt64, RunControl)
    /// Sets the jobs that a shutdown stops only after this run, as hashes of their keys (G27).
    ///
    /// There is no response.
    case setDependencies(RunID, [UInt64])
    /// Rehearses launches, if the hello offers that (G34).
    ///
    /// The response is `rehearsed`.
    case rehearse(Rehearsal)
}

/// A message from the guard to the agent.
package enum GuardReport: Hashable, Sendable {
    /// The first report on every connection.
    case hello(GuardHello)
    case adopted(epoch: Epoch)
    /// Acknowledges a renewal.
    ///
    /// `isFenced` is `true` if the guard has no valid lease for the epoch despite the renewal, so
    /// that its runs are frozen or killed.
    case renewed(epoch: Epoch, sequence: UInt64, isFenced: Bool)
    case launched(RunID, processID: Int32)
    /// The launch was rejected permanently.
    ///
    /// Its token counts as revoked.
    case refused(RunID, GuardRefusalReason)
    /// A step of the launch failed.
    ///
    /// Its token counts as revoked.
    case launchFailed(RunID, step: LaunchStep, errorNumber: Int32)
    /// The main process of a run has exited and its whole process tree is gone (G6).
    ///
    /// The report is repeated on every new connection until it is acknowledged. Like `launched`, it
    /// carries the log pipe, so that no output is lost while the agent is down.
    case exited(RunID, RunExit)
    /// No process with this token of the key is alive, and neither this token nor a lower one will
    /// ever be launched.
    ///
    /// The guard also sends this before it rejects a token that is not above the floor that keys
    /// share.
    case revoked(RunID)
    case retired(epoch: Epoch)
    /// The deadline has passed, and all runs are frozen or gone (G3).
    case fenced(epoch: Epoch)
    /// The guard received SIGTERM.
    ///
    /// It stops all runs, reports their exits, and then retires the current epoch.
    case shuttingDown
    case attachment(ProcessAttachmentReport)
    /// The runs and attachments that were killed several seconds ago and have not exited (G11).
    ///
    /// The list replaces the previous one on this connection, and has at most `stuckLimit` names.
    case stuck([RunID])
    /// The guard has begun to stop a run because of the run's own failure or exit (C16).
    ///
    /// On a new connection, it is sent for every run that is being stopped.
    case stopping(RunID)
    /// The latest state that the runner of a launch with a plan has reported, or that the guard has noticed.
    ///
    /// The report follows `launched`, and is repeated on every new connection.
    case status(RunID, RunStatus)
    case controlled(RunID, request: UInt64, RunControl.Result)
    case rehearsed(Rehearsal.Report)

    package static let stuckLimit = 16
}

/// Identifies one run of a job by its key and its fencing token.
package struct RunID: Hashable, Comparable, Sendable, CustomStringConvertible {
    package var key: String
    package var token: Token

    package init(key: String, token: Token) {
        self.key = key
        self.token = token
    }

    package static func < (left: Self, right: Self) -> Bool {
        (ByteEqualString(left.key), left.token) < (ByteEqualString(right.key), right.token)
    }

    package static func == (left: Self, right: Self) -> Bool {
        left.token == right.token && ByteEqualString(left.key) == ByteEqualString(right.key)
    }

    package func hash(into hasher: inout Hasher) {
        hasher.combine(ByteEqualString(self.key))
        hasher.combine(self.token)
    }

    package var description: String { "\(self.key)#\(self.token)" }
}

/// A host's session as the guard enforces it: its identity and its timing parameters.
package struct GuardSession: Hashable, Sendable {
    package var epoch: Epoch
    /// The nonce with which the session was opened (S12).
    package var nonce: Nonce
    /// The data directory of the agent that opened the session.
    ///
    /// No other agent may renew it (S11).
    package var owner: AcceptorID
    /// The maximum time from now to any deadline, called F in the protocol (G2).
    package var fencingBudget: Duration
    /// The guard's maximum wake-up latency, called G in the protocol.
    ///
    /// The kernel timer expires half of it after the hard deadline (G4).
    package var wakeUpDelay: Duration
    /// The time from the start of a lease, on this host's clock, before which no other host takes over (S6).
    package var safeDuration: Duration

    package init(
        epoch: Epoch, nonce: Nonce, owner: AcceptorID, fencingBudget: Duration,
        wakeUpDelay: Duration, safeDuration: Duration = .zero
    ) {
        self.safeDuration = safeDuration
        self.epoch = epoch
        self.nonce = nonce
        self.owner = owner
        self.fencingBudget = fencingBudget
        self.wakeUpDelay = wakeUpDelay
    }
}

/// The absolute deadlines of a lease on the guard's clocks.
///
/// A deadline has passed as soon as either the boot clock or the raw clock reaches it (S8).
package struct GuardDeadlines: Hashable, Sendable {
    /// The time from which no run is launched.
    ///
    /// Runs whose deadline action is `stop` get their stop signal at this time.
    package var soft: ClockReading
    /// The time at which all runs are frozen or killed.
    package var hard: ClockReading

    package init(soft: ClockReading, hard: ClockReading) {
        self.soft = soft
        self.hard = hard
    }
}

/// The summary of its state that the guard sends to each agent that connects.
package struct GuardHello: Hashable, Sendable {
    /// The number of agents that have connected since the guard started.
    ///
    /// The guard obeys only the newest (S11).
    package var agentNumber: UInt64
    /// Random bits that identify this lifetime of the guard process.
    package var incarnation: UInt64
    package var containment: Containment
    /// The session that the guard serves, or `nil` if it has none or has retired it.
    package var session: GuardSession?
    package var isFenced: Bool
    package var isShuttingDown: Bool
    /// The highest epoch that has no processes and never will, or 0 if there is none.
    ///
    /// A guard empties the cgroups of its predecessor before it sends a hello (G8).
    package var retiredThrough: Epoch
    /// The live runs.
    ///
    /// A `launched` report with the log pipe follows for each one.
    package var runs: [LiveRun]
    /// The highest number of an optional launch field that the guard can decode.
    ///
    /// It lets guards and agents be upgraded in any order.
    package var highestLaunchField = LaunchSpec.highestKnownField
    /// Whether `attach` must carry the connection of the lock's client (G18).
    ///
    /// It is `false` if the agent has the same privileges as the guard.
    package var requiresConsent = true
    /// Why the guard does not use cgroups, followed by a semicolon and the remedy.
    package var cgroupFailure: String?
    /// Whether the guard runs as root, and has no cgroups although nobody chose that (G33).
    package var isRootWithoutCgroups = false
    /// Whether the guard knows the request `rehearse`.
    package var rehearses = false

    static let trailingFields: [OptionalFieldCodec<Self>] = [
        .init(
            128, .text(limit: Limits.runMessageBytes), get: { $0.cgroupFailure },
            set: { $0.cgroupFailure = $1 }),
        .init(
            129, .bool, default: false, get: { $0.isRootWithoutCgroups },
            set: { $0.isRootWithoutCgroups = $1 }),
        .init(130, .bool, default: false, get: { $0.rehearses }, set: { $0.rehearses = $1 }),
    ]

    package init(
        agentNumber: UInt64, incarnation: UInt64, containment: Containment,
        session: GuardSession?, isFenced: Bool, isShuttingDown: Bool, retiredThrough: Epoch,
        runs: [LiveRun]
    ) {
        self.agentNumber = agentNumber
        self.incarnation = incarnation
        self.containment = containment
        self.session = session
        self.isFenced = isFenced
        self.isShuttingDown = isShuttingDown
        self.retiredThrough = retiredThrough
        self.runs = runs
    }
}

/// The name and main PID of a run that is alive.
package struct LiveRun: Hashable, Sendable {
    package var name: RunID
    package var processID: Int32
    /// Whether the run is ready, which a run without a plan always is.
    package var isReady: Bool

    package init(name: RunID, processID: Int32, isReady: Bool = true) {
        self.isReady = isReady
        self.name = name
        self.processID = processID
    }
}

/// The mechanism with which the guard tracks a process tree, from strongest to weakest (G9).
package enum Containment: UInt8, Hashable, Sendable, CaseIterable, CustomStringConvertible {
    /// Each run has its own cgroup v2, so a kill or freeze reaches all of its processes.
    case cgroup = 1
    /// The guard adopts orphans (`PR_SET_CHILD_SUBREAPER`) and scans for descendants.
    ///
    /// Processes that fork faster than they are killed can escape.
    case subreaper = 2
    /// Only the run's process group is tracked.
    case group = 3

    package var description: String {
        switch self {
        case .cgroup: "cgroup"
        case .subreaper: "subreaper"
        case .group: "group"
        }
    }
}

/// The parameters for launching one run.
///
/// The agent has already resolved all names in it.
package struct LaunchSpec: Hashable, Sendable {
    package var name: RunID
    package var epoch: Epoch
    /// The path of the program, as resolved by the agent.
    ///
    /// The child sees `arguments[0]` as its name.
    package var executable: String
    package var arguments: [String]
    /// The complete environment as `NAME=value` entries.
    ///
    /// The child inherits none of the guard's variables.
    package var environment: [String]
    package var directory: String
    package var userID: UInt32
    package var groupID: UInt32
    package var supplementaryGroups: [UInt32]
    package var stopSignal: Int32
    /// The time between the stop signal and the kill of the process tree.
    package var stopGrace: Duration
    package var onDeadline: LeaseDeadlinePolicy
    /// How long the run may stay frozen before it is killed.
    ///
    /// If `nil`, it stays frozen until it is thawed or its epoch is retired.
    package var freezeLimit: Duration?
    /// Whether the run lasts until its last process exits.
    ///
    /// If `false`, processes that outlive the main process get the stop sequence (G6).
    package var waitsForOrphans: Bool
    /// The values of process attributes, keyed by the `ProcessAttribute` number from 1 to 127.
    ///
    /// The launch fails if the guard does not know an attribute.
    package var attributes: [UInt8: Int32]
    /// The rules that the child checks before its exec.
    ///
    /// A guard that does not trust its agent replaces them (G16).
    package var programRules = ExecRestrictions()
    /// The index of the `environment` entry whose value, followed by a newline, is the standard
    /// input.
    ///
    /// If `nil`, the standard input is /dev/null.
    package var stdinEntryIndex: UInt16?
    /// The instructions for the runner, which the guard does not interpret.
    ///
    /// If they are not empty, the guard starts `holdfast-run` in place of `executable`.
    package var plan: [UInt8] = []
    /// Whether this host would let the job run as root, so that the plan may use root's rights.
    ///
    /// A guard that does not trust its agent replaces the value (G16).
    package var allowsRoot = false
    /// Whether the run fails if its command exits successfully within a second and leaves processes.
    ///
    /// That is how a program becomes a daemon, which the guard cannot supervise (G21).
    package var mustStayInForeground = false
    /// The IP addresses that the host has while the run is alive (G30).
    package var addresses: [IPPrefix] = []
    package var daemonAccess = DaemonAccess.allowed

    package init(
        name: RunID, epoch: Epoch, executable: String, arguments: [String],
        environment: [String], directory: String, userID: UInt32, groupID: UInt32,
        supplementaryGroups: [UInt32], stopSignal: Int32, stopGrace: Duration,
        onDeadline: LeaseDeadlinePolicy, freezeLimit: Duration?, waitsForOrphans: Bool = false,
        attributes: [UInt8: Int32] = [:]
    ) {
        self.attributes = attributes
        self.waitsForOrphans = waitsForOrphans
        self.name = name
        self.epoch = epoch
        self.executable = executable
        self.arguments = arguments
        self.environment = environment
        self.directory = directory
        self.userID = userID
        self.groupID = groupID
        self.supplementaryGroups = supplementaryGroups
        self.stopSignal = stopSignal
        self.stopGrace = stopGrace
        self.onDeadline = onDeadline
        self.freezeLimit = freezeLimit
    }
}

/// The policy for a run when its host's lease deadline passes (G3).
package enum LeaseDeadlinePolicy: UInt8, Hashable, Sendable, CaseIterable {
    /// Freezes the run at the hard deadline, and thaws it when the lease is renewed.
    case freeze = 1
    /// Sends the stop signal at the soft deadline, and kills the run at the hard deadline.
    case stop = 2
    /// Kills the run at the hard deadline.
    case kill = 3
}

/// The reason that the guard rejected a launch or the grant of a lock.
package enum GuardRefusalReason: UInt8, Hashable, Sendable, CaseIterable {
    /// The epoch is not the current one, or is retired.
    case wrongEpoch = 1
    /// The soft deadline has passed, or the runs are fenced.
    case fenced = 2
    /// This token or a higher one was already launched or revoked for the key (G5).
    case staleToken = 3
    /// The user, groups or environment are not allowed on this host (G16).
    case userNotAllowed = 4
    case tooManyRuns = 5
    /// The guard is shutting down.
    case shuttingDown = 6
    /// Another run of the key is alive and must be revoked first (C8).
    case keyInUse = 7
}

/// The exit status of a run's main process, and the cause of the exit.
package struct RunExit: Hashable, Sendable {
    package enum Status: Hashable, Sendable {
        case exited(code: UInt8)
        case signaled(UInt8, dumpedCore: Bool)
    }

    /// The reason that a run ended.
    package enum Cause: UInt8, Hashable, Sendable, CaseIterable {
        /// The process exited on its own, or on a signal that the guard did not send.
        case natural = 1
        /// The agent stopped or revoked the run.
        case stopped = 2
        /// The lease deadline passed, the run's epoch was retired, its freeze limit elapsed, or its link was lost.
        case fenced = 3
        /// The kernel's OOM killer killed a process of the run.
        case outOfMemory = 4
        /// The guard was shutting down.
        case guardShutdown = 5
        /// The runner could not prepare the job's process, so the job's command was not executed.
        ///
        /// The runner reports this cause and the following ones.
        case setupFailed = 6
        case preStartFailed = 7
        case notReady = 8
        case unhealthy = 9
        /// The job's command left a daemon behind, which could not be supervised or has died.
        case daemonExited = 10
        /// The client of an attached run disconnected and did not come back.
        case clientLost = 11
        /// The host was refused a floating address of the run, for example by another machine (G30).
        case addressLost = 12
    }

    package var status: Status
    package var cause: Cause
    /// The time from the exec until the main process exited.
    package var duration: Duration
    package var details: RunDetails
    /// Why the run has failed, whatever its status (G32).
    package var failure: String?

    static let trailingFields: [OptionalFieldCodec<Self>] = [
        .init(
            128, .text(limit: Limits.runMessageBytes), get: { $0.failure }, set: { $0.failure = $1 }
        )
    ]

    package init(
        status: Status, cause: Cause, duration: Duration, details: RunDetails = RunDetails(),
        failure: String? = nil
    ) {
        self.failure = failure
        self.status = status
        self.cause = cause
        self.duration = duration
        self.details = details
    }
}
