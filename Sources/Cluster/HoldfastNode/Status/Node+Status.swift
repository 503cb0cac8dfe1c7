package import HoldfastCore
package import HoldfastGuardCore
package import HoldfastPaxos
package import HoldfastSessions

/// The status of a node, computed from local state without contacting other hosts.
package struct NodeStatus: Hashable, Sendable {
    package enum Session: Hashable, Sendable {
        /// No guard is connected.
        case noGuard
        /// This host has no cluster configuration yet.
        case forming
        case opening
        case serving(Epoch, remaining: Duration?)
        case ending
    }

    package struct Quorum: Hashable, Sendable {
        /// The number of voters that responded recently, including this host if it votes.
        package var reachable: Int
        package var required: Int
        package var total: Int
        /// Whether the voter responds but cannot commit to the external store (V12).
        ///
        /// It then does not count as reachable, because nothing can be decided.
        package var awaitsStore = false

        package init(reachable: Int, required: Int, total: Int) {
            self.reachable = reachable
            self.required = required
            self.total = total
        }

        package var isAvailable: Bool { self.reachable >= self.required }
        /// Whether running jobs and lock holders can continue.
        package var renewsLeases: Bool { self.isAvailable || self.awaitsStore }

        /// Describes what runs and what waits while `awaitsStore` is true.
        package static let outageEffect =
            "running jobs and locks continue, but all starts, ticks, tasks and requests wait"
    }

    /// The reachability of another host, as observed by this host.
    package struct Peer: Hashable, Sendable {
        package var host: HostName
        /// The time since the peer's last message, or `nil` if none has arrived since this agent
        /// started.
        ///
        /// Non-voters send each other nothing while they are idle. Between two of them, it is zero
        /// while the peer has a session, and otherwise an estimate from the end of that session.
        package var sinceLastMessage: Duration?
        /// The time since the peer last responded to a heartbeat or probe.
        ///
        /// It is `nil` if the peer never did, or if this host has no session.
        package var sinceLastResponse: Duration?
        /// The time since this voter last received a heartbeat from the peer, or `nil` if the peer
        /// has no session.
        package var sinceLastHeartbeat: Duration?
        /// The reason why this host rejects the peer's messages, or `nil` if it accepts them.
        package var rejectionReason: String?
        /// The shortest recent round trip, or `nil` if the two hosts have not exchanged messages.
        package var roundTrip: Duration?
        /// A voter that reaches the peer although this host does not, if there is one (P19).
        package var reachedBy: HostName?

        package init(
            host: HostName, sinceLastMessage: Duration?, sinceLastResponse: Duration? = nil,
            sinceLastHeartbeat: Duration? = nil,
            rejectionReason: String? = nil
        ) {
            self.host = host
            self.sinceLastMessage = sinceLastMessage
            self.sinceLastResponse = sinceLastResponse
            self.sinceLastHeartbeat = sinceLastHeartbeat
            self.rejectionReason = rejectionReason
        }

        package func isUnreachable(for timeout: Duration) -> Bool {
            guard let elapsed = self.sinceLastMessage, elapsed < timeout else { return true }
            return max(self.sinceLastResponse ?? .zero, self.sinceLastHeartbeat ?? .zero) >= timeout
        }
    }

    /// The state of the disk verification that determines whether this host may vote (D4).
    package enum VotingState: Hashable, Sendable {
        case forming
        /// This host is asking its peers for their watermarks of its data directory.
        case verifying(responses: Int, required: Int)
        case voting
        /// The disk has lost writes, so this host never votes again.
        case amnesic(Amnesia)
    }

    package var session: Session
    package var votingState: VotingState
    package var quorum: Quorum
    /// The time since the loss of the quorum was detected.
    ///
    /// It is `nil` if there is a quorum, or if there never was one.
    package var quorumLostFor: Duration?
    /// The other members, sorted by name.
    package var peers: [Peer]
    /// The time without a message after which a host counts as unreachable.
    package var livenessTimeout: Duration
    package var containment: Containment?
    /// The text of `GuardHello.cgroupFailure`.
    package var cgroupFailure: String?
    package var isFenced: Bool
    package var isDiskStalled: Bool
    /// Whether a directory has been stalled for eight seconds, so that work is placed elsewhere (D6).
    package var hasFailedDisk = false
    /// The number of local runs that are executing or frozen.
    package var runCount: Int
    /// The number of local runs that have ended but whose end is not yet known to be chosen.
    package var endedCount: Int
    package var configuration: ClusterConfiguration?
    /// The cluster time at which this host was removed, if a peer has reported its removal.
    package var removedAt: WallTime?
    /// The host that has an up-to-date replica while the cluster has a sole voter (R10).
    package var replica: HostName?
    /// The reachable hosts that have rows, newest data first.
    ///
    /// The list is empty while there is a quorum.
    package var recoverySources: [RecoverySource] = []
    /// The members that a recovery must declare lost (R12).
    ///
    /// The list is empty while there is a quorum.
    package var unreachableMembers: [HostName] = []
    /// The state of the external store, or `nil` on the built-in engine.
    package var store: StoreHealth?
    /// The settings with which this host's lease was granted, or else those of the next one (M19).
    package var lease = LeaseSettings.defaults()

    package init(
        session: Session, votingState: VotingState = .voting, quorum: Quorum,
        quorumLostFor: Duration? = nil,
        peers: [Peer] = [], livenessTimeout: Duration, containment: Containment?, isFenced: Bool,
        isDiskStalled: Bool = false, runCount: Int, endedCount: Int = 0,
        configuration: ClusterConfiguration? = nil
    ) {
        self.session = session
        self.votingState = votingState
        self.quorum = quorum
        self.quorumLostFor = quorumLostFor
        self.peers = peers
        self.livenessTimeout = livenessTimeout
        self.containment = containment
        self.isFenced = isFenced
        self.isDiskStalled = isDiskStalled
        self.runCount = runCount
        self.endedCount = endedCount
        self.configuration = configuration
    }
}

