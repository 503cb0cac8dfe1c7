package import HoldfastCore

/// One ballot of one proposer for one register: asks, decides, proposes, counts.
///
///     prepare ──majority of promises──▶ decide ──propose──▶ accepting ──majority──▶ chosen
///        │                                                     │
///        └───────────── too many nacks ──▶ beaten ◀────────────┘
///
/// Answers count once per voter and only in the phase they belong to. The value that is proposed
/// is the caller's affair: it must be made from what `decide` reports, and from nothing else (P1).
package struct Proposer: Hashable, Sendable {
    package enum Step: Hashable, Sendable {
        /// A majority promised.
        ///
        /// The accepted record of the highest ballot is the one to build on; `isChosen` tells
        /// that a majority reported that very ballot, or a majority reported nothing (P8).
        case decide(highest: Accepted?, isChosen: Bool)
        /// A majority accepted, and promised the next ballot if it was asked for that (P6).
        case chosen(Accepted)
        /// No majority can be had at this ballot any more; go above `highest` where one is named.
        case beaten(highest: Ballot?)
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
    private var answered: [HostName: Ballot?] = [:]
    /// Voters that have only copied what they report (M6).
    private var copiers: Set<HostName> = []
    private var refused: Set<HostName> = []
    private var highestAccepted: Accepted?
    package private(set) var highestNack: Ballot?
    /// Whether any voter refused: then no ballot is cached for the next change (P2).
    package var wasRefused: Bool { !self.refused.isEmpty }

    /// Whether a majority has answered the present phase, but refusals leave it undecided (P14).
    package var isStalled: Bool {
        self.phase != .deciding && self.phase != .done
            && self.answered.count + self.refused.count >= self.majority
    }

    /// Whether a voter has granted or refused the present phase.
    package func hasAnswer(from voter: HostName) -> Bool {
        self.answered[voter] != nil || self.refused.contains(voter)
    }

    /// Begins with phase 1.
    package init(ballot: Ballot, voterCount: Int) {
        self.ballot = ballot
        self.voterCount = voterCount
        self.phase = .preparing
    }

    /// Begins with phase 2, on promises that a majority gave with its last acceptance (P6).
    package init(fastBallot ballot: Ballot, voterCount: Int) {
        self.ballot = ballot
        self.voterCount = voterCount
        self.phase = .deciding
    }

    /// How many answers a phase needs (P1).
    private var majority: Int { self.voterCount / 2 + 1 }

    /// - Parameters:
    ///   - voter: Who has promised.
    ///   - accepted: What it reports.
    ///   - isCopy: Whether it has only copied that (M6).
    /// - Returns: `decide` once a majority has promised.
    package mutating func promised(
        by voter: HostName, accepted: Accepted?, isCopy: Bool = false
    ) -> Step? {
        guard self.phase == .preparing, self.answered[voter] == nil, !self.refused.contains(voter)
        else { return nil }
        self.answered[voter] = .some(accepted?.ballot)
        // mutant m6CopyInPromise: false
        if isCopy { self.copiers.insert(voter) }
        if let accepted, self.isHighest(accepted.ballot) { self.highestAccepted = accepted }
        // mutant p1PromisesOfMajority: self.answered.count == max(1, self.majority - 1)
        guard self.answered.count == self.majority else { return nil }
        let highest = self.highestAccepted?.ballot
        let agreeing = self.answered.count { voter, ballot in
            ballot == highest && !self.copiers.contains(voter)
        }
        self.phase = .deciding
        return .decide(highest: self.highestAccepted, isChosen: agreeing >= self.majority)
    }

    private func isHighest(_ ballot: Ballot) -> Bool {
        guard let highest = self.highestAccepted else { return true }
        // mutant p1HighestRecord: false
        return ballot > highest.ballot
    }

    /// The caller's decision: from now on acceptances of this value count.
    ///
    /// - Precondition: The last step was `decide`, or this is a fast ballot that has not proposed:
    ///   one ballot, one value, ever (P2).
    package mutating func propose(_ value: [UInt8]) -> Accepted {
        precondition(self.phase == .deciding, "P2: a ballot proposes once, after it was promised")
        self.phase = .accepting(value)
        self.answered = [:]
        self.refused = []
        return Accepted(ballot: self.ballot, value: value)
    }

    package mutating func accepted(by voter: HostName) -> Step? {
        guard case .accepting(let value) = self.phase, self.answered[voter] == nil,
            !self.refused.contains(voter)
        else { return nil }
        self.answered[voter] = .some(self.ballot)
        // mutant p1AcceptancesOfMajority: self.answered.count == max(1, self.majority - 1)
        guard self.answered.count == self.majority else { return nil }
        self.phase = .done
        return .chosen(Accepted(ballot: self.ballot, value: value))
    }

    /// - Parameters:
    ///   - voter: Who refused.
    ///   - promised: The ballot that won there; `nil` where the refusal was for another reason
    ///     (S2) and a higher ballot would not help.
    /// - Returns: `beaten` once no majority can be had any more.
    package mutating func refused(by voter: HostName, promised: Ballot?) -> Step? {
        switch self.phase {
        case .deciding, .done: return nil
        case .preparing, .accepting: break
        }
        guard self.answered[voter] == nil else { return nil }
        // mutant p3RefusalIsNoAnswer:
        //   return self.promised(by: voter, accepted: nil) ?? self.accepted(by: voter)
        self.refused.insert(voter)
        if let promised { self.highestNack = max(promised, self.highestNack ?? promised) }
        guard self.voterCount - self.refused.count < self.majority else { return nil }
        self.phase = .done
        return .beaten(highest: self.highestNack)
    }
}
