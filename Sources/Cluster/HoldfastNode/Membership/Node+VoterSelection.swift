import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// Keeps the set of voters in line with the cluster's members.
///
/// Any voter may propose a reconfiguration. The register of the next configuration decides between
/// concurrent proposals (M1).
extension Node {
    private static let voterCheckInterval = Duration.seconds(1)
    /// A host other than the first coordinator acts in about one of this many checks.
    private static let fallbackRatio: UInt64 = 10
    /// How long a host that has just joined may take to come up.
    private static let joinGracePeriod = Duration.seconds(60)

    /// Periodically checks whether the voters should change or tombstones should be collected, and
    /// starts the reconfiguration.
    mutating func reconcileVoters() {
        self.outbox.setTimer(
            .reconcileVoters, every: Self.voterCheckInterval,
            orWithHeartbeatEvery: self.settings.lease.heartbeatInterval)
        self.observeDownVoters()
        self.appointReplicaIfNeeded()
        // M11: an activation is reported only once, but a renewed lease also proves it.
        if let leaving = self.members.first(where: { $0.isLeaving }), self.isMajorityActive {
            self.updateMembers(leaving.host)
        }
        let activeTime = self.trackLeaseDuration()
        if let next = self.voterChange.next, self.isMajorityActive,
            next.version <= self.configuration?.version ?? 0
        {
            self.endVoterChange()
        }
        guard let configuration = self.configuration, self.isCoordinator,
            self.quorumHistory.isAvailable, self.knowsPeerLiveness, self.voterChange.next == nil,
            !self.recovery.isEndingHold, !self.isRecovering, !self.membership.isSealing
        else { return }
        var voters = self.plannedVoters(of: configuration)
        if voters == configuration.voters, !configuration.areVotersNamed,
            self.hasCriticalZone(configuration)
        {
            voters = VoterSelection.spread(voters, self.voterCandidates)
        }
        invariant(
            voters.allSatisfy { configuration.voters.contains($0) || self.isUp($0.host) },
            "M13: only a host that is up takes a voter slot")
        let next =
            voters == configuration.voters
            ? activeTime.flatMap {
                self.leaseChange(of: configuration, activeFor: $0) ?? self.tombstoneCollection
            }
            : configuration.next(voters: voters, desiredVoterCount: configuration.desiredVoterCount)
        guard let next, self.shouldInitiate(among: self.coordinators) else { return }
        self.startVoterChange(to: next)
    }

    /// Returns whether one zone holds so many votes that a non-voter may have to take one.
    private func hasCriticalZone(_ configuration: ClusterConfiguration) -> Bool {
        guard configuration.voters.count > 1, self.hosts.count > configuration.voters.count else {
            return false
        }
        var zones: [String?] = []
        for voter in configuration.voters {
            zones.append(
                self.learner.sessions[voter.host]?.record.details?.labels.first {
                    $0.name == "zone"
                }?.value)
        }
        return VoterSelection.criticalZone(among: zones) != nil
    }

    /// Measures how long each voter has been down (M13).
    ///
    /// Only a majority can close a session, so a host that merely cannot reach a voter does not
    /// count it as down. Time without a quorum does not count, because no host can open a session
    /// then.
    private mutating func observeDownVoters() {
        self.voterChange.observe(self.responseTerm, at: self.now.clocks)
        let down = (self.configuration?.voters ?? []).filter { self.hasNoSession($0.host) }
        self.voterChange.observe(
            down: down, at: self.now.clocks,
            limit: self.quorumHistory.isAvailable ? Self.voterCheckInterval * 2 : .zero)
    }

    var responseTerm: VoterChangeTracker.Term {
        .init(epoch: self.localSessionID?.epoch, version: self.configuration?.version)
    }

    private func hasNoSession(_ host: HostName) -> Bool {
        self.learner.sessions[host]?.record.isOpen != true
    }

    /// Returns the text of the event that announces a new configuration.
    func describeVoters(of configuration: ClusterConfiguration) -> String {
        func list(_ voters: [ClusterConfiguration.Voter]) -> String {
            voters.map(\.host.text).joined(separator: ", ")
        }
        var text = "version \(configuration.version): \(list(configuration.voters))"
        if configuration.leaseDuration != self.settings.lease.leaseDuration {
            text += "; the lease term is now \(DurationFormat.format(configuration.leaseDuration))"
        }
        let added = configuration.voters.filter { !configuration.previousVoters.contains($0) }
        let down = configuration.previousVoters.filter {
            !configuration.voters.contains($0) && self.isMember($0)
                && self.learner.sessions[$0.host]?.record.isOpen == false
        }
        guard !added.isEmpty, !down.isEmpty else { return text }
        return text + "; \(list(added)) replaced \(list(down)), which "
            + (down.count == 1 ? "is down" : "are down")
    }

