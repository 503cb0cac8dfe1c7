/// The name of a host, which is unique within its cluster.
///
/// A name has 1 to 63 bytes of `a-z`, `0-9`, `-` and `.`. It begins and ends with a letter or digit
/// (RFC 1123, section 2.1).
package struct HostName: Hashable, Comparable, Sendable, CustomStringConvertible {
    package let text: String
    /// The hash of `text`, computed once because every peer message looks up its sender.
    private let stableHash: UInt64

    /// Validates a host name.
    ///
    /// - Throws: `InvalidName` if the length or a character is not allowed.
    package init(_ text: String) throws(InvalidName) {
        let bytes = text.utf8
        guard (1...Limits.hostNameBytes).contains(bytes.count) else {
            throw InvalidName(
                text: text, reason: "a host name must be 1 to \(Limits.hostNameBytes) bytes long")
        }
        guard text.allBytesSatisfy(Self.isAllowed), Self.isAlphanumeric(bytes.first!),
            Self.isAlphanumeric(bytes.last!)
        else {
            throw InvalidName(
                text: text,
                reason: "a host name can contain only a-z, 0-9, '-' and '.', and must begin "
                    + "and end with a letter or digit")
        }
        self.text = text
        self.stableHash = StableHash.of(text)
    }

    package static func == (left: Self, right: Self) -> Bool {
        left.stableHash == right.stableHash && left.text == right.text
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(self.stableHash) }

    /// The hash that `Dictionary` and `Set` use, which costs a tenth of the default SipHash.
    ///
    /// Names cannot flood a table, because `seed` differs between tables and `Limits` bounds every
    /// list of hosts.
    package func _rawHashValue(seed: Int) -> Int {
        Int(truncatingIfNeeded: StableHash.mix(self.stableHash ^ UInt64(truncatingIfNeeded: seed)))
    }

    package static func < (left: Self, right: Self) -> Bool { left.text < right.text }

    package var description: String { self.text }

    private static func isAlphanumeric(_ byte: UInt8) -> Bool {
        (0x61...0x7A).contains(byte) || (0x30...0x39).contains(byte)
    }

    private static func isAllowed(_ byte: UInt8) -> Bool {
        Self.isAlphanumeric(byte) || byte == 0x2D || byte == 0x2E
    }
}

/// An error that explains why a string is not a valid name.
package struct InvalidName: Error, Equatable, CustomStringConvertible {
    package var text: String
    package var reason: String

    package init(text: String, reason: String) {
        self.text = text
        self.reason = reason
    }

    package var description: String { self.reason }
}
