import HoldfastCore
import HoldfastEngine
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// Makes an external store the disk of a sole voter, and decides when a standby takes over (V1 to
/// V15).
///
///     watching ──swap──▶ loading ──▶ acquired ──▶ copying ──▶ loaded ──▶ serving ──successor──▶ watching
///                        creating ───────────────upload────────────────▶
///
/// On the built-in engine, it holds nothing back and makes no calls.
///
/// Vault uses the same arrangement of one active server and its standbys. Unlike there, no lock or
/// lease of the store is involved, because every write is fenced by its comparison.
struct ExternalStore: Sendable {
    /// The state of the other components, as far as it determines the next call.
    struct Context {
        let configuration: ClusterConfiguration
        /// The newest version that this host knows, including one that is not durable yet.
        let newestVersion: UInt64
        /// The lease duration of the configuration that this host is proposing.
        let proposedLeaseDuration: Duration?
        let acceptor: Acceptor
        /// Whether this host has started a recovered cluster, and has not activated it yet.
        let isRecovering: Bool
        /// Whether this host is collecting the rows for a recovery.
        let isCollecting: Bool
        /// Whether that recovery releases a restored cluster, and so replaces a living voter (R13).
        let isEndingHold: Bool
        /// Whether this host was the last voter, and its disk has every change up to its stored watermark.
        let hasLatestRows: Bool
        /// Whether the lease of an earlier agent is still running.
        let hasLease: Bool
        let isMember: Bool
        /// Whether a member has refused this host's name, so that a copy may be the voter (M20).
        let isRefused: Bool
        let isDiskStalled: Bool
        /// Whether the stall has lasted so long that this host no longer renews its lease (S11).
        let hasDiskFailed: Bool
        let isShuttingDown: Bool
        /// Whether the voter's messages have stopped arriving.
        let isVoterSilent: Bool
        /// All members, including this host.
        let members: [Member]
    }

    /// A result that other components must handle.
    enum Output {
        /// The store has a head for the cluster that a user's request creates.
        case created(ClusterConfiguration, RequestID)
        case notCreated(StoreHealth.Problem, RequestID)
        /// The head shows a configuration that may be newer than the local one.
        case configuration(ClusterConfiguration)
        /// This process now owns the head.
        case acquired
        /// This process no longer owns the head.
        case deposed
        /// All rows of a marked store, for a recovery, and whether they match the head.
        case salvaged([RegisterRow], StoreHead, isComplete: Bool)
        /// The replies that a commit has released.
        case replies([StoreCommitQueue.Reply])
    }

    enum Stage: Sendable {
        /// This process has emptied the store for a new cluster (V10).
        case creating
        /// This process has swapped the head, and may still give up without a trace.
        case loading
        /// It has verified the rows, and is storing its version.
        case acquired
        /// It is replacing its own rows.
        case copying
        case loaded
        case serving
    }

    struct Ownership: Sendable {
        /// The latest head that this process is known to have committed.
        var head: StoreHead
        /// The version for the next head.
        var version: UInt64
        var stage: Stage
        /// The standbys for the next head (V12).
        var standbys: Set<AcceptorID> = []
        var loss: Loss?
        /// How long the previous voter had made no commit before the takeover (V5).
        var silence = Duration.zero
        /// Whether the previous voter was another host.
        var replacesOther = false
        /// The version of the swap, which the first commit that can change a row records.
        var takeoverVersion: UInt64 = 0
        /// Whether every member has sent its watermark to this voter (V7).
        var hasHeardFromAll = false
    }

    /// A call that is repeated until it has a response (V3).
    struct PendingCall: Sendable {
        var call: StoreCall
        /// The ownership that results if this commit succeeds.
        var result: Ownership?
        let created: ClockReading
        /// The ID with which this commit renews leases, or 0 if it renews none.
        var renewalID: UInt64 = 0
        /// The ID and the start of the current attempt, or `nil` before the next attempt.
        var attempt: (id: UInt64, start: ClockReading)?
        var retryNanoseconds: Int64 = 0
        var failureCount = 0
        /// The reason why the latest attempt has failed.
        var error: StoreError?
        var conflict: Conflict?
    }

