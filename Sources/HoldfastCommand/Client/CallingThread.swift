internal import Dispatch
internal import Synchronization

/// Runs the library's asynchronous calls on the thread that waits for them.
///
/// No other thread has to be started or woken for a call, and its results arrive on the caller's
/// thread.
final class CallingThread: TaskExecutor {
    private let jobs = Mutex<[UnownedJob]>([])
    private let jobCount = DispatchSemaphore(value: 0)

    private final class Result<Value: Sendable>: Sendable {
        let value = Mutex<Value?>(nil)
    }

    private init() {}

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        self.jobs.withLock { $0.append(job) }
        self.jobCount.signal()
    }

    /// Runs `body`, and blocks the caller until it is done.
    ///
    /// `onDelay` is called once if nothing happens for a second.
    static func wait<Value: Sendable>(
        onDelay: (() -> Void)? = nil, for body: @escaping @Sendable () async -> Value
    ) -> Value {
        let thread = CallingThread()
        let result = Result<Value>()
        return withExtendedLifetime(thread) {
            Task(executorPreference: thread) {
                let value = await body()
                result.value.withLock { $0 = value }
            }
            var onDelay = onDelay
            while true {
                guard
                    thread.jobCount.wait(timeout: onDelay == nil ? .distantFuture : .now() + 1)
                        == .success
                else {
                    onDelay.take()?()
                    continue
                }
                let job = thread.jobs.withLock { $0.removeFirst() }
                job.runSynchronously(on: thread.asUnownedTaskExecutor())
                if let value = result.value.withLock({ $0 }) { return value }
            }
        }
    }
}
