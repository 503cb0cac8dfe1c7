import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// Validates and dispatches peer messages, and responds to them as a voter.
extension Node {
    /// Handles a peer's messages after checking their cluster, configuration version and data
    /// directory (M1, M3, M4).
    ///
    /// The checks run once for the envelope. Every message that they treat specially is the only
    /// one in its envelope (P15).
    mutating func receive(_ envelope: Envelope, from host: HostName) {
        guard host != self.settings.host else { return }
        guard let configuration = self.configuration else { return }
        // mutant m1OneCluster: true
        guard envelope.cluster == configuration.cluster else {
            if case .configuration(let remote) = envelope.messages[0], let origin = remote.origin,
                origin.cluster == configuration.cluster, remote.cluster != origin.cluster,
                !self.membership.isPermanentlyRemoved(host, envelope.acceptor)
            {
                return self.joinRecoveredCluster(remote, origin)
            }
            if let origin = configuration.origin, origin.cluster == envelope.cluster {
                return self.outbox.send(.configuration(configuration), to: host)
            }
            // R1: the sender has no quorum, and must not conclude that this host is lost.
            if case .replica(.survey) = envelope.messages[0] {
                self.outbox.send(.configuration(configuration), to: host)
            }
            self.peerLiveness.recordForeignMessage(envelope, from: host, at: self.now.clocks)
            self.recordRejection(
                of: host, "rejecting messages from \(host): it is in a different cluster")
            return
        }
        if let report = envelope.store { self.receive(report, in: envelope, from: host) }
        if case .configuration(let remote) = envelope.messages[0] {
            // M4: a permanently removed host receives newer configurations, but its own are
            // ignored.
            let isRemoved =
                remote.version >= configuration.version
                && self.membership.isPermanentlyRemoved(host, envelope.acceptor)
            guard !isRemoved else { return }
            return self.handleConfiguration(remote, from: host)
        }
        // mutant m7OneVersion: true
        let isCurrent = envelope.version == configuration.version
        guard isCurrent || self.receiveOtherVersion(envelope, from: host) else { return }
        guard self.authorize(envelope, from: host) else { return }
        let voter = configuration.voter(host)
        self.peerLiveness.recordMessage(
            from: host, isVoter: voter?.acceptor == envelope.acceptor,
            at: self.now.clocks)
        if self.failureDetector.recordMessage(from: host, envelope.timing, at: self.now.clocks),
            voter != nil
        {
            self.updateQuorumRoundTrip()
        }
        self.rollbackDetector.recordWatermark(envelope.commitNumber, of: envelope.acceptor)
        // D4: the watermark of a previous data directory with this host's name does not apply to
        // this one.
        let isForLocalDirectory = envelope.receiver.map { $0 == self.membership.acceptor } ?? true
        let watermark = isForLocalDirectory ? envelope.receiverWatermark : 0
        self.checkForRollback(watermark, of: host)
        if envelope.receiver == self.membership.acceptor {
            self.rollbackDetector.endLimit(of: host, newestWrite: self.acceptor.newestWrite)
        }
        let revision = self.membership.revision
        for index in envelope.messages.indices {
            // A response can complete a change of the members, which may remove the sender.
            guard self.membership.revision == revision else {
                var remainder = envelope
                remainder.messages.removeFirst(index)
                return self.receive(remainder, from: host)
            }
            let message = envelope.messages[index]
            switch message {
            case .watermarkRequest:
                self.rollbackDetector.requesters[host] = envelope.acceptor
                // The agent has restarted, and a disk that is still rolled back reports that again.
                self.voterChange.clearAmnesia(envelope.acceptor, of: host)
            // M16: two data directories may use one host name, and only the intended one counts.
            case .watermarkResponse:
                // mutant m16WatermarkFromVoter: true
                let isIntended = (voter?.acceptor ?? envelope.acceptor) == envelope.acceptor
                guard isForLocalDirectory, isIntended else { continue }
            case .prefetchStatus:
                // mutant m16PrefetchFromNextVoter: true
                let isNextVoter = self.voterChange.next?.voter(host)?.acceptor == envelope.acceptor
                guard isNextVoter else { continue }
            case .prepare(_, _, let ballot): guard ballot.isProposable else { continue }
            case .accept(_, _, let proposal, _), .acceptChosen(_, _, let proposal):
                guard proposal.ballot.isProposable else { continue }
            // P1: only a voter's response counts toward a quorum.
            case .promise, .accepted, .nack, .readResponse, .probeResponse, .preCloseResponse,
                .preExpireResponse:
                guard voter != nil else { continue }
            case .heartbeatAcknowledged:
                guard voter != nil else { continue }
                // Only a copy of this directory can have been rolled back.
                self.voterChange.clearAmnesia(envelope.acceptor, of: host)
            case .amnesic: return self.voterChange.recordAmnesia(envelope.acceptor, of: host)
            case .standbyPromise(let attempt, let seesLoss, let isTakingOver):
                return self.externalStore.recordPromise(
                    attempt, seesLoss: seesLoss, isTakingOver: isTakingOver, of: envelope.acceptor,
                    &self.outbox)
            default: break
            }
            self.dispatch(message, from: host, watermark: watermark)
        }
    }

