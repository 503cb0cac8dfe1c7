internal import HoldfastCore
internal import NIOCore

/// Splits the byte stream of a peer connection into length-prefixed frames.
///
/// All integers are little-endian.
///
/// The initial frame in each direction is a 4-byte length followed by the payload, which contains
/// its own checksum. This format is the same in every protocol version.
///
/// All later frames have a 12-byte header: the length, the CRC-32C of the payload, and the CRC-32C
/// of those eight bytes. The header checksum keeps the receiver from waiting on a corrupt length.
/// The checksums are needed because TCP's checksum misses some hardware errors, and most messages
/// are still valid after a bit flip.
///
/// Between calls, the decoder buffers less than one frame plus one socket read.
struct FrameDecoder {
    /// A framing error, after which the rest of the stream cannot be decoded.
    enum FramingError: Error, Equatable {
        /// The frame is empty or exceeds the size limit.
        case invalidLength(UInt32)
        /// The checksum of the header or payload does not match.
        case checksumMismatch
    }

    static let headerBytes = 12
    /// The size in bytes above which a frame is sent in fragments.
    ///
    /// Whole frames may arrive between the fragments, but no fragment of another frame.
    static let fragmentBytes = 16 * 1024
    /// The bits of the length field that mark a fragment, and the last one of its frame.
    fileprivate static let (fragmentFlag, lastFragmentFlag): (UInt32, UInt32) = (1 << 31, 1 << 30)

    /// The fragments of the incomplete frame.
    private var fragments: [UInt8] = []

    private var buffer = ByteBuffer()

    /// Whether the buffer contains bytes that have not been returned as a frame.
    var hasPartialFrame: Bool { self.buffer.readableBytes > 0 }

    mutating func append(_ bytes: ByteBuffer) {
        if self.buffer.readableBytes == 0 {
            self.buffer = bytes
        } else {
            self.buffer.discardReadBytes()
            self.buffer.writeImmutableBuffer(bytes)
        }
    }

    /// Returns the payload of the connection's initial frame, or `nil` if more bytes are needed.
    ///
    /// - Throws: `.invalidLength` if the frame is empty or longer than `limit` bytes.
    mutating func nextInitialFrame(limit: Int) throws(FramingError) -> [UInt8]? {
        guard let length = self.integer(at: 0) else { return nil }
        return try self.popPayload(length, after: 4, limit: limit)
    }

    /// Returns the payload of the next frame, or `nil` if more bytes are needed.
    ///
    /// - Throws: `FramingError` if the length is invalid or a checksum does not match.
    mutating func next(limit: Int) throws(FramingError) -> [UInt8]? {
        while let field = self.integer(at: 0), let checksum = self.integer(at: 4),
            let headerChecksum = self.integer(at: 8)
        {
            guard FrameHeader(length: field, checksum: checksum).headerChecksum == headerChecksum
            else { throw .checksumMismatch }
            let isFragment = field & Self.fragmentFlag != 0
            let length = isFragment ? field & (Self.lastFragmentFlag - 1) : field
            let room = isFragment ? limit - self.fragments.count : limit
            guard length <= room else { throw .invalidLength(field) }
            guard let payload = try self.popPayload(length, after: Self.headerBytes, limit: room)
            else {
                return nil
            }
            guard CRC32C.of(payload) == checksum else { throw .checksumMismatch }
            guard isFragment else { return payload }
            self.fragments += payload
            if field & Self.lastFragmentFlag != 0 { return exchange(&self.fragments, with: []) }
        }
        return nil
    }

    private func integer(at offset: Int) -> UInt32? {
        self.buffer.getInteger(at: self.buffer.readerIndex + offset, endianness: .little)
    }

    private mutating func popPayload(
        _ length: UInt32, after headerBytes: Int, limit: Int
    ) throws(FramingError) -> [UInt8]? {
        guard length > 0, length <= limit else { throw .invalidLength(length) }
        let start = self.buffer.readerIndex + headerBytes
        guard let frame = self.buffer.getBytes(at: start, length: Int(length)) else { return nil }
        self.buffer.moveReaderIndex(forwardBy: headerBytes + Int(length))
        // Release the buffer. TLS reuses it for the next read, and a second reference would force a
        // copy.
        if !self.hasPartialFrame { self.buffer = ByteBuffer() }
        return frame
    }
}

/// The header of every peer frame except a connection's initial frame.
private struct FrameHeader {
    var length: UInt32
    var checksum: UInt32

    var headerChecksum: UInt32 {
        var sum = CRC32C()
        sum.add(UInt64(self.length) | UInt64(self.checksum) << 32)
        return sum.value
    }
}

extension ByteBuffer {
    mutating func writeInitialFrame(_ payload: [UInt8]) {
        self.writeInteger(UInt32(payload.count), endianness: .little)
        self.writeBytes(payload)
    }

    mutating func writeFrame(_ frame: [UInt8]) { self.write(frame, flags: 0) }

    /// Appends a part of a frame, with a header of its own.
    mutating func writeFragment(_ part: [UInt8], isLast: Bool) {
        self.write(
            part, flags: FrameDecoder.fragmentFlag | (isLast ? FrameDecoder.lastFragmentFlag : 0))
    }

    private mutating func write(_ frame: [UInt8], flags: UInt32) {
        let header = FrameHeader(length: UInt32(frame.count) | flags, checksum: CRC32C.of(frame))
        self.writeInteger(header.length, endianness: .little)
        self.writeInteger(header.checksum, endianness: .little)
        self.writeInteger(header.headerChecksum, endianness: .little)
        self.writeBytes(frame)
    }
}
