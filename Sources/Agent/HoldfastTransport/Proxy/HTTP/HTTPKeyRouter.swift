internal import HoldfastCore
internal import NIOCore
internal import NIOHTTP1

extension KeyAdmission {
    /// Listens on the socket to which a web server passes the requests for keys (C44).
    package func listenForHTTP(at path: String) throws {
        // A request also has a socket pair, and the socket to its job may be on this host.
        try self.listen(at: path, descriptors: 4, encode: HTTPRefusal.bytes) { channel, socket in
            try HTTPKeyRouter(on: channel, socket, self).install()
        }
    }
}

/// Passes each request on a web server's connection to the key that its header names (C44).
///
/// Every request gets a stream of its own, so no request can reach the process of an earlier one.
final class HTTPKeyRouter: ChannelDuplexHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundIn = HTTPServerResponsePart
    typealias OutboundOut = HTTPServerResponsePart

    private enum Phase {
        case idle
        case relaying(HTTPKeyExchange)
        /// The job has accepted an upgrade, and the connection carries bytes until it closes.
        case tunnel(HTTPKeyExchange)
        case closing
    }

    static let keyField = "Holdfast-Key"

    let channel: any Channel
    let socket: CInt
    let admission: KeyAdmission
    private let input: UnreadByteHandler
    private let heads = HeadBytesHandler(expecting: .head)
    private let encoder: HTTPResponseEncoder
    private let decoder = ByteToMessageHandler(
        HTTPRequestDecoder(leftOverBytesStrategy: .forwardBytes))
    private var context: ChannelHandlerContext?
    private var phase = Phase.idle
    /// The parts of requests that have been parsed, but cannot be passed on yet.
    private var pending = CircularBuffer<HTTPServerRequestPart>()
    private var wantsToRead = false
    /// Whether the latest request may be followed by the bytes of a tunnel.
    private var hasUpgrade = false
    private var greetingTimer: Scheduled<Void>?

    fileprivate init(on channel: any Channel, _ socket: CInt, _ admission: KeyAdmission) throws {
        self.channel = channel
        self.socket = socket
        self.admission = admission
        self.input = try UnreadByteHandler(addingTo: channel)
        var configuration = HTTPResponseEncoder.Configuration()
        configuration.automaticallySetFramingHeaders = false
        self.encoder = HTTPResponseEncoder(configuration: configuration)
    }

    fileprivate func install() throws {
        try self.channel.pipeline.syncOperations.addHandlers(
            self.heads, self.encoder, self.decoder, self)
        self.greetingTimer = self.channel.eventLoop.assumeIsolated()
            .scheduleTask(in: KeyAdmission.greetingTimeout, self.abort)
    }

    // MARK: Requests

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if case .tunnel(let exchange) = self.phase { return exchange.send(raw: data) }
        let part = Self.unwrapInboundIn(data)
        if case .head(let head) = part { self.hasUpgrade = head.headers.contains(name: "Upgrade") }
        if case .end = part, !self.hasUpgrade {
            self.heads.input = .head
        } else {
            self.heads.input = .other
        }
        self.pending.append(part)
    }

    func channelReadComplete(context: ChannelHandlerContext) { self.advance() }

    func read(context: ChannelHandlerContext) {
        self.wantsToRead = true
        self.advance()
    }

    /// Passes on the pending parts, and reads more if they all have a taker.
    func advance() {
        while let part = self.pending.first {
            if case .idle = self.phase, case .head(let head) = part {
                self.pending.removeFirst()
                self.start(head)
            } else if case .relaying(let exchange) = self.phase, exchange.acceptsRequest {
                self.pending.removeFirst()
                exchange.send(part)
            } else {
                break
            }
        }
        let hasTaker =
            switch self.phase {
            case .idle: true
            case .relaying(let exchange): exchange.flush() && exchange.acceptsRequest
            case .tunnel(let exchange): exchange.flush()
            case .closing: false
            }
        guard hasTaker, self.pending.isEmpty, exchange(&self.wantsToRead, with: false) else {
            return
        }
        self.context?.read()
    }

    private func start(_ head: HTTPRequestHead) {
        self.greetingTimer.take()?.cancel()
        let policy = self.admission.policy
        let values = head.headers[Self.keyField]
        guard values.count == 1 else { return self.refuse(head, policy.explain(.missingKeyField)) }
        // The decoder keeps the blanks that follow a value.
        let bytes = HeadBytesHandler.original(of: values[0]).reversed().drop { $0 == 32 || $0 == 9 }
        // A head that is pipelined behind a body reaches the decoder as it is, which replaces invalid bytes.
        guard !values[0].unicodeScalars.contains("\u{FFFD}"),
            let key = String(validating: bytes.reversed(), as: UTF8.self).flatMap({ try? Key($0) })
        else {
            return self.refuse(head, policy.explain(.invalidKey))
        }
        guard policy.rights(of: self.socket, to: key) == .connect else {
            return self.refuse(
                head, policy.explain(.noGrant(key, userID: policy.user(of: self.socket))))
        }
        guard head.method != .CONNECT, head.headers.hasKnownFraming else {
            return self.refuse(head, with: HTTPRefusal(.notImplemented))
        }
        let exchange = HTTPKeyExchange(head, for: self)
        self.phase = .relaying(exchange)
        exchange.connect(to: key)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case .inputClosed? = event as? ChannelEvent else { return }
        switch self.phase {
        case .idle: self.close(isStillSending: false)
        case .relaying: self.abort()
        case .tunnel(let exchange): exchange.endTunnelInput()
        case .closing: break
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        switch self.phase {
        case .idle: self.refuse(nil, with: HTTPRefusal(.badRequest))
        case .relaying, .tunnel: self.abort()
        case .closing: break
        }
    }

    // MARK: Responses

    func write(_ part: HTTPServerResponsePart) {
        func write() { self.context?.write(Self.wrapOutboundOut(part), promise: nil) }
        if case .head = part { self.heads.writeHead(write) } else { write() }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        switch self.phase {
        case .relaying(let exchange), .tunnel(let exchange): exchange.resumeReading()
        case .idle, .closing: break
        }
    }

    /// Continues with the next request after a complete response.
    func finishResponse() {
        self.phase = .idle
        self.channel.flush()
        self.advance()
    }

    /// Stops speaking HTTP after a response with status 101.
    func startTunnel(_ exchange: HTTPKeyExchange) {
        self.phase = .tunnel(exchange)
        let pipeline = self.channel.pipeline.syncOperations
        pipeline.removeHandler(self.encoder, promise: nil)
        pipeline.removeHandler(self.decoder).assumeIsolated().whenSuccess(self.advance)
    }

    private func refuse(_ request: HTTPRequestHead, _ refusal: ClientRefusal) {
        self.refuse(request, with: HTTPRefusal(refusal, hasTimedOut: false))
    }

    func refuse(_ request: HTTPRequestHead?, with refusal: HTTPRefusal) {
        self.write(.head(refusal.head))
        if request?.method != .HEAD {
            self.write(.body(.byteBuffer(ByteBuffer(bytes: refusal.body))))
        }
        self.write(.end(nil))
        self.close(isStillSending: true)
    }

    /// Ends the connection after a complete response.
    func close(isStillSending: Bool) {
        self.endExchange()
        self.input.finish(isStillSending: isStillSending)
    }

    /// Resets the connection, so that the web server cannot take a part of a response for the whole.
    func abort() {
        self.endExchange()
        self.context?.flush()
        self.context?.close(promise: nil)
    }

    private func endExchange() {
        self.greetingTimer.take()?.cancel()
        self.pending.removeAll()
        switch exchange(&self.phase, with: .closing) {
        case .relaying(let exchange), .tunnel(let exchange): exchange.end()
        case .idle, .closing: break
        }
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }
    func channelInactive(context: ChannelHandlerContext) { self.endExchange() }
    func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }
}

extension HTTPHeaders {
    /// Whether the body has no transfer coding but chunks, which are the only one that NIO can rewrite.
    var hasKnownFraming: Bool {
        let codings = self[canonicalForm: "Transfer-Encoding"].map { $0.lowercased() }
        return codings.isEmpty || codings == ["chunked"]
    }
}
