import HoldfastCore
import HoldfastEngine
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// Connects `ExternalStore` to the other components.
///
/// On the built-in engine, each of these hooks leaves the decision to its caller.
extension Node {
    private var storeContext: ExternalStore.Context? {
        guard let configuration = self.configuration else { return nil }
        return ExternalStore.Context(
            configuration: configuration, newestVersion: self.membership.newestVersion,
            proposedLeaseDuration: self.voterChange.next?.leaseDuration, acceptor: self.acceptor,
            // While a recovery is written, the acceptor is reset and the configuration is the old one.
            isRecovering: self.isRecovering && !self.membership.isSealing,
            isCollecting: self.recovery.isCollecting, isEndingHold: self.recovery.isEndingHold,
            hasLatestRows: self.hasLatestRows,
            hasLease: self.hasSessionFromGuard && self.session.guardLink?.isFenced == false,
            isMember: self.isMember(self.localVoter) && self.admissions.removedAt == nil
                && !self.isExcluded,
            isRefused: self.exclusion?.isRemoval == false,
            isDiskStalled: self.session.isDiskStalled,
            hasDiskFailed: self.session.hasDiskFailed(at: self.outbox.now.clocks)
                && (!self.session.hasStrandedWork || self.hasOpenStandby),
            isShuttingDown: self.session.isClosing,
            isVoterSilent: self.isSilent(configuration.voters[0].host), members: self.members)
    }

    private var hasLatestRows: Bool {
        self.isVoter && self.hasVoterRows && !self.areVoterRowsMarked
    }

    /// Whether another host has a session, and could be the voter.
    private var hasOpenStandby: Bool {
        self.liveHosts.contains {
            $0.host != self.settings.host && self.isUp($0.host)
                && self.learner.sessions[$0.host]?.record.details?.reachesStore == true
        }
    }

    /// Returns the calls that are due at the end of a turn, so that its changes share one commit.
    mutating func popStoreCalls(at now: EventTime) -> [NodeEffect] {
        guard self.externalStore.isActive || self.externalStore.creation != nil,
            self.cloneState == .original
        else { return [] }
        self.outbox.now = now
        if self.externalStore.isDue(&self.outbox) {
            self.externalStore.advance(self.storeContext, &self.outbox)
            _ = self.externalStore.isDue(&self.outbox)
        }
        if let due = self.externalStore.nextPromiseRequestNanoseconds {
            self.outbox.timers.set(.promiseRequest, dueNanoseconds: due)
        } else {
            self.outbox.timers.cancel(.promiseRequest)
        }
        return self.outbox.popEffects()
    }

    mutating func receive(_ result: Result<StoreResponse, StoreError>, forStoreCall id: UInt64) {
        let pageCount = self.externalStore.listing.pages.count
        let outputs = self.externalStore.receive(result, for: id, self.storeContext, &self.outbox)
        if self.externalStore.listing.pages.count > pageCount {
            self.recovery.extendDeadline(by: self.settings.requestTimeout, self.outbox)
        }
        self.storeWatermark()
        self.session.reachesStore = self.externalStore.isReachable(at: self.now.clocks)
        for output in outputs {
            switch output {
            case .created(let configuration, let request):
                self.foundCluster(with: configuration, request)
            case .notCreated(let problem, let request):
                self.clearRows()
                self.refuse(request, .store(self.settings.engine, problem))
            case .configuration(let configuration): self.seal(for: configuration)
            case .acquired: self.startStateTransferIfNeeded()
            case .deposed:
                self.discardReplies()
                self.reconfiguration.endTransfer()
            case .salvaged(let rows, let head, let isComplete):
                self.salvage(rows, head, isComplete: isComplete)
            case .replies(let replies):
                for reply in replies { self.send(reply) }
                if self.quorumHistory.lostAt != nil { self.updateQuorumState() }
            }
        }
    }

    /// Sends a committed reply once the local disk has its rows (P4) and their commit number (V7).
    private mutating func send(_ reply: StoreCommitQueue.Reply) {
        var write = reply.afterWrite
        switch reply.message {
        // R5: no later write counts as durable until a new snapshot is read.
        case .snapshot: break
        case _ where reply.message.isKeepAlive: break
        default: write = max(write, self.externalStore.watermarkWrite)
        }
        self.outbox.reply(
            reply.message, to: reply.host,
            afterWrite: write > self.acceptor.durableWrite ? write : 0)
    }

