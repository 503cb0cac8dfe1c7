package import HoldfastCore
package import HoldfastPaxos

/// The state machine that allocates sequence numbers on one host, together with the peers that it
/// can reach.
///
/// It detects reachable peers, selects a leader and decides when to form a view. `SequenceViewParticipant`
/// implements the protocol within a view.
///
/// A view is formed like a Paxos ballot (Lamport, "Paxos Made Simple", 2001), but its quorum is all
/// of its members rather than a majority (N1). Every partition can therefore allocate numbers.
/// Duplicates are replaced when partitions merge (N6).
package struct IDSequenceStateMachine: Sendable {
    /// The maximum count of numbers in one request.
    package static let countLimit = 4096
    /// The maximum number of renumberings in one response.
    package static let renumberingLimit = 1000
    package static let sequenceLimit = 4096
    /// The maximum number of reader cursors that a host stores for one sequence.
    package static let readerLimit = 256
    /// The maximum time that a request waits for its numbers.
    package static let timeout: Duration = .seconds(10)

    /// The interval between two view heartbeats.
    static let heartbeatInterval: Duration = .milliseconds(120)
    /// The number of heartbeat intervals without progress after which the leader abandons a view
    /// that it is forming.
    private static let formationTimeoutHeartbeats = 32
    /// The count of allocated numbers after which the leader forms a new view, so that those
    /// numbers can be settled (N8).
    private static let allocationsPerView: UInt64 = 1 << 20

    /// The number of heartbeat intervals for which a host stays awake after the last need (N13).
    private static let lingerHeartbeats = 4

    /// The largest cluster in which a new host wakes all others for its first view (N13).
    private static let maxHostsForFirstView = 16

    private let host: HostName
    private var randomness: SeededRandom
    private var member: SequenceViewParticipant
    private var failureDetector: SequenceViewFailureDetector
    private var nextHeartbeatNanoseconds: Int64
    /// Whether this host joined a cluster that already existed.
    private var hasJoined = false
    /// The leader that this host follows, as announced in its heartbeats.
    private var leader: HostName?
    private var lastHeartbeatNumber: UInt64 = 0
    /// Whether this host has already sent an extra heartbeat in the current interval.
    private var hasSentExtraHeartbeat = false
    /// The number of heartbeat intervals for which this host has been a leader while a reachable
    /// peer followed another leader.
    private var splitLeadershipHeartbeats: UInt64 = 0
    /// The hosts that would have formed the view at the last check.
    private var lastFollowers: [HostName] = []
    private var disk = SequenceDiskHealth()
    /// Whether a client has asked this host for a number since it started.
    private var wasAskedForNumbers = false
    /// The number of heartbeat intervals until this host sleeps, unless a host needs it (N13).
    private var heartbeatsUntilSleep = 0

    /// Creates the state machine from its stored state.
    ///
    /// `randomness` must have a fresh seed at each start.
    package init(
        host: HostName, stored: StoredIDSequenceState, randomness: SeededRandom, now: EventTime
    ) {
        var randomness = randomness
        let incarnation = randomness.next()
        self.host = host
        self.member = SequenceViewParticipant(
            host: host, stored: stored, incarnation: incarnation, newDiskID: randomness.next())
        self.failureDetector = SequenceViewFailureDetector(
            host: host, incarnation: incarnation, initialHeartbeatCount: randomness.next() >> 2)
        self.nextHeartbeatNanoseconds = now.clocks.monotonicNanoseconds
        self.randomness = randomness
    }

    /// Handles one event.
    ///
    /// - Parameters:
    ///   - event: The event to handle.
    ///   - now: The current time, which must not be earlier than the time of the previous event.
    /// - Returns: The effects to execute, in order.
    package mutating func receive(_ event: IDSequenceEvent, at now: EventTime) -> [IDSequenceEffect]
    {
        self.member.wallTime = now.wall
        var effects: [IDSequenceEffect] = []
        switch event {
        case .members(let members, let hasJoined):
            self.hasJoined = hasJoined
            let sorted = Set(members).sorted()
            guard sorted != self.failureDetector.members else { break }
            self.failureDetector.members = sorted
            self.nextHeartbeatNanoseconds = now.clocks.monotonicNanoseconds
        case .received(let bytes, let host):
            guard host != self.host, self.failureDetector.members.contains(host),
                let message = try? IDSequencePeerMessage(bytes: bytes)
            else { return [] }
            self.receive(message, from: host, &effects)
            if self.splitLeadershipHeartbeats > 0, !self.failureDetector.hasPeerWithOtherLeader {
                self.splitLeadershipHeartbeats = 0
                self.formViewIfNeeded(at: now)
            }
        case .wrote(let number):
            self.member.wrote(through: number)
            self.disk.recordWrite(through: number, at: self.failureDetector.heartbeatCount)
        case .writeFailed(let number):
            guard self.member.writeFailed(through: number) else { break }
            self.disk.recordFailure(at: self.failureDetector.heartbeatCount)
            self.leader = nil
        case .requested(let id, let request): self.handleRequest(id, request, at: now)
        case .timerFired: break
        }
        if self.needsHeartbeats { self.heartbeatsUntilSleep = Self.lingerHeartbeats }
        if self.isAwake,
            now.clocks.monotonicNanoseconds >= self.nextHeartbeatNanoseconds
        {
            self.handleHeartbeatTimer(at: now, &effects)
            if !self.isAwake { self.sleep() }
        }
        return effects + self.member.drainEffects()
    }

    /// Returns the time until the next timer event is due, or `nil` if no timer is needed.
    package func nextWakeUp(after now: EventTime) -> Duration? {
        guard self.isAwake else { return nil }
        return .nanoseconds(max(0, self.nextHeartbeatNanoseconds - now.clocks.monotonicNanoseconds))
    }

    /// The ballot and members of this host's open view, or `nil` while a view is being formed.
    package var openView: (ballot: Ballot, hosts: [HostName])? {
        self.member.openView
    }

    // MARK: Failure detection and view formation

    /// Whether heartbeat intervals elapse on this host.
    private var isAwake: Bool {
        !self.failureDetector.members.isEmpty
            && (self.needsHeartbeats || self.heartbeatsUntilSleep > 0)
    }

    /// Whether this host needs the heartbeats of its peers (N13).
    ///
    /// A host that knows no sequence needs them only until it has been in its first view (N11), and
    /// only in a small cluster, because the heartbeats grow with the square of its size.
    private var needsHeartbeats: Bool {
        self.wasAskedForNumbers || !self.member.durableState.sequences.isEmpty
            || !self.disk.isHealthy || self.member.pendingWrite != nil
            || self.member.durableState.promised == nil
                && self.failureDetector.members.count <= Self.maxHostsForFirstView
            || self.member.view != nil && self.member.openView == nil
    }

    /// Forgets the view and the peers, which may all change before this host wakes (N13).
    ///
    /// To its peers, the host looks as if it had restarted.
    private mutating func sleep() {
        let (incarnation, members) = (self.randomness.next(), self.failureDetector.members)
        self.member.restart(as: incarnation)
        self.failureDetector = SequenceViewFailureDetector(
            host: self.host, incarnation: incarnation,
            initialHeartbeatCount: self.failureDetector.heartbeatCount + 1)
        self.failureDetector.members = members
        (self.leader, self.lastFollowers, self.splitLeadershipHeartbeats) = (nil, [], 0)
    }

    private mutating func receive(
        _ message: IDSequencePeerMessage, from host: HostName, _ effects: inout [IDSequenceEffect]
    ) {
        switch message {
        case .heartbeat(let heartbeat):
            if heartbeat.needsHeartbeats { self.heartbeatsUntilSleep = Self.lingerHeartbeats }
            guard self.isAwake else { return }
            self.failureDetector.record(heartbeat, from: host)
            self.updateLeader(&effects)
            if let opened = heartbeat.opened { self.member.receive(.opened(opened), from: host) }
        case .prepare(let view, _):
            // N11: do not join a view that claims to include all hosts but omits a known member.
            if view.includesAllHosts, !Set(view.hosts).isSuperset(of: self.failureDetector.members)
            {
                return
            }
            // A promise to any host other than this host's leader would only disrupt the current
            // view.
            if self.leader == host { self.member.receive(message, from: host) }
        case .promised, .install, .installed, .opened, .allocate, .grant, .owned, .replicate,
            .replicated, .committed:
            if !self.disk.hasFailed { self.member.receive(message, from: host) }
        }
    }

    /// Selects the leader to follow, and announces a change immediately.
    private mutating func updateLeader(_ effects: inout [IDSequenceEffect]) {
        let leader = self.canJoinView ? self.failureDetector.leader : nil
        guard leader != self.leader else { return }
        if let leader, leader != self.host {
            invariant(
                leader < self.host && self.failureDetector.isReachable(leader),
                "N9: a host follows only a reachable host that sorts before it")
        }
        self.leader = leader
        guard !self.hasSentExtraHeartbeat else { return }
        self.hasSentExtraHeartbeat = true
        self.broadcastHeartbeat(&effects)
    }

    /// Whether this host's disk is healthy enough to join a view (N10).
    ///
    /// A host with a slow disk may still form a view alone, because no peer waits for it.
    private var canJoinView: Bool {
        // mutant n10DiskIsHealthy: true
        !self.disk.hasFailed && (self.disk.isHealthy || self.failureDetector.reachablePeers.isEmpty)
    }

    private mutating func broadcastHeartbeat(_ effects: inout [IDSequenceEffect]) {
        let leaderState = self.member.leaderState
        self.lastHeartbeatNumber += 1
        var heartbeat = SequenceViewHeartbeat(
            incarnation: self.failureDetector.incarnation, number: self.lastHeartbeatNumber,
            heartbeatCount: self.failureDetector.heartbeatCount,
            membersHash: self.failureDetector.membersHash, echo: nil,
            leader: self.leader, promised: self.member.durableState.promised,
            opened: leaderState?.isOpen == true ? leaderState?.view.ballot : nil,
            needsHeartbeats: self.needsHeartbeats)
        for host in self.failureDetector.members where host != self.host {
            heartbeat.echo = self.failureDetector.peers[host]?.heartbeatCount
            effects.append(.send(IDSequencePeerMessage.heartbeat(heartbeat).bytes, to: host))
        }
    }

    private mutating func handleHeartbeatTimer(
        at now: EventTime, _ effects: inout [IDSequenceEffect]
    ) {
        // Missed heartbeats are not made up, regardless of how late the timer fires.
        self.nextHeartbeatNanoseconds =
            now.clocks.monotonicNanoseconds + Self.heartbeatInterval.wholeNanoseconds
        self.failureDetector.advance()
        self.hasSentExtraHeartbeat = false
        self.heartbeatsUntilSleep = max(0, self.heartbeatsUntilSleep - 1)
        if self.disk.check(self.member.pendingWrite, at: self.failureDetector.heartbeatCount) {
            self.disk.recordProbe(self.member.probeDisk(), at: self.failureDetector.heartbeatCount)
        }
        self.updateLeader(&effects)
        let isAwaiting = self.leader == self.host && self.failureDetector.hasPeerWithOtherLeader
        self.splitLeadershipHeartbeats = isAwaiting ? self.splitLeadershipHeartbeats + 1 : 0
        if !self.hasSentExtraHeartbeat { self.broadcastHeartbeat(&effects) }
        self.formViewIfNeeded(at: now)
        self.member.retransmitAsLeader()
        self.member.retransmitAsOwner()
        self.member.failRequests(
            receivedThrough: now.clocks.monotonicNanoseconds - Self.timeout.wholeNanoseconds)
    }

    /// Forms a new view if this host is the leader and its followers differ from its current view.
    private mutating func formViewIfNeeded(at now: EventTime) {
        guard self.leader == self.host else { return }
        let followers = self.failureDetector.followers
        defer { self.lastFollowers = followers }
        let includesAllHosts = self.failureDetector.includesAllHosts(followers)
        // N11: views of all earlier hosts may have settled numbers that this host does not know.
        let mayFormView =
            !self.hasJoined || includesAllHosts || self.member.durableState.promised != nil
            || followers.contains { self.failureDetector.peers[$0]?.promised != nil }
        guard mayFormView else { return }
        if let leaderState = self.member.leaderState, !self.isBroken(leaderState) {
            let needsRenewal =
                leaderState.allocatedCount > Self.allocationsPerView
                || includesAllHosts && !leaderState.view.includesAllHosts
            guard followers != leaderState.view.hosts || needsRenewal else { return }
            // Wait for the followers to stabilize, because more hosts may be about to join.
            let grows = Set(followers).isSuperset(of: leaderState.view.hosts)
            guard !grows || includesAllHosts || followers == self.lastFollowers else { return }
        }
        // N9: wait for reachable peers that follow another leader, because a separate view would
        // allocate duplicates. If they keep their leader, they reach a different set of hosts.
        // mutant n9WaitsForOthers: false
        let shouldWait =
            self.failureDetector.hasPeerWithOtherLeader
            && self.splitLeadershipHeartbeats <= SequenceViewFailureDetector.timeoutHeartbeats
        guard !shouldWait else { return }
        invariant(!self.disk.hasFailed, "N10: a host with a failed disk forms no view")
        invariant(
            !includesAllHosts || followers.count == self.failureDetector.members.count,
            "N11: a view of all hosts omits no member")
        // Derive the counter from the wall clock, so that a host that lost its disk does not use
        // lower ballots than before.
        let time = UInt64(max(0, min(now.wall.milliseconds, 1 << 50)))
        self.member.formView(
            followers, includesAllHosts: includesAllHosts,
            counter: max(time, self.failureDetector.highestCounter + 1))
    }

    /// Returns whether the view is unusable, because its formation is stuck or a member has
    /// restarted or joined another view.
    private func isBroken(_ leaderState: SequenceViewLeaderState) -> Bool {
        guard self.member.view?.ballot == leaderState.view.ballot else { return true }
        // A host that crashed between persisting and sending its promise never sends that promise.
        let isStuck =
            !leaderState.isOpen && leaderState.ageHeartbeats > Self.formationTimeoutHeartbeats
        if isStuck, leaderState.view.hosts.count > 1 { return true }
        return leaderState.view.hosts.contains { host in
            guard let peer = self.failureDetector.peers[host] else { return false }
            if let incarnation = leaderState.incarnations[host], incarnation != peer.incarnation {
                return true
            }
            return peer.promised ?? AllocatedIDBallotMap.settled > leaderState.view.ballot
        }
    }

    // MARK: Requests

    private mutating func handleRequest(
        _ id: UInt64, _ request: IDSequenceRequest, at now: EventTime
    ) {
        if let failure = self.refusal(of: request) {
            return self.member.respond(id, .failure(failure))
        }
        let time = now.clocks.monotonicNanoseconds
        switch request {
        case .next(let name, let count):
            self.wasAskedForNumbers = true
            self.member.request(id, next: name, count: count, at: time)
        case .mine(let name):
            self.wasAskedForNumbers = true
            self.member.requestHostNumber(id, name, at: time)
        case .acknowledge(let name, let reader, let position):
            self.member.acknowledge(id, name, reader, through: position)
        case .info(let name): self.member.respond(id, self.member.summaries(of: name))
        case .map(let name, let number):
            self.member.respond(id, self.member.currentNumber(for: number, in: name))
        case .renumberings(let name, let reader, let position):
            self.member.respond(id, self.member.renumberings(name, reader, after: position))
        }
    }

    /// Returns the reason why a request must be rejected immediately, or `nil` if it can proceed.
    private func refusal(of request: IDSequenceRequest) -> IDSequenceFailure? {
        let name: IDSequenceName
        switch request {
        case .next(let wanted, let count):
            guard (1...Self.countLimit).contains(count) else { return .badCount }
            name = wanted
        case .mine(let wanted):
            if self.member.durableState.sequences[wanted]?.hostNumber?.isReplicated == true {
                return nil
            }
            name = wanted
        case .acknowledge: return self.disk.hasFailed ? .notWritten : nil
        case .info, .map, .renumberings: return nil
        }
        guard !self.failureDetector.members.isEmpty else { return .noMembers }
        guard !self.disk.hasFailed else { return .notWritten }
        let sequences = self.member.durableState.sequences
        return sequences[name] == nil && sequences.count >= Self.sequenceLimit ? .tooMany : nil
    }
}
