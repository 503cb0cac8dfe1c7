import HoldfastAPI
import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastRecords
import HoldfastServer
import HoldfastSessions
import NIOCore

/// Serves the API requests for locks.
///
/// It authorizes clients and streams the node's decisions to them.
///
/// Confined to the API loop.
final class LockService {
    private struct Subscription {
        let key: Key
        let hold: ProcessAttachmentMode
        let owner: LockOwner
        let processID: Int32
        /// The PIDs of the requesting client and its ancestors.
        let ancestors: [Int32]
        /// Whether the client may learn the names of other locks.
        var seesAllNames = true
        /// When the request arrived, in microseconds since 1970.
        ///
        /// The last three digits are random to break ties.
        let sinceMicroseconds = WallClock.read().milliseconds * 1000 + .random(in: 0..<1000)
        var subscriber: Subscriber<LockDocument>
        /// Whether the client has been sent any part of the response stream.
        var isOpen = false
        /// The registration that makes the client's connection available to the guard.
        var registration: LockClientConnections.Registration?
        /// The ID of the holding, once the client has acquired the lock.
        var holdingID: String?
        var wantsRenewals = false
        var resignsOnDrain = false
        var clockOffset = Duration.zero
        /// Whether the request resumes a grant of an earlier agent.
        var isResumed = false
        /// Whether the holder has been told to stop its work.
        var isWarned = false
        /// Whether the request's timeout has passed.
        var isOverdue = false
        /// The timer that ends the wait for the lock.
        var timeout: Scheduled<Void>?
        /// The reply handlers of other requests that asked to release this lock.
        var onReleased: [ReplyHandler<LockDocument>] = []
    }

    /// The delay of the first check of the lease, which spares short holdings the cost.
    private static let leaseCheckDelay = Duration.milliseconds(100)

    let context: APIServiceContext
    private let keyWaiters: KeyStateWaiters
    var node: APILoopNodeClient { self.context.node }
    private var subscriptions: [LockID: Subscription] = [:]
    /// The subscriptions that hold a lock, by holding ID.
    private var holdings: [String: LockID] = [:]
    private var requesters = LockRequesterCache()
    private var throttle = LockNameThrottle()
    private var lastLockID: LockID = 0
    private var isProbeScheduled = false
    private var leaseCheck: (dueAt: NIODeadline, task: Scheduled<Void>)?
    /// The number of deadlock probes that may still be forwarded before the next round starts.
    private var probeBudget = 0

    init(_ context: APIServiceContext, _ keyWaiters: KeyStateWaiters) {
        self.context = context
        self.keyWaiters = keyWaiters
    }

    /// Requests a lock and streams status updates until the request ends.
    ///
    /// If the client disconnects, it leaves the queue. With the scope `connection`, it also
    /// releases the lock.
    func lock(
        _ key: Key, _ input: AcquireLockRequest, by peer: APIClientIdentity,
        seesAllNames: Bool = true,
        _ subscriber: @escaping Subscriber<LockDocument>
    ) -> Cancellation {
        self.lastLockID += 1
        let id = self.lastLockID
        var isCancelled = false
        self.prepare(key, input, peer) { result in
            guard !isCancelled else { return }
            switch result {
            case .failure(let failure): subscriber(.ended(failure))
            case .success(let (request, clockOffset)):
                guard self.isAdmitted(request) else {
                    return subscriber(.ended(Self.tooManyNewNames(key)))
                }
                self.subscriptions[id] = Subscription(
                    key: key, hold: request.hold, owner: request.owner,
                    processID: request.processID, ancestors: request.ancestors,
                    seesAllNames: seesAllNames,
                    subscriber: subscriber,
                    registration: self.node.lockClients?.register(
                        peer.socket, key: key, processID: request.processID),
                    wantsRenewals: input.renewals == true,
                    resignsOnDrain: input.resignsOnDrain == true,
                    clockOffset: clockOffset, isResumed: request.resumes != nil)
                self.node.send(.lock(.requested(id, request)))
                // A timeout must not end a grant that the request resumes.
                if let seconds = input.timeout, request.waits, request.resumes == nil {
                    self.subscriptions[id]?.timeout = self.node.loop.assumeIsolated().scheduleTask(
                        in: TimeAmount(.seconds(seconds))
                    ) { self.timeOut(id) }
                }
            }
        }
        return { [weak self] in
            isCancelled = true
            guard let self, let subscription = self.subscriptions[id] else { return }
            self.subscriptions[id]?.registration = nil
            guard subscription.onReleased.isEmpty else {
                // The lock is already being released, and the client that requested the release is
                // waiting for a response.
                self.subscriptions[id]?.subscriber = { _ in }
                return
            }
            self.remove(id)
            self.node.send(.lock(.abandoned(id)))
        }
    }

