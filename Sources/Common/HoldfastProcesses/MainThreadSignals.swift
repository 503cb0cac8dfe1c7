package import Glibc
import Synchronization

/// Reserves signals for the main thread, which receives them with sigwait(3).
package enum MainThreadSignals {
    private static let mainThread = Atomic<pthread_t>(0)

    /// Blocks `signals` in this thread and in all threads started later, and returns them as a set.
    ///
    /// Call this on the main thread, before any other thread starts.
    package static func block(_ signals: [Int32]) -> sigset_t {
        var set = sigset_t()
        sigemptyset(&set)
        for number in signals { sigaddset(&set, number) }
        pthread_sigmask(SIG_BLOCK, &set, nil)
        // The monitor thread of swift-subprocess unblocks all signals while it waits. Without a
        // handler, a signal that arrives there would be lost or would kill the process.
        Self.mainThread.store(pthread_self(), ordering: .releasing)
        for number in signals {
            signal(number) {
                pthread_kill(MainThreadSignals.mainThread.load(ordering: .acquiring), $0)
            }
        }
        return set
    }
}
