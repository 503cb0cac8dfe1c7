import HoldfastCore
import HoldfastPaxos

/// A set of mutually reachable hosts that allocate sequence numbers together under one ballot (N1).
struct IDSequenceMembershipView: Hashable, Sendable {
    var ballot: Ballot
    var leader: HostName
    /// The members of the view in name order, including the leader.
    var hosts: [HostName]
    /// Whether the view includes every host of the cluster (N8).
    var includesAllHosts: Bool
}

/// A peer message of the sequence protocol.
enum IDSequencePeerMessage: Hashable, Sendable {
    case heartbeat(SequenceViewHeartbeat)

    // View formation: the leader collects each host's state and distributes the merged state.

    case prepare(IDSequenceMembershipView, from: IDSequenceGossipCursor?)
    case promised(Ballot, incarnation: UInt64, from: IDSequenceGossipCursor?, IDSequenceGossipChunk)
    /// One numbered chunk of the merged state of all members, sent by the leader.
    case install(Ballot, chunk: UInt32, [IDSequenceGossipState], isLast: Bool)
    case installed(Ballot, chunk: UInt32)
    case opened(Ballot)

    // Allocation within a view: the requesting host obtains and persists its numbers, and the
    // leader replicates them to the other members.

    case allocate(Ballot, batch: UInt64, [AllocationItem])
    case grant(Ballot, batch: UInt64, [[ClosedRange<UInt64>]])
    case owned(Ballot, batch: UInt64, [IDSequenceGossipState])
    case replicate(Ballot, owner: HostName, batch: UInt64, [IDSequenceGossipState])
    case replicated(Ballot, owner: HostName, batch: UInt64)
    case committed(Ballot, batch: UInt64)

    /// A request for `count` numbers from one sequence, as part of a batch.
    struct AllocationItem: Hashable, Sendable {
        var name: IDSequenceName
        var count: Int
    }
}

/// The periodic message with which hosts detect each other and announce their leaders (N9).
struct SequenceViewHeartbeat: Hashable, Sendable {
    /// A random number that identifies the sender's process incarnation.
    var incarnation: UInt64
    /// The sequence number of this heartbeat within the sender's incarnation.
    var number: UInt64
    /// The sender's count of heartbeat intervals.
    ///
    /// Peers echo it to confirm that they hear the sender.
    var heartbeatCount: UInt64
    /// A hash of the sender's member list, which reveals disagreement about the membership (N11).
    var membersHash: UInt64
    /// The latest heartbeat count that the sender has received from the receiver.
    var echo: UInt64?
    /// The leader that the sender follows.
    ///
    /// It is the sender itself if it leads, and `nil` if it takes part in no view.
    var leader: HostName?
    var promised: Ballot?
    /// The ballot of the view that the sender has opened as its leader, if any.
    var opened: Ballot?
    /// Whether the receiver must send heartbeats, even if it has no use for them itself (N13).
    var needsHeartbeats: Bool
}
