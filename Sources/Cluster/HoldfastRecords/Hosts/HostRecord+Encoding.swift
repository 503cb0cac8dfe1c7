package import HoldfastCore

extension HostRecord {
    private static let format: UInt8 = 4

    /// The encoded host record: a format version, followed by the fields in order.
    package var bytes: [UInt8] {
        var out = ByteWriter(reserving: 96)
        out.write(Self.format)
        out.write(self.acceptor)
        out.write(self.status.rawValue)
        out.write(self.address)
        out.write(self.since)
        out.write(self.drain) { $0.write($1.until) { $0.write($1) } }
        out.write(self.lastRequest)
        out.write(self.key) { $0.write($1) }
        out.write(list: self.formerDirectories) { $0.write($1) }
        out.write(self.isWitness)
        out.write(self.drainCount)
        out.write(self.unknownFields)
        return out.bytes
    }

    /// Decodes a host record.
    ///
    /// - Throws: `WireFormatError` if the bytes are malformed, or `.unknown` if they use the format
    ///   of a later release.
    package init(bytes: [UInt8]) throws(WireFormatError) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.format else { throw .unknown }
        self.init(
            acceptor: try input.identifier(), status: try input.tag(),
            address: try input.text(limit: Limits.textBytes), since: try input.wallTime(),
            drain: try input.optional { (r) throws(WireFormatError) in
                Drain(until: try r.optional { (r) throws(WireFormatError) in try r.wallTime() })
            },
            lastRequest: try input.identifier())
        self.key = try input.optional { (r) throws(WireFormatError) in try r.identifier() }
        self.formerDirectories = try input.list(limit: Self.formerDirectoryLimit) {
            (r) throws(WireFormatError) in
            try r.identifier()
        }
        self.isWitness = try input.bool()
        self.drainCount = try input.counter()
        self.unknownFields = try input.finishWithUnknownFields()
    }
}
