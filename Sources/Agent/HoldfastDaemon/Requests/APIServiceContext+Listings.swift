import HoldfastAPI
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastServer

extension APIServiceContext {
    /// Registers the handler of a list from the cache, which a host that is cut off serves only with `stale` (P10).
    ///
    /// A page that continues a list needs no further proof.
    func handleListing<Body, Response>(
        _ endpoint: Endpoint<Body, Response>, _ summary: String, on router: Router,
        _ handler: @escaping (APIRequest<Body, Response>) -> Void
    ) {
        let isPaged = endpoint.parameters.contains { $0 === Parameter<Key?>.after }
        router.handle(endpoint) { request in
            guard !request[.stale], !isPaged || request[.after] == nil else {
                return handler(request)
            }
            self.node.refresh {
                if let failure = self.removedHostError(summary) { return request.fail(failure) }
                func finish(_ response: NodeResponse) {
                    if case .entry = response { return handler(request) }
                    request.fail(self.readFailure(summary, response))
                }
                guard self.node.cache.health.status.quorum.isAvailable else {
                    return finish(.noQuorum)
                }
                // The host may not have noticed yet that it is cut off. Any record proves the contrary.
                self.node.request(.readEntry(.revocation, within: nil), finish)
            }
        }
    }
}
