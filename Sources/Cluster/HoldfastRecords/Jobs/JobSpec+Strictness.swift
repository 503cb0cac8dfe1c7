import HoldfastCore

/// The checks and defaults at launch, which spare the jobs that an earlier release has stored (C42).
extension JobSpec {
    /// The `freeze_limit` of a strict job that restarts by itself and names none.
    package static let defaultFreezeLimit = Duration.seconds(30)

    /// Whether the job's launches follow the rules of 1.0.0-rc4.
    ///
    /// The agent that accepts a definition sets it. It is not part of a job's document.
    package var isStrict: Bool {
        get { self.placement.needsCgroups }
        set { self.placement.needsCgroups = newValue }
    }

    /// Returns the specification to store for a submitted definition.
    ///
    /// A job becomes strict with the first change that restarts it. Its deployment then watches the
    /// first launch under the new rules, which would otherwise be that of some later failover.
    package func admitted(over stored: JobSpec?) -> JobSpec {
        var spec = self
        spec.needsListedAccount = self.role == .operator && self.user != nil
        spec.isStrict = !self.isClusterAlerts
        guard let stored, !stored.isStrict else { return spec }
        var spared = spec
        (spared.isStrict, spared.freezesWithoutLimit) = (false, false)
        spared.keepDefaults(of: stored)
        return stored.isRunEquivalent(to: spared) ? spared : spec
    }

    /// How long a run may stay frozen, or `nil` if it stays so until its host's session is closed.
    package var effectiveFreezeLimit: Duration? {
        let restartsByItself =
            self.restart.condition != .never && self.schedule == nil
            && self.templateGeneration == nil
        guard self.isStrict, restartsByItself, !self.freezesWithoutLimit else {
            return self.freezeLimit
        }
        return self.freezeLimit ?? Self.defaultFreezeLimit
    }

    /// Whether a launch must keep the job from handing work to the daemons of its host (G32).
    package var refusesOutsideWork: Bool { self.isStrict && !self.allowsOutsideWork }

    /// Whether the job has state directories, and several hosts may run it.
    package var hasMovableState: Bool {
        self.placement.requiredHosts.count != 1 && !self.plan[.state].isEmpty
    }

    /// Whether the job has a number or a runtime directory, which it could share with another one.
    package var usesHostResource: Bool { self.number != nil || !self.plan[.runtime].isEmpty }

    // MARK: The stored form

    /// The success codes, with five flags in the number of repetitions or in the order.
    ///
    /// 1.0.0-rc3 rejects a new field, and restarts a job whose file it reads differently from the
    /// stored definition. It makes an exception for these codes, and only looks them up. A long
    /// list is rotated, because it may have no room to grow.
    var storedSuccessCodes: [UInt8] {
        get {
            let flags = [
                self.needsListedAccount, self.isLiteral, self.freezesWithoutLimit,
                self.allowsOutsideWork, self.isStrict,
            ].reduce(0) { 2 * $0 + ($1 ? 1 : 0) }
            let codes = self.successCodes
            guard flags != 0, let first = codes.first else { return codes }
            return codes.count > flags
                ? Array(codes.suffix(flags) + codes.dropLast(flags))
                : codes + repeatElement(first, count: flags)
        }
        set {
            self.successCodes = newValue.count > 1 ? Set(newValue).sorted() : newValue
            let rotation = self.successCodes.first.flatMap(newValue.firstIndex) ?? 0
            let flags = newValue.count - self.successCodes.count + rotation
            (self.isStrict, self.allowsOutsideWork, self.freezesWithoutLimit) = (
                flags & 1 != 0, flags & 2 != 0, flags & 4 != 0
            )
            (self.isLiteral, self.needsListedAccount) = (flags & 8 != 0, flags & 16 != 0)
        }
    }
}
