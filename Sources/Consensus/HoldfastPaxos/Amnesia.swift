/// Evidence of a disk rollback: a peer has seen a later commit than the disk contains (D4).
package struct Amnesia: Hashable, Sendable {
    /// The latest commit number of this acceptor that a peer had seen.
    package var peerWatermark: UInt64
    /// The commit number that was on this acceptor's disk when the rollback was detected.
    package var storedCommitNumber: UInt64

    package init(peerWatermark: UInt64, storedCommitNumber: UInt64) {
        self.peerWatermark = peerWatermark
        self.storedCommitNumber = storedCommitNumber
    }
}
