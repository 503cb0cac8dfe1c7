package import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// Creates and joins clusters, and admits and removes hosts.
extension Node {
    /// The recipients of this host's periodic broadcasts: all members if this host is a voter, and
    /// otherwise the voters.
    var gossipPeers: [HostName] {
        guard let configuration = self.configuration else { return self.hosts }
        let voters = configuration.voters.map(\.host)
        return voters.contains(self.settings.host) ? self.hosts : voters
    }

    /// The hosts that this host exchanges messages with while nothing changes, or `nil` for all.
    ///
    /// It depends only on the configuration.
    package var standingPeers: Set<HostName>? {
        guard let configuration = self.configuration, configuration.voter(self.settings.host) == nil
        else { return nil }
        return Set((configuration.voters + configuration.previousVoters).map(\.host))
    }

    /// The version of the newest known configuration, or `nil` if this host is not in a cluster.
    package var configurationVersion: UInt64? { self.configuration?.version }

    /// The names of all cluster members, sorted.
    package var hosts: [HostName] { self.membership.hosts }

    /// Whether the cluster may have existed before this host.
    ///
    /// It is false only for the founder under the first configuration.
    package var hasJoined: Bool {
        self.configuration?.version != 1 || self.configuration?.voter(self.settings.host) == nil
    }

    /// The cluster's members, with their addresses.
    package var members: [Member] { self.membership.members }

    /// Updates one host's entry in the member list, or all entries.
    mutating func updateMembers(_ host: HostName? = nil) {
        self.membership.update(
            host.map { [$0] } ?? self.hosts + self.learner.hosts.keys, from: self.learner,
            isReconfiguring: !self.isMajorityActive)
    }

    /// Persists the member list and notifies the driver, if the current step has changed it.
    ///
    /// One step can learn hundreds of hosts.
    mutating func publishMembers() {
        guard exchange(&self.membership.hasChanged, with: false) else { return }
        for host in self.rollbackDetector.uncheckedPeers where !self.hosts.contains(host) {
            self.rollbackDetector.endLimit(of: host, newestWrite: self.acceptor.newestWrite)
        }
        self.write([.members(Member.bytes(of: self.members))], number: self.acceptor.nextWrite())
        self.outbox.add(.membersChanged(self.members))
        self.updateExclusion()
    }

    /// Handles a newly learned host record.
    mutating func didLearnHost(
        _ host: HostName, _ before: HostRecord?, _ record: HostRecord, isOld: Bool
    ) {
        // A restarted agent learns existing records again, and must not report them as changes.
        let wasKnown =
            before == nil
            && (record.isMember ? self.membership.acceptor(of: host) == record.acceptor : isOld)
        self.updateMembers(host)
        self.clock.recordPast(record.since)
        if !wasKnown { self.emitEvents(host, before, record) }
        if before?.drain != nil || record.drain != nil { self.updateDrains() }
        if host == self.settings.host, before?.drain != nil, record.drain != nil {
            self.startScan(of: .keysOf(host))
        }
        if self.outbox.timers.isSet(.reconcileVoters) {
            self.outbox.setTimer(.reconcileVoters, within: .milliseconds(20))
        }
        guard before?.status != record.status else { return }
        self.placementVersion += 1
        self.startScan(of: .keys, .keysOf(host))
    }

    /// Handles a peer's notification that this host was removed from the cluster.
    mutating func handleRemoval(since: WallTime) {
        self.admissions.recordRemoval(self.settings.host, since: since, &self.outbox)
    }

    private mutating func emitEvents(_ host: HostName, _ before: HostRecord?, _ record: HostRecord)
    {
        if before?.isMember != record.isMember || before?.acceptor != record.acceptor {
            self.outbox.logEvent(
                record.isMember ? .hostAdmitted : .hostRemoved, host: host,
                record.isMember ? "joined the cluster" : "removed from the cluster")
        }
    }

    // MARK: Creating and joining a cluster

    /// Persists the first configuration and member list of a cluster that this host creates or
    /// joins.
    mutating func initializeCluster(with configuration: ClusterConfiguration, _ members: [Member]) {
        let number = self.acceptor.nextWrite()
        self.membership.adopt(configuration, onceWritten: number)
        self.write(
            [.configuration(configuration.bytes), .members(Member.bytes(of: members))],
            number: number)
        self.membership.setMembers(members)
    }

