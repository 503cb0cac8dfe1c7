package import HoldfastCore

/// The bytes of a record: its format, and then every field in order.
///
/// A record of an unknown format is not guessed at: whoever meets one refuses to build on it.
extension KeyRecord {
    private static let format: UInt8 = 5

    package var bytes: [UInt8] {
        var out = ByteWriter(reserving: 256)
        out.write(Self.format)
        out.write(self.token)
        out.write(self.holder) { $0.write($1) }
        out.write(self.job) { $0.write($1) }
        out.write(self.last) { $0.write($1) }
        out.write(self.restarts)
        out.write(self.losses)
        out.write(self.delay)
        out.write(list: self.recentEnds) { $0.write($1.milliseconds) }
        out.write(self.rest.rawValue)
        out.write(self.lastRequest) { $0.write($1) }
        out.write(self.lock) { $0.write($1) }
        out.write(self.schedule) { $0.write($1) }
        out.write(self.destination) { $0.write($1.text) }
        return out.bytes
    }

    /// - Throws: `MalformedBytes.unknown` also for a format of a later release.
    package init(bytes: [UInt8]) throws(MalformedBytes) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.format else { throw .unknown }
        self.init()
        self.token = try input.ordinal()
        self.holder = try input.optional { (r) throws(MalformedBytes) in try r.holder() }
        self.job = try input.optional { (r) throws(MalformedBytes) in try r.declaration() }
        self.last = try input.optional { (r) throws(MalformedBytes) in try r.ending() }
        self.restarts = try input.integer(in: 0...1_000_000)
        self.losses = try input.integer()
        self.delay = try input.configured()
        self.recentEnds = try input.list(limit: 100) { (r) throws(MalformedBytes) in
            try r.wallTime()
        }
        self.rest = try input.tag(Rest.self)
        self.lastRequest = try input.optional { (r) throws(MalformedBytes) in
            try r.identifier()
        }
        self.lock = try input.optional { (r) throws(MalformedBytes) in try r.lockState() }
        self.schedule = try input.optional { (r) throws(MalformedBytes) in try r.scheduleState() }
        self.destination = try input.optional { (r) throws(MalformedBytes) in try r.hostName() }
        try input.finish()
    }
}
