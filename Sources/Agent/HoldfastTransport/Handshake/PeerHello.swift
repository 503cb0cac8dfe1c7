package import HoldfastAddresses
import HoldfastCore
internal import NIOCore

/// The first frame of a peer connection, in which the dialing host identifies itself.
///
/// The frame has the following fields, with little-endian integers. The first two are the same in
/// every protocol version.
///
/// 1. "HOLDFAST"
/// 2. The protocol version (2 bytes)
/// 3. The sender's incarnation (8 bytes)
/// 4. The sender's data directory ID (16 bytes)
/// 5. The host names of the sender and the receiver, each with a 1-byte length
/// 6. The sender's listening address, with a 2-byte length
/// 7. Optionally, the two addresses of an `PeerAddressFallbackReport`, in the same format
/// 8. The CRC-32C of all preceding bytes (4 bytes)
///
/// A host first sends the newest version that it supports. An older host replies with its own
/// newest version, which the sender uses in the next attempt.
struct PeerHello: Equatable {
    var version: UInt16 = Self.supportedVersions.upperBound
    var sender: HostName
    var receiver: HostName
    var incarnation: UInt64
    /// The ID of the sender's data directory (M4).
    var directoryID: Identifier128
    /// The address that the sender advertises.
    ///
    /// It is only a hint.
    var address: PeerAddress
    /// Set if the sender could not connect to the receiver's advertised address.
    var fallback: PeerAddressFallbackReport?

    static let magic: [UInt8] = Array("HOLDFAST".utf8)
    /// The protocol versions that this release supports.
    static let supportedVersions: ClosedRange<UInt16> = 3...3
    /// The maximum length of an address in bytes: a host name plus brackets, a colon and a port.
    private static let addressBytes = Limits.domainNameBytes + 8
    /// The maximum size of a hello or its reply, in bytes.
    static let byteLimit =
        8 + 2 + 8 + 16 + 2 * (1 + Limits.hostNameBytes) + 3 * (2 + Self.addressBytes) + 4

    init(
        version: UInt16, sender: HostName, receiver: HostName, incarnation: UInt64,
        directoryID: Identifier128, address: PeerAddress
    ) {
        self.version = version
        self.sender = sender
        self.receiver = receiver
        self.incarnation = incarnation
        self.directoryID = directoryID
        self.address = address
    }

    var bytes: [UInt8] {
        var buffer = ByteBuffer(bytes: Self.magic)
        buffer.writeInteger(self.version, endianness: .little)
        buffer.writeInteger(self.incarnation, endianness: .little)
        buffer.writeInteger(self.directoryID.low, endianness: .little)
        buffer.writeInteger(self.directoryID.high, endianness: .little)
        for name in [self.sender, self.receiver] {
            buffer.writeInteger(UInt8(name.text.utf8.count))
            buffer.writeString(name.text)
        }
        for address in [self.address] + (self.fallback.map { [$0.failed, $0.used] } ?? []) {
            let text = Array("\(address)".utf8)
            buffer.writeInteger(UInt16(text.count), endianness: .little)
            buffer.writeBytes(text)
        }
        return ChecksumTrailer.append(to: Array(buffer: buffer))
    }

    enum DecodeError: Error {
        case malformed
        case wrongVersion
        /// The frame's checksum does not match.
        case checksumMismatch
    }

