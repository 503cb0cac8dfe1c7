package import HoldfastCore
import HoldfastGuardCore
package import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// The deterministic state machine of one host.
///
/// It receives events and returns an ordered list of effects.
///
///     peers ─▶ ┌──────────────────────────────┐ ─▶ writes, messages
///     disk  ─▶ │ acceptor  proposer  learner  │
///     guard ─▶ │ sessions (voter, holder)     │ ─▶ guard requests
///     users ─▶ │ jobs (runs, claims)          │ ─▶ responses, events
///              └──────────────────────────────┘
///
/// The node reads no clock, uses no system randomness, and never depends on the order of an
/// unordered collection. Equal nodes that receive equal events return equal effects.
///
/// The node consists of components that cannot access each other. Each component writes to the
/// outbox, and returns the outputs that concern other components. The `route` methods deliver those
/// outputs.
///
/// The node is several kilobytes large, so it is noncopyable. Tests branch it with `init(copying:)`.
package struct Node: ~Copyable, Sendable {
    /// Identifies a timer of the node.
    ///
    /// At most one timer is set for each name.
    enum TimerName: Hashable, Sendable {
        case ballotTimeout(UInt64)
        /// Sends a request to the remaining voters, because the first ones are late (P16).
        case hedge(UInt64)
        case retryProposal(RegisterID)
        case readTimeout(UInt64)
        case forwardTimeout(UInt64)
        case heartbeat
        case sessionExpiryCheck
        case closePreVote(HostName)
        case readSession
        case claim(Key)
        case reconcile(Key)
        case lockAttempt(Nonce)
        case advanceLock(Key)
        case tick(Key)
        case runTimeout(Key, Token)
        /// Proposes the next of the changes that wait for ticks to launch.
        case deferredWrite
        /// Frees the slots of the tasks that have waited for others to end.
        case taskEnds
        case clockBroadcast
        case clockTimeout
        case reloadTimeZones
        case digest
        case readUnlearned
        case reconcileAll
        case watermarkRetry
        case entryExpiry(EntryID)
        case livenessCheck
        case keyScanRetry(UInt64)
        /// Requests the next page of keys from the local acceptor.
        case localKeyScanPage(UInt64)
        case incrementalScan
        case ballotScan
        /// Repeats a non-voter's sync request to a voter.
        case syncRetry
        /// Responds to the requests that wait for this voter to fill its cache.
        case waitingReaders
        case repair
        /// Requests rows from the previous voters for a state transfer.
        case stateTransfer
        /// Requests the next page of rows to prefetch from one voter.
        case prefetchPage(HostName)
        case reconcileVoters
        case voterChange
        case deleteTombstones
        /// Drops the next page of stale rows.
        case dropStaleRows
        /// Evicts the next page of collected tombstones from the cache.
        case evictTombstones
        case cacheAudit
        case recovery
        /// Repeats the replica's poll of the sole voter.
        case replicaPoll
        /// Sends the sole voter's response to its replica's poll.
        case replicaUpdate
        case backup(UInt64)
        case snapshot(UInt64)
        /// Checks whether a timed drain has expired.
        case drainExpiry
        /// Continues to move services off this drained host.
        case drainStep
        /// The next step of a host whose disk does not respond (D6).
        case diskCheck
        case rebalance
        /// Ends a turn when the next call to the external store is due.
        case externalStore
        case copyLoadedRows
        case isolationCheck
        case promiseRequest
        /// Ends a wait of `leave` or `remove`.
        case departure(RequestID)
    }

    /// Makes the compiler pass the node by address, as it does any value that contains an existential.
    ///
    /// Otherwise Swift 6.3 needs many minutes to check that the node is not copied.
    private var addressOnly: (any Sendable)?
    var settings: NodeSettings
    /// The pending effects, outgoing messages and timers.
    var outbox: Outbox
    /// The messages that wait for the end of the turn, or for a later one.
    var peerQueues = PeerQueues()

    // Identity and cluster membership.
    var membership: Membership
    var rollbackDetector: DiskRollbackDetector
    /// Whether this node runs in a clone of another machine (M4).
    var cloneState = CloneState.original
    let storedVMGeneration: VMGeneration?
    var refusals = HandshakeRefusals()
    /// The requests of `leave` and `remove` that wait for a condition.
    var departureWaits: [(id: RequestID, request: DepartureRequest)] = []
    /// Whether a member proves that this host was removed or cloned, so that it neither votes nor runs jobs (M20).
    var exclusion: StoredRefusals.Reason?

    // The voter's state.
    var acceptor: Acceptor
    var sessionVoter: VoterLeaseTracker
    var ttlTracker: TTLTracker
    var externalStore: ExternalStore
    /// The pre-votes on closing the sessions of unresponsive hosts (S3).
    var closePreVotes = SessionExpiryPreVotes<HostName, SessionExpiryCandidate>()
    /// The pre-votes on deleting values whose TTL may have elapsed (C5).
    var expiryPreVotes = SessionExpiryPreVotes<EntryID, Token>()

    // The proposer and the learner.
    var proposals: Proposals
    var reads: QuorumReads
    var keyScans: QuorumKeyScans
    var learner: Learner
    /// The registers that must be read or repaired in the background.
    var antiEntropy = AntiEntropy()
    /// The state with which this host syncs its cache while it is a non-voter.
    var subscription = NonVoterCacheSubscription()
    /// The updates that this host owes to non-voters while it is a voter.
    var observerFeed = NonVoterUpdateFeed()
    /// The incremental scans that are reconciling keys and entries.
    var scans = IncrementalScanQueue()

    // The local session and its workloads.
    var session: LocalSession
    var quorumHistory = QuorumStatusTracker()
    var quorumContact: QuorumReachability
    var runs: Runs
    var assignedTasks = AssignedTasks()
    var taskEnds = TaskEndBatch()
    var deferredWrites = DeferredRunWrites()
    var locks: Locks
    var clock: ClusterClock
    var calendars = TickCalendars()
    var boundProcesses = EntryBoundProcessTracker()
    var peerLiveness = PeerLiveness()
    var failureDetector = VoterFailureDetector()

    // Membership changes, reconfiguration and recovery.
    var admissions = AdmissionTracker()
    var voterChange = VoterChangeTracker()
    /// The progress of the transition to the next configuration.
    var reconfiguration: Reconfiguration
    /// The state of tombstone garbage collection.
    var tombstoneGC = TombstoneGC()
    var cacheAudit = StaleCacheRecordScan()
    /// The state of a recovery from the loss of a majority.
    var recovery = QuorumLossRecovery()
    var holdReading: HoldReading?
    /// The replication state, if this host is the replica of a sole voter.
    var replica: Replica?
    var replicaFeed = ReplicaFeed()
    /// The replica that the sole voter named in its last heartbeat acknowledgment.
    var announcedReplica: HostName?
    /// Describes how recent the local rows are.
    ///
    /// It does not apply while this host votes with them.
    var completenessMark: ReplicaFreshnessMark?
    var drainedHosts: Set<HostName> = []
    var claimShares = ClaimShares()
    var drainOrder = DrainQueue()
    var dependencyReads = DependencyReads()
    /// The rebalance that this host is coordinating, if any.
    var rebalance: Rebalance?
    var backups: BackupCoordinator
    var snapshots = AcceptorSnapshots()
    var recentWrites = RecentRegisterWriteJournal()

    /// A counter that increases whenever the set of hosts that can be assigned jobs may have
    /// changed.
    var placementVersion: UInt64 = 0
    /// The keys that may need work although their record does not change.
    ///
    /// `reconcile` maintains the set, and sees every record that is learned.
    var activeKeys = SortedKeySet<Key>()
    /// The monotonic time from which the next periodic scan covers all keys.
    var fullScanNanoseconds: Int64 = 0
    /// The number of keys, entries and registers that the node has visited.
    ///
    /// Tests use it to check that the work per step is bounded.
    package internal(set) var visitCount = 0

    /// Creates a node from its durable state.
    ///
    /// - Parameters:
    ///   - settings: The host's identity and settings.
    ///   - durable: The state that was loaded from disk.
    ///   - randomness: A random generator, seeded by the system or by a simulation.
    ///   - now: The agent's start time, from which the voter's quarantine is measured (S7).
    package init(
        settings: NodeSettings, durable: DurableAcceptorState, randomness: SeededRandom,
        now: EventTime
    ) {
        self.outbox = Outbox(host: settings.host, randomness: randomness, now: now)
        self.membership = Membership(settings: settings, restoring: durable)
        var settings = settings
        if let stored = self.membership.configuration { settings.useLeaseDuration(of: stored) }
        self.settings = settings
        self.rollbackDetector = DiskRollbackDetector(host: settings.host, restoring: durable)
        self.externalStore = ExternalStore(
            settings: settings, restoring: durable, engine: self.membership.configuration?.engine)
        self.storedVMGeneration = durable.vmGeneration
        // mutant m20RemovalIsPersisted: false
        if let stored = durable.refusals, stored.cluster == self.membership.configuration?.cluster {
            self.refusals.restore(stored)
        }
        // mutant m4CloneIsRemembered: false
        if durable.isCloned {
            self.cloneState = .marked
        }
        self.acceptor = Acceptor(restoring: durable, promiseLimit: settings.idleRegisterLimit)
        self.completenessMark = durable.completenessMark
        self.learner = Learner()
        self.proposals = Proposals(settings: settings)
        self.reads = QuorumReads()
        self.session = LocalSession(
            settings: settings, acceptor: durable.acceptor, after: self.outbox.lastID)
        self.quorumContact = QuorumReachability(lease: settings.lease, now: now.clocks)
        self.runs = Runs()
        self.locks = Locks(settings: settings)
        self.clock = ClusterClock(settings: settings)
        self.keyScans = QuorumKeyScans(host: settings.host)
        self.reconfiguration = Reconfiguration(host: settings.host)
        self.backups = BackupCoordinator(settings: settings)
        self.sessionVoter = VoterLeaseTracker(
            records: Self.sessions(of: self.acceptor), startedAt: now.clocks,
            leaseDuration: settings.lease.leaseDuration,
            // mutant m8LongestAtStart: settings.lease.leaseDuration
            quarantine: self.membership.configuration?.longestLeaseDuration ?? .zero)
        self.ttlTracker = TTLTracker(startedAt: now.clocks)
    }

    /// Creates an independent node with the same state.
    package init(copying other: borrowing Node) {
        self.addressOnly = other.addressOnly
        self.settings = other.settings
        self.outbox = other.outbox
        self.peerQueues = other.peerQueues
        self.membership = other.membership
        self.rollbackDetector = other.rollbackDetector
        self.cloneState = other.cloneState
        self.storedVMGeneration = other.storedVMGeneration
        self.refusals = other.refusals
        self.departureWaits = other.departureWaits
        self.exclusion = other.exclusion
        self.acceptor = other.acceptor
        self.sessionVoter = other.sessionVoter
        self.ttlTracker = other.ttlTracker
        self.externalStore = other.externalStore
        self.closePreVotes = other.closePreVotes
        self.expiryPreVotes = other.expiryPreVotes
        self.proposals = other.proposals
        self.reads = other.reads
        self.keyScans = other.keyScans
        self.learner = other.learner
        self.antiEntropy = other.antiEntropy
        self.subscription = other.subscription
        self.observerFeed = other.observerFeed
        self.scans = other.scans
        self.session = other.session
        self.quorumHistory = other.quorumHistory
        self.quorumContact = other.quorumContact
        self.runs = other.runs
        self.assignedTasks = other.assignedTasks
        self.taskEnds = other.taskEnds
        self.deferredWrites = other.deferredWrites
        self.locks = other.locks
        self.clock = other.clock
        self.calendars = other.calendars
        self.boundProcesses = other.boundProcesses
        self.peerLiveness = other.peerLiveness
        self.failureDetector = other.failureDetector
        self.admissions = other.admissions
        self.voterChange = other.voterChange
        self.reconfiguration = other.reconfiguration
        self.tombstoneGC = other.tombstoneGC
        self.cacheAudit = other.cacheAudit
        self.recovery = other.recovery
        self.holdReading = other.holdReading
        self.replica = other.replica
        self.replicaFeed = other.replicaFeed
        self.announcedReplica = other.announcedReplica
        self.completenessMark = other.completenessMark
        self.drainedHosts = other.drainedHosts
        self.claimShares = other.claimShares
        self.drainOrder = other.drainOrder
        self.dependencyReads = other.dependencyReads
        self.rebalance = other.rebalance
        self.backups = other.backups
        self.snapshots = other.snapshots
        self.recentWrites = other.recentWrites
        self.placementVersion = other.placementVersion
        self.activeKeys = other.activeKeys
        self.fullScanNanoseconds = other.fullScanNanoseconds
        self.visitCount = other.visitCount
    }

    /// The state of the local session and its work, as lines for the end of a simulator's trace.
    package var localStateLines: [String] {
        ["session: \(self.session)", "runs: \(self.runs)", "locks: \(self.locks)"]
    }

    /// Processes one event as a turn of its own, and returns the effects of `step` and `endTurn`.
    package mutating func receive(_ event: NodeEvent, at now: EventTime) -> [NodeEffect] {
        self.step(event, at: now) + self.endTurn(at: now)
    }

    /// Processes one event, and returns the resulting effects other than messages to peers.
    ///
    /// The driver passes all events that are ready, and then calls `endTurn` for the messages.
    ///
    /// Each step does a bounded amount of work regardless of the number of keys, because the same
    /// loop renews the lease. Longer operations continue in later steps, at the time that
    /// `nextWakeUp` returns.
    ///
    /// - Parameters:
    ///   - event: The event to process.
    ///   - now: The time of the event. It must never decrease.
    /// - Returns: The effects that the driver must execute, in order.
    package mutating func step(_ event: NodeEvent, at now: EventTime) -> [NodeEffect] {
        self.outbox.now = now
        guard self.cloneState == .original else { return self.cloneEffects(for: event) }
        switch event {
        case .started: self.start()
        case .received(let envelope, let host): self.receive(envelope, from: host)
        case .persisted(let number):
            if !self.snapshots.withhold(write: number) { self.didWrite(through: number) }
        case .storeResponded(let id, let result): self.receive(result, forStoreCall: id)
        case .timerFired: break
        case .diskStalled(let isStalled):
            self.session.diskStallStart = isStalled ? self.now.clocks : nil
            self.checkDisks()
        case .handshake(let event): self.handle(event)
        case .storeNearlyFull(let isFull): self.externalStore.isNearlyFull = isFull
        case .directoryStalled(let isStalled):
            self.session.directoryStallStart = isStalled ? self.now.clocks : nil
            self.checkDisks()
        case .addressChanged(let address): self.advertise(address)
        case .labelsChanged(let labels): self.publish(labels)
        case .guardReported(let report): self.receive(report)
        case .guardLost(let isDead): self.handleGuardLoss(isDead: isDead)
        case .deadGuardProcessesExited: self.releaseOrphanedSession()
        case .launchPreparationFailed(let name, let reason, let cause, let isTransient):
            self.abandonLaunch(name, reason: reason, cause: cause, isTransient: isTransient)
        // mutant m4CloneIsSilent: ()
        case .machineCloned: self.stopAsClone()
        case .processExited(let process): self.boundProcessDidExit(process)
        case .runClosedAsIdle(let key, let token): self.stopIdleRun(key, token)
        case .requested(let id, let request): self.handleRequest(request, id)
        case .timeZoneLoaded(let name, let rules, let failure):
            self.didLoadZone(name, rules, failure: failure)
        case .relay(let bytes, let host):
            if self.configuration != nil { self.outbox.send(.relay(bytes), to: host) }
        case .lock(let event): self.receive(event)
        }
        self.deliverLoopbackMessages()
        self.fireTimers()
        if let number = self.snapshots.releaseWrite(after: self.acceptor.durableWrite) {
            self.didWrite(through: number)
            self.deliverLoopbackMessages()
        }
        if !self.departureWaits.isEmpty { self.continueDepartures() }
        return self.popEffects()
    }

    /// Queues the messages of the current step, and removes and returns its other effects.
    mutating func popEffects() -> [NodeEffect] {
        self.publishMembers()
        if !self.outbox.messages.isEmpty { self.queueMessages() }
        return self.outbox.popEffects()
    }

    /// Returns the time until the driver must deliver the next timer event, or `nil` if no timer is
    /// set.
    ///
    /// Call it after `endTurn`.
    package mutating func nextWakeUp(after now: EventTime) -> Duration? {
        let due = min(
            self.outbox.timers.earliestNanoseconds ?? .max, self.peerQueues.earliestNanoseconds)
        let time = now.clocks.monotonicNanoseconds
        return due == .max ? nil : .nanoseconds(max(due, time) - time)
    }

    // MARK: Within one step

    /// Fires all urgent timers that are due, and at most `stepLimit` other timers.
    private mutating func fireTimers() {
        let now = self.now.clocks.monotonicNanoseconds
        while let timer = self.outbox.timers.popUrgent(at: now) {
            self.fire(timer)
            self.deliverLoopbackMessages()
        }
        for _ in 0..<self.settings.stepLimit {
            guard let timer = self.outbox.timers.popOther(at: now) else { return }
            self.fire(timer)
            self.deliverLoopbackMessages()
        }
    }

    /// Delivers the messages that this host sent to itself, within the current step.
    private mutating func deliverLoopbackMessages() {
        while true {
            let messages = self.outbox.popLoopbackMessages()
            guard !messages.isEmpty else { return }
            for message in messages {
                self.dispatch(
                    message, from: self.settings.host,
                    watermark: self.rollbackDetector.commitNumberAtStart)
            }
        }
    }

    private mutating func fire(_ timer: TimerName) {
        switch timer {
        case .ballotTimeout(let id): self.attemptTimedOut(id)
        case .hedge(let id): self.outbox.sendToRemainingVoters(attempt: id)
        case .retryProposal(let register): self.propose(to: register)
        case .readTimeout(let id): self.readTimedOut(id)
        case .forwardTimeout(let id): self.forwardTimedOut(id)
        case .heartbeat: self.sendHeartbeat()
        case .sessionExpiryCheck: self.checkExpiredSessions()
        case .closePreVote(let host): self.startClosePreVote(for: host)
        case .readSession: self.readSession()
        case .claim(let key): self.claim(key)
        case .reconcile(let key): self.retryReconcile(key)
        case .lockAttempt(let nonce): self.handleLockTimer(nonce)
        case .advanceLock(let key): self.advanceLock(key)
        case .tick(let key): self.decideDueTicks(key)
        case .runTimeout(let key, let token): self.handleRunTimeout(key, token)
        case .taskEnds: self.freeEndedTasks()
        case .deferredWrite: self.submitNextDeferredWrite()
        case .clockBroadcast: self.broadcastClock()
        case .clockTimeout: self.handleClockTimeout()
        case .reloadTimeZones: self.calendars.reloadZones(&self.outbox)
        case .digest: self.exchangeDigest()
        case .readUnlearned: self.readUnlearned()
        case .reconcileAll: self.reconcileAll()
        case .watermarkRetry: self.retryWatermarkRequests()
        case .entryExpiry(let entry): self.deleteIfBindingEnded(entry)
        case .livenessCheck: self.checkLiveness()
        case .keyScanRetry(let id):
            self.keyScans.retry(id, self.configuration, &self.outbox)
        case .localKeyScanPage(let id): self.keyScans.requestLocalPage(id, &self.outbox)
        case .incrementalScan: self.continueScans()
        case .ballotScan: self.continueBallotScan()
        case .syncRetry: self.retrySync()
        case .waitingReaders: self.respondToWaitingReaders()
        case .repair: self.repair()
        case .stateTransfer: self.requestTransferPages()
        case .prefetchPage(let host): self.reconfiguration.requestPage(from: host, &self.outbox)
        case .reconcileVoters: self.reconcileVoters()
        case .voterChange: self.continueVoterChange()
        case .deleteTombstones: self.deleteTombstoneBatch()
        case .dropStaleRows: self.dropStaleRows()
        case .evictTombstones: self.evictCollectedTombstones()
        case .cacheAudit: self.continueAudit()
        case .recovery: self.continueRecovery()
        case .replicaPoll: self.pollVoter()
        case .replicaUpdate: self.updateReplica()
        case .backup(let id): self.backups.handleTimer(id, self.configuration, &self.outbox)
        case .snapshot(let number): self.snapshots.remove(number, &self.outbox)
        case .drainExpiry: self.updateDrains()
        case .diskCheck: self.checkDisks()
        case .drainStep: self.continueDrain()
        case .rebalance: self.continueRebalance()
        case .externalStore: break
        case .copyLoadedRows: self.copyLoadedRows()
        case .isolationCheck: self.checkIsolation()
        case .promiseRequest: self.requestPromisesIfDue()
        case .departure: break
        }
    }

    var now: EventTime { self.outbox.now }

    package var configuration: ClusterConfiguration? { self.membership.configuration }

    mutating func sendToVoters(_ message: PeerMessage) {
        self.outbox.send(message, toVotersOf: self.configuration)
    }

    /// Emits the effect that persists a batch of writes as commit `number`.
    mutating func write(_ writes: [DurableAcceptorWrite], number: UInt64) {
        invariant(
            number == self.acceptor.newestWrite && number > self.acceptor.durableWrite,
            "D4: every commit has a new number")
        if case .activeConfiguration(let active)? = writes.last, active.version > 0 {
            invariant(self.rollbackDetector.mayVote, "M10: only a verified disk activates")
        }
        self.recentWrites.record(writes, number: number)
        self.externalStore.add(writes)
        self.wakeReplica()
        let metadata = self.rollbackDetector.metadataWrites(
            forBatch: number, of: self.configuration?.voters ?? [], at: self.now.clocks)
        self.outbox.add(.write(writes + metadata, number: number))
    }

    /// Sends a voter's reply once all state that it reflects is durable (P4, V2).
    mutating func reply(_ message: PeerMessage, to host: HostName, afterWrite number: UInt64 = 0) {
        // mutant p4ReplyAfterWrite: UInt64(0)
        let write = number
        self.externalStore.reply(message, to: host, afterWrite: write, &self.outbox)
    }

    /// Discards all replies that have not been sent yet.
    mutating func discardReplies() {
        self.outbox.discardReplies()
        self.externalStore.discardReplies()
    }

    private mutating func didWrite(through number: UInt64) {
        invariant(
            number <= self.snapshots.visibleWriteLimit,
            "R5: no write that an unread snapshot lacks is revealed")
        self.acceptor.didWrite(through: number)
        // A pending activation is completed first, because a newer configuration is always written
        // after it.
        if let activation = self.reconfiguration.didWrite(through: number) {
            self.didActivate(activation)
        }
        let wasInCluster = self.configuration != nil
        let hasSwitched = self.membership.hasSwitchedEarly
        let isNewer = self.membership.didWrite(through: number)
        // This must precede the switch to the newest configuration, which restarts the transition.
        if let activation = self.reconfiguration.didWrite(through: number) {
            self.didActivate(activation)
        }
        if isNewer, hasSwitched {
            self.startStateTransferIfNeeded()
            self.pollVoter()
        } else if isNewer {
            if wasInCluster { self.didSeal() } else { self.didJoinCluster() }
        }
        self.outbox.releaseReplies(through: number)
        self.replicaDidWrite(through: number)
    }

    /// Stops this host because it has seen two values at one ballot, which violates the protocol
    /// (P13).
    mutating func haltForConflictingValues(_ register: RegisterID, _ ballot: Ballot) {
        // mutant p13TwoValuesStop: return
        self.outbox.add(.halt(.twoValuesAtOneBallot(register, ballot)))
    }

    /// Records why a peer's messages are rejected, and logs the reason once.
    mutating func recordRejection(of host: HostName, _ text: String) {
        self.peerLiveness.recordRejection(of: host, text)
        self.outbox.warnOnce(text, host: host)
    }
}
