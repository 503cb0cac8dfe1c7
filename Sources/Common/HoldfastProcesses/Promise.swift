import Dispatch
import Synchronization

/// A value that one thread provides and other threads wait for.
package final class Promise<Value: Sendable>: Sendable {
    private let value = Mutex<Value?>(nil)
    private let isFulfilled = DispatchSemaphore(value: 0)

    package init() {}

    /// Provides the value, unless it was already provided.
    package func fulfill(_ value: Value) {
        self.value.withLock { if $0 == nil { $0 = value } }
        self.isFulfilled.signal()
    }

    package func wait() -> Value {
        while true {
            if let value = self.value.withLock({ $0 }) { return value }
            self.isFulfilled.wait()
            self.isFulfilled.signal()
        }
    }
}
