import HoldfastCore
import NIOCore

/// The requests to other hosts that await a response, each with its own timeout.
///
/// IDs are random, so that a response to an earlier agent matches no request. Confined to one loop.
final class PendingRequests<Response> {
    private struct Request {
        /// The host that must respond.
        var host: HostName
        var timer: Scheduled<Void>
        var completion: (Response?) -> Void
    }

    private let loop: any EventLoop
    private var requests: [UInt64: Request] = [:]

    init(on loop: any EventLoop) { self.loop = loop }

    var count: Int { self.requests.count }

    /// Registers a request and returns its ID.
    ///
    /// `completion` is called once, with `nil` if `host` does not respond within `timeout`.
    func add(to host: HostName, timeout: Duration, _ completion: @escaping (Response?) -> Void)
        -> UInt64
    {
        let id = UInt64.random(in: 1...Limits.counter)
        let timer = self.loop.assumeIsolated().scheduleTask(in: TimeAmount(timeout)) {
            self.finish(id, from: host, with: nil)
        }
        self.requests[id] = Request(host: host, timer: timer, completion: completion)
        return id
    }

    /// Completes a request, unless it has timed out or was sent to another host.
    func finish(_ id: UInt64, from host: HostName, with response: Response?) {
        guard let request = self.requests[id], request.host == host else { return }
        self.requests[id] = nil
        request.timer.cancel()
        request.completion(response)
    }
}