    private func timeOut(_ id: LockID) {
        guard let waiter = self.subscriptions[id], waiter.holdingID == nil else { return }
        // Until the request is queued, the lock may be free.
        self.subscriptions[id]?.isOverdue = true
        guard waiter.isOpen else { return }
        self.node.send(.lock(.abandoned(id)))
        let lock = self.node.cache.keys[waiter.key]?.record.lock
        self.handle(.refused(.busy(lock)), for: id)
    }

    /// Validates a request and inspects its processes, unless they were recently inspected.
    ///
    /// `completion` may be called before this method returns.
    private func prepare(
        _ key: Key, _ input: AcquireLockRequest, _ peer: APIClientIdentity,
        _ completion: @escaping (Result<(LockRequest, clockOffset: Duration), APIFailure>) -> Void
    ) {
        let request: LockRequest
        do {
            request = try Self.validate(key, input)
        } catch {
            return completion(.failure(error))
        }
        if input.isHeldByConnection,
            let known = self.requesters.requester(peer, holderID: input.pid),
            input.renewals != true || known.processID == peer.processID
        {
            return completion(.success((known.complete(request), known.clockOffset)))
        }
        self.node.blocking.run(in: .requests(user: peer.quotaID)) {
            Result { () throws(APIFailure) in try Self.inspect(key, input, peer) }
        } then: { result in
            let result =
                result ?? .failure(Self.unreadableProcess(key, input.pid ?? peer.processID))
            if case .success(let requester) = result { self.remember(requester, peer, input.pid) }
            completion(result.map { ($0.complete(request), $0.clockOffset) })
        }
    }

    private func remember(_ requester: LockRequester, _ peer: APIClientIdentity, _ holderID: Int32?)
    {
        let wasEmpty = self.requesters.isEmpty
        self.requesters.insert(requester, peer: peer, holderID: holderID)
        guard wasEmpty, !self.requesters.isEmpty else { return }
        self.node.loop.assumeIsolated().scheduleTask(in: TimeAmount(LockRequesterCache.lifetime)) {
            self.requesters = LockRequesterCache()
        }
    }

    private func isAdmitted(_ request: LockRequest) -> Bool {
        let cache = self.node.cache
        guard !request.owner.isPrivileged, request.resumes == nil, cache.keys[request.key] == nil
        else { return true }
        return self.throttle.admit(
            request.owner.userID, tombstones: cache.keyTombstoneCount,
            records: cache.keys.count + cache.entries.count, at: .now())
    }

    @discardableResult
    private func remove(_ id: LockID) -> Subscription? {
        let subscription = self.subscriptions.removeValue(forKey: id)
        subscription?.timeout?.cancel()
        if let holding = subscription?.holdingID, self.holdings[holding] == id {
            self.holdings[holding] = nil
        }
        return subscription
    }

    private func subscription(holding key: Key, id: String) -> (LockID, Subscription)? {
        guard let number = self.holdings[id], let found = self.subscriptions[number],
            found.key == key
        else { return nil }
        return (number, found)
    }

    /// Finds a lock holding on this host and checks that the caller may act on it (C13).
    ///
    /// The result is `nil` if there is no such holding.
    private func authorize(
        _ verb: String, _ key: Key, id: String, _ caller: LockClientIdentity,
        _ completion: @escaping (Result<Nonce?, APIFailure>) -> Void
    ) {
        guard let nonce = Identifier128(id) else {
            return completion(.failure(self.failure(key, .notHeld)))
        }
        func check(_ owner: LockOwner) {
            let isOwner =
                caller.peer.userID == owner.userID
                && !(caller.peer.isConfined && owner.isPrivileged)
            let isAllowed = caller.isOperator || isOwner
            if isAllowed, caller.peer.userID != owner.userID {
                let action = "\(verb) the lock of uid \(owner.userID)"
                caller.auditor.record(AuditRecord(action, key: key, .started))
            }
            completion(isAllowed ? .success(nonce) : .failure(Self.notOwner(verb, key, owner)))
        }
        func owner(in record: KeyRecord?) -> LockOwner? {
            let entry = record?.lock?.holder(nonce)?.queueEntry
            return entry?.session.host == self.node.host ? entry?.owner : nil
        }
        if let (_, held) = self.subscription(holding: key, id: id) {
            // A process may have dropped its privileges since it acquired the lock.
            let isHolder = held.hold.isSingleProcess && held.processID == caller.peer.processID
            return isHolder ? completion(.success(nonce)) : check(held.owner)
        }
        // The holding's client has disconnected, or an earlier agent granted the lock.
        if let owner = owner(in: self.node.cache.keys[key]?.record) { return check(owner) }
        self.context.read(key, "cannot \(verb) the lock '\(key)'", { completion(.failure($0)) }) {
            record in
            guard let owner = owner(in: record) else { return completion(.success(nil)) }
            check(owner)
        }
    }

