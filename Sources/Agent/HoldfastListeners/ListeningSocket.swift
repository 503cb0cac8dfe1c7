internal import Glibc
internal import NIOCore

/// A listening TCP or Unix socket.
///
/// The owner must close its descriptor explicitly.
struct ListeningSocket: Sendable {
    let descriptor: CInt
    let address: SocketAddress
    /// The name of the socket in the descriptor store, in the form `ROLE-IDENTITY`.
    let name: String

    /// Creates a socket and binds it to `address`.
    ///
    /// A stale Unix socket file at the same path is removed first.
    ///
    /// - Parameters:
    ///   - address: The address to bind. The IPv6 wildcard also covers IPv4.
    ///   - role: The role, which becomes the prefix of the socket's name.
    ///   - replaced: This user's sockets whose addresses overlap `address`. They stay bound until
    ///     the new socket is bound, so the port is never free.
    /// - Throws: `IOError` if a system call fails, or `SocketBindError` if the path is occupied.
    init(
        binding address: SocketAddress, role: Listeners.Role, replacing replaced: [ListeningSocket]
    ) throws {
        if let path = address.pathname { try Self.removeStaleFile(at: path, address) }
        let descriptor = try Self.makeSocket(for: address)
        Self.set(SOL_SOCKET, SO_REUSEADDR, to: 1, on: descriptor)
        if case .v6 = address { Self.set(CInt(IPPROTO_IPV6), IPV6_V6ONLY, to: 0, on: descriptor) }
        if address.pathname != nil { PassedDescriptorDefense.refuseDescriptors(on: descriptor) }
        // The kernel shares a port only between sockets of one user.
        for shared in replaced.map(\.descriptor) + [descriptor] where !replaced.isEmpty {
            Self.set(SOL_SOCKET, SO_REUSEPORT, to: 1, on: shared)
        }
        guard address.withSockAddr({ bind(descriptor, $0, socklen_t($1)) }) == 0,
            listen(descriptor, SOMAXCONN) == 0
        else {
            let error = IOError(errnoCode: errno, reason: "bind")
            close(descriptor)
            throw error
        }
        self.descriptor = descriptor
        self.address = address
        self.name = "\(role.rawValue)-\(Self.identity(of: descriptor, at: address))"
    }

    /// Adopts a descriptor from the previous agent.
    ///
    /// Returns `nil` if it is not a listening socket that clients can still reach.
    init?(inherited descriptor: CInt, name: String) {
        var isListening: CInt = 0
        var size = socklen_t(MemoryLayout<CInt>.size)
        guard getsockopt(descriptor, SOL_SOCKET, SO_ACCEPTCONN, &isListening, &size) == 0,
            isListening != 0, let address = Self.address(of: descriptor)
        else { return nil }
        self.descriptor = descriptor
        self.address = address
        self.name = name
        guard self.isReachable else { return nil }
    }

    var role: Listeners.Role { self.name.hasPrefix("\(Listeners.Role.job)-") ? .job : .host }

    /// Whether clients can leave descriptors in the socket's backlog, which block its last close.
    var acceptsDescriptors: Bool {
        self.address.pathname != nil && PassedDescriptorDefense.acceptsDescriptors(self.descriptor)
    }

    /// Removes the file of a Unix socket, unless another file has replaced it.
    func removeFile() {
        if let path = self.address.pathname, self.isReachable { unlink(path) }
    }

    /// Whether the socket is still reachable at its address.
    ///
    /// It is `false` if the file of a Unix socket was removed or replaced.
    private var isReachable: Bool {
        self.name.hasSuffix("-" + Self.identity(of: self.descriptor, at: self.address))
    }

    /// Returns an identifier made from the inode numbers of the socket and its file.
    ///
    /// The identifier is short because all socket names share one environment variable of at most
    /// 128 KiB.
    private static func identity(of descriptor: CInt, at address: SocketAddress) -> String {
        var (socket, file) = (stat(), stat())
        fstat(descriptor, &socket)
        if let path = address.pathname { lstat(path, &file) }
        return [socket, file].map { String(UInt32(truncatingIfNeeded: $0.st_ino), radix: 36) }
            .joined(separator: ".")
    }

    private static func address(of descriptor: CInt) -> SocketAddress? {
        var storage = sockaddr_storage()
        var size = socklen_t(MemoryLayout<sockaddr_storage>.size)
        let result = withUnsafeMutableBytes(of: &storage) {
            getsockname(descriptor, $0.baseAddress?.assumingMemoryBound(to: sockaddr.self), &size)
        }
        guard result == 0 else { return nil }
        return withUnsafeBytes(of: storage) { bytes in
            switch CInt(storage.ss_family) {
            case AF_INET: SocketAddress(bytes.load(as: sockaddr_in.self))
            case AF_INET6: SocketAddress(bytes.load(as: sockaddr_in6.self))
            case AF_UNIX: SocketAddress(bytes.load(as: sockaddr_un.self))
            default: nil
            }
        }
    }

    private static func removeStaleFile(at path: String, _ address: SocketAddress) throws {
        var status = stat()
        guard lstat(path, &status) == 0 else { return }
        guard status.st_mode & S_IFMT == S_IFSOCK else { throw SocketBindError.notSocket }
        let probe = try Self.makeSocket(for: address)
        defer { close(probe) }
        let result = address.withSockAddr { connect(probe, $0, socklen_t($1)) }
        guard result != 0, errno == ECONNREFUSED || errno == ENOENT else {
            throw SocketBindError.inUse
        }
        guard unlink(path) == 0 || errno == ENOENT else {
            throw IOError(errnoCode: errno, reason: "unlink")
        }
    }

    private static func makeSocket(for address: SocketAddress) throws(IOError) -> CInt {
        let type = SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue
        let descriptor = socket(address.protocol.rawValue, CInt(type), 0)
        guard descriptor >= 0 else { throw IOError(errnoCode: errno, reason: "socket") }
        return descriptor
    }

    private static func set(_ level: CInt, _ option: CInt, to value: CInt, on descriptor: CInt) {
        var value = value
        setsockopt(descriptor, level, option, &value, socklen_t(MemoryLayout<CInt>.size))
    }
}

/// The reason why a Unix socket cannot be created at a path.
enum SocketBindError: Error, CustomStringConvertible {
    case inUse
    case notSocket
    case tooLong

    var description: String {
        switch self {
        case .inUse: "another agent is listening on this socket"
        case .notSocket: "the path exists and is not a socket"
        case .tooLong: "the socket path is longer than 107 bytes"
        }
    }
}

extension SocketAddress {
    /// Returns whether the two TCP addresses conflict, so that sockets cannot listen on both at
    /// once.
    func overlaps(_ other: SocketAddress) -> Bool {
        guard let port = self.port, port != 0, port == other.port else { return false }
        let hosts = [self.ipAddress, other.ipAddress]
        return self == other || hosts.contains("::")
            || self.protocol == other.protocol && hosts.contains("0.0.0.0")
    }
}
