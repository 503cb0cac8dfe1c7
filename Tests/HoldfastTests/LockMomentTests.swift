import Holdfast
import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import TestSupport
import Testing

/// What happens in the moment between the grant and the holder's hearing of it.
@Suite(.timeLimit(.minutes(10)))
struct LockMomentTests {
    /// Has a task wait for a lock, hands it over, and lets `between` happen before the task hears.
    ///
    /// All of it on threads of its own: what other tests do with those of everybody takes no time
    /// here.
    ///
    /// - Returns: What the task threw; `nil` if its body was run.
    private static func handOver(
        wait: Duration?,
        between: @escaping @Sendable (Task<Bool, any Error>, TestServer) async throws -> Void
    ) async throws -> (any Error)? {
        try await Task(executorPreference: HeldBack()) {
            let server = try TestServer()
            defer { server.stop() }
            let key = try Key("k")
            try server.with { parts in
                _ = parts.backend.lock(
                    key, LockQuestion(pid: 1, scope: .connection),
                    by: PeerCredentials(userID: 0, groupID: 0)
                ) { _ in }
            }
            let executor = HeldBack()
            let waiter = Task(executorPreference: executor) {
                try await HoldfastClient(socket: server.socket).withLock("k", wait: wait) { _ in
                    true
                }
            }
            try await server.until("it to queue") { $0.backend.contenders.count == 2 }
            // It hears its place, and listens on.
            try await Task.sleep(for: .seconds(1))
            executor.hold()
            try server.with { $0.backend.loseLock(key) }
            try await server.until("the word to reach it") { _ in executor.count > 0 }
            try #expect(server.with { $0.backend.contenders.map { $0.token } } == [2])
            try await between(waiter, server)
            executor.letGo()
            return try await Self.end(of: waiter)
        }.value
    }

    private static func end(of task: Task<Bool, any Error>) async throws -> (any Error)? {
        let result = Shared<Result<Bool, any Error>?>(nil)
        let watch = Task(executorPreference: HeldBack()) {
            let found = await task.result
            result.change { $0 = found }
        }
        defer { watch.cancel() }
        for _ in 0..<3000 {
            switch result.value {
            case .success: return nil
            case .failure(let error): return error
            case nil: try await Task.sleep(for: .milliseconds(10))
            }
        }
        return TestFailure("it hangs")
    }

    @Test("who has given up waiting in the moment of the grant does not run its body", .gateOnly)
    func late() async throws {
        let failure = try await Self.handOver(wait: .seconds(10)) { _, server in
            // By its own clock it leaves, and the agent hands the lock on.
            try await server.until("it to leave") { $0.backend.contenders.isEmpty }
        }
        #expect((failure as? HoldfastError)?.code == .busy)
        #expect((failure as? HoldfastError)?.outcome == .notChosen)
    }

    @Test("who is cancelled in the moment of the grant leaves at once, and does not run its body")
    func cancelled() async throws {
        let failure = try await Self.handOver(wait: nil) { waiter, server in
            waiter.cancel()
            try await server.until("it to leave") { $0.backend.contenders.isEmpty }
        }
        #expect(failure is CancellationError)
    }

    @Test("an answer that is not understood is the loss of the lock, and at once")
    func garbled() async throws {
        let lines = """
            {"key":"k","state":"held","token":1,"id":"i"}
            {"key":"k","state":"odd"}

            """
        let server = try RudeServer(
            "HTTP/1.1 200 OK\r\ncontent-length: \(lines.utf8.count)\r\n\r\n\(lines)")
        defer { server.stop() }
        let wasCancelled = Shared(false)
        let failure = await #expect(throws: HoldfastError.self) {
            try await HoldfastClient(socket: server.path).withLock("k") { _ in
                try? await Task.sleep(for: .seconds(30))
                wasCancelled.change { $0 = Task.isCancelled }
            }
        }
        #expect(wasCancelled.value)
        #expect(failure?.code == .lockLost)
        #expect(failure?.why.contains("'odd'") == true, "\(failure?.why ?? "")")
    }

    @Test(
        "what the agent gave back before it ended is not lost, though it never said so", .gateOnly)
    func givenBackUnsaid() async throws {
        let server = try TestServer()
        defer { server.stop() }
        try server.with { $0.backend.endsAtUnlock = true }
        let holdfast = HoldfastClient(socket: server.socket)
        async let value = holdfast.withLock("k") { _ in "done" }
        try await server.until("it to be given back") {
            $0.backend.contenders.isEmpty && !$0.backend.lockQuestions.isEmpty
        }
        try server.restart()
        #expect(try await value == "done")
    }

    @Test("what was granted by an agent that ended before it said so is held under the next one")
    func grantedUnsaid() async throws {
        let server = try TestServer()
        defer { server.stop() }
        try server.with { $0.backend.endsAtGrant = true }
        let holdfast = HoldfastClient(socket: server.socket)
        async let token = holdfast.withLock("k") { token in
            let holders = try server.with { $0.backend.contenders.count }
            #expect(holders == 1)
            return token
        }
        try await server.until("it to be granted") { !$0.backend.contenders.isEmpty }
        try server.restart()
        #expect(try await token.rawValue == 1)
        try await server.until("it to be gone") { $0.backend.contenders.isEmpty }
        let questions = try server.with { $0.backend.lockQuestions }
        #expect(questions.count == 2)
        // Behind it come those of attempts at which nobody listened yet.
        #expect(questions.last?.earlier?.first == questions[0].nonce)
        #expect(questions.last?.nonce != questions[0].nonce)
    }
}
