internal import NIOCore

/// Precedes NIO's HTTP codec, so that the head of a message keeps bytes that are not UTF-8, such as Latin-1.
///
/// The decoder would replace them. It therefore gets a private-use character for each byte beyond ASCII, which
/// becomes that byte again after the encoder. It also gets a head line by line, and so keeps none of the bytes that follow.
final class HeadBytesHandler: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    enum Input {
        case head
        /// A head whose lines may end without a carriage return, as those of a script do.
        case lenientHead
        case other
        /// The bytes of a tunnel, which go to this channel instead of the decoder.
        case tunnel(any Channel)
        case unwanted
    }

    private static let firstEscape: UInt32 = 0xF700

    /// The kind of the next bytes.
    ///
    /// The receiver of the decoder's output must keep it current.
    var input: Input
    private var isWritingHead = false
    private var lastByte: UInt8?

    init(expecting input: Input) { self.input = input }

    /// Returns the bytes that the peer has sent for a text of the decoder.
    static func original(of text: String) -> [UInt8] {
        text.unicodeScalars.flatMap {
            $0.value & ~0xFF == Self.firstEscape
                ? [UInt8(truncatingIfNeeded: $0.value)] : Array($0.utf8)
        }
    }

    /// Calls `write`, which must pass exactly one head to the encoder.
    func writeHead(_ write: () -> Void) {
        self.isWritingHead = true
        write()
        self.isWritingHead = false
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard self.isWritingHead, case let head = Self.unwrapOutboundIn(data), !head.isASCII else {
            return context.write(data, promise: promise)
        }
        let bytes = ByteBuffer(bytes: Self.original(of: String(buffer: head)))
        context.write(Self.wrapOutboundOut(bytes), promise: promise)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = Self.unwrapInboundIn(data)
        while bytes.readableBytes > 0 {
            switch self.input {
            case .head, .lenientHead:
                context.fireChannelRead(Self.wrapInboundOut(self.escape(bytes.readLine())))
            case .other: return context.fireChannelRead(Self.wrapInboundOut(bytes))
            case .tunnel(let channel): return channel.write(bytes, promise: nil)
            case .unwanted: return
            }
        }
    }

    private func escape(_ line: ByteBuffer) -> ByteBuffer {
        let view = line.readableBytesView
        var lacksReturn = false
        if case .lenientHead = self.input, view.last == 0x0A {
            lacksReturn = view.dropLast().last ?? self.lastByte != 0x0D
        }
        self.lastByte = view.last
        guard lacksReturn || !line.isASCII else { return line }
        var escaped = ByteBuffer()
        for byte in view {
            if byte == 0x0A, lacksReturn { escaped.writeInteger(UInt8(0x0D)) }
            let value = UInt32(byte) + (byte < 0x80 ? 0 : Self.firstEscape)
            if let scalar = Unicode.Scalar(value) { escaped.writeBytes(scalar.utf8) }
        }
        return escaped
    }
}

extension ByteBuffer {
    fileprivate var isASCII: Bool { self.withUnsafeReadableBytes { $0.allSatisfy { $0 < 0x80 } } }

    /// Reads through the next line feed, or else all.
    fileprivate mutating func readLine() -> ByteBuffer {
        let end = self.readableBytesView.firstIndex(of: 0x0A).map { $0 + 1 } ?? self.writerIndex
        return self.readSlice(length: end - self.readerIndex) ?? ByteBuffer()
    }
}
