/// An active test of a running job, for readiness or health.
package enum Probe: Hashable, Sendable {
    /// Succeeds if the command exits with status 0.
    case command([String])
    /// Succeeds if a GET request to 127.0.0.1 gets a status from 200 to 399.
    ///
    /// Without a port, the request goes to the job's own `port` or `socket`. With `namesLocalhost`,
    /// its `Host` field has that name instead of the address.
    case http(path: String, port: UInt16?, namesLocalhost: Bool = false)
    /// Succeeds if 127.0.0.1 accepts a connection.
    ///
    /// Without a port, the connection goes to the job's own `port` or `socket`.
    case tcp(port: UInt16?)
}
