import HoldfastCore
import HoldfastGuardCore
import HoldfastRecords
import MemoryGuard
import Testing

@testable import HoldfastNode

/// Tests locks on hosts whose guard dies, disconnects or stops responding.
@Suite("Interaction of locks with the guard")
struct LockGuardTests {
    private static let lock = key("lock")
    private static let host = name("a")
    private static let other = name("b")

    private static func requestLock(
        _ cluster: inout TestCluster, _ id: LockID, at host: HostName, hold: ProcessAttachmentMode
    ) {
        let request = LockRequest(
            key: Self.lock, processID: Int32(id) + 100, startTime: 1, hold: hold)
        cluster.deliver(.lock(.requested(id, request)), to: host, after: .zero)
        cluster.run(for: .milliseconds(50))
    }

    private static func updates(_ id: LockID, _ cluster: TestCluster) -> [LockUpdate] {
        cluster.lockUpdates.filter { $0.id == id }.map(\.update)
    }

    private static func holds(_ id: LockID, _ cluster: TestCluster) -> Bool {
        Self.updates(id, cluster).contains { if case .held = $0 { true } else { false } }
    }

    @Test("C29: A record from before a local grant revokes no entry, because a holder may keep it")
    func oldRecord() throws {
        var cluster = try TestCluster.serving()
        for (id, host) in [(1, Self.other), (2, Self.host), (3, Self.host)] as [(LockID, HostName)]
        {
            Self.requestLock(&cluster, id, at: host, hold: .processOnly)
        }
        let old = try #require(cluster.hosts[Self.host]?.node?.value.learner.keys[Self.lock])
        cluster.deliver(.lock(.releaseRequested(2)), to: Self.host, after: .zero)
        cluster.deliver(.lock(.releaseRequested(1)), to: Self.other, after: .milliseconds(500))
        cluster.run(for: .seconds(2))
        var node = try #require(cluster.hosts[Self.host]?.node)
        #expect(Self.holds(3, cluster) && old.record.lock?.waiters.count == 2)
        node.value.reconcileLock(Self.lock, old)
        for case .sendToGuard(let request) in node.value.outbox.popEffects() {
            Issue.record("the agent sends \(request)")
        }
    }

    @Test(
        "A waiter is rejected if its guard stays down, and keeps waiting if the guard returns",
        arguments: [ProcessAttachmentMode.treeImmediately, .processOnly])
    func waiterOutlastsShortGuardOutage(hold: ProcessAttachmentMode) throws {
        for comesBack in [false, true] {
            var cluster = try TestCluster.serving()
            Self.requestLock(&cluster, 1, at: Self.other, hold: .processOnly)
            Self.requestLock(&cluster, 2, at: Self.host, hold: hold)
            cluster.killGuard(Self.host)
            cluster.run(for: .seconds(3))
            #expect(!Self.updates(2, cluster).contains(.refused(.guardUnavailable)))
            if comesBack {
                cluster.hosts[Self.host]?.guardProcess = MemoryGuard()
                cluster.reconnectGuard(Self.host, after: .zero)
            }
            cluster.run(for: .seconds(4))
            #expect(Self.updates(2, cluster).contains(.refused(.guardUnavailable)) == !comesBack)
            cluster.run(for: .seconds(12))
            cluster.deliver(.lock(.releaseRequested(1)), to: Self.other, after: .zero)
            cluster.run(for: .seconds(2))
            #expect(Self.holds(2, cluster) == comesBack)
        }
    }

    @Test(
        "A request fails while the guard is unresponsive, and never acquires the lock later",
        arguments: [ProcessAttachmentMode.treeImmediately, .processOnly])
    func unresponsiveGuardRejectsRequest(hold: ProcessAttachmentMode) throws {
        var cluster = try TestCluster.serving()
        cluster.hosts[Self.host]?.guardProcess?.ignoresAttachments = true
        Self.requestLock(&cluster, 1, at: Self.host, hold: hold)
        cluster.run(for: .seconds(8))
        #expect(Self.updates(1, cluster).contains(.refused(.guardUnavailable)))
        cluster.hosts[Self.host]?.guardProcess?.ignoresAttachments = false
        Self.requestLock(&cluster, 2, at: Self.host, hold: hold)
        cluster.run(for: .seconds(2))
        #expect(!Self.holds(1, cluster) && Self.holds(2, cluster))
    }