    mutating func createCluster(_ name: String, _ id: RequestID) {
        guard self.configuration == nil, !self.membership.isJoining else {
            return self.refuse(id, .alreadyMember(of: self.configuration?.name ?? name))
        }
        let voter = self.localVoter
        var configuration = ClusterConfiguration.initial(
            name: name, founder: voter, leaseDuration: self.settings.lease.leaseDuration)
        configuration.replacementDelay = self.settings.initialReplacementDelay
        if let options = self.admissions.popRestoreOptions() {
            // R4: a restore is a recovery in which the backup is the only surviving data.
            let base: Token
            do {
                base = try RecoveryCounterBase.compute(
                    clock: self.now.wall, stored: self.storedCounter, backup: options.takenAt,
                    above: options.above)
            } catch {
                self.clearRows()
                return self.refuse(id, .wrongClock(error))
            }
            configuration.longestLeaseDuration = max(
                options.longestLease, configuration.longestLeaseDuration)
            configuration.desiredVoterCount = options.targetVoterCount
            configuration.replacementDelay = options.replacementDelay
            configuration = configuration.recovered(
                by: voter, without: [], nonce: self.outbox.randomness.nextIdentifier(), base: base,
                time: self.now.wall)
            guard options.rowCount ?? self.acceptor.count == self.acceptor.count else {
                return self.refuse(id, .busy)
            }
            self.storeHold(below: base, options)
            return self.createOnEngine(configuration, id, replacesHead: options.isFromStore)
        }
        self.clearRows()
        self.createOnEngine(configuration, id)
    }

    /// Makes this host the only member of a new cluster.
    mutating func foundCluster(with configuration: ClusterConfiguration, _ id: RequestID) {
        let voter = self.localVoter
        let member = Member(
            host: voter.host, acceptor: voter.acceptor, address: self.session.address)
        self.initializeCluster(with: configuration, [member])
        self.admissions.respondWhenJoined(id)
        self.outbox.logEvent(
            .hostAdmitted, host: voter.host, "created cluster \(configuration.name)")
    }

    /// Stores one page of a backup that is being restored (R4).
    mutating func restore(_ rows: [RegisterRow], _ options: RestoreOptions?, _ id: RequestID) {
        guard self.configuration == nil, !self.membership.isJoining else {
            return self.refuse(id, .alreadyMember(of: self.configuration?.name ?? ""))
        }
        if rows.isEmpty, options == nil { self.clearRows() }
        self.admissions.didRestore(options)
        if let (writes, number) = self.acceptor.storePrefetched(rows) {
            self.write(writes, number: number)
        }
        self.outbox.add(.respond(id, .membership(.restored)))
    }

    /// Deletes the rows that an incomplete restore has left behind.
    mutating func clearRows() {
        guard let (writes, number) = self.acceptor.clear() else { return }
        self.write(writes, number: number)
    }

    mutating func join(_ grant: JoinGrant, _ id: RequestID) {
        if let configuration = self.configuration {
            // The same host may repeat its join request.
            guard configuration.cluster == grant.configuration.cluster else {
                return self.refuse(id, .alreadyMember(of: configuration.name))
            }
            self.rejoin(with: grant, from: configuration)
            return self.outbox.add(.respond(id, .membership(.done(configuration))))
        }
        if !self.membership.isJoining {
            self.clearRows()
            self.initializeCluster(with: grant.configuration, grant.members)
        }
        self.admissions.respondWhenJoined(id)
    }

    /// Adopts the current members and configuration when this host joins again.
    ///
    /// All hosts that it knew may have been replaced while it was down.
    private mutating func rejoin(with grant: JoinGrant, from configuration: ClusterConfiguration) {
        guard grant.configuration.version > configuration.version else { return }
        self.membership.setMembers(grant.members)
        self.seal(for: grant.configuration)
    }

    // MARK: Membership changes

