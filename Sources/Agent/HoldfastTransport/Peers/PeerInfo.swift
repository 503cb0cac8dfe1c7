package import HoldfastAddresses
package import HoldfastCore

/// The identity and address of another host, as recorded in the cluster's member list.
package struct PeerInfo: Hashable, Sendable {
    package var host: HostName
    /// The ID of the host's data directory.
    ///
    /// A connection with any other directory ID is rejected.
    package var directoryID: Identifier128
    /// The fingerprint of the key that the host must authenticate with.
    package var key: Identifier128
    /// The address at which the host listens, or `nil` if it is not known yet.
    package var address: PeerAddress?

    /// Creates the description of a peer.
    ///
    /// - Parameters:
    ///   - host: The peer's name.
    ///   - directoryID: The ID of the peer's data directory.
    ///   - key: The fingerprint of the peer's key. Defaults to `directoryID`, which is the
    ///     fingerprint of its first key.
    ///   - address: The address at which the peer listens, or `nil` if it is not known yet.
    package init(
        host: HostName, directoryID: Identifier128, key: Identifier128? = nil, address: PeerAddress?
    ) {
        self.host = host
        self.directoryID = directoryID
        self.key = key ?? directoryID
        self.address = address
    }
}
