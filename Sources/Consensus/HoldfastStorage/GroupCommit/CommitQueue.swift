internal import Glibc
internal import HoldfastCore
internal import HoldfastPaxos
internal import Synchronization

/// A thread-safe queue of writes that are waiting for the committer thread.
///
/// The thread sleeps by reading from a pipe. A new submission, or closing the queue, wakes it by
/// writing a byte.
final class CommitQueue: Sendable {
    struct Batch {
        var writes: [DurableAcceptorWrite]
        var tickets: ClosedRange<UInt64>
        var submissionCount: Int
    }

    private struct State {
        var pending: Batch?
        var lastTicket: UInt64?
        var pendingCount = 0
        var isAsleep = false
        var isClosed = false
        var hasFailed = false
    }

    private let state = Mutex(State())
    private let wakeupPipe: WakeupPipe
    /// A pipe that becomes readable when the committer thread has exited.
    private let exitPipe: WakeupPipe

    init() throws(FatalStoreError) {
        self.wakeupPipe = try WakeupPipe()
        self.exitPipe = try WakeupPipe()
    }

    var pendingCount: Int { self.state.withLock { $0.pendingCount } }

    func append(_ writes: [DurableAcceptorWrite], ticket: UInt64) {
        let mustWake = self.state.withLock { state in
            invariant(state.lastTicket.map { $0 < ticket } ?? true, "D4: commit numbers increase")
            state.lastTicket = ticket
            guard !state.isClosed, !state.hasFailed else { return false }
            state.pendingCount += 1
            // Take the batch, because a second reference would make each append copy all writes.
            if var batch = state.pending.take() {
                batch.writes.append(contentsOf: writes)
                batch.tickets = batch.tickets.lowerBound...ticket
                batch.submissionCount += 1
                state.pending = batch
            } else {
                state.pending = Batch(writes: writes, tickets: ticket...ticket, submissionCount: 1)
            }
            defer { state.isAsleep = false }
            return state.isAsleep
        }
        if mustWake { self.wakeupPipe.signal() }
    }

    /// Stops accepting submissions.
    ///
    /// Earlier submissions are still committed.
    func close() {
        let mustWake = self.state.withLock { state in
            state.isClosed = true
            defer { state.isAsleep = false }
            return state.isAsleep
        }
        if mustWake { self.wakeupPipe.signal() }
    }

    /// Removes and returns all pending writes, or returns `nil` if the queue is closed and empty.
    ///
    /// Blocks the committer thread while the queue is open and empty.
    func nextBatch() -> Batch? {
        while true {
            let (batch, isClosed) = self.state.withLock { state in
                let batch = state.pending
                state.pending = nil
                invariant(!state.hasFailed, "D2: nothing is committed after a failed write")
                invariant(
                    state.pendingCount == batch?.submissionCount ?? 0,
                    "D3: a commit contains every waiting write")
                state.isAsleep = batch == nil && !state.isClosed
                return (batch, state.isClosed)
            }
            if let batch { return batch }
            if isClosed { return nil }
            self.wakeupPipe.wait()
        }
    }

    /// Records that `batch` is durable.
    ///
    /// Called by the committer thread.
    func finish(_ batch: Batch) {
        self.state.withLock { $0.pendingCount -= batch.submissionCount }
    }

    /// Discards all pending and future writes.
    ///
    /// Called by the committer thread after the store has failed.
    func fail() {
        self.state.withLock { state in
            state.hasFailed = true
            state.pending = nil
        }
    }

    /// Signals that the committer thread is exiting.
    ///
    /// This is the thread's last call.
    func signalExit() { self.exitPipe.signal() }

    func waitForExit() {
        self.exitPipe.wait()
        // Put the byte back for the next caller.
        self.exitPipe.signal()
    }
}
