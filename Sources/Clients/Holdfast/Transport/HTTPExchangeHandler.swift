internal import Glibc
internal import HoldfastCore
internal import HoldfastSystem
internal import NIOCore
internal import NIOHTTP1
internal import SystemPackage

/// A channel handler that sends one HTTP request on connect and reads the response on demand.
///
/// It reads from the socket only while a reader is waiting. A slow reader therefore applies
/// backpressure to the agent instead of growing a local buffer. The handler is confined to its
/// event loop.
final class HTTPExchangeHandler: ChannelInboundHandler {
    typealias InboundIn = HTTPClientResponsePart
    typealias OutboundOut = HTTPClientRequestPart

    enum Part: Sendable {
        case status(Int)
        case bytes(ByteBuffer)
        case end
    }

    typealias Waiter = CheckedContinuation<Result<Part, TransportFailure>, Never>

    let request: Request
    /// The `Content-Type` of the response, once its status has arrived.
    private(set) var contentType: String?
    private var parts: [Part] = []
    private var waiter: Waiter?
    private(set) var failure: TransportFailure?
    private var timer: Scheduled<Void>?
    private var context: ChannelHandlerContext?

    init(_ request: Request) {
        self.request = request
    }

    // MARK: Reader interface

    /// Resumes `waiter` with the next part of the response.
    ///
    /// Only one reader may wait at a time.
    func nextPart(_ waiter: Waiter) {
        if !self.parts.isEmpty {
            return waiter.resume(returning: .success(self.parts.removeFirst()))
        }
        if let failure { return waiter.resume(returning: .failure(failure)) }
        self.waiter = waiter
        self.context?.read()
    }

    /// Closes the connection with `failure` and discards any unread parts.
    func abort(_ failure: TransportFailure) {
        guard self.failure == nil else { return }
        self.failure = failure
        self.parts = []
        self.setTimeout(nil)
        self.waiter?.resume(returning: .failure(failure))
        self.waiter = nil
        self.context?.close(promise: nil)
    }

    /// Sets a timer that aborts the exchange after the given time from now.
    ///
    /// `nil` leaves only the request's deadline.
    func setTimeout(_ timeout: Duration?) {
        self.timer?.cancel()
        self.timer = nil
        guard let timeout = self.request.limited(timeout)?.clampedTimeout, let context,
            self.failure == nil
        else { return }
        self.timer = context.eventLoop.assumeIsolated().scheduleTask(in: TimeAmount(timeout)) {
            self.abort(.timedOut(timeout))
        }
    }

    // MARK: Channel events

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }
    func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

    func channelActive(context: ChannelHandlerContext) {
        // Read before writing. An agent that rejects the connection closes it immediately, and its
        // error response would be lost without a pending read.
        context.read()
        var headers = HTTPHeaders([
            ("host", "holdfast"), ("connection", "close"),
            ("user-agent", "holdfast-library/\(Version.text)"),
        ])
        let body = self.request.body ?? []
        if self.request.isMutating {
            headers.add(name: "content-type", value: "application/json")
            headers.add(name: "content-length", value: String(body.count))
        }
        let head = HTTPRequestHead(
            version: .http1_1, method: HTTPMethod(rawValue: self.request.method),
            uri: self.request.target, headers: headers)
        context.write(Self.wrapOutboundOut(.head(head)), promise: nil)
        if !body.isEmpty {
            context.write(
                Self.wrapOutboundOut(.body(.byteBuffer(ByteBuffer(bytes: body)))), promise: nil)
        }
        context.writeAndFlush(Self.wrapOutboundOut(.end(nil)), promise: nil)
        self.setTimeout(self.request.timeout)
        context.fireChannelActive()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch Self.unwrapInboundIn(data) {
        case .head(let head) where head.status.code < 200: break
        case .head(let head):
            self.contentType = head.headers.first(name: "content-type")
            self.deliver(.status(Int(head.status.code)))
        case .body(let bytes): self.deliver(.bytes(bytes))
        case .end: self.deliver(.end)
        }
    }

    private func deliver(_ part: Part) {
        guard self.failure == nil else { return }
        guard let waiter else { return self.parts.append(part) }
        self.waiter = nil
        waiter.resume(returning: .success(part))
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        // The bytes read so far do not form a complete part, so keep reading.
        if self.waiter != nil { context.read() }
        context.fireChannelReadComplete()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        switch error {
        case HTTPParserError.invalidEOFState: self.finishInput(.truncated)
        case is HTTPParserError: self.abort(.malformed("the response is not HTTP"))
        case let error as IOError where [ECONNRESET, EPIPE].contains(error.errnoCode):
            self.finishInput(.connectionLost("the agent closed the connection"))
        case let error as IOError:
            self.finishInput(
                .connectionLost(Errno(rawValue: error.errnoCode).fragment))
        default: self.finishInput(.connectionLost("\(error)"))
        }
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.finishInput(.truncated)
        context.fireChannelInactive()
    }

    /// Ends the exchange with `failure`, but keeps the parts already received for the reader.
    private func finishInput(_ failure: TransportFailure) {
        guard self.failure == nil else { return }
        let parts = self.parts
        self.abort(failure)
        self.parts = parts
    }
}