    /// Releases a lock that a connection holds, and replies when the release is committed.
    func unlock(
        _ key: Key, id: String, abandonsWork: Bool = false, by caller: LockClientIdentity,
        _ completion: @escaping ReplyHandler<LockDocument>
    ) {
        guard let (subscription, held) = self.subscription(holding: key, id: id) else {
            return self.unlockWithoutConnection(
                key, id: id, abandonsWork: abandonsWork, by: caller, completion)
        }
        self.authorize("release", key, id: id, caller) { result in
            if case .failure(let failure) = result { return completion(.failure(failure)) }
            guard held.hold.isSingleProcess else {
                return completion(
                    .failure(
                        APIFailure(
                            status: 409, summary: "cannot release the lock '\(key)'",
                            why:
                                "the lock is held until its process and all descendants "
                                + "have exited",
                            next: "stop those processes; \(LockBreakHints.breakLock(key.text))",
                            exit: .badData)))
            }
            if abandonsWork, let nonce = Identifier128(id) {
                self.node.send(.lock(.workAbandoned(key, nonce)))
            }
            self.subscriptions[subscription]?.onReleased.append(completion)
            self.node.send(.lock(.releaseRequested(subscription)))
        }
    }

    /// Releases a lock that an earlier agent granted to a connection.
    private func unlockWithoutConnection(
        _ key: Key, id: String, abandonsWork: Bool, by caller: LockClientIdentity,
        _ completion: @escaping ReplyHandler<LockDocument>
    ) {
        let notHeld = APIFailure(
            status: 404, summary: "cannot release the lock '\(key)'",
            why: "no lock with the scope 'connection' is held on this host with this id",
            next: "run 'holdfast whereis \(shell: key)' to find the holder", exit: .unknownKey)
        guard Identifier128(id) != nil else { return completion(.failure(notHeld)) }
        self.authorize("release", key, id: id, caller) { result in
            switch result {
            case .failure(let failure): completion(.failure(failure))
            case .success(nil): completion(.failure(notHeld))
            case .success(let nonce?):
                // The holder may have reconnected in the meantime.
                guard self.subscription(holding: key, id: id) == nil else {
                    return self.unlock(
                        key, id: id, abandonsWork: abandonsWork, by: caller, completion)
                }
                self.lastLockID += 1
                self.subscriptions[self.lastLockID] = Subscription(
                    key: key, hold: .processOnly, owner: .root, processID: 0, ancestors: [],
                    subscriber: { event in
                        guard case .ended(let failure?) = event else { return }
                        // The node refuses if the holder's reconnection reached it first.
                        guard self.subscription(holding: key, id: id) == nil else {
                            return self.unlock(
                                key, id: id, abandonsWork: abandonsWork, by: caller, completion)
                        }
                        completion(.failure(failure.status == 404 ? notHeld : failure))
                    }, onReleased: [completion])
                if abandonsWork { self.node.send(.lock(.workAbandoned(key, nonce))) }
                self.node.send(.lock(.releaseRequestedByID(self.lastLockID, key, nonce)))
            }
        }
    }

