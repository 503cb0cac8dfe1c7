/// The access that a client needs to call an endpoint.
package enum Permission: Hashable, Sendable {
    /// Reads the state of the cluster.
    ///
    /// The handler hides the secrets of jobs that the client does not own.
    case read
    /// Holds locks for the client's own processes, which requires read access on the same host.
    case holdLocks
    /// Reads sensitive data, such as stored values, tasks and earlier job definitions.
    case readSecrets
    /// Changes jobs, values and job placement.
    case write
    /// Changes the membership of the cluster, or exports or replaces all of its data.
    case administer
}
