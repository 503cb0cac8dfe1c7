import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// Moves the node from one configuration to the next.
///
///     active ──newer version known──▶ sealing ──durable──▶ sealed ──rows transferred──▶ active
///
/// Reconfiguration has no leader. Each voter of the next version performs its own state transfer.
extension Node {
    /// How long a host continues to prefetch rows after the last prefetch request.
    private static let prefetchDuration = Duration.seconds(5)
    /// The delay between the pages of the ballot scan after an activation.
    ///
    /// Each page blocks other work for a few milliseconds.
    private static let ballotScanDelay = Duration.milliseconds(20)
    private static let transferPageBytes = 64 * 1024
    /// The size limit for sending all writes since the last transfer request in a single message.
    private static let deltaPageBytes = 512 * 1024

    /// The maximum number of rows that one step examines in a pass over all rows.
    var rowsPerStep: Int { 16 * self.settings.stepLimit }

    /// Whether the local acceptor may respond to requests (D4, M4, M5, V4).
    var mayVote: Bool { self.rollbackDetector.mayVote && self.isActiveVoter }

    /// Whether this host acknowledges heartbeats, which continues between versions with the same voters (M9).
    var mayRenewLeases: Bool {
        self.mayVote
            || self.membership.hasLeaseTimers && self.rollbackDetector.mayVote
                && self.externalStore.allowsVoting && !self.isExcluded
    }

    /// Whether the local acceptor has activated the newest configuration that this host knows.
    private var isActiveVoter: Bool {
        guard let configuration = self.configuration, self.externalStore.allowsVoting,
            !self.isExcluded
        else {
            return false
        }
        // mutant m4SealedIsSilent: self.acceptor.activeConfiguration.version > 0
        return !self.membership.isSealing && !self.reconfiguration.isActivating
            && self.acceptor.activeConfiguration.version == configuration.version
            && self.isListed(in: configuration.voters)
    }

    /// Whether the current configuration lists this host as a voter.
    ///
    /// The host may not have activated it yet.
    package var isVoter: Bool { self.isListed(in: self.configuration?.voters ?? []) }

    /// Whether a majority of the newest configuration's voters is known to have voted together.
    ///
    /// Until then, no host may discard its rows from the previous configuration (M11).
    var isMajorityActive: Bool {
        guard let configuration = self.configuration else { return false }
        if configuration.previousVoters.isEmpty { return !self.isRecovering }
        if self.reconfiguration.isMajorityActive(in: configuration) { return true }
        guard case .serving(let lease) = self.session.phase else { return false }
        return lease.renewedStart != nil
    }

    private func isListed(in voters: [ClusterConfiguration.Voter]) -> Bool {
        voters.contains(self.localVoter)
    }

    /// This host's name and data directory as a voter entry, whether or not the host is a voter.
    var localVoter: ClusterConfiguration.Voter {
        ClusterConfiguration.Voter(host: self.settings.host, acceptor: self.membership.acceptor)
    }

    // MARK: A newer configuration (M3, M4)

    /// Adopts a peer's configuration if it is newer, and sends the local one if the peer's is
    /// older.
    mutating func handleConfiguration(_ remote: ClusterConfiguration, from host: HostName) {
        guard let local = self.configuration else { return }
        if remote.version > local.version {
            self.seal(for: remote)
        } else if remote.version < local.version {
            self.outbox.send(.configuration(local), to: host)
        } else if remote != local {
            self.outbox.add(.halt(.twoConfigurations(local.version)))
        } else if self.mayVote {
            // The peer has just learned this version, and may have missed this voter's activation.
            self.outbox.send(self.activationMessage, to: host)
        }
    }

