package import HoldfastCore
package import HoldfastRecords

/// Today's defaults of the fields that depend on the kind of job.
///
/// They apply only to a new definition. A stored one has its values, so these can change (C42).
extension JobSpec {
    package var defaultFreezeLimit: Duration? { self.restartsByItself ? .seconds(30) : nil }

    /// The policy for leftovers of a definition that names none.
    ///
    /// Leftovers often finish a command's work, as a mail server's delivery does. A service that
    /// daemonizes must not appear to be running, and a container ends with its first process.
    package var defaultLeftovers: OrphanProcessPolicy {
        self.runsToEnd && self.container == nil ? .wait : self.absentLeftovers
    }

    /// Returns a job with the defaults, which depend on its other fields.
    package func withDefaults() -> JobSpec {
        var spec = self
        spec.leftovers = self.defaultLeftovers
        guard !self.isClusterAlerts else { return spec }
        spec.freezeLimit = self.defaultFreezeLimit
        spec.refusesOutsideWork = true
        spec.checks = self.applicableChecks
        return spec
    }
}