    @Test("A request on a host without a guard reports the missing guard, not a lost quorum")
    func missingGuardIsReported() throws {
        var cluster = try TestCluster.serving()
        cluster.killGuard(Self.host)
        cluster.run(for: .milliseconds(50))
        Self.requestLock(&cluster, 1, at: Self.host, hold: .treeImmediately)
        cluster.run(for: .seconds(6))
        #expect(Self.updates(1, cluster) == [.refused(.guardUnavailable)])
    }

    @Test(
        "S10: After a guard dies, a lock held without a cgroup moves only when the session ends",
        arguments: [ProcessAttachmentMode.treeImmediately, .processOnly],
        [Containment.cgroup, .group])
    func uncontainedHolderWaitsForExpiry(hold: ProcessAttachmentMode, containment: Containment)
        throws
    {
        var cluster = try TestCluster.serving()
        cluster.hosts[Self.host]?.guardProcess?.attachmentContainment = containment
        Self.requestLock(&cluster, 1, at: Self.host, hold: hold)
        Self.requestLock(&cluster, 2, at: Self.other, hold: .treeImmediately)
        cluster.replaceGuard(Self.host)
        cluster.run(for: .seconds(2))
        #expect(Self.updates(1, cluster).contains(.lost(.unknown)))
        // A holder in a cgroup is known to be dead, because the next guard has emptied the cgroup.
        #expect(Self.holds(2, cluster) == (containment == .cgroup))
        cluster.run(for: .seconds(12))
        #expect(Self.holds(2, cluster))
        #expect(cluster.hosts[Self.host]?.node?.value.locks.attempts.count == 0)
    }

    @Test("A holder that releases while the guard is disconnected is detached later, not killed")
    func releaseDuringDisconnectDoesNotKill() throws {
        var cluster = try TestCluster.serving()
        Self.requestLock(&cluster, 1, at: Self.host, hold: .processOnly)
        cluster.deliver(.lock(.releaseRequested(1)), to: Self.host, after: .milliseconds(20))
        cluster.reconnectGuard(Self.host, after: .milliseconds(50))
        cluster.run(for: .seconds(2))
        #expect(Self.updates(1, cluster).last == .released)
        #expect(cluster.hosts[Self.host]?.guardProcess?.killed.isEmpty == true)
        #expect(cluster.hosts[Self.host]?.guardProcess?.attachments.isEmpty == true)
    }

    @Test("A holder that exits while its guard re-executes has released the lock, not lost it")
    func exitDuringGuardReexecIsRelease() throws {
        for isFenced in [false, true] {
            var cluster = try TestCluster.serving()
            Self.requestLock(&cluster, 1, at: Self.host, hold: .treeImmediately)
            #expect(Self.holds(1, cluster))
            cluster.deliver(.guardLost(isDead: false), to: Self.host, after: .zero)
            cluster.run(for: .milliseconds(10))
            let held = try #require(cluster.hosts[Self.host]?.guardProcess?.attachments.keys.first)
            _ = cluster.hosts[Self.host]?.guardProcess?.endAttachment(held)
            cluster.editGreeting = {
                guard case .hello(var hello) = $0[0] else { return }
                hello.isFenced = isFenced
                $0[0] = .hello(hello)
            }
            cluster.reconnectGuard(Self.host, after: .zero)
            cluster.run(for: .seconds(2))
            #expect(Self.updates(1, cluster).last == (isFenced ? .lost(.fenced) : .released))
        }
    }

    @Test(
        """
        A surviving process keeps the lock under its own PID, unless the lock ends with its \
        parent
        """)
    func survivorKeepsLock() throws {
        for endsWithProcess in [false, true] {
            var cluster = try TestCluster.serving()
            Self.requestLock(&cluster, 1, at: Self.host, hold: .treeImmediately)
            Self.requestLock(&cluster, 2, at: Self.other, hold: .treeImmediately)
            let attachments = cluster.hosts[Self.host]?.guardProcess?.attachments
            var present = try #require(attachments?.values.first)
            if endsWithProcess {
                cluster.deliver(
                    .lock(.endsWithProcess(try Key(present.key), present.attachment)),
                    to: Self.host, after: .zero)
            }
            present.processID = 4711
            cluster.deliver(
                .guardReported(.attachment(.live(present))), to: Self.host,
                after: .milliseconds(1))
            cluster.run(for: .seconds(1))
            let survivorUpdate = LockUpdate.heldBySurvivor(present.attachment, processID: 4711)
            #expect(Self.updates(1, cluster).last == (endsWithProcess ? .released : survivorUpdate))
            #expect(Self.holds(2, cluster) == endsWithProcess)
            #expect(cluster.hosts[Self.host]?.guardProcess?.killed.isEmpty == true)
            let lock = cluster.hosts[Self.other]?.node?.value.cache.keys[Self.lock]?.record.lock
            #expect(lock?.holders.first?.queueEntry.processID == (endsWithProcess ? 102 : 4711))
        }
    }

