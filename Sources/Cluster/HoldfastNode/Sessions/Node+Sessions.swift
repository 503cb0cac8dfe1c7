import HoldfastCore
import HoldfastGuardCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// Drives the local session, and tracks the sessions of other hosts as a voter.
extension Node {
    /// The session under which this host holds its keys and locks, or `nil` if it has none.
    var localSessionID: SessionID? { self.session.id }

    /// Whether this host may start a job now.
    var mayLaunch: Bool { self.mayGrantLocks && !self.mayBeOnHold }

    /// Whether the lease and the guard currently permit a new holder.
    var mayGrantLocks: Bool { !self.isExcluded && self.session.mayLaunch(at: self.now.clocks) }

    private var sessionRegister: RegisterID { .session(of: self.settings.host) }

    /// Routes the outputs of `LocalSession` to the other components.
    mutating func route(_ outputs: [LocalSession.Output]) {
        for output in outputs {
            switch output {
            case .read:
                // No voter would renew a new session of a removed host.
                guard self.isMember(self.localVoter), !self.isExcluded else {
                    self.outbox.setTimer(.readSession, after: self.settings.lease.heartbeatInterval)
                    break
                }
                self.read(self.sessionRegister, for: .readSession, within: .seconds(1))
            case .propose(let change, let origin):
                self.submit(
                    .session(change), to: self.sessionRegister, for: origin, within: .seconds(2))
            case .started(let runs): self.startServing(runs)
            case .ended: self.runs.discardClaims()
            }
        }
    }

    private mutating func startServing(_ runs: [LiveRun]) {
        let adopted = self.runs.adopt(runs)
        self.route(adopted)
        self.requeueLockWaiters()
        if let local = self.learner.sessions[self.settings.host] {
            self.didLearnLocalSession(local.record)
        }
        self.sendHeartbeat()
    }

    mutating func readSession() {
        let outputs = self.session.readOrRetryRelease(&self.outbox)
        self.route(outputs)
    }

    /// Handles a newly learned record of the local session register.
    mutating func didLearnLocalSession(_ record: SessionRecord) {
        let outputs = self.session.didLearn(record, &self.outbox)
        self.route(outputs)
        self.publishSessionDetails()
    }

    /// Publishes a new address of this host in its session record.
    mutating func advertise(_ address: String) {
        self.session.address = address
        self.publishSessionDetails()
    }

    /// Publishes new labels of this host in its session record.
    mutating func publish(_ labels: [Label]) {
        self.settings.labels = labels
        self.session.settings.labels = labels
        self.publishSessionDetails()
    }

    /// Updates the session record if this host's labels, address or release have changed.
    mutating func publishSessionDetails() {
        guard let cached = self.learner.sessions[self.settings.host],
            let change = self.session.detailsUpdate(for: cached.record),
            !self.proposals.isQueued(.background, at: self.sessionRegister)
        else { return }
        self.submit(
            .session(change), to: self.sessionRegister, for: .background, within: .seconds(2))
    }

    /// Handles the outcome of a read or change of the local session register.
    mutating func handleSessionOutcome(_ origin: ProposalOrigin, _ outcome: RegisterChangeOutcome) {
        switch origin {
        case .readSession:
            let outputs = self.session.didRead(outcome, &self.outbox)
            self.route(outputs)
        case .openSession(let epoch, let nonce):
            self.session.didOpen(epoch, nonce, outcome, &self.outbox)
        case .writeBackSession(let epoch, let nonce):
            let outputs = self.session.didWriteBack(epoch, nonce, outcome, &self.outbox)
            self.route(outputs)
        case .releaseSession(let epoch, let nonce):
            let outputs = self.session.didRelease(epoch, nonce, outcome, &self.outbox)
            self.route(outputs)
        default: break
        }
    }

    // MARK: Heartbeats

    mutating func sendHeartbeat() {
        guard self.localSessionID != nil else { return }
        guard !self.isExcluded else {
            self.outbox.setTimer(.heartbeat, after: self.settings.lease.heartbeatInterval)
            return self.updateQuorumState()
        }
        self.session.sendHeartbeat(self.configuration, &self.outbox)
        self.updateQuorumState()
        self.publishSessionDetails()
        self.readHoldIfNeeded()
    }

