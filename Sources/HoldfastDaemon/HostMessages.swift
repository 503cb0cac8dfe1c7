package import HoldfastCore
package import HoldfastGuardCore
package import HoldfastNode
package import HoldfastRecords
package import HoldfastTransport

/// A run that is launched once its port and the number of its host are there.
package struct NumberedLaunch: Sendable {
    var name: RunName
    var epoch: Epoch
    var spec: JobSpec
}

/// What the API asks of the loop that renews the lease.
///
/// Each order costs that loop little, whatever users chose.
package enum HostOrder: Sendable {
    case event(NodeEvent)
    /// Asks for the vitals of the host, then for `looked`.
    case look(UInt64, VitalsDetail)
    /// Bytes for what answers the like of the sender on another host; they leave this room once
    /// they are here.
    case relay([UInt8], to: HostName, RelayRoom)
    /// The number that a launch waits for, or why there is none.
    case launch(NumberedLaunch, Result<UInt64, LaunchImpossible>)
    /// A launch has its port now.
    case goOn(NumberedLaunch)
    /// What a stranger is answered, by the number of its question.
    case answer(UInt64, [UInt8])
    /// A member has shown its key at this address.
    case suppose(HostName, at: PeerAddress)
    /// This host advertises another address from now on.
    case advertise(PeerAddress)
    /// Has the guard begin the stop sequence of these.
    case stop([RunName])
    /// Has the guard end all that it runs, and gives the session back; then `gaveBack` comes.
    case giveBack
    /// Begins with a new session after that.
    case takeUp
}

/// What the loop that renews the lease tells the API, in the order in which it happened.
package enum HostNews: Sendable {
    case learned(Learner.News)
    /// Nobody keeps the records of these any more.
    case forgotten([RegisterID])
    /// Some changes may never be reported by `learned` (X5).
    case missedChanges
    case scheduled(Key, TickCalendar?)
    case vitals(HostVitals)
    case answered(RequestID, NodeResponse)
    /// How late that loop was; comes before `looked` where warnings are wanted.
    case loop(LoopWatch.Figures)
    /// How many commits there were, and how many writes wait for one.
    case disk(commits: UInt64, waiting: Int, slowCommit: HostDiagnosis.SlowCommit?)
    /// Whom the guard runs as, in words.
    case guardPower(String?)
    case looked(UInt64)
    case observed(ObservedEvent, at: WallTime)
    case lock(LockID, LockNews)
    case relayed([UInt8], from: HostName)
    case members([Member])
    /// The connections to and from a host have changed; `nil` if it is no longer a peer.
    case route(HostName, PeerRoute?)
    /// The connection to a host has ended.
    case disconnected(HostName, at: Now)
    /// A host that belongs to no cluster asks something; the number is for the answer.
    case asked(UInt64, StrangerQuestion)
    case gaveBack
    case watchProcess(ProcessMark)
    case readZone(String)
    /// A launch needs a port to listen at.
    case portWanted(NumberedLaunch)
    /// A launch needs the number of this host.
    case numberWanted(NumberedLaunch, HostNumber)
}
