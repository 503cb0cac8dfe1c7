import HoldfastCore
import HoldfastPaxos
import HoldfastRecords

/// Lists all keys by scanning a majority of voters, instead of relying on the local cache (P8).
///
/// A record that was chosen before the request is stored on a majority, so every other majority
/// includes a voter that reports its key. The result may also include keys without a chosen record.
/// A read of such a key finds no record.
///
/// A scan of a prefix works in the same way, but lists only the keys for which a voter
/// reports a ballot that this host has not learned.
struct QuorumKeyScans: Sendable {
    private struct Scan: Sendable {
        /// The client request that receives the result.
        var request: RequestID
        /// The position just before the registers to scan, or `nil` in a scan of all keys.
        var prefix: RegisterID?
        /// The maximum time to wait for each page.
        var timeout: Duration
        var deadlineNanoseconds: Int64
        var keys: Set<Key> = []
        /// The last key that each voter has reported.
        var cursors: [HostName: Key] = [:]
        var done: Set<HostName> = []

        /// Returns the request for the page that follows `last`.
        func pageRequest(_ id: UInt64, after last: Key?) -> PeerMessage {
            guard let prefix = self.prefix else { return .listKeys(attempt: id, after: last) }
            let register = RegisterID(bucket: prefix.bucket, key: last?.text ?? prefix.key)
            return .listBallots(attempt: id, after: register)
        }
    }

    private static let retryInterval = Duration.milliseconds(300)

    private let host: HostName
    private var scans: [UInt64: Scan] = [:]

    init(host: HostName) { self.host = host }

    mutating func start(
        for request: RequestID, prefix: RegisterID? = nil, within timeout: Duration,
        _ configuration: ClusterConfiguration, _ outbox: inout Outbox
    ) {
        let id = outbox.nextID()
        let scan = Scan(
            request: request,
            prefix: prefix,
            timeout: timeout, deadlineNanoseconds: outbox.deadline(after: timeout))
        self.scans[id] = scan
        outbox.setRetryTimer(.keyScanRetry(id), after: Self.retryInterval)
        outbox.send(scan.pageRequest(id, after: nil), toVotersOf: configuration)
    }

    /// Restarts all scans with the voters of a new configuration, because only their responses
    /// count (M7).
    mutating func restartAll(_ outbox: inout Outbox) {
        for id in self.scans.keys.sorted() {
            self.scans[id]?.cursors = [:]
            self.scans[id]?.done = []
            outbox.setTimer(.keyScanRetry(id), after: .nanoseconds(1))
        }
    }

    /// Adds a page of the ballots that a voter has accepted, if `id` is the scan of a prefix.
    mutating func handleBallotPage(
        _ page: BallotScan.Page, from host: HostName, for id: UInt64, _ learner: Learner,
        _ configuration: ClusterConfiguration, _ outbox: inout Outbox
    ) {
        guard let prefix = self.scans[id]?.prefix else { return }
        let matches = page.ballots.prefix {
            $0.register.bucket == prefix.bucket
                && $0.register.key.utf8.starts(with: prefix.key.utf8)
        }
        let unlearned = matches.filter { match in
            learner.ballot(of: match.register).map { $0 < match.ballot } ?? true
        }
        self.handlePage(
            matches.compactMap { try? Key($0.register.key) },
            listing: unlearned.compactMap { try? Key($0.register.key) },
            isLast: page.isLast || matches.count < page.ballots.count, from: host, for: id,
            configuration, &outbox)
    }

    /// Adds a page of the keys that a voter has accepted, and responds once a majority has sent all
    /// pages.
    ///
    /// `listed` are the keys that belong in the result, or `nil` if all of them do.
    mutating func handlePage(
        _ keys: [Key], listing listed: [Key]? = nil, isLast: Bool, from host: HostName,
        for id: UInt64,
        _ configuration: ClusterConfiguration, _ outbox: inout Outbox
    ) {
        // The scan is removed from the dictionary first, so that adding a page does not copy all
        // earlier keys.
        guard var listing = self.scans.removeValue(forKey: id) else { return }
        listing.keys.formUnion(listed ?? keys)
        let before = listing.cursors[host]
        // A duplicate or late page must not move the cursor.
        guard keys.first.map({ first in before.map { first > $0 } ?? true }) ?? isLast else {
            self.scans[id] = listing
            return
        }
        if let last = keys.last { listing.cursors[host] = last }
        if isLast { listing.done.insert(host) }
        // mutant p8ListedByMajority: listing.done.isEmpty
        guard listing.done.count < configuration.majority else {
            outbox.timers.cancel(.keyScanRetry(id))
            outbox.add(.respond(listing.request, .keys(listing.keys)))
            return
        }
        // Each page restarts the timeout.
        listing.deadlineNanoseconds = outbox.deadline(after: listing.timeout)
        self.scans[id] = listing
        guard !isLast else { return }
        // This host responds to itself within the same step, so the next local page is requested in
        // a separate step.
        guard host != self.host else {
            return outbox.setTimer(.localKeyScanPage(id), after: .nanoseconds(1))
        }
        outbox.send(listing.pageRequest(id, after: keys.last), to: host)
    }

    /// Requests the next page of keys from the local acceptor.
    func requestLocalPage(_ id: UInt64, _ outbox: inout Outbox) {
        guard let listing = self.scans[id] else { return }
        outbox.send(listing.pageRequest(id, after: listing.cursors[self.host]), to: self.host)
    }

    /// Repeats the outstanding page requests of a scan, or fails the scan if it has timed out.
    mutating func retry(
        _ id: UInt64, _ configuration: ClusterConfiguration?, _ outbox: inout Outbox
    ) {
        guard let listing = self.scans[id] else { return }
        guard !outbox.hasExpired(listing.deadlineNanoseconds) else {
            self.scans[id] = nil
            outbox.add(.respond(listing.request, .noQuorum))
            return
        }
        outbox.setRetryTimer(.keyScanRetry(id), after: Self.retryInterval)
        for voter in configuration?.voters ?? [] where !listing.done.contains(voter.host) {
            outbox.send(
                listing.pageRequest(id, after: listing.cursors[voter.host]), to: voter.host)
        }
    }
}