    /// Returns the reason why a host cannot be admitted, according to the local state.
    func refusal(toAdmit admission: AdmissionRequest) -> MembershipRefusal? {
        if admission.isWitness, let engine = self.configuration?.engine, engine != .builtin {
            return .needsNoWitness(engine)
        }
        // The founder of a cluster has no host record that would reserve its name.
        let present = self.membership.acceptor(of: admission.host) ?? admission.acceptor
        guard
            admission.replaces == admission.host || present == admission.acceptor
                || self.membership.record(of: admission.host)?.isMember == false
        else { return .nameTaken(admission.host) }
        // A removed host may still vote, and is addressed by its name (M12).
        if admission.replaces != admission.host,
            let voterSlot = self.configuration?.voter(admission.host),
            voterSlot.acceptor != admission.acceptor,
            let refusal = self.refusal(toReplace: admission.host)
        {
            return self.knowsPeerLiveness ? refusal : .hasJustStarted
        }
        guard let replaced = admission.replaces else {
            let others = self.members.count { !$0.isLeaving && $0.host != admission.host }
            return others < Limits.hostCount ? nil : .tooManyHosts
        }
        guard self.hosts.contains(replaced) else { return .unknownHost(replaced) }
        // A joining host retries if the response was lost. The old data directory may have returned
        // by then.
        guard self.membership.acceptor(of: replaced) != admission.acceptor else { return nil }
        if admission.isWitness, self.isLastServer(replaced) { return .lastServer(replaced) }
        guard self.knowsPeerLiveness else { return .hasJustStarted }
        // A host without a session may still have a vote that a majority depends on.
        guard !self.isUp(replaced), !self.isReachable(replaced), replaced != self.settings.host
        else { return .hostIsAlive(replaced) }
        return self.refusal(toReplace: replaced)
    }

    /// Proposes the host record that admits a host to the cluster.
    mutating func admit(_ admission: AdmissionRequest, _ id: RequestID) {
        if let refusal = self.refusal(toAdmit: admission) { return self.refuse(id, refusal) }
        self.admissions.store(.init(admission: admission), for: id)
        let isReplacement = admission.replaces == admission.host
        self.submit(
            .host(
                .admit(
                    admission.acceptor, address: admission.address,
                    replaces: isReplacement ? self.membership.acceptor(of: admission.host) : nil,
                    isWitness: admission.isWitness
                        || admission.replaces.map(self.membership.witnesses.contains) == true,
                    request: self.outbox.randomness.nextIdentifier(), at: self.wall)),
            to: .host(admission.host), for: .hostRequest(id), within: self.requestTimeout)
    }

    /// Proposes to remove a host.
    ///
    /// Other hosts then take over its voter slot and its keys.
    mutating func remove(_ host: HostName, _ id: RequestID) {
        guard let acceptor = self.membership.acceptor(of: host) else {
            return self.refuse(id, .unknownHost(host))
        }
        if let refusal = self.refusal(toRemove: host) { return self.refuse(id, refusal) }
        self.submit(
            .host(
                .remove(
                    acceptor, request: self.outbox.randomness.nextIdentifier(), at: self.wall)),
            to: .host(host), for: .hostRequest(id), within: self.requestTimeout)
    }

    /// Records `key` as this host's key, which revokes all earlier keys (M17).
    mutating func rekey(_ key: Identifier128, _ id: RequestID) {
        self.submit(
            .host(
                .rekey(
                    self.membership.acceptor, key: key,
                    request: self.outbox.randomness.nextIdentifier(), at: self.wall)),
            to: .host(self.settings.host), for: .hostRequest(id), within: self.requestTimeout)
    }

    private func isLastServer(_ host: HostName) -> Bool {
        self.members.filter { !$0.isLeaving && !$0.isWitness }.map(\.host) == [host]
    }

    /// Returns the reason why a host cannot be removed, such as the loss of the majority.
    func refusal(toRemove host: HostName) -> MembershipRefusal? {
        guard let configuration = self.configuration else { return .notInCluster }
        let others = self.members.filter { $0.host != host && !$0.isLeaving }.map(\.host)
        guard !others.isEmpty else { return .lastHost(host) }
        guard !self.isLastServer(host) else { return .lastServer(host) }
        guard configuration.voter(host) != nil else { return nil }
        guard self.knowsPeerLiveness else { return .hasJustStarted }
        let up = others.filter { self.isUp($0) }
        if !up.isEmpty, !up.contains(where: { self.canVote($0) }) {
            return .noStandby(host, configuration.engine)
        }
        // Any host that is up can take over the voter slot.
        guard min(up.count, configuration.voters.count) < configuration.majority else { return nil }
        return .losesMajority(
            host, down: others.filter { !self.isUp($0) }, reachable: up.count,
            of: configuration.voters.count)
    }

    /// Returns a rejection if a host cannot be replaced because the other voters have no majority
    /// without it.
    private func refusal(toReplace host: HostName) -> MembershipRefusal? {
        guard let configuration = self.configuration, configuration.voter(host) != nil else {
            return nil
        }
        let others = configuration.voters.map(\.host).filter { $0 != host }
        let up = others.filter { self.isUp($0) }
        guard up.count < configuration.majority else { return nil }
        return .losesMajority(
            host, down: others.filter { !self.isUp($0) }, reachable: up.count,
            of: configuration.voters.count)
    }

