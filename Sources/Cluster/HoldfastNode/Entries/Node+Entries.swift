package import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// Deletes key-value entries whose binding has ended (C5).
///
/// Every host monitors the bound entries that it has cached. The hosts act in rank order, so
/// usually only one proposes the deletion. Local knowledge only triggers a proposal. The deletion
/// depends on a chosen record, or on the TTL having elapsed on a majority of voters.
extension Node {
    /// The additional delay for each position in the order in which hosts try to delete an entry.
    private static let expiryRankDelay = Duration.milliseconds(60)
    private static let deletionTimeout = Duration.seconds(2)
    private static let deletionRetryDelay = Duration.milliseconds(300)
    /// How long to wait for a key's record after learning a value that is bound to the key.
    private static let keyRecordGracePeriod = Duration.seconds(1)

    // MARK: Reconciling an entry

    mutating func reconcileEntries(boundTo key: Key) {
        guard self.learner.dependencies.entriesByKey[key] != nil else { return }
        self.startScan(of: .entriesBoundTo(key))
    }

    /// Schedules the next check of an entry's bindings, or cancels it if the entry has none.
    mutating func reconcile(_ entry: EntryID) {
        self.visitCount += 1
        guard self.configuration != nil, let cached = self.learner.entries[entry],
            cached.record.hasValue, cached.record.hasBindings
        else {
            self.outbox.timers.cancel(.entryExpiry(entry))
            self.expiryPreVotes.cancel(for: entry)
            return
        }
        self.watchProcess(of: cached.record)
        if let cause = self.endedBinding(of: cached.record.bindings) {
            // Only a process's own host knows that it has exited, so that host ranks first.
            let delay = cause == .process ? .zero : self.expiryDelay(entry)
            self.outbox.setTimer(.entryExpiry(entry), within: delay)
        } else if self.unknownHolding(of: cached.record.bindings) != nil {
            let delay = min(
                Self.keyRecordGracePeriod,
                self.remainingTTL(entry, cached) ?? Self.keyRecordGracePeriod)
            self.outbox.setTimer(.entryExpiry(entry), within: max(delay, Self.deletionRetryDelay))
        } else if let remaining = self.remainingTTL(entry, cached) {
            let rankDelay = self.expiryDelay(entry) + .milliseconds(1)
            guard remaining > .zero else {
                // If every reconciliation started a new pre-vote, no response would arrive in time.
                if self.expiryPreVotes.isInProgress(for: entry),
                    self.outbox.timers.isSet(.entryExpiry(entry))
                {
                    return
                }
                return self.outbox.setTimer(.entryExpiry(entry), within: rankDelay)
            }
            self.outbox.setTimer(.entryExpiry(entry), after: remaining + rankDelay)
        } else {
            self.outbox.timers.cancel(.entryExpiry(entry))
        }
    }

    /// Returns the binding of a value that has definitely ended, or `nil` if none has.
    private func endedBinding(of bindings: EntryLifetimeBindings) -> EntryDeletionCause? {
        if let process = bindings.process, process.session == self.localSessionID,
            self.boundProcesses.hasExited(process.identity)
        {
            return .process
        }
        // mutant c5HostBindingNeedsClose:
        //   if bindings.sessions.contains(where: { self.peerLiveness.suspected.contains($0.host) }) {
        //       return .host }
        for session in bindings.sessions where self.isOver(session) { return .host }
        // mutant c5LockIsHeld:
        //   if let key = bindings.key?.key, self.learner.keys[key]?.record.lock != nil {
        //       return .key }
        if let key = bindings.key, self.learner.isOver(key) { return .key }
        return nil
    }

    /// Returns the holding that a value is bound to, if this voter has no cached record that covers
    /// it.
    private func unknownHolding(of bindings: EntryLifetimeBindings) -> EntryBoundKeyHolding? {
        // mutant c5CollectedHoldingHasEnded: false
        guard let bound = bindings.key, self.isVoter, !self.learner.knows(bound),
            !self.learner.unreadable.contains(.key(bound.key))
        else { return nil }
        return bound
    }

    /// Handles the quorum read of a key that was started after a value was bound to the holding
    /// `bound`.
    mutating func didReadHolding(_ bound: EntryBoundKeyHolding, _ outcome: RegisterChangeOutcome) {
        self.tombstoneGC.didRead(bound)
        switch outcome {
        case .refused(_, nil): self.learner.recordCollected(bound)
        case .chosen(let accepted), .refused(_, let accepted?):
            // The key's record was garbage collected and then created again.
            if case .present(let record) = self.learner.keyRecord(accepted),
                record.token < bound.token
            {
                self.learner.recordCollected(bound)
            }
        case .unknown, .notProposed: break
        }
        self.reconcileEntries(boundTo: bound.key)
    }

    /// Returns the remaining TTL of a value as measured by this host, or `nil` if the value has no
    /// TTL.
    private func remainingTTL(
        _ entry: EntryID, _ cached: Learner.Chosen<EntryRecord>
    ) -> Duration? {
        guard let until = cached.record.bindings.timeToLive else { return nil }
        let token = cached.record.token
        let tracked = self.ttlTracker.remaining(
            of: entry.register, token: token, accepted: self.acceptedEntry(entry.register),
            at: self.now.clocks)
        // If this host never accepted the value, its TTL has been running at least since it was
        // learned.
        return tracked ?? max(.zero, until - self.now.clocks.voterElapsed(since: cached.learnedAt))
    }

    /// The session that local processes can be bound to, or `nil` if this host has no open session.
    package var openSession: SessionID? { self.localSessionID }

