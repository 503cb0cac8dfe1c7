import HoldfastCore
package import HoldfastPaxos

/// Finds out whether the own disk has forgotten something that was said, and falls silent (D4).
///
/// Every message names the operation that its sender's disk durably holds, and the greatest that
/// the sender has seen of the receiver's. A reply leaves only after what it reflects is durable
/// (P4), so the operation it names covers that; one that may leave at once names what is durable at
/// that moment, though more may be under way. Hence a crash at any moment leaves a disk that holds
/// at least what was ever named, and only a disk that has stepped back holds less.
///
/// An agent writes before it votes, too, which raises the operation. That must not hide that
/// earlier writes are lost. So no operation of such a write is named to others, and each batch
/// notes beside it what the disk held before (`Unvoted`). The disk counts as holding only that,
/// until an agent that votes has written something.
struct DiskMemory: Sendable {
    /// The others are asked again after this, doubled each time up to `pauseLimit`.
    private static let pause = Duration.milliseconds(50)
    private static let pauseLimit = Duration.seconds(1)
    /// How often all are asked before this voter goes on without those that do not answer.
    ///
    /// By the rule the answers of a majority are enough. The others are waited for because one host
    /// alone may have seen the newest operations: the one that proposed them.
    private static let rounds = 3

    private let host: HostName
    /// Writes that the disk is known to have lost.
    let lost: LostWrites?
    /// The greatest operation that earlier agents of this host can have named to others (P7).
    let operationAtStart: UInt64
    private(set) var readiness: VotingReadiness
    /// The last write before this agent voted: no operation up to it is named to others.
    private var unvotedWrite: UInt64
    private var peers: PeerMemory
    /// The directory that has last asked for a host what was seen of it: one that was replaced may ask
    /// as well as the new one.
    var askers: [HostName: AcceptorID] = [:]

    init(host: HostName, restoring durable: DurableState) {
        self.host = host
        self.lost = durable.lost
        self.operationAtStart = durable.nameableOperation
        self.readiness = durable.amnesia.map { .amnesic($0) } ?? .unknown
        self.unvotedWrite = durable.operation
        self.peers = PeerMemory(restoring: durable.heard)
    }

    /// Whether this host's acceptor answers anything.
    var mayVote: Bool {
        // mutant d4ForgetfulIsSilent:
        //   { if case .amnesic = $0 { true } else { $0 == .voting } }(self.readiness)
        self.readiness == .voting
    }

    /// Whether a message stays unanswered, because only a voter with a complete memory may answer
    /// it (also M4).
    ///
    /// Reads are among them, though their answers promise nothing. A disk that forgot a new record
    /// would report the old one, and could make a majority with a disk that never had the new one
    /// (P8).
    func isSilent(to message: PeerMessage, mayVote: Bool) -> Bool {
        switch message {
        // mutant d4ReportsAreSilent: false
        case .read: !mayVote
        case .prepare, .accept, .probe, .wouldClose, .wouldExpire, .whichKeys, .whichBallots:
            !mayVote
        default: false
        }
    }

    /// Whether this disk is known to have forgotten something.
    var hasForgotten: Bool { if case .amnesic = self.readiness { true } else { false } }

    // MARK: Operations

    /// The operation that this host names as its disk's; `durable` is the newest durable write.
    ///
    /// If another host has seen a greater one, the disk has forgotten something.
    func tellableOperation(durable: UInt64) -> UInt64 {
        self.readiness == .voting && durable > self.unvotedWrite ? durable : self.operationAtStart
    }

    /// What is written together with a batch: what was seen of other disks and, as long as this
    /// host does not vote, what its own disk held at the start.
    mutating func notes(
        beside number: UInt64, of voters: [ClusterConfiguration.Voter], at now: Moment
    ) -> [DurableWrite] {
        // mutant d4SeenIsNoted: []
        let seen = self.peers.takeNotes(of: voters, at: now)
        // mutant d4UnvotedMakesUpNothing: false
        guard self.readiness != .voting else { return seen }
        self.unvotedWrite = max(self.unvotedWrite, number)
        return seen + [.unvoted(Unvoted(held: self.operationAtStart, through: number))]
    }

    /// Another voter says what its disk holds.
    mutating func heard(_ operation: UInt64, of acceptor: AcceptorID) {
        self.peers.heard(operation, of: acceptor)
    }

    /// The greatest operation seen of a voter's disk.
    func seen(of acceptor: AcceptorID) -> UInt64 { self.peers.seen(of: acceptor) }

    // MARK: Asking the others