    @Test(
        "A request to end a lock with its process works before a new agent has adopted the holder")
    func endsWithProcessAfterRestart() throws {
        var cluster = try TestCluster.serving()
        Self.requestLock(&cluster, 1, at: Self.host, hold: .treeImmediately)
        Self.requestLock(&cluster, 2, at: Self.other, hold: .treeImmediately)
        let attachments = cluster.hosts[Self.host]?.guardProcess?.attachments
        var present = try #require(attachments?.values.first)
        cluster.crashAgent(Self.host)
        cluster.start(Self.host)
        cluster.deliver(
            .lock(.endsWithProcess(try Key(present.key), present.attachment)), to: Self.host,
            after: .zero)
        present.processID = 4711
        cluster.deliver(
            .guardReported(.attachment(.live(present))), to: Self.host, after: .milliseconds(500)
        )
        cluster.run(for: .seconds(3))
        #expect(Self.holds(2, cluster))
    }

    @Test("C8: Any host can break a lock by its token, and the holder is killed first")
    func breakingLockKillsHolder() throws {
        var cluster = try TestCluster.serving()
        Self.requestLock(&cluster, 1, at: Self.host, hold: .treeImmediately)
        Self.requestLock(&cluster, 2, at: Self.other, hold: .treeImmediately)
        let attachment = try #require(
            cluster.hosts[Self.host]?.guardProcess?.attachments.values.first)
        let token = try #require(attachment.token)
        for wrong in [token + 1, token - 1] {
            cluster.deliver(.lock(.breakRequested(Self.lock, wrong)), to: Self.other, after: .zero)
        }
        cluster.run(for: .seconds(1))
        #expect(cluster.hosts[Self.host]?.guardProcess?.killed == [])
        cluster.deliver(.lock(.breakRequested(Self.lock, token)), to: Self.other, after: .zero)
        cluster.run(for: .seconds(1))
        #expect(cluster.hosts[Self.host]?.guardProcess?.killed == [attachment.attachment])
        #expect(Self.updates(1, cluster).last == .lost(.requested))
        #expect(Self.holds(2, cluster))
    }

    @Test("C8: A lock can be broken before its host has received the guard's grant")
    func breakingLockDuringGrant() throws {
        var cluster = try TestCluster.serving()
        let request = LockRequest(
            key: Self.lock, processID: 101, startTime: 1, hold: .treeImmediately)
        cluster.deliver(.lock(.requested(1, request)), to: Self.host, after: .zero)
        let isGranted = cluster.run(
            until: { cluster in
                let attachments = cluster.hosts[Self.host]?.guardProcess?.attachments
                return attachments?.values.first?.token != nil
            }, within: .seconds(1))
        #expect(isGranted && !Self.holds(1, cluster))
        let attachment = try #require(
            cluster.hosts[Self.host]?.guardProcess?.attachments.values.first)
        let token = try #require(attachment.token)
        cluster.deliver(.lock(.breakRequested(Self.lock, token)), to: Self.host, after: .zero)
        cluster.run(for: .seconds(1))
        #expect(cluster.hosts[Self.host]?.guardProcess?.killed == [attachment.attachment])
        #expect(Self.updates(1, cluster).last == .lost(.requested))
    }

    @Test("A request that would close a wait cycle is rejected, but a chain of waits is allowed")
    func deadlockIsRejected() throws {
        var cluster = try TestCluster.serving()
        func requestLock(
            _ id: LockID, _ name: String, around: [Int32], at host: HostName = Self.host
        ) {
            var request = LockRequest(
                key: key(name), processID: Int32(id) + 100, startTime: 1, hold: .treeImmediately)
            request.ancestors = around
            cluster.deliver(.lock(.requested(id, request)), to: host, after: .zero)
            cluster.run(for: .milliseconds(100))
        }
        for (id, name) in [(LockID(1), "x"), (2, "y"), (3, "z")] {
            requestLock(id, name, around: [9])
        }
        requestLock(4, "y", around: [50, 101])
        requestLock(5, "z", around: [51, 102])
        #expect(Self.updates(4, cluster).count == 1 && Self.updates(5, cluster).count == 1)
        requestLock(6, "x", around: [52, 103])
        #expect(
            Self.updates(6, cluster) == [.refused(.deadlock([key("x"), key("y"), key("z")]))])
        // The same process IDs on another host identify other processes.
        requestLock(7, "x", around: [52, 103], at: Self.other)
        #expect(Self.updates(7, cluster).count == 1)
    }

    @Test("A waiter in a long queue gets occasional position updates, and all of the last ones")
    func queuePositionUpdatesAreThrottled() throws {
        var cluster = try TestCluster.serving()
        let count = LockID(60)
        for id in 1...count { Self.requestLock(&cluster, id, at: Self.host, hold: .processOnly) }
        for id in 1..<count {
            cluster.deliver(.lock(.releaseRequested(id)), to: Self.host, after: .zero)
            cluster.run(for: .milliseconds(50))
        }
        cluster.run(for: .seconds(1))
        let positions = Self.updates(count, cluster).compactMap { update -> Int? in
            if case .queued(let ahead, _) = update { ahead } else { nil }
        }
        #expect(positions.first == Int(count) - 2 && positions.count < 15, "\(positions)")
        #expect(positions.suffix(4) == [3, 2, 1, 0])
        #expect(Self.holds(count, cluster))
    }

    private static let nonce = Nonce(high: 5, low: 6)

    @Test("P9: A retry receives a grant that the previous agent crashed before reporting")
    func retryRecoversUnreportedGrant() throws {
        for isRetry in [true, false] {
            var cluster = try TestCluster.serving()
            var request = LockRequest(
                key: Self.lock, processID: 101, startTime: 1, hold: .processOnly)
            request.nonce = Self.nonce
            cluster.deliver(.lock(.requested(1, request)), to: Self.host, after: .zero)
            let isGranted = cluster.run(
                until: { $0.hosts[Self.host]?.guardProcess?.attachments[Self.nonce]?.token != nil },
                within: .seconds(1))
            #expect(isGranted)
            #expect(!Self.holds(1, cluster))
            cluster.crashAgent(Self.host)
            cluster.start(Self.host)
            cluster.run(for: .milliseconds(100))
            request.nonce = Nonce(high: 5, low: 7)
            request.earlierNonces = isRetry ? [Self.nonce] : []
            cluster.deliver(.lock(.requested(2, request)), to: Self.host, after: .zero)
            cluster.run(for: .seconds(14))
            // Unless the request names its earlier nonce, it waits for the release of that holding.
            #expect(Self.holds(2, cluster) == isRetry)
            #expect(cluster.hosts[Self.host]?.guardProcess?.killed == [])
            if !isRetry {
                let release = LockEvent.releaseRequestedByID(3, Self.lock, Self.nonce)
                cluster.deliver(.lock(release), to: Self.host, after: .zero)
                cluster.run(for: .seconds(1))
                #expect(Self.holds(2, cluster))
            }
            cluster.deliver(.lock(.releaseRequested(2)), to: Self.host, after: .zero)
            cluster.run(for: .seconds(1))
            #expect(Self.updates(2, cluster).last == .released)
            #expect(cluster.hosts[Self.host]?.guardProcess?.attachments.isEmpty == true)
        }
    }

    @Test("A lock outlasts the client's connection only after the client confirms the grant")
    func unconfirmedGrantIsReleasedOnDisconnect() throws {
        for isConfirmed in [true, false] {
            var cluster = try TestCluster.serving()
            var request = LockRequest(
                key: Self.lock, processID: 101, startTime: 1, hold: .treeAfterGrant)
            request.requiresConfirmation = true
            cluster.deliver(.lock(.requested(1, request)), to: Self.host, after: .zero)
            cluster.run(for: .milliseconds(50))
            #expect(Self.holds(1, cluster))
            if isConfirmed { cluster.deliver(.lock(.confirmed(1)), to: Self.host, after: .zero) }
            cluster.deliver(.lock(.abandoned(1)), to: Self.host, after: .milliseconds(1))
            Self.requestLock(&cluster, 2, at: Self.other, hold: .treeImmediately)
            cluster.run(for: .seconds(1))
            #expect(Self.holds(2, cluster) == !isConfirmed)
            #expect(cluster.hosts[Self.host]?.guardProcess?.killed.isEmpty == true)
        }
    }
}
