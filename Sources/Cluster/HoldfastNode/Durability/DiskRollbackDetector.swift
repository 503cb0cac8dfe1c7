import HoldfastCore
package import HoldfastPaxos

/// Detects that the local disk has lost acknowledged writes, and then stops this host from voting
/// (D4).
///
/// Every message carries the sender's latest durable commit number, and the highest commit number
/// that the sender has seen from the receiver. A reply is sent only after the state that it
/// reflects is durable (P4), so its commit number covers that state. A message that need not wait
/// reports only the commits that are already durable. After any crash, the disk therefore contains
/// every commit that was reported. Only a disk that was rolled back contains fewer.
///
/// An agent also writes before it starts voting, and those commits must not mask lost writes. They
/// are not reported to peers, and each batch stores the commit number that the disk had before them
/// (`PreVotingCommitRange`). The disk is credited with only that number until the agent writes as a
/// voter.
///
/// Later commits must not mask them from a member that is down at startup either. That member is told no
/// higher number until its first message, whose watermark is compared with the same limit (`UncheckedPeers`).
struct DiskRollbackDetector: Sendable {
    /// The initial delay between watermark requests.
    ///
    /// It doubles with each round, up to `maximumBackoff`.
    private static let initialBackoff = Duration.milliseconds(50)
    private static let maximumBackoff = Duration.seconds(1)
    /// The number of request rounds after which this voter stops waiting for unresponsive peers.
    ///
    /// The rule requires only a majority. This voter waits for the other peers because the latest
    /// commits may be known only to the host that proposed them.
    private static let maximumRounds = 3

    private let host: HostName
    /// The writes that the local disk is known to have lost.
    let lost: LostWriteEvidence?
    /// The highest commit number that earlier agents of this host can have reported to peers (P7).
    let commitNumberAtStart: UInt64
    private(set) var readiness: DiskRollbackCheckState
    /// The number of the last commit before this agent started voting.
    ///
    /// Commits up to this number are not reported to peers.
    private var lastNonVotingWrite: UInt64
    private var peers: PeerCommitWatermarks
    /// The highest commit number that each member can have seen, until its watermark has been compared.
    private var uncheckedLimits: [HostName: UInt64] = [:]
    /// The limits that have ended, each with the last commit that still stores it.
    private var endedLimits: [HostName: (limit: UInt64, lastCommit: UInt64)] = [:]
    /// The data directory that last sent a watermark request under each host name.
    ///
    /// Both a replaced directory and its replacement may send one.
    var requesters: [HostName: AcceptorID] = [:]

    init(host: HostName, restoring durable: DurableAcceptorState) {
        self.host = host
        self.lost = durable.lostWrites
        self.commitNumberAtStart = durable.publishedCommitNumber
        self.readiness = durable.amnesia.map { .amnesic($0) } ?? .unknown
        self.lastNonVotingWrite = durable.commitNumber
        self.peers = PeerCommitWatermarks(restoring: durable.peerWatermarks)
        // mutant d4UncheckedPeersArePersisted: false
        if let stored = durable.uncheckedPeers, stored.commitNumber == durable.commitNumber {
            self.uncheckedLimits = stored.limits
        }
    }

    /// Whether the local disk is verified to be complete, so that the acceptor may respond to
    /// requests.
    var mayVote: Bool {
        // mutant d4AmnesicIsSilent:
        //   { if case .amnesic = $0 { true } else { $0 == .voting } }(self.readiness)
        self.readiness == .voting
    }

    /// Returns whether a request must be ignored because this host may not vote (D4, M4).
    ///
    /// Reads are ignored too, although their responses promise nothing. A disk that lost a new
    /// record would report the old one, and could form a majority with a disk that never stored the
    /// new one (P8).
    func mustIgnore(_ message: PeerMessage, mayVote: Bool) -> Bool {
        switch message {
        // mutant d4UnverifiedServesNoReads: false
        case .read: !mayVote
        case .prepare, .accept, .probe, .preClose, .preExpire, .listKeys, .listBallots:
            !mayVote
        default: false
        }
    }

    /// Whether the local disk is known to have lost acknowledged writes.
    var isAmnesic: Bool { if case .amnesic = self.readiness { true } else { false } }

    // MARK: Commit numbers

    /// Returns the commit number that this host reports to peers, given its latest durable commit.
    ///
    /// If a peer has seen a higher number, the local disk has lost writes.
    func reportedCommitNumber(durable: UInt64) -> UInt64 {
        self.readiness == .voting && durable > self.lastNonVotingWrite
            ? durable : self.commitNumberAtStart
    }

