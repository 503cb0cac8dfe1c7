package import HoldfastAddresses
import HoldfastCore
package import HoldfastListeners
package import NIOCore
internal import NIOPosix

/// Accepts TCP connections from HTTP clients, and keeps their user-space and kernel buffers small.
package enum HTTPClientTCPListener {
    private static let readBytes = 8 * 1024
    private static let unsentBytes = 64 * 1024

    /// Starts listening for HTTP clients.
    ///
    /// - Parameters:
    ///   - address: The address to listen at.
    ///   - listeners: The provider of the listening socket.
    ///   - loop: The event loop for all connections. This function must be called on it.
    ///   - receiveBytes: The size of each connection's kernel receive buffer, in bytes.
    ///   - admit: Adds the handlers to a new connection. If it throws, the connection is closed.
    /// - Returns: A future that fails if the address cannot be bound.
    package static func listen(
        at address: PeerAddress, with listeners: Listeners, on loop: any EventLoop,
        receiveBytes: Int,
        admit: @escaping (any Channel) throws -> Void
    ) -> EventLoopFuture<Void> {
        let admit = NIOLoopBound(admit, eventLoop: loop)
        let bootstrap = ServerBootstrap(group: loop)
            .serverChannelOption(.maxMessagesPerRead, value: 16)
            .childChannelOption(.socketOption(.so_keepalive), value: 1)
            .childChannelOption(.socketOption(.so_rcvbuf), value: receiveBytes)
            .childChannelOption(.tcpOption(.keepAliveIdle), value: 60)
            .childChannelOption(.tcpOption(.notSentLowWatermark), value: Self.unsentBytes)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try CloseOnErrorReceiveBufferAllocator.install(
                        on: channel, readBytes: Self.readBytes)
                    try admit.value(channel)
                }
            }
        return listeners.listen(bootstrap, at: address, backlog: 1024, on: loop).map { _ in }
    }
}
