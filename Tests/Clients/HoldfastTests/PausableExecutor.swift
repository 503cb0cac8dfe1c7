import Dispatch
import Synchronization

/// A task executor with its own dispatch queue that a test can pause.
///
/// Pausing lets the test act after a task becomes runnable but before the task resumes.
final class PausableExecutor: TaskExecutor {
    private struct State {
        var isPaused = false
        var jobs: [UnownedJob] = []
    }

    private let state = Mutex(State())
    private let queue = DispatchQueue(label: "pausable executor")

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        let isDeferred = self.state.withLock { state in
            if state.isPaused { state.jobs.append(job) }
            return state.isPaused
        }
        if !isDeferred { self.run(job) }
    }

    private func run(_ job: UnownedJob) {
        self.queue.async { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }

    func pause() { self.state.withLock { $0.isPaused = true } }

    /// The number of runnable jobs that are waiting for the executor to resume.
    var pendingJobCount: Int { self.state.withLock { $0.jobs.count } }

    func resume() {
        let jobs = self.state.withLock { state in
            defer { state = State() }
            return state.jobs
        }
        for job in jobs { self.run(job) }
    }
}
