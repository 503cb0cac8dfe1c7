internal import Glibc
internal import HoldfastAPI
internal import SystemPackage

internal import enum NIOCore.SocketAddress

/// A connection to a job's port or socket that shows whether any process serves it.
///
/// The kernel accepts connections on behalf of a frozen process. The probe therefore sends no data
/// and ends its input. A live server then sends a greeting or an error, or closes the connection.
final class PortProbe {
    private let socket: FileDescriptor

    /// Connects through the proxy of the agent at `address`, or returns `nil` if that is not local.
    init?(key: String, agent address: String) {
        let path = JobSocketDirectory(beside: address).anyJobSocketPath
        let type = SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue
        let descriptor = Glibc.socket(AF_UNIX, CInt(type), 0)
        guard descriptor >= 0 else { return nil }
        self.socket = FileDescriptor(rawValue: descriptor)
        let target = try? SocketAddress(unixDomainSocketPath: path)
        guard target?.withSockAddr({ connect(descriptor, $0, socklen_t($1)) }) == 0,
            (try? self.socket.writeAll("\(key)\n".utf8)) != nil
        else { return nil }
        shutdown(descriptor, CInt(SHUT_WR))
    }

    deinit { try? self.socket.close() }

    /// Whether a process has answered so far, or `nil` if the proxy has not connected to the job.
    var hasAnswer: Bool? {
        var bytes: [UInt8] = [0, 0]
        let count = recv(self.socket.rawValue, &bytes, bytes.count, CInt(MSG_PEEK))
        // The proxy confirms the connection with a newline. Any further byte comes from the server.
        return count > 0 && bytes[0] == 0x0A ? count > 1 : nil
    }
}
