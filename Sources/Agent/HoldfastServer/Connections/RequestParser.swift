internal import NIOCore
internal import NIOHTTP1

/// The request line of an HTTP request, and the header fields that the server acts on.
struct RequestHead: Equatable {
    var method: String
    var target: String
    /// Whether the version is HTTP/1.1 instead of HTTP/1.0.
    var isHTTP11: Bool
    var contentLength: Int?
    /// Whether the client may send another request on the connection.
    var isKeepAlive: Bool
    var expectsContinue = false
    /// Whether the request has a header field that only browsers send.
    var isFromBrowser = false
    /// The value of each `Host` field.
    var hosts: [String] = []

    /// Returns `nil` for a head that is valid HTTP, but that this server does not support.
    init?(_ head: HTTPRequestHead) {
        self.method = head.method.rawValue
        self.target = head.uri
        self.isHTTP11 = head.version == .http1_1
        self.isKeepAlive = head.isKeepAlive && head.method != .CONNECT
        guard head.uri.utf8.allSatisfy({ $0 < 0x7F }) else { return nil }
        for (name, padded) in head.headers {
            // The decoder keeps the whitespace that follows a value.
            let value = padded.dropLast(padded.reversed().prefix { $0 == " " || $0 == "\t" }.count)
            switch name.lowercased() {
            case "host": self.hosts.append(String(value))
            case "content-length":
                guard let length = Int(value) else { return nil }
                self.contentLength = length
            case "transfer-encoding":
                guard self.isHTTP11, value.lowercased() == "chunked" else { return nil }
            // The server speaks no other protocol, and the client may already be sending one.
            case "upgrade": self.isKeepAlive = false
            case "expect":
                self.expectsContinue = self.isHTTP11 && value.lowercased() == "100-continue"
            case "origin", "sec-fetch-site": self.isFromBrowser = true
            default: break
            }
        }
    }
}

/// Parses requests with SwiftNIO's decoder, one at a time.
///
/// That decoder parses all that it is given. This handler follows it in the pipeline and collects
/// its output, so that it can tell how much input cannot reach beyond the current request.
final class RequestParser: ChannelInboundHandler {
    typealias InboundIn = HTTPServerRequestPart

    enum Part {
        case head(RequestHead)
        case body(ByteBuffer)
        case end
        /// The input is not a valid request, and the parser must not be used again.
        case malformed
    }

    private var parts: [Part] = []
    /// The number of bytes that remain of a body whose length is known.
    private var remainingBytes = 0
    /// Whether the next input belongs to a head, and not to a body.
    private(set) var isAtHead = true

    /// Appends the decoder and this handler to a pipeline.
    ///
    /// Each request may have `maxFieldCount` header and trailer fields.
    func install(in pipeline: ChannelPipeline, maxFieldCount: Int) throws {
        var limits = NIOHTTPDecoderLimitConfiguration()
        limits.maxHeaderFieldCount = maxFieldCount
        try pipeline.syncOperations.addHandlers(
            ByteToMessageHandler(HTTPRequestDecoder(limitConfiguration: limits)), self)
    }

    /// Returns how many bytes of `input` the decoder may get next.
    ///
    /// A request ends with its declared length, or else with an empty line.
    func pieceLength(of input: ByteBuffer) -> Int {
        guard self.remainingBytes == 0 else { return min(self.remainingBytes, input.readableBytes) }
        return input.withUnsafeReadableBytes { bytes in
            var lineStart = 0
            for index in bytes.indices where bytes[index] == UInt8(ascii: "\n") {
                if index - lineStart <= 1 { return index + 1 }
                lineStart = index + 1
            }
            return bytes.count
        }
    }

    /// Removes and returns the parts that the decoder has found.
    func takeParts() -> [Part] { exchange(&self.parts, with: []) }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch Self.unwrapInboundIn(data) {
        case .head(let decoded):
            let head = RequestHead(decoded)
            (self.isAtHead, self.remainingBytes) = (false, head?.contentLength ?? 0)
            self.parts.append(head.map(Part.head) ?? .malformed)
        case .body(let bytes):
            self.remainingBytes = max(0, self.remainingBytes - bytes.readableBytes)
            self.parts.append(.body(bytes))
        case .end:
            self.isAtHead = true
            self.parts.append(.end)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        self.parts.append(.malformed)
    }
}
