internal import Dispatch
internal import Synchronization

/// A task executor that runs async code on the thread that is blocked waiting for the result.
///
/// Synchronous commands use it to call the async client library without starting or waking another
/// thread. Callbacks therefore run on the caller's thread.
final class BlockingExecutor: TaskExecutor {
    private let jobs = Mutex<[UnownedJob]>([])
    private let jobCount = DispatchSemaphore(value: 0)

    private final class ResultBox<Value: Sendable>: Sendable {
        let value = Mutex<Value?>(nil)
    }

    private init() {}

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        self.jobs.withLock { $0.append(job) }
        self.jobCount.signal()
    }

    /// Runs `body` on the calling thread and returns its result.
    ///
    /// Calls `onDelay` at most once, after the task has made no progress for one second.
    static func wait<Value: Sendable>(
        onDelay: (() -> Void)? = nil, for body: @escaping @Sendable () async -> Value
    ) -> Value {
        let executor = BlockingExecutor()
        let result = ResultBox<Value>()
        return withExtendedLifetime(executor) {
            Task(executorPreference: executor) {
                let value = await body()
                result.value.withLock { $0 = value }
            }
            var onDelay = onDelay
            while true {
                guard
                    executor.jobCount.wait(timeout: onDelay == nil ? .distantFuture : .now() + 1)
                        == .success
                else {
                    onDelay.take()?()
                    continue
                }
                let job = executor.jobs.withLock { $0.removeFirst() }
                job.runSynchronously(on: executor.asUnownedTaskExecutor())
                if let value = result.value.withLock({ $0 }) { return value }
            }
        }
    }
}