    /// Stops responding under the current version, and persists the next configuration.
    mutating func seal(for next: ClusterConfiguration) {
        guard let local = self.configuration, local.cluster == next.cluster,
            next.version > self.membership.newestVersion
        else { return }
        let mark = self.isListed(in: next.voters) ? [] : self.markFormerVoterRows()
        let number = self.acceptor.nextWrite()
        // Replies that are waiting for the disk must no longer be sent.
        self.discardReplies()
        // R5: the backup coordinators may already use the next version, so their first page
        // requests would be ignored.
        self.snapshots.removeAll(onlyUnread: true, &self.outbox)
        self.membership.adopt(next, onceWritten: number, wasVoting: self.mayVote)
        // mutant m4SealIsDurable: self.write(mark, number: number)
        self.write(mark + [.configuration(next.bytes)], number: number)
        if self.session.isDiskStalled { self.outbox.setTimer(.diskCheck, after: .nanoseconds(1)) }
    }

    /// Switches to the next configuration once it is durable, or if the disk is stalled (D6).
    ///
    /// Responses to requests from the previous version no longer count (M7).
    mutating func didSeal() {
        guard let configuration = self.configuration else { return }
        self.outbox.record(.sealed)
        self.outbox.logEvent(
            .votersChanged, host: self.settings.host, self.describeVoters(of: configuration))
        self.useLeaseDuration(of: configuration)
        // mutant m8WaitStartsAtActivation: do { self.recovery.startWait(at: self.now.clocks) }
        self.reconfiguration.didSeal()
        self.recordInterruptionIfAny()
        if self.membership.mayHaveCollectedTombstones {
            self.cacheAudit.recordCollection(at: self.now.clocks)
        }
        self.closePreVotes = SessionExpiryPreVotes()
        self.expiryPreVotes = SessionExpiryPreVotes()
        self.antiEntropy.cancelScan()
        self.recovery.didWrite(configuration, &self.outbox)
        // R13: a release changes the voters itself.
        if !self.recovery.isEndingHold || self.currentHold == nil {
            self.recovery.abort(.superseded(configuration), &self.outbox)
        }
        self.recovery.discardReports()
        self.reconfigureExternalStore(with: configuration)
        self.reconfigureReplica()
        self.session.reconfigure(with: configuration)
        self.rollbackDetector.restart(in: configuration, &self.outbox)
        self.updateMembers()
        self.updateExclusion()
        let isVoter = self.isListed(in: configuration.voters + configuration.previousVoters)
        for host in self.hosts where isVoter && host != self.settings.host {
            self.outbox.send(.configuration(configuration), to: host)
        }
        self.restartQuorumRequests()
        let outputs = self.proposals.discardBallots(
            mayHaveCollected: self.membership.mayHaveCollectedTombstones, self.localView,
            &self.outbox)
        self.route(outputs)
        self.startStateTransferIfNeeded()
        self.sendHeartbeat()
    }

    private mutating func restartQuorumRequests() {
        self.keyScans.restartAll(&self.outbox)
        // mutant m7ReadsRestart: ()
        self.reads.restartAll(self.localView, &self.outbox)
    }

    // MARK: State transfer (M5)

    /// Starts or completes the state transfer for the current configuration.
    ///
    /// A non-voter syncs its cache instead.
    mutating func startStateTransferIfNeeded() {
        guard let configuration = self.configuration else { return }
        guard self.isListed(in: configuration.voters) else {
            self.observerFeed.withdrawOffers()
            self.antiEntropy.invalidate(isVoter: false)
            self.subscription.start(configuration.voters.map(\.host), &self.outbox)
            self.reconfiguration.endTransfer()
            self.outbox.timers.cancel(.stateTransfer)
            self.sessionVoter = VoterLeaseTracker(
                records: [:], startedAt: self.now.clocks,
                leaseDuration: configuration.leaseDuration,
                quarantine: configuration.longestLeaseDuration)
            return
        }
        guard self.prepareToVote(in: configuration),
            self.acceptor.activeConfiguration.version < configuration.version,
            !self.reconfiguration.isActivating
        else {
            return
        }
        // D6: the rows would accumulate in memory until the disk responds.
        guard !self.membership.hasSwitchedEarly else { return self.reconfiguration.endTransfer() }
        guard !self.isRecovering else { return self.activateAfterLeaseWait() }
        self.startTransfer(of: configuration.version - 1)
        self.reconfiguration.startFinalPass(for: configuration)
        self.requestTransferPages()
        self.activateIfReady()
    }