    /// Confirms that a process has taken over a lock.
    ///
    /// The process then keeps the lock even if the client disconnects.
    func takeLock(
        _ key: Key, id: String, by caller: LockClientIdentity,
        _ completion: @escaping ReplyHandler<LockDocument>
    ) {
        self.authorize("take", key, id: id, caller) { result in
            switch result {
            case .failure(let failure): completion(.failure(failure))
            case .success(nil): completion(.failure(self.failure(key, .notHeld)))
            case .success(let nonce?):
                // A lock that an earlier agent granted has no subscription and is already taken
                // over.
                if let (subscription, _) = self.subscription(holding: key, id: id) {
                    self.node.send(.lock(.confirmed(subscription)))
                }
                self.node.refresh(.lock(nonce)) {
                    guard self.node.cache.health.heldLocks.contains(nonce) else {
                        return completion(.failure(self.failure(key, .notHeld)))
                    }
                    completion(.success(LockDocument(key: key.text, state: .held, id: id)))
                }
            }
        }
    }

    /// Makes a lock end when its process exits, so that surviving descendants no longer hold it.
    func leaveLock(
        _ key: Key, id: String, by caller: LockClientIdentity,
        _ completion: @escaping ReplyHandler<LockDocument>
    ) {
        self.authorize("leave", key, id: id, caller) { result in
            // A nested holding is not in the record. Only its own client knows its ID.
            if case .success = result, let nonce = Identifier128(id) {
                self.node.send(.lock(.endsWithProcess(key, nonce)))
            }
            completion(
                result.map {
                    LockDocument(key: key.text, state: $0 == nil ? .released : .held, id: id)
                })
        }
    }

    // MARK: Warnings before the lease expires

    /// Tells the holders of the scope `connection` how long the lease lasts, and when to stop.
    ///
    /// This lets them release their locks and survive. Unless a holder has chosen `on_lost: notify`,
    /// safety rests on the guard alone.
    private func scheduleLeaseCheck(in delay: Duration) {
        let dueAt = NIODeadline.now() + TimeAmount(delay)
        guard dueAt < self.leaseCheck?.dueAt ?? .distantFuture else { return }
        self.leaseCheck?.task.cancel()
        let task = self.node.loop.assumeIsolated().scheduleTask(deadline: dueAt) {
            self.leaseCheck = nil
            self.node.refresh(.basic, self.checkLease)
        }
        self.leaseCheck = (dueAt, task)
    }

    private var lease: LeaseSettings { self.node.cache.health.status.lease }

    /// The soft deadline on `CLOCK_BOOTTIME`, as of the last refresh.
    ///
    /// A restarted agent does not know it until it has renewed the lease.
    private var softDeadline: Duration? {
        let (lease, health) = (self.lease, self.node.cache.health)
        guard case .serving(_, let remaining?) = health.status.session else { return nil }
        return .nanoseconds(health.at.clocks.bootNanoseconds) + remaining
            - (lease.hardDeadline - lease.softDeadline)
    }

    /// Returns the time at which a holder that hears nothing more must stop, in seconds on its own clock.
    ///
    /// That is halfway between the deadlines, so that the decision of a working agent arrives first.
    private func validity(_ softDeadline: Duration, for holder: Subscription) -> Double {
        let lease = self.lease
        return (softDeadline + (lease.hardDeadline - lease.softDeadline) / 2 + holder.clockOffset)
            .inSeconds
    }

    private func checkLease() {
        let softDeadline = self.softDeadline
        let untilSoft = softDeadline.map {
            $0 - .nanoseconds(self.node.cache.health.at.clocks.bootNanoseconds)
        }
        var hasHolders = false
        for id in self.holdings.values {
            guard let holder = self.subscriptions[id], holder.hold.isSingleProcess,
                !holder.isWarned,
                holder.onReleased.isEmpty
            else { continue }
            if let untilSoft, untilSoft <= .zero {
                self.warn(id, Self.lockLostError(holder.key, .fenced))
            } else if holder.resignsOnDrain, self.node.cache.health.refusesLocks {
                self.warn(id, Self.resignationError(holder.key))
            } else {
                hasHolders = true
                guard holder.wantsRenewals, let softDeadline else { continue }
                var update = LockDocument(key: holder.key.text, state: .renewed)
                update.validUntil = self.validity(softDeadline, for: holder)
                holder.subscriber(.element(update))
            }
        }
        guard hasHolders else { return }
        let interval = min(self.lease.heartbeatInterval / 2, .milliseconds(500))
        self.scheduleLeaseCheck(in: min(interval, untilSoft ?? Self.leaseCheckDelay))
    }