    /// Responds to an envelope of another configuration version, and returns whether it is still handled (M3, M9).
    private mutating func receiveOtherVersion(_ envelope: Envelope, from host: HostName) -> Bool {
        guard let configuration = self.configuration else { return false }
        // `activated` is itself a response to a configuration. If an old and a new data directory run under
        // one name, responding to it would create an endless loop of messages.
        if case .activated = envelope.messages[0] { return false }
        // The host with the older configuration adopts the newer one. A configuration that is being
        // persisted counts as known. Requesting it again for each message could loop forever.
        if !(configuration.version...self.membership.newestVersion).contains(envelope.version) {
            self.outbox.send(.configuration(configuration), to: host)
        }
        switch envelope.messages[0] {
        case .heartbeat, .heartbeatAcknowledged:
            // mutant m9HeartbeatNeedsSameVoters: true
            let sharesLeases = self.membership.sharesLeases(with: envelope.version)
            return sharesLeases && envelope.messages.count == 1
        default: return false
        }
    }

    /// Returns whether the sender's membership status permits this message.
    ///
    /// A removed sender is notified of its removal.
    private mutating func authorize(_ envelope: Envelope, from host: HostName) -> Bool {
        // mutant m4KnownDirectory: .member
        let status = self.membership.status(of: host, envelope.acceptor)
        switch status {
        case .member: return true
        case .leaving:
            // M12: a removed voter's vote counts until another host takes its slot, but its session
            // is not renewed.
            if case .heartbeat = envelope.messages[0] { return false }
            return true
        case .removed(let since):
            if case .removed = envelope.messages[0] { return false }
            // M5: a removed host may still have the rows that this host needs to activate. After a
            // restart, it serves them only once it has verified its disk (D4).
            switch envelope.messages[0] {
            case .transferPage where self.reconfiguration.transfer != nil: return true
            case .watermarkRequest where self.reconfiguration.transfer != nil: return true
            // R11: the removed host's rows may be the only ones left if the next voters are lost.
            case .replica(.survey), .replica(.rowsResponse):
                let voterSlot = ClusterConfiguration.Voter(host: host, acceptor: envelope.acceptor)
                if self.configuration?.previousVoters.contains(voterSlot) == true,
                    !self.quorum.isAvailable
                {
                    return true
                }
            default: break
            }
            // The message would reach the successor of a replaced directory, which the handshake informs (M20).
            // A directory that the record does not name may have been admitted after it.
            let isRetired = self.membership.record(of: host)?.hasRetired(envelope.acceptor) == true
            if isRetired, self.directory(of: host) ?? envelope.acceptor == envelope.acceptor {
                self.outbox.send(.removed(since: since), to: host)
            }
            self.recordRejection(
                of: host, "rejecting messages from \(host): it was removed from this cluster")
        case .unknown:
            self.recordRejection(
                of: host,
                "rejecting messages from \(host): its data directory does not belong to "
                    + "this cluster")
        }
        return false
    }

