/// The reason why a file cannot be restored as a backup, with the byte offset of the problem.
package struct BackupReadError: Error, Hashable, Sendable {
    package enum Cause: Hashable, Sendable {
        /// The file is not a Holdfast backup.
        case notABackup
        case unsupportedFormat(format: UInt32)
        case corrupt
        /// The file ends before the end block.
        case truncated
        /// The file has additional data after the end block.
        case trailingData
        /// The named record cannot be decoded by this release, or is not allowed in a backup.
        case invalidRecord(String)
    }

    package var cause: Cause
    package var offset: Int

    package init(_ cause: Cause, at offset: Int) {
        self.cause = cause
        self.offset = offset
    }

    /// A description of the cause, for error messages.
    package var reason: String {
        switch self.cause {
        case .notABackup: "the file is not a Holdfast backup"
        case .unsupportedFormat(let format):
            "the backup has format \(format), but this release supports format "
                + "\(BackupFile.formatVersion)"
        case .corrupt: "the backup is corrupt at or after byte \(self.offset)"
        case .truncated: "the backup is truncated at byte \(self.offset)"
        case .trailingData: "the backup has unexpected trailing data from byte \(self.offset)"
        case .invalidRecord(let name):
            "this release cannot read the record of \(name), before byte \(self.offset)"
        }
    }

    /// A suggested next step for the operator.
    package var hint: String {
        switch self.cause {
        case .notABackup: "use a file written by 'holdfast backup'"
        case .unsupportedFormat(let format) where format < BackupFile.formatVersion:
            "it is from before 1.0.0-rc2, and only the version that wrote it can restore it"
        case .unsupportedFormat, .invalidRecord:
            "install the release that wrote the backup, or a newer one, then try again"
        case .corrupt, .truncated, .trailingData:
            "use another copy of the backup; nothing was changed"
        }
    }
}
