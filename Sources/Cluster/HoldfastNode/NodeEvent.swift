package import HoldfastCalendar
package import HoldfastCore
package import HoldfastEngine
package import HoldfastGuardCore
package import HoldfastPaxos
package import HoldfastRecords

/// An input to the node's state machine.
///
/// Large payloads are `indirect`, because every copy of an enum costs as much as its largest case.
package enum NodeEvent: Equatable, Sendable {
    /// The agent has started.
    ///
    /// This must be the first event.
    case started
    case received(Envelope, from: HostName)
    /// All writes up to and including this commit number are durable.
    case persisted(through: UInt64)
    /// A call to the external store has returned or failed (`NodeEffect.callStore`).
    indirect case storeResponded(UInt64, Result<StoreResponse, StoreError>)
    /// The time that `Node.nextWakeUp` returned has been reached or has passed.
    case timerFired
    /// Disk writes have stalled or resumed.
    ///
    /// The host sends no heartbeats while they are stalled (S11).
    case diskStalled(Bool)
    /// Another directory than the data directory has not responded for two seconds, or responds again (D6).
    case directoryStalled(Bool)
    /// The external store is nearly full, or no longer is (D5).
    case storeNearlyFull(Bool)
    indirect case handshake(HandshakeEvent)
    /// This host's advertised address has changed.
    case addressChanged(String)
    /// This host's labels have changed.
    case labelsChanged([Label])
    indirect case guardReported(GuardReport)
    /// The connection to the guard was closed.
    ///
    /// `isDead` is true if the guard's process is known to have exited.
    case guardLost(isDead: Bool)
    /// The guard that sent the last hello is dead, and all of its processes have exited (S10).
    case deadGuardProcessesExited
    /// The agent could not prepare a launch, so the guard never received it.
    ///
    /// A transient failure does not finish a job with `restart: never`.
    case launchPreparationFailed(
        RunID, reason: String, cause: LaunchFailureCause? = nil, isTransient: Bool = false)
    /// A process that entries are bound to has exited (`NodeEffect.watchProcess`).
    case processExited(ProcessIdentity)
    /// A local run has had no connection for its `idle_timeout`, and will get no other (C39).
    case runClosedAsIdle(Key, Token)
    case requested(RequestID, NodeRequest)
    /// The driver has loaded the rules of a time zone (`NodeEffect.loadTimeZone`), or has failed
    /// to.
    indirect case timeZoneLoaded(String, TimeZoneRules?, failure: String?)
    /// This machine is now a clone of the machine on which the agent started (M4).
    case machineCloned
    /// The local API layer sends a message to the API layer of another host.
    ///
    /// The node does not interpret it.
    case relay([UInt8], to: HostName)
    indirect case lock(LockEvent)
}

/// The agent's local identifier for one user request.
package typealias RequestID = UInt64

