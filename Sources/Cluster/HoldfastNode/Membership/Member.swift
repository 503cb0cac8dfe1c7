package import HoldfastCore
import HoldfastPaxos

/// A cluster member, as known to this host.
package struct Member: Hashable, Sendable {
    package var host: HostName
    /// The data directory that represents the host (M4).
    package var acceptor: AcceptorID
    /// The key that authenticates the host, or `nil` if it is the key that identifies the data
    /// directory.
    package var key: Identifier128?
    /// The address that the host advertises, or an empty string if it is unknown.
    package var address: String
    /// Whether the host was removed but must still be contacted.
    ///
    /// It still has a vote or rows that other hosts need, or it must be notified that a recovery
    /// excluded it.
    package var isLeaving: Bool
    /// Whether the host only votes, and never runs a job (M18).
    package var isWitness = false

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
    private static let format: UInt8 = 3

    /// Encodes a member list for storage, as a format byte followed by the members.
    static func bytes(of members: [Member]) -> [UInt8] {
        var out = ByteWriter(reserving: 64 * members.count)
        out.write(Self.format)
        out.write(list: members) {
            $0.write($1.host.text)
            $0.write($1.acceptor)
            $0.write($1.address)
            $0.write($1.isLeaving)
            $0.write($1.key) { $0.write($1) }
            $0.write($1.isWitness)
        }
        return out.bytes
    }

    /// Decodes a stored member list.
    ///
    /// - Throws: `WireFormatError` if the bytes are malformed. The error is `unknown` if they have
    ///   the format of a later release.
    package static func list(bytes: [UInt8]) throws(WireFormatError) -> [Member] {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.format else { throw .unknown }
        let members = try input.list(limit: Limits.listedHostCount) { (r) throws(WireFormatError) in
            var member = Member(
                host: try r.hostName(), acceptor: try r.identifier(),
                address: try r.text(limit: Limits.textBytes), isLeaving: try r.bool())
            member.key = try r.optional { (r) throws(WireFormatError) in try r.identifier() }
            member.isWitness = try r.bool()
            return member
        }
        try input.finishWithUnknownFields()
        return members
    }

    /// A stored member list.
    package struct List: StoredRecord {
        package let members: [Member]

        package init(bytes: [UInt8]) throws(WireFormatError) {
            self.members = try Member.list(bytes: bytes)
        }
    }
}
