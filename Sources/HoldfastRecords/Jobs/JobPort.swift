package import HoldfastCore

/// A port or Unix socket that every host proxies to a job, wherever the job runs (C10).
package struct JobPort: Hashable, Sendable {
    package enum Endpoint: Hashable, Sendable {
        /// A TCP port on every host.
        ///
        /// The job listens on the port `to`, or on a port that is assigned to each run.
        case port(UInt16, to: UInt16?)
        /// The path of the Unix socket on which the job listens.
        ///
        /// Every host offers a socket with the same name.
        case socket(ByteEqualString)
    }

    package var endpoint: Endpoint
    /// How long a client connection waits for the job to become available.
    package var connectTimeout = Duration.seconds(30)
    /// How long an on-demand job may have no connection before it is stopped.
    ///
    /// `nil` keeps the job running.
    package var idleTimeout: Duration?
    /// Whether each connection starts with a PROXY protocol version 2 header.
    package var hasProxyHeader = false

    /// The permission bits of the socket, as for chmod(2).
    ///
    /// The job's user owns the socket.
    package var mode = JobPort.defaultMode(hasGroup: false)
    /// The name or ID of the socket's group, or `nil` for the job's group.
    package var group: String?

    /// Returns the default permissions of a socket, which allow only the job's user and the
    /// configured group.
    package static func defaultMode(hasGroup: Bool) -> UInt16 { hasGroup ? 0o660 : 0o600 }

    package init(_ endpoint: Endpoint) { self.endpoint = endpoint }

    /// The name of the endpoint, followed by the job's own port if that is fixed.
    package var reservedNames: [String] {
        guard case .port(_, let target?) = self.endpoint else { return [self.name] }
        return [self.name, "\(target)"]
    }

    /// The port number or the socket's file name, which must be unique among all jobs.
    package var name: String {
        switch self.endpoint {
        case .port(let port, _): "\(port)"
        case .socket(let path):
            String(decoding: Array(path.text.utf8).split(separator: 0x2F).last ?? [], as: UTF8.self)
        }
    }

    /// The optional fields, which are encoded after the endpoint.
    fileprivate static let fields: [OptionalFieldCodec<JobPort>] = [
        .init(1, \.connectTimeout, .duration, default: .seconds(30)),
        .init(2, \.hasProxyHeader, .bool, default: false),
        .init(3, \.mode, .integer(), default: 0o600),
        .init(4, \.group, .text()),
        .init(5, \.idleTimeout, .duration),
    ]
}

extension ByteWriter {
    package mutating func write(_ port: JobPort) {
        switch port.endpoint {
        case .port(let number, let target):
            self.write(number)
            self.write(target ?? 0)
        case .socket(let path):
            self.write(UInt16(0))
            self.write(path.text)
        }
        self.write(JobPort.fields, of: port)
    }
}

extension ByteReader {
    package mutating func jobPort() throws(WireFormatError) -> JobPort {
        let endpoint: JobPort.Endpoint
        let number: UInt16 = try self.integer()
        if number > 0 {
            let target: UInt16 = try self.integer()
            endpoint = .port(number, to: target > 0 ? target : nil)
        } else {
            endpoint = .socket(ByteEqualString(try self.text(limit: Limits.textBytes)))
        }
        return try self.read(JobPort.fields, into: JobPort(endpoint))
    }
}

extension ByteCodec<JobPort> {
    static let port = Self(
        write: { $0.write($1) }, read: { (r) throws(WireFormatError) in try r.jobPort() })
}
