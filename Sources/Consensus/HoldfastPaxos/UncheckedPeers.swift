package import HoldfastCore

/// The members that have not compared their watermark with this disk since one of its agents started (D4).
///
/// Each batch stores the record again. It is valid only if `commitNumber` is the disk's latest commit, because
/// an earlier release ignores the limits.
package struct UncheckedPeers: Hashable, Sendable {
    /// The maximum number of members.
    package static let limit = 16

    /// The highest commit number that this disk can have reported to each member.
    package var limits: [HostName: UInt64]
    package var commitNumber: UInt64

    package init(limits: [HostName: UInt64], commitNumber: UInt64) {
        (self.limits, self.commitNumber) = (limits, commitNumber)
    }
}

extension UncheckedPeers: StoredRecord {
    package var bytes: [UInt8] {
        var out = ByteWriter()
        out.write(self.commitNumber)
        out.write(UInt8(self.limits.count))
        for (host, limit) in self.limits.sorted(by: { $0.key < $1.key }) {
            out.write(host.text)
            out.write(limit)
        }
        return out.bytes
    }

    package init(bytes: [UInt8]) throws(WireFormatError) {
        var input = ByteReader(bytes)
        self.init(limits: [:], commitNumber: try input.integer())
        for _ in 0..<(try input.byte()) {
            let host = try input.hostName()
            self.limits[host] = try input.integer(UInt64.self)
        }
        try input.finishWithUnknownFields()
    }
}
