import HoldfastAPI
import HoldfastCore
import HoldfastRecords
import NIOCore

/// The clients that are waiting for a key to reach a state.
///
/// Each change and event of the key reevaluates their conditions, and so does a timer.
///
/// Confined to the API loop.
final class KeyStateWaiters {
    /// One client that is waiting for a key's state.
    private struct Waiter {
        let key: Key
        let isDone: (KeyDocument) -> Bool
        let completion: CancellableReply<KeyDocument>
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
    /// How often all conditions are reevaluated.
    ///
    /// A key's state also depends on which hosts are reachable, which changes without an event of the key.
    private static let pollInterval = TimeAmount.milliseconds(250)

    private let context: APIServiceContext
    private var waiters: [UInt64: Waiter] = [:]
    private var observers: [Key: [UInt64: () -> Void]] = [:]
    private var lastWaiterID: UInt64 = 0
    private var isPolling = false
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

    /// Responds with the key's document once it satisfies `isDone`, or with its current state after
    /// the timeout.
    func wait(
        for key: Key, within timeout: Duration?, until isDone: @escaping (KeyDocument) -> Bool,
        _ record: KeyRecord?, _ completion: CancellableReply<KeyDocument>
    ) {
        guard !completion.isCancelled else { return }
        let document = self.context.documentBuilder.describe(key, record, basis: .consistent)
        guard let timeout, timeout > .zero, !isDone(document) else {
            return completion(.success(document))
        }
        if self.waiters.count >= Self.maxWaiters, let oldest = self.waiters.keys.min() {
            self.endWait(oldest)
        }
        self.lastWaiterID += 1
        let id = self.lastWaiterID
        let bound = NIOLoopBound(self, eventLoop: self.node.loop)
        let timer = self.node.loop.scheduleTask(
            in: .nanoseconds(min(timeout, .seconds(86_400)).wholeNanoseconds)
        ) { bound.value.endWait(id) }
        self.waiters[id] = Waiter(
            key: key, isDone: isDone, completion: completion, timer: timer,
            unsubscribe: self.node.subscribe(to: key))
        completion.onCancel = { [weak self] in
            self?.waiters.removeValue(forKey: id)?.cancel()
        }
        // The cache may already have a newer record than `record`, in which case no further event
        // arrives.
        self.node.loop.execute { bound.value.reevaluate(id, bound.value.currentDocument(key)) }
        self.schedulePoll()
    }

    private func schedulePoll() {
        guard !self.isPolling, !self.waiters.isEmpty else { return }
        self.isPolling = true
        self.node.loop.assumeIsolated().scheduleTask(in: Self.pollInterval) {
            self.node.refresh {
                let builder = self.context.documentBuilder
                for (key, waiters) in Dictionary(grouping: self.waiters, by: \.value.key) {
                    let record = self.node.cache.keys[key]?.record
                    let document = builder.describe(key, record, basis: .consistent)
                    for id in waiters.map(\.key).sorted() { self.reevaluate(id, document) }
                }
                self.isPolling = false
                self.schedulePoll()
            }
        }
    }

    /// Ends a wait and responds with the key's current state.
    private func endWait(_ id: UInt64) {
        guard let waiter = self.waiters.removeValue(forKey: id) else { return }
        waiter.cancel()
        self.node.refresh { self.complete(waiter, self.currentDocument(waiter.key)) }
    }

    private func complete(_ waiter: Waiter, _ document: KeyDocument) {
        let failure = self.context.unreadableError(
            "cannot wait for '\(waiter.key)'", .key(waiter.key))
        waiter.completion(failure.map { .failure($0) } ?? .success(document))
    }

    private func currentDocument(_ key: Key) -> KeyDocument {
        self.context.documentBuilder.describe(
            key, self.node.cache.keys[key]?.record, basis: .consistent)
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

    func reevaluate(_ key: Key) {
        for observer in (self.observers[key] ?? [:]).values { observer() }
        guard self.waiters.contains(where: { $0.value.key == key }) else { return }
        // A job's state depends on which hosts are reachable, so refresh the node's health first.
        self.node.refresh {
            let waiting = self.waiters.filter { $0.value.key == key }
            guard !waiting.isEmpty else { return }
            let document = self.currentDocument(key)
            for id in waiting.keys.sorted() { self.reevaluate(id, document) }
        }
    }

    private func reevaluate(_ id: UInt64, _ document: KeyDocument) {
        guard let waiter = self.waiters[id],
            waiter.isDone(document) || self.node.cache.unreadable.contains(.key(waiter.key))
        else { return }
        self.waiters[id] = nil
        waiter.cancel()
        self.complete(waiter, document)
    }
}