    /// Changes the number of voters.
    ///
    /// If `hosts` is not empty, exactly those hosts become the voters.
    mutating func setVoters(_ count: Int, _ hosts: [HostName], _ id: RequestID) {
        guard let configuration = self.configuration else { return }
        guard self.knowsPeerLiveness else { return self.refuse(id, .hasJustStarted) }
        guard self.quorum.isAvailable else {
            return self.outbox.add(.respond(id, .membership(.noQuorum)))
        }
        guard self.voterChange.next == nil else { return self.refuse(id, .busy) }
        // A host that recently failed to catch up may have recovered.
        self.voterChange.clearExclusions()
        let candidates = self.voterCandidates
        if let unknown = hosts.first(where: { host in
            !candidates.contains { $0.voter.host == host }
        }) {
            return self.refuse(id, .unknownHost(unknown))
        }
        let voters =
            hosts.isEmpty
            ? VoterSelection.plan(
                configuration.voters, candidates, targetCount: count, isRequested: true)
            : candidates.map(\.voter).filter { hosts.contains($0.host) }
        guard voters.count == count else {
            return self.refuse(
                id, .tooFewHosts(voters: count, hosts: candidates.count(where: \.isUp)))
        }
        if count == 1, self.membership.witnesses.contains(voters[0].host) {
            return self.refuse(id, .isWitness(voters[0].host))
        }
        if let voter = voters.first(where: {
            self.isReachable($0.host) && self.hasStoppedResponding($0.host)
        }) {
            return self.refuse(id, .notResponding(voter.host, to: self.settings.host))
        }
        guard
            voters != configuration.voters || count != configuration.desiredVoterCount
                || hosts.isEmpty == configuration.areVotersNamed
        else {
            return self.outbox.add(.respond(id, .membership(.done(configuration))))
        }
        var next = configuration.next(voters: voters, desiredVoterCount: count)
        next.areVotersNamed = !hosts.isEmpty
        self.startVoterChange(to: next, for: id)
    }

    mutating func refuse(_ id: RequestID, _ refusal: MembershipRefusal) {
        self.outbox.add(.respond(id, .membership(.refused(refusal))))
    }

    /// Responds to a user's request with the outcome of its change to a host record.
    mutating func didChangeHost(_ id: RequestID, _ outcome: RegisterChangeOutcome) {
        let pending = self.admissions.popAdmission(for: id)
        let admission = pending?.admission
        guard let configuration = self.configuration else { return }
        let result: MembershipOutcome
        switch outcome {
        case .chosen, .refused(.host(.already), _):
            if let pending {
                // The new host replaces a host with a different name, which must now be removed.
                if !pending.isRecorded, let replaced = pending.admission.replaces,
                    replaced != pending.admission.host,
                    let acceptor = self.membership.acceptor(of: replaced)
                {
                    return self.remove(replaced, acceptor, for: pending.admission, id)
                }
                result = .admitted(
                    JoinGrant(configuration: configuration, members: self.membership.members))
            } else {
                result = .done(configuration)
            }
        // A refusal would deny the admission, which has taken effect.
        case _ where pending?.isRecorded == true: result = .unknown
        case .refused(.host(let refusal), _):
            result = .refused(
                self.membershipRefusal(for: refusal, admission?.host ?? self.settings.host))
        case .notProposed: result = .noQuorum
        case .refused, .unknown: result = .unknown
        }
        self.outbox.add(.respond(id, .membership(result)))
    }

    private mutating func remove(
        _ host: HostName, _ acceptor: AcceptorID, for admission: AdmissionRequest, _ id: RequestID
    ) {
        self.admissions.store(.init(admission: admission, isRecorded: true), for: id)
        self.submit(
            .host(
                .remove(
                    acceptor, request: self.outbox.randomness.nextIdentifier(), at: self.wall)),
            to: .host(host), for: .hostRequest(id), within: self.requestTimeout)
    }

    private func membershipRefusal(
        for refusal: HostRecordChange.Refusal, _ host: HostName
    ) -> MembershipRefusal {
        switch refusal {
        case .nameTaken: .nameTaken(host)
        case .wasRemoved: .wasRemoved(host)
        case .unknownHost, .already: .unknownHost(host)
        }
    }
}