    /// The question to all members whether they know of a commit that the store lacks (V7).
    struct Inquiry: Sendable {
        let id: UInt64
        let start: ClockReading
        /// The members that have not responded.
        var pending: Set<HostName>
        /// The standbys that have confirmed a loss whose repair was interrupted (V13).
        var confirmed: Set<AcceptorID> = []
        /// The monotonic time until which a trial write of this host counts as evidence (V14).
        var evidenceNanoseconds = Int64.min / 2
    }

    /// A request to create a cluster.
    struct Creation: Sendable {
        let configuration: ClusterConfiguration
        let request: RequestID
        let deadlineNanoseconds: Int64
    }

    /// The settings that pace all calls, which on the voter may still be those of a shorter lease (M19).
    var lease: LeaseSettings
    /// The settings of the current configuration.
    private(set) var currentLease: LeaseSettings
    let localVoter: ClusterConfiguration.Voter
    private let configuredEngine: Engine
    /// The engine of this host's cluster.
    private var engine = Engine.builtin

    var ownership: Ownership?
    var creation: Creation?
    /// The read or commit of the head that is in flight.
    ///
    /// There is at most one (V3).
    var headCall: PendingCall?
    var listCall: PendingCall?
    var listing = Listing()
    /// The latest takeover that this process has given up, and the reason if it lies in the rows.
    var failedTakeover: (problem: StoreHealth.Problem?, at: ClockReading)?
    var queue = StoreCommitQueue()
    var renewals = LeaseRenewalQueue()
    var promiser = Promiser()
    /// The time since which another host, the voter, has been unable to commit.
    var reportedOutage: ClockReading?
    /// A standby that the voter cannot reach, according to the voter.
    var missingStandby: HostName?
    /// The start of the outage that keeps this host from having a quorum.
    private var outageStart: ClockReading?
    private var lastOutage: (duration: Duration, end: ClockReading)?
    /// Whether the commit in flight is so late that only heartbeats and probes are answered.
    var isStalled = false
    /// Whether this voter reaches fewer than half of the hosts (V9).
    var isIsolated = false
    /// Whether the commits that change no row are paced, because each takes space in the store (D5).
    var isNearlyFull = false
    /// The peers that have reported this host's removal since it last saw the head advance (V7).
    var removalReporters: Set<HostName> = []

    /// The monotonic time at which the latest read or commit of the head was created.
    var lastCallNanoseconds = Int64.min / 2
    /// The earliest monotonic time of a commit that only renews leases.
    private var renewalNanoseconds = Int64.min / 2
    /// The head of the latest read, and when the reads began to return it.
    var observed: (bytes: [UInt8]?, since: ClockReading)?
    /// Whether the head has not been seen to change since a long failure of the store.
    var isAfterOutage = false
    /// When this host last tried to take over from an isolated voter (V9).
    var lastRescue: ClockReading?
    var inquiry: Inquiry?
    /// Whether this host, which cannot take over, must mark the head for its current recovery (V12).
    var isSalvagingIntactStore = false
    /// The number of the latest commit that this process has read or made.
    var lastCommitNumber: UInt64 = 0
    /// Whether the connection has shown an absent, foreign or old head, and may lead to the wrong server.
    var isConnectionSuspect = false
    /// The earliest monotonic time at which a suspect connection is replaced.
    private var reconnectionNanoseconds = Int64.min / 2
    /// The latest change that this host has seen, or that another one has reported (V7).
    private(set) var watermark: StoreWatermark?
    private(set) var storedWatermark: StoreWatermark?
    /// The local write that stores `storedWatermark`.
    var watermarkWrite: UInt64 = 0
    /// An earlier such write and its change, which the head names once it is durable.
    private var storingChange: (write: UInt64, number: UInt64) = (0, 0)

    /// How long the voter's recent commits have taken (V11).
    ///
    /// The estimate rises at once and decays gradually.
    var commitTime = Duration.zero

    private var statistics = StoreHealth()
    private var problemStart: ClockReading?
    private var isProblemLogged = false

    init(settings: NodeSettings, restoring durable: DurableAcceptorState, engine: Engine?) {
        (self.lease, self.currentLease) = (settings.lease, settings.lease)
        self.localVoter = .init(host: settings.host, acceptor: durable.acceptor)
        self.configuredEngine = settings.engine
        self.engine = engine ?? .builtin
        self.watermark = durable.storeWatermark
        self.storedWatermark = durable.storeWatermark
        self.promiser.isRolledBack = durable.lostWrites != nil
    }