    /// Decodes a hello.
    ///
    /// - Parameters:
    ///   - bytes: The payload of the connection's initial frame.
    ///   - versions: The protocol versions to accept.
    /// - Throws: `DecodeError` if the frame is malformed or corrupt, or has an unsupported version.
    init(
        reading bytes: [UInt8], versions: ClosedRange<UInt16> = Self.supportedVersions
    ) throws(DecodeError) {
        var buffer = ByteBuffer(bytes: bytes)
        guard buffer.readBytes(length: Self.magic.count) == Self.magic,
            let version = buffer.readInteger(endianness: .little, as: UInt16.self)
        else { throw .malformed }
        guard versions.contains(version) else { throw .wrongVersion }
        guard let content = ChecksumTrailer.verify(bytes) else { throw .checksumMismatch }
        buffer.moveWriterIndex(to: content.count)
        guard let incarnation = buffer.readInteger(endianness: .little, as: UInt64.self),
            let low = buffer.readInteger(endianness: .little, as: UInt64.self),
            let high = buffer.readInteger(endianness: .little, as: UInt64.self),
            let sender = Self.readName(&buffer), let receiver = Self.readName(&buffer),
            let address = Self.readAddress(&buffer)
        else { throw .malformed }
        self.init(
            version: version, sender: sender, receiver: receiver, incarnation: incarnation,
            directoryID: Identifier128(high: high, low: low), address: address)
        guard buffer.readableBytes > 0 else { return }
        guard let failed = Self.readAddress(&buffer), let used = Self.readAddress(&buffer),
            buffer.readableBytes == 0
        else { throw .malformed }
        self.fallback = PeerAddressFallbackReport(failed: failed, used: used)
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

/// The reply to a `PeerHello`, which is the only frame that the accepting host sends on the
/// connection.
///
/// It consists of "HOLDFAST", the protocol version, the status and a CRC-32C. An `accepted` status
/// may be followed by a 16-byte key fingerprint, before the checksum.
struct PeerHelloReply: Equatable {
    /// The protocol version of the hello or, if the replying host does not support it, that host's
    /// newest version.
    var version: UInt16
    var status: PeerHelloStatus
    /// The fingerprint that the replying host has on record for the dialing host, if it is a
    /// predecessor of the presented key.
    ///
    /// Set only if the status is `accepted`.
    var key: Identifier128?

    init(_ status: PeerHelloStatus, version: UInt16, key: Identifier128? = nil) {
        self.status = status
        self.version = version
        self.key = status == .accepted ? key : nil
    }

    var bytes: [UInt8] {
        var out = ByteWriter(reserving: 32)
        for byte in PeerHello.magic { out.write(byte) }
        out.write(self.version)
        out.write(self.status.rawValue)
        if let key { out.write(key) }
        return ChecksumTrailer.append(to: out.bytes)
    }

    /// Decodes the reply to a hello that was sent with `requestedVersion`.
    ///
    /// A reply with a different version means that the peer does not support the requested one.
    init?(reading bytes: [UInt8], to requestedVersion: UInt16) {
        guard bytes.count >= 11, bytes.starts(with: PeerHello.magic) else { return nil }
        self.version = UInt16(bytes[8]) | UInt16(bytes[9]) << 8
        guard self.version == requestedVersion else {
            self.status = .wrongVersion
            return
        }
        guard let content = ChecksumTrailer.verify(bytes), content.count >= 11,
            let status = PeerHelloStatus(rawValue: content[10])
        else { return nil }
        self.status = status
        guard content.count > 11 else { return }
        var rest = ByteReader(Array(content.dropFirst(11)))
        guard status == .accepted, let key = try? rest.identifier(), rest.remaining == 0 else {
            return nil
        }
        self.key = key
    }
}

/// Appends and verifies a trailing little-endian CRC-32C.
enum ChecksumTrailer {
    static func append(to content: [UInt8]) -> [UInt8] {
        let sum = CRC32C.of(content)
        return content
            + stride(from: 0, to: 32, by: 8).map { UInt8(truncatingIfNeeded: sum >> UInt32($0)) }
    }

    /// Returns the bytes without their trailing checksum, or `nil` if the checksum does not match.
    static func verify(_ bytes: [UInt8]) -> ArraySlice<UInt8>? {
        let content = bytes.dropLast(4)
        return Self.append(to: Array(content)) == bytes ? content : nil
    }
}

/// A peer's report that it could not connect to a host's advertised address and used another
/// address instead.
package struct PeerAddressFallbackReport: Hashable, Sendable {
    package var failed: PeerAddress
    package var used: PeerAddress
}
