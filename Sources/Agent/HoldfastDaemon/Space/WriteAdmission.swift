import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastServer
import HoldfastSpec
import NIOCore

/// Decides whether the cluster has room for a client's write (D5).
///
/// Users other than operators have quotas for the bytes that they keep and write. Near the end of a
/// disk or a store, nobody may add data. Confined to the API loop.
final class WriteAdmission {
    /// The effects of a request on the cluster's data.
    struct Write {
        /// An estimate of the bytes that the request causes to be written.
        var cost: Int
        /// The bytes that the user keeps afterward, or 0 if the write leaves nothing behind.
        var keptBytes = 0
        /// Whether the write is permitted during a shortage, at a low rate.
        var isEssential = false
        /// Whether the write creates a record.
        var isNew = true
    }

    /// The reason for a refusal.
    struct Obstacle {
        var why: String
        var next: String
        /// Whether it leaves room for replacing a value with one that is no larger.
        var allowsReplacement = false
        var exit = ExitStatusCode.temporary

        func failure(_ summary: String) -> APIFailure {
            APIFailure(
                status: 503, summary: summary, why: self.why,
                next: self.next + "; nothing was changed", exit: self.exit)
        }
    }

    /// A payer of writes.
    ///
    /// One person can have many user IDs, so a user ID alone never adds to the total.
    private enum Account: Hashable {
        case user(UInt32)
        case grant(String, isGroup: Bool)
        /// All users without a grant, or all operators during a shortage.
        case shared(isLimited: Bool)
    }

    /// The bytes that each write costs in addition to its record.
    static let writeOverhead = 512
    /// The factor by which a shortage lowers the write quota.
    private static let shortageFactor = 64

    let monitor: SpaceMonitor
    private let context: APIServiceContext
    private let meter: StoredBytesMeter
    /// The time at which each account's writes are paid off (generic cell rate algorithm).
    private var paidUntil: [Account: NIODeadline] = [:]

    private var node: APILoopNodeClient { self.context.node }

    init(_ context: APIServiceContext) {
        self.context = context
        self.monitor = SpaceMonitor(context.node)
        self.meter = StoredBytesMeter(context.node)
    }

    func receive(_ message: SpaceMessage, from host: HostName) {
        switch message {
        case .shortage(let shortage): self.monitor.receive(shortage, from: host)
        case .storeMissing: self.monitor.recordMissingStore(of: host)
        case .answer(let id, let bytes): self.meter.receive(bytes, for: id)
        case .query(let id, let scope):
            guard let bytes = self.meter.count(scope) else { return }
            self.node.send(.space(.answer(id: id, bytes: bytes)), to: host)
        }
    }

    /// Calls `body` if a write is admitted, and otherwise sends the error.
    func admit<Body, Response>(
        _ write: @autoclosure () -> Write, for request: APIRequest<Body, Response>,
        else summary: @autoclosure @escaping () -> String, _ body: @escaping () -> Void
    ) {
        self.check(write(), for: request) { obstacle in
            guard let obstacle else { return body() }
            request.fail(obstacle.failure(summary()))
        }
    }

