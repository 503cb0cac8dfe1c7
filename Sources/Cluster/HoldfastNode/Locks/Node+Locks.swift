package import HoldfastCore
import HoldfastGuardCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// Passes events to `Locks`, and routes its outputs to the other components (C4).
extension Node {
    private static let advanceDelay = Duration.milliseconds(60)

    /// Whether this host is drained, and is not the last resort for locks (C9).
    var refusesLocks: Bool { !self.acceptsWork(among: self.candidates(for: Placement())) }

    var lockView: Locks.View {
        Locks.View(
            session: self.localSessionID, guardHello: self.session.guardLink?.hello,
            mayLaunch: self.mayGrantLocks,
            drainedJobs: self.refusesLocks ? self.runs.processes : nil,
            local: self.localView)
    }

    /// Routes the outputs of `Locks` to the other components.
    private mutating func route(_ outputs: [Locks.Output]) {
        for output in outputs {
            switch output {
            case .propose(let change, let key, let nonce, let kind):
                self.submit(
                    .key(.lock(change)), to: .key(key), for: .lock(key, nonce, kind),
                    within: kind == .acquire ? self.requestTimeout : .seconds(2))
            case .reconcile(let key): self.reconcile(key)
            case .adopted(let key): self.scheduleRead(.key(key))
            }
        }
    }

    mutating func receive(_ event: LockEvent) {
        if case .breakRequested(let key, let token) = event {
            let holders = self.learner.keys[key]?.record.lock?.holders ?? []
            let holder = holders.first { $0.token == token }
            guard let host = holder?.queueEntry.session.host else { return }
            guard host == self.settings.host else {
                return self.outbox.send(.breakLock(key, token), to: host)
            }
        }
        let outputs = self.locks.receive(event, self.lockView, &self.outbox)
        self.route(outputs)
    }

    mutating func didChangeLock(
        _ key: Key, _ nonce: Nonce, _ kind: LockProposalKind, _ outcome: RegisterChangeOutcome
    ) {
        let outputs = self.locks.handleOutcome(
            key, nonce, kind, outcome, self.lockView, &self.outbox)
        self.route(outputs)
    }

    mutating func handleLockTimer(_ nonce: Nonce) {
        let outputs = self.locks.handleTimer(nonce, self.lockView, &self.outbox)
        self.route(outputs)
    }

    /// Returns whether a lock is held under `nonce`, for callers that identify a holding without a
    /// connection.
    package func holdsLock(_ nonce: Nonce) -> Bool { self.locks.holds(nonce) }

    // MARK: Guard and session changes

    mutating func receive(_ report: ProcessAttachmentReport) {
        let outputs = self.locks.receive(report, self.lockView, &self.outbox)
        self.route(outputs)
        if report == .endOfList { self.reconcileLocks() }
    }

    /// Makes the lock attempts wait for the next guard, because the current one is dead or
    /// unreachable.
    mutating func awaitGuard() {
        let outputs = self.locks.awaitGuard(self.lockView, &self.outbox)
        self.route(outputs)
    }

    /// Queues all waiting lock attempts again after a new local session has opened.
    mutating func requeueLockWaiters() {
        let outputs = self.locks.requeueWaiters(self.lockView, &self.outbox)
        self.route(outputs)
        self.reconcileLocks()
    }

    private mutating func reconcileLocks() {
        self.startScan(of: .keysOf(self.settings.host), .allKeys)
    }

    // MARK: Reconciling with the record

    /// Compares a lock's chosen record with the local state, and acts on the differences.
    mutating func reconcileLock(_ key: Key, _ cached: Learner.Chosen<KeyRecord>) {
        guard self.localSessionID != nil, self.locks.knowsAttachments else { return }
        let outputs = self.locks.reconcile(key, cached, self.lockView, &self.outbox)
        self.scheduleLockAdvance(key, cached.record.lock)
        self.route(outputs)
    }

    /// Schedules a handover to the next waiter if the holder's session has ended or a permit is
    /// free (C4).
    ///
    /// The host of the next waiter tries first.
    private mutating func scheduleLockAdvance(_ key: Key, _ lock: LockState?) {
        let (view, now) = (self.localView, self.now.clocks)
        // mutant c4StalledLockAdvances: false
        guard let lock, lock.needsAdvance({ view.isOver($0, at: now) }) else {
            return self.outbox.timers.cancel(.advanceLock(key))
        }
        guard !self.outbox.timers.isSet(.advanceLock(key)) else { return }
        let next = lock.waiters.first { !view.isOver($0.session, at: now) }?.session.host
        // Only the voters and the hosts of the holders and waiters know the lock.
        let voters = self.configuration?.voters.map(\.host) ?? self.hosts
        let others = voters.filter { $0 != next }
        let delay = self.delay(behind: [next].compactMap(\.self) + others, step: Self.advanceDelay)
        self.outbox.setTimer(.advanceLock(key), after: delay)
    }

    mutating func advanceLock(_ key: Key) {
        guard self.localSessionID != nil,
            self.learner.keys[key]?.record.lock?.needsAdvance({ self.isOver($0) }) == true
        else { return }
        let origin = ProposalOrigin.lock(key, Nonce(high: 0, low: 0), .advance)
        let register = RegisterID.key(key)
        guard !self.proposals.isQueued(origin, at: register) else { return }
        self.submit(
            .key(.lock(.advance(at: self.now.wall))), to: register, for: origin,
            within: .seconds(2))
    }
}
