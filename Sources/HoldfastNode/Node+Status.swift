package import HoldfastCore
package import HoldfastGuardCore
package import HoldfastPaxos
import HoldfastSessions

/// What this host can say of itself without asking anybody.
package struct NodeStatus: Hashable, Sendable {
    package enum Session: Hashable, Sendable {
        /// No guard is connected.
        case noGuard
        /// Not all intended voters have agreed on the first configuration.
        case forming
        case opening
        case serving(Epoch, left: Duration?)
        case ending
    }

    package struct Quorum: Hashable, Sendable {
        /// Voters that answered lately, this host included where it votes.
        package var have: Int
        package var need: Int
        package var of: Int

        package init(have: Int, need: Int, of: Int) {
            self.have = have
            self.need = need
            self.of = of
        }

        package var isThere: Bool { self.have >= self.need }
    }

    /// Another host, as this one hears it.
    package struct Peer: Hashable, Sendable {
        package var host: HostName
        /// How long ago anything came from it; `nil`: nothing since the start of this agent.
        package var heard: Duration?
        /// How long ago it answered our session; `nil` when it never did, or we have none.
        package var answered: Duration?
        /// How long ago this voter heard a heartbeat of its session; `nil` when it has none.
        package var renewed: Duration?
        /// Why the two do not work together, in a sentence; `nil` as long as they do.
        package var objection: String?

        package init(
            host: HostName, heard: Duration?, answered: Duration? = nil, renewed: Duration? = nil,
            objection: String? = nil
        ) {
            self.host = host
            self.heard = heard
            self.answered = answered
            self.renewed = renewed
            self.objection = objection
        }

        package func isSilent(for span: Duration) -> Bool {
            guard let heard = self.heard, heard < span else { return true }
            return max(self.answered ?? .zero, self.renewed ?? .zero) >= span
        }
    }

    /// Whether this host votes (D4).
    package enum Vote: Hashable, Sendable {
        case forming
        /// Asking the others what they have seen of this host's directory.
        case asking(answers: Int, need: Int)
        case voting
        /// Never again.
        case amnesic(Amnesia)
    }

    package var session: Session
    package var vote: Vote
    package var quorum: Quorum
    /// How long ago the quorum was found to be lost; `nil` when there is one, or never was.
    package var lostFor: Duration?
    /// In the order of the names.
    package var peers: [Peer]
    /// A host that was not heard for longer than this is missing.
    package var silence: Duration
    package var containment: Containment?
    package var isFenced: Bool
    package var isDiskStalled: Bool
    /// Runs of this host that execute, or are frozen.
    package var runCount: Int
    /// Runs that have ended, without that being known to be chosen.
    package var endedCount: Int
    package var configuration: ClusterConfiguration?
    /// When this host was removed, by the cluster's time, as far as it was told.
    package var removed: WallTime?
    /// The host with an up-to-date replica while only one host votes (R10).
    package var replica: HostName?
    /// The reachable hosts that have rows, the newest data first; empty while there is a quorum.
    package var dataHolders: [DataHolder] = []
    /// The members that a recovery must name as lost (R12); empty while there is a quorum.
    package var silentMembers: [HostName] = []

    package init(
        session: Session, vote: Vote = .voting, quorum: Quorum, lostFor: Duration? = nil,
        peers: [Peer] = [], silence: Duration, containment: Containment?, isFenced: Bool,
        isDiskStalled: Bool = false, runCount: Int, endedCount: Int = 0,
        configuration: ClusterConfiguration? = nil
    ) {
        self.session = session
        self.vote = vote
        self.quorum = quorum
        self.lostFor = lostFor
        self.peers = peers
        self.silence = silence
        self.containment = containment
        self.isFenced = isFenced
        self.isDiskStalled = isDiskStalled
        self.runCount = runCount
        self.endedCount = endedCount
        self.configuration = configuration
    }
}

extension Node {
    /// Whether this host belongs to a cluster.
    package var isFormed: Bool { self.configuration != nil }
    var voterCount: Int { self.configuration?.voters.count ?? self.hosts.count }

