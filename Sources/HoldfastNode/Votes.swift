import HoldfastCore
import HoldfastPaxos

/// The change of the voters that this host sees to, and which hosts can't have a seat (M11).
struct Votes: Sendable {
    private struct Change: Sendable {
        let attempt: UInt64
        let next: ClusterConfiguration
        /// Until when the word of a host counts that it lacks little, on the monotonic clock.
        var ahead: [HostName: Int64] = [:]
        let expires: Int64
        var isProposed = false
        /// Whoever asked for it.
        let request: RequestID?
    }

    private static let changeInterval = Duration.milliseconds(20)
    /// How long the next voters may take to copy everything ahead.
    private static let changeLimit = Duration.seconds(60)
    private static let aheadSpan = Duration.seconds(1)
    /// For so long a host that could not copy everything counts as down.
    private static let unfitSpan = Duration.seconds(300)

    private var change: Change?
    /// Until when hosts get no seat that could not take one, on the monotonic clock.
    private var unfit: [HostName: Int64] = [:]
    /// Data directories that have forgotten something, by their hosts.
    private(set) var forgetful: [HostName: AcceptorID] = [:]

    /// For each voter without an open session: how long this host has observed that with a quorum.
    private var downtimes: [ClusterConfiguration.Voter: Duration] = [:]
    private var lastObservation: Moment?
    /// The write that tests this host's disk, for each host that prepares a change (M14).
    private var testWrites: [HostName: (attempt: UInt64, number: UInt64)] = [:]

    // MARK: Voters that are down (M13)

    /// Adds the time since the last call, at most `limit`, to the downtime of `voters`.
    ///
    /// The downtime of every other voter is reset. A limit of zero adds nothing.
    mutating func observe(
        down voters: [ClusterConfiguration.Voter], at now: Moment, limit: Duration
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

    // MARK: This host as a next voter (M14)

    /// The number of the test write for a change that `host` prepares; `nil`: none was issued yet.
    func testWrite(for attempt: UInt64, of host: HostName) -> UInt64? {
        self.testWrites[host].flatMap { $0.attempt == attempt ? $0.number : nil }
    }

    mutating func noteTestWrite(_ number: UInt64, for attempt: UInt64, of host: HostName) {
        self.testWrites[host] = (attempt, number)
    }

    // MARK: Who may have a seat

    func isFit(_ host: HostName, _ outbox: Outbox) -> Bool {
        self.unfit[host].map(outbox.hasExpired) ?? true
    }

    /// Gives whoever could not take a seat another chance.
    mutating func forgive() { self.unfit = [:] }

    mutating func noteForgetful(_ directory: AcceptorID, of host: HostName) {
        self.forgetful[host] = directory
    }

    func hasForgotten(_ voter: ClusterConfiguration.Voter) -> Bool {
        self.forgetful[voter.host] == voter.acceptor
    }

    // MARK: One change

    /// The configuration that is prepared or proposed.
    var next: ClusterConfiguration? { self.change?.next }

    /// Whether the next voters are still copying ahead.
    var isPreparing: Bool { self.change?.isProposed == false }

    func hasExpired(_ outbox: Outbox) -> Bool {
        self.change.map { outbox.hasExpired($0.expires) } ?? false
    }

    mutating func begin(
        _ next: ClusterConfiguration, for request: RequestID?, _ outbox: inout Outbox
    ) {
        self.change = Change(
            attempt: outbox.nextNumber(), next: next,
            expires: outbox.deadline(after: Self.changeLimit), request: request)
    }

    func pushAgainSoon(_ outbox: inout Outbox) {
        outbox.setTimer(.voteChange, after: Self.changeInterval)
    }

    /// Has the next voters copy everything ahead.
    func push(_ outbox: inout Outbox) {
        guard let change = self.change else { return }
        for voter in change.next.voters {
            outbox.send(.copyAhead(attempt: change.attempt), to: voter.host)
        }
    }

    /// Takes the word of a host on whether it lacks little.
    ///
    /// - Returns: The next configuration, if all who join it and a majority lack little.
    mutating func take(
        _ attempt: UInt64, isAhead: Bool, of host: HostName, _ outbox: Outbox
    ) -> ClusterConfiguration? {
        guard var change = self.change, change.attempt == attempt, !change.isProposed else {
            return nil
        }
        change.ahead[host] = isAhead ? outbox.deadline(after: Self.aheadSpan) : nil
        // One that has said so may have died since.
        change.ahead = change.ahead.filter { !outbox.hasExpired($0.value) }
        self.change = change
        let joiners = change.next.voters.filter { !change.next.before.contains($0) }
        // mutant m11CopiedAhead: true
        let isReady =
            joiners.allSatisfy { change.ahead[$0.host] != nil }
            && change.ahead.count >= change.next.majority
        return isReady ? change.next : nil
    }

    mutating func didPropose(_ outbox: inout Outbox) {
        self.change?.isProposed = true
        outbox.timers.cancel(.voteChange)
    }

    /// Answers whoever asked for the change, which has come about or not.
    mutating func end(under configuration: ClusterConfiguration?, _ outbox: inout Outbox) {
        guard let change = self.change.take() else { return }
        outbox.timers.cancel(.voteChange)
        guard let configuration else { return }
        let outcome: MembershipOutcome
        if configuration == change.next {
            outcome = .done(configuration)
        } else if configuration.version >= change.next.version {
            outcome = .refused(.overtaken(configuration))
        } else if change.isProposed {
            outcome = .unknown
        } else {
            let missing = change.next.voters.map(\.host).filter { change.ahead[$0] == nil }
            // Another host gets the seat meanwhile.
            for host in missing { self.unfit[host] = outbox.deadline(after: Self.unfitSpan) }
            outcome = .refused(.notAhead(missing))
        }
        if let request = change.request { outbox.add(.respond(request, .membership(outcome))) }
    }
}
