import Glibc
import HoldfastAPI
import HoldfastAPISupport
import HoldfastServer
import NIOCore
import NIOPosix

/// Helpers that bind a Unix socket at a path that the test chooses.
enum SocketFixtures {
    /// Starts an API server at `path` and stops it immediately.
    static func startAndStopServer(at path: String) throws {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        try loop.flatSubmit {
            let server = APIServer(
                path: path, access: APIAuthorizationPolicy(agentUserID: getuid()),
                router: Router([]),
                on: loop)
            let bound = NIOLoopBound(server, eventLoop: loop)
            return server.listen().flatMap { bound.value.stop() }
        }.wait()
    }

    /// Creates a socket file at `path` that has no listener.
    static func createStaleSocket(at path: String) throws {
        let descriptor = socket(AF_UNIX, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8) }
        let size = socklen_t(MemoryLayout<sockaddr_un>.size)
        _ = withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { bind(descriptor, $0, size) }
        }
        close(descriptor)
    }
}
