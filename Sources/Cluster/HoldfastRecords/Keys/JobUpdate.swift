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

    package init(number: UInt64, set: String?, appliedAt: WallTime) {
        self.number = number
        self.set = set
        self.appliedAt = appliedAt
    }

    /// Returns the reason why `set` is not a valid name of a set, or `nil` if it is valid.
    package static func validationError(forSet set: String) -> String? {
        let isValid =
            (1...Self.setBytes).contains(set.utf8.count)
            && set.utf8.allSatisfy { $0 >= 0x20 && $0 != 0x7F }
        return isValid
            ? nil : "a set name must have 1 to \(Self.setBytes) bytes and no control characters"
    }
}

/// A compare-and-swap that creates, replaces or deletes one revision of a job (C25).
package struct JobUpdate: Hashable, Sendable {
    /// The new specification, or `nil` to delete the job.
    package var spec: JobSpec?
    /// The job's new set, or `nil` to keep its set.
    @ByteEqual package var set: String?
    /// The `KeyRecord.revisionNumber` that the update replaces.
    package var expectedRevision: UInt64
    /// The last revision number of a deleted job with this key, after which the numbers continue.
    package var revisionFloor: UInt64
    /// Whether `spec` is a one-time job that has succeeded before, and must not run again.
    package var isComplete = false

    package init(
        _ spec: JobSpec?, set: String? = nil, replacing expectedRevision: UInt64,
        above revisionFloor: UInt64 = 0
    ) {
        self.spec = spec
        self.set = set
        self.expectedRevision = expectedRevision
        self.revisionFloor = revisionFloor
    }

    func apply(
        to record: KeyRecord, request: Nonce, at now: WallTime, counter: UInt64,
        isClosed: (SessionID) -> Bool
    ) -> KeyRecordChange.Result {
        let old = record.job?.revision
        // mutant c25RevisionIsCompared: true
        let isExpected = record.revisionNumber == self.expectedRevision
        guard let spec = self.spec else {
            guard isExpected || record.job == nil else { return .keep(.conflict) }
            return KeyRecordChange.remove(request: request)
                .apply(to: record, counter: counter, isClosed: isClosed)
        }
        var revision = JobRevisionInfo(
            number: min(max(record.revisionNumber, self.revisionFloor) + 1, Limits.counter),
            set: self.set ?? old?.set, appliedAt: now)
        let declaration: KeyRecordChange =
            spec.schedule == nil
            ? .declare(spec, request: request)
            : .schedule(.declare(spec, request: request, at: now))
        var next = record
        switch declaration.apply(to: record, counter: counter, isClosed: isClosed) {
        case .write(let declared): next = declared
        case .keep(.already):
            guard old == nil || !revision.set.hasSameBytes(as: old?.set) else {
                return .keep(.already)
            }
            // Only the set changes, so the job's run, backoff and schedule are not touched.
            revision.appliedAt = old?.appliedAt ?? now
            next.lastRequest = request
        case let refusal: return refusal
        }
        guard isExpected else { return .keep(.conflict) }
        next.job?.revision = revision
        if self.isComplete { next.restoreSuccess(at: record.totals?.lastSuccessAt ?? now) }
        return .write(next)
    }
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
    }

    mutating func write(_ update: JobUpdate) {
        self.write(update.spec) { $0.write($1) }
        self.write(update.set) { $0.write($1) }
        self.write(update.expectedRevision)
        self.write(update.revisionFloor)
        self.write(update.isComplete)
    }
}

extension ByteReader {
    mutating func jobRevisionInfo() throws(WireFormatError) -> JobRevisionInfo {
        JobRevisionInfo(
            number: try self.counter(), set: try self.jobSet(), appliedAt: try self.wallTime())
    }

    mutating func jobUpdate() throws(WireFormatError) -> JobUpdate {
        var update = JobUpdate(
            try self.bool() ? try self.jobSpec() : nil, set: try self.jobSet(),
            replacing: try self.counter(), above: try self.counter())
        update.isComplete = try self.bool()
        return update
    }

    private mutating func jobSet() throws(WireFormatError) -> String? {
        try self.bool() ? try self.text(limit: JobRevisionInfo.setBytes) : nil
    }
}
