package import HoldfastCore

/// Another host of the cluster, as the list of members has it.
package struct ListedPeer: Hashable, Sendable {
    package var host: HostName
    /// The data directory that speaks for the host: a connection of any other is refused.
    package var directory: Identifier128
    /// The key that it must show.
    package var key: Identifier128
    /// Where it listens; `nil` until that is known.
    package var address: PeerAddress?

    /// - Parameters:
    ///   - host: Its name.
    ///   - directory: Its data directory.
    ///   - key: By default the one whose fingerprint the directory is named by.
    ///   - address: Where it listens; `nil` until that is known.
    package init(
        host: HostName, directory: Identifier128, key: Identifier128? = nil, address: PeerAddress?
    ) {
        self.host = host
        self.directory = directory
        self.key = key ?? directory
        self.address = address
    }
}
