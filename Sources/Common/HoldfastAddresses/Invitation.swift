package import HoldfastCore

/// A secret that lets one or more hosts join a cluster, together with the addresses to contact.
///
/// The text form is `hf1-` followed by these fields in lowercase Base32 (RFC 4648). Integers are
/// little-endian.
///
/// - The invitation number (8 bytes).
/// - The secret (16 bytes).
/// - The number of addresses (1 byte).
/// - Each address as a length (1 byte) and `HOST:PORT`.
/// - The CRC-32C of all preceding bytes (4 bytes).
package struct Invitation: Hashable, Sendable {
    /// The public identifier of the invitation.
    package var number: UInt64
    package var secret: Identifier128
    /// The addresses of cluster members.
    ///
    /// The list is empty if the invitation was created before the cluster.
    package var addresses: [PeerAddress]

    package static let addressLimit = 3
    /// The maximum number of hosts that can join with one invitation.
    package static let useLimit = 500
    private static let textPrefix = "hf1-"

    package init(number: UInt64, secret: Identifier128, addresses: [PeerAddress] = []) {
        self.number = number
        self.secret = secret
        // The length of an address must fit in one byte. Longer addresses can be dropped, because
        // addresses are only hints.
        let fitting = addresses.filter { "\($0)".utf8.count <= UInt8.max }
        self.addresses = Array(fitting.prefix(Self.addressLimit))
    }

    /// Creates an invitation with a random number and a random secret.
    package init(using random: inout some RandomNumberGenerator, addresses: [PeerAddress] = []) {
        self.init(
            number: random.next(),
            secret: Identifier128(high: random.next(), low: random.next()), addresses: addresses)
    }

    package var text: String {
        var out = ByteWriter(reserving: 96)
        out.write(self.number)
        out.write(self.secret)
        out.write(UInt8(self.addresses.count))
        for address in self.addresses {
            let text = Array("\(address)".utf8)
            out.write(UInt8(text.count))
            out.write(raw: text)
        }
        out.write(CRC32C.of(out.bytes))
        return Self.textPrefix + Base32.encode(out.bytes)
    }

    /// An error that explains why a string is not a valid invitation.
    package enum ParseError: Error, Hashable, Sendable {
        /// The string lacks the `hf1-` prefix.
        case notAnInvitation
        /// The string has the invitation prefix, but is truncated or altered.
        case mistyped

        /// The error message.
        ///
        /// It omits the parsed string, which may contain a secret.
        package var reason: String {
            switch self {
            case .notAnInvitation: "an invitation must begin with hf1-"
            case .mistyped:
                "the invitation is incomplete or mistyped"
            }
        }
    }

    /// Finds an invitation in a text, ignoring whitespace and case.
    ///
    /// Its checksum tells where it ends, so it may be wrapped, quoted or part of a message.
    ///
    /// - Throws: `ParseError` if the prefix, the encoding or the checksum is wrong.
    package init(_ text: String) throws(ParseError) {
        let text = text.prefix(Self.searchedLength).lowercased()
        let starts = text.indices.filter { text[$0...].hasPrefix(Self.textPrefix) }
        guard !starts.isEmpty else { throw .notAnInvitation }
        for start in starts {
            var letters = ""
            let words = text[start...].dropFirst(Self.textPrefix.count).prefix {
                $0.isWhitespace || $0.isLetter || $0.isNumber
            }
            for word in words.split(whereSeparator: \.isWhitespace) {
                letters += word
                guard letters.utf8.count <= 2048 else { break }
                guard let invitation = try? Self(letters: letters) else { continue }
                self = invitation
                return
            }
        }
        throw .mistyped
    }

    private static let searchedLength = 8192

    private init(letters: String) throws(ParseError) {
        guard let bytes = Base32.decode(letters[...]), bytes.count > 4 else { throw .mistyped }
        do {
            var input = ByteReader(Array(bytes.suffix(4)))
            let checksum: UInt32 = try input.integer()
            guard checksum == CRC32C.of(Array(bytes.dropLast(4))) else { throw ParseError.mistyped }
            input = ByteReader(Array(bytes.dropLast(4)))
            self.init(number: try input.integer(), secret: try input.identifier())
            for _ in 0..<Int(try input.byte()) {
                let text = try input.raw(count: Int(try input.byte()))
                self.addresses.append(try PeerAddress(String(decoding: text, as: UTF8.self)))
            }
            try input.finishWithUnknownFields()
        } catch {
            throw .mistyped
        }
    }
}

/// Lowercase Base32 encoding without padding (RFC 4648, section 6).
enum Base32 {
    private static let alphabet = Array("abcdefghijklmnopqrstuvwxyz234567".utf8)

    static func encode(_ bytes: [UInt8]) -> String {
        var (text, bits, count): ([UInt8], UInt32, Int) = ([], 0, 0)
        for byte in bytes {
            bits = bits << 8 | UInt32(byte)
            count += 8
            while count >= 5 {
                count -= 5
                text.append(Self.alphabet[Int(bits >> UInt32(count) & 31)])
            }
        }
        if count > 0 { text.append(Self.alphabet[Int(bits << UInt32(5 - count) & 31)]) }
        return String(decoding: text, as: UTF8.self)
    }

    /// Returns the decoded bytes, or `nil` if `text` has an invalid character or length.
    static func decode(_ text: Substring) -> [UInt8]? {
        var (bytes, bits, count): ([UInt8], UInt32, Int) = ([], 0, 0)
        for letter in text.utf8 {
            guard let value = Self.alphabet.firstIndex(of: letter) else { return nil }
            bits = (bits << 5 | UInt32(value)) & 0xFFFF
            count += 5
            if count >= 8 {
                count -= 8
                bytes.append(UInt8(truncatingIfNeeded: bits >> UInt32(count)))
            }
        }
        // Fewer than five bits may remain, and they must all be zero.
        guard count < 5, bits & (1 << UInt32(count) - 1) == 0 else { return nil }
        return bytes
    }
}
