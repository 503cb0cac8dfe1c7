import CHoldfastLinux
import Glibc

/// Checks that the client on a connection may have a given process attached for a lock (G18).
///
/// The check relies only on information from the kernel, which the agent cannot forge. It reads only
/// /proc/PID/status files, which never blocks.
package enum ProcessAttachmentAuthorization {
    /// The prefix of a client's abstract socket name, which continues with `PID/RANDOM`.
    ///
    /// `AbstractSocketBindHandler` in the client library generates the same name.
    private static let namePrefix = Array("\0holdfast-client/".utf8)

    /// Returns whether the client at the other end of `connection` authorizes attaching the
    /// process.
    ///
    /// A client with a named socket authorizes only the PID in that name. A client without a name, such
    /// as curl, or in a container authorizes its children and the processes of its session. In both cases the process
    /// must belong to the client's user, unless the client is root.
    package static func isAuthorized(for processID: Int32, by connection: OwnedDescriptor?) -> Bool
    {
        var (client, target) = (holdfast_peer(), holdfast_process())
        guard let socket = connection?.rawValue, let name = Self.peerName(of: socket),
            holdfast_peer(socket, &client) == 0, client.process > 0,
            Self.isOpen(socket), Self.isPeerAlive(socket),
            holdfast_read_status(processID, &target) == 0,
            client.user == 0 || client.user == target.user
        else { return false }
        // A listening socket always has a name. The agent therefore cannot pass off its own
        // connection to a root service as a client.
        if !name.isEmpty {
            guard name.starts(with: Self.namePrefix),
                !name.starts(with: Self.namePrefix + "0/".utf8)
            else { return false }
            // In a container, the number in the name means another process.
            if ProcStat.isInSamePIDNamespace(client.process) {
                return name.starts(with: Self.namePrefix + "\(processID)/".utf8)
            }
            if target.is_nested, Self.isAncestor(processID, of: client.process) { return true }
        }
        let session = getsid(client.process)
        return target.parent == client.process || session >= 0 && getsid(processID) == session
    }

    private static func isAncestor(_ processID: Int32, of client: Int32) -> Bool {
        let lineage = sequence(first: client) { child in
            var status = holdfast_process()
            return holdfast_read_status(child, &status) == 0 ? status.parent : nil
        }
        return lineage.prefix(64).contains(processID)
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
}
