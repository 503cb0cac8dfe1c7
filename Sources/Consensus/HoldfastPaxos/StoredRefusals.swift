package import HoldfastCore

/// The members that have refused this host and not accepted it since, which outlast the agent (M20).
package struct StoredRefusals: Hashable, Sendable {
    /// The reason of a refusal, from the mildest to the gravest.
    package enum Reason: UInt8, Hashable, Sendable, CaseIterable, Comparable {
        /// Another process had this host's name, which may have been this host before a reset.
        case nameInUse = 1
        case cloned = 2
        case removed = 3
        /// The member is in a recovered cluster, which may lack this host's writes.
        case lost = 4

        package var isRemoval: Bool { self >= .removed }

        package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
    }

    package static let memberLimit = 16

    /// The cluster that this host was in, because a recovery on this side voids the refusals.
    package private(set) var cluster: ClusterID
    package private(set) var reasons: [HostName: Reason]

    /// Returns `nil` if no member refuses this host.
    package init?(cluster: ClusterID, _ reasons: [HostName: Reason]) {
        guard !reasons.isEmpty else { return nil }
        (self.cluster, self.reasons) = (cluster, reasons)
    }
}

/// The fixed fields describe one removal. Without one, they name no cluster, and rc3 ignores them.
extension StoredRefusals: StoredRecord {
    private static let codec = ByteCodec<Self> { out, refusals in
        out.write(refusals.cluster)
        out.write(list: refusals.reasons.sorted { $0.key < $1.key }) {
            $0.write($1.key.text)
            $0.write($1.value.rawValue)
        }
    } read: { (input) throws(WireFormatError) in
        let cluster = try input.identifier()
        let list = try input.list(limit: Self.memberLimit) { (r) throws(WireFormatError) in
            (try r.hostName(), try r.tag(Reason.self))
        }
        guard let refusals = Self(cluster: cluster, Dictionary(list, uniquingKeysWith: max)) else {
            throw .unknown
        }
        return refusals
    }

    private static let trailingFields: [OptionalFieldCodec<Self>] = [
        .init(
            128, Self.codec, get: { $0.reasons.values.map(\.isRemoval) == [true] ? nil : $0 },
            set: { $0 = $1 ?? $0 })
    ]

    package var bytes: [UInt8] {
        var out = ByteWriter()
        if let gravest = self.reasons.max(by: { ($0.value, $0.key) < ($1.value, $1.key) }) {
            out.write(gravest.value.isRemoval ? self.cluster : ClusterID(high: 0, low: 0))
            out.write(gravest.key.text)
            out.write(gravest.value == .lost)
        }
        out.write(trailing: Self.trailingFields, of: self)
        return out.bytes
    }

    package init(bytes: [UInt8]) throws(WireFormatError) {
        var input = ByteReader(bytes)
        self.cluster = try input.identifier()
        self.reasons = [try input.hostName(): try input.bool() ? .lost : .removed]
        self = try input.read(trailing: Self.trailingFields, into: self)
        try input.finishWithUnknownFields()
    }
}
