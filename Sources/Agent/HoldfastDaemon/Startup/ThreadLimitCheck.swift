import Glibc
import HoldfastCore
import SystemPackage

/// Checks that the agent may start its threads, because SwiftNIO crashes if it cannot start one.
enum ThreadLimitCheck {
    /// The number of threads to test, which is twice the number that the agent starts.
    private static let threadCount = 30

    /// Starts `threadCount` threads and joins them.
    ///
    /// - Throws: `DataDirectoryAdvice.Failure` if a thread cannot be created.
    static func check() throws(DataDirectoryAdvice.Failure) {
        let mutex = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)
        pthread_mutex_init(mutex, nil)
        pthread_mutex_lock(mutex)
        var threads: [pthread_t] = []
        defer {
            pthread_mutex_unlock(mutex)
            for thread in threads { pthread_join(thread, nil) }
            pthread_mutex_destroy(mutex)
            mutex.deallocate()
        }
        for _ in 0..<Self.threadCount {
            var thread = pthread_t()
            let errorNumber = pthread_create(
                &thread, nil,
                { pointer in
                    guard let mutex = pointer?.assumingMemoryBound(to: pthread_mutex_t.self)
                    else { return nil }
                    pthread_mutex_lock(mutex)
                    pthread_mutex_unlock(mutex)
                    return nil
                }, mutex)
            guard errorNumber == 0 else {
                throw DataDirectoryAdvice.Failure(
                    summary: "cannot start \(Self.threadCount) threads",
                    why: Errno(rawValue: errorNumber).description,
                    hints: [
                        "raise the process limit of the agent's user ('ulimit -u')",
                        "under systemd, raise TasksMax and LimitNPROC with "
                            + "'systemctl edit holdfast-agent'",
                    ], exitStatus: .system)
            }
            threads.append(thread)
        }
    }
}