extension NodeStatus {
    /// The voters that are needed for a quorum, and from which no message has arrived recently.
    package var silentVoters: [HostName] {
        let silent = self.peers.filter {
            $0.sinceLastMessage.map { $0 >= self.livenessTimeout } ?? true
        }.map(\.host)
        let lost = self.configuration?.voters.map(\.host).filter(silent.contains) ?? []
        // Until a new voter has the rows, the previous voters are needed too.
        guard lost.isEmpty, !self.recoverySources.isEmpty,
            !self.recoverySources.contains(where: \.isVoter)
        else { return lost }
        return self.configuration?.previousVoters.map(\.host).filter(silent.contains) ?? []
    }
}

extension Node {
    /// Whether this host belongs to a cluster.
    package var isInCluster: Bool { self.configuration != nil }
    var voterCount: Int { self.configuration?.voters.count ?? self.hosts.count }

    package var quorum: NodeStatus.Quorum {
        var quorum = self.respondingVoters
        if quorum.isAvailable, self.externalStore.outage(at: self.now.clocks) != nil {
            (quorum.reachable, quorum.awaitsStore) = (0, true)
        }
        return quorum
    }

    private var respondingVoters: NodeStatus.Quorum {
        let size = self.voterCount
        let required = size / 2 + 1
        // V11: the newest acknowledgment ages while the next one waits for a slow commit.
        let timeout = self.livenessTimeout + self.externalStore.commitTime
        guard case .serving(let lease) = self.session.phase,
            lease.start != nil || lease.isPastDeadline(at: self.now.clocks)
        else {
            // Before a lease has started, count the voters whose heartbeats this host receives.
            let voters = self.configuration?.voters.map(\.host) ?? self.hosts
            let reachableVoters = voters.filter { host in
                host == self.settings.host && self.mayVote
                    || self.sessionVoter.lastHeard(host).map {
                        self.now.clocks.voterElapsed(since: $0) < timeout
                    } ?? false
            }
            return NodeStatus.Quorum(
                reachable: reachableVoters.count, required: required, total: size)
        }
        return NodeStatus.Quorum(
            reachable: lease.responsiveVoterCount(within: timeout, at: self.now.clocks),
            required: required, total: size)
    }

    var livenessTimeout: Duration { self.settings.lease.heartbeatInterval.scaled(by: 3) }

    package func status(at now: EventTime) -> NodeStatus {
        let quorum = self.quorum
        // Without a session, the return of the quorum is not recorded promptly, so the history may
        // be stale.
        let lost = quorum.isAvailable ? nil : self.quorumHistory.lostAt
        var status = NodeStatus(
            session: self.sessionStatus(at: now), votingState: self.votingState, quorum: quorum,
            quorumLostFor: lost.map { now.clocks.holderElapsed(since: $0) },
            peers: self.peers(at: now), livenessTimeout: self.livenessTimeout,
            containment: self.session.guardLink?.hello.containment,
            isFenced: self.session.guardLink?.isFenced ?? false,
            isDiskStalled: self.session.isDiskStalled,
            runCount: self.runs.liveCount, endedCount: self.runs.ended.count,
            configuration: self.configuration)
        status.cgroupFailure = self.session.guardLink?.hello.cgroupFailure
        status.hasFailedDisk = self.session.reportsFailedDisk
        status.removedAt = self.admissions.removedAt
        status.lease = self.session.grantedSettings
        status.store = self.storeHealth(at: now.clocks)
        status.replica = self.replicaHost
        if !quorum.isAvailable {
            status.recoverySources = self.recoverySources
            status.unreachableMembers = self.unreachableMembers
        }
        return status
    }