    /// Asks the others what they have seen of this directory, once the configuration is known.
    ///
    /// A host that has just joined asks too, because its directory may have been a member before.
    ///
    /// - Returns: Whether this voter votes from now on.
    mutating func begin(_ configuration: ClusterConfiguration, _ outbox: inout Outbox) -> Bool {
        switch self.readiness {
        case .amnesic(let amnesia):
            self.tell(amnesia, &outbox)
            return false
        case .unknown:
            self.readiness = .asking(VotingReadiness.Inquiry(attempt: outbox.nextNumber()))
            return self.considerVoting(configuration, &outbox)
                || self.askPeers(configuration, &outbox)
        case .asking, .voting: return false
        }
    }

    /// Asks those who have not answered yet.
    ///
    /// - Returns: Whether this voter votes from now on, without them.
    mutating func askPeers(_ configuration: ClusterConfiguration, _ outbox: inout Outbox) -> Bool {
        guard case .asking(var inquiry) = self.readiness else { return false }
        let pause = Self.pause * (1 << min(inquiry.rounds, 5))
        inquiry.rounds += 1
        self.readiness = .asking(inquiry)
        guard !self.considerVoting(configuration, &outbox) else { return true }
        outbox.setTimer(.recall, after: min(pause, Self.pauseLimit))
        for voter in configuration.voters
        where voter.host != self.host && !inquiry.answered.contains(voter.host) {
            outbox.send(.recall(attempt: inquiry.attempt), to: voter.host)
        }
        return false
    }

    /// Asks the voters of another version: only they know of the newest operations.
    mutating func beginAnew(_ outbox: inout Outbox) {
        guard case .asking = self.readiness else { return }
        self.readiness = .asking(VotingReadiness.Inquiry(attempt: outbox.nextNumber()))
        outbox.setTimer(.recall, after: .nanoseconds(1))
    }

    /// Answers a voter that asks what was seen of it.
    ///
    /// A host that does not vote yet answers, too: after a restart of all, none could begin
    /// otherwise. A host that has forgotten something does not, because its memory of others may be
    /// gone as well.
    func answer(_ attempt: UInt64, to host: HostName, _ outbox: inout Outbox) {
        // mutant d4ForgetfulIsNoWitness: false
        if case .amnesic = self.readiness { return }
        outbox.send(.recalled(attempt: attempt), to: host)
    }

    /// Another voter has answered: the envelope said what it has seen of this directory.
    ///
    /// - Returns: Whether this voter votes from now on.
    mutating func answered(
        _ attempt: UInt64, by host: HostName, _ configuration: ClusterConfiguration,
        _ outbox: inout Outbox
    ) -> Bool {
        guard case .asking(var inquiry) = self.readiness, inquiry.attempt == attempt,
            configuration.voter(host) != nil, host != self.host
        else { return false }
        inquiry.answered.insert(host)
        self.readiness = .asking(inquiry)
        return self.considerVoting(configuration, &outbox)
    }

    private mutating func considerVoting(
        _ configuration: ClusterConfiguration, _ outbox: inout Outbox
    ) -> Bool {
        guard case .asking(let inquiry) = self.readiness else { return false }
        // A host without a vote may have had one, so it asks as well.
        let own = configuration.voter(self.host) == nil ? 0 : 1
        let answers = inquiry.answered.count + own
        guard
            // mutant d4AsksBeforeVoting: true
            answers == configuration.voters.count
                || (answers >= configuration.majority && inquiry.rounds > Self.rounds)
        else { return false }
        self.readiness = .voting
        outbox.timers.cancel(.recall)
        return true
    }

    // MARK: Amnesia

    /// Compares the greatest operation that somebody has seen of this directory with what it holds.
    ///
    /// - Returns: What is missing, to be written down; `nil` if nothing is, or it is known already.
    mutating func compare(
        _ seen: UInt64, durable: UInt64, _ outbox: inout Outbox
    ) -> Amnesia? {
        let held = self.tellableOperation(durable: durable)
        // mutant d4SeenIsCompared: false
        guard seen > held else { return nil }
        if case .amnesic = self.readiness { return nil }
        let amnesia = Amnesia(seen: seen, held: held)
        self.readiness = .amnesic(amnesia)
        outbox.timers.cancel(.recall)
        self.tell(amnesia, &outbox)
        return amnesia
    }

    private func tell(_ amnesia: Amnesia, _ outbox: inout Outbox) {
        outbox.observe(.amnesic, host: self.host, amnesia.text)
    }
}

extension Amnesia {
    /// What, why and what next, for people.
    package var text: String {
        "this host no longer votes: its data directory was rolled back to operation \(self.held), "
            + "but other hosts have seen operation \(self.seen). Run 'holdfast status' for the next "
            + "steps."
    }
}