/// A user's request to the cluster, made through this host.
///
/// `within` is the request's timeout. `nil` selects the node's default timeout.
package enum NodeRequest: Equatable, Sendable {
    /// Reads the record of a key linearizably (P8).
    case read(Key)
    indirect case change(Key, RequestedJobChange)
    /// Reads a key-value entry linearizably (P8).
    case readEntry(EntryID, within: Duration?)
    indirect case changeEntry(EntryID, RequestedEntryChange, within: Duration?)
    /// Lists all keys that have a record, by scanning a majority of voters (P8).
    case listKeys
    /// Lists the keys in a bucket that have a prefix and may be newer than this host's cache, by
    /// scanning a majority of voters (P8).
    case listUnlearned(RegisterID)
    /// Makes this host cache all records for one minute.
    ///
    /// A non-voter otherwise caches only the records that involve it.
    case syncAll

    /// Creates a cluster with this host as its only member.
    case createCluster(name: String)
    /// Joins the cluster that has admitted this host.
    indirect case join(JoinGrant)
    /// Admits another host to this cluster.
    indirect case admit(AdmissionRequest)
    case remove(HostName)
    case departure(DepartureRequest)
    /// Replaces the key that authenticates this host's data directory.
    case rekey(Identifier128)
    /// Drains a host, or ends its drain if the second value is `nil`.
    indirect case drain(HostName, HostRecord.Drain?)
    /// Recovers the cluster without the permanently lost hosts, although no majority is left.
    ///
    /// `above` is the highest fencing token that was ever issued, if the operator specifies one
    /// (R7). With `ending`, no host is lost, and the recovery releases a restored cluster (R13).
    case recover(lost: [HostName], above: Token? = nil, ending: RestoreHold? = nil)
    /// Stores one page of a backup on this host, which must not be in a cluster yet.
    ///
    /// The first request has no rows, and discards the remains of any earlier attempt. The last
    /// request carries the options. `createCluster` then starts from the restored rows.
    indirect case restore([RegisterRow], RestoreOptions?)
    /// Reads the page after the given register from the point-in-time backup with the given ID
    /// (R5).
    ///
    /// The response is `unknown` if too few voters still have their snapshots.
    case backup(UInt64, after: RegisterID?)
    /// Sets the number of voters.
    ///
    /// A non-empty list selects exactly those hosts.
    case setVoters(Int, [HostName])
    /// Sets how long a voter may be down before a non-voter replaces it.
    ///
    /// `nil` disables replacement.
    case setReplacementDelay(Duration?)
    /// Rebalances the services across the hosts, a few at a time.
    ///
    /// The response is sent before the first move. A dry run only reports the planned moves.
    case rebalance(isDryRun: Bool)
    /// Completes once this host knows the clocks of its peers, and therefore the cluster time.
    case syncClock
}

extension NodeRequest {
    /// Whether the response to this request is a `MembershipOutcome`.
    var isMembershipRequest: Bool {
        switch self {
        case .createCluster, .join, .admit, .remove, .drain, .rekey, .setVoters, .recover, .restore,
            .rebalance:
            true
        case .setReplacementDelay, .departure: true
        case .backup, .syncClock: false
        case .read, .change, .readEntry, .changeEntry, .listKeys, .listUnlearned, .syncAll:
            false
        }
    }
}

/// A user's change to a key-value entry.
package enum RequestedEntryChange: Hashable, Sendable {
    case put(EntryPut)
    case delete(EntryDeletion)
}

/// A user's change to a job.
package enum RequestedJobChange: Hashable, Sendable {
    case declare(JobSpec)
    /// A step of a deployment, which waits for the cluster time if it installs a schedule.
    indirect case deploy(DeploymentStep, needsClusterTime: Bool = false)
    case run(JobSpec)
    case remove
    /// Deletes the job only if it has this revision (C25).
    case removeRevision(UInt64)
    case start
    case stop
    /// Stops a key even if it is absent, with the job that its template would give it (C38).
    case stopTemplateKey(JobSpec)
    case restart
    case automatic(AutomaticJobChange)
    case move(to: HostName)
    /// Starts or refuses a move that waits for the turn of its pool (C32).
    case decideMove(JobMove)
    case schedule(RequestedScheduleChange)
    /// Pauses a queue, or resumes it if the pause is `nil`.
    case pauseQueue(SchedulePause?)
    indirect case window(WindowChange)
}

/// A user's action on a scheduled job.
package enum RequestedScheduleChange: Hashable, Sendable {
    /// Starts a run that this cluster time identifies, by default the present one.
    case runNow(at: WallTime?, ManualRun? = nil)
    /// Pauses the schedule.
    ///
    /// A pause without a duration lasts until `resume`.
    case pause(for: Duration?, note: String)
    case resume
    case acknowledge(again: Bool)
    /// Stops the run of one holder, whose status is given. The schedule continues.
    case stopRun(Nonce, RunStatus)
}
