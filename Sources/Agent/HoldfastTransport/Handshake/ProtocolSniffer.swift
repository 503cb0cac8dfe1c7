internal import Glibc
import HoldfastAddresses
internal import HoldfastCore
import HoldfastHandshake
internal import NIOCore
import Synchronization

/// Routes an inbound peer connection to TLS or to the port proxy, based on its first bytes.
final class ProtocolSniffer: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    private let network: PeerNetwork
    private let handler: InboundPeerHandler
    private var buffered = ByteBuffer()
    private var hasDetectedProtocol = false

    /// The number of bytes needed to identify a TLS record.
    ///
    /// No valid length prefix of an initial frame starts with the same bytes.
    private static let prefixBytes = 3

    /// The number of bytes in which a member's passes are expected.
    private static let passBytes = 256

    init(network: PeerNetwork, handler: InboundPeerHandler) {
        self.handler = handler
        self.network = network
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !self.hasDetectedProtocol else { return context.fireChannelRead(data) }
        self.buffered.writeImmutableBuffer(self.unwrapInboundIn(data))
        guard let header = self.buffered.getBytes(at: 0, length: Self.prefixBytes) else { return }
        self.hasDetectedProtocol = true
        let address = context.remoteAddress.flatMap(PeerAddress.init(socket:))
        let start = Array(self.buffered.readableBytesView.prefix(Self.passBytes))
        let found = self.network.security.passes.withLock { $0.find(in: start) }
        if header == ProxyStreamMultiplexer.magic {
            return self.transferToProxy(address, found?.host, context)
        }
        guard header[0] == 0x16, header[1] == 3, header[2] != 0 else {
            return self.close(.notTLS, address, context)
        }
        if found?.host != nil { self.network.registerInbound(context.channel, hasPass: true) }
        do {
            self.handler.pass = found?.pass
            self.handler.gate = try HandshakeGate(
                adding: self.network.security.serverHandler(), to: context.channel,
                at: .after(self),
                origin: "peer port" + (found?.host.map { ", as \($0)" } ?? ""),
                isExpected: found?.host != nil,
                helloBytes: OneShotPeerRequest.maxRequestBytes + 1024)
        } catch {
            return context.close(promise: nil)
        }
        context.fireChannelRead(self.wrapInboundOut(self.buffered))
        self.buffered = ByteBuffer()
        context.pipeline.syncOperations.removeHandler(self, promise: nil)
    }

    /// Transfers the socket to the port proxy's event loop, because users control how much data
    /// their streams carry.
    private func transferToProxy(
        _ address: PeerAddress?, _ member: HostName?, _ context: ChannelHandlerContext
    ) {
        guard let onProxyConnection = self.network.onProxyConnection else {
            return self.close(.tooManyConnections, address, context)
        }
        let duplicate = try? context.pipeline.syncOperations.withUnsafeTransportIfAvailable(
            of: CInt.self
        ) {
            fcntl($0, F_DUPFD_CLOEXEC, 0)
        }
        context.close(promise: nil)
        if let duplicate, duplicate >= 0 { onProxyConnection(duplicate, member != nil) }
    }

    private func close(
        _ reason: PeerConnectionCloseReason, _ address: PeerAddress?,
        _ context: ChannelHandlerContext
    ) {
        self.network.reject(reason, from: address)
        context.close(promise: nil)
    }
}
