/// The role of the client that declared a job or task, which limits the rights of its runs (G24).
///
/// The agent that accepts the request sets it. It is not part of a job's document.
package enum JobRole: UInt8, Hashable, Comparable, Sendable, CaseIterable {
    /// The runs get no rights with which they could administer a host or the cluster.
    case `operator` = 1
    /// Only the configuration of the launching host limits the runs.
    case administrator = 2

    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
}

extension JobSpec {
    /// Returns the specification to store if this one is applied to a key that has `job`.
    ///
    /// An operator who applies an administrator's definition again contributes nothing to it, so
    /// the job keeps its role.
    package func applied(over job: JobDefinition?) -> JobSpec {
        guard let job, !job.isTransient, job.spec.role > self.role else { return self }
        var raised = self
        raised.role = job.spec.role
        return raised == job.spec ? job.spec : self
    }
}
