import HoldfastAPI
import HoldfastAddresses
import HoldfastCore
import HoldfastEngine
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions
import HoldfastTransport
import NIOCore

/// Reads a cluster whose hosts are all lost from its external store, for a restore (R4).
///
/// The store keeps its rows until the new cluster is durable on this host. Confined to the API loop.
final class StoreRestoreOperation {
    typealias Step = () -> Void

    static let failureSummary = "cannot restore from the store"
    /// The number of rows in a page, which keeps the largest page at about 16 MiB.
    private static let pageLimit = 256

    private let store: StoreDriver
    private let name: String
    private let localVoter: ClusterConfiguration.Voter
    private let loop: any EventLoop
    private let fail: (APIFailure) -> Void
    private var head: StoreHead?
    private let security: PeerTLSContext?
    /// The record of the old voter's host, and the addresses at which it was last known.
    private var voterRecord: HostRecord?
    private var voterAddresses: Set<String> = []
    private var memberAddresses: [String] = []
    private var rowCount = 0
    private var checksum: UInt64 = 0
    private var longestLease: Duration
    private var newestTime = WallTime(milliseconds: 0)
    private(set) var holds = RecoveryRecordRewriter.preview

    init(
        _ store: StoreDriver, name: String, host: HostInfo, on loop: any EventLoop,
        fail: @escaping (APIFailure) -> Void
    ) {
        (self.store, self.name, self.loop, self.fail) = (store, name, loop, fail)
        self.localVoter = .init(host: host.host, acceptor: host.acceptor)
        (self.longestLease, self.security) = (host.lease.leaseDuration, host.security)
    }

    /// A warning if the old hosts have found that changes are missing.
    var warning: String? {
        guard let head = self.head,
            head.state == .diverged || head.state == .restored && head.voter != self.localVoter
        else { return nil }
        return
            "\(self.store.engine) may lack changes that the old hosts had. If one of them has survived, "
            + "'holdfast recover' there loses less, but only before this restore"
    }

    /// Passes each page to `consume`, and calls `completion` if no old host has committed meanwhile.
    func read(
        after last: [UInt8] = [],
        _ consume: @escaping ([RegisterRow], _ next: @escaping Step) -> Void,
        completion: @escaping Step
    ) {
        self.call(.list(after: last, limit: Self.pageLimit)) { page in
            self.longestLease = max(self.longestLease, self.head?.leaseBound ?? .zero)
            self.checksum &+= page.rows.checksum
            guard page.rows.count == Self.pageLimit || self.checksum == self.head?.checksum else {
                return self.refuse(
                    StoreHealth.Problem.mismatched.text(of: self.store.engine),
                    next: "let the restore of the store finish, or repeat it into an empty one",
                    .badData)
            }
            guard let all = try? page.rows.map(RegisterRow.init) else {
                return self.refuse(
                    "a row has an unknown format", next: "upgrade this host", .badData)
            }
            for row in all { self.findVoter(in: row) }
            for row in all where row.register.bucket == RegisterID.hostBucket {
                guard case .present(let record) = Stored<HostRecord>(row.accepted.value),
                    record.isMember
                else { continue }
                self.memberAddresses.append(record.address)
            }
            let rows = all.filter(\.register.isBackedUp)
            if let row = all.first(where: { !$0.register.isReadable($0.accepted.value) }) {
                let failure = APIFailure.unreadable(Self.failureSummary, row.register)
                return self.refuse(failure.why, next: failure.next, .badData)
            }
            for row in rows { self.add(row) }
            consume(rows) {
                if page.rows.count == Self.pageLimit, let last = page.rows.last?.key {
                    return self.read(after: last, consume, completion: completion)
                }
                // A voter commits every h/2, and a standby takes over within a few h.
                let lease = self.longestLease
                let wait = TimeAmount(max(min(lease * 2 / 3, .seconds(30)), lease / 5))
                self.loop.assumeIsolated().scheduleTask(in: wait) {
                    self.call(.readHead) { _ in self.checkThatVoterIsGone(completion) }
                }
            }
        }
    }

    private func findVoter(in row: RegisterRow) {
        guard let voter = self.head?.voter.host else { return }
        if row.register == .host(voter),
            case .present(let record) = Stored<HostRecord>(row.accepted.value)
        {
            self.voterRecord = record
            self.voterAddresses.insert(record.address)
        } else if row.register == .session(of: voter),
            case .present(let record) = Stored<SessionRecord>(row.accepted.value),
            let details = record.details
        {
            self.voterAddresses.insert(details.address)
        }
    }

