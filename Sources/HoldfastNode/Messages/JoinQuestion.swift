package import HoldfastCore
import HoldfastPaxos

/// What a host that wants to belong to a cluster asks one that does.
package struct JoinQuestion: Hashable, Sendable {
    private static let format: UInt8 = 1

    package var admission: Admission
    /// T of its lease, which all hosts of a cluster have in common.
    package var term: Duration
    /// The cluster that it belongs to already.
    package var cluster: ClusterID?

    package init(admission: Admission, term: Duration, cluster: ClusterID? = nil) {
        self.admission = admission
        self.term = term
        self.cluster = cluster
    }

    /// A format, and then every field in order.
    package var bytes: [UInt8] {
        var out = ByteWriter(reserving: 256)
        out.write(Self.format)
        out.write(self.admission.host.text)
        out.write(self.admission.acceptor)
        out.write(self.admission.address)
        out.write(self.admission.replaces) { $0.write($1.text) }
        out.write(self.term)
        out.write(self.cluster) { $0.write($1) }
        return out.bytes
    }

    /// - Throws: `MalformedBytes.unknown` also for a format of a later release.
    package init(bytes: [UInt8]) throws(MalformedBytes) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.format else { throw .unknown }
        let admission = Admission(
            host: try input.hostName(), acceptor: try input.identifier(),
            address: try input.text(limit: Limits.textBytes),
            replaces: try input.optional { (r) throws(MalformedBytes) in try r.hostName() })
        self.init(
            admission: admission, term: try input.term(),
            cluster: try input.optional { (r) throws(MalformedBytes) in try r.identifier() })
        try input.finish()
    }
}

/// What a host is answered that wants to belong to a cluster.
package enum JoinAnswer: Hashable, Sendable {
    case welcome(Welcome)
    /// Nothing was changed, or nobody knows yet.
    case refused(JoinRefusal)

    private static let format: UInt8 = 1

    package var bytes: [UInt8] {
        var out = ByteWriter(reserving: 1024)
        out.write(Self.format)
        switch self {
        case .welcome(let welcome):
            out.write(UInt8(1))
            out.write(welcome.configuration.bytes)
            out.write(Member.bytes(of: welcome.members))
        case .refused(let refusal):
            out.write(UInt8(2))
            out.write(refusal.why)
            out.write(refusal.next)
            out.write(refusal.exit)
        }
        return out.bytes
    }

    /// - Throws: `MalformedBytes.unknown` also for a format of a later release.
    package init(bytes: [UInt8]) throws(MalformedBytes) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.format else { throw .unknown }
        switch try input.byte() {
        case 1:
            let configuration = try input.blob(limit: Limits.recordBytes)
            let members = try input.blob(limit: Limits.joinAnswerBytes)
            self = .welcome(
                Welcome(
                    configuration: try ClusterConfiguration(bytes: configuration),
                    members: try Member.list(bytes: members)))
        case 2:
            self = .refused(
                JoinRefusal(
                    why: try input.text(limit: Limits.textBytes),
                    next: try input.text(limit: Limits.textBytes), exit: try input.integer()))
        default: throw .unknown
        }
        try input.finish()
    }
}

/// Why a host may not join, in the words of the one that it asked.
package struct JoinRefusal: Hashable, Sendable {
    package var why: String
    package var next: String
    /// The exit status of the command that asks.
    package var exit: Int32

    package init(why: String, next: String, exit: Int32) {
        self.why = why
        self.next = next
        self.exit = exit
    }
}