    /// Routes a message to the component that handles it, including messages from this host to
    /// itself.
    ///
    /// - Parameters:
    ///   - message: The message to handle.
    ///   - host: The sender.
    ///   - watermark: The highest commit number that the sender has seen from the local data
    ///     directory.
    mutating func dispatch(_ message: PeerMessage, from host: HostName, watermark: UInt64) {
        // D4: a host that may have lost writes does not respond, not even with a rejection.
        if self.rollbackDetector.mustIgnore(message, mayVote: self.mayVote) { return }
        switch message {
        case .prepare, .accept, .read:
            // Responses would accumulate in memory while the disk is stalled. The sender retries if
            // it still needs one.
            if self.session.isDiskStalled || self.externalStore.isStalled { return }
        default: break
        }
        self.outbox.record(.received(message, from: host))
        switch message {
        case .prepare(let attempt, let register, let ballot):
            if host != self.settings.host { self.recordRivalBallot(for: register, by: host) }
            self.sendAcceptorResponse(
                self.acceptor.prepare(register, ballot: ballot), attempt, register, to: host)
        case .accept(let attempt, let register, let proposal, let promiseNext):
            self.handleAccept(attempt, register, proposal, promiseNext: promiseNext, from: host)
        case .acceptChosen(let attempt, let register, let accepted):
            // mutant p17OnlyVotingHostsAccept: !self.session.isDiskStalled
            if self.mayVote && !self.session.isDiskStalled {
                self.handleAccept(
                    attempt, register, accepted, promiseNext: true, isChosen: true, from: host)
            }
            self.handleAnnouncement(register, accepted, from: host)
        case .read(let attempt, let register):
            if host != self.settings.host {
                self.proposals.recordPeerRead(of: register, at: self.now.clocks)
            }
            let (accepted, afterWrite) = self.acceptor.read(register)
            self.reply(
                .readResponse(
                    attempt: attempt, accepted: accepted, isCopy: self.isCopy(register, accepted)),
                to: host, afterWrite: afterWrite)
        case .promise, .accepted, .nack: self.handleBallotResponse(message, from: host)
        case .readResponse(let attempt, let accepted, let isCopy):
            self.handleReadResponse(attempt, accepted, isCopy: isCopy, from: host)
        case .chosen(let register, let accepted):
            self.handleAnnouncement(register, accepted, from: host)
        case .chosenBallot(let register, let ballot):
            // Any other record is found by the read that its acceptance scheduled.
            guard let accepted = self.acceptor.read(register).accepted,
                // mutant p17BallotMustMatch: ballot.counter > 0
                accepted.ballot == ballot
            else { return }
            self.handleAnnouncement(register, accepted, from: host)
        case .relayAnnouncement(let register, let ballot, let other):
            self.relayAnnouncement(register, ballot, to: other)
        case .linkInquiry(let subject): self.handleLinkInquiry(about: subject, from: host)
        case .linkReport(let subject): self.handleLinkReport(about: subject, from: host)
        case .digest(let digest): self.handleDigest(digest, from: host)
        case .inventory(let buckets, let known, let isResponse):
            self.handleInventory(buckets, known, isResponse: isResponse, from: host)
        case .heartbeat(let heartbeat): self.receive(heartbeat, of: host)
        case .heartbeatAcknowledged(let agentNumber, let sequence, let replica):
            self.announcedReplica = replica
            self.handleHeartbeatAck(agentNumber, sequence, from: host)
        case .heartbeatRefused(let epoch): self.handleHeartbeatRefusal(epoch)
        case .probe(let sequence): self.reply(.probeResponse(sequence: sequence), to: host)
        case .probeResponse(let sequence): self.handleProbeResponse(sequence, from: host)
        case .preClose(let attempt, let session):
            let isGranted = !self.sessionVoter.refusesExpiry(
                of: session.host, epoch: session.epoch, at: self.now.clocks)
            self.reply(.preCloseResponse(attempt: attempt, isGranted), to: host)
        case .preCloseResponse(let attempt, let isGranted):
            if isGranted { self.handleClosePreVote(attempt, from: host) }
        case .forward(let attempt, let key, let change, let limits):
            self.handleForward(
                .key(change), to: .key(key), from: host, watermark: watermark, attempt, limits)
        case .forwardEntry(let attempt, let entry, let change, let limits):
            self.handleForward(
                .entry(change), to: entry.register, from: host, watermark: watermark, attempt,
                limits)
        case .forwardRead(let attempt, let register, let limits):
            guard register.isKeyOrEntry else { return }
            self.handleForward(
                .rewrite, to: register, from: host, watermark: watermark, attempt, limits)
        case .forwardInquiry(let attempt, let register):
            let isQueued =
                self.quorumHistory.isAvailable
                && self.proposals.isQueued(.forwarded(host, attempt: attempt), at: register)
            self.outbox.send(
                .forwardResponse(attempt: attempt, isQueued ? .queued : .unknown), to: host)
        case .preExpire(let attempt, let entry, let token):
            let stored = Stored<EntryRecord>(self.acceptor.read(entry.register).accepted?.value)
            let isGranted =
                !stored.isUnreadable
                && !self.ttlTracker.refusesExpiry(
                    of: entry.register, token: token, accepted: self.acceptedEntry(entry.register),
                    at: self.now.clocks)
            self.reply(.preExpireResponse(attempt: attempt, isGranted), to: host)
        case .preExpireResponse(let attempt, let isGranted):
            if isGranted { self.handleExpiryPreVote(attempt, from: host) }
        case .forwardResponse(let attempt, let outcome):
            self.handleForwardResponse(attempt, outcome)
        case .relay(let bytes): self.outbox.add(.relayed(bytes, from: host))
        case .watermarkRequest(let attempt):
            self.rollbackDetector.respond(attempt, to: host, &self.outbox)
        case .watermarkResponse(let attempt): self.handleWatermarkResponse(attempt, from: host)
        case .storeInquiry(let attempt):
            self.outbox.send(.storeInquiryResponse(attempt: attempt), to: host)
        case .storeInquiryResponse(let attempt):
            self.externalStore.recordResponse(attempt, of: host)
        case .standbyPromiseRequest(let attempt): self.promise(attempt, to: host)
        // `receive` handles these messages for other hosts.
        case .standbyPromise: break
        case .amnesic: self.voterChange.recordAmnesia(self.membership.acceptor, of: host)
        case .clock(let wall, let zones, let wantsResponse, let clusterTime):
            self.handleClock(
                wall, clusterTime: clusterTime, zones, wantsResponse: wantsResponse, from: host)
        case .listKeys(let attempt, let last):
            self.handleListKeys(attempt, after: last, from: host)
        case .listKeysResponse(let attempt, let keys, let isLast):
            guard let configuration = self.configuration else { return }
            self.keyScans.handlePage(
                keys, isLast: isLast, from: host, for: attempt, configuration, &self.outbox)
        case .offer(let key, let accepted, let waited, let share):
            self.learn(
                .key(key), accepted,
                since: self.now.clocks.advanced(by: .zero - max(.zero, waited)))
            if !self.isVoter, self.learner.keys[key]?.ballot == accepted.ballot,
                self.claimShares.offered[key] != share
            {
                self.claimShares.offered[key] = share
                self.reconcile(key)
            }
            // C17: a voter repeats an offer when the job's dependencies change.
            self.wakeDependent(key)
        case .syncRequest(let attempt, let allRecords, let cursor):
            self.handleSyncRequest(attempt, allRecords: allRecords, after: cursor, from: host)
        case .syncResponse(let attempt, let rows, let next):
            self.handleSyncResponse(rows, next: next, for: attempt, from: host)
        case .listBallots(let attempt, let last):
            self.handleListBallots(attempt, after: last, from: host)
        case .listBallotsResponse(let attempt, let ballots, let isLast):
            self.handleBallotPage(attempt, ballots, isLast: isLast, from: host)
        case .breakLock(let key, let token):
            self.locks.killHolders(key, afterWarning: true, &self.outbox) { held, _ in held == token
            }
        case .prefetch(let attempt): self.handlePrefetch(attempt, from: host)
        case .prefetchStatus(let attempt, let isCaughtUp):
            self.handlePrefetchStatus(attempt, isCaughtUp, from: host)
        case .transferRequest(let attempt, let incarnation, let write, let last):
            self.handleTransferRequest(
                attempt, incarnation: incarnation, since: write, after: last, from: host)
        case .transferPage(let attempt, let incarnation, let activeVersion, let page):
            self.handleTransferPage(
                page, for: attempt, from: host, incarnation: incarnation,
                activeVersion: activeVersion)
        case .snapshot(let message): self.receive(message, from: host)
        case .replica(let message): self.receive(message, from: host)
        case .activated(let version, let base): self.handleActivation(of: version, base, from: host)
        case .removed(let since): self.handleRemoval(since: since)
        case .evict(let registers):
            // Rows that the local acceptor stores are removed by the next tombstone collection.
            self.evictTombstones(registers.filter { self.acceptor.acceptedBallot(of: $0) == nil })
            for register in registers where !self.mayVote || self.isCachedRecordCollected(register)
            {
                self.verify(register)
            }
        case .configuration: break
        }
    }

