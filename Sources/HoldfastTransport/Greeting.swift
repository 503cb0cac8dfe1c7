package import HoldfastCore
internal import NIOCore

/// The first frame of each connection, from the host that dialled it.
///
/// Layout: "HOLDFAST", version (2 bytes), incarnation (8), data directory (16), sender and receiver
/// (each 1 byte of length and a host name), where the sender listens (2 bytes of length and an
/// address), optionally the two addresses of a fallback in the same form, CRC-32C of all that (4);
/// integers are little-endian. "HOLDFAST" and the version come first in every version.
///
/// A host greets with the newest version that it speaks. One that is older says which it speaks itself,
/// and is greeted with that.
struct Greeting: Equatable {
    var version: UInt16 = Self.versions.upperBound
    var sender: HostName
    var receiver: HostName
    var incarnation: UInt64
    /// Of the sender (M4).
    var directory: Identifier128
    /// Where the sender listens, as it says itself: a hint.
    var address: PeerAddress
    /// Set if the sender could not connect to the receiver's advertised address.
    var fallback: AddressFallback?

    static let magic: [UInt8] = Array("HOLDFAST".utf8)
    /// All that this release speaks.
    static let versions: ClosedRange<UInt16> = 3...3
    /// "[", "]", ":" and a port beside the name.
    private static let addressBytes = Limits.domainNameBytes + 8
    /// The greatest size of a greeting or an answer, in bytes.
    static let byteLimit =
        8 + 2 + 8 + 16 + 2 * (1 + Limits.hostNameBytes) + 3 * (2 + Self.addressBytes) + 4

    init(
        version: UInt16, sender: HostName, receiver: HostName, incarnation: UInt64,
        directory: Identifier128, address: PeerAddress
    ) {
        self.version = version
        self.sender = sender
        self.receiver = receiver
        self.incarnation = incarnation
        self.directory = directory
        self.address = address
    }

    var bytes: [UInt8] {
        var buffer = ByteBuffer(bytes: Self.magic)
        buffer.writeInteger(self.version, endianness: .little)
        buffer.writeInteger(self.incarnation, endianness: .little)
        buffer.writeInteger(self.directory.low, endianness: .little)
        buffer.writeInteger(self.directory.high, endianness: .little)
        for name in [self.sender, self.receiver] {
            buffer.writeInteger(UInt8(name.text.utf8.count))
            buffer.writeString(name.text)
        }
        for address in [self.address] + (self.fallback.map { [$0.failed, $0.used] } ?? []) {
            let text = Array("\(address)".utf8)
            buffer.writeInteger(UInt16(text.count), endianness: .little)
            buffer.writeBytes(text)
        }
        return Checksummed.seal(Array(buffer: buffer))
    }

    enum Flaw: Error {
        case malformed
        case wrongVersion
        /// The checksum is wrong.
        case damaged
    }

    /// - Parameters:
    ///   - bytes: What came.
    ///   - versions: All that are understood.
    /// - Throws: Why it is no greeting that can be answered with a welcome.
    init(
        reading bytes: [UInt8], versions: ClosedRange<UInt16> = Self.versions
    ) throws(Flaw) {
        var buffer = ByteBuffer(bytes: bytes)
        guard buffer.readBytes(length: Self.magic.count) == Self.magic,
            let version = buffer.readInteger(endianness: .little, as: UInt16.self)
        else { throw .malformed }
        guard versions.contains(version) else { throw .wrongVersion }
        guard let content = Checksummed.open(bytes) else { throw .damaged }
        buffer.moveWriterIndex(to: content.count)
        guard let incarnation = buffer.readInteger(endianness: .little, as: UInt64.self),
            let low = buffer.readInteger(endianness: .little, as: UInt64.self),
            let high = buffer.readInteger(endianness: .little, as: UInt64.self),
            let sender = Self.readName(&buffer), let receiver = Self.readName(&buffer),
            let address = Self.readAddress(&buffer)
        else { throw .malformed }
        self.init(
            version: version, sender: sender, receiver: receiver, incarnation: incarnation,
            directory: Identifier128(high: high, low: low), address: address)
        guard buffer.readableBytes > 0 else { return }
        guard let failed = Self.readAddress(&buffer), let used = Self.readAddress(&buffer),
            buffer.readableBytes == 0
        else { throw .malformed }
        self.fallback = AddressFallback(failed: failed, used: used)
    }

    private static func readAddress(_ buffer: inout ByteBuffer) -> PeerAddress? {
        guard let length = buffer.readInteger(endianness: .little, as: UInt16.self),
            let text = buffer.readBytes(length: Int(length))
        else { return nil }
        return try? PeerAddress(String(decoding: text, as: UTF8.self))
    }

    private static func readName(_ buffer: inout ByteBuffer) -> HostName? {
        guard let length = buffer.readInteger(as: UInt8.self),
            let bytes = buffer.readBytes(length: Int(length)),
            let text = String(validating: bytes, as: UTF8.self)
        else { return nil }
        return try? HostName(text)
    }
}

/// The one frame that goes back on a connection: "HOLDFAST", version, verdict, CRC-32C.
///
/// A `welcome` may be followed by a key (16 bytes), before the checksum.
struct GreetingAnswer: Equatable {
    /// The one of the greeting; the newest of the host that answers if it doesn't speak that.
    var version: UInt16
    var verdict: Verdict
    /// With `welcome`: the predecessor of the presented key by which the sender is still known.
    var key: Identifier128?

    init(_ verdict: Verdict, version: UInt16, key: Identifier128? = nil) {
        self.verdict = verdict
        self.version = version
        self.key = verdict == .welcome ? key : nil
    }

    var bytes: [UInt8] {
        var out = ByteWriter(reserving: 32)
        for byte in Greeting.magic { out.write(byte) }
        out.write(self.version)
        out.write(self.verdict.rawValue)
        if let key { out.write(key) }
        return Checksummed.seal(out.bytes)
    }

    /// Reads an answer to a greeting of a version; one of another means that it was not understood.
    init?(reading bytes: [UInt8], to asked: UInt16) {
        guard bytes.count >= 11, bytes.starts(with: Greeting.magic) else { return nil }
        self.version = UInt16(bytes[8]) | UInt16(bytes[9]) << 8
        guard self.version == asked else {
            self.verdict = .wrongVersion
            return
        }
        guard let content = Checksummed.open(bytes), content.count >= 11,
            let verdict = Verdict(rawValue: content[10])
        else { return nil }
        self.verdict = verdict
        guard content.count > 11 else { return }
        var rest = ByteReader(Array(content.dropFirst(11)))
        guard verdict == .welcome, let key = try? rest.identifier(), rest.remaining == 0 else {
            return nil
        }
        self.key = key
    }
}

/// Bytes and behind them their CRC-32C, little-endian.
enum Checksummed {
    static func seal(_ content: [UInt8]) -> [UInt8] {
        let sum = CRC32C.of(content)
        return content
            + stride(from: 0, to: 32, by: 8).map { UInt8(truncatingIfNeeded: sum >> UInt32($0)) }
    }

    /// Returns the content, if its checksum is right.
    static func open(_ bytes: [UInt8]) -> ArraySlice<UInt8>? {
        let content = bytes.dropLast(4)
        return Self.seal(Array(content)) == bytes ? content : nil
    }
}

/// A peer's report that it could not connect to an advertised address, and used another.
package struct AddressFallback: Hashable, Sendable {
    package var failed: PeerAddress
    package var used: PeerAddress
}
