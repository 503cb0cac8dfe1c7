package import HoldfastAddresses
package import HoldfastCore
package import HoldfastTrust

/// Receives frames and connection events from a `PeerNetwork`, on the network's event loop.
package protocol PeerNetworkDelegate: AnyObject {
    /// Called when a frame of 1 to `Limits.peerFrameBytes` bytes arrives intact from `host`.
    func didReceive(_ frame: [UInt8], from host: HostName)
    /// Called when `host` has accepted this host's hello, so that frames can be sent to it.
    func peerUp(_ host: HostName)
    /// Called when the outbound connection to `host` is lost, after which frames to it are dropped.
    ///
    /// It is called at most once after each `peerUp`.
    func peerDown(_ host: HostName)
    /// Called when this host has closed a connection because of invalid or missing input.
    ///
    /// - Parameters:
    ///   - reason: The reason for closing the connection.
    ///   - address: The remote address, or `nil` if it is unavailable.
    ///   - count: The total number of rejected connections. Unauthenticated peers can make it grow
    ///     quickly.
    func didRejectConnection(
        _ reason: PeerConnectionCloseReason, from address: PeerAddress?, count: UInt64)
    /// Called when the host at the address of `host` has rejected this host's hello.
    ///
    /// Every later connection attempt sends the hello again. `cluster` is the description that the other host has sent.
    func helloWasRejected(_ status: PeerHelloStatus, by host: HostName, cluster: [UInt8]?)
    /// Called when this host rejects a hello that describes its sender's cluster.
    ///
    /// Only with `cloned` is the sender authenticated.
    ///
    /// - Returns: The description of this host's cluster for the reply, if the sender may have it.
    func didRejectHello(_ status: PeerHelloStatus, of host: HostName, cluster: [UInt8]) -> [UInt8]?
    /// Returns the description of this host's cluster for a hello.
    func describeCluster() -> [UInt8]?
    /// Returns whether a data directory that is not a peer is known to be removed or replaced.
    func hasRetired(_ directory: Identifier128, of host: HostName) -> Bool
    /// Called when a one-shot request arrives from a host that is not a member.
    ///
    /// - Parameters:
    ///   - request: The untrusted payload, of 1 to `OneShotPeerRequest.maxRequestBytes` bytes.
    ///   - address: The remote address.
    ///   - key: The key that the sender presented in the TLS handshake.
    ///   - respond: Sends a response of up to `OneShotPeerRequest.maxResponseBytes` bytes. Call it
    ///     once, on the event loop.
    func didReceiveRequest(
        _ request: [UInt8], from address: PeerAddress?, key: TLSPeerPublicKey,
        _ respond: @escaping ([UInt8]) -> Void)
}
