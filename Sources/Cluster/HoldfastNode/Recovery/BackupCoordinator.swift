import HoldfastCore
import HoldfastPaxos

/// Coordinates online backups by merging the snapshots of a majority of voters, page by page (R5).
///
/// A backup's point in time is the moment of its first page request. Until that request, a source
/// reveals no state that is newer than its snapshot.
struct BackupCoordinator: Sendable {
    private struct PageRequest: Sendable {
        let request: RequestID
        let last: RegisterID?
        let deadlineNanoseconds: Int64
        var pages: [HostName: StateTransferPage] = [:]
    }

    private struct Backup: Sendable {
        /// The configuration under which the voters take their snapshots.
        let configuration: ClusterConfiguration
        /// The ID of the in-flight request to the voters.
        var attempt: UInt64
        /// The snapshot number of each voter that has taken a snapshot for this backup.
        var sources = SortedMap<HostName, UInt64>()
        /// Whether the backup's point in time has passed.
        ///
        /// No voter can become a source after that.
        var areSourcesFixed = false
        /// The page that the client is waiting for.
        var page: PageRequest?

        var hasMajority: Bool { self.sources.count >= self.configuration.majority }
    }

    /// How long to wait for the remaining voters after a majority has taken snapshots.
    ///
    /// Additional sources let the backup survive the loss of a voter.
    private static let stragglerTimeout = Duration.milliseconds(50)

    private var backups = SortedMap<UInt64, Backup>()
    /// The interval after which an unanswered request is sent again.
    var retryInterval: Duration
    /// The time for which a voter's reply may wait for an external store (V11).
    var replyDelay = Duration.zero

    init(settings: NodeSettings) { self.retryInterval = settings.lease.heartbeatInterval }

    /// Requests the page of backup `id` that follows `last`.
    ///
    /// A request for the first page starts the backup.
    mutating func requestPage(
        _ id: UInt64, for request: RequestID, after last: RegisterID?, within timeout: Duration,
        _ configuration: ClusterConfiguration, _ outbox: inout Outbox
    ) {
        let page = PageRequest(
            request: request, last: last, deadlineNanoseconds: outbox.deadline(after: timeout))
        guard last != nil else { return self.takeSnapshots(id, page, configuration, &outbox) }
        guard self.backups[id] != nil else { return outbox.add(.respond(request, .unknown)) }
        self.backups[id]?.page = page
        self.backups[id]?.attempt = outbox.nextID()
        self.read(id, &outbox)
    }

    private mutating func takeSnapshots(
        _ id: UInt64, _ page: PageRequest, _ configuration: ClusterConfiguration,
        _ outbox: inout Outbox
    ) {
        self.end(id, &outbox)
        let attempt = outbox.nextID()
        self.backups[id] = Backup(
            configuration: configuration, attempt: attempt,
            page: PageRequest(
                request: page.request, last: nil, deadlineNanoseconds: page.deadlineNanoseconds))
        outbox.send(.snapshot(.create(attempt: attempt)), toVotersOf: configuration)
        outbox.setRetryTimer(.backup(id), after: self.retryInterval + self.replyDelay)
    }

    /// Records that a voter has taken snapshot `number` under the configuration `version`.
    mutating func handleSnapshotTaken(
        _ number: UInt64, for attempt: UInt64, by host: HostName, version: UInt64,
        unresponsive: [HostName], _ outbox: inout Outbox
    ) {
        guard let id = self.id(of: attempt), var backup = self.backups[id],
            backup.configuration.version == version, backup.configuration.voter(host) != nil,
            backup.sources[host] == nil,
            // mutant r5NoLateSource: true
            !backup.areSourcesFixed
        else { return self.dropUnlessUsed(number, at: host, &outbox) }
        backup.sources[host] = number
        self.backups[id] = backup
        guard backup.hasMajority else { return }
        let missing = backup.configuration.voters.map(\.host).filter { backup.sources[$0] == nil }
        if missing.allSatisfy(unresponsive.contains) {
            self.read(id, &outbox)
        } else {
            outbox.setTimer(.backup(id), within: Self.stragglerTimeout + outbox.roundTrip.shortest)
        }
    }