    /// Handles a member's report on the store, regardless of its configuration version.
    mutating func receive(_ report: StoreReport, in envelope: Envelope, from host: HostName) {
        let status = self.membership.status(of: host, envelope.acceptor)
        guard report.watermark.cluster == envelope.cluster, [.member, .leaving].contains(status)
        else { return }
        if report.isStandby, status == .member {
            self.externalStore.ownership?.standbys.insert(envelope.acceptor)
        } else {
            self.externalStore.ownership?.standbys.remove(envelope.acceptor)
        }
        // mutant v7HostsReportCommits: ()
        self.externalStore.raiseWatermark(to: report.watermark)
        if host == self.soleVoter {
            self.externalStore.commitTime = min(report.commitTime, self.settings.lease.hardDeadline)
        }
        if host == self.soleVoter, envelope.version == self.configuration?.version {
            self.externalStore.missingStandby = report.missingStandby
            let start = report.outage.map { self.now.clocks.advanced(by: .zero - $0) }
            let before = exchange(&self.externalStore.reportedOutage, with: start)
            if (before == nil) != (start == nil) { self.updateQuorumState() }
        }
        // A host that takes no part in the changes does not write to its disk for them.
        if !envelope.messages[0].isKeepAlive { self.storeWatermark() }
    }

    /// Asks the standbys for promises if a commit is late (V12).
    mutating func requestPromisesIfDue() {
        guard let context = self.storeContext else { return }
        self.externalStore.requestPromisesIfDue(context, &self.outbox)
    }

    mutating func promise(_ id: UInt64, to voter: HostName) {
        guard !self.externalStore.areDisksAuthoritative, let context = self.storeContext else {
            return
        }
        self.externalStore.promise(id, to: voter, context, &self.outbox)
    }

    private mutating func storeWatermark() {
        guard self.externalStore.watermark != self.externalStore.storedWatermark else { return }
        // V13: the stored watermark of a restarted voter says how recent its rows are.
        let owned = self.externalStore.ownership
        if !self.externalStore.hasTakenOver, self.hasLatestRows,
            self.externalStore.hasStoredLatestTakeover
        {
            return
        }
        let keepsRows =
            owned?.loss != nil || self.externalStore.hasTakenOver && owned?.stage != .acquired
        guard let watermark = self.externalStore.popUnstoredWatermark() else { return }
        let mark =
            keepsRows && watermark.takeoverVersion <= owned?.version ?? 0
            ? [] : self.markFormerVoterRows()
        let number = self.acceptor.nextWrite()
        self.externalStore.watermarkWrite = number
        // mutant v7WatermarkIsStored: self.write([], number: number)
        self.write(mark + [.storeWatermark(watermark)], number: number)
    }

    mutating func reconfigureExternalStore(with configuration: ClusterConfiguration) {
        self.externalStore.reconfigure(with: configuration)
        self.session.reachesStore = self.externalStore.isReachable(at: self.now.clocks)
    }

    /// The time for which a reply may wait for the store: the commit in flight, and its own (V11).
    ///
    /// It is zero on the built-in engine.
    var replyDelay: Duration { self.externalStore.commitTime * 2 }

    // MARK: Creating a cluster

    /// Creates a cluster on the engine of the host configuration.
    ///
    /// With `replacesHead`, the cluster and its rows become durable on this host first. It then replaces
    /// the marked head like any recovery (V10).
    mutating func createOnEngine(
        _ configuration: ClusterConfiguration, _ id: RequestID, replacesHead: Bool = false
    ) {
        guard self.settings.engine != .builtin else {
            return self.foundCluster(with: configuration, id)
        }
        var configuration = configuration
        configuration.engine = self.settings.engine
        configuration.desiredVoterCount = 1
        guard !replacesHead else { return self.foundCluster(with: configuration, id) }
        self.externalStore.create(
            configuration, for: id, within: self.settings.requestTimeout, &self.outbox)
    }

    // MARK: Becoming the voter (V4, V5)

    /// Takes the next step toward voting, for a host that the configuration names as a voter.
    ///
    /// - Returns: Whether the ordinary state transfer or recovery may proceed.
    mutating func prepareToVote(in configuration: ClusterConfiguration) -> Bool {
        guard !self.externalStore.allowsVoting else { return true }
        guard let owned = self.externalStore.ownership, owned.version == configuration.version,
            !self.membership.isSealing, !self.reconfiguration.isActivating,
            self.rollbackDetector.mayVote
        else { return false }
        switch owned.stage {
        case .creating where self.isRecovering: return true
        case .creating: self.didActivateOnEngine()
        case .acquired where owned.loss != nil:
            self.externalStore.ownership?.stage = .loaded
            self.activateLoadedRows()
        case .acquired:
            self.reconfiguration.endTransfer()
            // mutant v4LocalRowsNeverCount: ()
            self.applyPageAction(.reset([]))
            self.externalStore.ownership?.stage = .copying
            self.copyLoadedRows()
        case .loading, .copying, .loaded, .serving: break
        }
        return false
    }

