import HoldfastCore
import HoldfastPaxos
import HoldfastRecords

/// The state of a recovery from the loss of a majority.
///
/// The recovery collects the rows of the surviving hosts (R1), and then waits out every lease that
/// the lost voters may have granted (R2).
struct QuorumLossRecovery: Sendable {
    /// The phase of a recovery that collects the rows of the other surviving hosts.
    struct RowCollection: Sendable {
        let lost: [ClusterConfiguration.Voter]
        /// The highest fencing token that was ever issued, if the operator specifies one (R7).
        let above: Token?
        /// The hold of a restored cluster that this recovery ends (R13).
        let hold: RestoreHold?
        let request: RequestID
        /// The outstanding page request to each host that has not sent its last page.
        var requests: [HostName: (attempt: UInt64, after: RegisterID?)] = [:]
        /// The completeness mark that arrived with each host's first page.
        var marks: [HostName: ReplicaFreshnessMark] = [:]
        /// Whether rows of a restored external store are still to come (V7).
        var awaitsStore = false
        var rows = SurvivorRowMerger()
        /// The latest time that the collected rows contain (R7).
        var newestTime = WallTime(milliseconds: 0)
        /// The monotonic time at which the recovery fails unless another page arrives.
        var deadlineNanoseconds: Int64
    }

    /// The interval at which an unanswered page request is repeated.
    private static let retryInterval = Duration.milliseconds(250)

    private(set) var collection: RowCollection?
    private var reports: [HostName: (report: RecoverySurvivorReport, received: ClockReading)] = [:]
    /// The request that receives a response once the recovered configuration is durable.
    private var committingRequest: RequestID?
    /// The time at which this voter started to wait for the old leases to expire.
    private(set) var waitStart: ClockReading?

    var isCollecting: Bool { self.collection != nil }
    var isEndingHold: Bool { self.collection?.hold != nil }

    mutating func record(_ report: RecoverySurvivorReport, of host: HostName, at now: ClockReading)
    {
        self.reports[host] = (report, now)
    }

    /// Returns a host's survivor report, unless it is older than `limit`.
    func report(of host: HostName, within limit: Duration, at now: ClockReading)
        -> RecoverySurvivorReport?
    {
        self.reports[host].flatMap {
            now.voterElapsed(since: $0.received) < limit ? $0.report : nil
        }
    }

    /// Discards all reports, because they refer to the previous configuration.
    mutating func discardReports() { self.reports = [:] }

    mutating func start(_ collection: RowCollection, survivors: [HostName], _ outbox: inout Outbox)
    {
        var collection = collection
        for host in survivors { collection.requests[host] = (outbox.nextID(), nil) }
        self.collection = collection
    }

    /// Sends all outstanding page requests, and schedules a retry.
    func requestRows(_ outbox: inout Outbox) {
        guard let requests = self.collection?.requests else { return }
        for (host, request) in requests.sorted(by: { $0.key < $1.key }) {
            outbox.send(
                .replica(.rowsRequest(attempt: request.attempt, after: request.after)), to: host)
        }
        outbox.setTimer(.recovery, after: Self.retryInterval)
    }

    /// Adds a page of rows from a surviving host, and requests that host's next page.
    mutating func add(
        _ page: StateTransferPage, mark: ReplicaFreshnessMark?, for attempt: UInt64,
        of host: HostName,
        timeout: Duration, _ outbox: inout Outbox
    ) {
        guard let request = self.collection?.requests[host], request.attempt == attempt else {
            return
        }
        if request.after == nil { self.collection?.marks[host] = mark }
        let first = self.collection?.marks[host]
        self.add(page.rows, mark: first, ceiling: page.ceiling, timeout: timeout, outbox)
        self.collection?.requests[host] = nil
        guard let last = page.last else { return }
        let next = outbox.nextID()
        self.collection?.requests[host] = (next, last)
        outbox.send(.replica(.rowsRequest(attempt: next, after: last)), to: host)
    }

    /// Adds a page of rows from a restored external store.
    mutating func add(
        storeRows rows: [RegisterRow], mark: ReplicaFreshnessMark?, ceiling: UInt64,
        fork: SurvivorRowMerger.Fork?, timeout: Duration, _ outbox: Outbox
    ) {
        self.add(rows, mark: mark, ceiling: ceiling, timeout: timeout, outbox)
        self.collection?.rows.fork = fork
        self.collection?.awaitsStore = false
    }

    mutating func extendDeadline(by timeout: Duration, _ outbox: Outbox) {
        self.add([], mark: nil, ceiling: 0, timeout: timeout, outbox)
    }

    private mutating func add(
        _ rows: [RegisterRow], mark: ReplicaFreshnessMark?, ceiling: UInt64, timeout: Duration,
        _ outbox: Outbox
    ) {
        self.collection?.rows.add(rows, mark: mark, ceiling: ceiling)
        if let time = rows.compactMap(\.recordedTime).max(),
            let newest = self.collection?.newestTime
        {
            self.collection?.newestTime = max(newest, time)
        }
        self.collection?.deadlineNanoseconds = outbox.deadline(after: timeout)
    }

    /// Ends the collection phase after the rows of all survivors have arrived.
    mutating func didCollect(_ outbox: inout Outbox) {
        invariant(
            self.collection?.requests.isEmpty == true,
            "R11, R12: every surviving member has sent all of its rows")
        self.committingRequest = self.collection.take()?.request
        outbox.timers.cancel(.recovery)
    }

    /// Reports success to the operator, because the recovery is now durable.
    mutating func didWrite(_ configuration: ClusterConfiguration, _ outbox: inout Outbox) {
        guard let request = self.committingRequest.take() else { return }
        outbox.add(.respond(request, .membership(.done(configuration))))
    }

    /// Aborts the recovery, and reports the reason to the operator.
    mutating func abort(_ refusal: MembershipRefusal, _ outbox: inout Outbox) {
        guard let collection = self.collection.take() else { return }
        outbox.add(.respond(collection.request, .membership(.refused(refusal))))
    }

    mutating func startWait(at moment: ClockReading) { self.waitStart = moment }

    /// Starts or continues the wait for the longest lease duration.
    ///
    /// - Returns: The start of the wait if it has ended, and `nil` otherwise.
    mutating func wait(for longestLease: Duration, _ outbox: inout Outbox) -> ClockReading? {
        let startedAt = self.waitStart ?? outbox.now.clocks
        self.startWait(at: startedAt)
        let remaining = longestLease - outbox.now.clocks.voterElapsed(since: startedAt)
        // mutant r2Waits: true
        guard remaining <= .zero else {
            outbox.setTimer(.recovery, after: remaining + .milliseconds(1))
            return nil
        }
        // mutant r2WaitsEachTime: startedAt
        self.waitStart = nil
        return startedAt
    }
}