    private mutating func startTransfer(of version: UInt64) {
        guard self.reconfiguration.transfer?.version != version,
            let configuration = self.configuration
        else {
            return
        }
        // mutant m5LaggingVoterIsNotSource:
        //   configuration.isTransferSource(self.localVoter, activeVersion: version)
        let isSource =
            self.acceptor.activeConfiguration.version == version
            && configuration.isTransferSource(self.localVoter, activeVersion: version)
        self.reconfiguration.startTransfer(of: version, isSource: isSource)
        guard !isSource else { return }
        // R10: replica updates could overwrite newer rows from this transfer.
        self.replica = nil
        // mutant m5OldRowsAreDropped: ()
        self.applyPageAction(.reset([]))
    }

    /// Prefetches the voters' rows because this host will vote soon, and reports whether it has
    /// caught up (M11).
    mutating func handlePrefetch(_ attempt: UInt64, from host: HostName) {
        guard let configuration = self.configuration, !self.membership.isSealing,
            self.rollbackDetector.mayVote,
            // M22: a host that is leaving takes no vote.
            self.isVoter ? self.isActiveVoter : self.session.intent == .serve
        else { return }
        self.startTransfer(of: configuration.version)
        self.reconfiguration.extendPrefetch(for: Self.prefetchDuration, self.outbox)
        if !self.outbox.timers.isSet(.stateTransfer) { self.requestTransferPages() }
        // Pending writes would also delay the activation of the next configuration.
        let isWritten =
            self.reconfiguration.transfer?.isSource == true
            || self.acceptor.durableWrite + 1 >= self.acceptor.newestWrite
        let isCaughtUp =
            configuration.voters.count == 1 && self.isActiveVoter
            || self.reconfiguration.transfer?.isCaughtUp(with: configuration.voters) == true
                && isWritten
        let test = self.testDisk(for: attempt, of: host)
        // mutant m14DiskIsTested: test > 0
        let isDiskWorking = test <= self.acceptor.durableWrite
        if !self.isVoter { self.voterChange.offeredAfter = configuration.version }
        self.outbox.send(.prefetchStatus(attempt: attempt, isCaughtUp && isDiskWorking), to: host)
    }

    /// Issues one test write for each reconfiguration that is being prepared (M14).
    ///
    /// - Returns: The number of the test write.
    private mutating func testDisk(for attempt: UInt64, of host: HostName) -> UInt64 {
        if let number = self.voterChange.testWrite(for: attempt, of: host) { return number }
        let number = self.acceptor.nextWrite()
        self.voterChange.recordTestWrite(number, for: attempt, of: host)
        invariant(number > self.acceptor.durableWrite, "M14: a new write tests the disk")
        self.write([.members(Member.bytes(of: self.membership.members))], number: number)
        return number
    }

    mutating func requestTransferPages() {
        self.reconfiguration.requestPages(self.configuration, &self.outbox)
    }

    /// Responds to a state transfer request with a page of the local acceptor's rows.
    mutating func handleTransferRequest(
        _ attempt: UInt64, incarnation: UInt64, since write: UInt64, after last: RegisterID?,
        from host: HostName
    ) {
        guard let configuration = self.configuration else { return }
        let activeVersion = self.acceptor.activeConfiguration.version
        // M10: a host that may have lost writes serves no rows. Neither does a host that never
        // voted under the previous version.
        // mutant m10AmnesicIsNotSource: true
        guard self.rollbackDetector.mayVote,
            !self.reconfiguration.isActivating, !self.membership.isSealing,
            configuration.isTransferSource(self.localVoter, activeVersion: activeVersion)
        else { return }
        let isSame = incarnation == self.settings.incarnation
        let page = self.page(after: isSame ? last : nil, since: isSame ? write : 0)
        self.reply(
            .transferPage(
                attempt: attempt, incarnation: self.settings.incarnation,
                activeVersion: activeVersion, page),
            to: host,
            afterWrite: page.newestWrite > self.acceptor.durableWrite ? page.newestWrite : 0)
    }

