/// Evidence, found on the disk itself, that previously durable writes were lost.
package struct LostWriteEvidence: Hashable, Sendable {
    /// The commit number that the disk is known to have reached.
    package var expectedCommitNumber: UInt64
    /// The commit number that the disk contains now.
    package var storedCommitNumber: UInt64
    /// The file that reveals the loss.
    ///
    /// Without this file, the remaining data would appear complete.
    package var evidenceFile: String

    package init(expectedCommitNumber: UInt64, storedCommitNumber: UInt64, evidenceFile: String) {
        self.expectedCommitNumber = expectedCommitNumber
        self.storedCommitNumber = storedCommitNumber
        self.evidenceFile = evidenceFile
    }
}
