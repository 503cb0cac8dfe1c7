package import HoldfastCalendar
package import HoldfastCore
package import HoldfastGuardCore
package import HoldfastPaxos
package import HoldfastRecords

/// What happened to a host, one thing at a time.
package enum NodeEvent: Equatable, Sendable {
    /// The first event; nothing is done before it.
    case started
    case received(Envelope, from: HostName)
    /// Writes up to and including this number are durable.
    case wrote(through: UInt64)
    /// The time asked for by `Node.nextWakeUp` has come, or any time after it.
    case woke
    /// Whether writes to the disk take too long: heartbeats stop while they do (S11).
    case diskStalled(Bool)
    /// This host advertises another address from now on.
    case addressChanged(String)
    case guardReported(GuardReport)
    /// The connection to the guard ended; `isDead`: its process is known to be gone.
    case guardLost(isDead: Bool)
    /// The guard that said hello last is dead, and none of its processes is left (S10).
    case deadGuardEmptied
    /// A launch that the agent itself could not prepare: the guard never heard of it.
    ///
    /// What is passing doesn't finish a job that never runs again.
    case launchImpossible(RunName, reason: String, isPassing: Bool = false)
    /// A process that entries are bound to has ended (`NodeEffect.watchProcess`).
    case processEnded(ProcessMark)
    case requested(RequestID, NodeRequest)
    /// The rules of a time zone (`NodeEffect.readZone`), or why they can't be read.
    case zoneRead(String, ZoneRules?, failure: String?)
    /// This machine has become a copy of the one that the agent was started in (M4).
    case machineCopied
    /// A message of this host's API to that of another host; opaque here.
    case relay([UInt8], to: HostName)
    case lock(LockEvent)
}

/// The agent's own number for one question of a user.
package typealias RequestID = UInt64

/// What a user asks of the cluster through this host.
///
/// `within` is how long a request may take; `nil`: as long as any (`Node.timeout`).
package enum NodeRequest: Equatable, Sendable {
    /// The register of a key, linearizable (P8).
    case read(Key)
    case change(Key, RequestedChange)
    /// An entry, linearizable (P8).
    case readEntry(EntryID, within: Duration?)
    case changeEntry(EntryID, RequestedEntryChange, within: Duration?)
    /// Every key that has a record, as a majority knows them (P8).
    case listKeys
    /// Has this host know everything that voters know, for a minute: others hear only of their own
    /// keys.
    case learnAll

    /// Forms a cluster of this host alone.
    case found(name: String)
    /// Enters the cluster that has admitted this host.
    case enter(Welcome)
    /// Lets a host into this cluster.
    case admit(Admission)
    case remove(HostName)
    /// Has another key speak for the data directory of this host.
    case rekey(Identifier128)
    /// `nil`: it takes jobs again.
    case drain(HostName, HostRecord.Drain?)
    /// Goes on without hosts that are lost for good, though no majority is left.
    ///
    /// `above` is the highest token that was ever issued, if the operator names one (R7).
    case recover(lost: [HostName], above: Token? = nil)
    /// Puts a part of a backup into this host, which must be in no cluster yet.
    ///
    /// One without rows comes first, and forgets what an earlier attempt has left. The last one has
    /// the options; then `found` begins with what is there.
    case restore([Row], RestoreOptions?)
    /// What a majority held after this register when the backup of this number began (R5).
    ///
    /// The answer `unknown` says that too few voters have it still.
    case backup(UInt64, after: RegisterID?)
    /// How many hosts are to vote, and, unless empty, which.
    case seats(Int, [HostName])
    /// Sets how long a voter may be down before a spare host takes its vote; `nil`: indefinitely.
    case replacementDelay(Duration?)
    /// Spreads the services over the hosts, a few at a time; the answer comes before the first moves.
    ///
    /// A trial only tells what would move.
    case balance(isTrial: Bool)
    /// Is answered once the clocks of the others are known, and so the cluster's time.
    case time
}

extension NodeRequest {
    /// Whether the answer is a `MembershipOutcome`.
    var isAboutMembers: Bool {
        switch self {
        case .found, .enter, .admit, .remove, .drain, .rekey, .seats, .recover, .restore, .balance:
            true
        case .replacementDelay: true
        case .backup, .time: false
        case .read, .change, .readEntry, .changeEntry, .listKeys, .learnAll: false
        }
    }
}

/// What a user asks of an entry.
package enum RequestedEntryChange: Hashable, Sendable {
    case put(EntryPut)
    case delete(EntryDeletion)
}

package enum RequestedChange: Hashable, Sendable {
    case declare(JobSpec)
    case run(JobSpec)
    case remove
    case start
    case stop
    case restart
    case schedule(RequestedScheduleChange)
}

/// What a user asks of a scheduled key.
package enum RequestedScheduleChange: Hashable, Sendable {
    case runNow
    /// A pause without a span lasts until `resume`.
    case pause(for: Duration?, note: String)
    case resume
    case acknowledge(again: Bool)
}
