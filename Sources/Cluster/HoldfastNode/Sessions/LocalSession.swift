import HoldfastCore
import HoldfastGuardCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// Opens, renews and releases this host's session, and keeps the guard informed of its deadlines.
///
/// A session is a lease, as in Gray and Cheriton, "Leases" (1989). Unlike there, a majority of
/// voters grants it instead of a single server, and one session covers all keys and locks of a
/// host.
struct LocalSession: Sendable {
    /// A result of a session operation that other components must handle, in the order returned.
    enum Output: Equatable, Sendable {
        /// The local session register must be read, and the outcome passed to `didRead`.
        case read
        /// The change must be proposed to the local session register.
        case propose(SessionChange, ProposalOrigin)
        /// The guard now enforces the session, and is already running the given runs.
        case started([LiveRun])
        /// The session has ended, so its pending claims must never be launched.
        case ended
    }

    /// The effect of a heartbeat acknowledgment on the lease.
    enum Renewal: Equatable, Sendable {
        case none
        /// The lease has started, so processes can now be launched.
        case started
        case extended
    }

    /// What this host wants to do with its sessions (M22).
    enum Intent: Sendable {
        case serve
        /// It starts nothing, and stops its runs gracefully.
        case stopRuns
        /// It gives up its session, also under a guard that connects later, and opens no other.
        case release
    }

    private(set) var intent = Intent.serve
    var settings: NodeSettings
    /// The address that this host advertises, or an empty string if it has none.
    var address: String
    /// Whether this host can be the voter of a cluster with an external store.
    var reachesStore = false
    private let acceptor: AcceptorID
    private(set) var phase: SessionPhase
    private(set) var guardLink: ConnectedGuard?
    private var orphan: OrphanedSession?
    /// The time since which local disk writes are known to have stalled, if they have.
    var diskStallStart: ClockReading?
    /// The same for the other directories that the agent writes to.
    var directoryStallStart: ClockReading?
    /// Whether the session has the label of a failed disk (D6).
    var reportsFailedDisk = false
    /// Whether the latest guard runs as root without cgroups, and jobs must avoid it (G33).
    private(set) var lacksCgroups = false
    /// Whether the services that another host can run are leaving because of a failed disk (D6).
    var isEvacuating = false
    /// Whether the lease is renewed despite a failed disk, for work that no other host can take (D6).
    var hasStrandedWork = false
    /// The sequence number of the latest heartbeat, across all sessions.
    ///
    /// The first number is random. A new guard restarts the agent numbers, and the voters may
    /// remember an earlier agent with the same number (S11).
    private(set) var lastHeartbeat: UInt64
    /// Whether the lease was extended since the heartbeat timer last fired.
    private var wasExtendedSinceHeartbeat = false

    /// Creates the session state of an agent.
    ///
    /// - Parameters:
    ///   - settings: The host's identity and settings.
    ///   - acceptor: The local data directory, which owns the sessions.
    ///   - lastHeartbeat: The sequence number after which heartbeats are numbered.
    ///   - phase: The initial phase. Only tests use a phase other than `idle`.
    ///   - guardLink: The connected guard, if one has sent its hello message.
    init(
        settings: NodeSettings, acceptor: AcceptorID, after lastHeartbeat: UInt64,
        phase: SessionPhase = .idle, guardLink: ConnectedGuard? = nil
    ) {
        self.settings = settings
        self.address = settings.address
        self.acceptor = acceptor
        self.lastHeartbeat = lastHeartbeat
        self.phase = phase
        self.guardLink = guardLink
    }

    /// The session under which this host holds its keys and locks, or `nil` if it has none.
    var id: SessionID? {
        guard case .serving(let lease) = self.phase else { return nil }
        return SessionID(host: self.settings.host, epoch: lease.epoch)
    }

    /// The settings with which the lease was granted, or else those of the next one.
    var grantedSettings: LeaseSettings {
        guard case .serving(let lease) = self.phase else { return self.settings.lease }
        return lease.grantedSettings
    }

