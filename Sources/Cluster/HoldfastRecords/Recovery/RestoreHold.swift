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
    package private(set) var addresses: [String]
    /// The longest lease that the old cluster may grant, or `nil` if 1.0.0-rc3 has restored it.
    package var longestLease: Duration?
    /// The highest token that the operator has named for the restore (R7).
    package var above: Token?
    /// When 1.0.0-rc3 has released the cluster, which kept the entry.
    private var endedAt: WallTime?

    package var isActive: Bool { self.endedAt == nil }

    package init(addresses: [String], endedAt: WallTime? = nil) {
        self.addresses = Array(
            Set(addresses).filter { !$0.isEmpty }.sorted().prefix(Self.addressLimit))
        self.endedAt = endedAt
    }

    private static let trailingFields: [OptionalFieldCodec<Self>] = [
        .init(128, \.longestLease, .duration), .init(129, \.above, .integer()),
    ]

    package var bytes: [UInt8] {
        var out = ByteWriter()
        out.write(UInt8(self.addresses.count))
        for address in self.addresses { out.write(address) }
        out.write(self.endedAt) { $0.write($1) }
        out.write(trailing: Self.trailingFields, of: self)
        return out.bytes
    }

    package init(bytes: [UInt8]) throws(WireFormatError) {
        var (input, addresses) = (ByteReader(bytes), [String]())
        for _ in 0..<(try input.byte()) {
            addresses.append(try input.text(limit: Limits.textBytes))
        }
        self.addresses = addresses
        self.endedAt = try input.optional { (r) throws(WireFormatError) in try r.wallTime() }
        self = try input.read(trailing: Self.trailingFields, into: self)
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
