package import HoldfastAddresses

/// The state of the connections to and from one peer.
package struct PeerConnectionState: Hashable, Sendable {
    /// A connection that the peer has opened to this host.
    package struct Inbound: Hashable, Sendable {
        /// The local address at which the connection arrived.
        package var local: PeerAddress?
        /// Set if the peer could not use the address that this host advertises.
        package var fallback: PeerAddressFallbackReport?
    }

    /// The address that the peer advertises.
    package var advertised: PeerAddress?
    /// The address at which the peer was last authenticated.
    package var verified: PeerAddress?
    /// Whether this host has an outbound connection to the peer.
    package var isConnected: Bool
    package var inbound: Inbound?
    /// Whether a connection was opened in one direction, but none has been opened in the other
    /// direction since.
    package var isOneWay: Bool
}