    mutating func handleHeartbeatAck(_ agentNumber: UInt64, _ sequence: UInt64, from host: HostName)
    {
        self.recordResponse(from: host)
        self.requestClockIfNeeded(of: host)
        let renewal = self.session.handleHeartbeatAck(
            agentNumber, sequence, from: host, &self.outbox)
        guard renewal != .none else { return }
        self.updateQuorumState()
        if renewal == .started {
            self.fullScanNanoseconds = 0
            self.reconcileAll()
        }
    }

    mutating func handleProbeResponse(_ sequence: UInt64, from host: HostName) {
        self.recordResponse(from: host)
        guard self.localSessionID != nil else { return }
        self.peerLiveness.recordProbeResponse(from: host, at: self.now.clocks)
        self.session.handleProbeResponse(sequence, from: host, self.configuration, &self.outbox)
    }

    private mutating func recordResponse(from voter: HostName) {
        // S13 also applies after an outage of the store, in which a voter may hear only itself.
        guard let configuration = self.configuration,
            self.externalStore.outage(at: self.now.clocks) == nil
        else { return }
        let wasLost = self.quorumContact.isLost(at: self.now.clocks)
        if wasLost { self.recordInterruptionIfAny() }
        self.quorumContact.recordResponse(from: voter, configuration, at: self.now.clocks)
        if wasLost, !self.quorumContact.isLost(at: self.now.clocks) { self.didRegainQuorum() }
    }

    /// Probes the voters while this voter sends no heartbeats, so that it keeps track of quorum
    /// contact (S13).
    mutating func probeUnlessHeartbeating() {
        guard self.isVoter, !self.session.isHeartbeating(at: self.now.clocks) else { return }
        // A lease numbers its probes from 1, so a response to this probe never renews a lease.
        self.sendToVoters(.probe(sequence: 0))
    }

    mutating func updateQuorumState() {
        let quorum = self.quorum
        let hasQuorum = quorum.isAvailable
        self.externalStore.recordQuorum(hasQuorum, at: self.now.clocks)
        guard
            self.quorumHistory.record(
                hasQuorum, at: self.now.clocks, minimumOutage: self.settings.lease.heartbeatInterval
            )
        else { return }
        let summary = "\(quorum.reachable) of \(quorum.total) voters reachable"
        let loss =
            quorum.awaitsStore
            ? "the voter cannot commit to \(self.configuration?.engine ?? .builtin); "
                + NodeStatus.Quorum.outageEffect
            : "\(summary), \(quorum.required) needed"
        self.outbox.logEvent(
            hasQuorum ? .quorumReached : .quorumLost, host: self.settings.host,
            hasQuorum ? summary : loss)
        if hasQuorum { self.reconcileAll() }
    }

    // MARK: The voter's side

    mutating func receive(_ heartbeat: VoterLeaseTracker.Heartbeat, of host: HostName) {
        // M12: a removed voter does not renew its own session either.
        guard host != self.settings.host || self.isMember(self.localVoter) else { return }
        let response = self.sessionVoter.receive(heartbeat, of: host, at: self.now.clocks)
        self.recordAgent(heartbeat.agentNumber, of: host)
        self.requestClockIfNeeded(of: host)
        // D4: a host that does not vote yet still starts the lease timer, but does not respond.
        // mutant m4SealedRenewsNothing: self.rollbackDetector.mayVote
        guard self.mayRenewLeases else { return }
        switch response {
        case .acknowledged:
            invariant(
                self.membership.record(of: host)?.isMember ?? true,
                "M12: the session of a removed host is not renewed")
            self.reply(
                .heartbeatAcknowledged(
                    agentNumber: heartbeat.agentNumber, sequence: heartbeat.sequence,
                    replica: self.replicaHost), to: host)
            // A heartbeat only postpones an expiry, and finding the next one visits every host.
            guard self.outbox.timers.isSet(.sessionExpiryCheck) else {
                return self.scheduleExpiryCheck()
            }
            // The pending check may be for a host with a longer lease.
            let lease = max(heartbeat.leaseDuration, self.settings.lease.leaseDuration)
            self.outbox.setTimer(.sessionExpiryCheck, within: lease)
        case .stale: break
        case .refused: self.outbox.send(.heartbeatRefused(epoch: heartbeat.epoch), to: host)
        }
    }

