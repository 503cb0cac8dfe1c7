import HoldfastCore

/// Writes definitions so that 1.0.0-rc4 reads them, which rejects the fields from 52 on (C42).
///
/// Delete this file and `isUnmarked` once `Version.oldestPeer` is a later release.
extension JobSpec {
    /// Whether 1.0.0-rc4 can express the job, which has no `type`, and only all of its rules or none.
    var hasRC4Form: Bool { self.type == nil && (self.isStrictInRC4 || self.hasNoRC4Rule) }

    private var hasNoRC4Rule: Bool { !self.refusesOutsideWork && self.checks.isEmpty }

    /// Whether the job keeps the form of an earlier release.
    ///
    /// With marks, 1.0.0-rc4 would take a template's key for outdated, and the file of a restored job for a change.
    private var staysUnmarked: Bool { self.isUnmarked && self.hasNoRC4Rule }

    private var isStrictInRC4: Bool {
        self.checks == self.applicableChecks && self.kind != .clusterAlerts && !self.staysUnmarked
    }

    /// The stored fields that `readRC4Form` turns into this job, or `nil` if there are none.
    var rc4Form: StoredJobFields? {
        guard self.hasRC4Form else { return nil }
        var spec = self
        spec.successCodes = Self.hide(self.rc4Flags, in: self.successCodes)
        spec.refusesOutsideWork = false
        spec.checks = []
        spec.isLiteral = false
        spec.needsListedAccount = false
        if self.isStrictInRC4, self.restartsByItself, self.freezeLimit == Self.rc4FreezeLimit {
            spec.freezeLimit = nil
        }
        if self.staysUnmarked { return spec.plainForm }
        if self.runsOnceInRC4, self.container == nil {
            spec.restart.limit = Self.rc4Limit(for: self.leftovers)
            return StoredJobFields(spec: spec, leftovers: nil)
        }
        // That release takes an absent field for a job that was stored before it, unless its own default agrees.
        let waitsByDefault = self.kind.runsToEnd && self.container == nil
        let isImplied =
            self.leftovers == self.absentLeftovers && (self.leftovers == .wait || !waitsByDefault)
        return StoredJobFields(spec: spec, leftovers: isImplied ? nil : self.leftovers)
    }

    private var rc4Flags: RC4Flags {
        var flags: RC4Flags = []
        if self.isLiteral { flags.insert(.isLiteral) }
        if self.needsListedAccount { flags.insert(.needsListedAccount) }
        guard self.isStrictInRC4 else { return flags }
        if !self.refusesOutsideWork { flags.insert(.allowsOutsideWork) }
        if self.restartsByItself, self.freezeLimit == nil { flags.insert(.freezesWithoutLimit) }
        return flags.union(.isStrict)
    }

    /// Returns the success codes with flags in them.
    ///
    /// A long list is rotated, because it may have no room to grow.
    private static func hide(_ flags: RC4Flags, in codes: [UInt8]) -> [UInt8] {
        guard !flags.isEmpty, let first = codes.first else { return codes }
        return codes.count > flags.rawValue
            ? Array(codes.suffix(flags.rawValue) + codes.dropLast(flags.rawValue))
            : codes + repeatElement(first, count: flags.rawValue)
    }
}

extension KeyRecord {
    /// Returns whether a host with 1.0.0-rc4 could run the job again for a change that leaves its work alone.
    package func mayBeRepeatedByRC4(changingTo spec: JobSpec) -> Bool {
        guard let job = self.job, !job.isTransient, !self.isComplete,
            !job.spec.restart.condition.coversExits
        else { return false }
        var stored = job.spec
        stored.role = spec.role
        return stored != spec && stored.hasSameWork(as: spec)
    }

    /// Returns the revision whose success a host with 1.0.0-rc4 would repeat after a rollback.
    package func revisionRepeatedByRC4(changingTo spec: JobSpec, _ history: RevisionHistory)
        -> UInt64?
    {
        guard self.hasSkippedRun, spec.kind.isMigration,
            self.job?.spec.hasSameWork(as: spec) == false
        else { return nil }
        return history.revisions.first { $0.isComplete && $0.spec?.hasSameWork(as: spec) == true }?
            .number
    }
}
