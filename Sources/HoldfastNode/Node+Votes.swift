import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// A change of the voters that this host sees to.
struct Votes: Sendable {
    var change: Node.VoteChange?
    /// Until when hosts get no seat that could not take one, on the monotonic clock.
    var unfit: [HostName: Int64] = [:]
    /// Data directories that have forgotten something, by their hosts.
    var forgetful: [HostName: AcceptorID] = [:]
}

/// Who votes: the seats follow the hosts that there are.
///
/// Any voter may propose a change; the register of the successor decides (M1).
extension Node {
    private static let interval = Duration.seconds(1)
    private static let changeInterval = Duration.milliseconds(20)
    /// How long the next voters may take to copy everything ahead.
    private static let changeLimit = Duration.seconds(60)
    /// In one of so many looks another voter than the first acts.
    private static let turns: UInt64 = 10
    private static let aheadSpan = Duration.seconds(1)
    /// For so long a host that could not copy everything counts as down.
    private static let unfitSpan = Duration.seconds(300)
    /// For so long a host that has joined may take until it is up.
    private static let comingSpan = Duration.seconds(60)

    /// A change of the voters that this host prepares.
    struct VoteChange: Sendable {
        let attempt: UInt64
        let next: ClusterConfiguration
        /// Until when the word of a host counts that it lacks little, on the monotonic clock.
        var ahead: [HostName: Int64] = [:]
        let expires: Int64
        var isProposed = false
        /// Whoever asked for it.
        var requests: [RequestID] = []
    }

    /// Looks whether other hosts should vote.
    mutating func considerVotes() {
        self.outbox.setTimer(.votes, after: Self.interval)
        if let change = self.votes.change, self.hasSuccessors,
            change.next.version <= self.configuration?.version ?? 0
        {
            self.endVoteChange()
        }
        guard let configuration = self.configuration, self.seesToVotes,
            self.quorumHistory.isThere, self.hasListened, self.votes.change == nil
        else { return }
        let voters = Electorate.plan(
            configuration.voters, self.electoralCandidates, seats: configuration.seats)
        let next =
            voters == configuration.voters
            ? self.mayVote ? self.sweep : nil
            : configuration.next(voters: voters, seats: configuration.seats)
        guard let next, self.isOurTurn(among: self.stewards) else { return }
        self.beginVoteChange(to: next)
    }

    /// Whether a seat belongs to a host that was not removed, and not replaced either.
    func belongs(_ seat: ClusterConfiguration.Voter) -> Bool {
        self.membership.standing(of: seat.host, seat.acceptor) == .member
    }

    /// The hosts that see to who votes, by name: the voters that are up (M12).
    ///
    /// All of them may have been removed before others had their seats: then the other hosts do.
    private var stewards: [HostName] {
        let voters = self.configuration?.voters ?? []
        let present = voters.filter { self.belongs($0) && self.isUp($0.host) }.map(\.host)
        guard present.isEmpty else { return present }
        return self.membership.members.filter { !$0.isLeaving && self.isUp($0.host) }.map(\.host)
    }

    private var seesToVotes: Bool { self.stewards.contains(self.settings.host) }

    /// Whether this host is to bring a change about; two that think so do no harm.
    ///
    /// The first does. If something keeps it from that, another one does after a while.
    private mutating func isOurTurn(among stewards: [HostName]) -> Bool {
        stewards.first == self.settings.host
            || self.outbox.randomness.next() % max(Self.turns, UInt64(stewards.count)) == 0
    }

    /// Whether this host has belonged to the cluster for long enough to know who is up.
    var hasListened: Bool {
        guard let since = self.entrance.listensSince else { return false }
        return self.now.moment.voterElapsed(since: since) >= self.silence
    }

    /// Whether the session of a host is open, and it is heard.
    func isUp(_ host: HostName) -> Bool {
        if host == self.settings.host { return self.ownSession != nil }
        guard self.learner.sessions[host]?.record.isOpen == true else { return false }
        // A host without a vote hears voters only.
        return !self.hasVote || self.isHeard(host)
    }

    /// Whether anything has come from a host lately.
    func isHeard(_ host: HostName) -> Bool {
        guard let heard = self.otherHosts.lastHeard(host) else { return false }
        return self.now.moment.voterElapsed(since: heard) < self.silence
    }

    /// All hosts, as the plan of the votes sees them.
    var electoralCandidates: [Electorate.Candidate] {
        self.membership.members.compactMap { member in
            let record = self.membership.record(of: member.host)
            guard record?.isMember ?? true else { return nil }
            let age = record.map { self.wall.milliseconds - $0.since.milliseconds } ?? .max
            let labels = self.learner.sessions[member.host]?.record.details?.labels ?? []
            let voter = ClusterConfiguration.Voter(host: member.host, acceptor: member.acceptor)
            var candidate = Electorate.Candidate(
                voter: voter,
                isUp: self.isUp(member.host) && self.hasSource(voter)
                    && self.votes.unfit[member.host].map { self.outbox.hasExpired($0) } ?? true,
                isComing: age < Self.comingSpan.wholeNanoseconds / 1_000_000,
                zone: labels.first { $0.name == "zone" }?.value)
            candidate.hasForgotten = self.votes.forgetful[member.host] == member.acceptor
            return candidate
        }
    }

