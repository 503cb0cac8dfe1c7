package import NIOCore

extension Channel {
    /// Calls `body` with the descriptor of the channel's socket, or returns `nil` if it has none.
    ///
    /// Must be called on the channel's event loop. SwiftNIO's `withUnsafeTransportIfAvailable`
    /// does the same with a cast that the runtime cannot cache, at 13,000 instructions a call.
    ///
    /// - Throws: An error of `body`, or `IOError` if the socket is closed.
    package func withSocketDescriptor<Value>(_ body: (CInt) throws -> Value) throws -> Value? {
        func open(_ core: some NIOTransportAccessibleChannelCore) throws -> Value? {
            try core.withUnsafeTransport { try ($0 as? CInt).map(body) }
        }
        self.eventLoop.assertInEventLoop()
        guard let core = self._channelCore as? any NIOTransportAccessibleChannelCore else {
            return nil
        }
        return try open(core)
    }
}