    /// Handles an accept request (Paxos phase 2).
    ///
    /// A session expiry is first checked against the lease timer, and an accepted session record
    /// takes effect immediately (S2). If `isChosen` is true, the proposer needs no vote (P17).
    private mutating func handleAccept(
        _ attempt: UInt64, _ register: RegisterID, _ proposal: Accepted, promiseNext: Bool,
        isChosen: Bool = false, from host: HostName
    ) {
        let session = self.proposedSession(register, proposal)
        // P20: an unreadable session record may be an expiry.
        if session == nil, register.bucket == RegisterID.sessionBucket {
            return self.outbox.send(.nack(attempt: attempt, promised: nil), to: host)
        }
        if let (owner, record) = session, case .closed(.expired) = record.phase,
            self.acceptor.acceptedBallot(of: register) != proposal.ballot,
            self.sessionVoter.refusesExpiry(of: owner, epoch: record.epoch, at: self.now.clocks)
        {
            self.outbox.send(.nack(attempt: attempt, promised: nil), to: host)
            return
        }
        let entry = register.isEntry ? Self.timedEntry(proposal) : nil
        let hasTTL = entry?.hasBindings == true && entry?.bindings.timeToLive != nil
        // Only a timer that may keep running depends on the previous record.
        let before = hasTTL ? self.acceptedEntry(register) : nil
        let response = self.acceptor.accept(register, proposal, promiseNext: promiseNext)
        if response.reply == .accepted, !response.writes.isEmpty {
            // S2 °: the record takes effect now, although it is not durable yet.
            if let (owner, record) = session {
                if case .closed(.expired) = record.phase {
                    invariant(
                        !self.sessionVoter.refusesExpiry(
                            of: owner, epoch: record.epoch, at: self.now.clocks),
                        "S2, S7: no session expires during its lease timer or the quarantine")
                }
                self.sessionVoter.didAccept(record, of: owner, at: self.now.clocks)
                self.scheduleExpiryCheck()
            }
            if let entry {
                // C5: the TTL of a value also starts now.
                self.ttlTracker.didAccept(entry, over: before, of: register, at: self.now.clocks)
            }
            if !isChosen, self.learner.ballot(of: register).map({ $0 < proposal.ballot }) ?? true {
                self.awaitAnnouncement(of: register, from: host)
            }
        }
        // M1 °: a next configuration that was accepted here takes effect only once it is chosen.
        // mutant m1AnnouncedOnceChosen:
        //   if let next = try? ClusterConfiguration(bytes: proposal.value) {
        //       self.seal(for: next) }
        self.sendAcceptorResponse(
            response, attempt, register, to: host, at: proposal.ballot, needsVote: !isChosen)
    }

