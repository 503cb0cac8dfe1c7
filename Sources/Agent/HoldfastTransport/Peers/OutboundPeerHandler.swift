import HoldfastHandshake
internal import NIOCore
internal import NIOTLS

/// Handles the input of a connection that this host dialed.
///
/// The only valid input is the reply to the hello.
final class OutboundPeerHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let link: OutboundPeerConnection
    private let attempt: UInt64
    private let gate: HandshakeGate
    private var decoder = FrameDecoder()
    private var hasReceivedReply = false

    init(link: OutboundPeerConnection, attempt: UInt64, _ gate: HandshakeGate) {
        self.gate = gate
        self.link = link
        self.attempt = attempt
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard context.channel.isActive else { return }
        self.decoder.append(self.unwrapInboundIn(data))
        guard !self.hasReceivedReply else { return self.reject(context: context) }
        do throws(FrameDecoder.FramingError) {
            guard let frame = try self.decoder.nextInitialFrame(limit: PeerHello.byteLimit) else {
                return
            }
            guard let reply = PeerHelloReply(reading: frame),
                !self.decoder.hasPartialFrame
            else {
                return self.reject(context: context)
            }
            self.hasReceivedReply = true
            guard self.link.handleHelloReply(reply, attempt: self.attempt) else {
                return context.close(promise: nil)
            }
        } catch {
            self.reject(context: context)
        }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case .handshakeCompleted? = event as? TLSUserEvent {
            let key = context.pipeline.syncOperations.peerKey
            if self.link.didCompleteHandshake(with: key, attempt: self.attempt) {
                if !self.link.isProbing { self.gate.open() }
            } else {
                context.close(promise: nil)
            }
        }
        context.fireUserInboundEventTriggered(event)
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.link.didClose(attempt: self.attempt)
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.close(promise: nil)
    }

    private func reject(context: ChannelHandlerContext) {
        self.link.reject(.invalidHelloReply, attempt: self.attempt)
        context.close(promise: nil)
    }
}
