import HoldfastCore
import HoldfastPaxos

/// Handles the startup of a node, up to its first vote.
extension Node {
    mutating func start() {
        guard self.membership.isReadable else {
            self.outbox.add(.halt(.unreadableConfiguration))
            return
        }
        guard !self.isVoter || self.verifySessionRows() else { return }
        if let lost = self.rollbackDetector.lost, self.externalStore.areDisksAuthoritative {
            // No other host can supply the lost writes, so a single host must not continue.
            guard self.hosts.count > 1 else {
                self.outbox.add(.halt(.lostWrites(lost)))
                return
            }
            self.checkForRollback(lost.expectedCommitNumber, of: nil)
        }
        guard self.verifyVMGeneration() else { return self.stopAsClone() }
        if self.configuration == nil {
            self.outbox.logEvent(
                .warning, host: self.settings.host, "this host is not in a cluster")
        } else {
            self.updateExclusion()
            self.didJoinCluster()
        }
    }

    // MARK: Cluster membership

    /// Starts operating as a cluster member.
    ///
    /// The host votes once its disk is verified to be complete (D4).
    mutating func didJoinCluster() {
        guard let configuration = self.configuration else { return }
        self.useLeaseDuration(of: configuration)
        self.reconfigureExternalStore(with: configuration)
        self.outbox.add(.membersChanged(self.membership.members))
        self.admissions.didJoin(configuration, &self.outbox)
        if self.rollbackDetector.start(self.diskCheck(in: configuration), &self.outbox) {
            self.didStartVoting()
        }
        self.resyncCache()
        self.startClockExchange()
        self.outbox.setTimer(
            .digest, after: self.outbox.randomness.duration(upTo: .milliseconds(300)))
        self.outbox.setTimer(.readUnlearned, after: .milliseconds(300))
        self.outbox.setTimer(.reconcileAll, after: self.settings.lease.leaseDuration)
        self.outbox.setTimer(.livenessCheck, after: self.settings.lease.heartbeatInterval)
        self.outbox.setTimer(.reconcileVoters, after: .seconds(1))
        // The voter has no timer for a session that expired before this agent checked it.
        self.checkExpiredSessions()
        let outputs = self.session.start(configuration, &self.outbox)
        self.route(outputs)
    }

    // MARK: Data directories and rollback detection

    /// Returns the data directory that messages to `host` are addressed to.
    ///
    /// A replaced voter may return and still vote. It is addressed for as long as the other voters
    /// are not a majority without it (M12).
    func directory(of host: HostName) -> AcceptorID? {
        let known = self.membership.acceptor(of: host)
        guard let configuration = self.configuration, let voterSlot = configuration.voter(host),
            voterSlot.acceptor != known, self.isVoterReachable(host)
        else { return known }
        let others = configuration.voters.count {
            $0.host != host && self.isVoterReachable($0.host)
        }
        return others >= configuration.majority ? known : voterSlot.acceptor
    }

    /// Returns the data directory that a specific message to `host` is intended for.
    func receiver(of message: PeerMessage, at host: HostName) -> AcceptorID? {
        switch message {
        // D4: the requester must receive the watermark of its own data directory.
        case .watermarkResponse: self.rollbackDetector.requesters[host] ?? self.directory(of: host)
        case .transferRequest: self.replacedTransferSource(at: host) ?? self.directory(of: host)
        default: self.directory(of: host)
        }
    }

    /// Returns the data directory of a replaced previous voter, if this host needs its rows to
    /// activate (M5).
    private func replacedTransferSource(at host: HostName) -> AcceptorID? {
        guard self.reconfiguration.transfer?.isFinal == true,
            let configuration = self.configuration,
            let voterSlot = configuration.previousVoters.first(where: { $0.host == host }),
            !self.isMember(voterSlot)
        else { return nil }
        let others = configuration.previousVoters.count {
            $0 == self.localVoter
                || $0 != voterSlot && self.isMember($0) && self.isReachable($0.host)
        }
        guard others <= configuration.previousVoters.count / 2 else { return nil }
        // The replacement may already have activated, so each directory is addressed half of the
        // time.
        let addressesReplaced =
            self.now.clocks.monotonicNanoseconds / Self.sourceAlternationNanoseconds % 2 == 0
        return configuration.voter(host) == nil || addressesReplaced ? voterSlot.acceptor : nil
    }

