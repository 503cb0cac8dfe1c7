package import HoldfastCore
import HoldfastPaxos

/// The state of a sequence view's leader.
///
/// It is kept only in memory, because a restarted leader forms a new view.
struct SequenceViewLeaderState: Hashable, Sendable {
    /// The progress of one host in joining the view.
    enum JoinProgress: Hashable, Sendable {
        case preparing(from: IDSequenceGossipCursor?)
        case promised
        case installing(chunk: UInt32, from: IDSequenceGossipCursor?, next: IDSequenceGossipCursor?)
        case installed
    }

    struct Grant: Hashable, Sendable {
        var batch: UInt64
        var ranges: [[ClosedRange<UInt64>]]
    }

    /// A batch of one host's numbers that the leader is replicating to the other members.
    struct Replication: Hashable, Sendable {
        var batch: UInt64
        var gossip: [IDSequenceGossipState]
        var pendingHosts: Set<HostName>
        var ageHeartbeats = 0
    }

    var view: IDSequenceMembershipView
    var progress: [HostName: JoinProgress]
    /// The incarnation in which each host promised the view.
    var incarnations: [HostName: UInt64] = [:]
    var isOpen = false
    /// The lowest number of each sequence that may still be free.
    var cursors: [IDSequenceName: UInt64] = [:]
    var grants: [HostName: Grant] = [:]
    var replications: [HostName: Replication] = [:]
    /// The last batch of each host that all members have persisted.
    var committedBatches: [HostName: UInt64] = [:]
    var allocatedCount: UInt64 = 0
    /// The number of heartbeat intervals since any host last made progress in joining the view.
    private(set) var ageHeartbeats = 0
    /// The value of `ageHeartbeats` at which unanswered messages are next retransmitted.
    private var retransmissionAgeHeartbeats = 1
    private var backoffHeartbeats = 2

    init(_ view: IDSequenceMembershipView) {
        self.view = view
        self.progress = Dictionary(
            uniqueKeysWithValues: view.hosts.map { ($0, JoinProgress.preparing(from: nil)) })
    }

    mutating func recordProgress() {
        self.backoffHeartbeats = max(2, self.backoffHeartbeats / 2)
        self.ageHeartbeats = 0
        self.retransmissionAgeHeartbeats = self.backoffHeartbeats - 1
    }

    /// Advances the timer by one heartbeat interval, and returns whether to retransmit unanswered
    /// messages.
    ///
    /// Retransmissions back off, because a slow link may still deliver the original.
    mutating func advanceTimer() -> Bool {
        defer { self.ageHeartbeats += 1 }
        guard !self.isOpen, self.ageHeartbeats >= self.retransmissionAgeHeartbeats else {
            return false
        }
        self.backoffHeartbeats = min(2 * self.backoffHeartbeats, 16)
        self.retransmissionAgeHeartbeats = self.ageHeartbeats + self.backoffHeartbeats
        return true
    }
}

extension SequenceViewParticipant {
    /// Starts forming a new view with this host as its leader.
    ///
    /// - Parameters:
    ///   - hosts: The members of the view in name order, including this host.
    ///   - includesAllHosts: Whether the members are all hosts of the cluster.
    ///   - counter: A ballot counter above every counter that this host has seen.
    package mutating func formView(_ hosts: [HostName], includesAllHosts: Bool, counter: UInt64) {
        let counter = max(counter, (self.durableState.promised?.counter ?? 0) + 1)
        guard counter < Limits.counter else { return }
        let view = IDSequenceMembershipView(
            ballot: Ballot(counter: counter, incarnation: self.incarnation), leader: self.host,
            hosts: hosts, includesAllHosts: includesAllHosts)
        self.leaderState = SequenceViewLeaderState(view)
        for host in hosts { self.send(.prepare(view, from: nil), to: host) }
        self.deliverLoopbackMessages()
    }

    /// Handles a host's promise and merges one chunk of its state (N1).
    mutating func handlePromise(
        _ ballot: Ballot, from host: HostName, _ incarnation: UInt64,
        _ cursor: IDSequenceGossipCursor?,
        _ chunk: IDSequenceGossipChunk
    ) {
        guard let leader = self.leaderState, leader.view.ballot == ballot,
            leader.progress[host] == .preparing(from: cursor)
        else { return }
        self.leaderState?.recordProgress()
        self.leaderState?.incarnations[host] = incarnation
        // N3: a number is in use if any member knows that it was allocated.
        // mutant n3AllMapsAreMerged: []
        let gossip = chunk.gossip
        self.durableState.merge(gossip)
        if let next = chunk.next {
            self.leaderState?.progress[host] = .preparing(from: next)
            self.send(.prepare(leader.view, from: next), to: host)
            return
        }
        self.leaderState?.progress[host] = .promised
        // N1: a host that has not promised may still be allocating numbers in another view.
        // mutant n1AllHavePromised: true
        let isComplete = self.leaderState?.progress.values.allSatisfy { $0 == .promised } ?? false
        guard isComplete else { return }
        for host in leader.view.hosts { self.sendInstall(0, from: nil, to: host) }
    }

    private mutating func sendInstall(
        _ index: UInt32, from cursor: IDSequenceGossipCursor?, to host: HostName
    ) {
        guard let ballot = self.leaderState?.view.ballot else { return }
        let chunk =
            host == self.host
            ? IDSequenceGossipChunk() : self.durableState.gossipChunk(from: cursor)
        self.leaderState?.progress[host] = .installing(
            chunk: index, from: cursor, next: chunk.next)
        self.send(
            .install(ballot, chunk: index, chunk.gossip, isLast: chunk.next == nil), to: host)
    }

