import HoldfastAPI
import HoldfastCore
import HoldfastRecords
import NIOCore

/// The clients that are waiting for a key to reach a state.
///
/// Each change and event of the key reevaluates their conditions, and so does the end of a session.
///
/// Confined to the API loop.
final class KeyStateWaiters {
    /// One client that is waiting for a key's state.
    private struct Waiter {
        let key: Key
        let isDone: (KeyStatus) -> Bool
        let finish: (KeyStatus) -> Void
        let timer: Scheduled<Void>
        let unsubscribe: Cancellation

        func cancel() {
            self.timer.cancel()
            self.unsubscribe()
        }
    }

    /// The maximum number of waiting clients.
    ///
    /// An additional client ends the oldest wait.
    static let maxWaiters = 4096
    /// The time until a key whose host may have failed is reevaluated, because a heartbeat is no event.
    private static let doubtInterval = TimeAmount.milliseconds(250)

    private let context: APIServiceContext
    private var waiters: [UInt64: Waiter] = [:]
    private var observers: [Key: [UInt64: () -> Void]] = [:]
    private var lastWaiterID: UInt64 = 0
    private var inDoubt: Set<Key> = []
    private var node: APILoopNodeClient { self.context.node }

    init(_ context: APIServiceContext) {
        self.context = context
        // The subscription is never canceled, because this object lives as long as the process.
        _ = context.node.events.subscribe { [weak self] entry in
            guard let key = entry.event.key else { return }
            self?.reevaluate(key)
        }
    }

    // MARK: Waiting

    /// Responds with the key's document once its status satisfies `isDone`, or after the timeout.
    ///
    /// If `next` is given, it receives that status instead, and must respond.
    func wait(
        for key: Key, within timeout: Duration?, until isDone: @escaping (KeyStatus) -> Bool,
        _ record: KeyRecord?, _ reply: CancellableReply<KeyDocument>,
        then next: ((KeyStatus) -> Void)? = nil
    ) {
        guard !reply.isCancelled else { return }
        let next = next ?? { reply(.success(self.describe(key, $0))) }
        let status = KeyStatus(key, record, self.context.documentBuilder)
        guard let timeout, timeout > .zero, !isDone(status) else { return next(status) }
        if self.waiters.count >= Self.maxWaiters, let oldest = self.waiters.keys.min() {
            self.endWait(oldest)
        }
        self.lastWaiterID += 1
        let id = self.lastWaiterID
        let loop = self.node.loop.assumeIsolated()
        func finish(_ status: KeyStatus) {
            guard let failure = self.context.unreadableError("cannot wait for '\(key)'", .key(key))
            else {
                return next(status)
            }
            reply(.failure(failure))
        }
        self.waiters[id] = Waiter(
            key: key, isDone: isDone, finish: finish,
            timer: loop.scheduleTask(in: TimeAmount(min(timeout, .seconds(86_400)))) {
                self.endWait(id)
            },
            unsubscribe: self.node.subscribe(to: key))
        reply.onCancel = { [weak self] in self?.waiters.removeValue(forKey: id)?.cancel() }
        // The cache may already have a newer record than `record`, in which case no further event
        // arrives.
        loop.execute { self.evaluate([id], of: key) }
    }

    func describe(_ key: Key, _ status: KeyStatus) -> KeyDocument {
        self.context.documentBuilder.describe(key, status.record, basis: .consistent)
    }

    /// Ends a wait with the key's current state.
    private func endWait(_ id: UInt64) {
        guard let waiter = self.waiters.removeValue(forKey: id) else { return }
        waiter.cancel()
        self.node.refresh { waiter.finish(self.currentStatus(waiter.key)) }
    }

    private func currentStatus(_ key: Key) -> KeyStatus {
        KeyStatus(key, self.node.cache.keys[key]?.record, self.context.documentBuilder)
    }

    /// Calls `body` after each change and event of a key, until the returned function is called.
    func observe(_ key: Key, _ body: @escaping () -> Void) -> Cancellation {
        self.lastWaiterID += 1
        self.observers[key, default: [:]][self.lastWaiterID] = body
        return { [id = self.lastWaiterID] in
            self.observers[key]?[id] = nil
            if self.observers[key]?.isEmpty == true { self.observers[key] = nil }
        }
    }

    /// Reevaluates the waits for a key, and for the template that counts it.
    func reevaluate(_ key: Key) {
        for observer in (self.observers[key] ?? [:]).values { observer() }
        guard !self.waiters.isEmpty else { return }
        let template = key.template
        self.evaluateKeys { $0 == key || $0 == template }
    }

    func reevaluateAll() { self.evaluateKeys { _ in true } }

    private func evaluateKeys(where isIncluded: @escaping (Key) -> Bool) {
        guard self.waiters.values.contains(where: { isIncluded($0.key) }) else { return }
        // A job's state depends on which hosts are reachable, so refresh the node's health first.
        self.node.refresh {
            let due = self.waiters.filter { isIncluded($1.key) }
            for (key, waiters) in Dictionary(grouping: due, by: \.value.key) {
                self.evaluate(waiters.map(\.key).sorted(), of: key)
            }
        }
    }

    private func evaluate(_ ids: [UInt64], of key: Key) {
        let status = self.currentStatus(key)
        let isUnreadable = self.node.cache.unreadable.contains(.key(key))
        for id in ids {
            guard let waiter = self.waiters[id], isUnreadable || waiter.isDone(status) else {
                continue
            }
            self.waiters[id] = nil
            waiter.cancel()
            waiter.finish(status)
        }
        guard status.isInDoubt, self.inDoubt.insert(key).inserted, self.inDoubt.count == 1 else {
            return
        }
        self.node.loop.assumeIsolated().scheduleTask(in: Self.doubtInterval) {
            self.evaluateKeys(where: exchange(&self.inDoubt, with: []).contains)
        }
    }
}