    private func dropUnlessUsed(_ number: UInt64, at host: HostName, _ outbox: inout Outbox) {
        guard !self.backups.contains(where: { $0.value.sources[host] == number }) else { return }
        outbox.send(.snapshot(.drop(number: number)), to: host)
    }

    private mutating func read(_ id: UInt64, _ outbox: inout Outbox) {
        guard let backup = self.backups[id], let page = backup.page else { return }
        guard backup.hasMajority else { return self.respond(id, .unknown, isLast: true, &outbox) }
        self.backups[id]?.areSourcesFixed = true
        for (host, number) in backup.sources where page.pages[host] == nil {
            outbox.send(
                .snapshot(.read(attempt: backup.attempt, number: number, after: page.last)),
                to: host)
        }
        outbox.setRetryTimer(.backup(id), after: self.retryInterval)
    }

    /// Retries, continues or ends a backup when its timer fires.
    mutating func handleTimer(
        _ id: UInt64, _ configuration: ClusterConfiguration?, _ outbox: inout Outbox
    ) {
        guard let backup = self.backups[id], let page = backup.page, let configuration else {
            return self.end(id, &outbox)
        }
        if outbox.hasExpired(page.deadlineNanoseconds) {
            self.respond(id, .noQuorum, isLast: page.last == nil, &outbox)
        } else if page.last == nil, !backup.hasMajority {
            // The client has received no page yet, so the backup can use a later point in time.
            self.takeSnapshots(id, page, configuration, &outbox)
        } else {
            self.read(id, &outbox)
        }
    }

    mutating func handleSnapshotGone(_ number: UInt64, at host: HostName) {
        for (id, backup) in self.backups where backup.sources[host] == number {
            self.backups[id]?.sources[host] = nil
        }
    }

    mutating func handlePage(
        _ rows: StateTransferPage, for attempt: UInt64, from host: HostName, _ outbox: inout Outbox
    ) {
        guard let id = self.id(of: attempt) else { return }
        self.backups[id]?.page?.pages[host] = rows
        guard let backup = self.backups[id], let page = backup.page,
            page.pages.count >= backup.configuration.majority
        else { return }
        let merged = Self.merge(Array(page.pages.values))
        self.respond(
            id, .backup(merged, longestLease: backup.configuration.longestLeaseDuration),
            isLast: merged.last == nil,
            &outbox)
    }

    private func id(of attempt: UInt64) -> UInt64? {
        self.backups.first { $0.value.attempt == attempt }?.key
    }

    private mutating func respond(
        _ id: UInt64, _ response: NodeResponse, isLast: Bool, _ outbox: inout Outbox
    ) {
        guard let page = self.backups[id]?.page.take() else { return }
        outbox.add(.respond(page.request, response))
        guard !isLast else { return self.end(id, &outbox) }
        outbox.setTimer(.backup(id), after: AcceptorSnapshots.timeout)
    }

    private mutating func end(_ id: UInt64, _ outbox: inout Outbox) {
        guard let backup = self.backups[id] else { return }
        self.backups[id] = nil
        outbox.timers.cancel(.backup(id))
        for (host, number) in backup.sources {
            outbox.send(.snapshot(.drop(number: number)), to: host)
        }
    }

    /// Merges pages into the newest row of each register, within the key range that all pages
    /// cover.
    private static func merge(_ pages: [StateTransferPage]) -> StateTransferPage {
        let commonEnd = pages.compactMap(\.last).min()
        var rows = SortedMap<RegisterID, Accepted>()
        for row in pages.flatMap(\.rows) where commonEnd.map({ row.register <= $0 }) ?? true {
            if let existing = rows[row.register], existing.ballot >= row.accepted.ballot {
                continue
            }
            rows[row.register] = row.accepted
        }
        return StateTransferPage(
            rows: rows.map { RegisterRow(register: $0.key, accepted: $0.value) }, last: commonEnd,
            newestWrite: 0, ceiling: pages.map(\.ceiling).max() ?? 0)
    }
}
