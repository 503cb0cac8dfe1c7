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
/// 7. Trailing fields; see `UnknownFields`
/// 8. The CRC-32C of all preceding bytes (4 bytes)
struct PeerHello: Equatable {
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
    /// The description of the sender's cluster, which the transport does not interpret.
    var cluster: [UInt8]?
    /// Whether the receiver lacks the expected key, so that the sender only asks for its cluster (M21).
    ///
    /// An earlier release rejects such a hello.
    var isProbe = false

    static let magic: [UInt8] = Array("HOLDFAST".utf8)
    /// The protocol version, which both hosts must have.
    static let version: UInt16 = 3
    /// The maximum size of a hello or its reply in bytes, with room for the fields of a later release.
    static let byteLimit = 2048

    fileprivate static let clusterCodec = ByteCodec<[UInt8]>.list(of: .integer(), limit: 512)

    private static let trailingFields: [OptionalFieldCodec<PeerHello>] = [
        .init(1, .bool, default: false, get: { $0.isProbe }, set: { $0.isProbe = $1 }),
        .init(
            128,
            ByteCodec<PeerAddressFallbackReport> {
                $0.write("\($1.failed)")
                $0.write("\($1.used)")
            } read: { (r) throws(WireFormatError) in
                guard let failed = try? PeerAddress(r.text(limit: PeerHello.byteLimit)),
                    let used = try? PeerAddress(r.text(limit: PeerHello.byteLimit))
                else { throw .badText }
                return PeerAddressFallbackReport(failed: failed, used: used)
            }, get: { $0.fallback }, set: { $0.fallback = $1 }),
        .init(129, Self.clusterCodec, get: { $0.cluster }, set: { $0.cluster = $1 }),
    ]

    init(
        sender: HostName, receiver: HostName, incarnation: UInt64,
        directoryID: Identifier128, address: PeerAddress
    ) {
        self.sender = sender
        self.receiver = receiver
        self.incarnation = incarnation
        self.directoryID = directoryID
        self.address = address
    }

    var bytes: [UInt8] {
        var buffer = ByteBuffer(bytes: Self.magic)
        buffer.writeInteger(Self.version, endianness: .little)
        buffer.writeInteger(self.incarnation, endianness: .little)
        buffer.writeInteger(self.directoryID.low, endianness: .little)
        buffer.writeInteger(self.directoryID.high, endianness: .little)
        for name in [self.sender, self.receiver] {
            buffer.writeInteger(UInt8(name.text.utf8.count))
            buffer.writeString(name.text)
        }
        let address = Array("\(self.address)".utf8)
        buffer.writeInteger(UInt16(address.count), endianness: .little)
        buffer.writeBytes(address)
        var fields = ByteWriter()
        fields.write(trailing: Self.trailingFields, of: self)
        return ChecksumTrailer.append(to: Array(buffer: buffer) + fields.bytes)
    }

    enum DecodeError: Error {
        case malformed
        case wrongVersion
        /// The frame's checksum does not match.
        case checksumMismatch
    }

    /// Decodes the payload of a connection's initial frame.
    ///
    /// - Throws: `DecodeError` if the frame is malformed or corrupt, or has another version.
    init(reading bytes: [UInt8]) throws(DecodeError) {
        var buffer = ByteBuffer(bytes: bytes)
        guard buffer.readBytes(length: Self.magic.count) == Self.magic,
            let version = buffer.readInteger(endianness: .little, as: UInt16.self)
        else { throw .malformed }
        guard version == Self.version else { throw .wrongVersion }
        guard let content = ChecksumTrailer.verify(bytes) else { throw .checksumMismatch }
        buffer.moveWriterIndex(to: content.count)
        guard let incarnation = buffer.readInteger(endianness: .little, as: UInt64.self),
            let low = buffer.readInteger(endianness: .little, as: UInt64.self),
            let high = buffer.readInteger(endianness: .little, as: UInt64.self),
            let sender = Self.readName(&buffer), let receiver = Self.readName(&buffer),
            let address = Self.readAddress(&buffer)
        else { throw .malformed }
        self.init(
            sender: sender, receiver: receiver, incarnation: incarnation,
            directoryID: Identifier128(high: high, low: low), address: address)
        var rest = ByteReader(Array(buffer: buffer))
        guard let hello = try? rest.read(trailing: Self.trailingFields, into: self),
            (try? rest.finishWithUnknownFields()) != nil
        else { throw .malformed }
        self = hello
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
/// It consists of "HOLDFAST", the protocol version, the status, trailing fields and a CRC-32C.
struct PeerHelloReply: Equatable {
    var status: PeerHelloStatus
    /// The fingerprint that the replying host has on record for the dialing host, if it is a
    /// predecessor of the presented key.
    ///
    /// Set only if the status is `accepted`.
    var key: Identifier128?
    /// The description of the cluster of a host that refuses the hello.
    var cluster: [UInt8]?

    private static let trailingFields: [OptionalFieldCodec<PeerHelloReply>] = [
        .init(
            128,
            ByteCodec<Identifier128> {
                $0.write($1)
            } read: { (r) throws(WireFormatError) in
                try r.identifier()
            },
            get: { $0.key }, set: { $0.key = $1 }),
        .init(129, PeerHello.clusterCodec, get: { $0.cluster }, set: { $0.cluster = $1 }),
        .init(
            130, .bool, default: false, get: { $0.status == .cloned },
            set: { if $1, $0.status == .nameTaken { $0.status = .cloned } }),
    ]

    init(_ status: PeerHelloStatus, key: Identifier128? = nil) {
        self.status = status
        self.key = status == .accepted ? key : nil
    }

    var bytes: [UInt8] {
        var out = ByteWriter(reserving: 32)
        for byte in PeerHello.magic { out.write(byte) }
        out.write(PeerHello.version)
        out.write((self.status == .cloned ? .nameTaken : self.status).rawValue)
        out.write(trailing: Self.trailingFields, of: self)
        return ChecksumTrailer.append(to: out.bytes)
    }

    /// Decodes a reply, which has the status `wrongVersion` if it is from another protocol version.
    init?(reading bytes: [UInt8]) {
        guard bytes.count >= 11, bytes.starts(with: PeerHello.magic) else { return nil }
        guard UInt16(bytes[8]) | UInt16(bytes[9]) << 8 == PeerHello.version else {
            self.status = .wrongVersion
            return
        }
        guard let content = ChecksumTrailer.verify(bytes), content.count >= 11,
            let status = PeerHelloStatus(rawValue: content[10]), status != .cloned
        else { return nil }
        var rest = ByteReader(content.dropFirst(11))
        guard let reply = try? rest.read(trailing: Self.trailingFields, into: Self(status)),
            status == .accepted || reply.key == nil, (try? rest.finishWithUnknownFields()) != nil
        else { return nil }
        self = reply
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