    /// Lowers a reported commit number to the limit of a member that has not checked this disk.
    func limit(_ commitNumber: UInt64, for host: HostName) -> UInt64 {
        // mutant d4LatePeerChecksDisk: return commitNumber
        if let limit = self.uncheckedLimits[host] { return min(commitNumber, limit) }
        guard let ended = self.endedLimits[host], commitNumber <= ended.lastCommit else {
            return commitNumber
        }
        return min(commitNumber, ended.limit)
    }

    /// Ends the limit of a member whose watermark has been compared, or which has left the cluster.
    mutating func endLimit(of host: HostName, newestWrite: UInt64) {
        guard !self.uncheckedLimits.isEmpty,
            let limit = self.uncheckedLimits.removeValue(forKey: host)
        else { return }
        self.endedLimits[host] = (limit, newestWrite)
    }

    /// The members that have a limit.
    var uncheckedPeers: [HostName] { self.uncheckedLimits.keys.sorted() }

    /// Returns the rollback detection metadata to store with batch `number`.
    ///
    /// The metadata contains the watermarks of the peers. Until this host votes, it also contains
    /// the commit number that the local disk had at startup.
    mutating func metadataWrites(
        forBatch number: UInt64, of voters: [ClusterConfiguration.Voter], at now: ClockReading
    ) -> [DurableAcceptorWrite] {
        // mutant d4WatermarksArePersisted: []
        var seen = self.peers.popWrites(of: voters, at: now)
        if !self.uncheckedLimits.isEmpty {
            seen.append(
                .uncheckedPeers(UncheckedPeers(limits: self.uncheckedLimits, commitNumber: number)))
        }
        // mutant d4NonVotingWritesExcluded: false
        guard self.readiness != .voting else { return seen }
        self.lastNonVotingWrite = max(self.lastNonVotingWrite, number)
        return seen + [
            .nonVotingWrites(
                PreVotingCommitRange(
                    baseCommitNumber: self.commitNumberAtStart, lastCommitNumber: number))
        ]
    }

    /// Records the commit number that a peer reported for its disk.
    mutating func recordWatermark(_ operation: UInt64, of acceptor: AcceptorID) {
        self.peers.record(operation, of: acceptor)
    }

    /// Returns the highest commit number that this host has seen from a peer's disk.
    func watermark(of acceptor: AcceptorID) -> UInt64 { self.peers.watermark(of: acceptor) }

    // MARK: Startup verification

    /// The hosts that check the local disk, and the conditions that only the node knows.
    struct Context {
        let configuration: ClusterConfiguration
        /// The members that do not vote, but may have seen the latest commits of this voter.
        let nonVoters: [HostName]
        /// Whether a member has refused this host, and so cannot check its disk (M20).
        let isRefused: Bool
        /// Whether the guard has kept this host's session, so that only the agent has restarted.
        let hasSession: Bool
    }

    /// Starts asking the other members for their watermarks of the local disk, once the
    /// configuration is known.
    ///
    /// A host that has just joined also asks, because its data directory may have been a member
    /// before.
    ///
    /// - Returns: Whether this host may now vote.
    mutating func start(_ context: Context, _ outbox: inout Outbox) -> Bool {
        switch self.readiness {
        case .amnesic(let amnesia):
            self.report(amnesia, &outbox)
            return false
        case .unknown:
            let configuration = context.configuration
            self.readiness = .verifying(Self.query(in: configuration, &outbox))
            if configuration.engine == .builtin, configuration.voter(self.host) != nil {
                for peer in self.checkers(context)
                where self.uncheckedLimits.count < UncheckedPeers.limit {
                    self.uncheckedLimits[peer] =
                        self.uncheckedLimits[peer] ?? self.commitNumberAtStart
                }
            }
            return self.startVotingIfVerified(context, &outbox)
                || self.requestWatermarks(context, &outbox)
        case .verifying, .voting: return false
        }
    }

    private static func query(in configuration: ClusterConfiguration, _ outbox: inout Outbox)
        -> DiskRollbackCheckState.WatermarkQuery
    {
        .init(
            attempt: outbox.nextID(),
            deadlineNanoseconds: outbox.deadline(after: configuration.leaseDuration / 5))
    }

    private func checkers(_ context: Context) -> [HostName] {
        context.configuration.voters.map(\.host).filter { $0 != self.host } + context.nonVoters
    }

