package import HoldfastCore
package import HoldfastRecords

/// The part of a job definition that every host needs in order to listen on the job's port.
package struct PublishedPort: Equatable, Sendable {
    /// The port or socket.
    ///
    /// If a socket specifies no `group`, that field holds the job's group.
    package var port: JobPort
    /// The owner of a Unix socket.
    ///
    /// It is `nil` for a TCP port and for the host's default user.
    package var user: String?

    package init(port: JobPort, user: String? = nil) {
        self.port = port
        self.user = user
    }

    package var isSocket: Bool { if case .socket = self.port.endpoint { true } else { false } }
}

extension PublishedPort {
    package init?(of spec: JobSpec) {
        guard let port = spec.port, port.hasListener else { return nil }
        self.port = port
        guard self.isSocket else { return }
        self.port.group = port.group ?? spec.group
        self.user = spec.user
    }

    /// Returns the size that the port adds to the list of ports.
    package func listBytes(for key: Key) -> Int {
        var writer = ByteWriter()
        writer.write(self, of: key)
        return writer.bytes.count
    }
}

extension ByteWriter {
    /// Writes one item of the list of ports that non-voters receive.
    package mutating func write(_ published: PublishedPort, of key: Key) {
        self.write(key.text)
        self.write(published.port)
        self.write(published.user ?? "")
    }
}
