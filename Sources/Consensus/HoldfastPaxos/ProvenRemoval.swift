package import HoldfastCore

/// The proof of a member that this data directory was removed, which outlasts the agent (M20).
package struct ProvenRemoval: Hashable, Sendable {
    /// The cluster that this host was in, because a recovery on this side voids the proof.
    package var cluster: ClusterID
    package var member: HostName
    /// Whether the member is in a recovered cluster.
    package var isByRecovery: Bool

    package init(cluster: ClusterID, member: HostName, isByRecovery: Bool) {
        (self.cluster, self.member, self.isByRecovery) = (cluster, member, isByRecovery)
    }
}

extension ProvenRemoval: StoredRecord {
    package var bytes: [UInt8] {
        var out = ByteWriter()
        out.write(self.cluster)
        out.write(self.member.text)
        out.write(self.isByRecovery)
        return out.bytes
    }

    package init(bytes: [UInt8]) throws(WireFormatError) {
        var input = ByteReader(bytes)
        self.init(
            cluster: try input.identifier(), member: try input.hostName(),
            isByRecovery: try input.bool())
        try input.finishWithUnknownFields()
    }
}
