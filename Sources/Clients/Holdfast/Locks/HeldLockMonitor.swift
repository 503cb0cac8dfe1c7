internal import Glibc
internal import HoldfastAPI
internal import Synchronization

/// Monitors a granted lock while the caller's body runs, and releases the lock afterward.
///
///     held ──body returns──▶ releasing ──committed, or accepted by the agent──▶ done
///       │
///       └──lost: cancel the body and wait for it──▶ failed
///
/// The agent releases the lock when the connection closes. If the agent restarts, the client
/// reconnects so that the new agent can associate the lock with this process.
struct HeldLockMonitor: Sendable {
    let grant: LockGrant

    private var acquisition: LockAcquisition { self.grant.acquisition }

    /// How long the monitor may take to read the updates that arrived while this process was paused.
    private static let catchUpTime = Duration.milliseconds(50)

    private enum Event<Value: Sendable>: Sendable {
        case bodyFinished(Result<Value, any Error>)
        case monitorFinished(HoldfastError?)
    }

    /// Runs `body` under the lock and then releases the lock.
    func run<Value: Sendable>(
        _ body: @escaping @Sendable (FencingToken) async throws -> Value
    ) async throws -> Value {
        guard let id = self.grant.id else { return try await body(self.grant.token) }
        let state = MonitorState()
        state.renew(self.grant.document)
        return try await self.run(id, state, body)
    }

    private func run<Value: Sendable>(
        _ id: String, _ state: MonitorState,
        _ body: @escaping @Sendable (FencingToken) async throws -> Value
    ) async throws -> Value {
        // The monitor is an unstructured task, so that a canceled caller keeps the lock until its
        // body has finished.
        let monitorTask = Task { await self.monitor(id, state) }
        guard !Task.isCancelled else {
            _ = await self.release(id, isLost: false, state, monitorTask)
            throw CancellationError()
        }
        let watchdog = Task { await self.waitForSilence(state) }
        let heldLock = HeldLock(self.acquisition.key, at: self.acquisition.socket)
        let (result, loss) = await withTaskGroup(of: Event<Value>.self) { group in
            group.addTask {
                await HeldLock.$enclosing.withValue(HeldLock.enclosing + [heldLock]) {
                    do {
                        return .bodyFinished(.success(try await body(self.grant.token)))
                    } catch {
                        return .bodyFinished(.failure(error))
                    }
                }
            }
            group.addTask { .monitorFinished(await monitorTask.value) }
            group.addTask { .monitorFinished(await watchdog.value) }
            var (result, loss): (Result<Value, any Error>?, HoldfastError?)
            for await event in group {
                switch event {
                case .monitorFinished(let end):
                    guard result == nil else { break }
                    // The lock no longer protects the body, so the body must stop.
                    loss = loss ?? end ?? self.releasedByOtherClientError
                    group.cancelAll()
                case .bodyFinished(let end):
                    result = end
                    heldLock.markReleased()
                    // Only a loss that precedes the end of the body concerns the caller.
                    if loss == nil, state.isOverdue { loss = await watchdog.value }
                    watchdog.cancel()
                    loss = state.loss.withLock { $0 } ?? loss
                    let unnoticed = await self.release(id, isLost: loss != nil, state, monitorTask)
                    loss = loss ?? unnoticed
                }
            }
            return (result, loss)
        }
        if let loss { throw loss }
        guard let result else { throw CancellationError() }
        return try result.get()
    }

    // MARK: Monitoring

    /// The state that the monitor task shares with the code that releases the lock.
    private final class MonitorState: Sendable {
        let loss = Mutex<HoldfastError?>(nil)
        /// Whether the agent has reported that the lock is no longer held.
        let hasEnded = Mutex(false)
        /// When the work must stop, unless the agent reports a renewal.
        let deadline = Mutex<ContinuousClock.Instant?>(nil)
        /// A connection that delivered a warning or an invalid response.
        ///
        /// It stays open until the body finishes, because closing it would release the lock.
        let connection = Mutex<HTTPExchange?>(nil)

        var isOverdue: Bool { self.deadline.withLock { $0.map { $0 <= .now } ?? false } }

        func renew(_ update: LockDocument) {
            guard let validUntil = update.validUntil else { return }
            var time = timespec()
            clock_gettime(CLOCK_BOOTTIME, &time)
            let seconds = validUntil - Double(time.tv_sec) - Double(time.tv_nsec) / 1e9
            self.deadline.withLock { $0 = .now + .seconds(min(max(seconds, 0), 1e9)) }
        }

        func record(_ loss: HoldfastError, isFinal: Bool) -> HoldfastError {
            self.loss.withLock { $0 = loss }
            self.hasEnded.withLock { $0 = isFinal }
            return loss
        }
    }

