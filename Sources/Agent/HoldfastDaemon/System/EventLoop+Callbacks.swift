import NIOCore

extension EventLoop {
    /// Calls `body` on the loop after a delay, unless the loop has shut down.
    ///
    /// It has no promise, so it costs a fraction of `scheduleTask`.
    @discardableResult
    func call(after delay: TimeAmount, _ body: @escaping @Sendable () -> Void)
        -> NIOScheduledCallback?
    {
        try? self.scheduleCallback(in: delay, handler: ClosureCallbackHandler(body: body))
    }
}

private struct ClosureCallbackHandler: NIOScheduledCallbackHandler, Sendable {
    let body: @Sendable () -> Void

    func handleScheduledCallback(eventLoop: some EventLoop) { self.body() }
}
