package import HoldfastCore
import HoldfastPaxos

/// A host of the cluster, as this one knows it.
package struct Member: Hashable, Sendable {
    package var host: HostName
    /// The data directory that speaks for it (M4).
    package var acceptor: AcceptorID
    /// The key that speaks for it; `nil`: the one that the directory is named by.
    package var key: Identifier128?
    /// Where it listens, as it said itself; empty: not known.
    package var address: String
    /// Whether it was removed, and is only still talked to: it has a vote or rows that others need, or
    /// must hear that it was given up.
    package var isLeaving: Bool

    package init(
        host: HostName, acceptor: AcceptorID, key: Identifier128? = nil, address: String,
        isLeaving: Bool = false
    ) {
        self.host = host
        self.acceptor = acceptor
        self.key = key
        self.address = address
        self.isLeaving = isLeaving
    }
}

extension Member {
    private static let format: UInt8 = 2

    /// A list for the disk: a format, and then every member.
    static func bytes(of members: [Member]) -> [UInt8] {
        var out = ByteWriter(reserving: 64 * members.count)
        out.write(Self.format)
        out.write(list: members) {
            $0.write($1.host.text)
            $0.write($1.acceptor)
            $0.write($1.address)
            $0.write($1.isLeaving)
            $0.write($1.key) { $0.write($1) }
        }
        return out.bytes
    }

    /// - Throws: `MalformedBytes.unknown` also for a format of a later release.
    package static func list(bytes: [UInt8]) throws(MalformedBytes) -> [Member] {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.format else { throw .unknown }
        let members = try input.list(limit: Limits.listedHostCount) { (r) throws(MalformedBytes) in
            var member = Member(
                host: try r.hostName(), acceptor: try r.identifier(),
                address: try r.text(limit: Limits.textBytes), isLeaving: try r.bool())
            member.key = try r.optional { (r) throws(MalformedBytes) in try r.identifier() }
            return member
        }
        try input.finish()
        return members
    }
}
