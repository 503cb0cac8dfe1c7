internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastJSON
internal import NIOCore
internal import NIOHTTP1

/// The state machine of one HTTP connection to the Unix socket, the TLS port or the status page.
///
///      ┌──── written, keep-alive ─── draining ◀─────────────┐
///      ▼                                                    │
///     idle ──head──▶ receiving ──end──▶ responding ─────────┤
///      │                 │ too large        │ stream        │
///      │ head rejected   ▼                  ▼               │
///      └───────────▶ discarding ──end─┐  streaming ─────────┤
///                                     └─(error response)────┘
///
/// `closed` can follow any phase. Each request has an ID, which is used to drop handler replies
/// that are late or duplicated, or that arrive after the client has disconnected. ``RequestPipeliningGate``
/// withholds the next request until the connection is idle again.
final class APIConnection: ChannelInboundHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundOut = HTTPServerResponsePart

    private enum Phase {
        case idle
        case receiving(RoutedRequest, body: ByteBuffer)
        /// The request was rejected.
        ///
        /// Its body is read and discarded, so that the client can receive the error response.
        case discarding(APIFailure, byteCount: Int)
        case responding
        case streaming(ResponseStreamBuffer)
        /// The response is complete but has not been fully written to the socket.
        case draining
        case closed
    }

    /// The size in bytes up to which a request head or a response is exempt from the user's memory
    /// quota.
    private static let quotaExemptBytes = 4 * 1024

    let server: APIServer
    let peer: APIClientIdentity
    /// The status page if this connection serves it, or `nil` if it serves the API.
    let page: StatusPage?
    private(set) lazy var gate = RequestPipeliningGate(for: self)
    private var phase = Phase.idle
    private var isKeptAlive = true
    /// Whether the current request uses the HEAD method, so that the response has no body.
    private(set) var isHead = false
    private var version = HTTPVersion.http1_1
    /// The tag of this connection's current entry in `IdleConnections`, or 0 while the connection
    /// must not be evicted.
    var idleTag: UInt64 = 0
    private var holdsConnectionSlot = true
    /// The quota resources that the current request occupies until it completes.
    private var heldResources: [UserQuotas.Resource] = []
    /// Whether the current request may have had side effects.
    ///
    /// If so, its response is sent even if it exceeds the memory quota.
    var mayHaveSideEffects = false
    /// The number of body bytes of the current request that are charged to the user's quota.
    private var chargedBodyBytes = 0
    /// The number of bytes of a body with a `Content-Length` that remain to be parsed.
    private var remainingBodyBytes = 0
    /// The size of the current request's head, in bytes.
    private var headBytes = 0
    /// The size of the request head plus the chunk headers and trailers since the last body byte,
    /// in bytes.
    private var framingBytes = 0
    /// The part of `framingBytes` that is charged to the user's quota until the request completes.
    private var chargedFramingBytes = 0
    /// The ID of the current request on this connection.
    ///
    /// It is incremented when the response is complete.
    private(set) var currentRequestID: UInt64 = 0
    private var context: ChannelHandlerContext?
    private var timer: Scheduled<Void>?
    /// Cancels the handler's work on the current request when the client disconnects.
    private var cancelHandler: Cancellation?
    /// How long the current request has asked the handler to wait.
    private var requestedWait = Duration.zero
    private var abandoned: AbandonedRequest?
    /// Whether a flush is scheduled for the end of the current event loop iteration.
    private var isFlushScheduled = false

    init(server: APIServer, peer: APIClientIdentity, page: StatusPage?) {
        self.server = server
        self.peer = peer
        self.page = page
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        self.waitForClient()
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.tearDown()
        self.context = nil
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.tearDown()
        context.fireChannelInactive()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch Self.unwrapInboundIn(data) {
        case .head(let head): self.receive(head)
        case .body(let bytes): self.receive(bytes)
        case .end: self.receiveEnd()
        }
    }

    /// Closes the connection after an error.
    ///
    /// Malformed HTTP first receives an error response, unless another response is in progress.
    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if case .closed = self.phase { return }
        switch error {
        case is HTTPParserError, is NIOHTTPDecoderError:
            self.record(.garbage)
        default:
            self.record(.connectionFailed)
            return self.close()
        }
        self.isKeptAlive = false
        switch self.phase {
        case .idle, .receiving, .discarding:
            self.fail(
                .badRequest(
                    "cannot read the request",
                    why: "the request is not valid HTTP, or its headers are too large",
                    next: "send an HTTP/1.1 request, for example with 'curl --unix-socket'"))
        case .responding, .streaming, .draining, .closed:
            self.close()
        }
    }

    private func record(_ fault: ClientIncidentKind) { self.server.record(fault, by: self.peer) }

    // MARK: - Connection quota

    /// Releases this connection's slot in the connection quota.
    ///
    /// Repeated calls have no effect.
    func releaseConnectionSlot() {
        guard self.holdsConnectionSlot else { return }
        self.holdsConnectionSlot = false
        self.server.release(1, .connections, from: self.peer)
    }

    /// Starts the idle timeout, and allows the connection to be evicted while it waits for the
    /// client.
    private func waitForClient() {
        self.server.markIdle(self)
        self.setTimer(self.server.limits.idleTimeout) { $0.close() }
    }

    /// Closes this idle connection to free a slot for another one.
    ///
    /// A local client receives `failure` as the reason.
    func evict(because failure: APIFailure) {
        self.releaseConnectionSlot()
        guard self.peer.remote == nil, self.demand != nil else { return self.close() }
        var failure = failure
        // Status 408 tells the client that it may repeat its request (RFC 9110, section 15.5.9).
        failure.status = 408
        failure.document.message = "the agent is closing this connection"
        _ = try? self.context?.channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(
            of: CInt.self
        ) { RawErrorResponse.write(failure, to: $0) }
        self.close()
    }

    // MARK: - Receiving

    /// The amount of input that may be parsed now, or `nil` until the response has been written.
    var demand: RequestPipeliningGate.Demand? {
        switch self.phase {
        case .idle: .line
        case .receiving, .discarding:
            self.remainingBodyBytes > 0 ? .body(self.remainingBodyBytes) : .line
        case .responding, .streaming, .draining, .closed: nil
        }
    }

    /// Accounts for header and chunk framing bytes, which the HTTP parser may buffer.
    ///
    /// - Returns: Whether the bytes may be parsed. If `false`, the request has been rejected.
    func admitFraming(_ count: Int) -> Bool {
        self.framingBytes += count
        guard self.framingBytes - self.headBytes <= self.server.limits.maxHeaderBytes else {
            if let context {
                self.errorCaught(context: context, error: HTTPParserError.headerOverflow)
            }
            return false
        }
        let excess = self.framingBytes - Self.quotaExemptBytes - self.chargedFramingBytes
        guard excess > 0 else { return true }
        do throws(APIFailure) {
            try self.reserveBytes(excess)
            self.chargedFramingBytes += excess
            return true
        } catch {
            self.isKeptAlive = false
            self.fail(error)
            return false
        }
    }

    private func receive(_ head: HTTPRequestHead) {
        guard case .idle = self.phase, let context = self.context else { return self.close() }
        self.waitForClient()
        self.headBytes = self.framingBytes
        // After a request to switch protocols, the parser would buffer all further input without
        // parsing it.
        let requestsUpgrade = head.method == .CONNECT || head.headers.contains(name: "upgrade")
        self.isKeptAlive = head.isKeepAlive && !requestsUpgrade
        self.isHead = head.method == .HEAD
        self.version = head.version
        let size = head.headers.first(name: "content-length").flatMap { Int($0) }
        self.remainingBodyBytes = size ?? 0
        let expectsContinue =
            head.version == .http1_1
            && head.headers["expect"].contains { $0.lowercased() == "100-continue" }
        do {
            let request = try self.routeAndAuthorize(head)
            try self.checkBodySize(size ?? 0, of: request)
            self.phase = .receiving(request, body: ByteBuffer())
            guard expectsContinue else { return }
            self.write(.head(HTTPResponseHead(version: head.version, status: .continue)))
            context.flush()
        } catch {
            self.phase = .discarding(error, byteCount: 0)
            // Respond immediately if the client has not sent the body yet, or if the body is too
            // large to discard.
            guard expectsContinue || size ?? 0 > self.server.limits.maxBodyBytes else { return }
            self.isKeptAlive = false
            self.fail(error)
        }
    }

    /// Checks the size of the request body.
    ///
    /// - Throws: `APIFailure` with status 413 if `count` exceeds the endpoint's body limit.
    private func checkBodySize(_ count: Int, of request: RoutedRequest) throws(APIFailure) {
        let limit = min(request.endpoint.maxBodyBytes, self.server.limits.maxBodyBytes)
        guard count > limit else { return }
        self.record(.bodyTooLarge)
        throw .bodyTooLarge(limit: limit)
    }

    private func routeAndAuthorize(_ head: HTTPRequestHead) throws(APIFailure) -> RoutedRequest {
        if let page = self.page { return try page.match(head) }
        let request = try self.server.router.match(
            method: self.isHead ? "GET" : head.method.rawValue, target: head.uri)
        do throws(APIFailure) {
            try self.server.access.check(request.endpoint.permission, for: self.peer)
        } catch {
            self.record(.notPermitted)
            throw error
        }
        guard self.peer.remote == nil || !head.isFromBrowser else { throw .browserRequest }
        return request
    }

    private func receive(_ bytes: ByteBuffer) {
        self.remainingBodyBytes = max(0, self.remainingBodyBytes - bytes.readableBytes)
        self.framingBytes = self.headBytes
        self.store(bytes)
    }

    private func store(_ bytes: ByteBuffer) {
        switch self.phase {
        case .receiving(let request, var body):
            // Drop the phase's reference to the buffer, or copy-on-write would copy the whole body
            // for each chunk.
            self.phase = .closed
            do throws(APIFailure) {
                try self.checkBodySize(body.readableBytes + bytes.readableBytes, of: request)
                try self.reserveBytes(bytes.readableBytes)
                self.chargedBodyBytes += bytes.readableBytes
            } catch {
                self.releaseBodyBytes()
                self.phase = .discarding(error, byteCount: body.readableBytes)
                return self.store(bytes)
            }
            body.writeImmutableBuffer(bytes)
            self.phase = .receiving(request, body: body)
        case .discarding(let failure, let count):
            self.phase = .discarding(failure, byteCount: count + bytes.readableBytes)
            guard count + bytes.readableBytes <= self.server.limits.maxBodyBytes else {
                self.isKeptAlive = false
                return self.fail(failure)
            }
        case .idle, .responding, .streaming, .draining, .closed:
            break
        }
    }

    private func reserveBytes(_ count: Int) throws(APIFailure) {
        if self.page != nil { self.server.evict(toFree: count, for: self) }
        do throws(APIFailure) {
            try self.server.reserve(count, .bytes, for: self.peer)
        } catch {
            self.record(.tooManyBytes)
            throw error
        }
    }

    private func receiveEnd() {
        switch self.phase {
        case .receiving(let request, let body):
            self.phase = .responding
            // Status page requests have no side effects, so their connections stay evictable.
            if self.page == nil { self.idleTag = 0 }
            self.mayHaveSideEffects = request.endpoint.isMutating
            self.requestedWait = request.arguments.wait
            do throws(APIFailure) {
                try self.reserveResources(for: request)
            } catch {
                return self.fail(error)
            }
            let limit =
                self.server.limits.handlerTimeout + request.endpoint.extraTime + self.requestedWait
            self.setTimer(limit) { $0.handleHandlerTimeout(of: request) }
            self.perform(request, body)
        case .discarding(let failure, _):
            self.fail(failure)
        case .idle, .responding, .streaming, .draining, .closed:
            break
        }
    }

    private func perform(_ request: RoutedRequest, _ body: ByteBuffer) {
        let authorized = APIRequest<Any, Any>(
            arguments: request.arguments, connection: self, id: self.currentRequestID, body: body)
        do {
            try request.route.handler?(authorized)
        } catch {
            authorized.fail(.wrapping(error))
        }
    }

    /// Reserves the quota resources that `request` needs.
    ///
    /// - Throws: `APIFailure` with status 503 if a quota is exhausted.
    private func reserveResources(for request: RoutedRequest) throws(APIFailure) {
        // A health check needs no memory, and the status page frees memory by evicting other
        // connections.
        guard !request.endpoint.isHealthCheck, self.page == nil else { return }
        // A request whose body is still charged has already passed the memory check.
        if self.chargedBodyBytes == 0,
            let shortage = self.server.quotas.exceededLimit(of: .bytes, for: self.peer.userID)
        {
            self.record(.tooManyBytes)
            throw self.server.quotas.failure(shortage, of: .bytes, for: self.peer.userID)
        }
        for resource in request.arguments.quotas {
            do throws(APIFailure) {
                try self.server.reserve(1, resource, for: self.peer)
            } catch {
                self.record(.tooManyWaits)
                throw error
            }
            self.heldResources.append(resource)
        }
    }

    private func releaseBodyBytes() {
        guard self.chargedBodyBytes > 0 else { return }
        self.server.release(self.chargedBodyBytes, .bytes, from: self.peer)
        self.chargedBodyBytes = 0
    }

    /// Transfers the quota charge for the request body to the caller, and returns its size in
    /// bytes.
    ///
    /// The caller must release the bytes after decoding, even if the connection has closed by then.
    func detachBodyCharge() -> Int {
        defer { self.chargedBodyBytes = 0 }
        return self.chargedBodyBytes
    }

    /// Restores a detached quota charge for the request body, which then lasts until the response
    /// is complete.
    func reattachBodyCharge(_ byteCount: Int) { self.chargedBodyBytes = byteCount }

    private func releaseResources() {
        for resource in self.heldResources { self.server.release(1, resource, from: self.peer) }
        self.heldResources = []
        (self.headBytes, self.framingBytes) = (0, 0)
        guard self.chargedFramingBytes > 0 else { return }
        self.server.release(exchange(&self.chargedFramingBytes, with: 0), .bytes, from: self.peer)
    }

    // MARK: - Responding

    /// Sends the response to a request.
    ///
    /// It does nothing if the request already has a response or the client has disconnected.
    func respond(to requestID: UInt64, status: Int, _ bytes: [UInt8], contentType: String) {
        if requestID == self.currentRequestID { self.releaseAbandoned() }
        guard requestID == self.currentRequestID, case .responding = self.phase else { return }
        self.writeResponse(status: status, bytes, type: contentType)
    }

    /// Releases the quota of an abandoned request, after the handler has finished with it.
    func releaseAbandoned() { self.abandoned.take()?.release() }

    /// Returns whether the request is still waiting for its response or is streaming it.
    func isActive(_ requestID: UInt64) -> Bool {
        guard requestID == self.currentRequestID else { return false }
        switch self.phase {
        case .responding, .streaming: return true
        case .idle, .receiving, .discarding, .draining, .closed: return false
        }
    }

    /// Starts a streamed response to a request by sending the response head.
    func startStream(_ requestID: UInt64, type: String) {
        guard requestID == self.currentRequestID, case .responding = self.phase else { return }
        self.timer?.cancel()
        var headers = HTTPHeaders([("content-type", type), ("cache-control", "no-store")])
        // HTTP/1.0 has no chunked encoding, so closing the connection marks the end of the stream.
        let isChunked = self.version == .http1_1
        if !isChunked { self.isKeptAlive = false }
        if !self.isKeptAlive { headers.add(name: "connection", value: "close") }
        if isChunked, !self.isHead { headers.add(name: "transfer-encoding", value: "chunked") }
        self.write(.head(HTTPResponseHead(version: self.version, status: .ok, headers: headers)))
        guard !self.isHead else {
            let cancel = self.cancelHandler
            self.writeEnd()
            cancel?()
            return
        }
        self.scheduleFlush()
        self.phase = .streaming(ResponseStreamBuffer())
    }

    /// Appends bytes to a streamed response.
    ///
    /// A client with too many unread bytes is disconnected.
    func send(_ requestID: UInt64, _ bytes: [UInt8]) {
        guard requestID == self.currentRequestID, case .streaming(let writer) = self.phase,
            !bytes.isEmpty
        else { return }
        guard writer.unreadBytes + bytes.count <= self.server.limits.maxUnreadStreamBytes,
            (try? self.reserveBytes(bytes.count)) != nil
        else {
            self.record(.slowReader)
            return self.close()
        }
        writer.unsent.writeBytes(bytes)
        if writer.inFlightBytes == 0, writer.unsent.readableBytes >= ResponseStreamBuffer.batchBytes
        {
            self.writeBatch(of: writer)
            self.context?.flush()
        }
        self.scheduleFlush()
    }

    private func writeBatch(of writer: ResponseStreamBuffer) {
        let count = writer.unsent.readableBytes
        guard count > 0, let context = self.context else { return }
        let batch = exchange(&writer.unsent, with: ByteBuffer())
        writer.inFlightBytes += count
        context.write(Self.wrapOutboundOut(.body(.byteBuffer(batch)))).assumeIsolated()
            .whenComplete { _ in
                self.server.release(count, .bytes, from: self.peer)
                writer.inFlightBytes -= count
                self.scheduleFlush()
            }
    }

    /// Sends one page of a long list, and calls `next` after the page has been written to the
    /// socket.
    ///
    /// The idle timeout applies to each page, as it does to a complete response.
    func sendPage(_ requestID: UInt64, _ bytes: [UInt8], type: String, next: @escaping () -> Void) {
        guard self.isActive(requestID) else { return }
        do throws(APIFailure) {
            try self.reserveBytes(bytes.count)
        } catch {
            guard case .responding = self.phase else { return self.close() }
            return self.fail(error)
        }
        let count = bytes.count
        self.startStream(requestID, type: type)
        guard self.isActive(requestID), let context = self.context else {
            return self.server.release(count, .bytes, from: self.peer)
        }
        self.waitForClient()
        context.writeAndFlush(Self.wrapOutboundOut(.body(.byteBuffer(ByteBuffer(bytes: bytes)))))
            .assumeIsolated().whenComplete { _ in
                self.server.release(count, .bytes, from: self.peer)
                guard self.isActive(requestID) else { return }
                self.idleTag = 0
                self.setTimer(self.server.limits.handlerTimeout) { $0.close() }
                self.schedule(requestID, next)
            }
    }

    /// Runs `work` in the user's time slice, unless the request has ended by then.
    private func schedule(_ requestID: UInt64, _ work: @escaping () -> Void) {
        self.server.scheduler.enqueue(for: self.peer.userID) {
            if self.isActive(requestID) { work() }
        }
    }

    /// Schedules one flush for all stream output of the current event loop iteration.
    ///
    /// This coalesces the head with the first element, and the last element with the end of the
    /// stream. Each separate write would wake the client.
    private func scheduleFlush() {
        guard !self.isFlushScheduled else { return }
        self.isFlushScheduled = true
        self.server.loop.assumeIsolated().execute {
            self.isFlushScheduled = false
            guard case .streaming(let writer) = self.phase else { return }
            let requestID = self.currentRequestID
            if writer.inFlightBytes == 0 { self.writeBatch(of: writer) }
            self.context?.flush()
            if writer.hasCapacity, let refill = writer.refill.take() {
                self.schedule(requestID, refill)
            }
        }
    }

    /// Streams the chunks that `next` returns, pulling them only as fast as the client reads.
    func sendBacklog(_ requestID: UInt64, _ next: @escaping () -> [UInt8]?) {
        var sentBytes = 0
        while requestID == self.currentRequestID, case .streaming(let writer) = self.phase {
            guard writer.hasCapacity, sentBytes < 2 * ResponseStreamBuffer.batchBytes else {
                writer.refill = { self.sendBacklog(requestID, next) }
                return self.scheduleFlush()
            }
            guard let bytes = next() else { return }
            sentBytes += bytes.count
            self.send(requestID, bytes)
        }
    }

    /// Ends a streamed response.
    ///
    /// If `isTruncated` is set, the connection closes without the final chunk, so that the client
    /// can detect the failure.
    func endStream(_ requestID: UInt64, isTruncated: Bool) {
        guard requestID == self.currentRequestID, case .streaming(let writer) = self.phase else {
            return
        }
        writer.refill = nil
        self.writeBatch(of: writer)
        guard isTruncated else { return self.writeEnd() }
        self.context?.flush()
        self.close()
    }

    /// Registers a closure to call when the client disconnects.
    ///
    /// It is called immediately if the request has already ended.
    func onClientDisconnect(_ requestID: UInt64, _ cancel: @escaping Cancellation) {
        guard requestID == self.currentRequestID else { return cancel() }
        switch self.phase {
        case .responding, .streaming: self.cancelHandler = cancel
        case .idle, .receiving, .discarding, .draining, .closed: cancel()
        }
    }

    private func fail(_ failure: APIFailure) {
        guard self.page == nil else {
            let text = "\(failure.summary): \(failure.why)\n\(failure.next)\n"
            return self.writeResponse(
                status: failure.status, Array(text.utf8), type: MediaType.text,
                allow: failure.allow)
        }
        let bytes = (try? JSON.encode(failure.document)) ?? []
        self.writeResponse(
            status: failure.status, bytes, type: MediaType.json, allow: failure.allow)
    }

    private func writeResponse(status: Int, _ bytes: [UInt8], type: String, allow: String? = nil) {
        guard let context = self.context else { return }
        let count = bytes.count
        let isCharged = count > Self.quotaExemptBytes && !self.isHead
        if isCharged, self.mayHaveSideEffects {
            self.server.forceReserve(bytes.count, .bytes, for: self.peer)
        } else if isCharged {
            do throws(APIFailure) { try self.reserveBytes(bytes.count) } catch {
                return self.fail(error)
            }
        }
        var headers = HTTPHeaders([
            ("content-type", type), ("content-length", String(bytes.count)),
        ])
        if let allow { headers.add(name: "allow", value: allow) }
        if self.page != nil { headers.add(contentsOf: StatusPage.headers) }
        if !self.isKeptAlive { headers.add(name: "connection", value: "close") }
        let status = HTTPResponseStatus(statusCode: status)
        self.write(.head(HTTPResponseHead(version: .http1_1, status: status, headers: headers)))
        if !self.isHead {
            let part = HTTPServerResponsePart.body(.byteBuffer(ByteBuffer(bytes: bytes)))
            let written = isCharged ? context.eventLoop.makePromise(of: Void.self) : nil
            context.write(Self.wrapOutboundOut(part), promise: written)
            written?.futureResult.assumeIsolated().whenComplete { _ in
                self.server.release(count, .bytes, from: self.peer)
            }
        }
        self.writeEnd()
    }

    /// Ends the response.
    ///
    /// The next request is parsed only after the response has been fully written to the socket.
    private func writeEnd() {
        if case .closed = self.phase { return }
        guard let context = self.context else { return }
        self.currentRequestID += 1
        // The next input may be malformed, and its error response needs a body.
        self.isHead = false
        self.mayHaveSideEffects = false
        self.cancelHandler = nil
        self.releaseBodyBytes()
        self.releaseResources()
        self.phase = .draining
        self.waitForClient()
        context.writeAndFlush(Self.wrapOutboundOut(.end(nil))).assumeIsolated().whenComplete {
            guard case .success = $0, case .draining = self.phase, self.isKeptAlive else {
                return self.close()
            }
            self.phase = .idle
            self.gate.resume()
        }
    }

    private func handleHandlerTimeout(of request: RoutedRequest) {
        self.record(.noAnswer)
        self.isKeptAlive = false
        guard case .responding = self.phase else { return }
        self.cancelHandler?()
        self.fail(request.timeoutFailure)
    }

    // MARK: - Channel

    private func write(_ part: HTTPServerResponsePart) {
        guard let context = self.context else { return }
        context.write(Self.wrapOutboundOut(part), promise: nil)
    }

    func close() {
        self.tearDown()
        self.context?.close(promise: nil)
    }

    /// Cancels the current request, and releases its timer and quotas.
    ///
    /// Repeated calls have no effect.
    private func tearDown() {
        if case .responding = self.phase, self.page == nil {
            self.abandoned = AbandonedRequest(
                of: self.peer, at: self.server, bodyBytes: self.detachBodyCharge(),
                wait: self.cancelHandler == nil ? self.requestedWait : .zero)
        }
        if case .streaming(let writer) = self.phase {
            self.server.release(writer.unsent.readableBytes, .bytes, from: self.peer)
            (writer.unsent, writer.refill) = (ByteBuffer(), nil)
        }
        self.phase = .closed
        self.idleTag = 0
        self.releaseBodyBytes()
        self.releaseResources()
        self.timer?.cancel()
        self.timer = nil
        let cancel = self.cancelHandler
        self.cancelHandler = nil
        cancel?()
    }

    private func setTimer(_ delay: Duration, _ action: @escaping (APIConnection) -> Void) {
        self.timer?.cancel()
        self.timer = self.server.loop.assumeIsolated().scheduleTask(in: TimeAmount(delay)) {
            action(self)
        }
    }
}

extension HTTPRequestHead {
    fileprivate var isFromBrowser: Bool {
        self.headers.contains(name: "origin") || self.headers.contains(name: "sec-fetch-site")
    }
}