    // MARK: State

    /// Whether the voters' own disks decide what is chosen, as they do on the built-in engine.
    var areDisksAuthoritative: Bool { self.engine == .builtin }

    /// Whether this host watches or owns a head.
    var isActive: Bool { !self.areDisksAuthoritative && self.engine == self.configuredEngine }

    /// Whether the local rows may be used to respond to requests (V4).
    var allowsVoting: Bool { self.areDisksAuthoritative || self.ownership?.stage == .serving }

    /// Whether this process owns the head, and no longer leaves the leases to its predecessor.
    var hasTakenOver: Bool { self.ownership.map { $0.stage != .loading } ?? false }

    func health(at now: ClockReading) -> StoreHealth? {
        guard !self.areDisksAuthoritative else { return nil }
        var health = self.isActive ? self.statistics : StoreHealth(problem: .notConfigured)
        (health.outage, health.missingStandby) = (self.outage(at: now), self.missingStandby)
        health.lastOutage = self.lastOutage.map {
            .init(duration: $0.duration, age: now.voterElapsed(since: $0.end))
        }
        health.problemDuration = self.problemStart.map(now.voterElapsed(since:)) ?? .zero
        health.commitTime = self.commitTime
        if self.queue.checksum.mismatch != nil {
            health.warning =
                StoreHealth.Problem.mismatched.text(of: self.engine)
                + "; keep this host running, which writes its data there again once they stop changing"
        }
        // V4: a new voter's commits succeed while it cannot load the rows.
        if health.problem == nil, self.ownership != nil, let listing = self.listCall,
            let error = listing.error
        {
            health.problem = .failed(error)
            health.problemDuration = now.voterElapsed(since: listing.created)
        }
        return health
    }

    /// Returns whether this host could take over, apart from a recent interruption.
    func isReachable(at now: ClockReading) -> Bool {
        guard let health = self.health(at: now) else { return false }
        guard case .failed = health.problem else { return health.problem == nil }
        return health.latency != nil && health.problemDuration < self.lease.leaseDuration
    }

    /// Follows a configuration that has taken effect, and gives up a head that it supersedes.
    mutating func reconfigure(with configuration: ClusterConfiguration) {
        self.engine = configuration.engine
        (self.reportedOutage, self.missingStandby) = (nil, nil)
        guard let owned = self.ownership else {
            self.listCall = nil
            return
        }
        // X1: a serving voter may succeed itself by one version.
        let newest = owned.version + (owned.stage == .serving ? 1 : 0)
        if configuration.cluster != owned.head.cluster || configuration.version > newest {
            self.resign()
        }
    }

    /// Switches to other lease settings, but keeps a voter's faster pace for the leases that it has granted.
    mutating func use(_ lease: LeaseSettings) {
        self.currentLease = lease
        guard self.ownership == nil || lease.leaseDuration < self.lease.leaseDuration else {
            return
        }
        // The earliest time of the next renewal was computed with the longer interval.
        (self.lease, self.renewalNanoseconds) = (lease, .min / 2)
    }

    mutating func resign() {
        self.listing = Listing()
        (self.ownership, self.lease) = (nil, self.currentLease)
        (self.queue, self.renewals) = (StoreCommitQueue(), LeaseRenewalQueue())
        (self.headCall, self.listCall, self.observed) = (nil, nil, nil)
        (self.isStalled, self.isIsolated) = (false, false)
    }

    // MARK: The voter's rows and replies

    /// Queues the changed rows among the local writes, if this host is the voter.
    mutating func add(_ writes: [DurableAcceptorWrite]) {
        if self.ownership?.stage == .serving { self.queue.add(writes) }
    }

    /// Sends a reply after the next commit that is created (V2), and after a local write (P4).
    mutating func reply(
        _ message: PeerMessage, to host: HostName, afterWrite number: UInt64, _ outbox: inout Outbox
    ) {
        // mutant v2ReplyWaitsForCommit: true
        if self.areDisksAuthoritative {
            outbox.reply(message, to: host, afterWrite: number)
        } else if self.allowsVoting {
            let reply = StoreCommitQueue.Reply(message: message, host: host, afterWrite: number)
            if message.isKeepAlive {
                self.renewals.add(reply, self.lease, outbox)
            } else if !self.isStalled {
                self.queue.add(reply)
            }
        }
    }

