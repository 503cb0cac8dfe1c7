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
        /// A Unix socket that Holdfast names for each run, and that clients reach only by the job's key (C39).
        case privateSocket

        /// A port that is assigned to each run, and that clients reach only by the job's key (C39).
        package static let byKey = Self.port(0, to: nil)
    }

    /// A TCP port that every host proxies to the job.
    package struct TCP: Hashable, Sendable {
        /// The name in `extra_ports`, or "" for the job's `port`.
        package var name: String
        /// The port at which every host accepts clients, or 0 if none does.
        package var listen: UInt16
        /// The port on which the job listens, or `nil` if one is assigned to each run.
        package var target: UInt16?
        /// Whether each connection starts with a PROXY protocol version 2 header.
        package var hasProxyHeader: Bool

        package init(
            name: String, listen: UInt16, target: UInt16? = nil, hasProxyHeader: Bool = false
        ) {
            (self.name, self.listen, self.target) = (name, listen, target)
            self.hasProxyHeader = hasProxyHeader
        }

        /// The environment variable that tells a run where to listen.
        package var variable: String {
            self.name.isEmpty ? "PORT" : "PORT_" + self.name.uppercased()
        }

        package static let nameBytes = 32

        /// Returns whether a name is a lowercase letter, followed by lowercase letters, digits and
        /// underscores.
        package static func isValid(name: String) -> Bool {
            let (letters, digits) = (UInt8(0x61)...0x7A, UInt8(0x30)...0x39)
            return name.utf8.count <= Self.nameBytes && letters.contains(name.utf8.first ?? 0)
                && name.utf8.allSatisfy {
                    letters.contains($0) || digits.contains($0) || $0 == UInt8(ascii: "_")
                }
        }
    }

    /// The maximum number of `extraPorts`.
    package static let extraPortLimit = 8

    package var endpoint: Endpoint
    /// The job's other ports, sorted by name.
    ///
    /// They share `connectTimeout` and `idleTimeout`.
    package var extraPorts: [TCP] = []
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

    /// Whether every host listens for the job at an address of its own.
    package var hasListener: Bool { self.endpoint != .byKey && self.endpoint != .privateSocket }

    /// The endpoint if it is a TCP port, followed by `extraPorts`.
    package var tcpPorts: [TCP] {
        guard case .port(let listen, let target) = self.endpoint else { return self.extraPorts }
        return [TCP(name: "", listen: listen, target: target, hasProxyHeader: self.hasProxyHeader)]
            + self.extraPorts
    }

    /// The socket name and the port numbers that no other job can use, including fixed targets.
    package var reservedNames: [String] {
        guard self.hasListener else { return [] }
        let numbers = self.tcpPorts.flatMap { [$0.listen, $0.target] }.compactMap { $0 }
        guard case .socket = self.endpoint else { return numbers.map { "\($0)" } }
        return [self.name] + numbers.map { "\($0)" }
    }

    /// The port number or the socket's file name, which must be unique among all jobs.
    package var name: String {
        switch self.endpoint {
        case .byKey, .privateSocket: "by key"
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
        .init(6, \.extraPorts, .list(of: .extraPort, limit: JobPort.extraPortLimit), default: []),
        .init(
            7, .bool, default: true, get: { $0.hasListener },
            set: { if !$1 { $0.endpoint = .byKey } }),
        .init(
            8, .bool, default: false, get: { $0.endpoint == .privateSocket },
            set: { if $1 { $0.endpoint = .privateSocket } }),
    ]
}

extension ByteWriter {
    package mutating func write(_ port: JobPort) {
        switch port.endpoint {
        case .byKey, .privateSocket:
            self.write(UInt16(0))
            self.write("")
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

extension ByteCodec<JobPort.TCP> {
    fileprivate static let extraPort = Self(
        write: { writer, port in
            writer.write(port.name)
            writer.write(port.listen)
            writer.write(port.target ?? 0)
            writer.write(port.hasProxyHeader)
        },
        read: { (r) throws(WireFormatError) in
            let name = try r.text(limit: JobPort.TCP.nameBytes)
            guard JobPort.TCP.isValid(name: name) else { throw .badText }
            let listen: UInt16 = try r.integer(in: 1...UInt16.max)
            let target: UInt16 = try r.integer()
            return JobPort.TCP(
                name: name, listen: listen, target: target > 0 ? target : nil,
                hasProxyHeader: try r.bool())
        })
}

extension ByteCodec<JobPort> {
    static let port = Self(
        write: { $0.write($1) }, read: { (r) throws(WireFormatError) in try r.jobPort() })
}
