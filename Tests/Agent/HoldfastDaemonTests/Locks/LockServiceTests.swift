import Glibc
import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import HoldfastJSON
import HoldfastJSONEncoder
import HoldfastNode
import HoldfastRecords
import HoldfastServer
import HoldfastSessions
import NIOCore
import Testing

@testable import HoldfastDaemon

@Suite("Lock service", .timeLimit(.minutes(10)))
struct LockServiceTests {
    private static let nonce = Identifier128(high: 1, low: 2)
    private static var caller: LockClientIdentity {
        LockClientIdentity(
            APIClientIdentity(userID: getuid(), groupID: getgid()), isOperator: false)
    }

    /// Repeats `update` for the service's first lock request until `isDelivered` returns `true`,
    /// and then calls `body`.
    ///
    /// The service ignores updates until it has validated the request on another thread.
    private static func deliver(
        _ update: LockUpdate, to locks: LockService, on client: APILoopNodeClient,
        until isDelivered: @escaping () -> Bool,
        then body: @escaping () -> Void
    ) {
        locks.handle(update, for: 1)
        guard !isDelivered() else { return body() }
        client.loop.assumeIsolated().scheduleTask(in: .milliseconds(1)) {
            Self.deliver(update, to: locks, on: client, until: isDelivered, then: body)
        }
    }

    /// Requests a lock, injects an update that grants it, and calls `body` before the node
    /// processes any follow-up request.
    ///
    /// Returns the text with which `body` completes its promise.
    private static func withHeldLock(
        _ scope: AcquireLockRequest.Scope,
        _ body:
            @escaping @Sendable (
                LockService, Key, _ cancel: Cancellation, EventLoopPromise<String>
            ) -> Void
    ) throws -> String {
        let host = try SingleHostCluster()
        let key = try Key("k")
        let outcome: String = try host.run { client, promise in
            client.request(.read(key)) { _ in
                let locks = host.services(of: client).locks
                var isDelivered = false
                let cancel = locks.lock(
                    key, AcquireLockRequest(pid: getpid(), scope: scope),
                    by: APIClientIdentity(userID: getuid(), groupID: getgid(), processID: getpid())
                ) { _ in isDelivered = true }
                Self.deliver(
                    .held(Self.nonce, 7, .group), to: locks, on: client, until: { isDelivered }
                ) {
                    body(locks, key, cancel, promise)
                }
                // This timeout also keeps the service alive as long as the host.
                host.loop.assumeIsolated().scheduleTask(in: .seconds(30)) {
                    promise.succeed("no response from \(locks)")
                }
            }
        }
        try host.shutDown()
        return outcome
    }

    @Test("An unlock request gets its response even if the holder disconnects meanwhile")
    func disconnectDuringUnlock() throws {
        let outcome = try Self.withHeldLock(.connection) { locks, key, cancel, promise in
            locks.unlock(key, id: Self.nonce.description, by: Self.caller) { result in
                promise.succeed("\(result.map(\.state))")
            }
            cancel()
        }
        #expect(outcome == "\(Result<LockDocument.State, APIFailure>.success(.released))")
    }

    @Test("C13: Only the owner or an operator can release a lock", arguments: [false, true])
    func otherUser(isOperator: Bool) throws {
        let outcome = try Self.withHeldLock(.connection) { locks, key, _, promise in
            var records: [AuditRecord] = []
            let caller = LockClientIdentity(
                APIClientIdentity(userID: getuid() + 1, groupID: 1), isOperator: isOperator,
                auditor: Auditor { records.append($0) })
            locks.unlock(key, id: Self.nonce.description, by: caller) { result in
                guard case .failure(let failure) = result else {
                    return promise.succeed("released, \(records.count) audited")
                }
                promise.succeed("\(failure.status), \(records.count) audited")
            }
        }
        #expect(outcome == (isOperator ? "released, 1 audited" : "403, 0 audited"))
    }

    @Test("C13: The agent generates each request's ID, which hides the node's random state")
    func randomIDs() throws {
        let ids = try (0..<2).map { _ in
            try LockService.validate(
                Key("k"), AcquireLockRequest(pid: getpid(), scope: .connection)
            )
            .fallbackNonce
        }
        #expect(Set(ids.compactMap(\.self)).count == 2)
    }

