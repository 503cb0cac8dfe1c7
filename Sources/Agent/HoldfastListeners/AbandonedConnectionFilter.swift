internal import Glibc
internal import NIOCore

/// Drops connections to a Unix socket whose clients gave up while no agent was running.
///
/// Such a connection may hold a complete request, which must not be executed long after its
/// client reported a timeout. The handler removes itself once the backlog has been accepted.
final class AbandonedConnectionFilter: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = any Channel

    private let listener: CInt

    init(listener: CInt) { self.listener = listener }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let child = Self.unwrapInboundIn(data)
        let hasHungUp = try? child.withSocketDescriptor { Self.poll($0, for: POLLHUP) }
        if hasHungUp == true { child.close(promise: nil) } else { context.fireChannelRead(data) }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        context.fireChannelReadComplete()
        guard !Self.poll(self.listener, for: POLLIN) else { return }
        context.pipeline.syncOperations.removeHandler(self, promise: nil)
    }

    private static func poll(_ descriptor: CInt, for event: CInt) -> Bool {
        var entry = pollfd(fd: descriptor, events: Int16(event), revents: 0)
        return Glibc.poll(&entry, 1, 0) == 1 && entry.revents & Int16(event) != 0
    }
}
