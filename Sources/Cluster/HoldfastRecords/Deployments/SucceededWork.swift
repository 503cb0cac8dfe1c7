import HoldfastCore

/// The work of a job's latest successful run, which outlasts the definition that has run (C35).
struct SucceededWork: Hashable, Sendable {
    let digest: UInt64
    /// The `RunTotals.lastSuccessAt` of that run, because an earlier release keeps this field after another one.
    let endedAt: WallTime

    static let codec = ByteCodec<Self> {
        $0.write($1.digest)
        $0.write($1.endedAt)
    } read: { (r) throws(WireFormatError) in
        Self(digest: try r.integer(), endedAt: try r.wallTime())
    }
}

extension KeyRecord {
    private var lastSuccessfulWork: UInt64? {
        self.succeededWork.flatMap { $0.endedAt == self.totals?.lastSuccessAt ? $0.digest : nil }
    }

    /// Notes the work of a complete job before it gets another definition.
    ///
    /// A definition that a rollback has restored is complete without a run, and leaves the note alone.
    mutating func noteSucceededWork() {
        guard self.isComplete, self.lastSuccessfulWork == nil, let spec = self.job?.spec,
            let time = self.totals?.lastSuccessAt
        else { return }
        self.succeededWork = SucceededWork(digest: spec.workDigest, endedAt: time)
    }

    /// Whether the job got its definition without running it, as a rollback gives it to a migration.
    package var hasSkippedRun: Bool {
        self.idleReason == .finished && self.lastOutcome == nil && self.holder == nil
    }

    /// Returns whether `spec` is a migration whose work has just succeeded, so that it is not repeated.
    ///
    /// That was before a rollback, or in a service that has failed its deployment by ending (C45).
    package func hasEarlierSuccess(of spec: JobSpec) -> Bool {
        guard spec.kind.isMigration else { return false }
        guard self.hasSkippedRun else {
            return self.idleReason == .gaveUp && self.hasFailedAsLoop
                && self.job?.spec.hasSameWork(as: spec) == true
        }
        // mutant c35OlderWorkRuns: true
        return self.lastSuccessfulWork == spec.workDigest
    }

    /// Returns the same from the job's revisions, if its rollback has noted no work, as 1.0.0-rc4 does not.
    package func hasEarlierSuccess(of spec: JobSpec, in history: () -> RevisionHistory) -> Bool {
        guard spec.kind.isMigration, self.hasSkippedRun, self.lastSuccessfulWork == nil,
            self.job?.spec.hasSameWork(as: spec) == false
        else { return false }
        return history().revisions.first(where: \.isComplete)?.spec?.hasSameWork(as: spec) == true
    }
}

extension JobSpec {
    /// The fields that say what a run does.
    private var work: JobSpec {
        var work = JobSpec(
            command: self.command, environment: self.environment, directory: self.directory,
            user: self.user)
        work.container = self.container
        work.plan.environmentFiles = self.plan.environmentFiles
        work.container?.disposable = []
        return work
    }

    fileprivate var workDigest: UInt64 { StableHash.of(bytes: self.work.plainBytes) }

    /// Returns whether a run of `other` would repeat what a run of this specification does (C35).
    package func hasSameWork(as other: JobSpec) -> Bool { self.work == other.work }
}