    mutating func discardReplies() {
        self.queue.discardReplies()
        self.renewals.discardReplies()
    }

    /// Starts to commit the voter's changes, because it has activated `version` with the right rows.
    mutating func didActivate(_ version: UInt64, _ acceptor: Acceptor) {
        guard let owned = self.ownership else { return }
        switch owned.stage {
        case .creating where version == owned.version: self.queue.upload(acceptor)
        case .loaded where version == owned.version: break
        case .serving where version == owned.version + 1: self.ownership?.version = version
        default: return
        }
        self.ownership?.stage = .serving
    }

    // MARK: Calls

    /// The timeout of a call's first attempt, which exceeds the slowest commit that leases tolerate.
    var callTimeout: Duration { max(self.lease.leaseDuration / 4, self.commitTime * 3 / 2) }

    /// Returns whether `advance` has work to do now, and otherwise sets the timer for its next work.
    func isDue(_ outbox: inout Outbox) -> Bool {
        let retries = [self.headCall, self.listCall].compactMap {
            $0?.attempt == nil ? $0?.retryNanoseconds : nil
        }
        let calls = [self.nextCallNanoseconds, self.nextCheckNanoseconds].compactMap(\.self)
        guard let due = (retries + calls).min() else { return false }
        guard !outbox.hasExpired(due) else { return true }
        outbox.timers.set(.externalStore, dueNanoseconds: due)
        return false
    }

    private var commitsAtOnce: Bool {
        self.queue.hasUrgentWork
            && (!self.isNearlyFull || self.queue.hasChanges || self.queue.isUploading)
    }

    /// The monotonic time of the next read or commit, or `nil` while one is in flight.
    private var nextCallNanoseconds: Int64? {
        guard self.isActive, self.headCall == nil else { return nil }
        let interval = self.lease.heartbeatInterval.wholeNanoseconds
        guard let owned = self.ownership else { return self.lastCallNanoseconds + interval / 4 }
        var due = self.lastCallNanoseconds + interval / 2
        guard owned.loss == nil else { return due }
        if !self.renewals.isEmpty || self.queue.hasUrgentWork {
            due = min(due, self.renewalNanoseconds)
        }
        if self.commitsAtOnce { due = self.lastCallNanoseconds }
        guard owned.head.state == .leaving || owned.head.state == .isolated else { return due }
        // V9: a standby's swap succeeds only between two commits.
        return max(due, self.lastCallNanoseconds + min(interval / 20, 50_000_000))
    }

    /// Creates the next read or commit if it is due, and sends every call that waits for an attempt.
    ///
    /// `context` is `nil` until this host is in a cluster.
    mutating func advance(_ context: Context?, _ outbox: inout Outbox) {
        // After an aborted recovery, the mark would stop a cluster whose voter has returned.
        if self.isSalvagingIntactStore, context?.isCollecting != true {
            (self.isSalvagingIntactStore, self.listCall) = (false, nil)
            if self.headCall?.result == nil { self.headCall = nil }
        }
        if self.nextCheckNanoseconds.map(outbox.hasExpired) == true {
            self.headCall = PendingCall(
                call: self.queue.checksum.nextPage, created: outbox.now.clocks)
        }
        if let context, let due = self.nextCallNanoseconds, outbox.hasExpired(due) {
            self.lastCallNanoseconds = outbox.deadline(after: .zero)
            if let owned = self.ownership {
                self.commit(after: owned, context, &outbox)
            } else {
                self.headCall = PendingCall(call: .readHead, created: outbox.now.clocks)
            }
        }
        guard let cluster = context?.configuration ?? self.creation?.configuration else { return }
        // mutant v11TimeoutExceedsSlowCommit: self.lease.heartbeatInterval / 2
        let timeout = self.callTimeout
        let lease = self.lease
        let requests = [
            self.headCall?.startIfDue(for: cluster.name, timeout, lease, &outbox),
            self.listCall?.startIfDue(for: cluster.name, timeout, lease, &outbox),
        ]
        for case var request? in requests {
            request.reconnects =
                exchange(&self.isConnectionSuspect, with: false)
                && outbox.hasExpired(self.reconnectionNanoseconds)
            if request.reconnects {
                self.reconnectionNanoseconds = outbox.deadline(after: self.lease.heartbeatInterval)
            }
            outbox.add(.callStore(request))
        }
    }

