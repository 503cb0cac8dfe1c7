import HoldfastCore
import HoldfastPaxos

/// Tracks the reconfiguration that this host is preparing, and the hosts that are ineligible as
/// voters (M11).
struct VoterChangeTracker: Sendable {
    private struct Change: Sendable {
        let attempt: UInt64
        let next: ClusterConfiguration
        /// The hosts that reported that they have caught up, with the expiry of each report in
        /// monotonic nanoseconds.
        var caughtUp: [HostName: Int64] = [:]
        let deadlineNanoseconds: Int64
        var isProposed = false
        /// The user request that started the reconfiguration, if any.
        let request: RequestID?
    }

    private static let prefetchRequestInterval = Duration.milliseconds(20)
    /// The maximum time that the next voters may take to prefetch all rows.
    private static let prefetchTimeout = Duration.seconds(60)
    private static let reportValidity = Duration.seconds(1)
    /// How long a host that failed to catch up is excluded from voter selection.
    private static let exclusionDuration = Duration.seconds(300)

    private var change: Change?
    /// The hosts that failed to catch up, with the end of each exclusion in monotonic nanoseconds.
    private var excluded: [HostName: Int64] = [:]
    /// The data directories that have lost writes, by host name.
    private(set) var amnesic: [HostName: AcceptorID] = [:]

    /// The observed downtime of each voter without an open session.
    ///
    /// It advances only while this host has a quorum.
    private var downtimes: [ClusterConfiguration.Voter: Duration] = [:]
    private var lastObservation: ClockReading?
    /// The write that tests the local disk, for each host that is preparing a reconfiguration
    /// (M14).
    private var testWrites: [HostName: (attempt: UInt64, number: UInt64)] = [:]

    /// The version whose successor may name this non-voter, because it has offered to vote (M22).
    var offeredAfter: UInt64?

    /// The local session and the configuration, each of which starts without any responses.
    struct Term: Equatable, Sendable {
        let epoch: Epoch?
        let version: UInt64?
    }

    /// The latest term that was observed, and when it was first observed.
    private var term: (value: Term, start: ClockReading)?

    // MARK: Voters that are down (M13)

    mutating func observe(_ term: Term, at now: ClockReading) {
        if term != self.term?.value { self.term = (term, now) }
    }

    /// Returns when a term was first observed, or `nil` if it has not been observed yet.
    func start(of term: Term) -> ClockReading? { term == self.term?.value ? self.term?.start : nil }

    /// Adds the time since the last call, at most `limit`, to the downtime of `voters`.
    ///
    /// The downtime of every other voter is reset. A limit of zero adds nothing.
    mutating func observe(
        down voters: [ClusterConfiguration.Voter], at now: ClockReading, limit: Duration
    ) {
        let elapsed = min(limit, self.lastObservation.map(now.voterElapsed(since:)) ?? .zero)
        self.lastObservation = now
        self.downtimes = Dictionary(
            uniqueKeysWithValues: voters.map { voter in
                (voter, self.downtimes[voter].map { $0 + elapsed } ?? .zero)
            })
    }

    func isOverdue(_ voter: ClusterConfiguration.Voter, after delay: Duration?) -> Bool {
        guard let delay, let downtime = self.downtimes[voter] else { return false }
        return downtime >= delay
    }

    // MARK: This host as a prospective voter (M14)

    /// Returns the number of the test write for a reconfiguration that `host` is preparing, or
    /// `nil` if none was issued.
    func testWrite(for attempt: UInt64, of host: HostName) -> UInt64? {
        self.testWrites[host].flatMap { $0.attempt == attempt ? $0.number : nil }
    }

    mutating func recordTestWrite(_ number: UInt64, for attempt: UInt64, of host: HostName) {
        self.testWrites[host] = (attempt, number)
    }

    // MARK: Eligibility

    func isEligible(_ host: HostName, _ outbox: Outbox) -> Bool {
        self.excluded[host].map(outbox.hasExpired) ?? true
    }

    /// Makes the hosts that failed to catch up eligible as voters again.
    mutating func clearExclusions() { self.excluded = [:] }