    /// Writes the local session back after a voter has rejected a heartbeat (S2).
    ///
    /// The write-back shows whether the session is closed, or whether only a minority has accepted
    /// a close.
    mutating func handleHeartbeatRefusal(_ epoch: Epoch) {
        // mutant s2RejectedHostWritesBack: false
        guard case .serving(let lease) = self.session.phase, lease.epoch == epoch else { return }
        let origin = ProposalOrigin.writeBackSession(lease.epoch, lease.nonce)
        guard !self.proposals.isQueued(origin, at: self.sessionRegister) else { return }
        self.submit(
            .rewrite, to: self.sessionRegister, for: origin,
            within: self.settings.lease.heartbeatInterval)
    }

    mutating func scheduleExpiryCheck() {
        guard let duration = self.sessionVoter.nextExpiry(after: self.now.clocks) else { return }
        // An earlier check stays scheduled, because `duration` ignores leases that have already
        // expired.
        self.outbox.setTimer(.sessionExpiryCheck, within: duration + .milliseconds(1))
    }

    /// Schedules a pre-vote for each session whose lease timer has expired on this voter (S3).
    mutating func checkExpiredSessions() {
        guard self.configuration != nil else { return }
        for (index, expired) in self.sessionVoter.expired(at: self.now.clocks).enumerated() {
            guard !self.learner.isClosed(SessionID(host: expired.host, epoch: expired.epoch)),
                !self.outbox.timers.isSet(.closePreVote(expired.host))
            else { continue }
            // The voters act in rank order, so later voters act only if the first one fails.
            let delay = self.delay(
                behind: self.closeOrder(of: expired.host), step: .milliseconds(30))
            self.outbox.setTimer(.closePreVote(expired.host), after: delay + .milliseconds(index))
        }
        self.scheduleExpiryCheck()
    }

    private func closeOrder(of host: HostName) -> [HostName] {
        let voters = self.configuration?.voters.map(\.host) ?? []
        return voters.filter { $0 != host }.sorted {
            (StableHash.of(host.text, $0.text), $0) < (StableHash.of(host.text, $1.text), $1)
        }
    }

    mutating func startClosePreVote(for host: HostName) {
        let expired = self.sessionVoter.expired(at: self.now.clocks).first { $0.host == host }
        guard let expired else { return }
        let session = SessionID(host: host, epoch: expired.epoch)
        guard !self.learner.isClosed(session) else { return }
        // The pre-vote is repeated if it does not succeed. Each round stays valid for the hard
        // deadline F, because no lease can be maintained over a link with a longer round trip.
        let interval =
            self.settings.lease.hardDeadline
            / SessionExpiryPreVotes<HostName, SessionExpiryCandidate>.roundLimit
        self.outbox.setTimer(
            .closePreVote(host), after: interval + self.outbox.randomness.duration(upTo: interval))
        // S13: the host may have been unreachable only because of a network outage.
        // mutant s13GraceAfterOutage: true
        guard self.quorumContact.isStable(at: self.now.clocks) else {
            return self.closePreVotes.cancel(for: host)
        }
        let id = self.outbox.nextID()
        self.closePreVotes.start(
            id, for: host, SessionExpiryCandidate(session: session, nonce: expired.nonce))
        self.sendToVoters(.preClose(attempt: id, session))
    }

    /// Records a voter's agreement to close a session, and proposes the close once a majority
    /// agrees.
    mutating func handleClosePreVote(_ id: UInt64, from host: HostName) {
        guard let configuration = self.configuration else { return }
        // mutant s3PreVoteNeedsMajority: 1
        let needed = configuration.majority
        guard
            let (_, expiry) = self.closePreVotes.recordGrant(
                id, from: host, needed: needed, of: configuration)
        else { return }
        let session = expiry.session
        self.submit(
            .session(.close(epoch: session.epoch, nonce: expiry.nonce, .expired)),
            to: .session(of: session.host), for: .closeSession(session),
            within: self.settings.lease.heartbeatInterval)
    }
}