    private mutating func commit(after owned: Ownership, _ context: Context, _ outbox: inout Outbox)
    {
        invariant(self.headCall == nil, "V3: one commit is in flight")
        if let loss = owned.loss, owned.stage == .serving {
            return self.commit(after: owned, loss, context, &outbox)
        }
        if !self.commitsAtOnce, !self.renewals.isEmpty || self.queue.hasUrgentWork {
            // Heartbeats cause at most ten commits in each interval, in bursts of any size.
            let interval = self.lease.heartbeatInterval.wholeNanoseconds
            self.renewalNanoseconds =
                max(self.renewalNanoseconds, self.lastCallNanoseconds - interval) + interval / 10
        }
        var commit = StoreCommit(expected: owned.head.bytes, head: [])
        self.queue.fill(&commit)
        var next = owned
        next.head.version = owned.version
        next.head.commitNumber += 1
        if context.configuration.version == owned.version {
            next.head.leaseDuration = context.configuration.leaseDuration
            next.head.longestLeaseDuration = context.configuration.longestLeaseDuration
            // A proposal that has timed out may still be chosen.
            let earlier =
                owned.head.version == owned.version ? owned.head.proposedLeaseDuration : nil
            next.head.proposedLeaseDuration = [earlier, context.proposedLeaseDuration].compactMap(
                \.self
            ).max()
        }
        // mutant v10UploadIsMarked: false
        if owned.stage == .creating || self.queue.isUploading {
            next.head.state = owned.head.state == .incomplete ? .incomplete : .uploading
        } else if owned.stage != .loading, owned.loss == nil {
            next.head.state =
                !context.isWillingToVote ? .leaving : self.isIsolated ? .isolated : .serving
            next.head.recordTakeover(owned.takeoverVersion)
            if owned.hasHeardFromAll, !self.lacksKnownChange(next.head) { next.head.takeovers = [] }
            let latest = (self.watermarkWrite, self.storedWatermark?.commitNumber ?? 0)
            if context.acceptor.durableWrite >= self.watermarkWrite { self.storingChange = latest }
            if context.acceptor.durableWrite >= self.storingChange.write {
                next.head.storedChange = min(self.storingChange.number, owned.head.lastChange)
                self.storingChange = latest
            }
            (next.head.standbys, next.head.checksum) = (
                owned.standbys.sorted(), self.queue.checksum.total
            )
            if next.head.checksum != owned.head.checksum
                || next.head.leaseDuration != owned.head.leaseDuration
                || next.head.standbys != owned.head.standbys
            {
                next.head.lastChange = next.head.commitNumber
            }
        }
        if owned.stage != .loading {
            next.head.ceiling = max(owned.head.ceiling, context.acceptor.highestCounter)
        }
        commit.head = next.head.bytes
        self.headCall = PendingCall(call: .commit(commit), result: next, created: outbox.now.clocks)
        if next.head.state != .uploading { self.headCall?.renewalID = outbox.nextID() }
    }

    // MARK: Responses

