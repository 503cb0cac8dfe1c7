import Synchronization
import Testing

/// A one-shot event that tasks can wait for.
final class AsyncLatch: Sendable {
    private struct State {
        var isSignaled = false
        var waiters: [CheckedContinuation<Void, Never>] = []
    }

    private let state = Mutex(State())

    func signal() {
        let waiters = self.state.withLock { state in
            state.isSignaled = true
            defer { state.waiters = [] }
            return state.waiters
        }
        for waiter in waiters { waiter.resume() }
    }

    /// Suspends until the latch is signaled.
    ///
    /// After 30 seconds, it records a test failure and returns, so that the test cannot hang.
    ///
    /// Cancellation does not end the wait.
    func wait() async {
        let timeout = Task.detached {
            try await Task.sleep(for: .seconds(30))
            Issue.record("timed out waiting for the latch")
            self.signal()
        }
        defer { timeout.cancel() }
        await withCheckedContinuation { waiter in
            let wasSignaled = self.state.withLock { state in
                if !state.isSignaled { state.waiters.append(waiter) }
                return state.isSignaled
            }
            if wasSignaled { waiter.resume() }
        }
    }
}

/// A mutex-protected value that several tasks can share.
final class LockedValue<Value: Sendable>: Sendable {
    private let storage: Mutex<Value>

    init(_ value: Value) { self.storage = Mutex(value) }

    var value: Value { self.storage.withLock { $0 } }

    func update(_ body: (inout sending Value) -> Void) { self.storage.withLock { body(&$0) } }
}
