package import HoldfastPaxos

/// Makes writes durable in batches on a dedicated thread, using group commit (D3).
///
/// Writes that are submitted during a commit form the next batch, and no timer delays them. Each
/// submission has an increasing ticket number. After a commit, one callback reports all of its
/// tickets, so a single hop to the caller's event loop releases all their replies (P4).
///
/// Both callbacks run on the committer thread. They should only dispatch to another thread, and
/// must not call `stop`. After a failure, no more writes are committed or reported.
package final class GroupCommitter: Sendable {
    private let queue: CommitQueue

    /// Starts the committer thread, which takes ownership of `store`.
    ///
    /// - Parameters:
    ///   - store: The store to write to. The caller must not use it afterward.
    ///   - didCommit: Called when the writes with these tickets, and with all lower ones, are
    ///     durable. Calls are in ticket order and cover every submitted ticket.
    ///   - onFailure: Called at most once, if the store fails. The caller must then exit the
    ///     process (D2).
    /// - Throws: `.systemCallFailed` if the thread or its pipes cannot be created.
    package init(
        store: sending AcceptorStore,
        didCommit: @escaping @Sendable (ClosedRange<UInt64>) -> Void,
        onFailure: @escaping @Sendable (FatalStoreError) -> Void
    ) throws(FatalStoreError) {
        self.queue = try CommitQueue()
        let thread = CommitterThread(
            store: store, queue: self.queue, didCommit: didCommit, onFailure: onFailure)
        try thread.start()
    }

    deinit { self.queue.close() }

    /// Queues writes for the next commit.
    ///
    /// This can be called from any thread and never waits for the disk.
    ///
    /// - Parameters:
    ///   - writes: The writes, which become durable atomically and after all earlier submissions.
    ///     If empty, `ticket` is reported as soon as all earlier submissions are durable.
    ///   - ticket: A number greater than all earlier tickets and than the store's initial commit
    ///     number. It is stored with the writes as the new commit number (D4).
    package func submit(_ writes: [DurableAcceptorWrite], ticket: UInt64) {
        self.queue.append(writes, ticket: ticket)
    }

    /// The number of submissions that are not durable yet.
    ///
    /// The queue is unbounded, because a submitted write cannot be dropped. The caller must apply
    /// backpressure if this number grows.
    package var pendingCount: Int { self.queue.pendingCount }

    /// Blocks until all submitted writes are durable and reported, or until a failure is reported.
    ///
    /// On return, the thread has exited and the store is closed.
    package func stop() {
        self.queue.close()
        self.queue.waitForExit()
    }
}
