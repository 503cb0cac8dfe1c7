package import HoldfastCore

/// The state of the connections to and from one peer.
package struct PeerRoute: Hashable, Sendable {
    /// A connection that the peer has opened to this host.
    package struct Inbound: Hashable, Sendable {
        /// The address of this machine at which the connection arrived.
        package var local: PeerAddress?
        /// Set if the peer could not use the address that this host advertises.
        package var fallback: AddressFallback?
    }

    /// The address that the peer advertises.
    package var advertised: PeerAddress?
    /// The address at which the peer last showed its key.
    package var verified: PeerAddress?
    /// Whether this host has a connection to the peer.
    package var isConnected: Bool
    package var inbound: Inbound?
    /// Whether a connection was opened in one direction and none has followed in the other.
    package var isOneWay: Bool
}
