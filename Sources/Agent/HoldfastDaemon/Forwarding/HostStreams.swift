import HoldfastControllers
import HoldfastTransport
import NIOCore
import NIOPosix

/// Opens the agent's own streams through the proxy, which has an event loop of its own.
///
/// Confined to the API loop.
struct HostStreams {
    let node: APILoopNodeClient

    /// Tells the proxy which hosts it may exchange streams with, and at which addresses.
    func updatePeers() {
        let peers = self.node.reachableMembers.filter { !$0.isLeaving }.map(PeerInfo.init)
        self.node.portListeners.eventLoop.execute { [box = self.node.portListeners] in
            box.value?.proxy.set(peers: peers)
        }
    }

    /// Passes a connected channel to `completion`, or `nil` if the other end has not accepted it.
    func open(
        _ destination: PortProxy.Destination, _ completion: @escaping ((any Channel)?) -> Void
    ) {
        let loop = self.node.loop
        self.node.portListeners.eventLoop.flatSubmit { [box = self.node.portListeners] in
            box.value?.proxy.open(destination) ?? box.eventLoop.makeSucceededFuture(nil)
        }.hop(to: loop).assumeIsolated().whenSuccess { socket in
            guard let socket else { return completion(nil) }
            ClientBootstrap(group: loop).withConnectedSocket(socket).assumeIsolated().whenComplete {
                completion(try? $0.get())
            }
        }
    }
}