    /// Whether there is a voter that a host can ask for its rows: not one of its own name (M12).
    private func hasSource(_ next: ClusterConfiguration.Voter) -> Bool {
        self.configuration?.voters.contains { $0 == next || $0.host != next.host } ?? true
    }

    // MARK: One change (M11)

    mutating func beginVoteChange(
        to next: ClusterConfiguration, for request: RequestID? = nil
    ) {
        self.votes.change = VoteChange(
            attempt: self.outbox.nextNumber(), next: next,
            expires: self.outbox.deadline(after: Self.changeLimit),
            requests: [request].compactMap(\.self))
        self.pushVoteChange()
    }

    /// Has the next voters copy everything ahead, again and again until they lack little.
    mutating func pushVoteChange() {
        guard let change = self.votes.change, !change.isProposed else { return }
        guard self.hasSuccessors || self.outbox.hasExpired(change.expires) else {
            return self.outbox.setTimer(.voteChange, after: Self.changeInterval)
        }
        guard !self.outbox.hasExpired(change.expires),
            change.next.version == self.configuration.map({ $0.version + 1 }),
            // One of them may have been replaced meanwhile, under the same name.
            change.next.voters.allSatisfy({
                self.membership.acceptor(of: $0.host) == $0.acceptor && self.hasSource($0)
            })
        else { return self.endVoteChange() }
        self.outbox.setTimer(.voteChange, after: Self.changeInterval)
        self.noteLeaving(change.next)
        for voter in change.next.voters {
            self.outbox.send(.copyAhead(attempt: change.attempt), to: voter.host)
        }
    }

    /// Sees to it that a host which loses its vote still belongs to the cluster.
    private mutating func noteLeaving(_ next: ClusterConfiguration) {
        for voter in next.before where next.voter(voter.host) == nil {
            let register = RegisterID.host(voter.host)
            guard self.membership.record(of: voter.host) == nil,
                !self.proposals.isQueued(.learn, at: register)
            else { continue }
            let address = self.membership.members.first { $0.host == voter.host }?.address ?? ""
            self.submit(
                .host(
                    .admit(
                        voter.acceptor, address: address, replaces: false,
                        request: self.outbox.randomness.nextIdentifier(), at: self.wall)),
                to: register, for: .learn, within: .seconds(2))
        }
    }

    mutating func isAhead(_ attempt: UInt64, _ isAhead: Bool, _ host: HostName) {
        guard var change = self.votes.change, change.attempt == attempt, !change.isProposed else {
            return
        }
        change.ahead[host] = isAhead ? self.outbox.deadline(after: Self.aheadSpan) : nil
        // One that has said so may have died since.
        change.ahead = change.ahead.filter { !self.outbox.hasExpired($0.value) }
        self.votes.change = change
        let next = change.next
        guard next.voter(host)?.acceptor == self.membership.acceptor(of: host) else { return }
        let joiners = next.voters.filter { !next.before.contains($0) }
        let isKnown = next.before.allSatisfy {
            next.voter($0.host) != nil || self.membership.record(of: $0.host) != nil
        }
        // mutant m11CopiedAhead: true
        let isReady =
            joiners.allSatisfy { change.ahead[$0.host] != nil }
            && change.ahead.count >= next.majority
        guard isKnown, isReady else { return }
        self.votes.change?.isProposed = true
        self.outbox.timers.cancel(.voteChange)
        self.submit(
            .succession(next), to: .successor, for: .succession,
            within: self.settings.requestTimeout)
    }

    /// The register of the successor has an answer.
    mutating func didPropose(_ outcome: ChangeOutcome) {
        switch outcome {
        // Whichever won, it is learned with its record.
        case .won, .refused(.succession, _): break
        case .refused, .unknown, .notProposed: self.endVoteChange()
        }
    }

    /// Answers whoever asked for the change, which has come about or not.
    mutating func endVoteChange() {
        guard let change = self.votes.change else { return }
        self.votes.change = nil
        self.outbox.timers.cancel(.voteChange)
        guard let configuration = self.configuration else { return }
        let outcome: MembershipOutcome =
            if configuration == change.next {
                .done(configuration)
            } else if configuration.version >= change.next.version {
                .refused(.overtaken(configuration))
            } else if change.isProposed {
                .unknown
            } else {
                .refused(.notAhead(self.missing(in: change)))
            }
        if case .refused(.notAhead(let hosts)) = outcome {
            // Another host gets the seat meanwhile.
            for host in hosts {
                self.votes.unfit[host] = self.outbox.deadline(after: Self.unfitSpan)
            }
        }
        for request in change.requests {
            self.outbox.add(.respond(request, .membership(outcome)))
        }
    }

    /// The next voters that have not copied everything yet.
    private func missing(in change: VoteChange) -> [HostName] {
        change.next.voters.map(\.host).filter { change.ahead[$0] == nil }
    }
}
