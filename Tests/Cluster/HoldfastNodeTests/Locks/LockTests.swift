import HoldfastCore
import HoldfastGuardCore
import HoldfastPaxos
import HoldfastRecords
import Testing

@testable import HoldfastNode

/// Tests clients on several hosts that contend for one lock, using fake guards.
@Suite("Locks across hosts")
struct LockTests {
    private static let key = makeKey("lock")

    private static func makeKey(_ text: String) -> Key {
        do { return try Key(text) } catch { preconditionFailure("\(error)") }
    }

    private static func request(_ process: Int32, hold: ProcessAttachmentMode = .treeImmediately)
        -> LockRequest
    {
        LockRequest(key: Self.key, processID: process, startTime: 1, hold: hold)
    }

    private static func requestLock(
        _ cluster: inout TestCluster, _ id: LockID, at host: Int,
        hold: ProcessAttachmentMode = .treeImmediately
    ) {
        cluster.deliver(
            .lock(.requested(id, Self.request(Int32(id) + 100, hold: hold))),
            to: TestCluster.names[host],
            after: .zero)
    }

    private static func nonce(_ id: LockID, _ cluster: TestCluster) -> Nonce? {
        cluster.lockUpdates.compactMap { _, other, update -> Nonce? in
            guard other == id, case .held(let nonce, _, _) = update else { return nil }
            return nonce
        }.first
    }

    private static func wasGranted(_ id: LockID, _ cluster: TestCluster) -> Bool {
        Self.nonce(id, cluster) != nil
    }

    private static func exitHolder(_ id: LockID, at host: Int, _ cluster: inout TestCluster) {
        let name = TestCluster.names[host]
        guard let nonce = Self.nonce(id, cluster) else { return }
        for report in cluster.hosts[name]?.guardProcess?.endAttachment(nonce) ?? [] {
            cluster.deliver(.guardReported(report), to: name, after: .milliseconds(1))
        }
    }

    @Test("C2: A lock holder is not rejected because the responses to its proposal were lost")
    func holderSurvivesLostResponses() throws {
        var cluster = try TestCluster.serving()
        let (a, register, isProposed) = (
            TestCluster.names[0], RegisterID.key(Self.key), SharedFlag()
        )
        cluster.shouldDeliver = { envelope, from, to in
            if from == a, case .accept(_, register, _, _) = envelope.message {
                isProposed.isSet = true
            }
            guard to == a, isProposed.isSet else { return true }
            switch envelope.message {
            case .promise, .accepted, .nack: return false
            default: return true
            }
        }
        Self.requestLock(&cluster, 1, at: 0)
        cluster.run(for: .seconds(1))
        #expect(Self.wasGranted(1, cluster))
        Self.requestLock(&cluster, 2, at: 1)
        cluster.run(for: .seconds(8))
        #expect(!Self.wasGranted(2, cluster))
        let isRefused = cluster.lockUpdates.contains { _, id, update in
            if id == 1, case .refused = update { true } else { false }
        }
        #expect(!isRefused)
    }

