internal import HoldfastCore
internal import NIOCore

/// Cuts a stream of bytes into frames; all integers are little-endian.
///
/// The first frame each way is an opening: four bytes of length, then so many bytes. It stays so in
/// every version of the protocol, and has its checksum among its bytes. Every other frame has a
/// header of twelve bytes: its length, the CRC-32C of its bytes, and the CRC-32C of these eight, so
/// that nobody waits for a damaged length. TCP's own checksum lets some errors of faulty hardware
/// pass, and most messages with one flipped bit are valid messages, too.
///
/// Between calls the splitter holds less than one frame and one read of the socket.
struct FrameSplitter {
    /// What makes everything that follows unreadable.
    enum Flaw: Error, Equatable {
        /// A frame of no bytes, or of more than allowed.
        case badLength(UInt32)
        /// A checksum is wrong.
        case damaged
    }

    static let headerBytes = 12

    private var buffer = ByteBuffer()

    /// Whether a frame has begun and not ended.
    var isAmidFrame: Bool { self.buffer.readableBytes > 0 }

    mutating func append(_ bytes: ByteBuffer) {
        if self.buffer.readableBytes == 0 {
            self.buffer = bytes
        } else {
            self.buffer.discardReadBytes()
            self.buffer.writeImmutableBuffer(bytes)
        }
    }

    /// The opening, or `nil` until more bytes are there.
    ///
    /// - Throws: `badLength`.
    mutating func nextOpening(limit: Int) throws(Flaw) -> [UInt8]? {
        guard let length = self.integer(at: 0) else { return nil }
        return try self.take(length, behind: 4, limit: limit)
    }

    /// The next whole frame, or `nil` until more bytes are there.
    ///
    /// - Throws: `Flaw`.
    mutating func next(limit: Int) throws(Flaw) -> [UInt8]? {
        guard let length = self.integer(at: 0), let checksum = self.integer(at: 4),
            let headerChecksum = self.integer(at: 8)
        else { return nil }
        guard FrameHeader(length: length, checksum: checksum).checksumOfItself == headerChecksum
        else { throw .damaged }
        guard let frame = try self.take(length, behind: Self.headerBytes, limit: limit) else {
            return nil
        }
        guard CRC32C.of(frame) == checksum else { throw .damaged }
        return frame
    }

    private func integer(at offset: Int) -> UInt32? {
        self.buffer.getInteger(at: self.buffer.readerIndex + offset, endianness: .little)
    }

    private mutating func take(
        _ length: UInt32, behind headerBytes: Int, limit: Int
    ) throws(Flaw) -> [UInt8]? {
        guard length > 0, length <= limit else { throw .badLength(length) }
        let start = self.buffer.readerIndex + headerBytes
        guard let frame = self.buffer.getBytes(at: start, length: Int(length)) else { return nil }
        self.buffer.moveReaderIndex(forwardBy: headerBytes + Int(length))
        // TLS reads into the same buffer again, and would copy all of it if it were kept here.
        if !self.isAmidFrame { self.buffer = ByteBuffer() }
        return frame
    }
}

/// The header of every frame except openings.
private struct FrameHeader {
    var length: UInt32
    var checksum: UInt32

    var checksumOfItself: UInt32 {
        var sum = CRC32C()
        sum.add(UInt64(self.length) | UInt64(self.checksum) << 32)
        return sum.value
    }
}

extension ByteBuffer {
    mutating func writeOpening(_ opening: [UInt8]) {
        self.writeInteger(UInt32(opening.count), endianness: .little)
        self.writeBytes(opening)
    }

    mutating func writeFrame(_ frame: [UInt8]) {
        let header = FrameHeader(length: UInt32(frame.count), checksum: CRC32C.of(frame))
        self.writeInteger(header.length, endianness: .little)
        self.writeInteger(header.checksum, endianness: .little)
        self.writeInteger(header.checksumOfItself, endianness: .little)
        self.writeBytes(frame)
    }
}
