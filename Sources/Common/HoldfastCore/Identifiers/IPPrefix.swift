/// An IPv4 or IPv6 address with a prefix length, such as `192.0.2.10/24` (RFC 4632).
///
/// It stands for an address in its subnet, or for the range of all addresses with that prefix.
package struct IPPrefix: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The address in network byte order: 4 bytes for IPv4, and 16 for IPv6.
    package let bytes: [UInt8]
    /// The length of the prefix, in bits.
    package let length: Int

    /// Creates a prefix, or returns `nil` if the size or the length is invalid.
    package init?(bytes: [UInt8], length: Int) {
        guard [4, 16].contains(bytes.count), (0...bytes.count * 8).contains(length) else {
            return nil
        }
        (self.bytes, self.length) = (bytes, length)
    }

    /// Parses an address with an optional prefix length, whose default is the whole address.
    package init?(_ text: String) {
        let parts = text.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
        guard
            let bytes = parts[0].contains(":")
                ? Self.parseIPv6(parts[0]) : Self.parseIPv4(parts[0]),
            let length = parts.count == 1 ? bytes.count * 8 : Self.decimal(parts[1]).map(Int.init)
        else { return nil }
        self.init(bytes: bytes, length: length)
    }

    /// Parses a byte without a sign or a leading zero, which other programs read as octal.
    private static func decimal(_ text: Substring) -> UInt8? {
        UInt8(text).flatMap { "\($0)" == text ? $0 : nil }
    }

    private static func parseIPv4(_ text: Substring) -> [UInt8]? {
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        let bytes = parts.compactMap(Self.decimal)
        return parts.count == 4 && bytes.count == 4 ? bytes : nil
    }

    /// Parses the hexadecimal forms of RFC 4291.
    private static func parseIPv6(_ text: Substring) -> [UInt8]? {
        var parts = text.split(separator: ":", omittingEmptySubsequences: false)
        if text.hasPrefix("::") { parts.removeFirst() } else if text.hasPrefix(":") { return nil }
        if text.hasSuffix("::") { parts.removeLast() } else if text.hasSuffix(":") { return nil }
        if let gap = parts.firstIndex(of: ""), parts.count <= 8 {
            parts.replaceSubrange(gap...gap, with: repeatElement("0", count: 9 - parts.count))
        }
        let groups = parts.compactMap {
            $0.count <= 4 && $0.allSatisfy(\.isHexDigit) ? UInt16($0, radix: 16) : nil
        }
        return parts.count == 8 && groups.count == 8
            ? groups.flatMap { [UInt8($0 >> 8), UInt8($0 & 0xFF)] } : nil
    }

    /// The address without the prefix length, in the canonical form of RFC 5952.
    package var host: String {
        guard self.bytes.count == 16 else {
            return self.bytes.map { "\($0)" }.joined(separator: ".")
        }
        let groups = (0..<8).map {
            String(Int(self.bytes[2 * $0]) << 8 | Int(self.bytes[2 * $0 + 1]), radix: 16)
        }
        let runs = groups.indices.map { $0..<$0 + groups[$0...].prefix { $0 == "0" }.count }
        guard let gap = runs.max(by: { $0.count < $1.count }), gap.count > 1 else {
            return groups.joined(separator: ":")
        }
        return groups[..<gap.lowerBound].joined(separator: ":") + "::"
            + groups[gap.upperBound...].joined(separator: ":")
    }

    package var description: String { "\(self.host)/\(self.length)" }

    /// The prefix with all other bits cleared.
    package var subnet: IPPrefix {
        IPPrefix(
            bytes: self.bytes.indices.map { self.bytes[$0] & self.mask($0) }, length: self.length)
            ?? self
    }

    /// Whether a host can have this address beside another one in the same subnet.
    ///
    /// That excludes the subnet's first address, and its broadcast address in IPv4.
    package var isHostAddress: Bool {
        let isLast = self.bytes.indices.allSatisfy { self.bytes[$0] | self.mask($0) == 0xFF }
        return self != self.subnet && !(isLast && self.bytes.count == 4)
    }

    /// Returns whether the address of `other` starts with this prefix.
    package func contains(_ other: IPPrefix) -> Bool {
        self.bytes.count == other.bytes.count
            && self.bytes.indices.allSatisfy {
                (self.bytes[$0] ^ other.bytes[$0]) & self.mask($0) == 0
            }
    }

    /// Orders IPv4 before IPv6, and then by address.
    package static func < (left: Self, right: Self) -> Bool {
        guard left.bytes.count == right.bytes.count else {
            return left.bytes.count < right.bytes.count
        }
        return left.bytes == right.bytes
            ? left.length < right.length : left.bytes.lexicographicallyPrecedes(right.bytes)
    }

    private func mask(_ index: Int) -> UInt8 { ~(0xFF >> max(0, self.length - index * 8)) }
}

extension ByteCodec<IPPrefix> {
    package static let prefix = Self {
        $0.write($1.bytes)
        $0.write(UInt8($1.length))
    } read: { (r) throws(WireFormatError) in
        guard let prefix = IPPrefix(bytes: try r.blob(limit: 16), length: Int(try r.byte())) else {
            throw .unknown
        }
        return prefix
    }
}

extension ByteCodec<[IPPrefix]> {
    /// The floating addresses of one job.
    package static let addresses = Self.list(of: .prefix, limit: Limits.jobAddressCount)
}

extension Limits {
    /// The maximum number of floating addresses of all jobs, which bounds the work of placement and of the guard.
    package static let addressCount = 256
    /// The maximum number of floating addresses of one job.
    package static let jobAddressCount = 32
    /// The maximum number of ranges in `allow.addresses`, and of the subnets that they overlap.
    package static let addressRangeCount = 32
    /// The shortest lease duration that leaves room for the lifetime of a floating address (G30).
    package static let addressLeaseDuration = Duration.seconds(4)
}