    /// Charges a write to its client, and calls `completion` with the reason to refuse it, if any.
    func check<Body, Response>(
        _ write: @autoclosure () -> Write, for request: APIRequest<Body, Response>,
        _ completion: @escaping (Obstacle?) -> Void
    ) {
        if let hosts = self.monitor.quorumWithoutStores {
            return completion(Self.obstacle(withoutStores: hosts))
        }
        let isLimited = !request.access.mayWrite(request.peer)
        let worst = self.monitor.worst.flatMap { isLimited || $0.shortage.isCritical ? $0 : nil }
        guard isLimited || worst != nil else { return completion(nil) }
        let write = write()
        let grants = isLimited ? request.payingGrants : []
        let quota = request.access.quota
        var rate = quota.writtenBytes(isStoreExternal: self.context.hostInfo.store != nil)
        var obstacle = Obstacle(
            why: "\(request.peer.displayName) has written more than \(Self.size(rate)) in a minute",
            next: "try again in a few seconds, or raise 'access.quota.written' in the host "
                + "configuration")
        var refusal: Obstacle?
        if let (host, shortage) = worst, shortage.isInStore || write.isNew || !write.isEssential {
            obstacle = Obstacle(why: shortage.reason(on: host), next: shortage.advice(on: host))
            if write.isEssential {
                rate /= Self.shortageFactor
            } else {
                refusal = obstacle
                refusal?.allowsReplacement = !shortage.isInStore
                // A replacement still counts toward the write quota.
                guard isLimited, !shortage.isInStore else { return completion(refusal) }
            }
        } else if !isLimited {
            return completion(nil)
        }
        let shared = Account.shared(isLimited: isLimited)
        let accounts: [Account] =
            grants.first.map { [.grant($0.account, isGroup: $0.isGroup)] } ?? [
                shared, .user(request.peer.quotaID),
            ]
        let exhausted = accounts.filter { !self.hasCredit($0) }
        guard exhausted.isEmpty else {
            if isLimited, exhausted.contains(shared) {
                obstacle.why = "the users without a grant have used up their shared write quota"
            }
            for case .grant(let group, isGroup: true) in exhausted where worst == nil {
                obstacle.why =
                    "the group \(group) has written more than \(Self.size(rate)) in a minute"
            }
            return completion(obstacle)
        }
        for account in accounts {
            self.charge(write.cost, to: account, rate: account == shared ? 2 * rate : rate)
        }
        guard isLimited, write.keptBytes > 0, refusal == nil else { return completion(refusal) }
        request.withUserName { name in
            let scope = Self.scope(of: grants, user: name, limit: quota.storedBytes)
            self.meter.reserve(StoredBytesMeter.recordOverhead + write.keptBytes, in: scope) {
                fits in
                guard request.isActive else { return }
                completion(fits == true ? nil : Self.obstacle(isCounted: fits != nil, name, scope))
            }
        }
    }

    private static func obstacle(withoutStores hosts: [HostName]) -> Obstacle {
        Obstacle(
            why: "the store was deleted, replaced or unmounted on "
                + hosts.map(\.text).joined(separator: ", ") + ", so new data could be lost",
            next: "do not restart any agent yet. Mount the disk again, or run "
                + "'holdfast backup FILE' and restore the cluster from that file")
    }

    private static func obstacle(isCounted: Bool, _ user: String, _ scope: SpaceMessage.Scope)
        -> Obstacle
    {
        guard isCounted else {
            return Obstacle(
                why: "no voter has answered how much data user \(user) keeps",
                next: "check 'holdfast status'", exit: .unavailable)
        }
        return Obstacle(
            why: "the buckets, tasks and sequences of user \(user) have reached the quota of "
                + Self.size(scope.limit),
            next:
                "delete values or tasks, or raise 'access.quota.stored' in the host configuration. "
                + "The key of a deleted value with a fence still counts",
            allowsReplacement: true)
    }

    /// Returns the entries that a user's grants let that user create.
    private static func scope(
        of grants: [HostConfiguration.AccessControl.Grant], user: String, limit: Int
    ) -> SpaceMessage.Scope {
        let prefixes = grants.flatMap { grant in
            (grant.names[.writeBucket] ?? []).map {
                $0.hasSuffix("*") ? String($0.dropLast()) : $0 + "/"
            }
                + (grant.names[.sequence] ?? []).map {
                    "\(BucketName.sequences)/\($0.hasSuffix("*") ? $0.dropLast() : $0[...])"
                }
        }
        let hasOwnQueue = grants.contains { !$0.isGroup && $0.names[.queue] != nil }
        return .init(
            prefixes: prefixes.sorted(),
            taskPrefix: TaskScope(user: hasOwnQueue ? user : "").prefix, limit: limit,
            sharedQueues: grants.filter(\.isGroup).flatMap { $0.names[.queue] ?? [] }.sorted())
    }

    // MARK: The write quota

    private func hasCredit(_ account: Account) -> Bool {
        self.paidUntil[account].map { $0 < self.node.loop.now + .minutes(1) } ?? true
    }

    /// Charges bytes to an account that may write `rate` bytes per minute.
    private func charge(_ bytes: Int, to account: Account, rate: Int) {
        let now = self.node.loop.now
        if self.paidUntil[account] == nil, self.paidUntil.count.isMultiple(of: 256) {
            self.paidUntil = self.paidUntil.filter { $0.value > now }
        }
        self.paidUntil[account] =
            max(self.paidUntil[account] ?? now, now)
            + .nanoseconds(Int64(bytes) * 60_000_000_000 / Int64(rate))
    }

    private static func size(_ bytes: Int) -> String { RunFormat.size(UInt64(bytes)) }
}
