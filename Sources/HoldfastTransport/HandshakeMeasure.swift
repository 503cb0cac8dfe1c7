/// How many handshakes may begin, so that strangers can't keep the loop from renewing the lease.
///
/// One takes some 0.4 ms of it.
package struct HandshakeMeasure {
    /// From one address in a second.
    package static let limit = 100
    /// From all addresses in a second at which no host is known.
    package static let strangerLimit = 200

    package init() {}

    private var second: Int64 = 0
    private var strangers = 0
    private var counts: [String: Int] = [:]

    /// - Parameters:
    ///   - address: Where it comes from.
    ///   - isKnown: Whether a host of the cluster is there.
    ///   - second: The present one, by any steady clock.
    /// - Returns: Whether it may begin.
    package mutating func take(from address: String, isKnown: Bool, in second: Int64) -> Bool {
        if second != self.second {
            self.second = second
            self.strangers = 0
            self.counts = [:]
        }
        guard self.counts[address, default: 0] < Self.limit,
            isKnown || self.strangers < Self.strangerLimit
        else { return false }
        self.counts[address, default: 0] += 1
        if !isKnown { self.strangers += 1 }
        return true
    }
}
