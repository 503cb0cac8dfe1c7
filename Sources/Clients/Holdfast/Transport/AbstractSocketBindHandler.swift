internal import Glibc
internal import NIOCore

/// Binds a client's Unix socket to an abstract name that identifies the process for which a lock is
/// requested.
///
/// The guard reads the name from the kernel. A compromised agent therefore cannot use the
/// connection to have any other process killed or frozen.
final class AbstractSocketBindHandler: ChannelOutboundHandler {
    typealias OutboundIn = ByteBuffer

    private let name: [UInt8]

    /// Creates a handler with a unique socket name.
    ///
    /// - Parameter processID: The process that will hold the lock, or `nil` for any other request.
    init(lockingFor processID: Int32?) {
        self.name = Array(
            "\0holdfast-client/\(processID ?? 0)/\(UInt64.random(in: 0...UInt64.max))".utf8)
    }

    func handlerAdded(context: ChannelHandlerContext) {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: self.name) }
        let size = socklen_t(MemoryLayout<sa_family_t>.size + self.name.count)
        // If a sandbox forbids the bind, the guard treats this client like any unnamed client, such
        // as curl.
        _ = try? context.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: CInt.self) {
            socket in
            withUnsafePointer(to: address) {
                $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                    Glibc.bind(socket, $0, size)
                }
            }
        }
    }
}