    @Test(
        """
        P9: A request that was already proposed is not rejected from the primary's knowledge \
        alone
        """)
    func proposedRequestIgnoresPrimaryRejection() throws {
        var cluster = try TestCluster.serving()
        let (a, b, c) = (TestCluster.names[0], TestCluster.names[1], TestCluster.names[2])
        let job = (0..<100).lazy.map { Self.makeKey("lock\($0)") }.first { key in
            b
                == TestCluster.names.max {
                    (StableHash.of(key.text, $0.text), $0) < (StableHash.of(key.text, $1.text), $1)
                }
        }
        let key = try #require(job)
        let recorder = MessageRecorder()
        cluster.shouldDeliver = recorder.isolating(a)
        var request = LockRequest(key: key, processID: 101, startTime: 1, hold: .treeImmediately)
        request.waits = false
        cluster.deliver(.lock(.requested(1, request)), to: a, after: .zero)
        cluster.run(for: .milliseconds(20))
        func newest() throws -> (attempt: UInt64, Ballot) {
            let prepared = recorder.messages.compactMap { sent -> (UInt64, Ballot)? in
                guard sent.from == a,
                    case .prepare(let attempt, .key(key), let ballot) = sent.message
                else { return nil }
                return (attempt, ballot)
            }
            return try #require(prepared.last)
        }
        let first = try newest()
        cluster.inject(.promise(attempt: first.attempt, accepted: nil), from: c, to: a)
        cluster.run(for: .milliseconds(20))
        let rival = Ballot(counter: cluster.baseCounter + 9, incarnation: 1)
        for voter in [b, c] {
            cluster.inject(.nack(attempt: first.attempt, promised: rival), from: voter, to: a)
        }
        cluster.run(for: .milliseconds(20))
        let forward = try #require(
            recorder.messages.compactMap { sent -> (attempt: UInt64, through: UInt64)? in
                guard case .forward(let attempt, key, _, let limits) = sent.message else {
                    return nil
                }
                return (attempt, limits.through)
            }.last)
        cluster.inject(
            .forwardResponse(attempt: forward.attempt, .refused(.held, nil)), from: b, to: a)
        cluster.run(for: .milliseconds(20))
        #expect(cluster.lockUpdates.isEmpty)
        #expect(try newest().1.counter > forward.through)
    }

    @Test("C4: A waiter that was partitioned gets into a queue that is never idle")
    func partitionedWaiterJoinsBusyQueue() throws {
        var cluster = try TestCluster.serving(lease: .defaults(leaseDuration: .seconds(3)))
        let (c, isPartitioned) = (TestCluster.names[2], SharedFlag())
        cluster.shouldDeliver = { _, from, to in !isPartitioned.isSet || from != c && to != c }
        var rival: LockID = 100
        func contend(for rounds: Int) {
            for _ in 0..<rounds {
                rival += 1
                Self.requestLock(&cluster, rival, at: Int(rival % 2))
                cluster.run(for: .milliseconds(50))
                Self.exitHolder(rival, at: Int(rival % 2), &cluster)
                cluster.run(for: .milliseconds(50))
            }
        }
        // The host's next change skips the prepare phase, so the host cannot rule out that it was
        // chosen.
        Self.requestLock(&cluster, 1, at: 2)
        cluster.run(for: .milliseconds(50))
        Self.exitHolder(1, at: 2, &cluster)
        cluster.run(for: .milliseconds(50))
        isPartitioned.isSet = true
        Self.requestLock(&cluster, 2, at: 2)
        // The host returns with a new session, and its earlier proposal has no effect.
        contend(for: 35)
        isPartitioned.isSet = false
        contend(for: 30)
        let isGranted = Self.wasGranted(2, cluster)
        #expect(isGranted)
    }

    @Test("A request fails instead of waiting on a host that cannot open a session")
    func requestFailsWithoutSession() throws {
        var cluster = try TestCluster.serving(lease: .defaults(leaseDuration: .seconds(3)))
        let (c, isPartitioned, isSessionBlocked) = (
            TestCluster.names[2], SharedFlag(), SharedFlag()
        )
        cluster.shouldDeliver = { envelope, from, to in
            if isSessionBlocked.isSet, from == c,
                case .accept(_, let register, _, _) = envelope.message,
                register == .session(of: c)
            {
                return false
            }
            return !isPartitioned.isSet || from != c && to != c
        }
        isPartitioned.isSet = true
        Self.requestLock(&cluster, 1, at: 2)
        cluster.run(for: .milliseconds(3500))
        isSessionBlocked.isSet = true
        isPartitioned.isSet = false
        cluster.run(for: .seconds(4))
        let isRefused = cluster.lockUpdates.contains { _, id, update in
            if id == 1, case .refused(.noQuorum) = update { true } else { false }
        }
        #expect(isRefused)
    }

    @Test("C4: A lock passes between hosts in request order, within milliseconds")
    func grantsInRequestOrder() throws {
        var cluster = try TestCluster.serving()
        for id in LockID(1)...4 {
            Self.requestLock(&cluster, id, at: Int(id) % 3)
            cluster.run(for: .milliseconds(50))
        }
        #expect((1...4).filter { Self.wasGranted($0, cluster) } == [1])
        for id in LockID(1)...3 {
            Self.exitHolder(id, at: Int(id) % 3, &cluster)
            cluster.run(for: .milliseconds(50))
            #expect((1...4).filter { Self.wasGranted($0, cluster) } == Array(1...(id + 1)))
        }
        let released = cluster.lockUpdates.filter { $0.update == .released }.map(\.id)
        #expect(released == [1, 2, 3])
    }

    @Test("C4: A waiter that gives up leaves the queue and is never granted the lock")
    func abandonedWaiterLeavesQueue() throws {
        var cluster = try TestCluster.serving()
        Self.requestLock(&cluster, 1, at: 0)
        cluster.run(for: .milliseconds(50))
        Self.requestLock(&cluster, 2, at: 1)
        cluster.run(for: .milliseconds(50))
        Self.requestLock(&cluster, 3, at: 2)
        cluster.run(for: .milliseconds(50))
        cluster.deliver(.lock(.abandoned(2)), to: TestCluster.names[1], after: .zero)
        cluster.run(for: .milliseconds(50))
        Self.exitHolder(1, at: 0, &cluster)
        cluster.run(for: .milliseconds(50))
        #expect(!Self.wasGranted(2, cluster))
        #expect(Self.wasGranted(3, cluster))
        #expect(cluster.hosts[TestCluster.names[1]]?.guardProcess?.attachments.isEmpty == true)
    }

    @Test("C2: A request that an earlier agent made is released if no client knows it")
    func orphanedRequestIsReleased() throws {
        var cluster = try TestCluster.serving()
        Self.requestLock(&cluster, 1, at: 0)
        cluster.run(for: .milliseconds(50))
        Self.requestLock(&cluster, 2, at: 1)
        cluster.run(for: .milliseconds(50))
        Self.requestLock(&cluster, 3, at: 2)
        cluster.run(for: .milliseconds(50))
        cluster.crashAgent(TestCluster.names[1])
        cluster.start(TestCluster.names[1])
        cluster.run(for: .seconds(3))
        Self.exitHolder(1, at: 0, &cluster)
        cluster.run(for: .seconds(2))
        #expect(Self.wasGranted(3, cluster))
    }

    @Test("G7: A holder keeps its lock across an agent restart, and the new agent releases it")
    func newAgentAdoptsHolder() throws {
        var cluster = try TestCluster.serving()
        Self.requestLock(&cluster, 1, at: 0)
        cluster.run(for: .milliseconds(50))
        Self.requestLock(&cluster, 2, at: 1)
        cluster.run(for: .milliseconds(50))
        cluster.crashAgent(TestCluster.names[0])
        cluster.start(TestCluster.names[0])
        cluster.run(for: .seconds(3))
        #expect(!Self.wasGranted(2, cluster))
        Self.exitHolder(1, at: 0, &cluster)
        cluster.run(for: .seconds(1))
        #expect(Self.wasGranted(2, cluster))
    }

    @Test(
        "S10: After a guard dies, the session is not released if a holder had no cgroup"
    )
    func uncontainedHolderDelaysSessionRelease() throws {
        for containment in [Containment.cgroup, .group] {
            var cluster = try TestCluster.serving()
            let host = TestCluster.names[0]
            cluster.hosts[host]?.guardProcess?.attachmentContainment = containment
            Self.requestLock(&cluster, 1, at: 0, hold: .processOnly)
            cluster.run(for: .milliseconds(50))
            #expect(Self.wasGranted(1, cluster))
            cluster.replaceGuard(host)
            cluster.run(for: .seconds(2))
            // The next guard proves that a holder in a cgroup is dead by emptying the cgroup.
            // Otherwise the host waits for T.
            #expect(cluster.isServing(host) == (containment == .cgroup))
            cluster.run(for: .seconds(12))
            #expect(cluster.isServing(host))
            #expect(cluster.lockUpdates.contains { $0.id == 1 && $0.update == .lost(.unknown) })
        }
    }

    @Test("A single-process holder survives its agent, and can release with or without resuming")
    func processHolderSurvivesAgent() throws {
        for comesBack in [true, false] {
            var cluster = try TestCluster.serving()
            Self.requestLock(&cluster, 1, at: 0, hold: .processOnly)
            cluster.run(for: .milliseconds(50))
            let nonce = try #require(Self.nonce(1, cluster))
            let host = TestCluster.names[0]
            cluster.crashAgent(host)
            cluster.start(host)
            cluster.run(for: .seconds(2))
            if comesBack {
                var request = Self.request(101, hold: .processOnly)
                request.resumes = nonce
                cluster.deliver(.lock(.requested(7, request)), to: host, after: .zero)
            }
            cluster.run(for: .seconds(12))
            #expect(Self.wasGranted(7, cluster) == comesBack)
            #expect(cluster.hosts[host]?.guardProcess?.attachments[nonce] != nil)
            let release: LockEvent =
                comesBack ? .releaseRequested(7) : .releaseRequestedByID(7, Self.key, nonce)
            cluster.deliver(.lock(release), to: host, after: .zero)
            cluster.run(for: .seconds(1))
            #expect(cluster.lockUpdates.contains { $0.id == 7 && $0.update == .released })
            #expect(cluster.hosts[host]?.guardProcess?.attachments[nonce] == nil)
        }
    }

    @Test("C2: A request leaves the queue immediately if the guard rejects its process")
    func guardRejectionReleasesLock() throws {
        var cluster = try TestCluster.serving()
        let host = TestCluster.names[0]
        cluster.hosts[host]?.guardProcess?.rejectsAttachments = true
        Self.requestLock(&cluster, 1, at: 0, hold: .processOnly)
        cluster.run(for: .milliseconds(50))
        #expect(cluster.lockUpdates.contains { $0.id == 1 && $0.update == .refused(.processGone) })
        #expect(!Self.wasGranted(1, cluster))
        Self.requestLock(&cluster, 2, at: 1)
        cluster.run(for: .milliseconds(50))
        #expect(Self.wasGranted(2, cluster))
    }

    private static let chosenNonce = Nonce(high: 4, low: 2)

    /// Requests the lock with a nonce that the client has chosen.
    private static func requestLock(
        _ cluster: inout TestCluster, _ id: LockID, at host: Int, under nonce: Nonce,
        hold: ProcessAttachmentMode = .treeImmediately
    ) {
        var request = Self.request(Int32(id) + 100, hold: hold)
        request.nonce = nonce
        cluster.deliver(.lock(.requested(id, request)), to: TestCluster.names[host], after: .zero)
    }

    @Test(
        "C1: A request with the nonce of a holder on another host does not affect that holder",
        arguments: [ProcessAttachmentMode.treeImmediately, .processOnly])
    func reusedNonceCannotStealLock(hold: ProcessAttachmentMode) throws {
        var cluster = try TestCluster.serving()
        Self.requestLock(&cluster, 1, at: 0, under: Self.chosenNonce)
        cluster.run(for: .milliseconds(50))
        Self.requestLock(&cluster, 2, at: 1, under: Self.chosenNonce, hold: hold)
        cluster.run(for: .milliseconds(50))
        Self.requestLock(&cluster, 3, at: 2)
        cluster.run(for: .seconds(8))
        #expect((1...3).filter { Self.wasGranted($0, cluster) } == [1])
        let isRefused = cluster.lockUpdates.contains { _, id, update in
            if id == 2, case .refused(.busy) = update { true } else { false }
        }
        #expect(isRefused)
        let attachments = cluster.hosts[TestCluster.names[0]]?.guardProcess?.attachments
        #expect(attachments?[Self.chosenNonce]?.token != nil)
        Self.exitHolder(1, at: 0, &cluster)
        cluster.run(for: .milliseconds(50))
        #expect((1...3).filter { Self.wasGranted($0, cluster) } == [1, 3])
    }

    @Test("G7: A new agent rejects a request that reuses the nonce of an attached holder")
    func reusedNonceAfterAgentRestart() throws {
        var cluster = try TestCluster.serving()
        let host = TestCluster.names[0]
        Self.requestLock(&cluster, 1, at: 0, under: Self.chosenNonce)
        cluster.run(for: .milliseconds(50))
        cluster.crashAgent(host)
        cluster.start(host)
        Self.requestLock(&cluster, 2, at: 0, under: Self.chosenNonce)
        cluster.run(for: .seconds(3))
        #expect(cluster.lockUpdates.last?.update == .refused(.busy(nil)))
        #expect(cluster.hosts[host]?.guardProcess?.attachments[Self.chosenNonce]?.processID == 101)
        Self.requestLock(&cluster, 3, at: 1)
        cluster.run(for: .seconds(1))
        #expect(!Self.wasGranted(3, cluster))
        Self.exitHolder(1, at: 0, &cluster)
        cluster.run(for: .seconds(1))
        #expect(Self.wasGranted(3, cluster))
    }

    @Test(
        "C1: A host kills a holder when the chosen record no longer names it",
        arguments: ["no holder", "lower token", "other host", "other nonce"])
    func holderIsKilledWhenLockIsReassigned(difference: String) throws {
        var cluster = try TestCluster.serving()
        let (host, other) = (TestCluster.names[0], TestCluster.names[1])
        Self.requestLock(&cluster, 1, at: 0)
        cluster.run(for: .milliseconds(50))
        let cached = try #require(cluster.cachedRecord(Self.key, on: host))
        let nonce = try #require(Self.nonce(1, cluster))
        var changed = cached
        switch difference {
        case "no holder": changed.lock = nil
        case "lower token": (changed.lock, changed.token) = (nil, cached.token - 1)
        case "other host": changed.lock?.holders[0].queueEntry.session.host = other
        default: changed.lock?.holders[0].queueEntry.nonce = Nonce(high: 4, low: 2)
        }
        for (offset, record) in [cached, changed].enumerated() {
            let ballot = Ballot(counter: cached.token + 1000 + UInt64(offset), incarnation: 1)
            cluster.inject(
                .chosen(.key(Self.key), Accepted(ballot: ballot, value: record.bytes)),
                from: other, to: host)
            cluster.run(for: .milliseconds(20))
            #expect(cluster.hosts[host]?.guardProcess?.killed.contains(nonce) == (offset == 1))
        }
        #expect(cluster.lockUpdates.last?.update == .lost(.requested))
    }

    @Test("G5: A client is not granted the lock until the guard has attached its process")
    func grantWaitsForAttachment() throws {
        var cluster = try TestCluster.serving()
        let host = TestCluster.names[0]
        cluster.hosts[host]?.guardProcess?.ignoresAttachments = true
        Self.requestLock(&cluster, 1, at: 0, hold: .processOnly)
        cluster.run(for: .milliseconds(50))
        let record = cluster.hosts[host]?.node?.value.cache.keys[Self.key]?.record
        let nonce = try #require(record?.lock?.holders.first?.queueEntry.nonce)
        #expect(!Self.wasGranted(1, cluster))
        cluster.deliver(
            .guardReported(.attachment(.attached(nonce, .group))), to: host, after: .zero)
        cluster.run(for: .milliseconds(50))
        // The guard never attached the process, so it reports the attachment as unknown.
        #expect(!Self.wasGranted(1, cluster))
        Self.requestLock(&cluster, 2, at: 1)
        cluster.run(for: .seconds(1))
        #expect(Self.wasGranted(2, cluster))
    }
}
