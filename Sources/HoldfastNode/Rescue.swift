import HoldfastCore
import HoldfastPaxos

/// The way on after a majority was lost: first the rows of those that are left (R1), then the wait
/// for every lease that the lost ones may have given (R2).
struct Rescue: Sendable {
    /// A recovery that waits for the rows of the other surviving hosts.
    struct Recovery: Sendable {
        let lost: [ClusterConfiguration.Voter]
        /// The highest token that was ever issued, if the operator names one (R7).
        let above: Token?
        let request: RequestID
        /// The open request to each host whose last page has not arrived.
        var requests: [HostName: (attempt: UInt64, after: RegisterID?)] = [:]
        /// The mark that came with each host's first page.
        var marks: [HostName: DataMark] = [:]
        var rows = SurvivingRows()
        /// The newest time that one of `rows` records (R7).
        var newestTime = WallTime(milliseconds: 0)
        /// The recovery fails if no page arrives until then, on the monotonic clock.
        var expires: Int64
    }

    /// How often a request for a page is repeated.
    private static let retryInterval = Duration.milliseconds(250)

    private(set) var recovery: Recovery?
    private var reports: [HostName: (report: DataReport, received: Moment)] = [:]
    /// The request that is answered once the recovered configuration is durable.
    private var writing: RequestID?
    /// Since when this voter waits for the leases of lost ones to end.
    private(set) var began: Moment?

    var isCollecting: Bool { self.recovery != nil }

    mutating func note(_ report: DataReport, of host: HostName, at now: Moment) {
        self.reports[host] = (report, now)
    }

    /// The report of a host, unless it is older than `limit`.
    func report(of host: HostName, within limit: Duration, at now: Moment) -> DataReport? {
        self.reports[host].flatMap {
            now.voterElapsed(since: $0.received) < limit ? $0.report : nil
        }
    }

    /// Discards all reports, because they refer to the previous configuration.
    mutating func forgetReports() { self.reports = [:] }

    mutating func begin(
        without lost: [ClusterConfiguration.Voter], beside survivors: [HostName], above: Token?,
        _ id: RequestID, within timeout: Duration, _ outbox: inout Outbox
    ) {
        var recovery = Recovery(
            lost: lost, above: above, request: id, expires: outbox.deadline(after: timeout))
        for host in survivors { recovery.requests[host] = (outbox.nextNumber(), nil) }
        self.recovery = recovery
    }

    /// Sends all open requests, and schedules their repetition.
    func requestRows(_ outbox: inout Outbox) {
        guard let requests = self.recovery?.requests else { return }
        for (host, request) in requests.sorted(by: { $0.key < $1.key }) {
            outbox.send(
                .replica(.collect(attempt: request.attempt, after: request.after)), to: host)
        }
        outbox.setTimer(.recovery, after: Self.retryInterval)
    }

    /// Adds a page of a surviving host, and requests its next one.
    mutating func add(
        _ page: RowsPage, mark: DataMark?, for attempt: UInt64, of host: HostName,
        timeout: Duration, _ outbox: inout Outbox
    ) {
        guard let request = self.recovery?.requests[host], request.attempt == attempt else {
            return
        }
        if request.after == nil { self.recovery?.marks[host] = mark }
        let first = self.recovery?.marks[host]
        self.recovery?.rows.add(page.rows, mark: first, ceiling: page.ceiling)
        if let time = page.rows.compactMap(\.recordedTime).max(),
            let newest = self.recovery?.newestTime
        {
            self.recovery?.newestTime = max(newest, time)
        }
        self.recovery?.expires = outbox.deadline(after: timeout)
        self.recovery?.requests[host] = nil
        guard let last = page.last else { return }
        let next = outbox.nextNumber()
        self.recovery?.requests[host] = (next, last)
        outbox.send(.replica(.collect(attempt: next, after: last)), to: host)
    }

    /// All rows are here.
    mutating func didCollect(_ outbox: inout Outbox) {
        self.writing = self.recovery.take()?.request
        outbox.timers.cancel(.recovery)
    }

    /// Reports success: from now on the recovery survives a crash.
    mutating func didWrite(_ configuration: ClusterConfiguration, _ outbox: inout Outbox) {
        guard let request = self.writing.take() else { return }
        outbox.add(.respond(request, .membership(.done(configuration))))
    }

    /// Gives a recovery up, and says why.
    mutating func giveUp(_ refusal: MembershipRefusal, _ outbox: inout Outbox) {
        guard let recovery = self.recovery.take() else { return }
        outbox.add(.respond(recovery.request, .membership(.refused(refusal))))
    }

    mutating func beginWait(at moment: Moment) { self.began = moment }

    /// Waits, or goes on to wait, for the longest lease.
    ///
    /// - Returns: When the wait began, once it is over.
    mutating func wait(for longest: Duration, _ outbox: inout Outbox) -> Moment? {
        let began = self.began ?? outbox.now.moment
        self.beginWait(at: began)
        let left = longest - outbox.now.moment.voterElapsed(since: began)
        // mutant r2Waits: true
        guard left <= .zero else {
            outbox.setTimer(.recovery, after: left + .milliseconds(1))
            return nil
        }
        // mutant r2WaitsEachTime: began
        self.began = nil
        return began
    }
}