    /// Tells a holder to stop its work, unless it has already asked to release the lock.
    private func warn(_ id: LockID, _ failure: APIFailure) {
        guard let holder = self.subscriptions[id], !holder.isWarned, holder.onReleased.isEmpty
        else { return }
        self.subscriptions[id]?.isWarned = true
        holder.subscriber(
            .element(LockDocument(key: holder.key.text, state: .expiring, error: failure.document)))
    }

    /// Reports a grant to its client.
    private func report(_ grant: LockDocument, to id: LockID, _ subscription: Subscription) {
        var grant = grant
        let needsValidity = subscription.wantsRenewals && !subscription.isResumed
        let latest =
            .nanoseconds(NodeDriver.now().clocks.bootNanoseconds)
            + self.lease.softDeadline
        guard subscription.hold == .uncontained else {
            // An upper bound serves until the first check, because the guard enforces the deadline.
            if needsValidity { grant.validUntil = self.validity(latest, for: subscription) }
            return subscription.subscriber(.element(grant))
        }
        grant.containment = nil
        guard needsValidity else { return subscription.subscriber(.element(grant)) }
        self.node.refresh {
            grant.validUntil = self.validity(self.softDeadline ?? latest, for: subscription)
            self.subscriptions[id]?.subscriber(.element(grant))
        }
    }

    // MARK: Distributed deadlock detection

    private var waiters: some Sequence<(key: LockID, value: Subscription)> {
        self.subscriptions.lazy.filter { $0.value.isOpen && $0.value.holdingID == nil }
    }

    private func holder(of key: Key) -> LockHolder? {
        self.node.cache.keys[key]?.record.lock.flatMap { $0.permits == 1 ? $0.holders.first : nil }
    }

    private func scheduleProbes() {
        guard !exchange(&self.isProbeScheduled, with: true) else { return }
        self.node.loop.assumeIsolated().scheduleTask(in: .seconds(1)) {
            self.isProbeScheduled = false
            self.probeBudget = 256
            let keys = Set(self.waiters.map(\.value.key))
            for key in keys.shuffled().prefix(64) {
                guard let holder = self.holder(of: key) else { continue }
                self.send(DeadlockProbe(from: .init(key: key, token: holder.token)), to: holder)
            }
            if !keys.isEmpty { self.scheduleProbes() }
        }
    }

    private func send(_ probe: DeadlockProbe, to holder: LockHolder) {
        let host = holder.queueEntry.session.host
        if host == self.node.host {
            self.handle(probe)
        } else {
            self.node.send(.deadlockProbe(probe), to: host)
        }
    }

    /// Forwards a deadlock probe along this host's waiters, or rejects the waiter that closes a
    /// cycle.
    ///
    /// As in local detection, only process trees count as holders. Another thread may release a
    /// lock that a connection holds.
    func handle(_ probe: DeadlockProbe) {
        guard self.isProbeScheduled, let last = probe.path.last,
            let lockHolder = self.holder(of: last.key),
            lockHolder.token == last.token
        else { return }
        let nonce = lockHolder.queueEntry.nonce.description
        guard self.subscription(holding: last.key, id: nonce)?.1.hold.isSingleProcess != true else {
            return
        }
        for (id, waiter) in self.waiters
        where waiter.key != last.key && waiter.ancestors.contains(lockHolder.queueEntry.processID) {
            guard let holder = self.holder(of: waiter.key) else { continue }
            let next = DeadlockProbe.Holding(key: waiter.key, token: holder.token)
            if next == probe.path[0], waiter.sinceMicroseconds >= probe.youngestWaiterMicroseconds {
                self.node.send(.lock(.abandoned(id)))
                self.handle(.refused(.deadlock(probe.path.map(\.key))), for: id)
            } else if !probe.path.contains(next), probe.path.count < DeadlockProbe.maxPathLength,
                self.probeBudget > 0
            {
                var longer = probe
                (longer.path, longer.youngestWaiterMicroseconds) = (
                    probe.path + [next],
                    max(probe.youngestWaiterMicroseconds, waiter.sinceMicroseconds)
                )
                self.probeBudget -= 1
                self.send(longer, to: holder)
            }
        }
    }

    // MARK: Breaking locks and handling updates

