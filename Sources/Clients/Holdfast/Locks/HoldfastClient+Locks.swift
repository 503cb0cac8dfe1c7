internal import Glibc
public import HoldfastAPI

/// Operations on cluster-wide locks.
extension HoldfastClient {
    /// Acquires the cluster-wide lock `key`, runs `body`, and releases the lock.
    ///
    ///     let count = try await holdfast.withLock("counter") { token in
    ///         try await increment(token: token)
    ///     }
    ///
    /// Requests from all hosts are granted in first-come, first-served order. Two tasks in one
    /// process exclude each other just as two processes do. The lock is not reentrant: a nested
    /// request for the same lock fails with ``HoldfastError/Code/wouldDeadlock``.
    ///
    /// **Cancellation.** If the task is canceled while it waits, the request leaves the queue and
    /// this method throws `CancellationError`. If the task is canceled while it holds the lock,
    /// `body` is canceled too, and the lock is released when `body` finishes. The method returns
    /// once the release is committed. Without a quorum, it returns once the agent has accepted the
    /// release.
    ///
    /// **Loss of the lock.** `body` is canceled shortly before the lock ends: if the host loses the
    /// quorum or shuts down, if the agent stops responding, or if an operator breaks the lock. Unless
    /// `body` has returned by then, the guard **kills this process** before the lock can be granted
    /// to another one. After such a cancellation, the method throws ``HoldfastError/Code/lockLost``
    /// regardless of the result, because the work may be incomplete. Pass the fencing token to every
    /// resource that you write to, so that safety does not depend on clocks or the kernel.
    ///
    /// **Child processes.** The processes that this process starts after the request are killed
    /// with it: at the lease deadline, when the lock is broken, and if it exits before `body` has
    /// returned. The lock passes on only after that. They keep running after an ordinary release.
    /// On a host without cgroups, a process is not found once its parent has exited.
    ///
    /// - Parameters:
    ///   - key: The name of the lock, 1 to 255 bytes without control characters. It must not be the
    ///     key of a job.
    ///   - permits: The maximum number of simultaneous holders. A value above 1 makes the lock a
    ///     semaphore. All callers must pass the same value.
    ///   - wait: How long to wait for the lock. `nil` waits indefinitely, and zero does not wait.
    ///   - onLost: With `.notify`, no process is ever killed, so only the cancellation and the token
    ///     protect the work.
    ///   - resignsOnDrain: Whether a drain of this host cancels `body` too. Set it for a leader.
    ///   - body: The work to do under the lock. It runs in a child task and receives a fencing
    ///     token, which increases with every grant.
    /// - Returns: The value that `body` returns.
    /// - Throws: Any error that `body` throws; ``HoldfastError/Code/busy`` if `wait` elapses;
    ///   ``HoldfastError/Code/lockLost`` if the lock is lost; ``HoldfastError/Code/wouldDeadlock``
    ///   if the caller already holds it; ``HoldfastError/Code/conflict`` if `key` is a job or has
    ///   other `permits`; ``HoldfastError/Code/unavailable`` if there is no quorum;
    ///   `CancellationError` if the task is canceled before it holds the lock.
    public func withLock<Value: Sendable>(
        _ key: String, permits: Int = 1, wait: Duration? = nil,
        onLost: AcquireLockRequest.OnLost = .kill, resignsOnDrain: Bool = false,
        _ body: @escaping @Sendable (_ token: FencingToken) async throws -> Value
    ) async throws -> Value {
        let client = HoldfastClient(socket: try self.findSocket(), timeout: self.timeout)
        let request = AcquireLockRequest(
            pid: getpid(), scope: .connection, timeout: wait.flatMap { $0 > .zero ? nil : 0 },
            onLost: onLost, permits: permits, renewals: true, resignsOnDrain: resignsOnDrain)
        let acquisition = LockAcquisition(key, request, wait: wait, using: client)
        guard permits > 1 || !HeldLock.isHeldByCurrentTask(key, at: acquisition.socket) else {
            throw acquisition.deadlockError("this task already holds the lock")
        }
        let grant = try await acquisition.acquire { update throws(HoldfastError) in
            if permits == 1, HeldLock.isHeldByAncestorProcess(key, update.lock?.holders ?? []) {
                throw acquisition.deadlockError(
                    "this process runs under a 'holdfast lock' command that holds the lock")
            }
        }
        return try await HeldLockMonitor(grant: grant).run(body)
    }
}
