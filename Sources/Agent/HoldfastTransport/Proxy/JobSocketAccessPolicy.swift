/// Decides which local users may connect to the Unix socket of a job.
package protocol JobSocketAccessPolicy: Hashable, Sendable {
    /// Sets the owner and permissions of the socket file.
    func apply(to path: String)

    /// Returns whether the process at the other end of a connected Unix socket may use the job.
    func admits(_ socket: CInt) -> Bool
}
