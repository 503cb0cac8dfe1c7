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

    /// How long a restarted agent may report the lock as unknown before the client considers it
    /// lost.
    private static let unknownLockTimeout = Duration.seconds(8)
    /// How long to retry a release while the agent is down.
    ///
    /// By then, the guard has killed any process that still holds a lock.
    private static let agentDownTimeout = Duration.seconds(60)

    private enum Event<Value: Sendable>: Sendable {
        case bodyFinished(Result<Value, any Error>)
        case monitorFinished(HoldfastError?)
    }

    /// Runs `body` under the lock and then releases the lock.
    func run<Value: Sendable>(
        _ body: @escaping @Sendable (FencingToken) async throws -> Value
    ) async throws -> Value {
        guard let id = self.grant.id else { return try await body(self.grant.token) }
        return try await self.run(id, MonitorState(), body)
    }

    private func run<Value: Sendable>(
        _ id: String, _ state: MonitorState,
        _ body: @escaping @Sendable (FencingToken) async throws -> Value
    ) async throws -> Value {
        // The monitor is an unstructured task, so that a canceled caller keeps the lock until its
        // body has finished.
        let monitorTask = Task { await self.monitor(id, state) }
        guard !Task.isCancelled else {
            _ = await self.release(id, state, monitorTask)
            throw CancellationError()
        }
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
            var (result, loss): (Result<Value, any Error>?, HoldfastError?)
            for await event in group {
                switch event {
                case .monitorFinished(let end):
                    guard result == nil else { break }
                    // The lock no longer protects the body, so the body must stop.
                    loss = end ?? self.releasedByOtherClientError
                    group.cancelAll()
                case .bodyFinished(let end):
                    result = end
                    heldLock.markReleased()
                    if loss == nil || state.connection.withLock({ $0 != nil }) {
                        loss = await self.release(id, state, monitorTask) ?? loss
                    }
                }
            }
            return (result, loss)
        }
        if let loss { throw loss }
        guard let result else { throw CancellationError() }
        return try result.get()
    }

    // MARK: Monitoring

    /// The final status of the lock, as observed by the monitor task.
    private enum Outcome: Sendable {
        case released
        case lost(HoldfastError)
        /// The restarted agent kept reporting the lock as unknown.
        case unknown(HoldfastError)
    }

    /// The state that the monitor task shares with the code that releases the lock.
    private final class MonitorState: Sendable {
        let outcome = Mutex<Outcome?>(nil)
        /// A connection that delivered a warning or an invalid response.
        ///
        /// It stays open until the body finishes, because closing it would release the lock.
        let connection = Mutex<HTTPExchange?>(nil)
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
                case .held, .queued, .inside: break
                case .unknown where update.error == nil: break
                case .expiring:
                    state.connection.withLock { $0 = updates.exchange }
                    return self.lossError(update)
                case .released:
                    state.outcome.withLock { $0 = .released }
                    return nil
                case .lost, .refused, .unknown:
                    let loss = self.lossError(update)
                    state.outcome.withLock { $0 = .lost(loss) }
                    return loss
                }
            } catch {
                guard error.code != .cancelled else {
                    updates.exchange.close()
                    return nil
                }
                // The agent is still running and would treat a disconnect as a release, so keep the
                // connection open.
                guard error.code != .invalidResponse else {
                    let loss = self.lockLostError("invalid response from the agent: \(error.cause)")
                    state.connection.withLock { $0 = updates.exchange }
                    state.outcome.withLock { $0 = .lost(loss) }
                    return loss
                }
                updates.exchange.close()
                switch await self.resume(id) {
                case .success(let response): updates = response
                case .failure(let loss):
                    guard !Task.isCancelled else { return nil }
                    state.outcome.withLock { $0 = .unknown(loss) }
                    return loss
                }
            }
        }
    }

    /// Reconnects to a restarted agent and reports that this process still holds the lock.
    ///
    /// It retries indefinitely while no agent is running, because the guard's deadline bounds that
    /// wait.
    private func resume(_ id: String) async -> Result<HTTPResponseBodyReader, HoldfastError> {
        var body = self.acquisition.request
        body.id = id
        var unknownSince: ContinuousClock.Instant?
        while true {
            do {
                try await Task.sleep(for: LockAcquisition.retryDelay)
                var request = try self.acquisition.prepare(body)
                // A holder must never time out and disconnect, because the agent would then grant
                // the lock to another process.
                request.timeout = .seconds(Int64.max)
                return .success(try await self.acquisition.client.open(request))
            } catch {
                guard !Task.isCancelled else { return .failure(self.unknownToAgentError) }
                guard (error as? HoldfastError)?.code == .lockLost else { continue }
                // The new agent may not have received the guard's list of lock holders yet.
                let since = unknownSince ?? .now
                unknownSince = since
                guard ContinuousClock.now < since + Self.unknownLockTimeout else {
                    return .failure(self.unknownToAgentError)
                }
            }
        }
    }

    // MARK: Releasing

    /// Releases the lock and stops the monitor task.
    ///
    /// - Returns: The error if the lock had already been lost, or `nil` otherwise.
    private func release(
        _ id: String, _ state: MonitorState, _ monitorTask: Task<HoldfastError?, Never>
    ) async -> HoldfastError? {
        // An unstructured task releases the lock even if the caller is canceled.
        let loss = await Task { await self.release(id, state) }.value
        monitorTask.cancel()
        _ = await monitorTask.value
        return loss
    }

    private func release(_ id: String, _ state: MonitorState) async -> HoldfastError? {
        let deadline = ContinuousClock.now + Self.agentDownTimeout
        // Whether an agent may have released the lock without the response reaching this client.
        var mayBeReleased = false
        while true {
            do {
                let update = try await self.grant.send(.releaseLock, id)
                return update.state == .lost ? self.lossError(update) : nil
            } catch {
                switch error.source {
                // There is no quorum yet. The agent will complete the release, and this process no
                // longer uses the lock.
                case .transport(.timedOut, _, _): return nil
                case .transport(.connectFailed, _, _), .client: break
                case .transport: mayBeReleased = true
                // Retry until a new agent is ready, or the monitor task has reported the loss of
                // the lock. After any other response, closing the monitor's connection releases it.
                case .response(let failure): if ![404, 503].contains(failure.status) { return nil }
                }
            }
            switch state.outcome.withLock({ $0 }) {
            case nil: break
            case .released: return nil
            case .lost(let loss): return loss
            case .unknown(let loss): return mayBeReleased ? nil : loss
            }
            guard ContinuousClock.now < deadline else { return self.unknownToAgentError }
            try? await Task.sleep(for: LockAcquisition.retryDelay)
        }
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
