import Holdfast
import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import TestSupport
import Testing

/// Tests races between the agent granting a lock and the client processing the grant.
@Suite(.timeLimit(.minutes(10)))
struct LockGrantRaceTests {
    /// Grants a lock to a waiting task, and runs `beforeDelivery` before the task processes the
    /// grant.
    ///
    /// The tasks run on dedicated executors, so other tests that occupy the global executor cannot
    /// delay them.
    ///
    /// - Returns: The error that the task threw, or `nil` if the lock's body ran.
    private static func grantToPausedWaiter(
        wait: Duration?,
        beforeDelivery: @escaping @Sendable (Task<Bool, any Error>, TestServer) async throws -> Void
    ) async throws -> (any Error)? {
        try await Task(executorPreference: PausableExecutor()) {
            let server = try TestServer()
            defer { server.stop() }
            let isHeld = AsyncLatch()
            let mayFinish = AsyncLatch()
            async let holder: Void = HoldfastClient(socket: server.socket).withLock("k") { _ in
                isHeld.signal()
                await mayFinish.wait()
            }
            await isHeld.wait()
            let executor = PausableExecutor()
            let waiter = Task(executorPreference: executor) {
                try await HoldfastClient(socket: server.socket).withLock("k", wait: wait) { _ in
                    true
                }
            }
            try await server.waitForParticipants(2)
            // Let the waiter process its queue position and suspend again.
            try await Task.sleep(for: .seconds(1))
            executor.pause()
            mayFinish.signal()
            try await holder
            try await server.waitUntil("the grant to reach the waiter") { _ in
                executor.pendingJobCount > 0
            }
            try #expect(server.participants().map { $0.token != nil } == [true])
            try await beforeDelivery(waiter, server)
            executor.resume()
            return try await Self.thrownError(of: waiter)
        }.value
    }

    private static func thrownError(of task: Task<Bool, any Error>) async throws -> (any Error)? {
        let result = LockedValue<Result<Bool, any Error>?>(nil)
        let observer = Task(executorPreference: PausableExecutor()) {
            let outcome = await task.result
            result.update { $0 = outcome }
        }
        defer { observer.cancel() }
        for _ in 0..<3000 {
            switch result.value {
            case .success: return nil
            case .failure(let error): return error
            case nil: try await Task.sleep(for: .milliseconds(10))
            }
        }
        return TestFailure("the task did not finish")
    }

    @Test("A waiter that times out during the grant does not run its body", .gateOnly)
    func timeoutDuringGrant() async throws {
        let failure = try await Self.grantToPausedWaiter(wait: .seconds(10)) { _, server in
            // The waiter's own timer makes it disconnect, and the agent releases the lock.
            try await server.waitForParticipants(0)
        }
        #expect((failure as? HoldfastError)?.code == .busy)
        #expect((failure as? HoldfastError)?.outcome == .notCommitted)
    }

    @Test("A waiter canceled during the grant leaves immediately and does not run its body")
    func cancellationDuringGrant() async throws {
        let failure = try await Self.grantToPausedWaiter(wait: nil) { waiter, server in
            waiter.cancel()
            try await server.waitForParticipants(0)
        }
        #expect(failure is CancellationError)
    }

    @Test(
        "An invalid update, or an unknown one with an error, counts as the loss of the lock",
        arguments: [
            (#""state":7"#, "state"),
            (
                #""state":"odd","error":{"error":"lost","cause":"oddly","hint":"","exit":74}"#,
                "oddly"
            ),
        ])
    func invalidResponseLosesLock(fields: String, cause: String) async throws {
        let lines = """
            {"key":"k","state":"held","token":1,"id":"i"}
            {"key":"k",\(fields)}

            """
        let server = try CannedResponseServer(
            "HTTP/1.1 200 OK\r\ncontent-length: \(lines.utf8.count)\r\n\r\n\(lines)")
        defer { server.stop() }
        let wasCanceled = LockedValue(false)
        let failure = await #expect(throws: HoldfastError.self) {
            try await HoldfastClient(socket: server.path).withLock("k") { _ in
                try? await Task.sleep(for: .seconds(30))
                wasCanceled.update { $0 = Task.isCancelled }
            }
        }
        #expect(wasCanceled.value)
        #expect(failure?.code == .lockLost)
        #expect(failure?.cause.contains(cause) == true, "\(failure?.cause ?? "")")
    }

    @Test(
        "A lock is not reported lost if the agent exits before acknowledging its release", .gateOnly
    )
    func unacknowledgedRelease() async throws {
        let server = try TestServer()
        defer { server.stop() }
        _ = server.scriptLocks()
        server.ignore(.releaseLock)
        let holdfast = HoldfastClient(socket: server.socket)
        async let value = holdfast.withLock("k") { _ in "done" }
        try await server.waitUntil("the release") { _ in !server.requests(to: .releaseLock).isEmpty
        }
        // The next agent has no record of the lock.
        let unknown = APIFailure(status: 404, summary: "a", why: "b", next: "c", exit: .inputOutput)
        server.stub(.acquireLock, failure: unknown)
        server.restore(.releaseLock)
        try server.restart()
        #expect(try await value == "done")
    }

    @Test("A lock is not reported lost if its release closely follows the holder's reconnection")
    func releaseDuringReconnection() async throws {
        let server = try TestServer()
        defer { server.stop() }
        let isHeld = AsyncLatch()
        let mayFinish = AsyncLatch()
        async let holder: Void = HoldfastClient(socket: server.socket).withLock("k") { _ in
            isHeld.signal()
            await mayFinish.wait()
        }
        await isHeld.wait()
        server.loseQuorum(for: .acquireLock)
        try server.restart()
        try await server.waitForParticipants(1)
        try await server.withNodePaused {
            server.restore(.acquireLock)
            // The client repeats its request, and the agent inspects the client's process.
            try await Task.sleep(for: .seconds(1))
            mayFinish.signal()
            try await server.waitUntil("the release") { _ in
                !server.requests(to: .releaseLock).isEmpty
            }
        }
        try await holder
        #expect(try server.participants().isEmpty)
    }

    @Test("A grant that the agent did not report before exiting is resumed with the next agent")
    func unacknowledgedGrant() async throws {
        let server = try TestServer()
        defer { server.stop() }
        server.ignore(.acquireLock)
        let holdfast = HoldfastClient(socket: server.socket)
        async let token = holdfast.withLock("k") { token in
            let holders = try server.participants().count
            #expect(holders == 1)
            return token
        }
        try await server.waitUntil("the request") { _ in !server.lockRequests.isEmpty }
        // The agent grants the same request on another connection, so the client does not hear it.
        server.restore(.acquireLock)
        let first = server.lockRequests[0]
        let updates = try await holdfast.stream(EndpointRequest(.acquireLock, "k", body: first))
        // The iterator owns the connection, whose close would release the lock.
        var iterator = updates.makeAsyncIterator()
        var grant = try await iterator.next()
        while grant != nil, grant?.state != .held { grant = try await iterator.next() }
        try withExtendedLifetime(iterator) { try server.restart() }
        #expect(try await token.rawValue == grant?.token)
        try await server.waitForParticipants(0)
        // Any further nonces belong to attempts made before the server was listening again.
        #expect(server.lockRequests.last?.earlier?.first == first.nonce)
        #expect(server.lockRequests.last?.nonce != first.nonce)
    }
}
