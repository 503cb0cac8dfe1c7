import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// Finishes the committed deployments, and closes the marks of the ended ones (C34).
///
/// The first live voter does the work. Only the timers are local, so any controller can continue another's.
struct DeploymentController: Controller {
    enum Tag {
        case ledger
        case job(deployment: UInt64, Key, isRead: Bool)
        /// A read of the maintenance window, with the `lastRequest` that some jobs had before it.
        case window(deployment: UInt64, Deployment.State?, Key, [Key: Nonce?])
    }

    /// The work on one deployment.
    private struct Run {
        var memory = DeploymentScan.Memory()
        /// The row on which the last scan was based, and the one that should follow it.
        var rows: (scanned: Deployment?, next: Deployment?)
        /// The requests of the last scan that have not been sent, last first.
        var queue: [(key: Key, request: NodeRequest)] = []
        var windowReaders: [Key: Nonce?] = [:]
        var window = RequestWindow()
        var busyKeys: Set<Key> = []
        /// The first time that was seen after the last scan, so that a slow scan does not use up its own pause.
        var scannedAt: ClockReading?
        var cost = 0
        var responseCount = 0
    }

    /// The time between two writes that only report progress.
    private static let progressInterval = Duration.milliseconds(250)

    private var runs: [UInt64: Run] = [:]
    /// Whether any deployment needs a controller, even if that is another host's.
    private var hasWork = false
    private var isVoter = false
    private var isLedgerBusy = false
    private var ledgerWrittenAt: ClockReading?
    /// The ledger whose changes have been logged, and the mixed pools at that time.
    private var logged = (ledger: DeploymentLedger(in: nil), pools: [Key]())

    // No record changes when a host becomes a voter, so the others need rounds too.
    var interval: Duration? {
        !self.hasWork ? nil : self.isVoter ? .milliseconds(100) : .seconds(2)
    }

    func observe(_ update: Learner.Update) -> Bool {
        switch update {
        case .entry(let entry, _, _): return entry.bucket == .deployments
        case .key(_, _, let now):
            guard let mark = now.record.mark else { return false }
            return self.runs[mark.number] != nil
                || !self.hasWork && now.record.hasLooseMark
        case .session, .host, .nextConfiguration, .unreadable: return false
        }
    }

    func backoff(after response: NodeResponse, for tag: Tag) -> Duration? {
        switch response {
        case .chosen, .changed, .entry: nil
        // The cache has yet to learn why the request was in vain.
        default: .milliseconds(100)
        }
    }

    mutating func receive(_ response: NodeResponse, for tag: Tag) -> Bool {
        switch tag {
        case .ledger: self.isLedgerBusy = false
        case .job(let number, let key, let isRead):
            guard self.runs[number]?.busyKeys.remove(key) != nil else { break }
            self.runs[number]?.window.release(after: response)
            self.runs[number]?.responseCount += 1
            if isRead, !response.isTimeout { self.runs[number]?.memory.readHistories.insert(key) }
        case .window(let number, let state, let key, let readers):
            guard var run = self.runs.removeValue(forKey: number) else { break }
            defer { self.runs[number] = run }
            guard run.busyKeys.remove(key) != nil else { break }
            run.window.release(after: response)
            guard case .entry(let record, _) = response, state == run.rows.scanned?.state else {
                break
            }
            let entry = WindowEntry(in: record)
            run.memory.windows.merge(readers.mapValues { WindowReading(entry, after: $0) }) { $1 }
            run.responseCount += readers.count
        }
        return true
    }

