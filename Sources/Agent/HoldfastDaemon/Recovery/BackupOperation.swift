import HoldfastAPI
import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import NIOCore

/// Streams a point-in-time snapshot of a majority's records to a client, one page at a time (R5).
///
/// The next page is fetched when the client has read the previous one, so only one page is in
/// memory. The node serves other requests between pages.
final class BackupOperation {
    private let context: APIServiceContext
    private let subscriber: Subscriber<[UInt8]>
    private var node: APILoopNodeClient { self.context.node }
    private let id = UInt64.random(in: 0...UInt64.max)
    private var writer = BackupWriter()
    /// Whether the first page, which includes the backup's header, was sent.
    private var hasSentHeader = false
    private var cursor: RegisterID?
    private var isFinished = false
    /// When the latest page arrived or, before the first page, when the backup started.
    private var lastPageTime = NIODeadline.now()

    private static let failureSummary = "cannot create a backup"
    /// How long a majority may be unreachable in the middle of a backup.
    private static let timeout = TimeAmount.seconds(60)
    private static let retryDelay = TimeAmount.milliseconds(500)
    /// The maximum size of one write to the client.
    private static let chunkBytes = 64 * 1024

    init(_ context: APIServiceContext, _ subscriber: @escaping Subscriber<[UInt8]>) {
        self.context = context
        self.subscriber = subscriber
    }

    func start() {
        self.node.refresh {
            guard self.node.cache.configuration != nil else {
                return self.finish(self.context.inNoCluster(Self.failureSummary))
            }
            self.fetchPage()
        }
    }

    /// Stops the backup because the client has disconnected.
    func cancel() { self.isFinished = true }

    private func finish(_ failure: APIFailure?) {
        guard !self.isFinished else { return }
        self.isFinished = true
        self.subscriber(.ended(failure))
    }

    private func fetchPage() {
        guard !self.isFinished else { return }
        self.node.request(.backup(self.id, after: self.cursor)) { response in
            guard !self.isFinished else { return }
            switch response {
            case .backup(let page, let longestLease): self.send(page, longestLease)
            case .chosen, .changed, .refused, .entry, .keys, .synced, .membership, .unknown,
                .noQuorum,
                .unreadable:
                // Retry, because the pages already sent stay valid if a majority returns with its
                // snapshots.
                guard self.hasSentHeader, response != .unknown,
                    NIODeadline.now() - self.lastPageTime < Self.timeout
                else {
                    let hint = QuorumLossAdvice.hint(self.node.cache.health.status)
                    return self.finish(
                        self.context.failure(Self.failureSummary, response, next: hint))
                }
                self.node.loop.assumeIsolated().scheduleTask(in: Self.retryDelay) {
                    self.fetchPage()
                }
            }
        }
    }

    private func send(_ page: StateTransferPage, _ longestLease: Duration) {
        var bytes: [UInt8] = []
        if !self.hasSentHeader, let head = self.header(longestLease) {
            bytes += self.writer.encodeHeader(head)
        }
        bytes += self.writer.encodeRows(page.rows.compactMap(BackupFile.Row.init))
        let isLast = page.last == nil
        if isLast { bytes += self.writer.encodeEnd() }
        self.hasSentHeader = true
        self.cursor = page.last
        self.lastPageTime = .now()
        var remaining = bytes[...]
        self.subscriber(
            .backlog {
                guard remaining.isEmpty else {
                    defer { remaining = remaining.dropFirst(Self.chunkBytes) }
                    return Array(remaining.prefix(Self.chunkBytes))
                }
                if isLast { self.finish(nil) } else { self.fetchPage() }
                return nil
            })
    }

    private func header(_ longestLease: Duration) -> BackupFile.Header? {
        let (cache, hostInfo) = (self.node.cache, self.context.hostInfo)
        return cache.configuration.map { configuration in
            // The sole voter of an external store is no choice that another engine should inherit.
            let voterCount = configuration.engine == .builtin ? configuration.desiredVoterCount : 3
            var header = BackupFile.Header(
                cluster: configuration.cluster, name: configuration.name, host: hostInfo.host,
                release: hostInfo.version, createdAt: cache.clusterTime(at: NodeDriver.now()),
                maxLeaseDuration: longestLease, desiredVoterCount: voterCount,
                replacementDelay: configuration.replacementDelay)
            header.addresses = Array(
                cache.hostRecords.values.filter(\.isMember).map(\.address).sorted()
                    .prefix(BackupFile.Header.addressLimit))
            return header
        }
    }
}

extension BackupFile.Row {
    /// Converts a register row for a backup.
    ///
    /// Returns `nil` for host records and the voter configuration, which are specific to this
    /// cluster's hosts (R4).
    fileprivate init?(_ row: RegisterRow) {
        guard row.register.isBackedUp else { return nil }
        self.init(
            register: row.register, counter: row.accepted.ballot.counter,
            incarnation: row.accepted.ballot.incarnation, value: row.accepted.value)
    }
}
