internal import HoldfastAPI
internal import NIOCore

/// A request that the handler is still processing after its client has gone.
///
/// The request keeps its quota until the handler responds or lets go of it. Otherwise a client could
/// queue unlimited work by repeatedly sending a request and disconnecting.
final class AbandonedRequest {
    /// An object that every copy of a request refers to, so that its end shows when the handler has let go.
    final class Reference {
        var abandoned: NIOLoopBound<AbandonedRequest>?

        deinit {
            guard let abandoned else { return }
            // A future may drop its callbacks on any thread.
            guard !abandoned.eventLoop.inEventLoop else {
                abandoned.value.drop()
                return
            }
            abandoned.eventLoop.execute { abandoned.value.drop() }
        }
    }

    /// The estimated memory that a request uses in the handler, excluding its body, in bytes.
    static let baseBytes = 8 * 1024
    /// The time for which a canceled request keeps its bytes, because canceling is work too.
    private static let cancellationTime = TimeAmount.seconds(10)
    /// The time after which a handler that has lost a request can no longer exhaust a quota.
    private static let lifetime = TimeAmount.minutes(10)

    private let server: APIServer
    private let peer: APIClientIdentity
    private var resources: [UserQuotas.Resource]
    private var byteCount = 0
    private var timer: Scheduled<Void>?

    /// Takes over the existing charges for the resources and the body of a request.
    ///
    /// It charges `baseBytes` in addition, unless `bodyBytes` is `nil`, as for a stream that has begun.
    init(
        of peer: APIClientIdentity, at server: APIServer, resources: [UserQuotas.Resource],
        bodyBytes: Int?
    ) {
        (self.server, self.peer, self.resources) = (server, peer, resources)
        if let bodyBytes {
            self.byteCount = bodyBytes + Self.baseBytes
            server.forceReserve(Self.baseBytes, .bytes, for: peer)
        }
        self.release(after: Self.lifetime)
    }

    /// Releases all charges.
    ///
    /// Repeated calls have no effect.
    func release() {
        self.timer.take()?.cancel()
        self.releaseResources()
        self.server.release(exchange(&self.byteCount, with: 0), .bytes, from: self.peer)
    }

    private func drop() {
        guard self.byteCount > 0 else { return self.release() }
        self.releaseResources()
        self.release(after: Self.cancellationTime)
    }

    private func releaseResources() {
        for resource in exchange(&self.resources, with: []) {
            self.server.release(1, resource, from: self.peer)
        }
    }

    private func release(after delay: TimeAmount) {
        self.timer?.cancel()
        self.timer = self.server.loop.assumeIsolated().scheduleTask(in: delay) { self.release() }
    }
}
