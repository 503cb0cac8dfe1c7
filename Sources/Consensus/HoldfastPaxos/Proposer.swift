package import HoldfastCore

/// A Paxos proposer that runs one ballot for one register.
///
///     prepare ──majority of promises──▶ decide ──propose──▶ accepting ──majority──▶ chosen
///        │                                                     │
///        └──────────── too many nacks ──▶ preempted ◀──────────┘
///
/// Each voter's response counts once, and only in the phase that it belongs to. The caller computes
/// the proposed value, and must derive it only from the record that `decide` reports (P1).
///
/// Source: Rystsov, "CASPaxos: Replicated State Machines without logs" (2018). In addition, this
/// proposer detects a value that is already chosen (P8), and does not count copied rows as votes
/// (M6).
package struct Proposer: Hashable, Sendable {
    package enum Step: Hashable, Sendable {
        /// A majority has promised, so the caller can compute the value to propose.
        ///
        /// `highest` is the accepted record with the highest ballot. `isChosen` is `true` if a
        /// majority reported that same ballot, or reported no record (P8).
        case decide(highest: Accepted?, isChosen: Bool)
        /// A majority has accepted the value, and has promised the next ballot if that was
        /// requested (P6).
        case chosen(Accepted)
        /// This ballot can no longer reach a majority.
        ///
        /// A retry must use a ballot above `highest`, if there is one.
        case preempted(highest: Ballot?)
    }

    private enum Phase: Hashable, Sendable {
        case preparing
        case deciding
        case accepting([UInt8])
        case done
    }

    package let ballot: Ballot
    private let voterCount: Int
    private var phase: Phase
    private var responses: [HostName: Ballot?] = [:]
    /// The voters whose reported record was copied by state transfer (M6).
    private var votersWithCopies: Set<HostName> = []
    private var rejections: Set<HostName> = []
    private var highestAccepted: Accepted?
    package private(set) var highestNack: Ballot?
    /// Whether any voter rejected the ballot.
    ///
    /// If so, no ballot is cached for the next change (P2).
    package var wasRejected: Bool { !self.rejections.isEmpty }

    /// Whether a majority has responded in the current phase, but rejections leave the phase
    /// undecided (P14).
    package var isStalled: Bool {
        self.phase != .deciding && self.phase != .done
            && self.responses.count + self.rejections.count >= self.majority
    }

    /// Returns whether `voter` has granted or rejected the request of the current phase.
    package func hasResponse(from voter: HostName) -> Bool {
        self.responses[voter] != nil || self.rejections.contains(voter)
    }

    /// Creates a proposer that starts with the prepare phase.
    package init(ballot: Ballot, voterCount: Int) {
        self.ballot = ballot
        self.voterCount = voterCount
        self.phase = .preparing
    }

    /// Creates a proposer that skips the prepare phase.
    ///
    /// A majority must have promised `ballot` when it accepted the previous proposal (P6).
    package init(preparedBallot ballot: Ballot, voterCount: Int) {
        self.ballot = ballot
        self.voterCount = voterCount
        self.phase = .deciding
    }

    /// The number of voters that must grant each phase (P1).
    private var majority: Int { self.voterCount / 2 + 1 }

    /// Records a voter's promise.
    ///
    /// - Parameters:
    ///   - voter: The voter that promised.
    ///   - accepted: The value that the voter last accepted, if any.
    ///   - isCopy: Whether the voter has that value only as a copy from state transfer (M6).
    /// - Returns: `decide` when a majority has promised, and otherwise `nil`.
    package mutating func promised(
        by voter: HostName, accepted: Accepted?, isCopy: Bool = false
    ) -> Step? {
        guard self.phase == .preparing, self.responses[voter] == nil,
            !self.rejections.contains(voter)
        else { return nil }
        self.responses[voter] = .some(accepted?.ballot)
        // mutant m6CopyInPromise: false
        if isCopy { self.votersWithCopies.insert(voter) }
        if let accepted, self.isHighest(accepted.ballot) { self.highestAccepted = accepted }
        // mutant p1PromisesOfMajority: self.responses.count == max(1, self.majority - 1)
        guard self.responses.count == self.majority else { return nil }
        let highest = self.highestAccepted?.ballot
        let agreeing = self.responses.count { voter, ballot in
            ballot == highest && !self.votersWithCopies.contains(voter)
        }
        self.checkQuorum()
        self.phase = .deciding
        return .decide(highest: self.highestAccepted, isChosen: agreeing >= self.majority)
    }

    private func isHighest(_ ballot: Ballot) -> Bool {
        guard let highest = self.highestAccepted else { return true }
        // mutant p1HighestRecord: false
        return ballot > highest.ballot
    }

    /// Starts the accept phase with `value` and returns the proposal to send.
    ///
    /// - Precondition: The last step was `decide`, or this is a prepared ballot that has not
    ///   proposed yet. A ballot carries only one value (P2).
    package mutating func propose(_ value: [UInt8]) -> Accepted {
        invariant(self.phase == .deciding, "P2: a ballot proposes once, after it was promised")
        self.phase = .accepting(value)
        self.responses = [:]
        self.rejections = []
        return Accepted(ballot: self.ballot, value: value)
    }

    /// Records a voter's acceptance, and returns `chosen` when a majority has accepted.
    package mutating func accepted(by voter: HostName) -> Step? {
        guard case .accepting(let value) = self.phase, self.responses[voter] == nil,
            !self.rejections.contains(voter)
        else { return nil }
        self.responses[voter] = .some(self.ballot)
        // mutant p1AcceptancesOfMajority: self.responses.count == max(1, self.majority - 1)
        guard self.responses.count == self.majority else { return nil }
        self.checkQuorum()
        self.phase = .done
        return .chosen(Accepted(ballot: self.ballot, value: value))
    }

    private func checkQuorum() {
        invariant(2 * self.responses.count > self.voterCount, "P1: any two quorums intersect")
        invariant(
            self.responses.count + self.rejections.count <= self.voterCount,
            "M7: only the voters of one version respond to a ballot")
    }

    /// Records a voter's rejection.
    ///
    /// - Parameters:
    ///   - voter: The voter that rejected the request.
    ///   - promised: The competing ballot that the voter has promised. It is `nil` if the rejection
    ///     has another cause (S2), so that a higher ballot would not help.
    /// - Returns: `preempted` when a majority is no longer possible, and otherwise `nil`.
    package mutating func rejected(by voter: HostName, promised: Ballot?) -> Step? {
        switch self.phase {
        case .deciding, .done: return nil
        case .preparing, .accepting: break
        }
        guard self.responses[voter] == nil else { return nil }
        // mutant p3RejectionIsNotAVote:
        //   return self.promised(by: voter, accepted: nil) ?? self.accepted(by: voter)
        self.rejections.insert(voter)
        if let promised { self.highestNack = max(promised, self.highestNack ?? promised) }
        guard self.voterCount - self.rejections.count < self.majority else { return nil }
        self.phase = .done
        return .preempted(highest: self.highestNack)
    }
}
