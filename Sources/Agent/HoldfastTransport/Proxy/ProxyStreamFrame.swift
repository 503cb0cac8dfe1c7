internal import HoldfastCore
internal import NIOCore

/// A data or control message between the two endpoints of a proxied stream.
enum ProxyStreamFrame: Equatable, Sendable {
    /// Requests a connection to the run of the given job that has the given fencing token.
    ///
    /// `port` is a key of `PortProxy.Route.targets`.
    case open(Key, Token, port: UInt16)
    /// Requests a connection to the pipes of an attached run that has the given process.
    case attach(AttachSocketName, processID: Int32)
    /// Requests a connection to the API that the other host serves to members.
    case api
    /// The job has accepted the connection.
    ///
    /// No client data is sent before this frame.
    case accepted
    case data(ByteBuffer)
    /// Allows the receiver of this frame to send the given number of additional bytes.
    case grantCredit(Int)
    /// Returns the given number of bytes of flow control credit, which the sender will not use.
    case releaseCredit(Int)
    /// The job has closed the connection itself.
    ///
    /// The remaining data follows as credit allows, and then `endOfStream`.
    case responseComplete
    /// The sender has no more data to send (half-close).
    case endOfStream
    /// Terminates the stream.
    ///
    /// If the job has not accepted the connection yet, it can be retried.
    case reset

    /// The number of bytes that each endpoint may send before it receives its first `grantCredit`.
    static let initialWindow = 4 * 1024
    /// The maximum number of bytes in flight in one direction of a stream.
    static let maximumWindow = 1024 * 1024
    /// The maximum payload of one `data` frame, in bytes.
    static let maxDataBytes = 256 * 1024
}

/// One endpoint of a proxied stream between a client and a job.
///
/// It is either a local socket or a link to the host that has the socket.
protocol ProxyStreamEndpoint: AnyObject {
    var peer: (any ProxyStreamEndpoint)? { get set }
    func handle(_ frame: ProxyStreamFrame)
}

/// The wire format of stream frames between hosts.
///
/// A frame is a kind (1 byte), a stream ID (8 bytes), a length (4 bytes) and the payload. Integers
/// are big-endian.
extension ByteBuffer {
    private static let headerBytes = 13

    mutating func write(_ frame: ProxyStreamFrame, of stream: UInt64) {
        let (kind, content): (UInt8, ByteBuffer) =
            switch frame {
            case .open(let key, let token, let port): (1, Self.opening(key.text, token, port))
            // No run has the token 0. An unknown kind would make a host close all streams of the link.
            case .api: (1, Self.opening("api", 0, 0))
            case .accepted: (2, ByteBuffer())
            case .data(let bytes): (3, bytes)
            case .grantCredit(let count): (4, ByteBuffer(integer: UInt32(count)))
            case .endOfStream: (5, ByteBuffer())
            case .reset: (6, ByteBuffer())
            case .releaseCredit(let count): (7, ByteBuffer(integer: UInt32(count)))
            case .responseComplete: (8, ByteBuffer())
            case .attach(let name, let processID):
                (
                    9,
                    ByteBuffer(
                        bytes: Array(buffer: ByteBuffer(integer: name.number))
                            + Array(buffer: ByteBuffer(integer: processID)))
                )
            }
        self.reserveCapacity(minimumWritableBytes: Self.headerBytes + content.readableBytes)
        self.writeMultipleIntegers(kind, stream, UInt32(content.readableBytes))
        self.writeImmutableBuffer(content)
    }

    private static func opening(_ name: String, _ token: Token, _ port: UInt16) -> ByteBuffer {
        var content = ByteBuffer()
        content.writeMultipleIntegers(token, port, UInt8(name.utf8.count))
        content.writeString(name)
        return content
    }
}

/// Decodes stream frames from a byte stream.
///
/// A data payload is returned in chunks as it arrives, to avoid copying it.
struct ProxyStreamFrameDecoder {
    /// The maximum size of a frame other than data, with room for the fields of a later release.
    private static let controlFrameBytes = 1024

    private var buffer = ByteBuffer()
    /// The stream ID and the remaining byte count of a partially received data frame.
    private var partialData: (stream: UInt64, count: Int) = (0, 0)

    mutating func append(_ bytes: ByteBuffer) {
        guard self.buffer.readableBytes > 0 else { return self.buffer = bytes }
        self.buffer = self.buffer.slice()
        self.buffer.writeImmutableBuffer(bytes)
    }

    /// Returns the next frame and its stream ID, or `nil` if more bytes are needed.
    mutating func next() throws(WireFormatError) -> (stream: UInt64, frame: ProxyStreamFrame)? {
        // Release the buffer. TLS reuses it for the next read, and a second reference would force a
        // copy.
        if self.buffer.readableBytes == 0 { self.buffer = ByteBuffer() }
        if self.partialData.count > 0 {
            let count = min(self.partialData.count, self.buffer.readableBytes)
            guard count > 0, let bytes = self.buffer.readSlice(length: count) else { return nil }
            self.partialData.count -= count
            return (self.partialData.stream, .data(bytes))
        }
        var rest = self.buffer
        guard
            let (kind, stream, count) = rest.readMultipleIntegers(as: (UInt8, UInt64, UInt32).self)
        else { return nil }
        if kind == 3, count > 0 {
            (self.buffer, self.partialData) = (rest, (stream, Int(count)))
            return try self.next()
        }
        guard count <= Self.controlFrameBytes else { throw .tooLarge }
        guard var content = rest.readSlice(length: Int(count)) else { return nil }
        self.buffer = rest
        let frame = try Self.controlFrame(kind, &content)
        if content.readableBytes > 0 {
            var fields = ByteReader(Array(buffer: content))
            try fields.finishWithUnknownFields()
        }
        return (stream, frame)
    }

    private static func controlFrame(_ kind: UInt8, _ content: inout ByteBuffer)
        throws(WireFormatError) -> ProxyStreamFrame
    {
        switch kind {
        case 1:
            guard
                let (token, port, length) = content.readMultipleIntegers(
                    as: (Token, UInt16, UInt8).self),
                let key = try? Key(content.readString(length: Int(length)) ?? "")
            else { throw .badText }
            return token == 0 ? .api : .open(key, token, port: port)
        case 2: return .accepted
        case 4, 7:
            guard let count = content.readInteger(as: UInt32.self) else { throw .truncated }
            return kind == 4 ? .grantCredit(Int(count)) : .releaseCredit(Int(count))
        case 5: return .endOfStream
        case 6: return .reset
        case 8: return .responseComplete
        case 9:
            guard let (number, processID) = content.readMultipleIntegers(as: (UInt64, Int32).self)
            else { throw .truncated }
            return .attach(AttachSocketName(number: number), processID: processID)
        default: throw .unknown
        }
    }
}
