import Foundation
import HoldfastTrust
import NIOCore
import NIOPosix
import NIOSSL
import NIOTLS

/// A blocking TLS connection that presents a host's key and then sends arbitrary bytes.
///
/// A failed handshake leaves the connection closed: nothing can be sent or read.
final class TLSSocket {
    /// An event loop that is separate from the loop of the hosts under test.
    private static let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)

    private let channel: any Channel
    private let inbox = ConnectionInbox()

    /// Connects to `port` on the loopback interface with the key of the host `name`.
    convenience init(to port: UInt16, as name: String) throws {
        try self.init(over: RawSocket(to: port), as: name, isServer: false)
    }

    /// Accepts the next connection of `listener` with the key of the host `name`.
    convenience init(accepting listener: RawSocket, as name: String) throws {
        try self.init(over: listener.acceptConnection(), as: name, isServer: true)
    }

    private init(over socket: RawSocket, as name: String, isServer: Bool) throws {
        let context = try Self.context(for: TestHostKey.key(of: name))
        let inbox = self.inbox
        self.channel = try ClientBootstrap(group: Self.group)
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let tls: NIOSSLHandler =
                        try isServer
                        ? NIOSSLServerHandler(context: context)
                        : NIOSSLClientHandler(context: context, serverHostname: nil)
                    try channel.pipeline.syncOperations.addHandlers(tls, inbox)
                }
            }
            .withConnectedSocket(withExtendedLifetime(socket) { dup(socket.descriptor) }).wait()
        _ = inbox.wait { $0.isEstablished }
    }

    deinit { try? self.channel.close().wait() }

    private static func context(for key: HostKey) throws -> NIOSSLContext {
        var configuration = TLSConfiguration.makeServerConfiguration(
            certificateChain: [
                .certificate(try NIOSSLCertificate(bytes: key.certificate, format: .der))
            ],
            privateKey: .privateKey(try NIOSSLPrivateKey(bytes: Array(key.pem.utf8), format: .pem))
        )
        configuration.certificateVerification = .none
        configuration.trustRoots = .certificates([])
        configuration.shutdownTimeout = .milliseconds(100)
        return try NIOSSLContext(configuration: configuration)
    }

    /// Sends `bytes`, unless the other end has closed the connection.
    func send(_ bytes: [UInt8]) {
        try? self.channel.writeAndFlush(ByteBuffer(bytes: bytes)).wait()
    }

    /// Reads `count` bytes, or fewer if the connection ends or 30 s pass.
    func read(_ count: Int) -> [UInt8] {
        _ = self.inbox.wait { $0.bytes.count >= count }
        return self.inbox.update { state in
            let bytes = Array(state.bytes.prefix(count))
            state.bytes.removeFirst(bytes.count)
            return bytes
        }
    }

    /// Whether the other end closes the connection within 30 s.
    var isClosedByPeer: Bool { self.inbox.wait { $0.isClosed } }

    /// Stops reading from the socket, so that the sender's buffers fill up.
    func stopReading() throws { try self.channel.setOption(.autoRead, value: false).wait() }
}

/// Collects the events of a connection for a thread that waits for them.
private final class ConnectionInbox: ChannelInboundHandler, @unchecked Sendable {
    typealias InboundIn = ByteBuffer

    struct State {
        var bytes: [UInt8] = []
        var isEstablished = false
        var isClosed = false
    }

    /// Protects `state`.
    private let condition = NSCondition()
    private var state = State()

    func update<Result>(_ body: (inout State) -> Result) -> Result {
        self.condition.lock()
        defer { self.condition.unlock() }
        self.condition.broadcast()
        return body(&self.state)
    }

    /// Waits until `predicate` is true, the connection closes or 30 s pass.
    ///
    /// Returns the final result of `predicate`.
    func wait(until predicate: (State) -> Bool) -> Bool {
        let deadline = Date(timeIntervalSinceNow: 30)
        self.condition.lock()
        defer { self.condition.unlock() }
        while !predicate(self.state), !self.state.isClosed {
            guard self.condition.wait(until: deadline) else { break }
        }
        return predicate(self.state)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.update { $0.bytes += self.unwrapInboundIn(data).readableBytesView }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case .handshakeCompleted? = event as? TLSUserEvent else { return }
        self.update { $0.isEstablished = true }
    }

    func channelInactive(context: ChannelHandlerContext) { self.update { $0.isClosed = true } }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.close(promise: nil)
    }
}
