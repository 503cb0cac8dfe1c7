package import HoldfastCore

/// A read of a register that needs no write.
///
/// A value is chosen if a majority reports it at the same ballot (P8).
///
/// The read is linearizable. A majority stores every value that was chosen before the read started,
/// and any two majorities intersect.
package struct QuorumRead: Hashable, Sendable {
    package enum Step: Hashable, Sendable {
        /// A majority agrees on the chosen value, which is `nil` if no value was ever chosen.
        case agreed(Accepted?)
        /// No majority agrees, so only a write-back can establish the chosen value (P8).
        case disagreed
    }

    /// The part of a voter's report that is compared with the other reports.
    private enum Vote: Hashable {
        /// The ballot of the voter's accepted value, or `nil` if the voter has none.
        case accepted(Ballot?)
        /// A value that was copied by state transfer.
        ///
        /// It matches no other report (M6).
        case copied
    }

    private let voterCount: Int
    private var reports: [HostName: Vote] = [:]
    private var isDone = false

    package init(voterCount: Int) {
        self.voterCount = voterCount
    }

    /// Records a voter's response to the read.
    ///
    /// - Parameters:
    ///   - voter: The voter that responded.
    ///   - accepted: The value that the voter has accepted, if any.
    ///   - isCopy: Whether the voter has that value only as a copy from state transfer (M6).
    /// - Returns: The result of the read, or `nil` if more responses are needed.
    package mutating func reported(
        by voter: HostName, _ accepted: Accepted?, isCopy: Bool = false
    ) -> Step? {
        guard !self.isDone, self.reports[voter] == nil else { return nil }
        // mutant m6CopyInRead: Vote.accepted(accepted?.ballot)
        let vote = isCopy ? Vote.copied : .accepted(accepted?.ballot)
        self.reports[voter] = vote
        invariant(
            self.reports.count <= self.voterCount,
            "P8, M7: only the voters of one version respond to a read")
        let majority = self.voterCount / 2 + 1
        // mutant p8SameBallot: self.reports.count
        let matchCount = self.count(of: vote)
        if matchCount >= majority {
            self.isDone = true
            return .agreed(accepted)
        }
        // Keep waiting only if the largest group can still reach a majority with the outstanding
        // voters.
        let largest = self.reports.values.reduce(0) { max($0, self.count(of: $1)) }
        guard largest + self.voterCount - self.reports.count < majority else { return nil }
        self.isDone = true
        return .disagreed
    }

    /// Whether a majority has responded without agreeing on a ballot (P14).
    package var isStalled: Bool { !self.isDone && self.reports.count > self.voterCount / 2 }

    package func hasReport(from voter: HostName) -> Bool { self.reports[voter] != nil }

    private func count(of vote: Vote) -> Int {
        vote == .copied ? 0 : self.reports.values.count { $0 == vote }
    }
}
