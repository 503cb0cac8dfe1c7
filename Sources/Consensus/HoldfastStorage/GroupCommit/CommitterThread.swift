internal import CHoldfastStorage
internal import Glibc
internal import HoldfastCore

/// The dedicated thread that owns the acceptor store and commits writes to it.
///
/// It is an operating system thread. Swift's cooperative pool has only one thread per core, so a
/// few slow fsyncs could stall the pool.
final class CommitterThread {
    private let store: AcceptorStore
    private let queue: CommitQueue
    private let didCommit: @Sendable (ClosedRange<UInt64>) -> Void
    private let onFailure: @Sendable (FatalStoreError) -> Void

    init(
        store: AcceptorStore, queue: CommitQueue,
        didCommit: @escaping @Sendable (ClosedRange<UInt64>) -> Void,
        onFailure: @escaping @Sendable (FatalStoreError) -> Void
    ) {
        self.store = store
        self.queue = queue
        self.didCommit = didCommit
        self.onFailure = onFailure
    }

    /// Starts the thread, which takes ownership of this object.
    func start() throws(FatalStoreError) {
        var thread = pthread_t()
        let context = Unmanaged.passRetained(self).toOpaque()
        // Block signals while creating the thread, which inherits this signal mask.
        var (blocked, previousMask) = (sigset_t(), sigset_t())
        sigfillset(&blocked)
        // A fault whose signal is blocked would end the process without a backtrace.
        for fault in [SIGILL, SIGTRAP, SIGBUS, SIGFPE, SIGSEGV] { sigdelset(&blocked, fault) }
        pthread_sigmask(SIG_SETMASK, &blocked, &previousMask)
        let result = pthread_create(
            &thread, nil,
            { @Sendable context in
                guard let context else { return nil }
                CommitterThread.main(Unmanaged.fromOpaque(context))
                return nil
            }, context)
        pthread_sigmask(SIG_SETMASK, &previousMask, nil)
        guard result == 0 else {
            Unmanaged<CommitterThread>.fromOpaque(context).release()
            throw .systemCallFailed(.startThread, path: "(thread)", errorNumber: result)
        }
        pthread_detach(thread)
    }

    /// Commits batches until the queue is closed or the store fails.
    ///
    /// The store is closed before the exit is signaled.
    private static func main(_ context: Unmanaged<CommitterThread>) {
        holdfast_name_this_thread("holdfast-store")
        let queue: CommitQueue
        do {
            let thread = context.takeRetainedValue()
            queue = thread.queue
            thread.run()
        }
        queue.signalExit()
    }

    private func run() {
        do throws(FatalStoreError) {
            while let batch = self.queue.nextBatch() {
                // Use the newest ticket as the commit number, so that the reported number matches
                // the disk (D4).
                try self.store.commit(batch.writes, commitNumber: batch.tickets.upperBound)
                invariant(
                    batch.writes.isEmpty || self.store.commitNumber >= batch.tickets.upperBound,
                    "D1: a commit is reported only when its number is on disk")
                self.queue.finish(batch)
                self.didCommit(batch.tickets)
                // The event loop sends the replies while this maintenance runs.
                try self.store.checkpointIfDue()
                while try self.store.shrink(), self.queue.pendingCount == 0 {}
            }
        } catch {
            self.queue.fail()
            self.onFailure(error)
        }
    }
}