    @Test("An inspection is reused only for the same client, and while its processes are alive")
    func cachedInspection() throws {
        var holder: pid_t = 0
        let arguments: [UnsafeMutablePointer<CChar>?] = [strdup("sleep"), strdup("60"), nil]
        defer { for argument in arguments { free(argument) } }
        try #require(posix_spawn(&holder, "/bin/sleep", nil, nil, arguments, nil) == 0)
        defer {
            kill(holder, SIGKILL)
            waitpid(holder, nil, 0)
        }
        let peer = APIClientIdentity(userID: getuid(), groupID: getgid(), processID: getpid())
        let requester = try LockService.inspect(
            Key("k"), AcquireLockRequest(pid: holder, scope: .connection), peer)
        var cache = LockRequesterCache()
        cache.insert(requester, peer: peer, holderID: holder)
        #expect(cache.requester(peer, holderID: holder)?.ancestors.first == getpid())
        #expect(cache.requester(peer, holderID: getpid()) == nil)
        var other = peer
        other.userID += 1
        #expect(cache.requester(other, holderID: holder) == nil)

        // The holding process has changed its user since this inspection.
        let earlier = LockRequester(
            processID: holder, startTicks: requester.startTicks,
            owner: LockOwner(userID: other.userID, name: nil, isPrivileged: false), ancestors: [],
            pidfds: requester.pidfds)
        cache.insert(earlier, peer: other, holderID: holder)
        #expect(cache.requester(other, holderID: holder) == nil)

        // A zombie keeps its PID and its directory in /proc, so only the pidfd shows the exit.
        kill(holder, SIGKILL)
        var exit = siginfo_t()
        try #require(waitid(P_PID, id_t(holder), &exit, WEXITED | WNOWAIT) == 0)
        #expect(cache.requester(peer, holderID: holder) == nil)
    }

    @Test("C13: While many tombstones exist, each user gets one new lock name per second")
    func throttle() {
        var throttle = LockNameThrottle()
        func admit(_ user: UInt32, _ tombstones: Int, of records: Int, at second: UInt64) -> Bool {
            throttle.admit(
                user, tombstones: tombstones, records: records,
                at: .uptimeNanoseconds(second * 1_000_000_000))
        }
        let many = LockNameThrottle.tombstoneLimit + 1
        let results = [
            admit(1, many, of: many, at: 1), admit(1, many, of: many, at: 1),
            admit(2, many, of: many, at: 1), admit(1, many - 1, of: many, at: 1),
            admit(1, many, of: many * 3, at: 1), admit(1, many, of: many, at: 2),
        ]
        #expect(results == [true, false, true, true, true, true])
    }

    @Test("Releasing a command-scoped lock by its ID is rejected at once, with the reason")
    func unlockCommandScope() throws {
        let outcome = try Self.withHeldLock(.command) { locks, key, _, promise in
            locks.unlock(key, id: Self.nonce.description, by: Self.caller) { result in
                guard case .failure(let failure) = result else {
                    return promise.succeed("released")
                }
                promise.succeed("\(failure.status): \(failure.why)")
            }
        }
        #expect(
            outcome == "409: the lock is held until its process and all descendants have exited")
    }

    @Test("A waiter receives its queue position and the holders, but not the other waiters")
    func longQueue() throws {
        let host = try SingleHostCluster()
        let key = try Key("k")
        let document: LockDocument = try host.run { client, promise in
            let locks = host.services(of: client).locks
            let queueEntry = LockQueueEntry(
                session: SessionID(host: SingleHostCluster.host, epoch: 1), nonce: Self.nonce,
                processID: 5, since: WallTime(milliseconds: 0))
            var isDelivered = false
            let cancel = locks.lock(
                key, AcquireLockRequest(pid: getpid(), scope: .connection),
                by: APIClientIdentity(userID: getuid(), groupID: getgid(), processID: getpid())
            ) { signal in
                isDelivered = true
                if case .element(let document) = signal { promise.succeed(document) }
            }
            let lock = LockState(
                permits: 1,
                holders: [LockHolder(queueEntry: queueEntry, token: 3, since: queueEntry.since)],
                waiters: Array(repeating: queueEntry, count: Limits.lockWaiterCount))
            Self.deliver(.queued(ahead: 999, lock), to: locks, on: client, until: { isDelivered }) {
                withExtendedLifetime(locks) { cancel() }
            }
        }
        #expect(document.ahead == 999)
        #expect(document.lock?.holders.map(\.pid) == [5])
        #expect(try JSON.encode(document).count < 500)
        try host.shutDown()
    }
}
