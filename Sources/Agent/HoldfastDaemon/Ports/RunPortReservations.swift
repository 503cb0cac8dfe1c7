import Glibc
import HoldfastCore
import HoldfastRecords
import HoldfastTransport
import NIOCore
import SystemPackage

/// Reserves the TCP ports that `RunPorts` assigns, and saves the assignments on disk for the next agent.
///
/// It also keeps the private sockets of runs.
struct RunPortReservations {
    /// The ports of each run with a listener, each as the port for clients << 16 | the port of the run.
    private var assignments: PerRunNumberStore
    /// The port of each run that clients reach only by its key.
    private var keyAssignments: PerRunNumberStore
    /// The sockets that reserve the ports of each run, even while nothing listens on them.
    private var sockets: [Key: [Token: [CInt]]] = [:]
    /// The sockets that reserve the ports of an earlier agent's runs, by the path of their assignment.
    private var inherited: [String: [CInt]] = [:]

    private let socketDirectory: String
    private var inheritedSockets: Set<PrivateSocket>

    /// Reserves all ports that an earlier agent has assigned, before any other run can get one.
    init(directory: String) {
        self.socketDirectory = directory + "/.private"
        self.inheritedSockets = Set(PrivateSocket.all(in: self.socketDirectory))
        self.assignments = PerRunNumberStore(directory: directory + "/.runs")
        self.keyAssignments = PerRunNumberStore(
            directory: directory + "/.keys", hasUntrustedKeys: true)
        for store in [self.assignments, self.keyAssignments] {
            for (path, entries) in store.readAll() {
                self.inherited[path] = entries.compactMap {
                    Self.reserve(UInt16(truncatingIfNeeded: $0))
                }
            }
        }
    }

    /// Makes the ports that an earlier agent has assigned to a key those of this run.
    private mutating func adopt(_ key: Key, _ token: Token) {
        guard !self.inherited.isEmpty else { return }
        for store in [self.assignments, self.keyAssignments] {
            guard let sockets = self.inherited.removeValue(forKey: store.path(key)) else {
                continue
            }
            self.sockets[key, default: [:]][token, default: []] += sockets
        }
    }

    /// Frees the ports that an earlier agent has assigned, except those of these runs.
    mutating func releaseInherited(except runs: [Key: Token]) {
        for (key, token) in runs {
            self.adopt(key, token)
            if !self.inheritedSockets.isEmpty {
                self.inheritedSockets.remove(self.privateSocket(of: key, token))
            }
        }
        for socket in exchange(&self.inheritedSockets, with: []) { socket.remove() }
        for (path, sockets) in exchange(&self.inherited, with: [:]) {
            for socket in sockets { close(socket) }
            unlink(path)
        }
    }

    /// Prepares the private socket of a new run, and returns its path.
    mutating func makePrivateSocket(for key: Key, _ token: Token) throws(LaunchPreparationError)
        -> String
    {
        let socket = self.privateSocket(of: key, token)
        self.inheritedSockets.remove(socket)
        try socket.create()
        return socket.path
    }

    private func privateSocket(of key: Key, _ token: Token) -> PrivateSocket {
        PrivateSocket(of: key, token, in: self.socketDirectory)
    }

    /// Takes a port for a run, and returns `false` if another process or run has it.
    mutating func reserve(_ number: UInt16, for key: Key, _ token: Token) -> Bool {
        guard Self.isFree(number), let socket = Self.reserve(number) else { return false }
        self.sockets[key, default: [:]][token, default: []].append(socket)
        return true
    }

    /// Saves the number on which a run listens for each of `ports`.
    mutating func record(_ numbers: [UInt16], for ports: [JobPort.TCP], of key: Key, _ token: Token)
        throws(LaunchPreparationError)
    {
        let assigned = zip(ports, numbers).filter { $0.0.target == nil }.map {
            UInt64($0.listen) << 16 | UInt64($1)
        }
        guard !assigned.isEmpty else { return }
        self.adopt(key, token)
        do {
            try self[storeFor: ports].set(assigned, for: key, token)
        } catch {
            throw LaunchPreparationError(
                reason:
                    "cannot record the job's port in \(self[storeFor: ports].directory): \(error)")
        }
    }

    /// Returns the addresses at which a run listens, as `PortProxy.Route.targets`.
    mutating func addresses(of key: Key, _ token: Token, _ spec: JobSpec) -> [UInt16: SocketAddress]
    {
        let ports = spec.port?.tcpPorts ?? []
        let entries = self[storeFor: ports].find(key, token) ?? []
        var addresses: [UInt16: SocketAddress] = [:]
        for port in ports {
            let assigned = entries.first { $0 >> 16 == UInt64(port.listen) }
            guard let number = port.target ?? assigned.map(UInt16.init(truncatingIfNeeded:)) else {
                continue
            }
            addresses[port.name.isEmpty ? PortProxy.mainPort : port.listen] =
                try? SocketAddress(ipAddress: "127.0.0.1", port: Int(number))
        }
        if case .socket(let path)? = spec.port?.endpoint {
            let start = path.text.hasPrefix("/") ? "" : (spec.directory ?? "") + "/"
            addresses[PortProxy.mainPort] = try? SocketAddress(
                unixDomainSocketPath: start + path.text)
        }
        if spec.port?.endpoint == .privateSocket {
            addresses[PortProxy.mainPort] = try? SocketAddress(
                unixDomainSocketPath: self.privateSocket(of: key, token).path)
        }
        return addresses
    }

    mutating func release(_ key: Key, _ token: Token) {
        guard let sockets = self.sockets[key]?.removeValue(forKey: token) else {
            return self.privateSocket(of: key, token).remove()
        }
        for socket in sockets { close(socket) }
        // A later run of the key has replaced the file.
        guard self.sockets[key]?.isEmpty == true else { return }
        self.sockets[key] = nil
        self.sockets.shrink()
        self.assignments.remove(key)
        self.keyAssignments.remove(key)
    }

    private subscript(storeFor ports: [JobPort.TCP]) -> PerRunNumberStore {
        get { ports.first?.listen == 0 ? self.keyAssignments : self.assignments }
        _modify {
            if ports.first?.listen == 0 {
                yield &self.keyAssignments
            } else {
                yield &self.assignments
            }
        }
    }

    /// Binds an abstract socket that is named after a port, and so excludes all agents in this network namespace.
    private static func reserve(_ port: UInt16) -> CInt? {
        let file = socket(AF_UNIX, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard file >= 0 else { return nil }
        let address =
            withUnsafeBytes(of: sa_family_t(AF_UNIX), Array.init) + "\0holdfast/port/\(port)".utf8
        guard address.withUnsafeBytes({ Self.bind(file, to: $0) }) else {
            close(file)
            return nil
        }
        return file
    }

    private static func bind(_ file: CInt, to address: UnsafeRawBufferPointer) -> Bool {
        Glibc.bind(
            file, address.baseAddress?.assumingMemoryBound(to: sockaddr.self),
            socklen_t(address.count)) == 0
    }

    private static func isFree(_ port: UInt16) -> Bool {
        let file = socket(AF_INET, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard file >= 0 else { return false }
        defer { close(file) }
        var address = sockaddr_in()
        (address.sin_family, address.sin_port) = (sa_family_t(AF_INET), port.bigEndian)
        return withUnsafeBytes(of: address) { Self.bind(file, to: $0) }
    }
}