    /// Changes the cluster's voter replacement delay (M13).
    ///
    /// `nil` disables automatic replacement.
    mutating func setReplacementDelay(_ delay: Duration?, _ id: RequestID) {
        guard let configuration = self.configuration else { return }
        guard self.quorum.isAvailable else {
            return self.outbox.add(.respond(id, .membership(.noQuorum)))
        }
        guard self.voterChange.next == nil else { return self.refuse(id, .busy) }
        guard delay != configuration.replacementDelay else {
            return self.outbox.add(.respond(id, .membership(.done(configuration))))
        }
        var next = configuration.next(
            voters: configuration.voters, desiredVoterCount: configuration.desiredVoterCount)
        next.replacementDelay = delay
        self.startVoterChange(to: next, for: id)
    }

    /// Returns whether a voter entry belongs to a host that was neither removed nor replaced.
    func isMember(_ voterSlot: ClusterConfiguration.Voter) -> Bool {
        self.membership.status(of: voterSlot.host, voterSlot.acceptor) == .member
    }

    /// The hosts that are responsible for reconfigurations, sorted by name: the voters that are
    /// members and are up (M12).
    ///
    /// If there are none, for example because all voters were removed, the other live members are
    /// responsible.
    private var coordinators: [HostName] {
        let voters = self.configuration?.voters ?? []
        let present = voters.filter { self.isMember($0) && self.isUp($0.host) }.map(\.host)
        guard present.isEmpty else { return present }
        return self.membership.members.filter { !$0.isLeaving && self.isUp($0.host) }.map(\.host)
    }

    private var isCoordinator: Bool { self.coordinators.contains(self.settings.host) }

    /// Returns whether this host should start a reconfiguration now.
    ///
    /// It is harmless if two hosts do.
    ///
    /// The first coordinator always does. The others do occasionally, in case the first is unable
    /// to.
    private mutating func shouldInitiate(among coordinators: [HostName]) -> Bool {
        coordinators.first == self.settings.host
            || self.outbox.randomness.next() % max(Self.fallbackRatio, UInt64(coordinators.count))
                == 0
    }

    /// Whether this agent has been a member for long enough to know which hosts are up.
    var knowsPeerLiveness: Bool {
        self.admissions.hasBeenMember(for: self.livenessTimeout, at: self.now.clocks)
    }

    /// Returns whether a host has an open session, is reachable and responds.
    func isUp(_ host: HostName) -> Bool {
        if host == self.settings.host { return self.localSessionID != nil }
        guard self.learner.sessions[host]?.record.isOpen == true else { return false }
        // A non-voter receives messages only from voters, so it relies on the session record alone.
        return (!self.isVoter || self.isReachable(host)) && !self.hasStoppedResponding(host)
    }

    /// Returns whether a voter has not responded within the liveness timeout, even if it still sends.
    func hasStoppedResponding(_ host: HostName) -> Bool {
        // A host that replaces a voter under the same name does not respond for that voter.
        guard host != self.settings.host,
            self.configuration?.voter(host).map({ self.isMember($0) }) == true,
            let response = self.lastResponse(of: host)
        else {
            return false
        }
        return self.now.clocks.holderElapsed(since: response) >= self.livenessTimeout
    }

    /// Returns whether a message from `host` has arrived within the liveness timeout.
    func isReachable(_ host: HostName) -> Bool {
        guard let lastContact = self.peerLiveness.lastMessage(from: host) else { return false }
        return self.now.clocks.voterElapsed(since: lastContact) < self.livenessTimeout
    }

