import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// Who votes: the seats follow the hosts that there are.
///
/// Any voter may propose a change; the register of the successor decides (M1).
extension Node {
    private static let interval = Duration.seconds(1)
    /// In one of so many looks another voter than the first acts.
    private static let turns: UInt64 = 10
    /// For so long a host that has joined may take until it is up.
    private static let comingSpan = Duration.seconds(60)

    /// Looks whether other hosts should vote.
    mutating func considerVotes() {
        self.outbox.setTimer(.votes, after: Self.interval)
        self.observeDownVoters()
        self.considerReplica()
        if let next = self.votes.next, self.hasSuccessors,
            next.version <= self.configuration?.version ?? 0
        {
            self.endVoteChange()
        }
        guard let configuration = self.configuration, self.seesToVotes,
            self.quorumHistory.isThere, self.hasListened, self.votes.next == nil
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

    /// Measures how long each voter has been down (M13).
    ///
    /// Only a majority can close a session, so a host that merely cannot reach a voter does not count
    /// it as down. Time without a quorum does not count, because no host can open a session then.
    private mutating func observeDownVoters() {
        let down = (self.configuration?.voters ?? []).filter { self.hasNoSession($0.host) }
        self.votes.observe(
            down: down, at: self.now.moment,
            limit: self.quorumHistory.isThere ? Self.interval * 2 : .zero)
    }

    private func hasNoSession(_ host: HostName) -> Bool {
        self.learner.sessions[host]?.record.isOpen != true
    }

    /// The text of the event for a new configuration.
    func describeVoters(of configuration: ClusterConfiguration) -> String {
        func list(_ voters: [ClusterConfiguration.Voter]) -> String {
            voters.map(\.host.text).joined(separator: ", ")
        }
        let text = "version \(configuration.version): \(list(configuration.voters))"
        let added = configuration.voters.filter { !configuration.before.contains($0) }
        let down = configuration.before.filter {
            !configuration.voters.contains($0) && self.belongs($0)
                && self.learner.sessions[$0.host]?.record.isOpen == false
        }
        guard !added.isEmpty, !down.isEmpty else { return text }
        return text + "; \(list(added)) replaced \(list(down)), which "
            + (down.count == 1 ? "is down" : "are down")
    }

    /// Changes the replacement delay of the whole cluster (M13); `nil` turns replacement off.
    mutating func setReplacementDelay(_ delay: Duration?, _ id: RequestID) {
        guard let configuration = self.configuration else { return }
        guard self.quorum.isThere else {
            return self.outbox.add(.respond(id, .membership(.noQuorum)))
        }
        guard self.votes.next == nil else { return self.refuse(id, .busy) }
        guard delay != configuration.replacementDelay else {
            return self.outbox.add(.respond(id, .membership(.done(configuration))))
        }
        var next = configuration.next(voters: configuration.voters, seats: configuration.seats)
        next.replacementDelay = delay
        self.beginVoteChange(to: next, for: id)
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
        self.entrance.hasListened(for: self.silence, at: self.now.moment)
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
                    && self.votes.isFit(member.host, self.outbox),
                isComing: age < Self.comingSpan.wholeNanoseconds / 1_000_000,
                zone: labels.first { $0.name == "zone" }?.value)
            candidate.hasForgotten = self.votes.hasForgotten(voter)
            candidate.isOverdue = self.votes.isOverdue(
                voter, after: self.configuration?.replacementDelay)
            candidate.isDrained = record?.isDrained(at: self.wall) ?? false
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
        self.votes.begin(next, for: request, &self.outbox)
        self.pushVoteChange()
    }

    /// Has the next voters copy everything ahead, again and again until they lack little.
    mutating func pushVoteChange() {
        guard let next = self.votes.next, self.votes.isPreparing else { return }
        guard !self.votes.hasExpired(self.outbox) else { return self.endVoteChange() }
        guard self.hasSuccessors else { return self.votes.pushAgainSoon(&self.outbox) }
        guard next.version == self.configuration.map({ $0.version + 1 }),
            // One of them may have been replaced meanwhile, under the same name.
            next.voters.allSatisfy({
                self.membership.acceptor(of: $0.host) == $0.acceptor && self.hasSource($0)
            })
        else { return self.endVoteChange() }
        self.votes.pushAgainSoon(&self.outbox)
        self.noteLeaving(next)
        self.votes.push(&self.outbox)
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
                        voter.acceptor, address: address, replaces: nil,
                        request: self.outbox.randomness.nextIdentifier(), at: self.wall)),
                to: register, for: .learn, within: .seconds(2))
        }
    }

    mutating func isAhead(_ attempt: UInt64, _ isAhead: Bool, _ host: HostName) {
        guard let next = self.votes.take(attempt, isAhead: isAhead, of: host, self.outbox),
            next.voter(host)?.acceptor == self.membership.acceptor(of: host),
            next.before.allSatisfy({
                next.voter($0.host) != nil || self.membership.record(of: $0.host) != nil
            })
        else { return }
        self.votes.didPropose(&self.outbox)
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
    mutating func endVoteChange() { self.votes.end(under: self.configuration, &self.outbox) }
}
