import HoldfastControllers
import HoldfastCore
import HoldfastRecords
import NIOCore

/// The clients that wait for a change of a queue's tasks.
///
/// The quota for long requests bounds their number.
///
/// Confined to the API loop.
final class QueueWaiters {
    private struct Waiter {
        let isDone: (QueuedTaskID, EntryRecord) -> Bool
        let completion: () -> Void
        let cleanUp: () -> Void
    }

    private let node: APILoopNodeClient
    private var waiters: [Key: [UInt64: Waiter]] = [:]
    private var lastWaiterID: UInt64 = 0
    /// Ends the subscription that keeps a non-voter's cache complete while any client waits.
    private var unsubscribe: (() -> Void)?

    init(_ node: APILoopNodeClient) {
        self.node = node
    }

    func observe(_ entry: EntryID, _ record: EntryRecord) {
        guard !self.waiters.isEmpty, let name = QueuedTaskID(entry) else { return }
        for (id, waiter) in self.waiters[name.queue] ?? [:] where waiter.isDone(name, record) {
            self.remove(id, of: name.queue)?.completion()
        }
    }

    /// Calls `completion` once `isDone` accepts a changed task of `queue`, or after `timeout`.
    ///
    /// - Returns: A function that ends the wait without calling `completion`.
    func wait(
        for queue: Key, within timeout: Duration,
        until isDone: @escaping (QueuedTaskID, EntryRecord) -> Bool,
        _ completion: @escaping () -> Void
    ) -> () -> Void {
        self.lastWaiterID += 1
        let id = self.lastWaiterID
        let timer = self.node.loop.assumeIsolated().scheduleTask(
            in: .nanoseconds(timeout.wholeNanoseconds)
        ) { _ = self.remove(id, of: queue)?.completion() }
        self.waiters[queue, default: [:]][id] = Waiter(
            isDone: isDone, completion: completion, cleanUp: { timer.cancel() })
        if self.unsubscribe == nil { self.unsubscribe = self.node.subscribeToAll() }
        return { [weak self] in _ = self?.remove(id, of: queue) }
    }

    private func remove(_ id: UInt64, of queue: Key) -> Waiter? {
        guard let waiter = self.waiters[queue]?.removeValue(forKey: id) else { return nil }
        waiter.cleanUp()
        if self.waiters[queue]?.isEmpty == true { self.waiters[queue] = nil }
        if self.waiters.isEmpty { exchange(&self.unsubscribe, with: nil)?() }
        return waiter
    }
}
