/// The range of commits that agents wrote before they started voting (D4).
///
/// These commit numbers were never sent to peers, so they must not hide a disk rollback. While the
/// latest commit is in this range, rollback detection uses the commit number from before the range.
package struct PreVotingCommitRange: Hashable, Sendable {
    /// The commit number on disk when the first of the non-voting agents started.
    package var baseCommitNumber: UInt64
    /// The last commit number that a non-voting agent wrote.
    ///
    /// A later commit on disk means that an agent has voted.
    package var lastCommitNumber: UInt64

    package init(baseCommitNumber: UInt64, lastCommitNumber: UInt64) {
        self.baseCommitNumber = baseCommitNumber
        self.lastCommitNumber = lastCommitNumber
    }
}
