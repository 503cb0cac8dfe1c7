internal import Glibc
internal import HoldfastCore
internal import NIOCore

/// Finds out by its first bytes whether a connection begins with TLS, and lets it on.
///
/// A handshake costs this loop a fraction of a millisecond, so strangers may begin few of them.
final class DoorHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    private let network: PeerNetwork
    private var held = ByteBuffer()
    private var isOpen = false

    /// The first bytes of a TLS record, which no length of an opening has.
    private static let recordBytes = 3

    init(network: PeerNetwork) {
        self.network = network
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !self.isOpen else { return context.fireChannelRead(data) }
        self.held.writeImmutableBuffer(self.unwrapInboundIn(data))
        guard let header = self.held.getBytes(at: 0, length: Self.recordBytes) else { return }
        self.isOpen = true
        let address = context.remoteAddress.flatMap(PeerAddress.init(socket:))
        if header == StreamLink.magic { return self.handOver(address, context) }
        guard header[0] == 0x16, header[1] == 3, header[2] != 0 else {
            return self.close(.notProtected, address, context)
        }
        guard self.network.mayShakeHands(from: address) else {
            return self.close(.tooMany, address, context)
        }
        do {
            try context.pipeline.syncOperations.addHandler(
                self.network.security.serverHandler(), position: .after(self))
        } catch {
            return context.close(promise: nil)
        }
        context.fireChannelRead(self.wrapInboundOut(self.held))
        self.held = ByteBuffer()
        context.pipeline.syncOperations.removeHandler(self, promise: nil)
    }

    /// Streams are as long as users like, so another loop gets the socket.
    private func handOver(_ address: PeerAddress?, _ context: ChannelHandlerContext) {
        guard let onStreams = self.network.onStreams, self.network.mayShakeHands(from: address)
        else {
            return self.close(.tooMany, address, context)
        }
        let copy = try? context.pipeline.syncOperations.withUnsafeTransportIfAvailable(
            of: CInt.self
        ) {
            fcntl($0, F_DUPFD_CLOEXEC, 0)
        }
        context.close(promise: nil)
        if let copy, copy >= 0 { onStreams(copy) }
    }

    private func close(
        _ reason: Rejection, _ address: PeerAddress?, _ context: ChannelHandlerContext
    ) {
        self.network.reject(reason, from: address)
        context.close(promise: nil)
    }
}
