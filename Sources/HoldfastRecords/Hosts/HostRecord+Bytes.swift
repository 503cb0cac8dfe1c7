package import HoldfastCore

extension HostRecord {
    private static let format: UInt8 = 1
    /// Known from release 0.2.0 on; others write and read the first one still.
    private static let formatWithKey: UInt8 = 2

    /// A format, and then every field in order.
    package var bytes: [UInt8] {
        var out = ByteWriter(reserving: 96)
        out.write(self.key == nil ? Self.format : Self.formatWithKey)
        out.write(self.acceptor)
        out.write(self.standing.rawValue)
        out.write(self.address)
        out.write(self.since)
        out.write(self.drain) { $0.write($1.until) { $0.write($1) } }
        out.write(self.lastRequest)
        if let key { out.write(key) }
        return out.bytes
    }

    /// - Throws: `MalformedBytes.unknown` also for a format of a later release.
    package init(bytes: [UInt8]) throws(MalformedBytes) {
        var input = ByteReader(bytes)
        let format = try input.byte()
        guard (Self.format...Self.formatWithKey).contains(format) else { throw .unknown }
        self.init(
            acceptor: try input.identifier(), standing: try input.tag(),
            address: try input.text(limit: Limits.textBytes), since: try input.wallTime(),
            drain: try input.optional { (r) throws(MalformedBytes) in
                Drain(until: try r.optional { (r) throws(MalformedBytes) in try r.wallTime() })
            },
            lastRequest: try input.identifier())
        if format == Self.formatWithKey { self.key = try input.identifier() }
        try input.finish()
    }
}