    /// Handles a host's acknowledgment of one chunk of the merged state.
    ///
    /// The view opens when every member has persisted all chunks (N1).
    mutating func handleInstalled(_ ballot: Ballot, _ index: UInt32, by host: HostName) {
        guard let leader = self.leaderState, leader.view.ballot == ballot,
            case .installing(index, _, let next) = leader.progress[host]
        else { return }
        self.leaderState?.recordProgress()
        if let next { return self.sendInstall(index + 1, from: next, to: host) }
        self.leaderState?.progress[host] = .installed
        // mutant n1AllHaveInstalled: true
        guard self.leaderState?.progress.values.allSatisfy({ $0 == .installed }) == true else {
            return
        }
        self.leaderState?.isOpen = true
        for host in leader.view.hosts { self.send(.opened(ballot), to: host) }
    }

    /// Grants `host` the lowest numbers that no member knows to be in use.
    ///
    /// Each number is granted only once in a view (N3).
    mutating func handleAllocate(
        _ ballot: Ballot, _ batch: UInt64, _ items: [IDSequencePeerMessage.AllocationItem],
        to host: HostName
    ) {
        guard let leader = self.leaderState, leader.isOpen, leader.view.ballot == ballot,
            leader.progress[host] != nil
        else { return }
        invariant(leader.progress[host] == .installed, "N1: an open view is installed everywhere")
        if let grant = leader.grants[host], grant.batch >= batch {
            // This is a duplicate request. Resend the grant if it may have been lost, and ignore
            // older batches.
            guard grant.batch == batch else { return }
            return self.send(.grant(ballot, batch: batch, grant.ranges), to: host)
        }
        var grants: [[ClosedRange<UInt64>]] = []
        for item in items {
            let start = self.leaderState?.cursors[item.name] ?? 1
            let ranges = (self.durableState.sequences[item.name]?.map ?? AllocatedIDBallotMap())
                .free(from: start, count: item.count)
            guard ranges.total == item.count, let last = ranges.last?.upperBound else {
                grants.append([])
                continue
            }
            let map = self.durableState.sequences[item.name]?.map
            invariant(
                ranges.allSatisfy { $0.lowerBound >= start && map?.span(of: $0.lowerBound) == nil },
                "N3: a granted number is neither known to be in use nor granted before")
            // mutant n3EachOnce: start
            self.leaderState?.cursors[item.name] = last + 1
            self.leaderState?.allocatedCount += UInt64(item.count)
            grants.append(ranges)
        }
        self.leaderState?.grants[host] = SequenceViewLeaderState.Grant(
            batch: batch, ranges: grants)
        self.send(.grant(ballot, batch: batch, grants), to: host)
    }

    /// Replicates the numbers that `owner` has persisted as its own to the other members of the
    /// view (N4).
    mutating func replicate(
        _ ballot: Ballot, _ batch: UInt64, _ gossip: [IDSequenceGossipState], of owner: HostName
    ) {
        guard let leader = self.leaderState, leader.isOpen, leader.view.ballot == ballot,
            leader.progress[owner] != nil
        else { return }
        if leader.committedBatches[owner] == batch {
            return self.send(.committed(ballot, batch: batch), to: owner)
        }
        guard leader.replications[owner]?.batch != batch else { return }
        // mutant n4DurableOnAllMembers: []
        let others = leader.view.hosts.filter { $0 != owner }
        self.leaderState?.replications[owner] = SequenceViewLeaderState.Replication(
            batch: batch, gossip: gossip, pendingHosts: Set(others))
        for host in others {
            self.send(.replicate(ballot, owner: owner, batch: batch, gossip), to: host)
        }
        if others.isEmpty { self.commitBatch(ballot, batch, of: owner) }
    }

    /// Records that `host` has persisted a batch of `owner`, and commits the batch when all members
    /// have done so.
    mutating func handleReplicated(
        _ ballot: Ballot, _ batch: UInt64, of owner: HostName, by host: HostName
    ) {
        guard self.leaderState?.view.ballot == ballot,
            self.leaderState?.replications[owner]?.batch == batch
        else { return }
        self.leaderState?.replications[owner]?.pendingHosts.remove(host)
        if self.leaderState?.replications[owner]?.pendingHosts.isEmpty == true {
            self.commitBatch(ballot, batch, of: owner)
        }
    }

    private mutating func commitBatch(_ ballot: Ballot, _ batch: UInt64, of owner: HostName) {
        invariant(
            self.leaderState?.replications[owner]?.pendingHosts.isEmpty == true,
            "N4: a batch is committed only when it is durable on all members")
        self.leaderState?.replications[owner] = nil
        self.leaderState?.committedBatches[owner] = batch
        self.send(.committed(ballot, batch: batch), to: owner)
    }

    /// Retransmits the leader's unanswered messages.
    ///
    /// It is called once per heartbeat interval.
    mutating func retransmitAsLeader() {
        guard let leader = self.leaderState else { return }
        let ballot = leader.view.ballot
        if self.leaderState?.advanceTimer() == true {
            for host in leader.view.hosts {
                switch leader.progress[host] {
                case .preparing(let cursor):
                    self.send(.prepare(leader.view, from: cursor), to: host)
                case .installing(let index, let cursor, _):
                    self.sendInstall(index, from: cursor, to: host)
                case .promised, .installed, nil: break
                }
            }
        }
        for owner in leader.view.hosts {
            guard let replication = leader.replications[owner] else { continue }
            self.leaderState?.replications[owner]?.ageHeartbeats += 1
            guard replication.ageHeartbeats % 2 == 1 else { continue }
            for host in leader.view.hosts where replication.pendingHosts.contains(host) {
                self.send(
                    .replicate(ballot, owner: owner, batch: replication.batch, replication.gossip),
                    to: host)
            }
        }
        self.deliverLoopbackMessages()
    }
}
