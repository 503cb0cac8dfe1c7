import HoldfastAPI
import HoldfastJSON
import NIOCore
import NIOHTTP1

/// One HTTP request to another member, and its response.
final class MemberExchange: ChannelDuplexHandler {
    typealias InboundIn = HTTPClientResponsePart
    typealias OutboundIn = HTTPClientRequestPart

    enum Event {
        /// The host has accepted the request.
        case opened
        case bytes(ByteBuffer)
        case ended(MemberClient.Failure?)
    }

    /// Whether no more of the response is read, which in turn stops the other host.
    var isPaused = false {
        didSet { if oldValue, !self.isPaused { self.channel?.read() } }
    }
    var isSent: Bool { self.channel != nil }

    private let receive: (Event) -> Void
    private var channel: (any Channel)?
    private var hasEnded = false
    /// The status and the body of a response that is an error.
    private var error: (status: Int, body: [UInt8])?

    init(_ receive: @escaping (Event) -> Void) { self.receive = receive }

    func send<Response>(_ request: EndpointRequest<Response>, on channel: any Channel) {
        guard !self.hasEnded else { return channel.close(promise: nil) }
        self.channel = channel
        let pipeline = channel.pipeline.syncOperations
        do {
            try pipeline.addHTTPClientHandlers()
            try pipeline.addHandler(self)
        } catch {
            return self.end(.unanswered)
        }
        let body = ByteBuffer(bytes: request.body ?? [])
        let head = HTTPRequestHead(
            version: .http1_1, method: HTTPMethod(rawValue: request.endpoint.method.rawValue),
            uri: request.target, headers: ["content-length": "\(body.readableBytes)"])
        for part in [HTTPClientRequestPart.head(head), .body(.byteBuffer(body)), .end(nil)] {
            pipeline.write(NIOAny(part), promise: nil)
        }
        pipeline.flush()
    }

    /// Ends the exchange without a further event.
    func cancel() {
        self.hasEnded = true
        self.channel?.close(promise: nil)
    }

    func end(_ failure: MemberClient.Failure?) {
        guard !self.hasEnded else { return }
        self.cancel()
        self.receive(.ended(failure))
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !self.hasEnded else { return }
        switch Self.unwrapInboundIn(data) {
        case .head(let head) where head.status == .ok: self.receive(.opened)
        case .head(let head): self.error = (Int(head.status.code), [])
        case .body(let bytes) where self.error == nil: self.receive(.bytes(bytes))
        case .body(let bytes): self.error?.body += bytes.readableBytesView
        case .end:
            guard let (status, body) = self.error else { return self.end(nil) }
            let document = try? JSON.decode(ErrorDocument.self, from: body)
            self.end(
                document.map { .refused(APIFailure(status: status, document: $0)) } ?? .unanswered)
        }
    }

    func read(context: ChannelHandlerContext) { if !self.isPaused { context.read() } }
    func channelInactive(context: ChannelHandlerContext) { self.end(.unanswered) }
    func errorCaught(context: ChannelHandlerContext, error: any Error) { self.end(.unanswered) }
}