    mutating func reconcile(_ cache: ClusterCache, at now: EventTime) -> [ControllerRequest<Tag>] {
        var requests = self.events(cache, at: now)
        var numbers = Set(cache.index.looseCounts.keys)
        for row in cache.deployments.rows where !row.isSettled { numbers.insert(row.number) }
        (self.hasWork, self.isVoter) = (
            !numbers.isEmpty, cache.configuration?.voter(cache.host) != nil
        )
        // An outage must not count against a job, so the timers start again after it.
        guard self.hasWork, cache.isComplete, cache.isFirstVoter(at: now),
            cache.health.status.quorum.isAvailable
        else {
            self.runs = [:]
            return requests
        }
        for number in self.runs.keys where !numbers.contains(number) { self.runs[number] = nil }
        var ledger = cache.deployments
        var isUrgent = false
        for number in numbers.sorted() {
            var run = self.runs.removeValue(forKey: number) ?? Run()
            defer { self.runs[number] = run }
            Self.scanIfDue(&run, number, cache, at: now)
            while let (key, request) = run.queue.last {
                guard run.busyKeys.contains(key) || run.window.reserve() else { break }
                run.queue.removeLast()
                guard run.busyKeys.insert(key).inserted else { continue }
                if case .readEntry(WindowEntry.id, _) = request {
                    requests.append(
                        .node(
                            request,
                            .window(
                                deployment: number, run.rows.scanned?.state, key, run.windowReaders)
                        ))
                    continue
                }
                let isRead = if case .readEntry = request { true } else { false }
                requests.append(.node(request, .job(deployment: number, key, isRead: isRead)))
            }
            guard let next = run.rows.next, let row = ledger[number], row == run.rows.scanned
            else { continue }
            ledger[number] = next
            isUrgent =
                isUrgent || next.state != row.state || next.isLaunched != row.isLaunched
                || next.isSettled != row.isSettled || next.isReplacing != row.isReplacing
        }
        let age = self.ledgerWrittenAt.map(now.clocks.voterElapsed) ?? Self.progressInterval
        guard !self.isLedgerBusy, isUrgent || age >= Self.progressInterval,
            ledger != cache.deployments
        else { return requests }
        (self.isLedgerBusy, self.ledgerWrittenAt) = (true, now.clocks)
        let record = cache.entries[DeploymentLedger.entry]?.record
        let write = NodeRequest.write(ledger, replacing: record, at: cache.clusterTime(at: now))
        return requests + [.node(write, .ledger)]
    }

    /// Scans a deployment, unless that would take more than a small share of the event loop's time.
    private static func scanIfDue(
        _ run: inout Run, _ number: UInt64, _ cache: ClusterCache, at now: EventTime
    ) {
        let (row, count) = (cache.deployments[number], cache.index.marks[number]?.count ?? 0)
        // While the first changes are being sent, another scan would hardly do more than update the progress.
        let isLaunching = row?.isLaunched == false && !run.queue.isEmpty
        let pause =
            run.cost <= 64 ? .zero : Duration.microseconds(isLaunching ? 200 : 30) * run.cost
        let scannedAt = run.scannedAt ?? now.clocks
        run.scannedAt = scannedAt
        let isWorkedOff = run.queue.isEmpty && run.busyKeys.isEmpty && run.responseCount > count / 8
        guard
            row?.state != run.rows.scanned?.state || isWorkedOff
                || now.clocks.voterElapsed(since: scannedAt) >= pause
        else { return }
        var scan = DeploymentScan(number, run.memory, cache, at: now)
        scan.run()
        (run.memory, run.rows, run.queue) = (scan.memory, (row, scan.row), scan.requests.reversed())
        run.windowReaders = scan.windowReaders
        (run.scannedAt, run.cost, run.responseCount) = (nil, scan.cost, 0)
    }

    /// Returns an event for each deployment that has changed, and for each pool that was left mixed.
    private mutating func events(_ cache: ClusterCache, at now: EventTime)
        -> [ControllerRequest<Tag>]
    {
        guard cache.deployments != self.logged.ledger else { return [] }
        let old = exchange(&self.logged, with: (cache.deployments, cache.mixedPools))
        let time = cache.clusterTime(at: now).milliseconds
        var events: [ClusterEventLogEntry] = []
        for row in cache.deployments.rows where row.isCommitted && row.markCount > 0 {
            let before = old.ledger[row.number]
            // An agent that has just started finds many old rows.
            guard before != nil || time - row.updatedAt.milliseconds < 2000,
                row.state != before?.state
                    || row.waitsFor != nil && row.waitsFor != before?.waitsFor
            else { continue }
            events.append(.init(kind: .deployment, key: row.culprit, text: row.summary))
        }
        for pool in self.logged.pools where old.ledger.counter > 0 && !old.pools.contains(pool) {
            let text = ClusterCache.warning(aboutMixedPool: pool)
            events.append(.init(kind: .warning, key: pool, text: text))
        }
        return events.map { .effect(.logEvent($0)) }
    }
}
