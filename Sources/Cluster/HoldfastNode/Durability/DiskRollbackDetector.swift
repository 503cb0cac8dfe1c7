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

    /// Returns the rollback detection metadata to store with batch `number`.
    ///
    /// The metadata contains the watermarks of the peers. Until this host votes, it also contains
    /// the commit number that the local disk had at startup.
    mutating func metadataWrites(
        forBatch number: UInt64, of voters: [ClusterConfiguration.Voter], at now: ClockReading
    ) -> [DurableAcceptorWrite] {
        // mutant d4WatermarksArePersisted: []
        let seen = self.peers.popWrites(of: voters, at: now)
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

    /// Starts asking the other voters for their watermarks of the local disk, once the
    /// configuration is known.
    ///
    /// A host that has just joined also asks, because its data directory may have been a member
    /// before.
    ///
    /// - Returns: Whether this host may now vote.
    mutating func start(_ configuration: ClusterConfiguration, _ outbox: inout Outbox) -> Bool {
        switch self.readiness {
        case .amnesic(let amnesia):
            self.report(amnesia, &outbox)
            return false
        case .unknown:
            self.readiness = .verifying(
                DiskRollbackCheckState.WatermarkQuery(attempt: outbox.nextID()))
            return self.startVotingIfVerified(configuration, &outbox)
                || self.requestWatermarks(configuration, &outbox)
        case .verifying, .voting: return false
        }
    }

    /// Sends a watermark request to each voter that has not responded yet.
    ///
    /// - Returns: Whether this host may now vote without their responses.
    mutating func requestWatermarks(_ configuration: ClusterConfiguration, _ outbox: inout Outbox)
        -> Bool
    {
        guard case .verifying(var query) = self.readiness else { return false }
        let backoff = Self.initialBackoff * (1 << min(query.rounds, 5))
        query.rounds += 1
        self.readiness = .verifying(query)
        guard !self.startVotingIfVerified(configuration, &outbox) else { return true }
        outbox.setTimer(.watermarkRetry, after: min(backoff, Self.maximumBackoff))
        for voter in configuration.voters
        where voter.host != self.host && !query.responded.contains(voter.host) {
            outbox.send(.watermarkRequest(attempt: query.attempt), to: voter.host)
        }
        return false
    }

    /// Restarts the verification with the voters of a new configuration, because only they know the
    /// latest commits.
    mutating func restart(_ outbox: inout Outbox) {
        guard case .verifying = self.readiness else { return }
        self.readiness = .verifying(DiskRollbackCheckState.WatermarkQuery(attempt: outbox.nextID()))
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

    /// Records a voter's response to the watermark request.
    ///
    /// The watermark itself arrives in the envelope.
    ///
    /// - Returns: Whether this host may now vote.
    mutating func handleResponse(
        _ attempt: UInt64, from host: HostName, _ configuration: ClusterConfiguration,
        _ outbox: inout Outbox
    ) -> Bool {
        guard case .verifying(var query) = self.readiness, query.attempt == attempt,
            configuration.voter(host) != nil, host != self.host
        else { return false }
        query.responded.insert(host)
        self.readiness = .verifying(query)
        return self.startVotingIfVerified(configuration, &outbox)
    }

    private mutating func startVotingIfVerified(
        _ configuration: ClusterConfiguration, _ outbox: inout Outbox
    ) -> Bool {
        guard case .verifying(let query) = self.readiness else { return false }
        // A non-voter may have been a voter before, so it verifies its disk too.
        let localVote = configuration.voter(self.host) == nil ? 0 : 1
        let responseCount = query.responded.count + localVote
        invariant(
            responseCount <= configuration.voters.count,
            "D4, M16: only the current voters verify a disk")
        guard
            // mutant d4AsksBeforeVoting: true
            responseCount == configuration.voters.count
                || (responseCount >= configuration.majority && query.rounds > Self.maximumRounds)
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
        _ seen: UInt64, durable: UInt64, _ outbox: inout Outbox
    ) -> Amnesia? {
        let held = self.reportedCommitNumber(durable: durable)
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
