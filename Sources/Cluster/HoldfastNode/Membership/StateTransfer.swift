package import HoldfastCore
package import HoldfastPaxos

/// Copies the acceptor state of one configuration's voters to a voter of the next configuration
/// (M5).
///
///     prefetching ──next version known──▶ final pass ──enough sources complete──▶ activation
///
/// A *sealed* source accepts no more writes, so one more pass over its latest writes completes its
/// state. A majority of sealed sources stores every value that was ever chosen. An *activated*
/// source already votes under the next version. If such a source is used, its rows alone form the
/// new state.
///
/// This is the state transfer of Lamport, Malkhi and Zhou, "Vertical Paxos" (2009), except that
/// each new voter performs it independently, without a leader.
package struct StateTransfer: Hashable, Sendable {
    private struct Source: Hashable, Sendable {
        /// The ID of the outstanding page request to this source, or `nil` if there is none.
        var attempt: UInt64?
        /// The round in which the last request was sent to this source.
        var lastRequestRound = 0
        /// The incarnation of the source's agent.
        ///
        /// Write numbers are valid only within one incarnation.
        var incarnation: UInt64 = 0
        /// The source's write number up to which all rows have been received.
        var since: UInt64 = 0
        /// The source's latest write number at the start of the current pass.
        var through: UInt64?
        /// The last register that the current pass has received.
        var last: RegisterID?
        /// The number of rows that the current pass has received.
        var count = 0
        /// The number of rows that the last complete pass received.
        var lastCount: Int?
        var isDone = false
    }

    /// A source that has already activated the next version, and is therefore the only source that
    /// is used.
    private struct ActivatedSource: Hashable, Sendable {
        let host: HostName
        /// The local registers that were in none of this source's pages.
        ///
        /// They are tracked only if this host is a source itself.
        var absent = SortedKeySet<RegisterID>()
        /// The number of requests that were sent to this source since its last response.
        var unansweredCount = 0
    }

    /// The way in which a host that is not a source itself must store a page of rows.
    package enum PageAction: Equatable, Sendable {
        case store([RegisterRow])
        /// All existing rows are obsolete, and must be discarded before these rows are stored.
        case reset([RegisterRow])
    }

    /// The result of a state transfer, with which a voter activates the next version.
    package struct TransferredState: Equatable, Sendable {
        fileprivate(set) var rows: [RegisterRow] = []
        /// The local registers that the activated source lacks, or `nil` if the local rows are
        /// merged with the transferred rows.
        fileprivate(set) var absent: [RegisterID]?
        package fileprivate(set) var ceiling: UInt64 = 0

        /// Whether the transferred state replaces the local rows instead of being merged with them.
        package var isExact: Bool { self.absent != nil }

        /// Returns the transferred rows that `acceptor` must store.
        package func rows(missingIn acceptor: Acceptor) -> [RegisterRow] {
            self.rows.filter { row in
                guard let local = acceptor.acceptedBallot(of: row.register) else { return true }
                return self.isExact ? local != row.accepted.ballot : local < row.accepted.ballot
            }
        }

        /// The registers that the local acceptor must delete.
        package var dropped: [RegisterID] { self.absent ?? [] }
    }

    /// The number of writes that a prospective voter may lag behind when a reconfiguration is
    /// proposed (M11).
    private static let allowedLag = 100
    /// The number of unanswered requests after which another source is tried.
    private static let retryLimit = 5
    /// The number of rounds that a prefetched page may take before it is requested again.
    ///
    /// Faster retries would create duplicate pages that delay other messages.
    private static let prefetchTimeoutRounds = 10

    /// The configuration version whose voters are the sources.
    package let version: UInt64
    /// Whether this host is a voter of the source version.
    ///
    /// Other hosts may need its rows until it activates.
    package let isSource: Bool
    /// Whether the next version is known, so that the final pass has started.
    package private(set) var isFinal = false
    private var voterCount = 0
    /// The number of request rounds since the final pass started.
    private var finalRounds = 0
    /// The number of request rounds during prefetching.
    private var prefetchRounds = 0
    private var sources: [HostName: Source] = [:]
    private var activatedSource: ActivatedSource?
    /// The highest ceiling of the sources whose transfer is complete.
    private var ceiling: UInt64 = 0
    /// The hosts that have supplied rows to this transfer.
    private var origins: Set<HostName> = []
    /// The received rows that may be newer than the local ones.
    ///
    /// They are buffered only if this host is a source itself.
    private var rows = SortedMap<RegisterID, Accepted>()

    package init(version: UInt64, isSource: Bool) {
        self.version = version
        self.isSource = isSource
    }

    /// Starts the final pass over every source, because the next version is known.
    ///
    /// - Parameter voterCount: The number of voters in the source version.
    package mutating func startFinalPass(voterCount: Int) {
        self.isFinal = true
        self.prefetchRounds = 0
        self.voterCount = voterCount
        for host in self.sources.keys {
            self.sources[host]?.attempt = nil
            self.sources[host]?.lastRequestRound = 0
            self.sources[host]?.through = nil
            self.sources[host]?.last = nil
            self.sources[host]?.count = 0
        }
    }

    /// Returns whether a recent prefetch request to `host` may still get a response.
    package func isWaiting(for host: HostName) -> Bool {
        guard !self.isFinal, let source = self.sources[host], source.attempt != nil else {
            return false
        }
        return self.prefetchRounds - source.lastRequestRound < Self.prefetchTimeoutRounds
    }

    /// Returns the request for the next rows that are missing from a source.
    ///
    /// - Parameters:
    ///   - host: The source.
    ///   - number: A new request ID. A repeated request keeps its original ID.
    /// - Returns: The request, or `nil` if no rows are needed from this source.
    package mutating func nextRequest(to host: HostName, number: UInt64) -> PeerMessage? {
        if let activated = self.activatedSource, activated.host != host { return nil }
        var source = self.sources[host] ?? Source()
        // A completed source may activate later, and may then be the only source that is left.
        guard !source.isDone || self.activatedSource == nil && self.finalRounds > Self.retryLimit
        else {
            return nil
        }
        let attempt = source.attempt ?? number
        source.attempt = attempt
        source.lastRequestRound = self.prefetchRounds
        self.sources[host] = source
        return .transferRequest(
            attempt: attempt, incarnation: source.incarnation, since: source.since,
            after: source.last)
    }

    /// Returns whether `attempt` is the outstanding page request to `host`.
    ///
    /// A page does not state where it starts. A duplicate page, or a page from an abandoned source,
    /// would be mistaken for the latest requested page. The rows in between would then be missing.
    package func awaits(_ attempt: UInt64, of host: HostName) -> Bool {
        // mutant m5OnePagePerRequest: self.sources[host] != nil
        self.sources[host]?.attempt == attempt
    }

    /// Records a round of requests, and abandons an activated source that has stopped responding.
    package mutating func recordRound() {
        guard self.isFinal else {
            self.prefetchRounds += 1
            return
        }
        // The count is capped, because higher values make no difference.
        self.finalRounds = min(self.finalRounds, Self.retryLimit) + 1
        guard var activated = self.activatedSource else { return }
        activated.unansweredCount += 1
        self.activatedSource = activated
        guard activated.unansweredCount > Self.retryLimit else { return }
        self.activatedSource = nil
        self.sources = [:]
        self.rows = SortedMap()
    }

    /// Processes a page of rows from a source.
    ///
    /// - Parameters:
    ///   - page: The source's rows.
    ///   - host: The source.
    ///   - incarnation: The incarnation of the source's agent.
    ///   - hasActivated: Whether the source already votes under the next version.
    ///   - acceptor: The local acceptor.
    /// - Returns: The way in which this host must store the page if it is not a source itself.
    package mutating func handlePage(
        _ page: StateTransferPage, from host: HostName, incarnation: UInt64, hasActivated: Bool,
        acceptor: Acceptor
    ) -> PageAction {
        // Another data directory with the same host name may still be sealed.
        guard hasActivated || self.activatedSource == nil else { return .store([]) }
        var isReset = false
        var source = self.sources[host] ?? Source()
        // A restarted source has renumbered its writes, and responds from the first register.
        if source.incarnation != incarnation { source = Source(incarnation: incarnation) }
        // mutant m5ActivatedIsNotSealed: false
        if hasActivated, self.activatedSource == nil {
            // A sole voter drops no rows when it activates. A non-voter that has copied only from
            // that voter therefore has exactly its rows.
            let isMirror =
                !self.isSource && self.voterCount == 1 && self.origins.isSubset(of: [host])
            // Prefer to wait for sealed sources, because an activated source must send all of its
            // rows.
            guard isMirror || self.finalRounds > 1 else { return .store([]) }
            self.activatedSource = ActivatedSource(host: host)
            if !isMirror {
                isReset = true
                self.rows = SortedMap()
                self.origins = []
                // The progress of the other sources is discarded together with their rows.
                self.sources = [:]
                // This page may be from the middle of a pass, or may contain only recent writes.
                guard source.since == 0, source.last == nil else { return .reset([]) }
            }
        }
        self.activatedSource?.unansweredCount = 0
        source.attempt = nil
        source.through = source.through ?? page.newestWrite
        source.count += page.rows.count
        if self.isSource, self.activatedSource != nil, source.since == 0 {
            // A page of the first pass contains every row in its range. The activated source is one
            // version ahead, so it lacks at most the tombstones of one collection, and rows that
            // were never chosen.
            let held = acceptor.registers(after: source.last, through: page.last, limit: .max)
            for register in held { self.activatedSource?.absent.insert(register) }
        }
        source.last = page.last
        if self.isSource { self.buffer(page.rows, comparingWith: acceptor) }
        if !page.rows.isEmpty { self.origins.insert(host) }
        if page.last == nil { self.endPass(of: &source, page, hasActivated) }
        self.sources[host] = source
        return isReset ? .reset(page.rows) : .store(page.rows)
    }

    private mutating func endPass(
        of source: inout Source, _ page: StateTransferPage, _ hasActivated: Bool
    ) {
        // An activated source has sent all of its rows only if it wrote nothing during the pass.
        let isWhole = !hasActivated || source.through == page.newestWrite
        // mutant m4TransferRequiresSeal: isWhole
        source.isDone = self.isFinal && isWhole
        source.since = source.through ?? 0
        source.through = nil
        source.lastCount = source.count
        source.count = 0
        if source.isDone { self.ceiling = max(self.ceiling, page.ceiling) }
    }

    private mutating func buffer(_ rows: [RegisterRow], comparingWith acceptor: Acceptor) {
        for row in rows {
            self.activatedSource?.absent.remove(row.register)
            let held = acceptor.acceptedBallot(of: row.register)
            let isNeeded =
                self.activatedSource == nil
                ? held.map { $0 < row.accepted.ballot } ?? true : held != row.accepted.ballot
            if let existing = self.rows[row.register], existing.ballot >= row.accepted.ballot {
                continue
            }
            if isNeeded { self.rows[row.register] = row.accepted }
        }
    }

    /// Whether at least one source has sent all of its rows.
    var hasFullCopy: Bool { self.sources.values.contains { $0.lastCount != nil } }

    /// Returns whether this host has nearly caught up with a majority of `voters` (M11).
    package func isCaughtUp(with voters: [ClusterConfiguration.Voter]) -> Bool {
        let caughtUpCount = self.sources.values.count { ($0.lastCount ?? .max) <= Self.allowedLag }
        return caughtUpCount + (self.isSource ? 1 : 0) > voters.count / 2
    }

    /// Returns the state to activate with, or `nil` if the transfer is incomplete.
    ///
    /// The transfer needs the rows of a sealed majority of the previous voters, or all rows of one
    /// activated voter.
    package func transferredState(from voters: [ClusterConfiguration.Voter]) -> TransferredState? {
        guard self.isFinal else { return nil }
        var rows: [RegisterRow] {
            self.rows.map { RegisterRow(register: $0.key, accepted: $0.value) }
        }
        if let activated = self.activatedSource {
            guard self.sources[activated.host]?.isDone == true else { return nil }
            return TransferredState(
                rows: rows, absent: self.isSource ? activated.absent.all : nil,
                ceiling: self.ceiling)
        }
        // mutant m5NewVoterIsNotSource: self.sources.values.count(where: \.isDone) + 1
        let done = self.sources.values.count(where: \.isDone) + (self.isSource ? 1 : 0)
        // mutant m5MajorityOfSources: true
        // mutant m5ContinuingVotersTransfer: self.isSource || done > voters.count / 2
        guard done > voters.count / 2 else { return nil }
        return TransferredState(rows: rows, absent: nil, ceiling: self.ceiling)
    }
}
