import HoldfastCore
import HoldfastGuardCore
import HoldfastRecords
import Testing

@testable import HoldfastNode

@Suite("Lock owners and quotas")
struct LockQuotaTests {
    private static let host = name("a")
    private static let alice = LockOwner(userID: 1001, name: "alice", isPrivileged: false)
    private static let bob = LockOwner(userID: 1002, name: "bob", isPrivileged: false)

    /// Returns a cluster whose first host allows two locks per user and three in total.
    private static func cluster() throws -> TestCluster {
        var cluster = try TestCluster.serving()
        (cluster.lockQuota.perUser, cluster.lockQuota.allUsers) = (2, 3)
        cluster.crashAgent(Self.host)
        cluster.start(Self.host)
        cluster.run(for: .seconds(3))
        return cluster
    }

    @discardableResult
    private static func requestLock(
        _ cluster: inout TestCluster, _ id: LockID, _ owner: LockOwner, for name: String? = nil,
        hold: ProcessAttachmentMode = .treeImmediately, nonce: Nonce? = nil
    ) -> LockUpdate? {
        var request = LockRequest(
            key: key(name ?? "lock-\(id)"), processID: Int32(id) + 100, startTime: 1, hold: hold)
        (request.owner, request.nonce) = (owner, nonce)
        request.fallbackNonce = Nonce(high: 7, low: id)
        cluster.deliver(.lock(.requested(id, request)), to: Self.host, after: .zero)
        cluster.run(for: .seconds(3))
        return cluster.lockUpdates.last { $0.id == id }?.update
    }

    private static func heldNonce(_ update: LockUpdate?) -> Nonce? {
        if case .held(let nonce, _, _)? = update { nonce } else { nil }
    }

    @Test(
        "C13: Holders and waiters of every scope count against the quotas",
        arguments: ProcessAttachmentMode.allCases)
    func holdersAndWaitersCount(hold: ProcessAttachmentMode) throws {
        var cluster = try Self.cluster()
        #expect(Self.heldNonce(Self.requestLock(&cluster, 1, .root, for: "taken")) != nil)
        #expect(Self.heldNonce(Self.requestLock(&cluster, 2, Self.alice, hold: hold)) != nil)
        Self.requestLock(&cluster, 3, Self.alice, for: "taken", hold: hold)
        #expect(Self.requestLock(&cluster, 4, Self.alice, hold: hold) == .refused(.userQuota(2)))
        #expect(Self.heldNonce(Self.requestLock(&cluster, 5, Self.bob, hold: hold)) != nil)
        #expect(Self.requestLock(&cluster, 6, Self.bob, hold: hold) == .refused(.sharedQuota(3)))
        #expect(Self.heldNonce(Self.requestLock(&cluster, 7, .root, hold: hold)) != nil)
        cluster.deliver(.lock(.abandoned(3)), to: Self.host, after: .zero)
        cluster.run(for: .seconds(1))
        #expect(Self.heldNonce(Self.requestLock(&cluster, 8, Self.alice, hold: hold)) != nil)
    }

    @Test("C13: A new agent counts adopted locks against their owners")
    func adoptedLocksCountAgainstOwner() throws {
        var cluster = try Self.cluster()
        for id: LockID in 1...2 { Self.requestLock(&cluster, id, Self.alice) }
        for id: LockID in 3...6 { Self.requestLock(&cluster, id, .root) }
        for (id, owner) in [(LockID(7), Self.alice), (8, Self.bob)] {
            cluster.crashAgent(Self.host)
            cluster.start(Self.host)
            let update = Self.requestLock(&cluster, id, owner)
            #expect(
                owner == Self.bob
                    ? Self.heldNonce(update) != nil : update == .refused(.userQuota(2)))
        }
    }

    @Test("C13: Every host knows a lock's owner, and the agent replaces an ID that is in use")
    func ownerAndID() throws {
        var cluster = try Self.cluster()
        let first = Self.heldNonce(Self.requestLock(&cluster, 1, Self.alice))
        #expect(first == Nonce(high: 7, low: 1))
        let second = Self.heldNonce(Self.requestLock(&cluster, 2, Self.bob, nonce: first))
        #expect(second == Nonce(high: 7, low: 2))
        let lock = cluster.cachedRecord(key("lock-1"), on: name("b"))?.lock
        #expect(lock?.holders.map(\.queueEntry.owner) == [Self.alice])
    }
}
