package import HoldfastCore

/// A read without a write: what a majority reports at one and the same ballot is chosen (P8).
///
/// It is linearizable: a value that was chosen before the question was asked is held by a
/// majority, which every other majority meets.
package struct QuorumRead: Hashable, Sendable {
    package enum Step: Hashable, Sendable {
        /// Chosen, or nothing was ever chosen.
        case agreed(Accepted?)
        /// No majority agrees: only an identity change can tell (P8).
        case disagreed
    }

    /// What counts of a report.
    private enum Vote: Hashable {
        /// The ballot of what was accepted; `nil`: nothing.
        case accepted(Ballot?)
        /// It agrees with no other (M6).
        case copied
    }

    private let voterCount: Int
    private var reports: [HostName: Vote] = [:]
    private var isDone = false

    package init(voterCount: Int) {
        self.voterCount = voterCount
    }

    /// - Parameters:
    ///   - voter: Who reports.
    ///   - accepted: What it has accepted.
    ///   - isCopy: Whether it has only copied that (M6).
    /// - Returns: The result, once there is one.
    package mutating func reported(
        by voter: HostName, _ accepted: Accepted?, isCopy: Bool = false
    ) -> Step? {
        guard !self.isDone, self.reports[voter] == nil else { return nil }
        // mutant m6CopyInRead: Vote.accepted(accepted?.ballot)
        let vote = isCopy ? Vote.copied : .accepted(accepted?.ballot)
        self.reports[voter] = vote
        let majority = self.voterCount / 2 + 1
        // mutant p8SameBallot: self.reports.count
        let alike = self.count(of: vote)
        if alike >= majority {
            self.isDone = true
            return .agreed(accepted)
        }
        // The largest group so far, with every voter still to be heard, must be able to win.
        let largest = self.reports.values.reduce(0) { max($0, self.count(of: $1)) }
        guard largest + self.voterCount - self.reports.count < majority else { return nil }
        self.isDone = true
        return .disagreed
    }

    /// Whether a majority has reported without agreeing (P14).
    package var isStalled: Bool { !self.isDone && self.reports.count > self.voterCount / 2 }

    package func hasReport(from voter: HostName) -> Bool { self.reports[voter] != nil }

    private func count(of vote: Vote) -> Int {
        vote == .copied ? 0 : self.reports.values.count { $0 == vote }
    }
}
