import CHoldfastLinux
import Glibc

/// Checks that the client on a connection may have a given process attached for a lock (G18).
///
/// The check relies only on information from the kernel, which the agent cannot forge. It reads the
/// start of one /proc/PID/status file, which never blocks.
package enum ProcessAttachmentAuthorization {
    /// The prefix of a client's abstract socket name, which continues with `PID/RANDOM`.
    ///
    /// `AbstractSocketBindHandler` in the client library generates the same name.
    private static let namePrefix = Array("\0holdfast-client/".utf8)

    /// Returns whether the client at the other end of `connection` authorizes attaching the
    /// process.
    ///
    /// A client with a named socket authorizes only the PID in that name. Any other client, such as
    /// curl, authorizes its children and the processes of its session. In both cases the process
    /// must belong to the client's user, unless the client is root.
    package static func isAuthorized(for processID: Int32, by connection: OwnedDescriptor?) -> Bool
    {
        var client = holdfast_peer()
        guard let socket = connection?.rawValue, let name = Self.peerName(of: socket),
            holdfast_peer(socket, &client) == 0, client.process > 0,
            Self.isOpen(socket), Self.isPeerAlive(socket),
            let target = Self.status(of: processID),
            client.user == 0 || client.user == target.userID
        else { return false }
        // A listening socket always has a name. The agent therefore cannot pass off its own
        // connection to a root service as a client.
        guard name.isEmpty else {
            return name.starts(with: Self.namePrefix + "\(processID)/".utf8)
        }
        let session = getsid(client.process)
        return target.parentID == client.process || session >= 0 && getsid(processID) == session
    }

    /// Returns whether neither end has closed the connection.
    package static func isOpen(_ socket: Int32) -> Bool {
        var entry = pollfd(fd: socket, events: 0, revents: 0)
        return poll(&entry, 1, 0) == 0
    }

    /// Returns whether the process that connected is still running, so that its PID has not been
    /// reused.
    private static func isPeerAlive(_ socket: Int32) -> Bool {
        let pidfd = holdfast_peer_pidfd(socket)
        // Before Linux 6.5, the open connection is the only evidence.
        guard pidfd >= 0 else { return pidfd == -ENOPROTOOPT }
        defer { close(pidfd) }
        return holdfast_poll_one(pidfd, 0) == 0
    }

    /// Returns the address of the peer, or `nil` unless `socket` is a connected Unix socket.
    private static func peerName(of socket: Int32) -> [UInt8]? {
        var address = sockaddr_un()
        var size = socklen_t(MemoryLayout<sockaddr_un>.size)
        let result = withUnsafeMutablePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { getpeername(socket, $0, &size) }
        }
        guard result == 0, address.sun_family == sa_family_t(AF_UNIX) else { return nil }
        let count = max(0, Int(size) - MemoryLayout<sa_family_t>.size)
        return withUnsafeBytes(of: address.sun_path) { Array($0.prefix(count)) }
    }

    /// Returns the parent PID and the real user ID of a process.
    private static func status(of processID: Int32) -> (parentID: Int32, userID: UInt32)? {
        let file = open("/proc/\(processID)/status", O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return nil }
        defer { close(file) }
        var bytes = [UInt8](repeating: 0, count: 512)
        let count = read(file, &bytes, bytes.count)
        // Splitting is safe, because the kernel escapes newlines in the name of the process.
        let lines = bytes.prefix(max(0, count)).split(separator: UInt8(ascii: "\n"))
        func number(_ label: String) -> UInt32? {
            lines.first { $0.starts(with: label.utf8) }?
                .split(separator: UInt8(ascii: "\t")).dropFirst().first
                .flatMap { UInt32(String(decoding: $0, as: UTF8.self)) }
        }
        guard let parent = number("PPid:"), let user = number("Uid:") else { return nil }
        return (Int32(truncatingIfNeeded: parent), user)
    }
}