    private func expiryDelay(_ entry: EntryID) -> Duration {
        let text = entry.description
        let voters = self.configuration?.voters.map(\.host) ?? []
        let order = voters.sorted {
            (StableHash.of(text, $0.text), $0) < (StableHash.of(text, $1.text), $1)
        }
        return self.delay(behind: order, step: Self.expiryRankDelay)
    }

    // MARK: Local processes

    private mutating func watchProcess(of record: EntryRecord) {
        guard let process = record.bindings.process, process.session == self.localSessionID,
            self.boundProcesses.watch(process.identity)
        else { return }
        self.outbox.add(.watchProcess(process.identity))
    }

    mutating func boundProcessDidExit(_ identity: ProcessIdentity) {
        let isBound = self.learner.dependencies.entriesByProcess[identity] != nil
        if self.boundProcesses.recordExit(identity, isBound: isBound) {
            self.startScan(of: .entriesOfProcess(identity))
        }
    }

    // MARK: Deleting entries

    mutating func deleteIfBindingEnded(_ entry: EntryID) {
        guard let record = self.learner.entries[entry]?.record, record.hasValue else {
            return
        }
        if let cause = self.endedBinding(of: record.bindings) {
            self.proposeDeletion(entry, record.token, cause)
        } else if let bound = self.unknownHolding(of: record.bindings) {
            guard self.tombstoneGC.startReading(bound) else { return }
            self.read(.key(bound.key), for: .readHolding(bound), within: Self.deletionTimeout)
        } else if record.bindings.timeToLive != nil {
            self.startExpiryPreVote(of: entry, record.token)
        }
    }

    private mutating func proposeDeletion(
        _ entry: EntryID, _ token: Token, _ cause: EntryDeletionCause
    ) {
        let origin = ProposalOrigin.deleteEntry(entry, token)
        guard !self.proposals.isQueued(origin, at: entry.register) else { return }
        self.submit(
            .entry(.expire(token: token, cause, at: self.now.wall)), to: entry.register,
            for: origin, within: Self.deletionTimeout)
    }

    mutating func didProposeDeletion(
        _ entry: EntryID, _ token: Token, _ outcome: RegisterChangeOutcome
    ) {
        if case .chosen = outcome { return }
        // Retry, unless the outcome showed that the entry has a different value.
        guard self.learner.entries[entry]?.record.token == token,
            self.learner.dependencies.boundEntries.contains(entry)
        else { return }
        self.outbox.setTimer(.entryExpiry(entry), after: Self.deletionRetryDelay)
    }

    /// Stops tracking an exited process once no entry is bound to it.
    mutating func untrackProcess(of before: EntryRecord?) {
        guard let identity = before?.bindings.process?.identity,
            self.learner.dependencies.entriesByProcess[identity] == nil
        else { return }
        self.boundProcesses.release(identity)
    }

    private mutating func startExpiryPreVote(of entry: EntryID, _ token: Token) {
        let id = self.outbox.nextID()
        self.expiryPreVotes.start(id, for: entry, token)
        // The pre-vote is repeated if it does not succeed.
        self.outbox.setTimer(
            .entryExpiry(entry),
            after: Self.deletionRetryDelay
                + self.outbox.randomness.duration(upTo: Self.deletionRetryDelay))
        self.sendToVoters(.preExpire(attempt: id, entry, token))
    }

    /// Records a voter's confirmation that a value's TTL has elapsed, and proposes the deletion
    /// once a majority agrees.
    mutating func handleExpiryPreVote(_ id: UInt64, from host: HostName) {
        guard let configuration = self.configuration else { return }
        // mutant c5ExpiryNeedsMajority: 1
        let needed = configuration.majority
        guard
            let (entry, token) = self.expiryPreVotes.recordGrant(
                id, from: host, needed: needed, of: configuration)
        else {
            return
        }
        self.proposeDeletion(entry, token, .until)
    }

    // MARK: Peer liveness

    /// Runs the periodic liveness checks, and emits events for hosts with an open session that
    /// become unreachable or reachable.
    mutating func checkLiveness() {
        let interval = self.settings.lease.heartbeatInterval
        self.outbox.setTimer(.livenessCheck, every: interval, orWithHeartbeatEvery: interval)
        // Without a session, this host sends no heartbeats that would update the quorum state.
        if self.localSessionID == nil { self.updateQuorumState() }
        self.surveySurvivors()
        self.dialRefusers()
        self.probeUnlessHeartbeating()
        self.replaceSourceIfDown()
        self.recordInterruptionIfAny()
        self.reportMissedChanges()
        self.checkLinks()
        self.broadcastClockIfDue()
        for host in self.hosts where host != self.settings.host {
            guard self.learner.sessions[host]?.record.isOpen == true,
                let lastContact = self.sessionVoter.lastHeard(host)
            else {
                self.peerLiveness.clearSuspicion(host)
                continue
            }
            let silence = self.now.clocks.voterElapsed(since: lastContact)
            if silence > interval.scaled(by: 2.5) {
                guard self.peerLiveness.suspect(host) else { continue }
                let consequence =
                    self.outbox.brokenLinks[host].map {
                        "only the link is broken, and \($0.relay) still reaches it"
                    }
                    ?? "its jobs fail over when its lease expires"
                self.outbox.logEvent(
                    .hostSuspected, host: host,
                    "unreachable for \(Int(silence.inSeconds.rounded())) s; \(consequence)")
                // mutant c5HostBindingNeedsClose: do { self.startScan(of: .entriesOf(host)) }
            } else if self.peerLiveness.clearSuspicion(host) {
                self.outbox.logEvent(.hostReachable, host: host, "reachable again")
            }
        }
    }
}