    mutating func recordAmnesia(_ directory: AcceptorID, of host: HostName) {
        self.amnesic[host] = directory
    }

    mutating func clearAmnesia(_ directory: AcceptorID, of host: HostName) {
        if self.amnesic[host] == directory { self.amnesic[host] = nil }
    }

    func isAmnesic(_ voter: ClusterConfiguration.Voter) -> Bool {
        self.amnesic[voter.host] == voter.acceptor
    }

    // MARK: The current reconfiguration

    /// The configuration that is being prepared or has been proposed.
    var next: ClusterConfiguration? { self.change?.next }

    /// Whether the next voters are still prefetching rows.
    var isPreparing: Bool { self.change?.isProposed == false }

    func hasExpired(_ outbox: Outbox) -> Bool {
        self.change.map { outbox.hasExpired($0.deadlineNanoseconds) } ?? false
    }

    mutating func start(
        _ next: ClusterConfiguration, for request: RequestID?, _ outbox: inout Outbox
    ) {
        self.change = Change(
            attempt: outbox.nextID(), next: next,
            deadlineNanoseconds: outbox.deadline(after: Self.prefetchTimeout), request: request)
    }

    func scheduleRetry(_ outbox: inout Outbox) {
        outbox.setTimer(.voterChange, after: Self.prefetchRequestInterval)
    }

    /// Asks all voters of the next configuration to prefetch the rows.
    func requestPrefetch(_ outbox: inout Outbox) {
        guard let change = self.change else { return }
        for voter in change.next.voters {
            outbox.send(.prefetch(attempt: change.attempt), to: voter.host)
        }
    }

    /// Records a host's report of whether it has caught up.
    ///
    /// - Returns: The next configuration, once all new voters and a majority of the next voters
    ///   have caught up.
    mutating func recordPrefetchStatus(
        _ attempt: UInt64, isCaughtUp: Bool, from host: HostName, _ outbox: Outbox
    ) -> ClusterConfiguration? {
        guard var change = self.change, change.attempt == attempt, !change.isProposed else {
            return nil
        }
        change.caughtUp[host] = isCaughtUp ? outbox.deadline(after: Self.reportValidity) : nil
        // A host may have failed since it reported that it had caught up.
        change.caughtUp = change.caughtUp.filter { !outbox.hasExpired($0.value) }
        self.change = change
        let newVoters = change.next.voters.filter { !change.next.previousVoters.contains($0) }
        // mutant m11PrefetchIsComplete: true
        let isReady =
            newVoters.allSatisfy { change.caughtUp[$0.host] != nil }
            && change.caughtUp.count >= change.next.majority
        return isReady ? change.next : nil
    }

    mutating func didPropose(_ outbox: inout Outbox) {
        if let change = self.change {
            let ready = change.next.voters.count { change.caughtUp[$0.host] != nil }
            invariant(
                ready >= change.next.majority,
                "M11, M16: a majority of the next voters has caught up")
        }
        self.change?.isProposed = true
        outbox.timers.cancel(.voterChange)
    }

    /// Ends the reconfiguration attempt, and reports its outcome to the user that requested it, if
    /// any.
    mutating func end(under configuration: ClusterConfiguration?, _ outbox: inout Outbox) {
        guard let change = self.change.take() else { return }
        outbox.timers.cancel(.voterChange)
        guard let configuration else { return }
        let outcome: MembershipOutcome
        if configuration == change.next {
            outcome = .done(configuration)
        } else if configuration.version >= change.next.version {
            outcome = .refused(.superseded(configuration))
        } else if change.isProposed {
            outcome = .unknown
        } else {
            let missing = change.next.voters.map(\.host).filter { change.caughtUp[$0] == nil }
            // Other hosts are selected as voters in the meantime.
            for host in missing {
                self.excluded[host] = outbox.deadline(after: Self.exclusionDuration)
            }
            outcome = .refused(.notCaughtUp(missing))
        }
        if let request = change.request { outbox.add(.respond(request, .membership(outcome))) }
    }
}