    /// Returns whether the lease and the guard currently permit launching a process.
    func mayLaunch(at now: ClockReading) -> Bool {
        guard case .serving(let lease) = self.phase, let link = self.guardLink,
            !link.isShuttingDown, !link.isFenced, self.intent == .serve
        else { return false }
        return lease.mayLaunch(at: now)
    }

    /// Whether this host is giving up its session, because it shuts down or leaves.
    var isClosing: Bool { self.intent == .release || self.guardLink?.isShuttingDown == true }

    // MARK: Opening

    /// Handles the hello message of a newly connected guard.
    mutating func handleHello(
        _ hello: GuardHello, _ configuration: ClusterConfiguration?, _ outbox: inout Outbox
    ) -> [Output] {
        var hello = hello
        self.lacksCgroups = hello.isRootWithoutCgroups && self.settings.needsCgroupsForJobs
        // M22: this host may have left its cluster while the guard was away.
        if configuration == nil, hello.runs.isEmpty, let session = hello.session {
            outbox.add(.sendToGuard(.retire(epoch: session.epoch)))
            hello.retiredThrough = session.epoch
            hello.session = nil
            hello.isFenced = false
        }
        self.guardLink = ConnectedGuard(
            hello: hello, isShuttingDown: hello.isShuttingDown, isFenced: hello.isFenced,
            session: hello.session)
        // S10: the death of this guard will prove nothing about the processes of an earlier guard.
        // mutant s10ProofIsForOneGuard: self.orphan
        self.orphan = nil
        return self.start(configuration, &outbox)
    }

    /// Resumes the guard's session or starts to open a new one, once both a guard and a
    /// configuration are available.
    mutating func start(
        _ configuration: ClusterConfiguration?, _ outbox: inout Outbox
    ) -> [Output] {
        guard let link = self.guardLink, let configuration else { return [] }
        if let session = link.hello.session {
            // mutant s11SessionOwnerMatches: true
            guard session.owner == self.acceptor else {
                // The session belongs to another agent. This host's lease must not keep its
                // processes alive.
                outbox.add(.halt(.foreignGuard(session.epoch)))
                return []
            }
            // S11: the guard guarantees that its processes belong to this session.
            return self.serve(session.epoch, session.nonce, configuration, &outbox)
        }
        // `didRelease` continues from here.
        if case .releasing = self.phase { return [] }
        return self.startNextSession(&outbox)
    }

    /// Starts to open the next session, unless the guard is disconnected or shutting down.
    private mutating func startNextSession(_ outbox: inout Outbox) -> [Output] {
        guard let link = self.guardLink else {
            self.phase = .idle
            return []
        }
        guard !link.isShuttingDown else {
            self.finish(&outbox)
            return []
        }
        self.phase = .reading
        return self.readOrRetryRelease(&outbox)
    }

    /// Requests a read of the local session register before a new session is opened.
    ///
    /// While a session is being released, retries the release instead.
    mutating func readOrRetryRelease(_ outbox: inout Outbox) -> [Output] {
        if case .releasing(let epoch, let nonce) = self.phase { return self.release(epoch, nonce) }
        guard case .reading = self.phase, self.intent == .serve else { return [] }
        outbox.timers.cancel(.readSession)
        // S11: a new session would only expire, unless the disk recovers.
        guard !self.isDiskStalled else {
            self.scheduleRead(&outbox)
            return []
        }
        return [.read]
    }

    var isDiskStalled: Bool { self.diskStallStart != nil }

    /// Returns whether a stall has lasted so long that this host gives up its work (S11).
    ///
    /// A busy disk takes seconds for a write, whatever the lease duration is.
    func hasDiskFailed(at now: ClockReading) -> Bool {
        self.diskStallStart.map { now.holderElapsed(since: $0) >= Self.diskStallLimit } ?? false
    }

    private func abandonsLease(at now: ClockReading) -> Bool {
        // mutant d6StrandedWorkStays: true
        guard !self.hasStrandedWork else { return false }
        return self.hasDiskFailed(at: now)
    }

    /// With the second that detects a stall, a write may take ten seconds.
    private static let diskStallLimit = Duration.seconds(9)

