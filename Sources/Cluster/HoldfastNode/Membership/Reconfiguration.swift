import HoldfastCore
import HoldfastPaxos
import HoldfastSessions

/// This host's progress in the transition from one configuration to the next (M5, M11).
///
/// The host requests the rows of the previous voters, waits for its activation to become durable,
/// and counts the voters that have activated.
///
/// The scheme follows Lamport, Malkhi and Zhou, "Stoppable Paxos" (2008) and "Vertical Paxos"
/// (2009): the old configuration is sealed, and its state is transferred before the new one votes.
/// Unlike Vertical Paxos, it has no external master. The current voters choose their successors in
/// a write-once register (M1).
struct Reconfiguration: Sendable {
    /// The state that a voter activates a configuration with, once write number `write` is durable.
    struct Activation: Sendable {
        let write: UInt64
        /// The transferred session records, or `nil` if the set of voters has changed (M8).
        let sessions: [HostName: SessionRecord]?
        let collectedTombstones: [RegisterID]
        /// The time since which this voter has responded to no request.
        ///
        /// `nil` means since the activation became durable.
        var quarantineStart: ClockReading?
    }

    /// The progress of the pass that drops stale rows after a full copy (R10).
    struct StaleRowScan: Sendable {
        /// The completeness mark that describes the rows once the scan has finished.
        let mark: ReplicaFreshnessMark
        /// The last register that was examined.
        var last: RegisterID?
    }

    /// The interval at which row requests to unresponsive previous voters are repeated.
    private static let retryInterval = Duration.milliseconds(50)
    /// The delay between two prefetched pages, which gives priority to user requests.
    private static let prefetchDelay = Duration.milliseconds(20)

    private let host: HostName
    private(set) var transfer: StateTransfer?
    /// The scan that drops stale rows, or `nil` if none is running.
    var staleRowScan: StaleRowScan?
    /// The monotonic time at which this host stops prefetching rows.
    private var prefetchDeadlineNanoseconds: Int64 = 0
    /// The activation that must become durable before this voter votes under the next version.
    private var pendingActivation: Activation?
    /// The voters that are known to have activated the newest version.
    private var activatedVoters: Set<HostName> = []
    /// The latest active version, and since when all versions up to it had its lease duration (M19).
    private var steadyLease: (version: UInt64, duration: Duration, since: ClockReading)?

    init(host: HostName) { self.host = host }

    // MARK: State transfer

    /// Starts a state transfer from the voters of `version`.
    mutating func startTransfer(of version: UInt64, isSource: Bool) {
        self.transfer = StateTransfer(version: version, isSource: isSource)
        self.staleRowScan = nil
    }

    /// Continues prefetching rows for the given duration.
    mutating func extendPrefetch(for duration: Duration, _ outbox: Outbox) {
        self.prefetchDeadlineNanoseconds = outbox.deadline(after: duration)
    }

    func isPrefetching(_ outbox: Outbox) -> Bool {
        self.transfer != nil && !outbox.hasExpired(self.prefetchDeadlineNanoseconds)
    }

    /// Starts the final pass over the previous voters, because the next configuration is known.
    mutating func startFinalPass(for next: ClusterConfiguration) {
        self.transfer?.startFinalPass(voterCount: next.previousVoters.count)
    }

    /// Ends the state transfer, so that no more rows are requested.
    mutating func endTransfer() {
        self.transfer = nil
        self.staleRowScan = nil
    }

    /// Requests rows from each voter that has no recent request outstanding, and schedules a retry.
    mutating func requestPages(_ configuration: ClusterConfiguration?, _ outbox: inout Outbox) {
        guard let configuration, let transfer = self.transfer else { return }
        if !transfer.isFinal, outbox.hasExpired(self.prefetchDeadlineNanoseconds) { return }
        // Writes pause during the final transfer, so it does not wait for a whole round trip.
        let delay = Self.retryInterval + min(outbox.roundTrip.longest / 2, Self.retryInterval * 4)
        outbox.setTimer(.stateTransfer, after: delay)
        self.transfer?.recordRound()
        let voters = configuration.voters + (transfer.isFinal ? configuration.previousVoters : [])
        for host in Set(voters.map(\.host)).sorted()
        where host != self.host && !transfer.isWaiting(for: host) {
            self.requestPage(from: host, &outbox)
        }
    }

    mutating func requestPage(from source: HostName, _ outbox: inout Outbox) {
        let number = outbox.nextID()
        guard let request = self.transfer?.nextRequest(to: source, number: number) else { return }
        outbox.send(request, to: source)
    }

    /// Passes a requested page of rows to the state transfer.
    ///
    /// - Parameters:
    ///   - page: The source's rows.
    ///   - host: The source.
    ///   - incarnation: The incarnation of the source's agent.
    ///   - activeVersion: The version under which the source votes or last voted.
    ///   - newest: The newest version that this host knows.
    ///   - acceptor: The local acceptor.
    /// - Returns: The action for a host that is not a source itself, or `nil` if the page belongs
    ///   to another version.
    mutating func handlePage(
        _ page: StateTransferPage, from host: HostName, incarnation: UInt64, activeVersion: UInt64,
        newest: UInt64,
        acceptor: Acceptor
    ) -> StateTransfer.PageAction? {
        let hasActivated = self.transfer?.isFinal == true && activeVersion == newest
        guard hasActivated || activeVersion == self.transfer?.version else { return nil }
        return self.transfer?.handlePage(
            page, from: host, incarnation: incarnation, hasActivated: hasActivated,
            acceptor: acceptor)
    }

    /// Requests the next page from a source.
    ///
    /// The request is delayed while this host is only prefetching.
    mutating func requestNextPage(from source: HostName, _ outbox: inout Outbox) {
        guard self.transfer?.isFinal == false else {
            return self.requestPage(from: source, &outbox)
        }
        outbox.setTimer(.prefetchPage(source), after: Self.prefetchDelay)
    }

    // MARK: Activation

    var isActivating: Bool { self.pendingActivation != nil }

    mutating func activate(with activation: Activation) { self.pendingActivation = activation }

    /// Removes and returns the pending activation if it is durable after write `number`.
    mutating func didWrite(through number: UInt64) -> Activation? {
        guard let activation = self.pendingActivation, activation.write <= number else {
            return nil
        }
        self.pendingActivation = nil
        return activation
    }

    // MARK: Other voters

    /// Resets the set of activated voters, because a newer configuration has taken effect.
    mutating func didSeal() { self.activatedVoters = [] }

    /// Records that this voter is active, and returns how long it has voted with this lease duration.
    mutating func recordActivity(in configuration: ClusterConfiguration, at now: ClockReading)
        -> Duration
    {
        var since = now
        // A skipped version may have had a longer duration.
        if let last = self.steadyLease, last.duration == configuration.leaseDuration,
            last.version + 1 >= configuration.version
        {
            since = last.since
        }
        self.steadyLease = (configuration.version, configuration.leaseDuration, since)
        return now.voterElapsed(since: since)
    }

    /// Records that a voter has activated the configuration.
    ///
    /// - Returns: Whether this voter completes a majority.
    mutating func recordActivation(by host: HostName, of configuration: ClusterConfiguration)
        -> Bool
    {
        self.activatedVoters.insert(host).inserted
            && self.activatedVoters.count == configuration.majority
    }

    /// Returns whether a majority of the voters has reported that it activated the configuration
    /// (M11).
    func isMajorityActive(in configuration: ClusterConfiguration) -> Bool {
        // mutant m11KeptForMajority: !self.activatedVoters.isEmpty
        self.activatedVoters.count >= configuration.majority
    }
}
