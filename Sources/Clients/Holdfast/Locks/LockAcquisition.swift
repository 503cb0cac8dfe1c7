package import HoldfastAPI
internal import HoldfastCore

/// Acquires a lock for a local process, and repeats the request if the agent restarts.
///
/// `withLock` and `holdfast lock` both use it. They differ in the scope of their request.
package struct LockAcquisition: Sendable {
    let key: String
    let request: AcquireLockRequest
    /// How long to wait for the lock.
    ///
    /// `nil` waits indefinitely.
    private let wait: Duration?
    let client: HoldfastClient

    /// How long to keep retrying after the agent has become unreachable.
    static let reconnectTimeout = Duration.seconds(15)
    static let retryDelay = Duration.milliseconds(100)
    /// The response timeout for a request that does not wait for the lock.
    private static let tryLockTimeout = Duration.seconds(3)
    /// The minimum response timeout for a request that an earlier agent had accepted.
    private static let requeueTimeout = Duration.seconds(60)
    /// The maximum number of earlier request nonces that are sent again after the agent restarts.
    private static let maxEarlierNonces = 64

    /// Prepares a request to the agent on the client's socket, which must be set.
    package init(
        _ key: String, _ request: AcquireLockRequest, wait: Duration?, using client: HoldfastClient
    ) {
        self.key = key
        self.request = request
        self.wait = wait
        self.client = client
    }

    var socket: String { self.client.socket ?? "" }

    private struct RetryState {
        /// The most recent status update, or `nil` until the agent has accepted the request.
        var lastUpdate: LockDocument?
        /// Whether an agent may have received the request.
        var wasSent = false
        var unreachableSince: ContinuousClock.Instant?
        /// The nonces of earlier attempts.
        ///
        /// An agent may have granted one of them and exited before it responded.
        var nonces: [String] = []

        mutating func record(_ update: LockDocument) {
            self.lastUpdate = update
            self.unreachableSince = nil
            // The agent has responded to the latest attempt, so it found no grant for an earlier
            // nonce.
            self.nonces = self.nonces.suffix(1)
        }
    }

    /// Returns the HTTP request that sends `body` to the agent.
    func prepare(_ body: AcquireLockRequest) throws(HoldfastError) -> Request {
        var request = try self.client.prepare {
            try EndpointRequest(.acquireLock, self.key, body: body)
        }
        request.lockHolder = body.pid
        return request
    }

    /// Waits until the lock is granted, and calls `onQueued` with each position in the queue.
    ///
    /// - Throws: `CancellationError` or `HoldfastError`. In both cases the connection closes, and
    ///   the agent withdraws the request.
    package func acquire(
        onQueued: (LockDocument) throws(HoldfastError) -> Void
    ) async throws -> LockGrant {
        let start = ContinuousClock.now
        let deadline = self.wait.flatMap { $0 > .zero ? start + $0.clampedTimeout : nil }
        var acceptTimeout = self.client.timeout.clampedTimeout
        if self.request.timeout == 0 { acceptTimeout = min(acceptTimeout, Self.tryLockTimeout) }
        var state = RetryState()
        defer { if state.unreachableSince != nil { self.releaseUnreportedGrants(state.nonces) } }
        while true {
            try Task.checkCancellation()
            var timeout = acceptTimeout
            if state.lastUpdate != nil {
                timeout = max(timeout, Self.requeueTimeout)
            } else if self.request.scope != .connection {
                // There is no earlier grant to recover, so a retry does not get more time.
                timeout = start + acceptTimeout - .now
                guard timeout > .zero else { throw self.busyError(nil) }
            }
            let failure: HoldfastError
            do throws(HoldfastError) {
                return try await self.attempt(timeout: timeout, until: deadline, &state, onQueued)
            } catch {
                failure = self.notAcquiredError(error)
            }
            guard failure.code != .cancelled else { throw CancellationError() }
            if let deadline, ContinuousClock.now >= deadline {
                throw self.busyError(state.lastUpdate)
            }
            // The agent has exited. The next agent does not know about waiters, but it can identify
            // holders by their nonce.
            let since = state.unreachableSince ?? .now
            state.unreachableSince = since
            guard failure.isAgentDown, state.wasSent, .now < since + Self.reconnectTimeout
            else { throw failure }
            try await Task.sleep(for: Self.retryDelay)
        }
    }

    /// Releases, in the background, any lock that an agent granted just before it exited.
    ///
    /// This process would otherwise hold that lock until its own exit, without knowing it.
    private func releaseUnreportedGrants(_ nonces: [String]) {
        for nonce in nonces {
            self.releaseInBackground(EndpointRequest(.releaseLock, self.key).with(.lockID, nonce))
        }
    }

    /// Repeats a release until an agent has answered it, because a lock can outlast any outage.
    func releaseInBackground(_ request: EndpointRequest<LockDocument>) {
        Task {
            var delay = Duration.seconds(1)
            while true {
                do throws(HoldfastError) {
                    _ = try await self.client.call(request, timeout: LockGrant.responseTimeout)
                    return
                } catch {
                    guard error.isAgentDown || error.code == .unavailable else { return }
                }
                try? await Task.sleep(for: delay)
                delay = min(delay * 1.2, .seconds(30))
            }
        }
    }

    private func attempt(
        timeout: Duration, until deadline: ContinuousClock.Instant?, _ state: inout RetryState,
        _ onQueued: (LockDocument) throws(HoldfastError) -> Void
    ) async throws(HoldfastError) -> LockGrant {
        var body = self.request
        // With the other scopes, the guard identifies an existing holder by its process.
        if body.scope == .connection {
            let nonce = Identifier128(
                high: .random(in: .min ... .max), low: .random(in: .min ... .max)
            ).description
            (body.nonce, body.earlier) = (nonce, state.nonces.isEmpty ? nil : state.nonces)
            state.nonces = state.nonces.suffix(Self.maxEarlierNonces - 1) + [nonce]
        }
        var request = try self.prepare(body)
        request.timeout = min(timeout, deadline.map { max(.zero, $0 - .now) } ?? timeout)
        let startTime = ContinuousClock.now
        var response: HTTPResponseBodyReader
        do {
            response = try await self.client.open(request)
        } catch {
            // An unknown outcome counts as sent, unless this client's own timeout closed the
            // connection.
            let didTimeOut = ContinuousClock.now >= startTime + request.timeout
            state.wasSent = state.wasSent || error.outcome == .unknown && !didTimeOut
            throw error
        }
        state.wasSent = true
        // A request that does not wait keeps its timeout until the agent has decided it.
        if self.request.timeout != 0 {
            response.exchange.setTimeout(deadline.map { max(.zero, $0 - .now) })
        }
        while true {
            let update = try await response.nextLockUpdate()
            state.record(update)
            switch update.state {
            case .queued: try onQueued(update)
            case .unknown, .renewed:
                if let error = update.error { throw HoldfastError(ofLock: error) }
            case .held, .inside: return try await LockGrant(update, from: response, of: self)
            case .refused, .expiring, .lost, .released:
                throw update.error.map(HoldfastError.init(ofLock:))
                    ?? self.error(.unavailable, "the agent exited", hint: "try again")
            }
        }
    }

    // MARK: Errors

    /// Converts an unknown outcome, because the agent withdraws a request whose connection closes.
    private func notAcquiredError(_ error: HoldfastError) -> HoldfastError {
        guard error.outcome == .unknown else { return error }
        var result = self.error(
            error.code == .outcomeUnknown ? .unreachable : error.code, error.cause,
            hint: "check that holdfastd is running, then try again; the lock was not acquired")
        result.source = error.source
        return result
    }

    private func busyError(_ lastUpdate: LockDocument?) -> HoldfastError {
        self.error(
            .busy, lastUpdate?.waitDescription ?? "the agent did not respond in time",
            hint: "wait longer, or find the holder with 'holdfast whereis'; an operator can "
                + "break the lock with 'holdfast lock KEY --break'")
    }

    func deadlockError(_ reason: String) -> HoldfastError {
        self.error(
            .wouldDeadlock, reason, hint: "remove the nested request, or use another lock name")
    }

    private func error(_ code: HoldfastError.Code, _ cause: String, hint: String) -> HoldfastError {
        HoldfastError(code, message: "cannot lock '\(self.key)'", cause: cause, hint: hint)
    }
}