    private var retryDelay: Duration { self.settings.lease.heartbeatInterval.scaled(by: 0.25) }

    private mutating func scheduleRead(_ outbox: inout Outbox) {
        self.phase = .reading
        outbox.setTimer(.readSession, after: self.retryDelay)
    }

    /// Handles the outcome of reading the local session register, and opens a new session if the
    /// previous one is closed.
    mutating func didRead(_ outcome: RegisterChangeOutcome, _ outbox: inout Outbox) -> [Output] {
        guard case .reading = self.phase, self.intent == .serve else { return [] }
        switch outcome {
        case .chosen(let accepted):
            // The learner stops the agent if the record is unreadable (P20).
            guard case .present(let record) = Stored<SessionRecord>(accepted.value) else { break }
            // mutant s1PreviousIsClosed: true
            guard !record.isOpen else {
                // S1, S12: the session is open, so this host waits until other hosts close it.
                outbox.warnOnce(
                    "waiting for this host's previous lease (\(record.epoch)) to "
                        + "expire. If another machine has the same host name, rename one of them",
                    host: self.settings.host)
                break
            }
            return self.open(after: record.epoch, &outbox)
        case .refused(.identity, nil): return self.open(after: 0, &outbox)
        case .refused, .unknown, .notProposed: break
        }
        self.scheduleRead(&outbox)
        return []
    }

    /// The metadata that this host publishes in its session record.
    private var details: SessionHostMetadata {
        var labels = self.settings.labels
        let marks =
            (self.reportsFailedDisk ? [PlacementOrder.Candidate.failedDiskLabel] : [])
            + (self.lacksCgroups ? [PlacementOrder.Candidate.noCgroupsLabel] : [])
        for label in marks {
            labels.insert(label, at: labels.firstIndex { $0.name > label.name } ?? labels.endIndex)
        }
        return SessionHostMetadata(
            labels: labels.map { SessionLabel(name: $0.name, value: $0.value) },
            address: self.address, leaseDuration: self.settings.configuredLease.leaseDuration,
            release: self.settings.release, reachesStore: self.reachesStore,
            timeZone: self.settings.timeZone)
    }

    /// Returns the change that updates this host's metadata in its session record, or `nil` if the
    /// metadata is current.
    ///
    /// An agent may resume a session that an earlier agent opened with different metadata (S11).
    func detailsUpdate(for record: SessionRecord) -> SessionChange? {
        guard case .serving(let lease) = self.phase, record.epoch == lease.epoch,
            record.nonce == lease.nonce, let known = record.details, known != self.details
        else { return nil }
        return .updateDetails(epoch: lease.epoch, nonce: lease.nonce, self.details)
    }

    /// Proposes to open the epoch that follows both `last` and every epoch that the guard has
    /// retired (S10).
    ///
    /// The guard may have retired an epoch whose opening was lost, or an epoch from an earlier
    /// state of the data directory.
    private mutating func open(after last: Epoch, _ outbox: inout Outbox) -> [Output] {
        let epoch = max(last, self.guardLink?.hello.retiredThrough ?? 0) + 1
        let nonce = outbox.randomness.nextIdentifier()
        self.phase = .opening(epoch, nonce)
        return [
            .propose(.open(epoch: epoch, nonce: nonce, self.details), .openSession(epoch, nonce))
        ]
    }

    mutating func didOpen(
        _ epoch: Epoch, _ nonce: Nonce, _ outcome: RegisterChangeOutcome, _ outbox: inout Outbox
    ) {
        guard self.phase == .opening(epoch, nonce) else { return }
        guard case .chosen = outcome else {
            // The opening may still be chosen. The next read then finds it, and other hosts
            // eventually close it.
            return self.scheduleRead(&outbox)
        }
        self.phase = .adopting(epoch, nonce)
        let session = self.guardSession(epoch, nonce, self.settings.lease)
        self.guardLink?.session = session
        outbox.add(.sendToGuard(.adopt(session)))
    }