    private func peers(at now: EventTime) -> [NodeStatus.Peer] {
        // Without a quorum, the session records may be out of date.
        let judgesBySession = !self.isVoter && self.quorum.renewsLeases
        return self.hosts.filter { $0 != self.settings.host }.map { host in
            var peer = NodeStatus.Peer(
                host: host,
                sinceLastMessage: self.silence(of: host, bySession: judgesBySession, at: now),
                sinceLastResponse: self.lastResponse(of: host).map {
                    now.clocks.holderElapsed(since: $0)
                },
                sinceLastHeartbeat: (self.isVoter ? self.sessionVoter.lastHeard(host) : nil).map {
                    now.clocks.voterElapsed(since: $0)
                },
                rejectionReason: self.peerLiveness.rejectionReason(for: host))
            peer.roundTrip = self.failureDetector.roundTrip(to: host)?.shortest
            if let link = self.outbox.brokenLinks[host],
                link.untilNanoseconds > now.clocks.monotonicNanoseconds
            {
                peer.reachedBy = link.relay
            }
            return peer
        }
    }

    /// Returns the value of `NodeStatus.Peer.sinceLastMessage`.
    private func silence(of host: HostName, bySession: Bool, at now: EventTime) -> Duration? {
        let direct = self.peerLiveness.lastMessage(from: host).map(now.clocks.holderElapsed(since:))
        guard bySession, self.configuration?.voter(host) == nil,
            self.peerLiveness.rejectionReason(for: host) == nil,
            let session = self.learner.sessions[host]
        else { return direct }
        guard !session.record.isOpen else { return .zero }
        let estimate =
            now.clocks.holderElapsed(since: session.learnedAt) + self.settings.lease.leaseDuration
        return min(direct ?? estimate, estimate)
    }

    /// Returns when a host last responded to a probe or a heartbeat.
    ///
    /// For a heartbeat, this is the time at which it was sent. For a voter that never responded, it
    /// is the time since which a response was expected. Only voters receive heartbeats and probes.
    func lastResponse(of host: HostName) -> ClockReading? {
        guard self.configuration?.voter(host) != nil, case .serving(let lease) = self.session.phase
        else { return nil }
        let responses = [
            lease.lastAcknowledged(by: host), self.peerLiveness.lastProbeResponse(from: host),
            self.voterChange.start(of: self.responseTerm),
        ]
        return responses.compactMap(\.self).max { $0.bootNanoseconds < $1.bootNanoseconds }
    }

    private var votingState: NodeStatus.VotingState {
        guard let configuration = self.configuration else { return .forming }
        switch self.rollbackDetector.readiness {
        case .unknown: return .verifying(responses: 0, required: configuration.majority - 1)
        case .verifying(let query):
            return .verifying(
                responses: query.responded.count, required: configuration.majority - 1)
        case .voting: return .voting
        case .amnesic(let amnesia): return .amnesic(amnesia)
        }
    }

    private func sessionStatus(at now: EventTime) -> NodeStatus.Session {
        guard self.configuration != nil else { return .forming }
        guard self.session.guardLink != nil else { return .noGuard }
        switch self.session.phase {
        case .idle, .reading, .opening, .adopting: return .opening
        case .serving(let lease):
            return .serving(lease.epoch, remaining: lease.remaining(at: now.clocks))
        case .retiring, .releasing, .ended: return .ending
        }
    }

    /// Whether this host is retiring or releasing its session.
    package var isReleasing: Bool {
        switch self.session.phase {
        case .retiring, .releasing: true
        case .idle, .reading, .opening, .adopting, .serving, .ended: false
        }
    }

    /// The next configuration that this host is preparing or has proposed (M11).
    package var preparedConfiguration: ClusterConfiguration? { self.voterChange.next }

    /// The cache of chosen records, which serves listings, hints and `--stale` reads (P10).
    package var cache: Learner { self.learner }

    /// Returns when this voter last received a heartbeat from a host, for diagnostics.
    package func lastHeartbeat(from host: HostName) -> ClockReading? {
        self.sessionVoter.lastHeard(host)
    }

    /// Returns whether the close of a session is known to be chosen.
    package func isClosed(_ session: SessionID) -> Bool { self.learner.isClosed(session) }
}
