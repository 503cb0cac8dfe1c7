/// Limits the rate of TLS handshakes, so that unauthenticated peers cannot keep the event loop from
/// renewing the lease.
///
/// One handshake takes about 0.4 ms of the loop's time.
package struct HandshakeRateLimiter {
    /// The maximum number of handshakes per second from one IP address.
    package static let perAddressLimit = 100
    /// The maximum number of handshakes per second from all unknown IP addresses combined.
    package static let unknownAddressLimit = 200

    package init() {}

    private var currentSecond: Int64 = 0
    private var unknownAddressCount = 0
    private var counts: [String: Int] = [:]

    /// Counts a handshake if the rate limits allow it.
    ///
    /// - Parameters:
    ///   - address: The IP address of the remote end.
    ///   - isKnown: Whether the address belongs to a known peer or client.
    ///   - second: The current time in seconds, from any monotonic clock.
    /// - Returns: Whether the handshake may start.
    package mutating func allowHandshake(from address: String, isKnown: Bool, in second: Int64)
        -> Bool
    {
        if second != self.currentSecond {
            self.currentSecond = second
            self.unknownAddressCount = 0
            self.counts = [:]
        }
        guard self.counts[address, default: 0] < Self.perAddressLimit,
            isKnown || self.unknownAddressCount < Self.unknownAddressLimit
        else { return false }
        self.counts[address, default: 0] += 1
        if !isKnown { self.unknownAddressCount += 1 }
        return true
    }
}
