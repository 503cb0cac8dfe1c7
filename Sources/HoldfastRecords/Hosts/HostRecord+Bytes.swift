package import HoldfastCore

extension HostRecord {
    private static let format: UInt8 = 2

    /// A format, and then every field in order.
    package var bytes: [UInt8] {
        var out = ByteWriter(reserving: 96)
        out.write(Self.format)
        out.write(self.acceptor)
        out.write(self.standing.rawValue)
        out.write(self.address)
        out.write(self.since)
        out.write(self.drain) { $0.write($1.until) { $0.write($1) } }
        out.write(self.lastRequest)
        out.write(self.key) { $0.write($1) }
        out.write(list: self.former) { $0.write($1) }
        return out.bytes
    }

    /// - Throws: `MalformedBytes.unknown` also for a format of a later release.
    package init(bytes: [UInt8]) throws(MalformedBytes) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.format else { throw .unknown }
        self.init(
            acceptor: try input.identifier(), standing: try input.tag(),
            address: try input.text(limit: Limits.textBytes), since: try input.wallTime(),
            drain: try input.optional { (r) throws(MalformedBytes) in
                Drain(until: try r.optional { (r) throws(MalformedBytes) in try r.wallTime() })
            },
            lastRequest: try input.identifier())
        self.key = try input.optional { (r) throws(MalformedBytes) in try r.identifier() }
        self.former = try input.list(limit: Self.formerLimit) { (r) throws(MalformedBytes) in
            try r.identifier()
        }
        try input.finish()
    }
}
