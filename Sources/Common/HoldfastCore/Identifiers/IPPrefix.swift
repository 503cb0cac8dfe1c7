import var Glibc.AF_INET
import var Glibc.AF_INET6
import func Glibc.inet_ntop
import func Glibc.inet_pton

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
        let isVersion6 = text.utf8.contains(UInt8(ascii: ":"))
        var bytes = [UInt8](repeating: 0, count: isVersion6 ? 16 : 4)
        let digits = parts.count == 1 ? "\(bytes.count * 8)" : String(parts[1])
        // The C library would ignore everything after a NUL.
        guard !text.utf8.contains(0),
            inet_pton(isVersion6 ? AF_INET6 : AF_INET, String(parts[0]), &bytes) == 1,
            let length = Int(digits), "\(length)" == digits
        else { return nil }
        self.init(bytes: bytes, length: length)
    }

    /// The address without the prefix length, in the canonical form of RFC 5952.
    package var host: String {
        var text = [CChar](repeating: 0, count: 46)
        inet_ntop(self.bytes.count == 16 ? AF_INET6 : AF_INET, self.bytes, &text, 46)
        return String(validating: text.prefix { $0 != 0 }, as: UTF8.self) ?? ""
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
