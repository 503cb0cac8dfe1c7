internal import Glibc
internal import NIOCore

/// Ensures that closing the channel ends the connection, even if a child process inherited the
/// socket.
///
/// A child that is spawned before `FD_CLOEXEC` is set keeps a copy of the descriptor, and close(2)
/// alone would then not disconnect the peer. The handler therefore also calls shutdown(2).
final class SocketShutdownHandler: ChannelOutboundHandler {
    typealias OutboundIn = ByteBuffer

    func handlerAdded(context: ChannelHandlerContext) {
        Self.withDescriptor(context) { fcntl($0, F_SETFD, FD_CLOEXEC) }
    }

    func close(
        context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?
    ) {
        Self.withDescriptor(context) { shutdown($0, CInt(SHUT_RDWR)) }
        context.close(mode: mode, promise: promise)
    }

    /// Calls `body` with the socket's descriptor, unless the socket is already closed.
    private static func withDescriptor(_ context: ChannelHandlerContext, _ body: (CInt) -> CInt) {
        _ = try? context.pipeline.syncOperations.withUnsafeTransportIfAvailable(
            of: CInt.self, body)
    }
}
