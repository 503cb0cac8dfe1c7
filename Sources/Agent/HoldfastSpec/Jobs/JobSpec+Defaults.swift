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
        switch self.kind {
        case .scheduled, .hook: .wait
        case .oneTime, .queue, .task, .attached: self.container == nil ? .wait : .stop
        case .service, .untilSuccess, .template, .templateKey, .clusterAlerts: .stop
        }
    }

    /// Returns a job with the defaults, which depend on its other fields.
    package func withDefaults() -> JobSpec {
        var spec = self
        spec.leftovers = self.defaultLeftovers
        guard self.kind != .clusterAlerts else { return spec }
        spec.freezeLimit = self.defaultFreezeLimit
        spec.refusesOutsideWork = true
        spec.checks = self.applicableChecks
        return spec
    }
}