    private func page(after last: RegisterID?, since write: UInt64) -> StateTransferPage {
        if last == nil, write > 0, let recent = self.recentWrites.registers(after: write),
            let page = self.acceptor.rows(of: recent, byteLimit: Self.deltaPageBytes)
        {
            return page
        }
        return self.page(of: self.acceptor, after: last, since: write)
    }

    func page(of acceptor: Acceptor, after last: RegisterID?, since write: UInt64 = 0)
        -> StateTransferPage
    {
        acceptor.rows(
            after: last, since: write, scanLimit: self.rowsPerStep,
            byteLimit: Self.transferPageBytes)
    }

    /// Handles a page of rows from another voter, for a backup or a state transfer.
    mutating func handleTransferPage(
        _ page: StateTransferPage, for attempt: UInt64, from host: HostName, incarnation: UInt64,
        activeVersion: UInt64
    ) {
        guard let configuration = self.configuration else { return }
        self.backups.handlePage(page, for: attempt, from: host, &self.outbox)
        guard self.reconfiguration.transfer?.awaits(attempt, of: host) == true,
            let action = self.reconfiguration.handlePage(
                page, from: host, incarnation: incarnation, activeVersion: activeVersion,
                newest: configuration.version,
                acceptor: self.acceptor)
        else { return }
        if self.reconfiguration.transfer?.isSource == false { self.applyPageAction(action) }
        if self.acceptor.hasStaleRows, let transfer = self.reconfiguration.transfer,
            !transfer.isSource, transfer.hasFullCopy, self.reconfiguration.staleRowScan == nil
        {
            self.reconfiguration.staleRowScan = Reconfiguration.StaleRowScan(
                mark: ReplicaFreshnessMark(
                    version: transfer.version, floor: page.ceiling, time: self.wall))
            self.dropStaleRows()
        }
        self.activateIfReady()
        guard page.last != nil || action == .reset([]) else { return }
        self.reconfiguration.requestNextPage(from: host, &self.outbox)
    }

    mutating func applyPageAction(_ action: StateTransfer.PageAction) {
        invariant(!self.isActiveVoter, "P11: rows enter a voting acceptor only as proposals")
        switch action {
        case .store(let rows):
            guard let (writes, number) = self.acceptor.storePrefetched(rows) else { return }
            self.write(writes, number: number)
        case .reset(let rows):
            self.reconfiguration.staleRowScan = nil
            // mutant r10OldRowsStay: self.acceptor.clear()?.writes ?? self.acceptor.markRowsStale()
            let writes = self.markFormerVoterRows() + self.acceptor.markRowsStale()
            self.write(writes, number: self.acceptor.newestWrite)
            self.applyPageAction(.store(rows))
        }
    }

    /// Drops one page of the rows that this host had before the state transfer replaced them (R10).
    ///
    /// The old completeness mark stays valid until the last page. A row that a source lacks was
    /// either garbage collected or written after that mark's version started.
    mutating func dropStaleRows() {
        guard let scan = self.reconfiguration.staleRowScan else { return }
        let (writes, next) = self.acceptor.dropStaleRows(after: scan.last, limit: self.rowsPerStep)
        if let next {
            self.reconfiguration.staleRowScan?.last = next
            if !writes.isEmpty { self.write(writes, number: self.acceptor.nextWrite()) }
            return self.outbox.setTimer(.dropStaleRows, after: .nanoseconds(1))
        }
        self.reconfiguration.staleRowScan = nil
        let mark = scan.mark
        // A complete replica mark of the same version is more informative, and is still valid.
        let kept = self.completenessMark.flatMap {
            $0.version == mark.version && $0.isComplete ? $0 : nil
        }
        self.completenessMark = kept ?? mark
        self.write(writes + [.completenessMark(kept ?? mark)], number: self.acceptor.nextWrite())
        self.activateIfReady()
    }