    private func guardSession(_ epoch: Epoch, _ nonce: Nonce, _ lease: LeaseSettings)
        -> GuardSession
    {
        GuardSession(
            epoch: epoch, nonce: nonce, owner: self.acceptor, fencingBudget: lease.hardDeadline,
            wakeUpDelay: lease.guardWakeUpLatency, safeDuration: lease.safeDuration)
    }

    /// Starts the lease after the guard has adopted the newly opened session.
    mutating func didAdopt(
        _ epoch: Epoch, _ configuration: ClusterConfiguration?, _ outbox: inout Outbox
    ) -> [Output] {
        guard case .adopting(epoch, let nonce) = self.phase, let configuration else { return [] }
        return self.serve(epoch, nonce, configuration, &outbox)
    }

    private mutating func serve(
        _ epoch: Epoch, _ nonce: Nonce, _ configuration: ClusterConfiguration,
        _ outbox: inout Outbox
    ) -> [Output] {
        guard let link = self.guardLink else { return [] }
        // A renewal of an earlier session may never be confirmed, but the guard has just responded.
        self.guardLink?.waitingSince = nil
        // The runs are adopted only once. They were alive at the time of the hello, and may have
        // exited before the next session.
        self.guardLink?.hello.runs = []
        self.phase = .serving(
            LeaseholderState(
                epoch: epoch, nonce: nonce, agentNumber: link.hello.agentNumber,
                after: self.lastHeartbeat, settings: self.settings.lease,
                voterCount: configuration.voters.count, now: outbox.now.clocks))
        // mutant m22IntentOutlastsGuard: ()
        self.retireIfUnwanted(&outbox)
        return [.started(link.hello.runs)]
    }

    // MARK: Renewing

    /// Sends a heartbeat to renew the lease, or a probe if the lease is past its deadline.
    mutating func sendHeartbeat(_ configuration: ClusterConfiguration?, _ outbox: inout Outbox) {
        guard case .serving(var lease) = self.phase else { return }
        var interval = self.settings.lease.heartbeatInterval
        // M19: the guard may still enforce a shorter lease.
        if let limit = self.guardLink?.session?.fencingBudget,
            limit < self.settings.lease.hardDeadline
        {
            interval = min(interval, limit / 4)
        }
        let jitter = outbox.randomness.duration(upTo: interval.scaled(by: 0.1))
        outbox.setTimer(.heartbeat, after: interval.scaled(by: 0.95) + jitter)
        // S11: the lease is renewed only while the guard responds and the local disk commits.
        // mutant s11DiskCommits: true
        if !self.abandonsLease(at: outbox.now.clocks),
            // mutant s11GuardIsResponsive: true
            !self.isGuardUnresponsive(at: outbox.now.clocks)
        {
            switch lease.nextKeepAlive(at: outbox.now.clocks) {
            case .heartbeat(let heartbeat):
                invariant(
                    !lease.isPastDeadline(at: outbox.now.clocks),
                    "S9: a host that is past its deadline sends probes")
                self.send(heartbeat, configuration, &outbox)
            case .probe(let sequence):
                outbox.send(.probe(sequence: sequence), toVotersOf: configuration)
            }
        }
        self.phase = .serving(lease)
        // Each extension of the lease already tests whether the guard responds, so a second renewal
        // in the same interval would only wake the guard.
        if !exchange(&self.wasExtendedSinceHeartbeat, with: false) { self.renewGuard(&outbox) }
    }

    private mutating func send(
        _ heartbeat: VoterLeaseTracker.Heartbeat, _ configuration: ClusterConfiguration?,
        _ outbox: inout Outbox
    ) {
        invariant(self.guardLink != nil, "S11: a session is renewed only under a guard")
        invariant(heartbeat.sequence > self.lastHeartbeat, "S4: heartbeat numbers increase")
        self.lastHeartbeat = heartbeat.sequence
        outbox.send(.heartbeat(heartbeat), toVotersOf: configuration)
    }

    /// Returns whether this host is currently sending heartbeats or probes for its session.
    func isHeartbeating(at now: ClockReading) -> Bool {
        self.id != nil && !self.abandonsLease(at: now) && !self.isGuardUnresponsive(at: now)
    }

