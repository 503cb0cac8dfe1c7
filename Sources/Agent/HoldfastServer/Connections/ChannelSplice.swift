internal import NIOCore

/// One of two channel handlers that copy bytes between two channels on the same event loop.
///
/// A channel is read only while the other is writable. When one closes, so does the other.
final class ChannelSplice: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer

    /// Called if the remote end closes this handler's channel before this process does.
    var onHangUp: (() -> Void)?
    private var partner: ChannelSplice?
    private var context: ChannelHandlerContext?
    private var isReadPending = false

    private init() {}

    /// Returns the handlers for the two channels.
    static func makePair() -> (ChannelSplice, ChannelSplice) {
        let (first, second) = (ChannelSplice(), ChannelSplice())
        (first.partner, second.partner) = (second, first)
        return (first, second)
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        self.onHangUp.take()?()
        guard let partner = self.partner.take() else { return }
        (partner.partner, partner.onHangUp) = (nil, nil)
        // Closing discards unwritten bytes. The client asks for them again when it reconnects.
        partner.context?.close(promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.partner?.context?.writeAndFlush(data, promise: nil)
    }

    func read(context: ChannelHandlerContext) {
        self.isReadPending = self.partner?.context?.channel.isWritable == false
        if !self.isReadPending { context.read() }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        guard let partner = self.partner, partner.isReadPending, let other = partner.context else {
            return
        }
        partner.read(context: other)
    }

    func close(
        context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?
    ) {
        self.onHangUp = nil
        context.close(mode: mode, promise: promise)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.close(promise: nil)
    }
}
