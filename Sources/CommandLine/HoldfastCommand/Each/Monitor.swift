internal import Glibc

/// A value that is protected by a lock, and on whose state threads can wait.
final class Monitor<State>: @unchecked Sendable {
    private var state: State
    private let mutex = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)
    private let condition = UnsafeMutablePointer<pthread_cond_t>.allocate(capacity: 1)

    init(_ state: State) {
        self.state = state
        var attributes = pthread_condattr_t()
        pthread_condattr_init(&attributes)
        pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC)
        pthread_mutex_init(self.mutex, nil)
        pthread_cond_init(self.condition, &attributes)
    }

    deinit {
        self.mutex.deallocate()
        self.condition.deallocate()
    }

    /// Calls `body` with the lock held, and wakes the waiting threads.
    func update<Value>(_ body: (inout State) -> Value) -> Value {
        pthread_mutex_lock(self.mutex)
        defer { pthread_mutex_unlock(self.mutex) }
        pthread_cond_broadcast(self.condition)
        return body(&self.state)
    }

    /// Calls `body` after each change until it returns a value, and then wakes the other threads.
    ///
    /// - Returns: The value, or `nil` if `timeout` elapses first.
    @discardableResult
    func wait<Value>(for timeout: Duration? = nil, until body: (inout State) -> Value?) -> Value? {
        var end = timespec()
        clock_gettime(CLOCK_MONOTONIC, &end)
        let nanoseconds = end.tv_nsec + Int((timeout ?? .zero) / .nanoseconds(1))
        end.tv_sec += nanoseconds / 1_000_000_000
        end.tv_nsec = nanoseconds % 1_000_000_000
        pthread_mutex_lock(self.mutex)
        defer { pthread_mutex_unlock(self.mutex) }
        while true {
            if let value = body(&self.state) {
                pthread_cond_broadcast(self.condition)
                return value
            }
            let result =
                timeout == nil
                ? pthread_cond_wait(self.condition, self.mutex)
                : pthread_cond_timedwait(self.condition, self.mutex, &end)
            guard result == 0 else { return nil }
        }
    }
}
