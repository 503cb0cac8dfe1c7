internal import HoldfastAPI
internal import NIOCore

/// A request that the handler is still processing after its client has disconnected.
///
/// The request still counts against its user's memory quota. Otherwise a client could queue
/// unlimited work by repeatedly sending a request and disconnecting.
final class AbandonedRequest {
    /// The estimated memory that a request uses in the handler, excluding its body, in bytes.
    static let baseBytes = 8 * 1024
    /// The maximum time that an abandoned request stays charged, in addition to its requested wait.
    private static let lifetime = Duration.seconds(10)

    private let server: APIServer
    private let peer: APIClientIdentity
    private var byteCount: Int
    private var timer: Scheduled<Void>?

    /// Takes over the existing quota charge for the request body, and charges `baseBytes` in
    /// addition.
    init(of peer: APIClientIdentity, at server: APIServer, bodyBytes: Int, wait: Duration) {
        self.server = server
        self.peer = peer
        self.byteCount = bodyBytes + Self.baseBytes
        server.forceReserve(Self.baseBytes, .bytes, for: peer)
        self.timer = server.loop.assumeIsolated()
            .scheduleTask(in: TimeAmount(Self.lifetime + wait)) { self.release() }
    }

    /// Releases the quota charge.
    ///
    /// Repeated calls have no effect.
    func release() {
        self.timer.take()?.cancel()
        self.server.release(exchange(&self.byteCount, with: 0), .bytes, from: self.peer)
    }
}
