/// The directory of the Unix sockets that the agent proxies to jobs.
///
/// It is next to the agent's socket: `holdfast.d` for `holdfast.sock`.
package struct JobSocketDirectory: Sendable {
    package let path: String

    package init(beside socket: String) {
        self.path = socket.dropLast(socket.hasSuffix(".sock") ? 5 : 0) + ".d"
    }

    /// The path of the socket through which a client can connect to any job.
    ///
    /// The client sends the job's key and a newline. The agent replies with a newline once it is
    /// connected, `?` if the host knows no such port, or `!` if the permissions of the job's socket
    /// exclude the client.
    ///
    /// Data from the job arrives in frames with a 4-byte big-endian length prefix. An empty frame
    /// marks a clean end, because a Unix socket has no reset that would reveal a truncated stream.
    package var anyJobSocketPath: String { self.path + "/.any" }
}