    /// Handles the outcome of one attempt of a call.
    ///
    /// - Parameters:
    ///   - result: The store's response, or the reason why there is none.
    ///   - id: The ID of the attempt.
    ///   - context: The state of the node, or `nil` if it is not in a cluster.
    ///   - outbox: The outbox of the current step.
    /// - Returns: The results for other components, in order.
    mutating func receive(
        _ result: Result<StoreResponse, StoreError>, for id: UInt64, _ context: Context?,
        _ outbox: inout Outbox
    ) -> [Output] {
        if case .failure = result { self.statistics.failureCount += 1 }
        if id == self.listCall?.attempt?.id { return self.receivePage(result, context, &outbox) }
        guard let pending = self.headCall, let attempt = pending.attempt, attempt.id == id else {
            return []
        }
        let latency = outbox.now.clocks.voterElapsed(since: attempt.start)
        switch pending.call {
        case .list:
            self.checkRows(try? result.get(), latency: latency, outbox)
            return []
        case .trialWrite:
            self.endTrial(succeeded: (try? result.get()) != nil, latency: latency, outbox)
            return []
        case .readHead, .commit: break
        }
        let response: StoreResponse
        switch result {
        case .success(let success): response = success
        case .failure(let error): return self.handleFailure(error, &outbox)
        }
        (self.statistics.latency, self.statistics.warning) = (latency, response.warning)
        // mutant v3ReturnedHeadDecides: pending.result != nil
        let isCommitted = pending.result != nil && response.head == pending.result?.head.bytes
        if !isCommitted, let context, self.remainsVoter(despite: response.head, context, &outbox) {
            return []
        }
        self.headCall = nil
        self.isStalled = self.ownership?.loss != nil
        guard isCommitted, let result = pending.result else {
            let outputs: [Output] = self.ownership == nil ? [] : [.deposed]
            if self.ownership != nil { self.resign() }
            guard let context else { return self.continueCreation(over: response.head, &outbox) }
            return outputs + self.observe(response.head, context, &outbox)
        }
        self.statistics.commitCount += 1
        self.lastCommitNumber = result.head.commitNumber
        let pause = self.isNearlyFull ? self.lease.heartbeatInterval / 10 : .zero
        let estimate = max(min(latency, self.lease.hardDeadline), self.commitTime * 3 / 4, pause)
        self.commitTime = .nanoseconds(estimate.wholeNanoseconds)
        self.record(self.ownership?.loss?.problem ?? self.failedTakeover?.problem, &outbox)
        guard self.ownership != nil else { return self.acquire(result, context, outbox) }
        self.raiseWatermark(to: result.head.watermark)
        // V7: a host has returned with a commit that was lost before this takeover.
        guard !self.lacksKnownChange(self.ownership?.loss?.head ?? result.head) else {
            self.resign()
            return [.deposed]
        }
        self.ownership?.head = result.head
        // The pages share the connection, so slow commits must leave time for them.
        if self.listCall != nil { self.lastCallNanoseconds = outbox.deadline(after: .zero) }
        // mutant v2RenewalWaitsForLaterCommit: self.renewals.pop(before: .max)
        let renewed = self.renewals.pop(before: pending.renewalID)
        return [.replies(renewed + self.queue.popCommitted())]
    }

    private mutating func handleFailure(
        _ error: StoreError, _ outbox: inout Outbox
    ) -> [Output] {
        if let creation = self.creation, outbox.hasExpired(creation.deadlineNanoseconds) {
            (self.creation, self.headCall) = (nil, nil)
            return [.notCreated(.failed(error), creation.request)]
        }
        self.record(.failed(error), &outbox)
        // The voter may be alive, and unable to reach the store like this host.
        (self.observed, self.inquiry) = (nil, nil)
        if let start = self.problemStart,
            outbox.now.clocks.voterElapsed(since: start) >= self.lease.heartbeatInterval * 2
        {
            self.isAfterOutage = true
        }
        // mutant v3SameCommitIsRepeated: if self.ownership != nil { self.headCall = nil; return [] }
        self.repeatHeadCall(outbox)
        return []
    }

    mutating func repeatHeadCall(_ outbox: Outbox) {
        guard let created = self.headCall?.created else { return }
        let lease = self.lease
        self.headCall?.scheduleRetry(lease, outbox)
        self.queue.checksum.suspectRestore(lease, outbox)
        if outbox.now.clocks.voterElapsed(since: created) > lease.hardDeadline {
            // No request still waits for a reply of this age, and further ones would accumulate.
            self.isStalled = self.ownership != nil
            self.queue.discardReplies()
        }
    }

    // MARK: The watermark (V7)

    /// Returns the report that this host sends with each message.
    func report(at now: ClockReading) -> StoreReport? {
        // An adopted directory only suspects a loss, and marks the head itself.
        guard let watermark = self.watermark, !self.distrustsStore else { return nil }
        var report = StoreReport(watermark: watermark, commitTime: self.commitTime)
        // A host whose 'engine' leads to another store would never confirm a repair.
        let isMisdirected =
            self.reportedOutage == nil && [.empty, .foreign].contains(self.statistics.problem)
            && self.problemStart.map(now.voterElapsed(since:)) ?? .zero >= self.lease.leaseDuration
        report.isStandby = self.isActive && !isMisdirected
        if self.hasTakenOver {
            (report.outage, report.missingStandby) = (self.outage(at: now), self.missingStandby)
        }
        return report
    }