    @discardableResult
    func breakLock(
        _ key: Key, token: UInt64, wait: Duration?, auditor: Auditor,
        _ completion: @escaping ReplyHandler<KeyDocument>
    ) -> Cancellation {
        let completion = CancellableReply(completion)
        self.context.read(key, "cannot break the lock '\(key)'", { completion(.failure($0)) }) {
            record in
            if record?.lock?.holders.contains(where: { $0.token == token }) == true {
                auditor.record(AuditRecord("lock --break (token \(token))", key: key, .started))
            }
            self.node.send(.lock(.breakRequested(key, token)))
            self.keyWaiters.wait(
                for: key, within: wait,
                until: { $0.record?.lock?.holders.contains { $0.token == token } != true }, record,
                completion)
        }
        return completion.cancel
    }

    @discardableResult
    func clearLockQueue(
        _ key: Key, wait: Duration?, auditor: Auditor,
        _ completion: @escaping ReplyHandler<KeyDocument>
    ) -> Cancellation {
        let completion = CancellableReply(completion)
        let summary = "cannot clear the queue of the lock '\(key)'"
        self.context.read(key, summary, { completion(.failure($0)) }) { record in
            if record?.lock?.waiters.isEmpty == false {
                auditor.record(AuditRecord("lock --break (waiters)", key: key, .started))
            }
            for host in Set((record?.lock?.waiters ?? []).map(\.session.host)) {
                if host == self.node.host {
                    self.rejectWaiters(for: key)
                } else {
                    self.node.send(.clearLockQueue(key), to: host)
                }
            }
            self.keyWaiters.wait(
                for: key, within: wait, until: { $0.record?.lock?.waiters.isEmpty ?? true }, record,
                completion)
        }
        return completion.cancel
    }

    /// Rejects all requests on this host that are waiting for the lock `key`.
    func rejectWaiters(for key: Key) {
        for (id, waiter) in self.waiters where waiter.key == key {
            self.node.send(.lock(.abandoned(id)))
            self.reject(id, Self.removedFromQueue(key))
        }
    }

    private func reject(_ id: LockID, _ failure: APIFailure) {
        guard let subscription = self.remove(id) else { return }
        // Once the stream has started, an error can only be sent as its last line.
        guard subscription.isOpen else { return subscription.subscriber(.ended(failure)) }
        let restricted = subscription.seesAllNames ? nil : failure.restrictedDocument
        let last = LockDocument(
            key: subscription.key.text, state: .refused, error: restricted ?? failure.document)
        subscription.subscriber(.element(last))
        subscription.subscriber(.ended(nil))
    }

    func handle(_ update: LockUpdate, for id: LockID) {
        guard let subscription = self.subscriptions[id] else { return }
        let key = subscription.key
        let subscriber = subscription.subscriber
        switch update {
        case .queued(let ahead, let lock):
            self.scheduleProbes()
            self.subscriptions[id]?.isOpen = true
            subscriber(
                .element(
                    LockDocument(
                        key: key.text, state: .queued, ahead: ahead,
                        lock: LockStateDocument(lock, withWaiters: false))))
            if subscription.isOverdue { self.timeOut(id) }
        case .held(let nonce, let token, let containment):
            self.subscriptions[id]?.isOpen = true
            self.subscriptions[id]?.holdingID = nonce.description
            self.holdings[nonce.description] = id
            if subscription.hold.isSingleProcess {
                self.scheduleLeaseCheck(in: Self.leaseCheckDelay)
            }
            self.report(
                LockDocument(
                    key: key.text, state: .held, token: token, id: nonce.description,
                    containment: containment.description), to: id, subscription)
        case .warned(let reason): self.warn(id, Self.lockLostError(key, reason))
        case .heldBySurvivor(let nonce, let processID):
            subscriber(
                .element(
                    LockDocument(
                        key: key.text, state: .held, id: nonce.description, pid: processID)))
        case .inside(let nonce, let token, let containment):
            self.finish(
                id,
                LockDocument(
                    key: key.text, state: .inside, token: token, id: nonce.description,
                    containment: containment.description))
        case .refused(let refusal): self.reject(id, self.failure(key, refusal))
        case .lost(let end):
            self.finish(
                id,
                LockDocument(
                    key: key.text, state: .lost, error: Self.lockLostError(key, end).document))
        case .released: self.finish(id, LockDocument(key: key.text, state: .released))
        }
    }

    private func finish(_ id: LockID, _ document: LockDocument) {
        guard let subscription = self.remove(id) else { return }
        subscription.subscriber(.element(document))
        subscription.subscriber(.ended(nil))
        for completion in subscription.onReleased { completion(.success(document)) }
    }

}