    // MARK: Activation

    /// Activates the newest version once the rows of enough previous voters have arrived.
    mutating func activateIfReady() {
        guard self.externalStore.allowsVoting else { return self.activateLoadedRows() }
        // M10: a voter that may have lost writes does not activate.
        guard let configuration = self.configuration, !self.reconfiguration.isActivating,
            // mutant m10AmnesicDoesNotActivate: true
            self.rollbackDetector.mayVote, !self.membership.isSealing,
            // M5: a stale row must not become part of the next version.
            // mutant m5StaleRowsDroppedFirst: true
            self.reconfiguration.staleRowScan == nil,
            let state = self.reconfiguration.transfer?.transferredState(
                from: configuration.previousVoters)
        else { return }
        let rows = state.rows(missingIn: self.acceptor)
        // mutant m5ExactCopyOfActivated: []
        let dropped = state.dropped
        // mutant m8ContinuingVotersWait: self.reconfiguration.transfer?.isSource == true
        let isSame =
            self.reconfiguration.transfer?.isSource == true && !state.isExact
            && configuration.previousVoters == configuration.voters
        // X1: tombstones may be collected only if no voter is added.
        let tombstones = isSame ? self.collectableTombstones(excluding: rows) : []
        // mutant c5TransferStartsTTL: false
        if isSame { self.startTTLs(of: rows) }
        let (writes, number) = self.acceptor.activate(
            version: configuration.version, adopting: rows, dropping: dropped,
            collecting: tombstones,
            ceiling: state.ceiling)
        self.reconfiguration.endTransfer()
        self.outbox.timers.cancel(.stateTransfer)
        self.reconfiguration.activate(
            with: Reconfiguration.Activation(
                write: number, sessions: isSame ? Self.sessions(in: rows) : nil,
                collectedTombstones: tombstones))
        self.write(writes, number: number)
    }

    /// Starts the TTLs of transferred values, for a voter that keeps its other TTL timers (C5).
    private mutating func startTTLs(of rows: [RegisterRow]) {
        for row in rows where row.register.isEntry {
            guard case .present(let record) = Stored<EntryRecord>(row.accepted.value) else {
                continue
            }
            self.ttlTracker.didAccept(
                record, over: self.acceptedEntry(row.register), of: row.register,
                at: self.now.clocks)
        }
    }

