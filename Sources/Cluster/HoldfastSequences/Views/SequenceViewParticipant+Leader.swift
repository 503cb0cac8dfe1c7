package import HoldfastCore
import HoldfastPaxos

/// The leader's side of the view protocol, in which it is also a member.
///
///     forming:     prepare ──▶ promised ──▶ install ──▶ installed ──▶ opened
///     each batch:  allocate ──▶ grant ──▶ owned ──▶ replicate ──▶ replicated ──▶ committed
///
/// Any message can be lost or repeated, so each handler first checks that it is the expected one.
extension SequenceViewParticipant {
    // MARK: Forming a view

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
            self.leaderState?.setProgress(.preparing(from: next), of: host)
            self.send(.prepare(leader.view, from: next), to: host)
            return
        }
        self.leaderState?.setProgress(.promised, of: host)
        // N1: a host that has not promised may still be allocating numbers in another view.
        // mutant n1AllHavePromised: true
        let isComplete = self.leaderState?.haveAllReached(.promised) == true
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
        self.leaderState?.setProgress(
            .installing(chunk: index, from: cursor, next: chunk.next), of: host)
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
        self.leaderState?.setProgress(.installed, of: host)
        // mutant n1AllHaveInstalled: true
        guard self.leaderState?.haveAllReached(.installed) == true else { return }
        self.leaderState?.isOpen = true
        for host in leader.view.hosts { self.send(.opened(ballot), to: host) }
    }

    // MARK: Allocating numbers

    /// Grants `host` the lowest numbers that no member knows to be in use.
    ///
    /// Each number is granted only once in a view (N3).
    mutating func handleAllocate(
        _ ballot: Ballot, _ batch: UInt64, _ items: [IDSequencePeerMessage.AllocationItem],
        to host: HostName
    ) {
        guard let leader = self.leaderState, leader.serves(host, in: ballot) else { return }
        invariant(leader.progress[host] == .installed, "N1: an open view is installed everywhere")
        if let grant = leader.grants[host], grant.batch >= batch {
            // This is a duplicate request. Resend the grant if it may have been lost, and ignore
            // older batches.
            guard grant.batch == batch else { return }
            return self.send(.grant(ballot, batch: batch, grant.ranges), to: host)
        }
        let grants = items.map { item in
            let map = self.durableState.sequences[item.name]?.map ?? AllocatedIDBallotMap()
            return self.leaderState?.takeNumbers(for: item, notIn: map) ?? []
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
        guard let leader = self.leaderState, leader.serves(owner, in: ballot) else { return }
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

    // MARK: Retransmission

    /// Retransmits the leader's unanswered messages.
    ///
    /// It is called once per heartbeat interval.
    mutating func retransmitAsLeader() {
        guard let leader = self.leaderState else { return }
        if self.leaderState?.advanceTimer() == true { self.retransmitFormation(of: leader) }
        self.retransmitReplications(of: leader)
        self.deliverLoopbackMessages()
    }

    private mutating func retransmitFormation(of leader: SequenceViewLeaderState) {
        for host in leader.view.hosts {
            switch leader.progress[host] {
            case .preparing(let cursor): self.send(.prepare(leader.view, from: cursor), to: host)
            case .installing(let index, let cursor, _):
                self.sendInstall(index, from: cursor, to: host)
            case .promised, .installed, nil: break
            }
        }
    }

    /// Repeats each replication in every second interval.
    private mutating func retransmitReplications(of leader: SequenceViewLeaderState) {
        for owner in leader.view.hosts {
            guard let replication = leader.replications[owner] else { continue }
            self.leaderState?.replications[owner]?.ageHeartbeats += 1
            guard replication.ageHeartbeats % 2 == 1 else { continue }
            let message = IDSequencePeerMessage.replicate(
                leader.view.ballot, owner: owner, batch: replication.batch, replication.gossip)
            for host in leader.view.hosts where replication.pendingHosts.contains(host) {
                self.send(message, to: host)
            }
        }
    }
}
