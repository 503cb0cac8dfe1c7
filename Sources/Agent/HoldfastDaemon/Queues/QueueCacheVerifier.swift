import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// Checks with a quorum that the cache has the current state of every task of a queue (P8).
///
/// A check scans the ballots of a majority, and reads the tasks that this host has not learned. If
/// no task changes in the cache meanwhile, the cache was current when the check began.
///
/// Only one check runs at a time, because it puts load on all voters. Confined to the API loop.
final class QueueCacheVerifier {
    enum Outcome {
        case current
        /// The cache has changed during the check, so that another check is needed.
        case changed
        case noQuorum
    }

    private let node: APILoopNodeClient
    /// The callers whose check has not begun, oldest first.
    private var pending: [(queue: Key, completion: (Outcome) -> Void)] = []
    /// The queue of the check in progress.
    private var queue: Key?
    private var outcome = Outcome.current

    init(_ node: APILoopNodeClient) {
        self.node = node
    }

    func observe(_ entry: EntryID, before: EntryRecord?, _ record: EntryRecord) {
        guard let queue = self.queue, self.outcome == .current,
            QueuedTaskID(entry)?.queue == queue, before != record
        else { return }
        // The finished tasks of a large queue expire all the time.
        if before?.task?.phase != .done || record.hasValue { self.outcome = .changed }
    }

    /// Calls `completion` with the outcome of a check that begins after this call.
    func verify(_ queue: Key, _ completion: @escaping (Outcome) -> Void) {
        self.pending.append((queue, completion))
        self.startNext()
    }

    private func startNext() {
        guard self.queue == nil, let queue = self.pending.first?.queue else { return }
        let callers = self.pending.filter { $0.queue == queue }
        self.pending.removeAll { $0.queue == queue }
        (self.queue, self.outcome) = (queue, .current)
        self.node.catchUp(on: .tasks(of: queue)) { hasQuorum in
            if self.node.cache.firstUnreadable(under: .tasks(of: queue)) != nil {
                self.outcome = .changed
            }
            let outcome = hasQuorum ? self.outcome : .noQuorum
            self.queue = nil
            self.startNext()
            for caller in callers { caller.completion(outcome) }
        }
    }
}
