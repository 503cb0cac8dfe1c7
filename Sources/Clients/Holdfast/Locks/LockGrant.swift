package import HoldfastAPI

/// A granted lock, with the connection on which the agent reports its status.
///
/// The connection stays open while a copy of the grant exists.
package struct LockGrant: Sendable {
    /// The status update that granted the lock.
    ///
    /// Its state is `inside` if the process shares the holding of an ancestor process.
    package let document: LockDocument
    package let token: FencingToken
    let acquisition: LockAcquisition
    /// The remaining status updates.
    let updates: HTTPResponseBodyReader

    /// How long the agent may take to respond to a request about a granted lock.
    static let responseTimeout = Duration.seconds(5)

    /// Validates a grant, and cancels the timeout of its connection.
    ///
    /// - Throws: `HoldfastError` if the grant is incomplete, or if this client has already closed
    ///   the connection, which releases the lock.
    init(
        _ document: LockDocument, from updates: HTTPResponseBodyReader,
        of acquisition: LockAcquisition
    ) async throws(HoldfastError) {
        guard let token = document.token, document.id != nil || document.state == .inside else {
            throw updates.error(.malformed("the granted lock has no fencing token or no ID"))
        }
        do {
            if document.state == .held { try await updates.exchange.cancelTimeout() }
        } catch {
            updates.exchange.close()
            throw updates.error(error)
        }
        self.document = document
        self.token = FencingToken(rawValue: token)
        self.acquisition = acquisition
        self.updates = updates
    }

    /// The ID of the grant.
    var id: String? { self.document.id }

    /// Calls `body` with each status update until the connection ends.
    package func follow(_ body: (LockDocument) -> Void) async {
        var updates = self.updates
        while let update = try? await updates.nextLockUpdate() { body(update) }
    }

    /// Confirms a grant with the scope `process`, so that the lock outlives the connection.
    ///
    /// The request is repeated while the agent restarts. `setInFlight` is called with `true` before
    /// each attempt, and with `false` after each failed one.
    ///
    /// - Throws: `HoldfastError` if the agent rejects the confirmation or does not come back.
    package func confirm(setInFlight: (Bool) -> Void) async throws(HoldfastError) {
        guard let id else { return }
        let deadline = ContinuousClock.now + LockAcquisition.reconnectTimeout
        var isRetry = false
        while true {
            setInFlight(true)
            do {
                _ = try await self.send(.confirmLock, id)
                return
            } catch {
                setInFlight(false)
                // A restarted agent may not have learned about the lock from its guard yet.
                let isUnknown = error.code == .notFound || error.code == .lockLost
                guard error.isAgentDown || isRetry && isUnknown, .now < deadline else {
                    throw error
                }
                isRetry = true
            }
            try? await Task.sleep(for: LockAcquisition.retryDelay)
        }
    }

    /// Releases the lock when its process has exited, even if descendants are still running.
    ///
    /// - Throws: `HoldfastError` if the request fails.
    package func leave() async throws(HoldfastError) {
        if let id { _ = try await self.send(.leaveLock, id) }
    }

    /// Sends one request about the grant `id`.
    func send(
        _ endpoint: Endpoint<Void, LockDocument>, _ id: String
    ) async throws(HoldfastError) -> LockDocument {
        try await self.acquisition.client.call(
            EndpointRequest(endpoint, self.acquisition.key).with(.lockID, id),
            timeout: Self.responseTimeout)
    }
}