    /// Returns whether the guard has left a renewal unconfirmed for longer than one heartbeat
    /// interval.
    private func isGuardUnresponsive(at now: ClockReading) -> Bool {
        guard let since = self.guardLink?.waitingSince else { return false }
        return now.holderElapsed(since: since) > self.settings.lease.heartbeatInterval
    }

    mutating func handleHeartbeatAck(
        _ agentNumber: UInt64, _ sequence: UInt64, from host: HostName, _ outbox: inout Outbox
    ) -> Renewal {
        // S11: an acknowledgment counts only for the agent that sent the heartbeat.
        guard case .serving(var lease) = self.phase,
            // mutant s11AgentNumberMatches: true
            lease.agentNumber == agentNumber
        else { return .none }
        let isFirst = lease.start == nil
        let isExtended = lease.acknowledged(by: host, sequence: sequence)
        self.phase = .serving(lease)
        guard isExtended else { return .none }
        self.wasExtendedSinceHeartbeat = true
        self.renewGuard(&outbox)
        return isFirst ? .started : .extended
    }

    mutating func handleProbeResponse(
        _ sequence: UInt64, from host: HostName, _ configuration: ClusterConfiguration?,
        _ outbox: inout Outbox
    ) {
        guard case .serving(var lease) = self.phase else { return }
        // S9: one heartbeat is sent for each probe that a majority responded to.
        let heartbeat = lease.recordProbeResponse(
            from: host, sequence: sequence, at: outbox.now.clocks)
        self.phase = .serving(lease)
        if let heartbeat { self.send(heartbeat, configuration, &outbox) }
    }

    /// Sends the current lease deadlines to the guard.
    ///
    /// The guard's response also shows that it is alive (S11).
    private mutating func renewGuard(_ outbox: inout Outbox) {
        guard case .serving(let lease) = self.phase, var link = self.guardLink,
            let deadlines = lease.deadlines
        else { return }
        // M19: the guard's limits must be those of the lease whose deadlines it enforces.
        let session = self.guardSession(lease.epoch, lease.nonce, lease.grantedSettings)
        if let known = exchange(&link.session, with: session), known != session {
            outbox.add(.sendToGuard(.adopt(session)))
        }
        link.lastRenewalSent += 1
        if link.waitingSince == nil { link.waitingSince = outbox.now.clocks }
        self.guardLink = link
        outbox.add(
            .sendToGuard(
                .renew(
                    epoch: lease.epoch, sequence: link.lastRenewalSent,
                    GuardDeadlines(soft: deadlines.soft, hard: deadlines.hard))))
    }

    /// Records that the guard has confirmed new deadlines.
    ///
    /// - Returns: Whether the guard was fenced and has now resumed its processes.
    mutating func didRenew(
        _ epoch: Epoch, _ sequence: UInt64, isFenced: Bool, at now: ClockReading
    ) -> Bool {
        guard self.id?.epoch == epoch, var link = self.guardLink else { return false }
        link.lastRenewalConfirmed = max(link.lastRenewalConfirmed, sequence)
        link.waitingSince = link.lastRenewalConfirmed >= link.lastRenewalSent ? nil : now
        let wasFenced = link.isFenced
        link.isFenced = isFenced
        self.guardLink = link
        return wasFenced && !isFenced
    }

    /// Records that the guard has stopped all processes at the lease deadline.
    ///
    /// - Returns: Whether the guard was not already known to be fenced.
    mutating func didFence(_ epoch: Epoch) -> Bool {
        guard self.id?.epoch == epoch, self.guardLink?.isFenced == false else { return false }
        self.guardLink?.isFenced = true
        return true
    }

    /// Continues the session with the voters of a new configuration (M9).
    mutating func reconfigure(with configuration: ClusterConfiguration) {
        guard case .serving(var lease) = self.phase else { return }
        lease.reconfigure(voterCount: configuration.voters.count, settings: self.settings.lease)
        self.phase = .serving(lease)
    }

