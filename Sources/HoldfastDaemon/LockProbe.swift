import HoldfastCore

/// Goes from a lock to those that its holder waits for, from host to host, to find a circle.
///
/// Source: Chandy, Misra and Haas, "Distributed deadlock detection" (1983).
struct LockProbe: Equatable {
    struct Holding: Hashable {
        var key: Key
        var token: Token
    }

    static let lengthLimit = 8
    /// Differs from the first byte of all other relays.
    private static let format: UInt8 = 5

    /// Something inside of each waits for the next.
    var path: [Holding]
    /// When the youngest of those waiters began: of a circle only the youngest is refused.
    var youngest: Int64 = 0

    init(from holding: Holding) { self.path = [holding] }

    var bytes: [UInt8] {
        var out = ByteWriter()
        out.write(Self.format)
        out.write(list: self.path) {
            $0.write($1.key.text)
            $0.write($1.token)
        }
        out.write(self.youngest)
        return out.bytes
    }

    init(bytes: [UInt8]) throws(MalformedBytes) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.format else { throw .unknown }
        self.path = try input.list(limit: Self.lengthLimit) { (r) throws(MalformedBytes) in
            Holding(key: try r.key(), token: try r.ordinal())
        }
        self.youngest = try input.integer()
        try input.finish()
    }
}
