package import HoldfastCore
import HoldfastPaxos

/// The request that a joining host sends to a cluster member.
package struct PeerJoinRequest: Hashable, Sendable {
    private static let format: UInt8 = 2

    package var admission: AdmissionRequest
    /// The joining host's lease duration T, which must be the same on all hosts of a cluster.
    package var leaseDuration: Duration
    /// The cluster that the joining host already belongs to, if any.
    package var cluster: ClusterID?

    package init(admission: AdmissionRequest, leaseDuration: Duration, cluster: ClusterID? = nil) {
        self.admission = admission
        self.leaseDuration = leaseDuration
        self.cluster = cluster
    }

    /// The wire encoding: a format byte, followed by all fields in order.
    package var bytes: [UInt8] {
        var out = ByteWriter(reserving: 256)
        out.write(Self.format)
        out.write(self.admission.host.text)
        out.write(self.admission.acceptor)
        out.write(self.admission.address)
        out.write(self.admission.replaces) { $0.write($1.text) }
        out.write(self.admission.isWitness)
        out.write(self.leaseDuration)
        out.write(self.cluster) { $0.write($1) }
        return out.bytes
    }

    /// Decodes a join request.
    ///
    /// - Throws: `WireFormatError` if the bytes are malformed. The error is `unknown` if they have
    ///   the format of a later release.
    package init(bytes: [UInt8]) throws(WireFormatError) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.format else { throw .unknown }
        let admission = AdmissionRequest(
            host: try input.hostName(), acceptor: try input.identifier(),
            address: try input.text(limit: Limits.textBytes),
            replaces: try input.optional { (r) throws(WireFormatError) in try r.hostName() },
            isWitness: try input.bool())
        self.init(
            admission: admission, leaseDuration: try input.leaseDuration(),
            cluster: try input.optional { (r) throws(WireFormatError) in try r.identifier() })
        try input.finishWithUnknownFields()
    }
}

/// A cluster member's response to a join request.
package enum PeerJoinResponse: Hashable, Sendable {
    case admitted(JoinGrant)
    /// The host was not admitted, or the outcome of its admission is not known yet.
    case refused(JoinRefusal)

    private static let format: UInt8 = 1

    package var bytes: [UInt8] {
        var out = ByteWriter(reserving: 1024)
        out.write(Self.format)
        switch self {
        case .admitted(let grant):
            out.write(UInt8(1))
            out.write(grant.configuration.bytes)
            out.write(Member.bytes(of: grant.members))
        case .refused(let refusal):
            out.write(UInt8(2))
            out.write(refusal.reason)
            out.write(refusal.hint)
            out.write(refusal.exitStatus)
            out.write(refusal.wasRemoved)
        }
        return out.bytes
    }

    /// Decodes a join response.
    ///
    /// - Throws: `WireFormatError` if the bytes are malformed. The error is `unknown` if they have
    ///   the format of a later release.
    package init(bytes: [UInt8]) throws(WireFormatError) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.format else { throw .unknown }
        switch try input.byte() {
        case 1:
            let configuration = try input.blob(limit: Limits.recordBytes)
            let members = try input.blob(limit: Limits.joinResponseBytes)
            self = .admitted(
                JoinGrant(
                    configuration: try ClusterConfiguration(bytes: configuration),
                    members: try Member.list(bytes: members)))
        case 2:
            self = .refused(
                JoinRefusal(
                    reason: try input.text(limit: Limits.textBytes),
                    hint: try input.text(limit: Limits.textBytes), exitStatus: try input.integer(),
                    wasRemoved: try input.bool()))
        default: throw .unknown
        }
        try input.finishWithUnknownFields()
    }
}

/// The error message with which a cluster member rejects a join request.
package struct JoinRefusal: Hashable, Sendable {
    package var reason: String
    package var hint: String
    /// The exit status for the `holdfast join` command.
    package var exitStatus: Int32
    /// Whether the cause is that the cluster has removed the joining host.
    package var wasRemoved: Bool

    package init(reason: String, hint: String, exitStatus: Int32, wasRemoved: Bool = false) {
        self.wasRemoved = wasRemoved
        self.reason = reason
        self.hint = hint
        self.exitStatus = exitStatus
    }
}
