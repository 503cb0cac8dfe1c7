import Synchronization

/// A thread-safe limit on the number of bytes that are queued for another thread.
///
/// Callers drop the data that exceeds the budget, as a congested network would.
package final class QueuedBytesLimit: Sendable {
    private let availableBytes: Atomic<Int>

    package init(bytes: Int) { self.availableBytes = Atomic(bytes) }

    /// Reserves `count` bytes, and returns `false` if they exceed the remaining budget.
    func reserve(_ count: Int) -> Bool {
        guard self.availableBytes.subtract(count, ordering: .relaxed).newValue < 0 else {
            return true
        }
        self.release(count)
        return false
    }

    func release(_ count: Int) { self.availableBytes.add(count, ordering: .relaxed) }
}