    /// Returns whether a row came from state transfer and is not known to be chosen, so that it is
    /// not a vote (M6).
    ///
    /// The rows of a sole voter are authoritative, except for session records. A copied close may
    /// belong to a session whose lease is still valid.
    func isCopy(_ register: RegisterID, _ accepted: Accepted?) -> Bool {
        // mutant m6CopiedCloseIsNotChosen: self.configuration?.voters.count == 1
        let isAuthoritative =
            self.configuration?.voters.count == 1 && register.bucket != RegisterID.sessionBucket
        return self.acceptor.isCopy(accepted) && !isAuthoritative
            && self.learner.ballot(of: register) != accepted?.ballot
    }

    private mutating func handleListKeys(_ attempt: UInt64, after last: Key?, from host: HostName) {
        let registers = self.acceptor.registers(
            of: RegisterID.keyBucket, after: last?.text, limit: Limits.inventoryCount)
        self.reply(
            .listKeysResponse(
                attempt: attempt, registers.compactMap { try? Key($0.key) },
                isLast: registers.count < Limits.inventoryCount), to: host)
    }

    func acceptedEntry(_ register: RegisterID) -> EntryRecord? {
        self.acceptor.read(register).accepted.flatMap(Self.timedEntry)
    }

    /// Decodes an entry for its TTL timer, which an unreadable one lacks because it never expires here (P20).
    private static func timedEntry(_ accepted: Accepted) -> EntryRecord? {
        do { return try EntryRecord(bytes: accepted.value) } catch { return nil }
    }

    private func proposedSession(
        _ register: RegisterID, _ proposal: Accepted
    ) -> (HostName, SessionRecord)? {
        guard register.bucket == RegisterID.sessionBucket,
            let host = try? HostName(register.key),
            case .present(let record) = Stored<SessionRecord>(proposal.value)
        else { return nil }
        return (host, record)
    }

    private mutating func sendAcceptorResponse(
        _ response: Acceptor.PendingReply, _ attempt: UInt64, _ register: RegisterID,
        to host: HostName,
        at ballot: Ballot? = nil, needsVote: Bool = true
    ) {
        invariant(self.mayVote, "D4, M4: only an unsealed voter with a verified disk votes")
        if !response.writes.isEmpty {
            self.write(response.writes, number: self.acceptor.newestWrite)
        }
        let message: PeerMessage
        switch response.reply {
        case .promise(let accepted):
            message = .promise(
                attempt: attempt, accepted: accepted, isCopy: self.isCopy(register, accepted))
        case .accepted:
            guard needsVote else { return }
            message = .accepted(attempt: attempt)
        case .nack(let promised): message = .nack(attempt: attempt, promised: promised)
        case .mismatch:
            if let ballot { self.haltForConflictingValues(register, ballot) }
            return
        }
        self.reply(message, to: host, afterWrite: response.afterWrite)
    }
}