    /// Dials the old voter, which keeps the jobs running if it has only lost the store (V12).
    private func checkThatVoterIsGone(_ completion: @escaping Step) {
        guard let text = self.voterAddresses.popFirst(), let voter = self.head?.voter,
            voter != self.localVoter, let security = self.security
        else { return completion() }
        guard let address = try? PeerAddress(text) else {
            return self.checkThatVoterIsGone(completion)
        }
        // An agent rejects this malformed request, but only after it has presented its key.
        let response = OneShotPeerRequest.send(to: address, with: security, on: self.loop) { _ in
            [0]
        }
        response.assumeIsolated().whenComplete {
            guard let key = try? $0.get().key,
                key.authenticates(self.voterRecord?.key ?? voter.acceptor)
            else { return self.checkThatVoterIsGone(completion) }
            self.refuse(
                "the cluster is still running, on \(voter.host) at \(address)",
                next: "run 'holdfast status' there", .configuration)
        }
    }

    private func add(_ row: RegisterRow) {
        self.rowCount += 1
        _ = self.holds.apply(to: row.register, value: row.accepted.value)
        self.newestTime = max(self.newestTime, row.recordedTime ?? self.newestTime)
        guard row.register.bucket == RegisterID.sessionBucket,
            case .present(let record) = Stored<SessionRecord>(row.accepted.value),
            let lease = record.details?.leaseDuration
        else { return }
        self.longestLease = max(self.longestLease, lease)
    }

    /// Returns the settings of the new cluster, once all rows are read.
    ///
    /// - Throws: `RecoveryCounterBase.ClockError` if the clock cannot provide higher tokens (R7).
    func options(at clock: WallTime, above: Token?) throws(RecoveryCounterBase.ClockError)
        -> RestoreOptions
    {
        let ceiling = self.head?.ceiling ?? 0
        _ = try RecoveryCounterBase.compute(
            clock: clock, stored: ceiling, backup: self.newestTime, above: above)
        var options = RestoreOptions(
            longestLease: self.longestLease, takenAt: self.newestTime,
            above: above.map { max($0, ceiling) })
        (options.rowCount, options.isFromStore) = (self.rowCount, true)
        options.addresses = self.memberAddresses
        return options
    }

    /// Marks the head as restored, after which no old host can commit (V7).
    ///
    /// The mark names this host, so that only one of several concurrent restores continues.
    func markHead(completion: @escaping Step) {
        let expected = self.head?.bytes
        self.head?.voter = self.localVoter
        self.head?.nonce = 0
        if self.head?.state != .diverged { self.head?.state = .restored }
        self.call(.commit(StoreCommit(expected: expected, head: self.head?.bytes ?? []))) { _ in
            completion()
        }
    }

    /// Performs a call, and continues only if it shows the same head as all earlier ones.
    private func call(_ call: StoreCall, _ body: @escaping (StoreResponse) -> Void) {
        self.store.perform(call, cluster: self.name, on: self.loop).assumeIsolated().whenSuccess {
            let response: StoreResponse
            switch $0 {
            case .success(let success): response = success
            case .failure(let error):
                return self.refuse(error.reason, next: error.advice, .unavailable)
            }
            let place = self.store.layout.location(of: self.name).text
            guard let bytes = response.head else {
                return self.refuse(
                    "\(self.store.engine) has no cluster under \(place)",
                    next: "check the cluster's name, and 'engine' in the host configuration",
                    .configuration)
            }
            guard case .present(let head) = Stored<StoreHead>(bytes) else {
                return self.refuse(
                    "the data has an unknown format", next: "upgrade this host", .badData)
            }
            guard self.head ?? head == head else {
                return self.refuse(
                    "the cluster is still running or being restored, on \(head.voter.host)",
                    next: "add this host to it with 'holdfast join'", .configuration)
            }
            guard head.checksum != nil else {
                return self.refuse(
                    "\(head.voter.host) has not finished writing the cluster's data",
                    next:
                        "start that host, which has the complete copy. If it is lost, restore a backup under another name",
                    .badData)
            }
            self.head = head
            body(response)
        }
    }

    private func refuse(_ why: String, next: String, _ exit: ExitStatusCode) {
        self.fail(
            APIFailure(status: 409, summary: Self.failureSummary, why: why, next: next, exit: exit))
    }
}