    /// Returns whether this host has no lease that started within the last `duration`.
    func hasHadNoLease(for duration: Duration, at now: ClockReading) -> Bool {
        guard case .serving(let lease) = self.phase else { return true }
        // The voter's measure is the smallest, so the duration has elapsed on every clock (S8).
        return lease.start.map { now.voterElapsed(since: $0) >= duration } ?? true
    }

    /// Whether no process of a session is left and no session is being opened.
    var isQuiescent: Bool {
        switch self.phase {
        case .reading, .ended: true
        // A guard that has not sent its hello yet may still have frozen runs of a session.
        // mutant r3GuardHasReported: true
        case .idle: false
        case .opening, .adopting, .serving, .retiring, .releasing: false
        }
    }

    /// Retires a session that no voter renews anymore, because the cluster was recovered (R3).
    mutating func abandon(_ outbox: inout Outbox) -> [Output] {
        switch self.phase {
        case .serving(let lease):
            outbox.timers.cancel(.heartbeat)
            self.phase = .retiring(lease.epoch, lease.nonce)
            outbox.add(.sendToGuard(.retire(epoch: lease.epoch)))
            return [.ended]
        // The responses would have to come from the lost voters.
        case .opening, .releasing:
            self.phase = self.guardLink == nil ? .idle : .reading
            outbox.setTimer(.readSession, after: self.retryDelay)
            return []
        case .idle, .reading, .adopting, .retiring, .ended: return []
        }
    }

    // MARK: Closing

    mutating func setIntent(_ intent: Intent, _ outbox: inout Outbox) {
        self.intent = intent
        self.retireIfUnwanted(&outbox)
        if case .reading = self.phase { outbox.setTimer(.readSession, after: .zero) }
    }

    /// Asks the guard to end all processes, after which `didRetire` releases the session.
    private func retireIfUnwanted(_ outbox: inout Outbox) {
        guard self.intent == .release, let id = self.id else { return }
        outbox.add(.sendToGuard(.retire(epoch: id.epoch)))
    }

    /// Handles a newly learned record of the local session register.
    mutating func didLearn(_ record: SessionRecord, _ outbox: inout Outbox) -> [Output] {
        if case .reading = self.phase { outbox.setTimer(.readSession, after: .zero) }
        return self.retireIfClosed(by: record, &outbox)
    }

    /// Handles the newest record that a majority of promises reports for the local session
    /// register.
    ///
    /// If the record is a close, this host terminates its processes, although the close may never
    /// be chosen (S2). Otherwise the session would stay undecided. The voters that accepted the
    /// close reject the heartbeats, while the other voters renew their timers and reject the close.
    mutating func handlePromisedRecord(_ newest: Accepted, _ outbox: inout Outbox) -> [Output] {
        // mutant s2ReportedCloseFences: false
        guard case .serving = self.phase,
            case .present(let record) = Stored<SessionRecord>(newest.value)
        else { return [] }
        return self.retireIfClosed(by: record, &outbox)
    }

    /// Asks the guard to retire the session if `record` shows that it has ended.
    ///
    /// The next session opens only after that (S1).
    private mutating func retireIfClosed(
        by record: SessionRecord, _ outbox: inout Outbox
    ) -> [Output] {
        guard case .serving(let lease) = self.phase else { return [] }
        let isDifferentSession = record.epoch == lease.epoch && record.nonce != lease.nonce
        guard record.proves(closed: lease.epoch) || isDifferentSession else { return [] }
        outbox.timers.cancel(.heartbeat)
        self.phase = .retiring(lease.epoch, lease.nonce)
        outbox.add(.sendToGuard(.retire(epoch: lease.epoch)))
        return [.ended]
    }

    mutating func didWriteBack(
        _ epoch: Epoch, _ nonce: Nonce, _ outcome: RegisterChangeOutcome, _ outbox: inout Outbox
    ) -> [Output] {
        guard case .serving(let lease) = self.phase, lease.epoch == epoch, lease.nonce == nonce,
            case .chosen(let accepted) = outcome,
            case .present(let record) = Stored<SessionRecord>(accepted.value)
        else { return [] }
        return self.retireIfClosed(by: record, &outbox)
    }