    /// Returns an error once the agent has missed a renewal, or `nil` if the task is canceled.
    private func waitForSilence(_ state: MonitorState) async -> HoldfastError? {
        while !Task.isCancelled {
            let deadline = state.deadline.withLock { $0 } ?? .now + .seconds(1)
            // A renewal can also bring the deadline closer.
            try? await Task.sleep(until: min(deadline, .now + .milliseconds(250)))
            guard state.isOverdue else { continue }
            try? await Task.sleep(for: Self.catchUpTime)
            if state.isOverdue {
                return self.lockLostError("the agent on this host has stopped responding")
            }
        }
        return nil
    }

    /// Reads status updates until the lock is released or lost, and reconnects if the agent
    /// restarts.
    ///
    /// - Returns: The error if the lock was lost, or `nil` if it was released or the task was
    ///   canceled.
    private func monitor(_ id: String, _ state: MonitorState) async -> HoldfastError? {
        var updates = self.grant.updates
        while true {
            do throws(HoldfastError) {
                let update = try await updates.nextLockUpdate()
                switch update.state {
                case .held, .renewed, .queued, .inside: state.renew(update)
                case .unknown where update.error == nil: break
                case .expiring, .unknown:
                    state.connection.withLock { $0 = updates.exchange }
                    return state.record(self.lossError(update), isFinal: false)
                case .released:
                    state.hasEnded.withLock { $0 = true }
                    return nil
                case .lost, .refused: return state.record(self.lossError(update), isFinal: true)
                }
            } catch {
                guard error.code != .cancelled else {
                    updates.exchange.close()
                    return nil
                }
                // The agent is still running and would treat a disconnect as a release, so keep the
                // connection open.
                guard error.code != .invalidResponse else {
                    state.connection.withLock { $0 = updates.exchange }
                    return state.record(
                        self.lockLostError("invalid response from the agent: \(error.cause)"),
                        isFinal: false)
                }
                updates.exchange.close()
                guard let response = await self.resume(id) else {
                    return Task.isCancelled
                        ? nil : state.record(self.unknownToAgentError, isFinal: true)
                }
                updates = response
            }
        }
    }

    /// Reconnects to a restarted agent and reports that this process still holds the lock.
    ///
    /// - Returns: `nil` if the lock is no longer held, or if the task is canceled.
    private func resume(_ id: String) async -> HTTPResponseBodyReader? {
        var body = self.acquisition.request
        body.id = id
        while true {
            do {
                try await Task.sleep(for: LockAcquisition.retryDelay)
                var request = try self.acquisition.prepare(body)
                // A holder must never time out and disconnect, because the agent would then grant
                // the lock to another process.
                request.timeout = .seconds(Int64.max)
                return try await self.acquisition.client.open(request)
            } catch {
                if Task.isCancelled || (error as? HoldfastError)?.code == .lockLost { return nil }
            }
        }
    }

    // MARK: Releasing

    /// Releases the lock and stops the monitor task.
    ///
    /// - Returns: The error if the lock had been lost before the call, without this client's knowledge.
    private func release(
        _ id: String, isLost: Bool, _ state: MonitorState,
        _ monitorTask: Task<HoldfastError?, Never>
    ) async -> HoldfastError? {
        let request = EndpointRequest(.releaseLock, self.acquisition.key).with(.lockID, id)
            .with(.workAbandoned, isLost)
        // An unstructured task releases the lock even if the caller is canceled.
        let loss = await Task { await self.send(request, state) }.value
        monitorTask.cancel()
        _ = await monitorTask.value
        return loss
    }

    private func send(_ release: EndpointRequest<LockDocument>, _ state: MonitorState) async
        -> HoldfastError?
    {
        let deadline = ContinuousClock.now + LockGrant.responseTimeout
        var isFirst = true
        while !state.hasEnded.withLock({ $0 }) {
            do {
                _ = try await self.acquisition.client.call(
                    release, timeout: LockGrant.responseTimeout)
                return nil
            } catch {
                // After any other response, closing the monitor's connection releases the lock.
                if case .response(let failure) = error.source, failure.status != 503 {
                    return isFirst && failure.status == 404 ? self.unknownToAgentError : nil
                }
            }
            guard ContinuousClock.now < deadline else {
                self.acquisition.releaseInBackground(release)
                return nil
            }
            isFirst = false
            try? await Task.sleep(for: LockAcquisition.retryDelay)
        }
        return isFirst ? self.releasedByOtherClientError : nil
    }

    private func lossError(_ update: LockDocument) -> HoldfastError {
        update.error.map(HoldfastError.init(ofLock:)) ?? self.unknownToAgentError
    }

    // MARK: Errors

    private var unknownToAgentError: HoldfastError {
        self.lockLostError("the agent on this host no longer has a record of the lock")
    }

    private var releasedByOtherClientError: HoldfastError {
        self.lockLostError("another client released the lock by its ID")
    }

    private func lockLostError(_ reason: String) -> HoldfastError {
        HoldfastError(
            .lockLost, message: "the lock '\(self.acquisition.key)' was lost", cause: reason,
            hint: "the work under the lock may be incomplete; check it before you retry")
    }
}