    /// Sends a watermark request to each member that has not responded yet.
    ///
    /// - Returns: Whether this host may now vote without their responses.
    mutating func requestWatermarks(_ context: Context, _ outbox: inout Outbox) -> Bool {
        guard case .verifying(var query) = self.readiness else { return false }
        let backoff = Self.initialBackoff * (1 << min(query.rounds, 5))
        query.rounds += 1
        self.readiness = .verifying(query)
        guard !self.startVotingIfVerified(context, &outbox) else { return true }
        var due = outbox.deadline(after: min(backoff, Self.maximumBackoff))
        if !outbox.hasExpired(query.deadlineNanoseconds) {
            due = min(due, query.deadlineNanoseconds)
        }
        outbox.timers.set(.watermarkRetry, dueNanoseconds: due)
        for peer in self.checkers(context) where !query.responded.contains(peer) {
            outbox.send(.watermarkRequest(attempt: query.attempt), to: peer)
        }
        return false
    }

    /// Restarts the verification with the voters of a new configuration, because only they know the
    /// latest commits.
    mutating func restart(in configuration: ClusterConfiguration, _ outbox: inout Outbox) {
        guard case .verifying = self.readiness else { return }
        self.readiness = .verifying(Self.query(in: configuration, &outbox))
        outbox.setTimer(.watermarkRetry, after: .nanoseconds(1))
    }

    /// Responds to a peer's watermark request.
    ///
    /// A host responds even before it votes. Otherwise no host could start after all hosts have
    /// restarted. A host that has lost writes does not respond, because it may have lost its
    /// watermarks too.
    func respond(_ attempt: UInt64, to host: HostName, _ outbox: inout Outbox) {
        // mutant d4AmnesicSendsNoWatermarks: false
        if case .amnesic = self.readiness { return }
        outbox.send(.watermarkResponse(attempt: attempt), to: host)
    }

    /// Records a member's response to the watermark request.
    ///
    /// The watermark itself arrives in the envelope.
    ///
    /// - Returns: Whether this host may now vote.
    mutating func handleResponse(
        _ attempt: UInt64, from host: HostName, _ context: Context, _ outbox: inout Outbox
    ) -> Bool {
        guard case .verifying(var query) = self.readiness, query.attempt == attempt else {
            return false
        }
        query.responded.insert(host)
        self.readiness = .verifying(query)
        return self.startVotingIfVerified(context, &outbox)
    }

    /// Returns whether this host may vote from now on.
    mutating func startVotingIfVerified(_ context: Context, _ outbox: inout Outbox) -> Bool {
        guard case .verifying(let query) = self.readiness, !context.isRefused else {
            return false
        }
        let voters = context.configuration.voters
        // A non-voter may have been a voter before, so it verifies its disk too.
        let responseCount = voters.count {
            $0.host == self.host || query.responded.contains($0.host)
        }
        // mutant d4NonVotersAreAsked: true
        let haveNonVotersResponded = context.nonVoters.allSatisfy(query.responded.contains)
        // No other voter has checked the disk of a sole voter, so it waits for a new connection.
        let hasWaited =
            query.rounds > Self.maximumRounds
            && (voters.count > 1 || outbox.hasExpired(query.deadlineNanoseconds))
        // A reverted machine has a new guard, and a lease must not expire during the wait.
        // mutant d4RestartDoesNotWait: hasWaited
        let mayOmitOthers = hasWaited || context.hasSession
        guard
            // mutant d4AsksBeforeVoting: true
            responseCount == voters.count && haveNonVotersResponded
                || (responseCount >= context.configuration.majority && mayOmitOthers)
        else { return false }
        self.readiness = .voting
        outbox.timers.cancel(.watermarkRetry)
        return true
    }

    // MARK: Amnesia

    /// Compares a peer's watermark of the local disk with the commits that the disk contains.
    ///
    /// - Returns: The loss to persist, or `nil` if no commit is missing or the loss is already
    ///   known.
    mutating func compare(
        _ seen: UInt64, of peer: HostName?, durable: UInt64, _ outbox: inout Outbox
    ) -> Amnesia? {
        var held = self.reportedCommitNumber(durable: durable)
        if let peer { held = self.limit(held, for: peer) }
        // mutant d4WatermarksAreCompared: false
        guard seen > held else { return nil }
        if case .amnesic = self.readiness { return nil }
        let amnesia = Amnesia(peerWatermark: seen, storedCommitNumber: held)
        self.readiness = .amnesic(amnesia)
        outbox.timers.cancel(.watermarkRetry)
        self.report(amnesia, &outbox)
        return amnesia
    }

    private func report(_ amnesia: Amnesia, _ outbox: inout Outbox) {
        outbox.logEvent(.amnesic, host: self.host, amnesia.text)
    }
}

extension Amnesia {
    /// A message for operators that explains the data loss and the next step.
    package var text: String {
        "this host no longer votes: its data directory was rolled back to operation \(self.storedCommitNumber), "
            + "but other hosts have seen operation \(self.peerWatermark). Run 'holdfast status' for the next "
            + "steps."
    }
}
