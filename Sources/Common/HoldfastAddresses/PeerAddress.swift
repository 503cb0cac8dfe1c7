package import HoldfastCore

/// The address at which a host listens for its peers, such as `192.0.2.7:7400`,
/// `[2001:db8::7]:7400` or `db1.example:7400`.
package struct PeerAddress: Hashable, Sendable, CustomStringConvertible {
    /// An IPv4 address, an IPv6 address without brackets, or a DNS name.
    package let host: String
    /// The TCP port.
    ///
    /// Port 0 is valid only for listening, where it selects any free port.
    package let port: UInt16

    /// Validates `host` and stores it without normalization.
    ///
    /// - Throws: `InvalidName` if `host` is neither an IP address nor a DNS name.
    package init(host: String, port: UInt16) throws(InvalidName) {
        guard IPLiteral(host) == nil else {
            self.host = host
            self.port = port
            return
        }
        if let reason = Self.validationError(forName: host) {
            throw InvalidName(text: host, reason: reason)
        }
        self.host = host
        self.port = port
    }

    /// Parses `HOST:PORT` or `[IPv6]:PORT`.
    ///
    /// - Throws: `InvalidName` if the host is invalid, or the port is missing or not from 1 to
    ///   65535.
    package init(_ text: String) throws(InvalidName) {
        guard let colon = text.utf8.lastIndex(of: UInt8(ascii: ":")) else {
            throw InvalidName(text: text, reason: "the port is missing; use HOST:PORT")
        }
        let (host, digits) = (text[..<colon], text[text.utf8.index(after: colon)...])
        guard (1...5).contains(digits.utf8.count), digits.utf8.allSatisfy(Self.isDigit),
            let port = UInt16(digits), port > 0
        else {
            throw InvalidName(text: text, reason: "the port must be a number from 1 to 65535")
        }
        if host.utf8.contains(UInt8(ascii: ":")) {
            guard host.utf8.first == UInt8(ascii: "["), host.utf8.last == UInt8(ascii: "]"),
                IPLiteral(String(host.dropFirst().dropLast())) != nil
            else {
                throw InvalidName(
                    text: text, reason: "an IPv6 address must be in brackets: [2001:db8::7]:7400")
            }
            try self.init(host: String(host.dropFirst().dropLast()), port: port)
        } else {
            try self.init(host: String(host), port: port)
        }
    }

    package var description: String {
        let isVersion6 = self.host.utf8.contains(UInt8(ascii: ":"))
        return isVersion6 ? "[\(self.host)]:\(self.port)" : "\(self.host):\(self.port)"
    }

    /// Whether the address is reachable only from this machine.
    ///
    /// This is true for 127.0.0.0/8, `::1`, and `localhost` with its subdomains (RFC 6761, section
    /// 6.3).
    package var isLoopback: Bool {
        if let literal = IPLiteral(self.host) { return literal.isLoopback }
        let name = self.host.lowercased()
        return name == "localhost" || name.hasSuffix(".localhost")
    }

    /// Whether this is a wildcard address such as `0.0.0.0` or `::`, in any notation.
    ///
    /// Other hosts cannot connect to such an address.
    package var isWildcard: Bool { IPLiteral(self.host)?.isWildcard ?? false }

    /// Whether the host is an IP address and needs no DNS lookup.
    package var isNumeric: Bool { IPLiteral(self.host) != nil }

    private static func validationError(forName name: String) -> String? {
        guard (1...Limits.domainNameBytes).contains(name.utf8.count) else {
            return "the host must be 1 to \(Limits.domainNameBytes) bytes long"
        }
        guard name.utf8.allSatisfy(Self.isAllowed) else {
            return "the host must be an IPv4 address, an IPv6 address in brackets, or a name "
                + "made of letters, digits, '-', '_' and '.'"
        }
        let labels = name.utf8.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
        guard labels.allSatisfy({ (1...63).contains($0.count) }) else {
            return "each part of a DNS name must be 1 to 63 bytes long"
        }
        // The resolver would treat names such as 127.1 and 0x7f000001 as IP addresses, which users
        // do not expect.
        if let last = labels.last, let first = last.first, Self.isDigit(first) {
            return
                "the host is neither a DNS name nor an IPv4 address of four numbers from 0 to 255"
        }
        return nil
    }

    private static func isDigit(_ byte: UInt8) -> Bool { (0x30...0x39).contains(byte) }

    private static func isAllowed(_ byte: UInt8) -> Bool {
        switch byte {
        case 0x30...0x39, 0x41...0x5A, 0x61...0x7A, 0x2D, 0x2E, 0x5F: true
        default: false
        }
    }
}