    /// The interval at which row requests alternate between a replaced voter and its replacement.
    private static let sourceAlternationNanoseconds: Int64 = 500_000_000

    private func isVoterReachable(_ host: HostName) -> Bool {
        if host == self.settings.host { return self.mayVote }
        guard let lastContact = self.peerLiveness.lastVoterMessage(from: host) else { return false }
        return self.now.clocks.voterElapsed(since: lastContact) < self.livenessTimeout
    }

    private func diskCheck(in configuration: ClusterConfiguration) -> DiskRollbackDetector.Context {
        // The head of an external store has its own watermark (V7).
        let asksAll = configuration.engine == .builtin && self.isVoter
        let nonVoters = self.members.filter {
            asksAll && !$0.isLeaving && configuration.voter($0.host) == nil
        }
        return DiskRollbackDetector.Context(
            configuration: configuration, nonVoters: nonVoters.map(\.host),
            isRefused: self.isExcluded, hasSession: self.hasSessionFromGuard)
    }

    /// Immediately retries the operations that may have been waiting for the local vote.
    mutating func didStartVoting() {
        self.startStateTransferIfNeeded()
        // The ballot scan may have advanced without this voter, whose disk may store records that
        // no other voter has.
        if self.antiEntropy.hasScanned || self.antiEntropy.isScanning { self.resyncCache() }
        self.readSession()
        self.sendHeartbeat()
    }

    /// Whether the guard had a session of this host when the agent connected, and still has it.
    var hasSessionFromGuard: Bool {
        self.session.guardLink?.hello.session != nil && self.localSessionID != nil
    }

    /// Ends the wait for absent members if the guard has kept this host's session (D4).
    mutating func finishDiskCheckIfRestarted() {
        guard let configuration = self.configuration,
            self.rollbackDetector.startVotingIfVerified(
                self.diskCheck(in: configuration), &self.outbox)
        else { return }
        self.didStartVoting()
    }

    mutating func retryWatermarkRequests() {
        guard let configuration = self.configuration,
            self.rollbackDetector.requestWatermarks(self.diskCheck(in: configuration), &self.outbox)
        else { return }
        self.didStartVoting()
    }

    mutating func handleWatermarkResponse(_ attempt: UInt64, from host: HostName) {
        guard let configuration = self.configuration,
            self.rollbackDetector.handleResponse(
                attempt, from: host, self.diskCheck(in: configuration), &self.outbox)
        else { return }
        self.didStartVoting()
    }

    /// Compares a peer's watermark with the local disk, and stops voting if the disk has lost
    /// writes (D4).
    mutating func checkForRollback(_ watermark: UInt64, of peer: HostName?) {
        let durable = self.acceptor.durableWrite
        guard self.externalStore.areDisksAuthoritative else {
            if watermark > self.rollbackDetector.reportedCommitNumber(durable: durable) {
                self.externalStore.promiser.isRolledBack = true
            }
            return
        }
        guard
            let amnesia = self.rollbackDetector.compare(
                watermark, of: peer, durable: durable, &self.outbox)
        else {
            return
        }
        // Replies that are waiting for the disk must no longer be sent.
        // mutant d4PendingRepliesAreDropped: ()
        self.discardReplies()
        // R5: the snapshots may lack acknowledged writes.
        self.snapshots.removeAll(onlyUnread: false, &self.outbox)
        // mutant d4AmnesiaIsPersisted: ()
        self.write([.amnesia(amnesia)], number: self.acceptor.nextWrite())
    }
}
