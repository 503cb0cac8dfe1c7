import HoldfastCore
import HoldfastPaxos

/// Collects what a majority held at one instant, a page after another, while everything runs (R5).
///
/// The instant is that of the first question for a page: until then each source has shown nobody
/// anything that is newer than its snapshot.
struct Backups: Sendable {
    private struct Page: Sendable {
        let request: RequestID
        let last: RegisterID?
        let expires: Int64
        var pages: [HostName: RowsPage] = [:]
    }

    private struct Backup: Sendable {
        /// Under which the snapshots are taken.
        let configuration: ClusterConfiguration
        /// Of the question that is under way.
        var attempt: UInt64
        /// The voters that have a snapshot, and their numbers for it.
        var sources = OrderedMap<HostName, UInt64>()
        /// Whether the instant is past, so that no other voter becomes a source.
        var isTaken = false
        /// The one that is asked for.
        var page: Page?

        var hasMajority: Bool { self.sources.count >= self.configuration.majority }
    }

    /// How long a majority waits for the other voters: with them, a backup outlasts the loss of one.
    private static let stragglers = Duration.milliseconds(50)

    private var backups = OrderedMap<UInt64, Backup>()
    /// After how long a question is asked anew.
    private let retry: Duration

    init(settings: NodeSettings) { self.retry = settings.lease.heartbeat }

    /// Asks for a page of the backup `id`; the first one begins it.
    mutating func begin(
        _ id: UInt64, for request: RequestID, after last: RegisterID?, within timeout: Duration,
        _ configuration: ClusterConfiguration, _ outbox: inout Outbox
    ) {
        let page = Page(request: request, last: last, expires: outbox.deadline(after: timeout))
        guard last != nil else { return self.takeSnapshots(id, page, configuration, &outbox) }
        guard self.backups[id] != nil else { return outbox.add(.respond(request, .unknown)) }
        self.backups[id]?.page = page
        self.backups[id]?.attempt = outbox.nextNumber()
        self.read(id, &outbox)
    }

    private mutating func takeSnapshots(
        _ id: UInt64, _ page: Page, _ configuration: ClusterConfiguration, _ outbox: inout Outbox
    ) {
        self.end(id, &outbox)
        let attempt = outbox.nextNumber()
        self.backups[id] = Backup(
            configuration: configuration, attempt: attempt,
            page: Page(request: page.request, last: nil, expires: page.expires))
        outbox.send(.snapshot(.take(attempt: attempt)), toVotersOf: configuration)
        outbox.setTimer(.backup(id), after: self.retry)
    }

    /// A voter has taken a snapshot under this version.
    mutating func taken(
        _ number: UInt64, for attempt: UInt64, by host: HostName, version: UInt64,
        unresponsive: [HostName], _ outbox: inout Outbox
    ) {
        guard let id = self.id(of: attempt), var backup = self.backups[id],
            backup.configuration.version == version, backup.configuration.voter(host) != nil,
            backup.sources[host] == nil,
            // mutant r5NoLateSource: true
            !backup.isTaken
        else { return self.dropUnlessUsed(number, at: host, &outbox) }
        backup.sources[host] = number
        self.backups[id] = backup
        guard backup.hasMajority else { return }
        let missing = backup.configuration.voters.map(\.host).filter { backup.sources[$0] == nil }
        if missing.allSatisfy(unresponsive.contains) {
            self.read(id, &outbox)
        } else {
            outbox.setTimer(.backup(id), within: Self.stragglers)
        }
    }

    private func dropUnlessUsed(_ number: UInt64, at host: HostName, _ outbox: inout Outbox) {
        guard !self.backups.contains(where: { $0.value.sources[host] == number }) else { return }
        outbox.send(.snapshot(.drop(number: number)), to: host)
    }

    private mutating func read(_ id: UInt64, _ outbox: inout Outbox) {
        guard let backup = self.backups[id], let page = backup.page else { return }
        guard backup.hasMajority else { return self.answer(id, .unknown, isLast: true, &outbox) }
        self.backups[id]?.isTaken = true
        for (host, number) in backup.sources where page.pages[host] == nil {
            outbox.send(
                .snapshot(.read(attempt: backup.attempt, number: number, after: page.last)),
                to: host)
        }
        outbox.setTimer(.backup(id), after: self.retry)
    }

    /// The timer of a backup has fired.
    mutating func goOn(_ id: UInt64, _ configuration: ClusterConfiguration?, _ outbox: inout Outbox)
    {
        guard let backup = self.backups[id], let page = backup.page, let configuration else {
            return self.end(id, &outbox)
        }
        if outbox.hasExpired(page.expires) {
            self.answer(id, .noQuorum, isLast: page.last == nil, &outbox)
        } else if page.last == nil, !backup.hasMajority {
            // Nothing was handed out yet, so a later instant does as well.
            self.takeSnapshots(id, page, configuration, &outbox)
        } else {
            self.read(id, &outbox)
        }
    }

    mutating func gone(_ number: UInt64, at host: HostName) {
        for (id, backup) in self.backups where backup.sources[host] == number {
            self.backups[id]?.sources[host] = nil
        }
    }

    mutating func take(
        _ rows: RowsPage, for attempt: UInt64, of host: HostName, _ outbox: inout Outbox
    ) {
        guard let id = self.id(of: attempt) else { return }
        self.backups[id]?.page?.pages[host] = rows
        guard let backup = self.backups[id], let page = backup.page,
            page.pages.count >= backup.configuration.majority
        else { return }
        let merged = Self.merge(Array(page.pages.values))
        self.answer(
            id, .backup(merged, longest: backup.configuration.longest), isLast: merged.last == nil,
            &outbox)
    }

    private func id(of attempt: UInt64) -> UInt64? {
        self.backups.first { $0.value.attempt == attempt }?.key
    }

    private mutating func answer(
        _ id: UInt64, _ response: NodeResponse, isLast: Bool, _ outbox: inout Outbox
    ) {
        guard let page = self.backups[id]?.page.take() else { return }
        outbox.add(.respond(page.request, response))
        guard !isLast else { return self.end(id, &outbox) }
        outbox.setTimer(.backup(id), after: Snapshots.timeout)
    }

    private mutating func end(_ id: UInt64, _ outbox: inout Outbox) {
        guard let backup = self.backups[id] else { return }
        self.backups[id] = nil
        outbox.timers.cancel(.backup(id))
        for (host, number) in backup.sources {
            outbox.send(.snapshot(.drop(number: number)), to: host)
        }
    }

    /// The newest row of each register, as far as all pages reach.
    private static func merge(_ pages: [RowsPage]) -> RowsPage {
        let reach = pages.compactMap(\.last).min()
        var rows = OrderedMap<RegisterID, Accepted>()
        for row in pages.flatMap(\.rows) where reach.map({ row.register <= $0 }) ?? true {
            if let known = rows[row.register], known.ballot >= row.accepted.ballot { continue }
            rows[row.register] = row.accepted
        }
        return RowsPage(
            rows: rows.map { Row(register: $0.key, accepted: $0.value) }, last: reach,
            through: 0, ceiling: pages.map(\.ceiling).max() ?? 0)
    }
}
