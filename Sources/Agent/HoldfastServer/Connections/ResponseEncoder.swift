internal import NIOCore
internal import NIOHTTP1

/// Encodes the parts of HTTP responses into one buffer, so that they need only one write.
///
/// Field values are written unchanged, so they must never come from a client.
struct ResponseEncoder {
    /// The way in which the client finds the end of a body.
    enum Framing {
        case length(Int)
        case chunked
        /// The body ends with the connection, or the response has none.
        case unframed
    }

    private var buffer: ByteBuffer?

    /// Removes and returns the encoded bytes, or `nil` if there are none.
    mutating func take() -> ByteBuffer? { self.buffer.take() }

    /// Appends an interim response that tells the client to send its body.
    mutating func appendContinue() {
        self.append(reserving: 0) { $0.writeStaticString("HTTP/1.1 100 Continue\r\n\r\n") }
    }

    /// Appends a response head, followed by `body`.
    mutating func appendHead(
        status: Int, type: String, _ framing: Framing, isLast: Bool,
        fields: [(String, String)] = [], body: [UInt8] = []
    ) {
        self.append(reserving: body.count) { buffer in
            if status == 200 {
                buffer.writeStaticString("HTTP/1.1 200 OK\r\ncontent-type: ")
            } else {
                let reason = HTTPResponseStatus(statusCode: status).reasonPhrase
                buffer.writeString("HTTP/1.1 \(status) \(reason)\r\ncontent-type: ")
            }
            buffer.writeString(type)
            switch framing {
            case .length(let count):
                buffer.writeStaticString("\r\ncontent-length: ")
                buffer.writeString(count.description)
            case .chunked: buffer.writeStaticString("\r\ntransfer-encoding: chunked")
            case .unframed: break
            }
            for (name, value) in fields {
                buffer.writeStaticString("\r\n")
                buffer.writeString(name)
                buffer.writeStaticString(": ")
                buffer.writeString(value)
            }
            buffer.writeStaticString(isLast ? "\r\nconnection: close\r\n\r\n" : "\r\n\r\n")
            body.withUnsafeBytes { _ = buffer.writeBytes($0) }
        }
    }

    /// Appends part of a streamed body.
    ///
    /// An empty chunk ends the body.
    mutating func appendBody(_ bytes: [UInt8], isChunked: Bool) {
        self.append(reserving: bytes.count) { buffer in
            if isChunked {
                buffer.writeString(String(bytes.count, radix: 16))
                buffer.writeStaticString("\r\n")
            }
            bytes.withUnsafeBytes { _ = buffer.writeBytes($0) }
            if isChunked { buffer.writeStaticString("\r\n") }
        }
    }

    private mutating func append(reserving bodyBytes: Int, _ write: (inout ByteBuffer) -> Void) {
        var buffer = self.buffer.take() ?? ByteBufferAllocator().buffer(capacity: 192 + bodyBytes)
        write(&buffer)
        self.buffer = buffer
    }
}