    /// Handles the guard's confirmation that no process of the epoch is running or can start (S10).
    mutating func didRetire(_ epoch: Epoch, _ outbox: inout Outbox) -> [Output] {
        if let retired = self.guardLink?.hello.retiredThrough {
            self.guardLink?.hello.retiredThrough = max(retired, epoch)
        }
        switch self.phase {
        case .retiring(epoch, _): return self.startNextSession(&outbox)
        case .serving(let lease) where lease.epoch == epoch:
            // The guard is shutting down, or this host is leaving.
            outbox.timers.cancel(.heartbeat)
            return [.ended] + self.release(epoch, lease.nonce)
        case .idle, .reading, .opening, .adopting, .serving, .retiring, .releasing, .ended:
            return []
        }
    }

    private mutating func release(_ epoch: Epoch, _ nonce: Nonce) -> [Output] {
        self.phase = .releasing(epoch, nonce)
        return [
            .propose(
                .close(epoch: epoch, nonce: nonce, .byHolder), .releaseSession(epoch, nonce))
        ]
    }

    mutating func didRelease(
        _ epoch: Epoch, _ nonce: Nonce, _ outcome: RegisterChangeOutcome, _ outbox: inout Outbox
    ) -> [Output] {
        guard self.phase == .releasing(epoch, nonce) else { return [] }
        switch outcome {
        case .chosen, .refused(.session(.already), _), .refused(.session(.wrongEpoch), _):
            self.orphan = nil
            return self.startNextSession(&outbox)
        case .refused, .unknown, .notProposed:
            // Without a quorum, the session ends later, when the voters' lease timers expire.
            let isRetried = !self.isClosing && (self.guardLink != nil || self.orphan != nil)
            guard isRetried else { return self.startNextSession(&outbox) }
            outbox.setTimer(.readSession, after: self.retryDelay)
            return []
        }
    }

    /// Records that the guard is shutting down.
    ///
    /// The guard retires its session before it exits.
    mutating func guardWillExit(_ outbox: inout Outbox) {
        self.guardLink?.isShuttingDown = true
        if case .reading = self.phase { self.finish(&outbox) }
    }

    private mutating func finish(_ outbox: inout Outbox) {
        guard self.phase != .ended else { return }
        self.phase = .ended
        outbox.add(.readyToExit)
    }

    /// Handles the loss of the guard or of its connection.
    ///
    /// - Parameters:
    ///   - isProvable: Whether empty cgroups would prove that none of the guard's processes is left
    ///     (S10).
    ///   - outbox: The outbox of the current step.
    /// - Returns: Whether a guard was connected.
    mutating func handleGuardLoss(isProvable: Bool, _ outbox: inout Outbox) -> Bool {
        guard let link = self.guardLink else { return false }
        self.guardLink = nil
        outbox.timers.cancel(.heartbeat)
        switch self.phase {
        case .serving(let lease):
            self.orphan = OrphanedSession(epoch: lease.epoch, nonce: lease.nonce)
        case .opening(let epoch, let nonce), .adopting(let epoch, let nonce),
            .retiring(let epoch, let nonce):
            self.orphan = OrphanedSession(epoch: epoch, nonce: nonce)
        case .idle, .reading, .ended: break
        case .releasing: return true
        }
        // S10: after the guard has died, only cgroups can be verified to be empty.
        if !isProvable || link.hello.containment != .cgroup { self.orphan = nil }
        self.phase = .idle
        return true
    }

    /// Releases the session of a dead guard, after all of the guard's processes have exited (S10).
    ///
    /// No agent can resume the session. An agent resumes only the session that its guard enforces,
    /// and a new guard enforces none.
    mutating func releaseOrphan() -> [Output] {
        guard let orphan = self.orphan else { return [] }
        invariant(self.guardLink == nil, "S10: a proof counts only for the most recent guard")
        return self.release(orphan.epoch, orphan.nonce)
    }
}
