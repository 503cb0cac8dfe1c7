package import HoldfastCore

/// The revision of a job that was applied, and the set to which the job belongs (C25).
package struct JobRevisionInfo: Hashable, Sendable {
    /// The size limit of the name of a set, in bytes.
    package static let setBytes = 1024

    /// The revision number, which increases with each change of the specification or the set.
    package var number: UInt64
    /// The file or the named set that declared the job.
    @ByteEqual package var set: String?
    /// The cluster time at which the specification was applied.
    package var appliedAt: WallTime
    package var lineage: RevisionLineage

    package init(
        number: UInt64, set: String?, appliedAt: WallTime,
        lineage: RevisionLineage = RevisionLineage()
    ) {
        self.number = number
        self.set = set
        self.appliedAt = appliedAt
        self.lineage = lineage
    }

    /// Returns whether `apply` reads the file with this name if it is given its directory.
    package static func isJobsFile(_ name: some StringProtocol) -> Bool {
        !name.hasPrefix(".") && (name.hasSuffix(".yaml") || name.hasSuffix(".yml"))
    }

    /// Returns the reason why `set` is not a valid name of a set, or `nil` if it is valid.
    package static func validationError(forSet set: String) -> String? {
        let isValid =
            (1...Self.setBytes).contains(set.utf8.count)
            && set.utf8.allSatisfy { $0 >= 0x20 && $0 != 0x7F }
        return isValid
            ? nil : "a set name must have 1 to \(Self.setBytes) bytes and no control characters"
    }

    /// Returns why a user may not give a set this name, which must not look like that of a file or a directory.
    package static func validationError(forChosenSet set: String) -> String? {
        let looksLikePath =
            set.utf8.contains(UInt8(ascii: ":")) || set.utf8.last == UInt8(ascii: "/")
        return Self.validationError(forSet: set)
            ?? (looksLikePath
                ? "a set name must not contain ':' or end with '/', which only the sets of paths do"
                : nil)
    }
}

/// The deployment that has installed a revision (C37).
package struct RevisionLineage: Hashable, Sendable {
    /// The number of the deployment, which can also be a rollback.
    package var release: UInt64 = 0
    /// The revision that the job had before, or 0.
    package var replaced: UInt64 = 0
    /// Two fields of the stored format that have no meaning.
    fileprivate var reservedFlag = true
    fileprivate var reservedNumber: UInt64 = 0

    package init() {}
}

extension KeyRecord {
    /// The number of the job's revision, or 0 if the key has no job that was applied.
    package var revisionNumber: UInt64 { self.job?.revision?.number ?? 0 }
}

extension ByteWriter {
    mutating func write(_ revision: JobRevisionInfo) {
        self.write(revision.number)
        self.write(revision.set) { $0.write($1) }
        self.write(revision.appliedAt)
        self.write(revision.lineage)
    }

    mutating func write(_ lineage: RevisionLineage) {
        self.writeVarint(lineage.release)
        self.write(lineage.reservedFlag)
        self.writeVarint(lineage.reservedNumber)
        self.writeVarint(lineage.replaced)
    }
}

extension ByteReader {
    mutating func jobRevisionInfo() throws(WireFormatError) -> JobRevisionInfo {
        JobRevisionInfo(
            number: try self.counter(), set: try self.jobSet(), appliedAt: try self.wallTime(),
            lineage: try self.revisionLineage())
    }

    mutating func revisionLineage() throws(WireFormatError) -> RevisionLineage {
        var lineage = RevisionLineage()
        (lineage.release, lineage.reservedFlag) = (try self.smallCounter(), try self.bool())
        (lineage.reservedNumber, lineage.replaced) = (
            try self.smallCounter(), try self.smallCounter()
        )
        return lineage
    }

    mutating func jobSet() throws(WireFormatError) -> String? {
        try self.bool() ? try self.text(limit: JobRevisionInfo.setBytes) : nil
    }

    /// Reads a counter that was written as a varint.
    mutating func smallCounter() throws(WireFormatError) -> UInt64 {
        let value = try self.varint()
        guard value <= Limits.counter else { throw .tooLarge }
        return value
    }
}
