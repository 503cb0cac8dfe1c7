package import HoldfastCore
package import HoldfastEngine
package import HoldfastGuardCore
package import HoldfastPaxos
package import HoldfastRecords

/// An action that the node asks its driver to perform.
///
/// Effects must be executed in order.
///
/// A reply that depends on a write becomes an effect only after the driver has reported that the
/// write is durable (P4). A driver therefore cannot send it too early.
///
/// Large payloads are `indirect`, because every copy of an enum costs as much as its largest case.
package enum NodeEffect: Equatable, Sendable {
    /// Persist these writes in order in one transaction, and then report that commit `number` is
    /// durable.
    case write([DurableAcceptorWrite], number: UInt64)
    /// Perform a call to the external store, and then report `storeResponded` with the same ID.
    ///
    /// Report a failure once its timeout has elapsed. A listing must not delay the other calls.
    indirect case callStore(StoreRequest)
    /// Send an envelope to a peer.
    ///
    /// The network may lose, duplicate, delay or reorder it.
    case send(Envelope, to: HostName)
    indirect case sendToGuard(GuardRequest)
    /// Start to look up this user and group, because a claim of a job that has them is in flight.
    ///
    /// If `mayReuse` is set, the driver may use a lookup that it has just made for another run.
    case lookUpAccount(user: String?, group: String?, mayReuse: Bool)
    /// Resolve the job's user, command and directory, and then ask the guard to launch it.
    ///
    /// Report `launchPreparationFailed` if that fails.
    indirect case launch(RunID, epoch: Epoch, JobSpec)
    case respond(RequestID, NodeResponse)
    /// Load the rules of a time zone, and then report `timeZoneLoaded`.
    case loadTimeZone(String)
    /// Report `processExited` when this process exits.
    ///
    /// The same process may be requested more than once.
    case watchProcess(ProcessIdentity)
    /// The cache of chosen records has changed (P10).
    case learned(Learner.Update)
    /// These records were evicted from the cache, because they were garbage collected (X1) or do
    /// not involve this host.
    ///
    /// An eviction is not a deletion. A deletion is always reported by `learned` first (X4).
    case evicted([RegisterID])
    /// Some changes may never be reported by `learned` (X5).
    case missedChanges
    /// The tick calendar of a key has changed.
    ///
    /// It is `nil` if the key's ticks are no longer computed.
    indirect case calendarChanged(Key, TickCalendar?)
    /// The cluster's members or their addresses have changed.
    case membersChanged([Member])
    /// Add an event to the log that `holdfast events` shows.
    indirect case logEvent(ClusterEventLogEntry)
    /// Deliver a request or response from the API layer of another host (`NodeEvent.relay`).
    case relayed([UInt8], from: HostName)
    indirect case lock(LockID, LockUpdate)
    /// This host has released its session and its guard is shutting down, so the agent may exit.
    case readyToExit
    /// An invariant is violated or the host cannot continue.
    ///
    /// Report the failure and exit (P13).
    indirect case halt(FatalNodeError)
    /// A rule of jobs, locks or schedules is broken.
    ///
    /// Log the violation and continue.
    case invariantViolated(InvariantViolation)
}

/// The node's response to a `NodeRequest`.
package enum NodeResponse: Equatable, Sendable {
    /// The chosen record of a key, which a read has found.
    indirect case chosen(KeyRecord?)
    /// The change of a key has taken effect.
    indirect case changed(LaterRecord)
    /// The change was rejected, and the key then had the given chosen record.
    ///
    /// Only with `already` can an earlier attempt of the change have taken effect (P9 °).
    indirect case refused(KeyRecordChange.Refusal, KeyRecord?)
    /// The chosen record of an entry, and the reason if the change was rejected.
    case entry(EntryRecord?, EntryRecordChange.Refusal?)
    /// All keys that had a record at the time of the request, or the keys that
    /// `NodeRequest.listUnlearned` has found.
    ///
    /// The set may include keys without a chosen record.
    ///
    /// The keys are not sorted, because sorting them would delay lease renewal.
    case keys(Set<Key>)
    /// This host has cached all records (`NodeRequest.syncAll`), or knows the cluster time
    /// (`NodeRequest.syncClock`).
    case synced
    indirect case membership(MembershipOutcome)
    /// One page of a backup.
    ///
    /// The page's `last` is `nil` on the final page.
    indirect case backup(StateTransferPage, longestLease: Duration)
    /// The change may have taken effect, or may still take effect (P9).
    case unknown
    /// The request had no effect, because no quorum responded in time.
    case noQuorum
    /// The request had no effect, because this release cannot decode the record (P20).
    indirect case unreadable(RegisterID)
}

/// A chosen record of a key that includes a change, and any changes that have followed it in a batch or
/// before a retry (P9).
///
/// It tells the state of the key. The result of the change itself must come from its request, or from a
/// field that names that request or its run.
package struct LaterRecord: Equatable, Sendable {
    package let current: KeyRecord?

    package init(_ current: KeyRecord?) { self.current = current }
}

