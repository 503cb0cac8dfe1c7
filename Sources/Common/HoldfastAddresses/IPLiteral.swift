import HoldfastCore

/// An IPv4 or IPv6 address, parsed from its text form without a DNS lookup.
package struct IPLiteral: Hashable, Sendable {
    /// The address in network byte order: 4 bytes for IPv4, and 16 for IPv6.
    private let bytes: [UInt8]

    /// Parses an IPv4 address, or an IPv6 address without brackets or a zone, with inet_pton(3).
    ///
    /// Returns `nil` for any other string.
    package init?(_ text: String) {
        guard !text.contains("/"), let bytes = IPPrefix(text)?.bytes else { return nil }
        self.bytes = bytes
    }

    /// Whether the address is `::1` or in 127.0.0.0/8, including the IPv4-mapped IPv6 form.
    package var isLoopback: Bool {
        self.unmapped.count == 4 ? self.unmapped.first == 127 : self == IPLiteral("::1")
    }

    /// Whether the address is `::` or `0.0.0.0`, including the IPv4-mapped IPv6 form.
    var isWildcard: Bool { self.unmapped.allSatisfy { $0 == 0 } }

    /// The bytes of the address without the prefix that maps IPv4 to IPv6 (RFC 4291).
    private var unmapped: ArraySlice<UInt8> {
        let prefix: [UInt8] = [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xFF, 0xFF]
        return self.bytes.dropFirst(self.bytes.starts(with: prefix) ? prefix.count : 0)
    }
}