    package var quorum: NodeStatus.Quorum {
        let size = self.voterCount
        let need = size / 2 + 1
        let span = self.silence
        guard case .serving(let lease) = self.session.phase,
            lease.start != nil || lease.isPastDeadline(at: self.now.moment)
        else {
            // Without a lease that has begun: whose heartbeats this voter hears.
            let voters = self.configuration?.voters.map(\.host) ?? self.hosts
            let heard = voters.filter { host in
                host == self.settings.host && self.mayVote
                    || self.voter.lastHeard(host).map {
                        self.now.moment.voterElapsed(since: $0) < span
                    } ?? false
            }
            return NodeStatus.Quorum(have: heard.count, need: need, of: size)
        }
        return NodeStatus.Quorum(
            have: lease.heardVoters(within: span, at: self.now.moment), need: need, of: size)
    }

    var silence: Duration { self.settings.lease.heartbeat.scaled(by: 3) }

    package func status(at now: Now) -> NodeStatus {
        let quorum = self.quorum
        // Without a session the end of a loss is not noted, so the history may be out of date.
        let lost = quorum.isThere ? nil : self.quorumHistory.lost
        var status = NodeStatus(
            session: self.sessionStatus(at: now), vote: self.vote, quorum: quorum,
            lostFor: lost.map { now.moment.holderElapsed(since: $0) },
            peers: self.peers(at: now), silence: self.silence,
            containment: self.session.guardLink?.hello.containment,
            isFenced: self.session.guardLink?.isFenced ?? false,
            isDiskStalled: self.session.isDiskStalled,
            runCount: self.runs.liveCount, endedCount: self.runs.ended.count,
            configuration: self.configuration)
        status.removed = self.entrance.removed
        status.replica = self.replicaHost
        if !quorum.isThere {
            status.dataHolders = self.dataHolders
            status.silentMembers = self.silentMembers
        }
        return status
    }

    private func peers(at now: Now) -> [NodeStatus.Peer] {
        var lease: HolderLease?
        if case .serving(let serving) = self.session.phase { lease = serving }
        return self.hosts.filter { $0 != self.settings.host }.map { host in
            NodeStatus.Peer(
                host: host,
                heard: self.otherHosts.lastHeard(host).map {
                    now.moment.holderElapsed(since: $0)
                },
                // Others are not asked.
                answered: (self.configuration?.voter(host)).flatMap { _ in
                    self.lastAnswer(of: host, lease)
                }.map {
                    now.moment.holderElapsed(since: $0)
                },
                renewed: self.voter.lastHeard(host).map { now.moment.voterElapsed(since: $0) },
                objection: self.otherHosts.objection(to: host))
        }
    }

    /// When a host last answered a heartbeat, counted from its sending, or a probe.
    private func lastAnswer(of host: HostName, _ lease: HolderLease?) -> Moment? {
        guard let lease else { return nil }
        let answers = [lease.lastAcknowledged(by: host), self.otherHosts.lastProbeAnswer(of: host)]
        return answers.compactMap(\.self).max { $0.boot < $1.boot }
    }

    private var vote: NodeStatus.Vote {
        guard let configuration = self.configuration else { return .forming }
        switch self.diskMemory.readiness {
        case .unknown: return .asking(answers: 0, need: configuration.majority - 1)
        case .asking(let inquiry):
            return .asking(answers: inquiry.answered.count, need: configuration.majority - 1)
        case .voting: return .voting
        case .amnesic(let amnesia): return .amnesic(amnesia)
        }
    }

    private func sessionStatus(at now: Now) -> NodeStatus.Session {
        guard self.configuration != nil else { return .forming }
        guard self.session.guardLink != nil else { return .noGuard }
        switch self.session.phase {
        case .idle, .examining, .opening, .adopting: return .opening
        case .serving(let lease): return .serving(lease.epoch, left: lease.left(at: now.moment))
        case .retiring, .releasing, .ended: return .ending
        }
    }

    /// Whether the others are being told that this host's session is over.
    package var isReleasing: Bool {
        switch self.session.phase {
        case .retiring, .releasing: true
        case .idle, .examining, .opening, .adopting, .serving, .ended: false
        }
    }

    /// The voters that this host has copy ahead, to propose them next (M11).
    package var preparedConfiguration: ClusterConfiguration? { self.votes.next }

    /// What is known to be chosen: for lists, hints and `--stale` (P10).
    package var knowledge: Learner { self.learner }

    /// When this voter last heard a heartbeat of a host, for people.
    package func lastHeard(_ host: HostName) -> Moment? { self.voter.lastHeard(host) }

    /// Whether a session is chosen closed, for certain.
    package func isClosed(_ session: SessionID) -> Bool { self.learner.isClosed(session) }
}
