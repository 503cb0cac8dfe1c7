/// A random 128-bit identifier that is never reused.
package struct Identifier128: Hashable, Comparable, Sendable, CustomStringConvertible {
    package var high: UInt64
    package var low: UInt64

    package init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }

    package static func < (left: Self, right: Self) -> Bool {
        (left.high, left.low) < (right.high, right.low)
    }

    /// The identifier as 32 lowercase hexadecimal digits.
    package var description: String { Self.hexadecimal(self.high) + Self.hexadecimal(self.low) }

    /// Parses exactly 32 hexadecimal digits, and returns `nil` for any other string.
    package init?(_ text: String) {
        guard text.utf8.count == 32, text.utf8.allSatisfy(Self.isHexadecimalDigit),
            let high = UInt64(text.prefix(16), radix: 16),
            let low = UInt64(text.suffix(16), radix: 16)
        else { return nil }
        self.init(high: high, low: low)
    }

    private static func hexadecimal(_ word: UInt64) -> String {
        let digits = String(word, radix: 16)
        return String(repeating: "0", count: 16 - digits.utf8.count) + digits
    }

    private static func isHexadecimalDigit(_ byte: UInt8) -> Bool {
        switch byte {
        case 0x30...0x39, 0x41...0x46, 0x61...0x66: true
        default: false
        }
    }
}

/// A random value that uniquely identifies one request or one session (P9, S12).
package typealias Nonce = Identifier128

/// The identity of an initialized data directory, which is distinct from the identities of the
/// host, the configuration and the disk (M4).
package typealias AcceptorID = Identifier128

/// The identity of a cluster, derived from the acceptor ID of its first host.
package typealias ClusterID = Identifier128

/// A fencing token: a number that increases each time a key gets a new holder, and never decreases
/// (P12).
package typealias Token = UInt64

/// The number of a host's session, which increases with each session that the host opens.
package typealias Epoch = UInt64

/// Identifies a session: the single lease under which a host holds all of its keys and locks.
package struct SessionID: Hashable, Comparable, Sendable, CustomStringConvertible {
    package var host: HostName
    package var epoch: Epoch

    package init(host: HostName, epoch: Epoch) {
        self.host = host
        self.epoch = epoch
    }

    package static func < (left: Self, right: Self) -> Bool {
        (left.host, left.epoch) < (right.host, right.epoch)
    }

    package var description: String { "\(self.host)/\(self.epoch)" }
}
