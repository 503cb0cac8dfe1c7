internal import HoldfastCore
internal import NIOCore
internal import NIOHTTP1
internal import NIOPosix

/// One request to a key's process and its response, on a stream of their own (C44).
///
/// A socket pair leads to the stream. This handler precedes NIO's encoder on it, so that a tunnel can bypass that.
final class HTTPKeyExchange: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = IOData

    private enum Response {
        case awaited
        /// The head has been passed on. `endsWithStream` says that it gives no length.
        case streaming(endsWithStream: Bool)
        case tunnel
        case ended
    }

    private var request: HTTPRequestHead
    private let router: HTTPKeyRouter
    private let stream: ProxySocketEndpoint
    private let heads = HeadBytesHandler(expecting: .lenientHead)
    private let offersUpgrade: Bool
    /// Whether the web server's connection carries another request after this one.
    private var isKeptAlive: Bool
    private var context: ChannelHandlerContext?
    private var isConnected = false
    private var isRequestComplete = false
    private var response = Response.awaited
    private var wantsToRead = false
    /// Whether NIO is writing.
    ///
    /// It reads then only after an error, just before it closes the channel.
    private var isFlushing = false

    /// Whether the next part of the request can be sent.
    var acceptsRequest: Bool { self.isConnected && !self.isRequestComplete }

    init(_ request: HTTPRequestHead, for router: HTTPKeyRouter) {
        let options = request.headers[canonicalForm: "Connection"].map { $0.lowercased() }
        let hasUpgrade = request.headers.contains(name: "Upgrade")
        self.request = request
        self.router = router
        self.stream = ProxySocketEndpoint(budget: router.admission.listeners.proxy.budget)
        self.offersUpgrade = hasUpgrade && options.contains("upgrade")
        // NIO's decoder stops at such a request, whether or not the job accepts the upgrade.
        self.isKeptAlive = request.version == .http1_1 && request.isKeepAlive && !hasUpgrade
    }

    // MARK: Request

    func connect(to key: Key) {
        self.stream.onVerdict = { refusal, hasTimedOut in
            guard let refusal else { return self.sendHead() }
            self.fail(HTTPRefusal(refusal, hasTimedOut: hasTimedOut))
        }
        self.router.admission.listeners.proxy.makeSocketPair(for: self.stream) { socket in
            guard let socket else { return self.fail(HTTPRefusal(.serviceUnavailable)) }
            let this = NIOLoopBound(self, eventLoop: self.router.channel.eventLoop)
            ClientBootstrap(group: this.eventLoop).channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try this.value.install(on: channel) }
            }.withConnectedSocket(socket).assumeIsolated().whenComplete { result in
                guard case .success = result, case .awaited = self.response else {
                    self.fail(HTTPRefusal(.serviceUnavailable))
                    return self.end()
                }
                self.router.admission.admit(self.stream, to: key, as: self.router.socket)
            }
        }
    }

    private func install(on channel: any Channel) throws {
        try self.router.admission.listeners.proxy.reserveDescriptor(for: channel)
        var configuration = HTTPRequestEncoder.Configuration()
        configuration.automaticallySetFramingHeaders = false
        // A web server can take an interim response for the final one, and the final one for that of its next request.
        let decoder = HTTPResponseDecoder(informationalResponseStrategy: .drop)
        try channel.pipeline.syncOperations.addHandlers(
            self, self.heads, HTTPRequestEncoder(configuration: configuration),
            ByteToMessageHandler(decoder),
            ResponseReader(self))
    }

    private func sendHead() {
        guard case .awaited = self.response else { return }
        if self.request.version == .http1_1,
            self.request.headers["Expect"].contains(where: { $0.lowercased() == "100-continue" })
        {
            self.router.write(.head(HTTPResponseHead(version: .http1_1, status: .continue)))
            self.router.channel.flush()
        }
        for name in ["Connection", "Keep-Alive", "Expect"] + (self.offersUpgrade ? [] : ["Upgrade"])
        {
            self.request.headers.remove(name: name)
        }
        self.request.headers.add(
            name: "Connection", value: self.offersUpgrade ? "Upgrade" : "close")
        self.isConnected = true
        self.heads.writeHead { self.send(.head(self.request)) }
        self.router.advance()
    }

    func send(_ part: HTTPServerRequestPart) {
        let converted: HTTPClientRequestPart =
            switch part {
            case .head(let head): .head(head)
            case .body(let bytes): .body(.byteBuffer(bytes))
            case .end(let trailers): .end(trailers)
            }
        if case .end = part { self.isRequestComplete = true }
        self.context?.pipeline.syncOperations.write(NIOAny(converted), promise: nil)
    }

    func send(raw bytes: NIOAny) { self.context?.write(bytes, promise: nil) }

    /// Sends what has been written, and returns whether the stream has room for more.
    func flush() -> Bool {
        self.isFlushing = true
        self.context?.flush()
        self.isFlushing = false
        return self.context?.channel.isWritable == true
    }

    func endTunnelInput() {
        self.context?.writeAndFlush(NIOAny(ByteBuffer())).assumeIsolated().whenSuccess {
            self.context?.close(mode: .output, promise: nil)
        }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        context.eventLoop.assumeIsolated().execute(self.router.advance)
    }

    // MARK: Response

    func read(context: ChannelHandlerContext) {
        guard !self.isFlushing else { return context.read() }
        self.wantsToRead = true
        self.resumeReading()
    }

    func resumeReading() {
        guard self.router.channel.isWritable, exchange(&self.wantsToRead, with: false) else {
            return
        }
        self.context?.read()
    }

    func channelReadComplete(context: ChannelHandlerContext) { self.router.channel.flush() }

    fileprivate func receive(_ part: HTTPClientResponsePart) {
        if case .awaited = self.response { self.heads.input = .other }
        switch (self.response, part) {
        case (.awaited, .head(let head)) where head.status == .switchingProtocols:
            self.switchProtocols(head)
        case (.awaited, .head(let head)): self.forward(head)
        case (.streaming, .body(let bytes)): self.router.write(.body(.byteBuffer(bytes)))
        case (.streaming(let endsWithStream), .end(let trailers)):
            guard !endsWithStream || self.stream.hasReceivedEnd else { return self.fail() }
            self.router.write(.end(trailers))
            self.end()
            guard self.isKeptAlive else {
                return self.router.close(isStillSending: !self.isRequestComplete)
            }
            self.router.finishResponse()
        default: break
        }
    }

    private func forward(_ response: HTTPResponseHead) {
        guard response.headers.hasKnownFraming else { return self.fail() }
        var head = HTTPResponseHead(
            version: .http1_1, status: response.status, headers: response.headers)
        let hasBody = self.request.method != .HEAD && head.status.mayHaveResponseBody
        let hasLength = head.headers.contains(name: "Content-Length")
        let isChunked = head.headers.contains(name: "Transfer-Encoding")
        for name in ["Connection", "Keep-Alive", "Transfer-Encoding"] {
            head.headers.remove(name: name)
        }
        if hasBody, !hasLength, self.request.version == .http1_1 {
            head.headers.add(name: "Transfer-Encoding", value: "chunked")
        }
        // The rest of a request that is answered early is not read.
        self.isKeptAlive = self.isKeptAlive && self.isRequestComplete
        if !self.isKeptAlive { head.headers.add(name: "Connection", value: "close") }
        self.response = .streaming(endsWithStream: hasBody && !hasLength && !isChunked)
        self.router.write(.head(head))
    }

    private func switchProtocols(_ head: HTTPResponseHead) {
        guard self.offersUpgrade, self.isRequestComplete else { return self.fail() }
        self.response = .tunnel
        self.heads.input = .tunnel(self.router.channel)
        self.router.write(.head(head))
        self.router.startTunnel(self)
    }

    /// Handles the end of the stream, after the decoder has passed on all that it could.
    fileprivate func streamDidEnd() {
        guard case .tunnel = self.response, self.stream.hasReceivedEnd else { return self.fail() }
        self.router.close(isStillSending: false)
    }

    /// Refuses the request, or resets the web server's connection if a part of the response has been sent.
    fileprivate func fail(_ refusal: HTTPRefusal = HTTPRefusal(.badGateway)) {
        switch self.response {
        case .awaited: self.router.refuse(self.request, with: refusal)
        case .streaming, .tunnel: self.router.abort()
        case .ended: break
        }
    }

    /// Closes the stream, of which nothing more is passed on.
    func end() {
        self.response = .ended
        self.heads.input = .unwanted
        if !self.stream.isOpen { self.stream.reset() }
        self.context?.close(promise: nil)
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }
    func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }
}

/// Passes the output of NIO's decoder back to the exchange.
private final class ResponseReader: ChannelInboundHandler {
    typealias InboundIn = HTTPClientResponsePart

    private let exchange: HTTPKeyExchange

    init(_ exchange: HTTPKeyExchange) { self.exchange = exchange }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.exchange.receive(Self.unwrapInboundIn(data))
    }
    func channelInactive(context: ChannelHandlerContext) { self.exchange.streamDidEnd() }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // A reset follows the last byte, and the end of the stream then decides.
        if !(error is IOError) { self.exchange.fail() }
    }
}