extension HoldfastError {
    /// Whether the error may mean that the agent is restarting.
    var isAgentDown: Bool {
        // A new agent may not have set the permissions of its socket yet.
        if case .transport(.connectFailed, _, _) = self.source { return true }
        return self.code == .unreachable || self.code == .outcomeUnknown
    }
}

extension HTTPResponseBodyReader {
    /// Reads the next status update of a lock request.
    mutating func nextLockUpdate() async throws(HoldfastError) -> LockDocument {
        guard let line = try await self.nextLine() else { throw self.error(.truncated) }
        return try self.decode(line) { (update: LockDocument) in update }
    }
}

extension LockDocument {
    /// A description of the lock's holders and the number of earlier waiters, for messages.
    package var waitDescription: String {
        let holders = self.lock?.holders.map(\.displayName) ?? []
        let names = holders.prefix(3).joined(separator: ", ")
        let more = holders.count > 3 ? " and \(holders.count - 3) more" : ""
        let verb = holders.count > 1 ? "hold" : "holds"
        let text =
            holders.isEmpty ? "it is being passed to the next holder" : "\(names)\(more) \(verb) it"
        guard let ahead, ahead > 0 else { return text }
        return
            "\(text), and \(ahead) \(ahead == 1 ? "request is" : "requests are") ahead of this one"
    }
}
