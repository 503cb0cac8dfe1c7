internal import HoldfastListeners
internal import NIOCore

/// The first handler of a Unix channel whose peer must see a reset unless the channel is closed with `finish`.
final class UnreadByteHandler: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    typealias OutboundIn = ByteBuffer

    private static let readBytes = 64 * 1024
    /// How long the peer may continue to send input that nobody wants.
    private static let lingerTime = TimeAmount.seconds(10)

    private let input: UnreadByte
    private var context: ChannelHandlerContext?
    private var wantsToRead = false
    private var hasInputEnded = false
    private var isLingering = false

    /// Adds the handler to a channel that is being initialized.
    init(addingTo channel: any Channel) throws {
        self.input = try UnreadByte(of: channel)
        // NIO reads only when the peer has closed its side, and must then leave the bytes in the kernel.
        try CloseOnErrorReceiveBufferAllocator.install(on: channel, readLimit: { _ in 0 })
        try channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: true)
        try channel.pipeline.syncOperations.addHandler(self)
        self.input.notify(self.deliver)
    }

    /// Closes the channel with an ordinary end of file, once all output is written.
    ///
    /// A peer that `isStillSending` may read only after it has sent all, so its input is dropped for a while.
    func finish(isStillSending: Bool) {
        guard let context else { return }
        context.writeAndFlush(NIOAny(ByteBuffer())).assumeIsolated().whenComplete { _ in
            guard isStillSending, !self.hasInputEnded else { return self.close() }
            self.isLingering = true
            context.close(mode: .output, promise: nil)
            let timer = context.eventLoop.assumeIsolated().scheduleTask(
                in: Self.lingerTime, self.close)
            context.channel.closeFuture.whenComplete { _ in timer.cancel() }
            self.read(context: context)
        }
    }

    private func close() {
        self.input.discardInput()
        self.context?.close(promise: nil)
    }

    private func deliver() {
        guard self.wantsToRead, let context else { return }
        guard let bytes = self.input.read(upTo: Self.readBytes) else {
            return context.close(promise: nil)
        }
        guard bytes.readableBytes > 0 || self.hasInputEnded else { return }
        self.wantsToRead = false
        if self.isLingering {
            bytes.readableBytes > 0 ? self.read(context: context) : self.close()
        } else if bytes.readableBytes > 0 {
            context.fireChannelRead(Self.wrapInboundOut(bytes))
            context.fireChannelReadComplete()
            context.channel.read()
        } else {
            context.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        }
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }
    func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

    func read(context: ChannelHandlerContext) {
        guard !exchange(&self.wantsToRead, with: true) else { return }
        context.eventLoop.assumeIsolated().execute(self.deliver)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case .inputClosed? = event as? ChannelEvent else { return }
        self.hasInputEnded = true
        self.deliver()
    }
}
