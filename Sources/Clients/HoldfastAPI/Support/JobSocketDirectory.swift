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
    /// connected, or else with a `ConnectionRefusal` as one line of JSON.
    ///
    /// Data from the job arrives in frames with a 4-byte big-endian length prefix. An empty frame
    /// marks a clean end. If a tab and `raw` follow the key, there are no frames, and any other end is `ECONNRESET`.
    package var anyJobSocketPath: String { self.path + "/.any" }
}

/// The reason why the agent has not connected a client to a job.
package struct ConnectionRefusal: Codable, Sendable {
    /// The HTTP status that the API uses for such an error.
    package var status: Int
    package var error: ErrorDocument

    package init(_ failure: APIFailure) {
        (self.status, self.error) = (failure.status, failure.document)
    }

    package var failure: APIFailure { APIFailure(status: self.status, document: self.error) }
}
