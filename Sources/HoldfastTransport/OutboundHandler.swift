internal import HoldfastTrust
internal import NIOCore
internal import NIOTLS

/// The reading side of a connection that this host dialled: one answer, then the end.
final class OutboundHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let link: PeerLink
    private let attempt: UInt64
    private var splitter = FrameSplitter()
    private var isAnswered = false

    init(link: PeerLink, attempt: UInt64) {
        self.link = link
        self.attempt = attempt
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard context.channel.isActive else { return }
        self.splitter.append(self.unwrapInboundIn(data))
        guard !self.isAnswered else { return self.reject(context: context) }
        do throws(FrameSplitter.Flaw) {
            guard let frame = try self.splitter.nextOpening(limit: Greeting.byteLimit) else {
                return
            }
            guard let answer = GreetingAnswer(reading: frame, to: self.link.version),
                !self.splitter.isAmidFrame
            else {
                return self.reject(context: context)
            }
            self.isAnswered = true
            guard self.link.answered(answer, attempt: self.attempt) else {
                return context.close(promise: nil)
            }
        } catch {
            self.reject(context: context)
        }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case .handshakeCompleted? = event as? TLSUserEvent {
            let key = context.pipeline.syncOperations.peerKey
            if !self.link.shookHands(with: key, attempt: self.attempt) {
                context.close(promise: nil)
            }
        }
        context.fireUserInboundEventTriggered(event)
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.link.ended(attempt: self.attempt)
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.close(promise: nil)
    }

    private func reject(context: ChannelHandlerContext) {
        self.link.reject(.badAnswer, attempt: self.attempt)
        context.close(promise: nil)
    }
}
