package import HoldfastCore
import HoldfastGuardCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// Hands events to `Locks`, and the facts that it returns to the other parts (C4).
extension Node {
    private static let advanceDelay = Duration.milliseconds(60)

    private var lockView: Locks.View {
        Locks.View(
            session: self.ownSession, guardHello: self.session.guardLink?.hello,
            mayLaunch: self.mayLaunch, drainedJobs: self.isDrained ? self.runs.processes : nil,
            known: self.localView)
    }

    /// Tells the other parts what the locks have found out.
    private mutating func route(_ facts: [Locks.Fact]) {
        for fact in facts {
            switch fact {
            case .proposes(let change, let key, let nonce, let step):
                self.submit(
                    .key(.lock(change)), to: .key(key), for: .lock(key, nonce, step),
                    within: step == .acquire ? self.timeout : .seconds(2))
            case .changed(let key): self.reconcile(key)
            case .adopted(let key): self.readSoon(.key(key))
            }
        }
    }

    mutating func receive(_ event: LockEvent) {
        if case .broken(let key, let token) = event {
            let holders = self.learner.keys[key]?.record.lock?.holders ?? []
            let holder = holders.first { $0.token == token }
            guard let host = holder?.place.session.host else { return }
            guard host == self.settings.host else {
                return self.outbox.send(.breakLock(key, token), to: host)
            }
        }
        let facts = self.locks.receive(event, self.lockView, &self.outbox)
        self.route(facts)
    }

    mutating func didChangeLock(
        _ key: Key, _ nonce: Nonce, _ step: LockStep, _ outcome: ChangeOutcome
    ) {
        let facts = self.locks.didChange(
            key, nonce, step, outcome, self.lockView, &self.outbox)
        self.route(facts)
    }

    mutating func takeUpLock(_ nonce: Nonce) {
        let facts = self.locks.takeUp(nonce, self.lockView, &self.outbox)
        self.route(facts)
    }

    /// Whether something is held under a nonce, for callers that have no connection to hold by.
    package func holdsLock(_ nonce: Nonce) -> Bool { self.locks.holds(nonce) }

    // MARK: Another guard or session

    mutating func receive(_ report: AttachmentReport) {
        let facts = self.locks.receive(report, self.lockView, &self.outbox)
        self.route(facts)
        if report == .listed { self.lookAtLocks() }
    }

    /// The guard is gone, or cannot be reached.
    mutating func awaitGuard() {
        let facts = self.locks.awaitGuard(self.lockView, &self.outbox)
        self.route(facts)
    }

    /// Our next session is open.
    mutating func renewLocks() {
        let facts = self.locks.renew(self.lockView, &self.outbox)
        self.route(facts)
        self.lookAtLocks()
    }

    private mutating func lookAtLocks() {
        self.look(at: .keysOf(self.settings.host), .keys)
    }

    // MARK: The record

    /// Compares what is chosen with what is so here, and acts on the difference.
    mutating func reconcileLock(_ key: Key, _ record: KeyRecord) {
        guard self.ownSession != nil, self.locks.knowsAttachments else { return }
        let facts = self.locks.reconcile(key, record, self.lockView, &self.outbox)
        self.considerAdvancing(key, record.lock)
        self.route(facts)
    }

    /// Has a lock handed on whose holder's session is over, or that has a free permit (C4).
    ///
    /// The host of the next waiter tries first.
    private mutating func considerAdvancing(_ key: Key, _ lock: LockState?) {
        // mutant c4WaitersWatch: false
        guard let lock, lock.isStalled({ self.isOver($0) }) else {
            return self.outbox.timers.cancel(.advanceLock(key))
        }
        guard !self.outbox.timers.isSet(.advanceLock(key)) else { return }
        let next = lock.waiters.first { !self.isOver($0.session) }?.session.host
        // Besides the hosts that have it or wait for it only voters know of it.
        let voters = self.configuration?.voters.map(\.host) ?? self.hosts
        let others = voters.filter { $0 != next }
        let rank = self.rank(among: [next].compactMap(\.self) + others)
        self.outbox.setTimer(.advanceLock(key), after: Self.advanceDelay * rank)
    }

    mutating func advanceLock(_ key: Key) {
        guard self.ownSession != nil,
            self.learner.keys[key]?.record.lock?.isStalled({ self.isOver($0) }) == true
        else { return }
        let purpose = Purpose.lock(key, Nonce(high: 0, low: 0), .advance)
        let register = RegisterID.key(key)
        guard !self.proposals.isQueued(purpose, at: register) else { return }
        self.submit(
            .key(.lock(.advance(at: self.now.wall))), to: register, for: purpose,
            within: .seconds(2))
    }
}
