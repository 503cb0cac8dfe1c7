import HoldfastAddresses
import HoldfastCore
import HoldfastNode
import HoldfastTransport
import NIOCore

extension APIServiceContext {
    /// Dials some addresses at once, and passes on those at which a member of another cluster answers.
    ///
    /// The request is a join without an invitation, which every release understands. A host in no cluster
    /// refuses it as unavailable, and a member of this host's cluster grants it.
    func findOtherClusters(
        at addresses: [PeerAddress], _ completion: @escaping ([PeerAddress]) -> Void
    ) {
        guard let security = self.hostInfo.security else { return completion([]) }
        let (loop, local) = (self.node.loop, self.node.cache.configuration?.cluster)
        let request = PeerJoinRequest(
            admission: AdmissionRequest(
                host: self.hostInfo.host, acceptor: self.hostInfo.acceptor, address: ""),
            leaseDuration: self.hostInfo.lease.leaseDuration, cluster: local
        ).bytes
        let responses = addresses.map {
            OneShotPeerRequest.send(to: $0, with: security, on: loop) { _ in request }
        }
        EventLoopFuture.whenAllComplete(responses, on: loop).assumeIsolated().whenSuccess {
            let found = zip(addresses, $0).filter { _, result in
                guard case .success(let response) = result,
                    response.key.fingerprint != security.fingerprint
                else { return false }
                return switch try? PeerJoinResponse(bytes: response.bytes) {
                case .admitted(let grant): grant.configuration.cluster != local
                case .refused(let refusal):
                    refusal.exitStatus != ExitStatusCode.unavailable.rawValue
                case nil: true
                }
            }
            completion(found.map(\.0))
        }
    }
}
