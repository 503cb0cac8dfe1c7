import HoldfastCore

/// Turns what 1.0.0-rc4 has hidden in other fields into ordinary ones (C42).
extension JobSpec {
    /// The flags that 1.0.0-rc4 stores as repetitions of a success code, or as a rotation of a long list.
    struct RC4Flags: OptionSet {
        let rawValue: Int

        /// The job has every check that applies, and the defaults of that release.
        static let isStrict = Self(rawValue: 1)
        static let allowsOutsideWork = Self(rawValue: 2)
        static let freezesWithoutLimit = Self(rawValue: 4)
        static let isLiteral = Self(rawValue: 8)
        static let needsListedAccount = Self(rawValue: 16)
    }

    static let rc4FreezeLimit = Duration.seconds(30)

    /// Whether that release keeps the job's `leftovers` in its restart limit.
    var runsOnceInRC4: Bool {
        guard self.type == nil else { return false }
        return self.kind == .oneTime || (self.kind == .attached && !self.hasFieldsOfService)
    }

    /// Returns the restart limit that stands for the `leftovers` of a job that runs once.
    static func rc4Limit(for policy: OrphanProcessPolicy) -> RestartPolicy.Limit {
        RestartPolicy.Limit(count: 100, within: .milliseconds(policy == .wait ? 1 : 2))
    }

    /// Interprets a definition whose fields have all been read.
    mutating func readRC4Form() {
        let stored = self.successCodes
        if stored.count > 1 { self.successCodes = Set(stored).sorted() }
        let rotation = self.successCodes.first.flatMap(stored.firstIndex) ?? 0
        let flags = RC4Flags(rawValue: stored.count - self.successCodes.count + rotation)
        if flags.contains(.isLiteral) { self.isLiteral = true }
        if flags.contains(.needsListedAccount) { self.needsListedAccount = true }
        if flags.contains(.isStrict) {
            self.isUnmarked = false
            self.checks = self.applicableChecks
            self.refusesOutsideWork = !flags.contains(.allowsOutsideWork)
            if self.restartsByItself, !flags.contains(.freezesWithoutLimit) {
                self.freezeLimit = self.freezeLimit ?? Self.rc4FreezeLimit
            }
        }
        guard let limit = self.restart.limit, self.runsOnceInRC4 else { return }
        self.restart.limit = nil
        for policy in OrphanProcessPolicy.allCases where Self.rc4Limit(for: policy) == limit {
            self.leftovers = policy
            self.isUnmarked = false
        }
    }
}
