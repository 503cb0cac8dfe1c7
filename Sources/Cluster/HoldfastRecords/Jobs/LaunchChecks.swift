/// The checks of a launch that the field `unchecked` can lift (C42).
package struct LaunchChecks: OptionSet, Hashable, Sendable {
    package let rawValue: UInt8

    /// The state directories of a job that can move must be on a network file system.
    package static let stateDirectory = Self(rawValue: 1)
    /// An environment file must have no unclear line, and must not give secrets to the default account.
    package static let environmentFile = Self(rawValue: 2)
    /// Each VOLUME of a container's image must be mounted or disposable.
    package static let volumes = Self(rawValue: 4)

    package init(rawValue: UInt8) { self.rawValue = rawValue }
}

extension JobSpec {
    /// Whether the job has state directories, and several hosts may run it.
    package var hasMovableState: Bool {
        self.placement.requiredHosts.count != 1 && !self.plan[.state].isEmpty
    }

    /// The checks for which the job has something to check.
    package var applicableChecks: LaunchChecks {
        var checks: LaunchChecks = self.container == nil ? [] : .volumes
        guard let plan = self.storedPlan else { return checks }
        if self.hasMovableState { checks.insert(.stateDirectory) }
        if !plan.environmentFiles.isEmpty { checks.insert(.environmentFile) }
        return checks
    }

    /// The checks that would apply, and that the definition lifts.
    package var liftedChecks: LaunchChecks { self.applicableChecks.subtracting(self.checks) }
}
