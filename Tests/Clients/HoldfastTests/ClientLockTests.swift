import Glibc
import Holdfast
import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import Synchronization
import TestSupport
import Testing

/// Tests `withLock` against a single-host agent.
@Suite("Client locks", .timeLimit(.minutes(10)))
struct ClientLockTests {
    private struct BodyError: Error, Equatable {}

    /// Runs `body` with a new server and client, and then checks that no lock holder or waiter
    /// remains.
    private static func withClient(
        leaseDuration: Duration = SingleHostCluster.longLease,
        _ body: (TestServer, HoldfastClient) async throws -> Void
    ) async throws {
        let server = try TestServer(leaseDuration: leaseDuration)
        defer { server.stop() }
        try await body(server, HoldfastClient(socket: server.socket))
        try await server.waitForParticipants(0)
    }

    @Test("withLock passes the token to the body, returns its value and releases the lock")
    func acquireAndRelease() async throws {
        try await Self.withClient { server, holdfast in
            let token = try await holdfast.withLock("a/b ä") { token in
                let holders = try server.participants(of: "a/b ä").count
                #expect(holders == 1)
                return token
            }
            #expect(try server.participants(of: "a/b ä").isEmpty)
            let request = server.lockRequests[0]
            #expect(
                request
                    == AcquireLockRequest(
                        pid: getpid(), scope: .connection, onLost: .kill, permits: 1,
                        nonce: request.nonce, renewals: true, resignsOnDrain: false))
            #expect(Identifier128(request.nonce ?? "") != nil)
            let next = try await holdfast.withLock("a/b ä") { $0 }
            #expect(next > token)
        }
    }

    @Test("withLock rethrows the body's error and releases the lock")
    func bodyThrows() async throws {
        try await Self.withClient { server, holdfast in
            await #expect(throws: BodyError.self) {
                try await holdfast.withLock("k") { _ in throw BodyError() }
            }
            try #expect(server.participants().isEmpty)
        }
    }

    @Test("Tasks in one process exclude each other and get increasing tokens")
    func mutualExclusionBetweenTasks() async throws {
        try await Self.withClient { server, holdfast in
            let holderCount = LockedValue(0)
            let tokens = LockedValue<[FencingToken]>([])
            try await withThrowingTaskGroup(of: Void.self) { group in
                for _ in 0..<20 {
                    group.addTask {
                        try await holdfast.withLock("k") { token in
                            holderCount.update { $0 += 1 }
                            #expect(holderCount.value == 1)
                            await Task.yield()
                            tokens.update { $0.append(token) }
                            holderCount.update { $0 -= 1 }
                        }
                    }
                }
                try await group.waitForAll()
            }
            #expect(tokens.value.count == 20)
            #expect(tokens.value == tokens.value.sorted())
        }
    }

    @Test("A task canceled while waiting leaves the queue and never runs its body")
    func canceledWhileWaiting() async throws {
        try await Self.withClient { server, holdfast in
            let (isHeld, mayFinish) = (AsyncLatch(), AsyncLatch())
            async let holder: Void = holdfast.withLock("k") { _ in
                isHeld.signal()
                await mayFinish.wait()
            }
            await isHeld.wait()
            let waiter = Task {
                try await holdfast.withLock("k") { _ in _ = Issue.record("the body ran") }
            }
            try await server.waitForParticipants(2)
            waiter.cancel()
            await #expect(throws: CancellationError.self) { try await waiter.value }
            try await server.waitForParticipants(1)
            mayFinish.signal()
            try await holder
        }
    }

    @Test("A task that is already canceled sends no request")
    func canceledBeforeRequest() async throws {
        try await Self.withClient { server, holdfast in
            let task = Task {
                while !Task.isCancelled { await Task.yield() }
                try await holdfast.withLock("k") { _ in _ = Issue.record("the body ran") }
            }
            task.cancel()
            await #expect(throws: CancellationError.self) { try await task.value }
            #expect(server.lockRequests.isEmpty)
        }
    }

    @Test("A task canceled while holding a lock keeps the lock until its body returns")
    func canceledWhileHolding() async throws {
        try await Self.withClient { server, holdfast in
            let isHeld = AsyncLatch()
            let task = Task {
                try await holdfast.withLock("k") { _ in
                    isHeld.signal()
                    while !Task.isCancelled { await Task.yield() }
                    // The lock is still held during cleanup.
                    await Task { try? await Task.sleep(for: .milliseconds(100)) }.value
                    let holders = try server.participants().count
                    #expect(holders == 1)
                    return "cleaned up"
                }
            }
            await isHeld.wait()
            task.cancel()
            #expect(try await task.value == "cleaned up")
            try #expect(server.participants().isEmpty)
        }
    }

    @Test("Losing the lock cancels the body, and withLock throws")
    func lostLock() async throws {
        try await Self.withClient { server, holdfast in
            let locks = server.scriptLocks()
            let (isHeld, wasCanceled) = (AsyncLatch(), LockedValue(false))
            let task = Task {
                try await holdfast.withLock("k") { _ in
                    isHeld.signal()
                    while !Task.isCancelled { await Task.yield() }
                    wasCanceled.update { $0 = true }
                }
            }
            await isHeld.wait()
            try locks.loseLock()
            let failure = await #expect(throws: HoldfastError.self) { try await task.value }
            #expect(failure?.code == .lockLost)
            #expect(failure?.cause == "this host is being stopped")
            #expect(wasCanceled.value)
            #expect(!Task.isCancelled)
        }
    }

    @Test("A holder reconnects after an agent restart without interrupting its body")
    func holderReconnects() async throws {
        try await Self.withClient { server, holdfast in
            let (isHeld, mayFinish) = (AsyncLatch(), AsyncLatch())
            let task = Task {
                try await holdfast.withLock("k") { token in
                    isHeld.signal()
                    await mayFinish.wait()
                    #expect(!Task.isCancelled)
                    return token
                }
            }
            await isHeld.wait()
            let token = try server.participants().first?.token
            try server.restart()
            try await server.waitUntil("the holder to reconnect") { _ in
                server.lockRequests.count >= 2
            }
            #expect(server.lockRequests[1].id == server.lockRequests[0].nonce)
            mayFinish.signal()
            #expect(try await task.value.rawValue == token)
        }
    }

    @Test(
        "A holder is told if the restarted agent does not respond, and keeps its connection",
        .gateOnly)
    func holderReconnectsWithoutTimeout() async throws {
        let lease = Duration.seconds(20)
        try await Self.withClient(leaseDuration: lease) { server, _ in
            let holdfast = HoldfastClient(socket: server.socket, timeout: .seconds(5))
            let (isHeld, mayFinish) = (AsyncLatch(), AsyncLatch())
            // Use a dedicated executor. The request could time out while other tests occupy the
            // global one.
            let task = Task(executorPreference: PausableExecutor()) {
                try await holdfast.withLock("k") { _ in
                    isHeld.signal()
                    await mayFinish.wait()
                    #expect(Task.isCancelled)
                }
            }
            await isHeld.wait()
            server.ignore(.acquireLock)
            try server.restart()
            try await server.waitUntil("the holder to reconnect") { _ in
                server.lockRequests.count == 2
            }
            // Until the hard deadline, which is later than the client's timeout for any other response.
            try await Task.sleep(for: lease * 0.7)
            #expect(server.lockRequests.count == 2)
            #expect(try server.participants().count == 1)
            server.restore(.acquireLock)
            try server.restart()
            mayFinish.signal()
            let failure = await #expect(throws: HoldfastError.self) { try await task.value }
            #expect(failure?.code == .lockLost)
        }
    }

    @Test("A lock whose body returns while the agent is down is released after the restart")
    func releaseAfterAgentRestart() async throws {
        try await Self.withClient { server, holdfast in
            let (isHeld, mayFinish) = (AsyncLatch(), AsyncLatch())
            let task = Task {
                try await holdfast.withLock("k") { _ in
                    isHeld.signal()
                    await mayFinish.wait()
                }
            }
            await isHeld.wait()
            // A restarted agent does not know any holders until its guard has reported them.
            server.loseQuorum(for: .acquireLock)
            server.loseQuorum(for: .releaseLock)
            try server.restart()
            mayFinish.signal()
            try await Task.sleep(for: .milliseconds(300))
            #expect(try server.participants().count == 1)
            // The release needs no reconnection.
            server.restore(.releaseLock)
            try await task.value
            try #expect(server.participants().isEmpty)
        }
    }

    @Test("A waiter repeats its request after an agent restart")
    func waiterRequeues() async throws {
        try await Self.withClient { server, holdfast in
            let (isHeld, mayFinish) = (AsyncLatch(), AsyncLatch())
            async let holder = holdfast.withLock("k") { token in
                isHeld.signal()
                await mayFinish.wait()
                return token
            }
            await isHeld.wait()
            async let waiter = holdfast.withLock("k") { $0 }
            try await server.waitForParticipants(2)
            try server.restart()
            try await server.waitUntil("both tasks to reconnect") { _ in
                server.lockRequests.count >= 4
            }
            try await server.waitForParticipants(2)
            mayFinish.signal()
            let tokens = try await (holder, waiter)
            #expect(tokens.0 < tokens.1)
        }
    }

    @Test("An extremely long timeout is treated as no timeout")
    func hugeTimeout() async throws {
        try await Self.withClient { _, holdfast in
            let token = try await holdfast.withLock("k", wait: .seconds(Int64.max)) { $0 }
            #expect(token.rawValue > 0)
        }
    }

    @Test("A zero or elapsed timeout throws a busy error and leaves no waiter behind", .timed)
    func busy() async throws {
        try await Self.withClient { server, holdfast in
            let (isHeld, mayFinish) = (AsyncLatch(), AsyncLatch())
            async let holder: Void = holdfast.withLock("k") { _ in
                isHeld.signal()
                await mayFinish.wait()
            }
            await isHeld.wait()
            // The error names the holder only if the server replies within the wait.
            for wait in [
                Duration.zero, ReleaseGate.enforcesLimits ? .milliseconds(100) : .seconds(3),
            ] {
                let failure = await #expect(throws: HoldfastError.self) {
                    try await holdfast.withLock("k", wait: wait) { _ in }
                }
                #expect(failure?.code == .busy)
                #expect(failure?.outcome == .notCommitted)
                try await server.waitForParticipants(1)
                if wait > .zero {
                    let user = try #require(try server.participants().first?.user)
                    #expect(failure?.cause == "process \(getpid()) of user \(user) on h1 holds it")
                }
            }
            mayFinish.signal()
            try await holder
        }
    }

    @Test("Acquiring a lock inside its own body throws instead of deadlocking")
    func nestedAcquisition() async throws {
        try await Self.withClient { server, holdfast in
            let mayProceed = AsyncLatch()
            let laterTask = try await holdfast.withLock("k") { _ in
                let failure = await #expect(throws: HoldfastError.self) {
                    try await holdfast.withLock("k") { _ in }
                }
                #expect(failure?.code == .wouldDeadlock)
                try await holdfast.withLock("other") { _ in }
                return Task {
                    await mayProceed.wait()
                    // The lock that was held when this task started has been released.
                    return try await holdfast.withLock("k") { $0 }
                }
            }
            mayProceed.signal()
            #expect(try await laterTask.value.rawValue > 0)
        }
    }

    @Test("Canonically equivalent Unicode names are different locks")
    func namesAreNotNormalized() async throws {
        try await Self.withClient { _, holdfast in
            // The same lock would be busy, or be reported as a deadlock.
            try await holdfast.withLock("caf\u{E9}") { _ in
                try await holdfast.withLock("cafe\u{301}", wait: .zero) { _ in }
            }
        }
    }

    @Test("withLock throws if there is no quorum, there is no agent, or the key is invalid")
    func acquisitionErrors() async throws {
        try await Self.withClient { server, holdfast async throws in
            server.loseQuorum(for: .acquireLock)
            let failure = await #expect(throws: HoldfastError.self) {
                try await holdfast.withLock("k") { _ in }
            }
            #expect(failure?.code == .unavailable)
            #expect(failure?.outcome == .notCommitted)
            #expect(failure?.cause == "no quorum: 1 of 3 voters reachable")
            let invalid = await #expect(throws: HoldfastError.self) {
                try await holdfast.withLock("a\nb") { _ in }
            }
            #expect(invalid?.code == .invalidRequest)
            let agentless = HoldfastClient(socket: server.directory + "/nobody")
            let unreachable = await #expect(throws: HoldfastError.self) {
                try await agentless.withLock("k") { _ in }
            }
            #expect(unreachable?.code == .unreachable)
            #expect(unreachable?.outcome == .notCommitted)
        }
    }
}