    /// All members, with the state that voter selection needs.
    var voterCandidates: [VoterSelection.Candidate] {
        self.membership.members.compactMap { member in
            let record = self.membership.record(of: member.host)
            guard record?.isMember ?? true else { return nil }
            let age = record.map { self.wall.milliseconds - $0.since.milliseconds } ?? .max
            let labels = self.learner.sessions[member.host]?.record.details?.labels ?? []
            let voter = ClusterConfiguration.Voter(host: member.host, acceptor: member.acceptor)
            var candidate = VoterSelection.Candidate(
                voter: voter,
                isUp: self.isUp(member.host) && self.hasSource(voter)
                    && self.voterChange.isEligible(member.host, self.outbox),
                isJoining: age < Self.joinGracePeriod.wholeNanoseconds / 1_000_000,
                zone: labels.first { $0.name == "zone" }?.value)
            candidate.isAmnesic = self.voterChange.isAmnesic(voter)
            candidate.isOverdue = self.voterChange.isOverdue(
                voter, after: self.configuration?.replacementDelay)
            candidate.isDrained = record?.isDrained(at: self.wall) ?? false
            candidate.isWitness = member.isWitness
            return candidate
        }
    }

    /// Returns whether a prospective voter has a state transfer source.
    ///
    /// It cannot contact a different voter with its own name (M12).
    private func hasSource(_ next: ClusterConfiguration.Voter) -> Bool {
        self.configuration?.voters.contains { $0 == next || $0.host != next.host } ?? true
    }

    // MARK: Preparing a reconfiguration (M11)

    mutating func startVoterChange(
        to next: ClusterConfiguration, for request: RequestID? = nil
    ) {
        self.voterChange.start(next, for: request, &self.outbox)
        self.continueVoterChange()
    }

    /// Repeatedly asks the next voters to prefetch the rows, until they have caught up.
    mutating func continueVoterChange() {
        guard let next = self.voterChange.next, self.voterChange.isPreparing else { return }
        guard !self.voterChange.hasExpired(self.outbox) else { return self.endVoterChange() }
        guard self.isMajorityActive else { return self.voterChange.scheduleRetry(&self.outbox) }
        guard next.version == self.configuration.map({ $0.version + 1 }),
            // One of the next voters may have left, or been replaced under the same name, in the meantime.
            next.voters.allSatisfy({
                self.membership.acceptor(of: $0.host) == $0.acceptor && self.hasSource($0)
                    && (self.isMember($0) || next.previousVoters.contains($0))
            })
        else { return self.endVoterChange() }
        self.voterChange.scheduleRetry(&self.outbox)
        self.recordHosts(of: next.previousVoters.filter { next.voter($0.host) == nil })
        self.voterChange.requestPrefetch(&self.outbox)
    }

    /// Creates a host record for each voter that has none, so that it can remain a member without
    /// its vote.
    mutating func recordHosts(of voters: [ClusterConfiguration.Voter]) {
        for voter in voters {
            let register = RegisterID.host(voter.host)
            guard self.membership.record(of: voter.host) == nil,
                !self.proposals.isQueued(.background, at: register)
            else { continue }
            let address = self.membership.members.first { $0.host == voter.host }?.address ?? ""
            self.submit(
                .host(
                    .admit(
                        voter.acceptor, address: address, replaces: nil,
                        request: self.outbox.randomness.nextIdentifier(), at: self.wall)),
                to: register, for: .background, within: .seconds(2))
        }
    }

    mutating func handlePrefetchStatus(_ attempt: UInt64, _ isCaughtUp: Bool, from host: HostName) {
        guard
            let next = self.voterChange.recordPrefetchStatus(
                attempt, isCaughtUp: isCaughtUp, from: host, self.outbox),
            next.voter(host)?.acceptor == self.membership.acceptor(of: host),
            next.previousVoters.allSatisfy({
                next.voter($0.host) != nil || self.membership.record(of: $0.host) != nil
            })
        else { return }
        self.voterChange.didPropose(&self.outbox)
        self.submit(
            .nextConfiguration(next), to: .successor, for: .nextConfiguration,
            within: self.settings.requestTimeout)
    }

    /// Handles the outcome of proposing the next configuration.
    mutating func didProposeConfiguration(_ outcome: RegisterChangeOutcome) {
        switch outcome {
        // The winning configuration takes effect when its record is learned.
        case .chosen, .refused(.otherConfiguration, _): break
        case .refused, .unknown, .notProposed: self.endVoterChange()
        }
    }

    /// Ends the current voter change, and responds to the user that requested it, if any.
    mutating func endVoterChange() { self.voterChange.end(under: self.configuration, &self.outbox) }
}