    /// Completes the activation when the transferred state is durable.
    ///
    /// The acceptor then behaves as it does after a restart (P5, M8).
    mutating func didActivate(_ activation: Reconfiguration.Activation) {
        guard let configuration = self.configuration, self.verifySessionRows() else { return }
        if let sessions = activation.sessions {
            // mutant m6CopiedCloseWithSameVoters: ()
            self.sessionVoter.activate(with: sessions)
        } else {
            self.sessionVoter = VoterLeaseTracker(
                // mutant m6CopiedCloseBlocksRenewal: [:]
                records: Self.sessions(of: self.acceptor),
                // mutant m8Quarantine: self.now.clocks.advanced(by: .zero - configuration.longestLeaseDuration)
                // mutant m8WaitStartsAtActivation: self.recovery.waitStart ?? self.now.clocks
                startedAt: activation.quarantineStart ?? self.now.clocks,
                leaseDuration: configuration.leaseDuration,
                // mutant m8LongestLease: configuration.leaseDuration
                quarantine: configuration.longestLeaseDuration)
            self.ttlTracker = TTLTracker(startedAt: self.now.clocks)
            // The quarantine replaces the grace period (S13).
            self.quorumContact = QuorumReachability(
                lease: self.settings.lease, now: self.now.clocks)
        }
        let hasSameVoters = configuration.previousVoters == configuration.voters
        invariant(
            hasSameVoters || activation.quarantineStart != nil
                || self.sessionVoter.isQuarantined(at: self.now.clocks),
            "M8: a voter without the previous timers expires no session")
        invariant(
            hasSameVoters || activation.collectedTombstones.isEmpty,
            "X1: only the same voters collect tombstones")
        self.didActivateOnEngine()
        self.removeCollectedTombstones(activation.collectedTombstones)
        self.tombstoneGC.tombstoneCursor = nil
        self.evictCollectedTombstones()
        if activation.sessions == nil {
            // X4: this voter may have missed deletions.
            self.startAudit()
        } else {
            self.cacheAudit.recordAllTombstones()
        }
        for host in self.hosts {
            self.outbox.send(self.activationMessage, to: host)
        }
        self.subscription.cancel()
        // If another tombstone collection follows within seconds, it restarts the scan anyway.
        self.startBallotScan(
            pageDelay: Self.ballotScanDelay * (self.tombstoneGC.hasBacklog ? 25 : 1))
        self.checkExpiredSessions()
        self.removeLostHosts()
        self.appointReplicaIfNeeded()
    }

    private var activationMessage: PeerMessage {
        .activated(
            version: self.acceptor.activeConfiguration.version,
            base: self.acceptor.activeConfiguration.base)
    }

    /// Records that a voter has activated, and retries all waiting operations once a majority has.
    mutating func handleActivation(of version: UInt64, _ base: UInt64, from host: HostName) {
        // A voter may already know a newer version when it reports the activation of this one.
        guard let configuration = self.configuration, configuration.version == version,
            configuration.voter(host) != nil
        else { return }
        self.proposals.skipAll(past: base)
        guard self.reconfiguration.recordActivation(by: host, of: configuration) else { return }
        self.sendHeartbeat()
        self.restartQuorumRequests()
        let outputs = self.proposals.retryAll(self.localView, &self.outbox)
        self.route(outputs)
        self.readSession()
        self.endVoterChange()
        // Removed voters can now be dropped from the member list.
        self.updateMembers()
    }

    private static func sessions(in rows: [RegisterRow]) -> [HostName: SessionRecord] {
        var sessions: [HostName: SessionRecord] = [:]
        for row in rows where row.register.bucket == RegisterID.sessionBucket {
            guard let host = try? HostName(row.register.key),
                case .present(let record) = Stored<SessionRecord>(row.accepted.value)
            else { continue }
            sessions[host] = record
        }
        return sessions
    }

    /// Stops this voter and returns `false` if a session's row is unreadable, because it may be a close (P20, S2).
    mutating func verifySessionRows() -> Bool {
        for register in self.acceptor.registers(
            of: RegisterID.sessionBucket, after: nil, limit: .max)
        where Stored<SessionRecord>(self.acceptor.read(register).accepted?.value).isUnreadable {
            self.outbox.add(.halt(.unreadableRecord(register)))
            return false
        }
        return true
    }

    /// Returns the newest session records that an acceptor has accepted, which `verifySessionRows` must check.
    static func sessions(of acceptor: Acceptor) -> [HostName: SessionRecord] {
        var sessions: [HostName: SessionRecord] = [:]
        // S2 needs every record. Sessions of former hosts are never deleted (X2).
        // mutant s2AllSessionsLoaded: Limits.hostCount
        let limit = Int.max
        let registers = acceptor.registers(of: RegisterID.sessionBucket, after: nil, limit: limit)
        for register in registers {
            guard let host = try? HostName(register.key),
                case .present(let record) = Stored<SessionRecord>(
                    acceptor.read(register).accepted?.value)
            else { continue }
            sessions[host] = record
        }
        return sessions
    }
}