    /// Whether an operator's recovery requires this host to mark any head of its cluster (R9).
    var distrustsStore: Bool { self.watermark.map { $0 == .unreachable(in: $0.cluster) } ?? false }

    mutating func raiseWatermark(to other: StoreWatermark) {
        self.watermark = self.watermark?.merged(with: other) ?? other
    }

    /// Returns the watermark if it has changed since the last call, so that it must be stored.
    mutating func popUnstoredWatermark() -> StoreWatermark? {
        exchange(&self.storedWatermark, with: self.watermark) == self.watermark
            ? nil : self.watermark
    }

    /// Whether the stored watermark is from the same voter as the latest one.
    var hasStoredLatestTakeover: Bool {
        var stored = self.storedWatermark
        stored?.commitNumber = self.watermark?.commitNumber ?? 0
        return stored == self.watermark
    }

    func lacksKnownChange(_ head: StoreHead) -> Bool {
        self.watermark.map { $0.cluster == head.cluster && !head.watermark.includes($0) } ?? false
    }

    // MARK: Problems

    /// Measures the periods without a quorum that the store has caused.
    mutating func recordQuorum(_ isAvailable: Bool, at now: ClockReading) {
        guard isAvailable else {
            // This host may have lacked the store long before the voter failed.
            let own = self.problemStart.map { _ in Duration.zero }
            guard self.outageStart == nil, let duration = self.outage(at: now) ?? own else {
                return
            }
            self.outageStart = now.advanced(by: .zero - duration)
            return
        }
        guard let duration = self.outageStart.take().map(now.voterElapsed(since:)),
            duration >= self.lease.leaseDuration
        else { return }
        self.lastOutage = (duration, now)
    }

    /// Records the current problem, and logs it once it has lasted for a heartbeat interval.
    mutating func record(_ problem: StoreHealth.Problem?, _ outbox: inout Outbox) {
        let before = exchange(&self.statistics.problem, with: problem)
        // A recovery reads the rows of a restored store through the connection that it has.
        self.isConnectionSuspect =
            [.empty, .foreign, .restored].contains(problem) && self.listCall == nil
        guard let problem else {
            self.problemStart = nil
            guard exchange(&self.isProblemLogged, with: false) else { return }
            return outbox.logEvent(
                .hostReachable, host: self.localVoter.host, "\(self.engine) is available again")
        }
        let start = self.problemStart ?? outbox.now.clocks
        self.problemStart = start
        if problem != before, problem.isLoss {
            self.isProblemLogged = false
        }
        guard self.isActive, !self.isProblemLogged,
            outbox.now.clocks.voterElapsed(since: start) >= self.lease.heartbeatInterval
        else { return }
        self.isProblemLogged = true
        outbox.logEvent(.warning, host: self.localVoter.host, problem.text(of: self.engine))
    }
}

extension ExternalStore.Context {
    var mayTakeOver: Bool {
        !self.isDiskStalled && !self.isCollecting && !self.isRefused
            && self.newestVersion == self.configuration.version
    }

    var isWillingToVote: Bool { self.isMember && !self.hasDiskFailed && !self.isShuttingDown }
}

extension ExternalStore.PendingCall {
    fileprivate mutating func startIfDue(
        for cluster: String, _ firstTimeout: Duration, _ lease: LeaseSettings,
        _ outbox: inout Outbox
    ) -> StoreRequest? {
        guard self.attempt == nil, outbox.hasExpired(self.retryNanoseconds) else { return nil }
        let id = outbox.nextID()
        self.attempt = (id, outbox.now.clocks)
        // A repeated commit may have to wait for the previous attempt. A repeated page is smaller.
        let doublings = if case .list = self.call { 0 } else { min(self.failureCount, 2) }
        let timeout = min(firstTimeout * (1 << doublings), lease.hardDeadline)
        return StoreRequest(id: id, cluster: cluster, call: self.call, timeout: timeout)
    }

    /// Records a failed attempt.
    ///
    /// Only the first one is repeated without a pause.
    mutating func scheduleRetry(_ lease: LeaseSettings, _ outbox: Outbox) {
        self.retryNanoseconds = outbox.deadline(
            after: self.failureCount == 0 ? .zero : lease.heartbeatInterval / 10)
        self.failureCount += 1
        self.attempt = nil
    }
}
