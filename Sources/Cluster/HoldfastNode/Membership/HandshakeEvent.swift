package import HoldfastCore

/// The end of a handshake between this host and another agent (M20, M21).
package enum HandshakeEvent: Equatable, Sendable {
    package enum Refusal: Equatable, Sendable {
        /// The dialer's data directory was removed or replaced.
        case removed
        /// Another process is connected with the dialer's data directory, but may be dead (S12).
        case nameInUse
        /// That process is known to run beside the dialer.
        case cloned
        /// One of the two does not know the other's data directory.
        case unknown
    }

    case accepted(by: HostName)
    /// The agent at a member's address has refused this host, and may have described its cluster.
    ///
    /// Only with `unknown` can that agent lack the member's key.
    case refused(Refusal, by: HostName, ClusterSummary?)
    /// This host has refused an agent that has claimed this name, and has described its cluster.
    ///
    /// Only with `cloned` is that agent authenticated.
    case refusedDialer(Refusal, HostName, ClusterSummary)
}

/// The description of a host's cluster in a hello, and in the refusal of a hello from a cluster of that name.
package struct ClusterSummary: StoredRecord, Hashable, Sendable {
    /// The hash of the name, so that a stranger at a member's address does not learn it.
    let nameHash: UInt64
    let cluster: ClusterID
    let version: UInt64
    /// Whether the host has a quorum, and knows the members as well as it ever does.
    let isServing: Bool

    package var bytes: [UInt8] {
        var out = ByteWriter()
        out.write(self.nameHash)
        out.write(self.cluster)
        out.write(self.version)
        out.write(self.isServing)
        return out.bytes
    }

    /// Returns whether an agent that refuses a dialer as unknown runs a second cluster of the same name.
    ///
    /// A dialer without a quorum may merely be out of date, unless the other cluster is no newer.
    func isSeparate(fromDialer dialer: ClusterSummary) -> Bool {
        self.nameHash == dialer.nameHash && self.isServing
            && (dialer.isServing || self.version <= dialer.version)
    }
}

extension ClusterSummary {
    package init(bytes: [UInt8]) throws(WireFormatError) {
        var input = ByteReader(bytes)
        self.init(
            nameHash: try input.integer(), cluster: try input.identifier(),
            version: try input.integer(), isServing: try input.bool())
        try input.finishWithUnknownFields()
    }
}
