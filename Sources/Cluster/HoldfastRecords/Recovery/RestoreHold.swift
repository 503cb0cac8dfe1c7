package import HoldfastCore

/// The state that keeps a restored cluster from starting any work until an operator releases it (R13).
package struct RestoreHold: StoredRecord, Hashable, Sendable {
    /// The entry of the hold, in a bucket whose values an earlier release accepts and ignores.
    package static let entry: EntryID = {
        do { return EntryID(bucket: .addresses, key: try Key("restore-hold")) } catch {
            preconditionFailure("\(error)")
        }
    }()
    private static let addressLimit = 200

    /// The addresses of the hosts of the old cluster, which must not answer at the release.
    package let addresses: [String]
    /// The cluster time of the release, through which the old cluster may have run ticks, or `nil` while it is held.
    package var releasedAt: WallTime?

    package init(addresses: [String], releasedAt: WallTime? = nil) {
        self.addresses = Array(
            Set(addresses).filter { !$0.isEmpty }.sorted().prefix(Self.addressLimit))
        self.releasedAt = releasedAt
    }

    package var bytes: [UInt8] {
        var out = ByteWriter()
        out.write(UInt8(self.addresses.count))
        for address in self.addresses { out.write(address) }
        out.write(self.releasedAt) { $0.write($1) }
        return out.bytes
    }

    package init(bytes: [UInt8]) throws(WireFormatError) {
        var (input, addresses) = (ByteReader(bytes), [String]())
        for _ in 0..<(try input.byte()) {
            addresses.append(try input.text(limit: Limits.textBytes))
        }
        self.addresses = addresses
        self.releasedAt = try input.optional { (r) throws(WireFormatError) in try r.wallTime() }
        try input.finishWithUnknownFields()
    }

    /// Returns the record of the entry that stores this hold.
    package func record(token: Token, at time: WallTime) -> EntryRecord {
        var record = EntryRecord()
        record.update(
            to: self.bytes, EntryLifetimeBindings(), token: token,
            by: EntryRecordChange.internalNonce, at: time, deletionCause: nil)
        return record
    }
}
