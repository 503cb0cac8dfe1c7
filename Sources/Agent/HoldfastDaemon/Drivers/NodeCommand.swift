package import HoldfastAddresses
package import HoldfastCore
package import HoldfastGuardCore
package import HoldfastNode
package import HoldfastRecords
package import HoldfastTransport

/// A run whose launch is waiting for a port or for its host's sequence number.
package struct PendingLaunch: Sendable {
    var name: RunID
    var epoch: Epoch
    var spec: JobSpec
}

/// A command that another event loop sends to the lease loop.
///
/// Every command is cheap to execute, regardless of user input. The enum is indirect, so that the
/// mailbox copies a reference instead of a large value.
package indirect enum NodeCommand: Sendable {
    case event(NodeEvent)
    /// Requests a `health` notification, followed by `refreshed` with the same ID.
    case refresh(UInt64, NodeHealthDetailOptions)
    /// Relays bytes to another host.
    ///
    /// Their size is returned to the budget when the command reaches the lease loop.
    case relay([UInt8], to: HostName, QueuedBytesLimit)
    /// Continues a launch with the host number that it was waiting for, or fails it.
    case launch(PendingLaunch, Result<UInt64, LaunchPreparationError>)
    /// Continues a launch whose floating address is reserved.
    case addressReserved(PendingLaunch)
    /// Continues a launch whose port has been assigned.
    case resumeLaunch(PendingLaunch)
    /// Sends the response to the unauthenticated request with this ID.
    case reply(UInt64, [UInt8])
    /// Suggests an address at which a member has presented its key.
    case suggestAddress(HostName, at: PeerAddress)
    /// Changes the address that this host advertises.
    case advertise(PeerAddress)
    /// Asks the guard to perform an action on a run.
    ///
    /// `controlled` reports the result.
    case control(RunID, request: UInt64, RunControl)
    /// A probe of the data directory is overdue, or has returned (D6).
    case dataProbeStalled(Bool)
}

/// A notification that the lease loop sends to the API loop.
///
/// Notifications arrive in the order of their events. The enum is indirect, like `NodeCommand`.
package indirect enum NodeNotification: Sendable {
    case learned(Learner.Update)
    /// The tombstones of these registers were garbage-collected.
    case collected([RegisterID])
    /// Some changes may never be reported by `learned` (X5).
    case missedChanges
    /// A write has failed because the disk is full, and the agent waits for space (D2).
    case diskFull
    case scheduled(Key, TickCalendar?)
    case health(NodeHealth)
    case response(RequestID, NodeResponse)
    /// The lag statistics of the lease loop.
    ///
    /// They precede `refreshed` if warnings were requested.
    case loopLag(LeaseLoopStallMonitor.Statistics)
    /// The number of disk commits so far, the number of writes that await one, and the latest slow
    /// commit.
    case disk(commits: UInt64, waiting: Int, slowCommit: HostDiagnosis.SlowCommit?)
    /// A description of the user that the guard runs as.
    case guardPrivileges(String?)
    /// A guard has just connected to this channel.
    case guardProcess((any NodeGuardInterface)?)
    /// The runs that the guard has when it connects.
    case guardRuns([RunID])
    /// All processes of a run are gone.
    case runExited(RunID, RunExit)
    case refreshed(UInt64)
    case event(ClusterEventLogEntry, at: WallTime)
    case lock(LockID, LockUpdate)
    case relayed([UInt8], from: HostName)
    case members([Member])
    /// The connections to and from a host have changed.
    ///
    /// The route is `nil` if the host is no longer a peer.
    case route(HostName, PeerConnectionState?)
    /// The connection to a peer has closed.
    case disconnected(HostName, at: EventTime)
    /// An unauthenticated peer sent a request.
    ///
    /// The ID must be passed back in `NodeCommand.reply`.
    case unauthenticatedRequest(UInt64, UnauthenticatedPeerRequest)
    /// The guard's result for the `NodeCommand.control` with this request number.
    case controlled(request: UInt64, RunControl.Result)
    case watchProcess(ProcessIdentity)
    case readZone(String)
    /// A launch has a port or a socket for its process to listen on.
    case portNeeded(PendingLaunch)
    /// A launch waits for the reservation of its floating address.
    case addressNeeded(PendingLaunch)
    /// A launch needs this host's number from a sequence.
    case numberNeeded(PendingLaunch, HostSequenceNumberSetting)
}

extension NodeNotification {
    /// Whether the API loop must be woken for this notification, even if it was woken just before.
    ///
    /// Clients can change values and locks thousands of times a second, and every host learns each
    /// change. A client that waits for the result is notified by `response` or `lock`.
    var isUrgent: Bool {
        switch self {
        case .learned(let update): !update.concernsOnlyClients
        case .event(let event, _): ![.locked, .unlocked, .queued].contains(event.kind)
        case .collected: false
        default: true
        }
    }
}