/// An entry in the log of `holdfast events`.
///
/// It describes a chosen change or a local observation.
package struct ClusterEventLogEntry: Hashable, Sendable {
    package enum Kind: String, Hashable, Sendable, CaseIterable {
        case applied = "applied"
        case deleted = "deleted"
        case startRequested = "start-requested"
        case stopRequested = "stop-requested"
        case claimed, started, ready, ended
        case runFailed = "run-failed"
        case lost, finished
        case restartLimitReached = "restart-limit-reached"
        case taskFailed = "task-failed"
        case queued, locked, unlocked
        case missed, skipped, late, held
        case rescheduled = "rescheduled"
        case hostJoined = "host-joined"
        case hostLeft = "host-left"
        case hostDown = "host-down"
        case hostAdmitted = "host-admitted"
        case hostRemoved = "host-removed"
        case hostDrained = "host-drained"
        case hostUndrained = "host-undrained"
        case votersChanged = "voters-changed"
        /// A job runs on a new host, because it was handed over (C9) or failed elsewhere (C15).
        case moved
        /// A drained host keeps running a service, because no other host could start it.
        case moveBlocked = "move-blocked"
        /// A rebalance has finished or was stopped.
        case balanced
        /// A deployment has begun, waits for something else, or has ended.
        case deployment
        case hostSuspected = "host-suspected"
        case hostReachable = "host-reachable"
        case quorumReached = "quorum-reached"
        case quorumLost = "quorum-lost"
        case frozen = "frozen"
        case resumed
        /// An audit record: a user changed a job or the cluster, or took a backup.
        case audit
        /// An audit record of frequent work: a user changed a task, wrote a value or took a number.
        case auditData = "audit-data"
        case amnesic = "rolled-back"
        case warning
    }

    package var kind: Kind
    package var key: Key?
    package var host: HostName?
    package var token: Token?
    package var text: String
    /// The previous host of a `moved` service.
    ///
    /// `downtime` is the time for which the service was not running.
    package var from: HostName?
    package var downtime: Duration?
    /// Whether this host keeps the event on disk, which only the holder's host does for an uncontended lock.
    package var isArchived = true

    package init(
        kind: Kind, key: Key? = nil, host: HostName? = nil, token: Token? = nil, text: String
    ) {
        self.kind = kind
        self.key = key
        self.host = host
        self.token = token
        self.text = text
    }
}

/// A fatal error that stops the agent.
package enum FatalNodeError: UserFacingError, Hashable {
    /// Two different values were seen at one ballot, which violates the protocol (P13).
    case twoValuesAtOneBallot(RegisterID, Ballot)
    /// This machine is a clone of another virtual machine (M4).
    case clonedMachine
    /// The guard enforces a session that an agent with a different data directory opened.
    case foreignGuard(Epoch)
    /// Two different configurations have the same version, which violates the protocol (M1).
    case twoConfigurations(UInt64)
    /// The stored configuration has a format that this release cannot decode.
    case unreadableConfiguration
    /// This release cannot decode a record without which it cannot act safely (P20).
    case unreadableRecord(RegisterID)
    /// Acknowledged writes were lost, and no other host has a copy.
    case lostWrites(LostWriteEvidence)

    package var summary: String { "the agent cannot continue" }

    package var why: String {
        switch self {
        case .twoValuesAtOneBallot(let register, let ballot):
            "two different values were seen for \(register) at ballot \(ballot)"
        case .twoConfigurations(let version):
            "another host has a different list of voters under the same version, \(version)"
        case .clonedMachine:
            "this virtual machine was cloned or restored from a snapshot, and the "
                + "original may still be running with the same name and data directory"
        case .foreignGuard(let epoch):
            "the guard holds lease \(epoch), which a different agent acquired. Either "
                + "'guard_socket' points to another host's guard, or the data directory was "
                + "replaced"
        case .unreadableConfiguration:
            "the data directory was written by a newer version of Holdfast"
        case .unreadableRecord(let register):
            "a newer version of Holdfast has written \(register.recordName), on which all other work depends"
        case .lostWrites(let lost):
            "the data directory lost acknowledged writes (it went back from operation "
                + "\(lost.expectedCommitNumber) to \(lost.storedCommitNumber)), and no other host has a copy"
        }
    }

    package var next: String {
        switch self {
        case .twoValuesAtOneBallot, .twoConfigurations:
            "preserve the data directories of all hosts, and report this bug"
        case .clonedMachine, .lostWrites:
            "keep the data directory, and see DATA DIRECTORY in holdfastd(8)"
        case .foreignGuard:
            "give each host its own guard. If the data directory was replaced, stop "
                + "holdfast-guard, which stops its jobs, then start the guard and the agent "
                + "(with systemd: 'systemctl restart holdfast')"
        case .unreadableConfiguration: "run the version that wrote the directory, or a newer one"
        case .unreadableRecord: "upgrade this host, and keep its data directory"
        }
    }

    package var exitStatus: ExitStatusCode {
        switch self {
        case .twoValuesAtOneBallot, .twoConfigurations: .software
        case .clonedMachine, .foreignGuard, .unreadableConfiguration, .unreadableRecord:
            .configuration
        case .lostWrites: .inputOutput
        }
    }
}