    /// Stores one page of the verified rows, and drops all others after the last one.
    mutating func copyLoadedRows() {
        guard let owned = self.externalStore.ownership, owned.stage == .copying else { return }
        let rows = self.externalStore.listing.pages.removeFirst()
        // mutant v4RowsAreLoaded: rows.map { self.acceptor.row(of: $0.register) ?? $0 }
        let loaded = rows
        self.applyPageAction(.store(loaded))
        // Every row in the store is chosen. The members and sessions are needed at once, and the
        // ballot scan learns the rest.
        for row in rows where !row.register.isKeyOrEntry { self.learn(row.register, row.accepted) }
        guard self.externalStore.listing.pages.isEmpty else {
            return self.outbox.setTimer(.copyLoadedRows, after: .nanoseconds(1))
        }
        self.externalStore.ownership?.stage = .loaded
        self.reconfiguration.staleRowScan = Reconfiguration.StaleRowScan(
            mark: ReplicaFreshnessMark(
                version: owned.version - 1, floor: owned.head.ceiling, time: self.wall))
        self.dropStaleRows()
    }

    /// Activates the version of a takeover, once the local rows equal those of the store.
    mutating func activateLoadedRows() {
        guard let owned = self.externalStore.ownership, owned.stage == .loaded,
            self.reconfiguration.staleRowScan == nil, !self.reconfiguration.isActivating
        else { return }
        // V9: a host may learn of its own removal only from the rows. Its head then says `leaving`.
        let hasSuccessor = self.members.contains {
            !$0.isLeaving && owned.head.standbys.contains($0.acceptor)
        }
        guard self.isMember(self.localVoter) || !owned.replacesOther || !hasSuccessor else {
            return self.handleRemoval(since: self.wall)
        }
        invariant(
            owned.version == self.configuration?.version && !self.acceptor.hasStaleRows,
            "V4: a voter activates only the rows that it loaded after its swap")
        let (writes, number) = self.acceptor.activate(
            version: owned.version, adopting: [], dropping: [], ceiling: owned.head.ceiling)
        // mutant v12QuarantineFollowsPromise: Duration?.none
        let promiseAge = self.externalStore.promiser.lastPromise.map(self.now.clocks.voterElapsed)
        // mutant v5TakeoverStartsQuarantine: self.settings.lease.leaseDuration
        let silence = min(owned.silence, promiseAge ?? owned.silence)
        self.reconfiguration.activate(
            with: Reconfiguration.Activation(
                write: number, sessions: nil, collectedTombstones: [],
                quarantineStart: self.now.clocks.advanced(by: .zero - silence)))
        self.write(writes, number: number)
    }

    /// Whether the wait of a recovery may run, because no earlier voter can still commit (R2).
    var mayWaitOutLeases: Bool {
        self.externalStore.areDisksAuthoritative || self.externalStore.ownership?.stage == .creating
    }

    mutating func didActivateOnEngine() {
        self.externalStore.didActivate(self.acceptor.activeConfiguration.version, self.acceptor)
        guard self.externalStore.ownership?.stage == .serving else { return }
        self.outbox.setTimer(.isolationCheck, after: self.silenceLimit)
        // A takeover gives the founder no chance to record its membership later.
        self.recordHosts(of: [self.localVoter])
    }

    // MARK: Choosing the voter (V9)

    /// Returns the voters that the cluster should have.
    func plannedVoters(of configuration: ClusterConfiguration) -> [ClusterConfiguration.Voter] {
        guard self.externalStore.areDisksAuthoritative else { return configuration.voters }
        return VoterSelection.plan(
            configuration.voters, self.voterCandidates, targetCount: configuration.desiredVoterCount
        )
    }

    /// Returns whether a host could take the place of a voter.
    func canVote(_ host: HostName) -> Bool {
        self.externalStore.areDisksAuthoritative
            || self.learner.sessions[host]?.record.details?.reachesStore == true
    }

    /// The host whose cluster time the others adopt, if there is one (C7).
    var timekeeper: HostName? { self.externalStore.areDisksAuthoritative ? nil : self.soleVoter }

    /// The non-voters that the voter asks for their clocks, so that its own is not the only one (C7).
    var clockSources: [HostName] {
        guard self.externalStore.ownership != nil else { return [] }
        return Array(self.hosts.filter { !self.isSilent($0) }.prefix(7))
    }

    func storeHealth(at now: ClockReading) -> StoreHealth? {
        guard var health = self.externalStore.health(at: now) else { return nil }
        for member in self.members
        where !member.isLeaving && self.configuration?.voter(member.host) == nil
            && self.canVote(member.host)
            && (member.host != self.settings.host || health.outage != nil
                || self.externalStore.isReachable(at: now))
        {
            health.standbys.append(member.host)
        }
        return health
    }

