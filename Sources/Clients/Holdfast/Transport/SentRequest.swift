internal import NIOCore
internal import Synchronization

/// A connection on which an earlier program of this process has sent a client's first request.
///
/// The fast path of the command line leaves one behind when it cannot finish a command.
package final class SentRequest: Sendable {
    private let descriptor: Mutex<CInt?>

    /// Takes ownership of a connected socket whose response is still unread.
    package init(on descriptor: CInt) { self.descriptor = Mutex(descriptor) }

    /// Returns the socket on the first call, and `nil` afterward.
    func take() -> CInt? { self.descriptor.withLock { $0.take() } }

    /// Drops the request, which the HTTP decoder must see but the agent must not receive again.
    final class DiscardingHandler: ChannelOutboundHandler {
        typealias OutboundIn = IOData

        func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
            promise?.succeed()
        }
    }
}
