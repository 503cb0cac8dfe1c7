package import HoldfastCore

extension SessionRecord {
    private static let format: UInt8 = 5
    private static let trailingFields: [OptionalFieldCodec<SessionRecord>] = [
        .init(128, .text(), get: { $0.timeZone }, set: { $0.timeZone = $1 })
    ]

    /// The encoded session record: a format version, followed by the fields in order.
    package var bytes: [UInt8] {
        var out = ByteWriter(reserving: 128)
        out.write(Self.format)
        out.write(self.epoch)
        out.write(self.nonce)
        out.write(list: self.labels) {
            $0.write($1.name)
            $0.write($1.value)
        }
        out.write(self.release)
        switch self.phase {
        case .open(let details):
            out.write(UInt8(1))
            out.write(details.address)
            out.write(details.leaseDuration)
            out.write(details.reachesStore)
        case .closed(let reason):
            out.write(UInt8(2))
            out.write(reason.rawValue)
        }
        out.write(trailing: Self.trailingFields, of: self)
        out.write(self.unknownFields)
        return out.bytes
    }

    /// Decodes a session record.
    ///
    /// - Throws: `WireFormatError` if the bytes are malformed, or `.unknown` if they use the format
    ///   of a later release.
    package init(bytes: [UInt8]) throws(WireFormatError) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.format else { throw .unknown }
        let epoch: Epoch = try input.counter()
        let nonce = try input.identifier()
        // The agent adds its own labels to those of the host configuration.
        let labels = try input.list(limit: Limits.labelCount * 2) { (r) throws(WireFormatError) in
            SessionLabel(
                name: try r.text(limit: Limits.textBytes),
                value: try r.text(limit: Limits.textBytes))
        }
        let release = try input.text(limit: Limits.textBytes)
        let phase: Phase
        switch try input.byte() {
        case 1:
            phase = .open(
                SessionHostMetadata(
                    labels: labels, address: try input.text(limit: Limits.textBytes),
                    leaseDuration: try input.leaseDuration(),
                    release: release,
                    reachesStore: try input.bool()))
        case 2: phase = .closed(try input.tag(SessionCloseReason.self))
        default: throw .unknown
        }
        self.init(epoch: epoch, nonce: nonce, phase: phase)
        self = try input.read(trailing: Self.trailingFields, into: self)
        self.unknownFields = try input.finishWithUnknownFields()
        if !self.isOpen { (self.formerLabels, self.formerRelease) = (labels, release) }
    }
}