    private var silenceLimit: Duration { self.settings.lease.heartbeatInterval * 2 }

    private func isSilent(_ host: HostName) -> Bool {
        guard host != self.settings.host else { return false }
        return self.peerLiveness.lastMessage(from: host).map {
            self.now.clocks.voterElapsed(since: $0) >= self.silenceLimit
        } ?? true
    }

    /// Determines whether this voter reaches fewer than half of the hosts that have a session.
    ///
    /// It also drops the standbys that are no longer members, and finds one that it cannot reach.
    mutating func checkIsolation() {
        guard self.externalStore.hasTakenOver else { return }
        self.outbox.setTimer(.isolationCheck, after: self.settings.lease.heartbeatInterval / 2)
        var balance = 0
        for host in self.hosts where self.learner.sessions[host]?.record.isOpen == true {
            balance += self.isSilent(host) ? -1 : 1
        }
        self.externalStore.isIsolated = balance < 0
        if self.members.allSatisfy({ $0.isLeaving || !self.isSilent($0.host) }) {
            self.externalStore.ownership?.hasHeardFromAll = true
        }
        let members = self.members.lazy.filter { !$0.isLeaving }.map(\.acceptor)
        self.externalStore.ownership?.standbys.formIntersection(members)
        let successors = self.externalStore.successors
        let unconfirmed = self.externalStore.ownership?.loss?.unconfirmed ?? []
        let missing =
            self.members.first { successors.contains($0.acceptor) && self.isSilent($0.host) }
            ?? self.members.first { unconfirmed.contains($0.acceptor) }
        self.externalStore.missingStandby = missing?.host
        self.recordHosts(of: [self.localVoter])
    }

    // MARK: Recovery (V7)

    /// Whether the store has rows that a recovery merges with the others.
    ///
    /// A voter that waits to repair the store has them all (V13).
    var canSalvageStore: Bool {
        guard let health = self.externalStore.health(at: self.now.clocks) else { return false }
        guard let problem = health.problem else { return self.isRefusedWithoutVoter }
        return !self.externalStore.hasTakenOver
            && [.restored, .notStandby, .mismatched, .incomplete].contains(problem)
    }

    /// Whether no other host votes, and a refusal keeps this one from doing so (M20).
    private var isRefusedWithoutVoter: Bool {
        self.exclusion?.isRemoval == false
            && self.soleVoter.map { $0 == self.settings.host || self.isSilent($0) } == true
    }

    /// Adds the rows of the store to a recovery.
    ///
    /// Of incomplete ones, only those count that are newer than the best copy (R11).
    private mutating func salvage(_ rows: [RegisterRow], _ head: StoreHead, isComplete: Bool) {
        // R13: a release has not asked the other hosts for their rows.
        guard isComplete || !self.recoverySources.isEmpty && !self.recovery.isEndingHold else {
            return self.recovery.abort(.store(self.settings.engine, .mismatched), &self.outbox)
        }
        let mark = ReplicaFreshnessMark(version: head.version, floor: head.ceiling, time: self.wall)
        var fork: SurvivorRowMerger.Fork?
        if head.state == .diverged, head.cluster == self.configuration?.cluster {
            let known = self.externalStore.watermark?.takeoverVersion ?? 0
            let later = head.takeovers.filter { $0.version > known && $0.version <= head.version }
            // If the start of the fork is unknown, any row may be the only copy of a write.
            fork = .init(versions: 0...UInt64.max, floor: 0)
            if let first = later.first, later.count < StoreHead.Takeover.limit {
                fork = .init(versions: first.version...head.version, floor: first.ceiling)
            }
        }
        self.recovery.add(
            storeRows: rows, mark: isComplete ? mark : nil, ceiling: head.ceiling, fork: fork,
            timeout: self.settings.requestTimeout, self.outbox)
        self.commitRecoveryIfReady()
    }

    /// Returns a rejection if the cluster can continue without a recovery, or if this host cannot
    /// tell.
    func refusalIfStateSurvives(
        without lost: [HostName], _ unreachable: [HostName], _ configuration: ClusterConfiguration
    ) -> MembershipRefusal? {
        guard let health = self.externalStore.health(at: self.now.clocks) else {
            guard unreachable.allSatisfy({ configuration.voter($0) == nil }) else { return nil }
            return self.refusalIfMajoritySurvives(without: lost, configuration)
        }
        switch health.problem {
        case .restored, .empty, .notStandby, .mismatched, .incomplete:
            return self.quorum.isAvailable ? .storeIsIntact(configuration.engine) : nil
        case nil: return self.isRefusedWithoutVoter ? nil : .storeIsIntact(configuration.engine)
        case let problem?: return .store(configuration.engine, problem)
        }
    }
}
