internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastJSON
internal import HoldfastJSONEncoder
internal import HoldfastListeners
internal import NIOCore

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
final class APIConnection {
    /// The ID of the latest request that has audited a change.
    var lastChangingRequest: UInt64?

    private enum Phase {
        case idle
        case receiving(RoutedRequest)
        /// The request was rejected.
        ///
        /// Its body is read and discarded, so that the client can receive the error response.
        indirect case discarding(APIFailure, byteCount: Int)
        case responding(RoutedRequest)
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
    /// The routes of a connection from another member.
    private let memberRouter: Router?
    /// The channel handler, while it is in the channel's pipeline.
    private var gate: RequestPipeliningGate?
    private var phase = Phase.idle
    /// The part of the current request's body that has been received.
    private var body: [UInt8] = []
    /// The response bytes that have not been passed to the channel.
    private var output = ResponseEncoder()
    private var isKeptAlive = true
    /// Whether the current request uses the HEAD method, so that the response has no body.
    private(set) var isHead = false
    /// Whether the client of the current request understands chunked responses.
    private var allowsChunks = true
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
    private var timer: ConnectionTimer?
    /// Cancels the handler's work on the current request when the client disconnects.
    private var cancelHandler: Cancellation?
    private var reference: AbandonedRequest.Reference?
    /// Whether a flush is scheduled for the end of the current event loop iteration.
    private var isFlushScheduled = false

    init(server: APIServer, peer: APIClientIdentity, page: StatusPage?, memberRouter: Router? = nil)
    {
        self.memberRouter = memberRouter
        self.server = server
        self.peer = peer
        self.page = page
    }

    /// Starts to serve the channel of `gate`.
    func attach(to gate: RequestPipeliningGate) {
        self.gate = gate
        self.timer = ConnectionTimer(loop: self.server.loop) { self.handleTimeout() }
        self.waitForClient()
    }

    func detach() {
        self.tearDown()
        self.gate = nil
    }

    /// Closes the connection after its socket or its TLS session has failed.
    func handleChannelError() {
        if case .closed = self.phase { return }
        self.record(.connectionFailed)
        self.close()
    }

    /// Responds to input that is not valid HTTP, and closes the connection.
    func rejectMalformedRequest() {
        self.record(.garbage)
        self.isKeptAlive = false
        self.fail(
            .badRequest(
                "cannot read the request",
                why: "the request is not valid HTTP, or its headers are too large",
                next: "send an HTTP/1.1 request, for example with 'curl --unix-socket'"))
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
        self.timer?.set(after: self.server.limits.idleTimeout)
    }

    /// Closes this idle connection to free a slot for another one.
    ///
    /// A local client receives `failure` as the reason.
    func evict(because failure: APIFailure) {
        self.releaseConnectionSlot()
        guard self.peer.remote == nil, self.acceptsInput else { return self.close() }
        var failure = failure
        // Status 408 tells the client that it may repeat its request (RFC 9110, section 15.5.9).
        failure.status = 408
        failure.document.message = "the agent is closing this connection"
        _ = try? self.gate?.context?.channel.withSocketDescriptor {
            RawErrorResponse.write(failure, to: $0)
        }
        self.close()
    }

    // MARK: - Receiving

    /// Whether input may be parsed now, which it may not until the response has been written.
    var acceptsInput: Bool {
        switch self.phase {
        case .idle, .receiving, .discarding: true
        case .responding, .streaming, .draining, .closed: false
        }
    }

    /// Accounts for header and chunk framing bytes, which the HTTP parser may buffer.
    ///
    /// - Returns: Whether the bytes may be parsed. If `false`, the request has been rejected.
    func admitFraming(_ count: Int) -> Bool {
        self.framingBytes += count
        guard self.framingBytes - self.headBytes <= self.server.limits.maxHeaderBytes else {
            self.rejectMalformedRequest()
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

    func receive(_ head: RequestHead) {
        guard case .idle = self.phase else { return self.close() }
        self.waitForClient()
        self.headBytes = self.framingBytes
        self.isKeptAlive = head.isKeepAlive
        self.isHead = head.method == "HEAD"
        self.allowsChunks = head.isHTTP11
        let size = head.contentLength ?? 0
        do {
            let request = try self.routeAndAuthorize(head)
            try self.checkBodySize(size, of: request)
            self.phase = .receiving(request)
            guard head.expectsContinue else { return }
            self.output.appendContinue()
            self.flush()
        } catch {
            self.phase = .discarding(error, byteCount: 0)
            // Respond immediately if the client has not sent the body yet, or if the body is too
            // large to discard.
            guard head.expectsContinue || size > self.server.limits.maxBodyBytes else { return }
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

    private func routeAndAuthorize(_ head: RequestHead) throws(APIFailure) -> RoutedRequest {
        if let page = self.page { return try page.match(head) }
        if let memberRouter {
            return try memberRouter.match(method: head.method, target: head.target)
        }
        let request = try self.server.route(self.isHead ? "GET" : head.method, head.target)
        do throws(APIFailure) {
            try self.server.access.check(request.endpoint.permission, for: self.peer)
        } catch {
            guard self.peer.remote == nil, let (access, name) = request.arguments.grant else {
                self.record(.notPermitted)
                throw error
            }
            guard !self.server.access.isGranted(access, name, to: self.peer) else { return request }
            self.record(.notPermitted)
            // The error contains the user's name, which takes a lookup.
            let denial = Router.Route(request.endpoint)
            denial.handler = { $0.failWithoutGrant() }
            return RoutedRequest(route: denial, arguments: request.arguments)
        }
        guard self.peer.remote == nil || !head.isFromBrowser else { throw .browserRequest }
        return request
    }

    func receive(_ bytes: ByteBufferView) {
        self.framingBytes = self.headBytes
        switch self.phase {
        case .receiving(let request):
            do throws(APIFailure) {
                try self.checkBodySize(self.body.count + bytes.count, of: request)
                try self.reserveBytes(bytes.count)
                self.chargedBodyBytes += bytes.count
                self.body += bytes
            } catch {
                self.releaseBodyBytes()
                self.phase = .discarding(error, byteCount: exchange(&self.body, with: []).count)
                self.receive(bytes)
            }
        case .discarding(let failure, let count):
            self.phase = .discarding(failure, byteCount: count + bytes.count)
            guard count + bytes.count <= self.server.limits.maxBodyBytes else {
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

    func receiveEnd() {
        switch self.phase {
        case .receiving(let request):
            self.phase = .responding(request)
            // Status page requests have no side effects, so their connections stay evictable.
            if self.page == nil { self.idleTag = 0 }
            self.mayHaveSideEffects = request.endpoint.isMutating
            do throws(APIFailure) {
                try self.reserveResources(for: request)
            } catch {
                return self.fail(error)
            }
            let extraTime = request.endpoint.extraTime + request.arguments.wait
            self.timer?.set(after: self.server.limits.handlerTimeout + extraTime)
            self.perform(request, exchange(&self.body, with: []))
        case .discarding(let failure, _):
            self.fail(failure)
        case .idle, .responding, .streaming, .draining, .closed:
            break
        }
    }

    private func perform(_ request: RoutedRequest, _ body: [UInt8]) {
        let authorized = APIRequest<Any, Any>(
            arguments: request.arguments, connection: self, id: self.currentRequestID, bytes: body)
        self.reference = authorized.reference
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
            let shortage = self.server.quotas.exceededLimit(of: .bytes, for: self.peer.quotaID)
        {
            self.record(.tooManyBytes)
            throw self.server.quotas.failure(shortage, of: .bytes, for: self.peer.quotaID)
        }
        for resource in request.arguments.quotas { try self.hold(resource) }
    }

    /// Reserves one unit of a resource until the work on the current request has ended.
    func hold(_ resource: UserQuotas.Resource) throws(APIFailure) {
        do throws(APIFailure) {
            try self.server.reserve(1, resource, for: self.peer)
        } catch {
            self.record(.tooManyWaits)
            throw error
        }
        self.heldResources.append(resource)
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
        (self.heldResources, self.body, self.reference) = ([], [], nil)
        (self.headBytes, self.framingBytes) = (0, 0)
        guard self.chargedFramingBytes > 0 else { return }
        self.server.release(exchange(&self.chargedFramingBytes, with: 0), .bytes, from: self.peer)
    }

    // MARK: - Responding

    /// Sends the response to a request.
    ///
    /// It does nothing if the request already has a response or the client has disconnected.
    func respond(to requestID: UInt64, status: Int, _ bytes: [UInt8], contentType: String) {
        guard requestID == self.currentRequestID, case .responding = self.phase else { return }
        self.writeResponse(status: status, bytes, type: contentType)
    }

    /// Leaves the quota of the current request with its handler, for which nobody waits any longer.
    private func abandon() {
        guard let reference = self.reference.take() else { return }
        let isCharged = if case .responding = self.phase { self.page == nil } else { false }
        let request = AbandonedRequest(
            of: self.peer, at: self.server, resources: exchange(&self.heldResources, with: []),
            bodyBytes: isCharged ? self.detachBodyCharge() : nil)
        reference.abandoned = NIOLoopBound(request, eventLoop: self.server.loop)
    }

    /// The query of the current request, if it is for a page and has no response yet.
    var pageQuery: [String: String]? {
        if case .responding(let request) = self.phase { request.pageQuery } else { nil }
    }

    /// Returns whether the request is still waiting for its response or is streaming it.
    func isActive(_ requestID: UInt64) -> Bool {
        guard requestID == self.currentRequestID else { return false }
        switch self.phase {
        case .responding, .streaming: return true
        case .idle, .receiving, .discarding, .draining, .closed: return false
        }
    }

    /// Starts a streamed response to a request by sending the response head.
    ///
    /// Elements that follow a write within `writeInterval` are collected into one write.
    func startStream(_ requestID: UInt64, type: String, writeInterval: Duration = .zero) {
        guard requestID == self.currentRequestID, case .responding = self.phase else { return }
        self.timer?.clear()
        // HTTP/1.0 has no chunked encoding, so closing the connection marks the end of the stream.
        if !self.allowsChunks { self.isKeptAlive = false }
        self.output.appendHead(
            status: 200, type: type, self.allowsChunks && !self.isHead ? .chunked : .unframed,
            isLast: !self.isKeptAlive, fields: [("cache-control", "no-store")])
        guard !self.isHead else {
            let cancel = self.cancelHandler
            self.writeEnd()
            cancel?()
            return
        }
        self.phase = .streaming(ResponseStreamBuffer(writeInterval: TimeAmount(writeInterval)))
        self.scheduleFlush()
    }

    /// Sends a response head, and then leaves both directions of the connection to `handler`.
    func handOver(_ requestID: UInt64, to handler: ChannelSplice) throws {
        guard self.isActive(requestID), let gate else { throw ChannelError.ioOnClosedChannel }
        try gate.bypass(to: handler)
        self.allowsChunks = false
        self.startStream(requestID, type: BodyFormat.bytes(isStream: true).mediaType)
        self.flush()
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
        writer.unsent += bytes
        if writer.inFlightBytes == 0, writer.unsent.count >= ResponseStreamBuffer.batchBytes {
            self.writeBatch(of: writer)
        }
        self.scheduleFlush()
    }

    private func writeBatch(of writer: ResponseStreamBuffer) {
        let count = self.encodeBatch(of: writer)
        guard count > 0 else { return self.flush() }
        writer.inFlightBytes += count
        self.flush(releasing: count) { _ in
            writer.inFlightBytes -= count
            if !writer.unsent.isEmpty || writer.refill != nil { self.scheduleFlush() }
        }
    }

    /// Moves the unsent bytes of a stream to the output, and returns their number.
    private func encodeBatch(of writer: ResponseStreamBuffer) -> Int {
        let batch = exchange(&writer.unsent, with: [])
        if !batch.isEmpty { self.output.appendBody(batch, isChunked: self.allowsChunks) }
        return batch.count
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
        self.startStream(requestID, type: type)
        guard self.isActive(requestID) else {
            return self.server.release(bytes.count, .bytes, from: self.peer)
        }
        self.waitForClient()
        if !bytes.isEmpty { self.output.appendBody(bytes, isChunked: self.allowsChunks) }
        self.flush(releasing: bytes.count) { _ in
            guard self.isActive(requestID) else { return }
            self.idleTag = 0
            self.timer?.set(after: self.server.limits.handlerTimeout)
            self.schedule(requestID, next)
        }
    }

    /// Runs `work` in the user's time slice, unless the request has ended by then.
    func schedule(_ requestID: UInt64, _ work: @escaping () -> Void) {
        self.server.scheduler.enqueue(for: self.peer.quotaID) {
            if self.isActive(requestID) { work() }
        }
    }

    /// Schedules one flush for all stream output of the current event loop iteration.
    ///
    /// This coalesces the head with the first element, and the last element with the end of the
    /// stream. Each separate write would wake the client.
    private func scheduleFlush() {
        guard !self.isFlushScheduled, case .streaming(let writer) = self.phase else { return }
        self.isFlushScheduled = true
        let loop = self.server.loop.assumeIsolated()
        if writer.refill == nil, writer.nextWrite > self.server.loop.now {
            loop.scheduleTask(deadline: writer.nextWrite) { self.flushStream() }
        } else {
            loop.execute { self.flushStream() }
        }
    }

    private func flushStream() {
        self.isFlushScheduled = false
        guard case .streaming(let writer) = self.phase else { return }
        let requestID = self.currentRequestID
        if !writer.unsent.isEmpty { writer.nextWrite = self.server.loop.now + writer.writeInterval }
        if writer.inFlightBytes == 0 { self.writeBatch(of: writer) }
        if writer.hasCapacity, let refill = writer.refill.take() {
            self.schedule(requestID, refill)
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
        guard !isTruncated else {
            self.writeBatch(of: writer)
            return self.close()
        }
        let count = self.encodeBatch(of: writer)
        if self.allowsChunks { self.output.appendBody([], isChunked: true) }
        self.writeEnd(releasing: count)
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
        if case .closed = self.phase { return }
        let isCharged = bytes.count > Self.quotaExemptBytes && !self.isHead
        if isCharged, self.mayHaveSideEffects {
            self.server.forceReserve(bytes.count, .bytes, for: self.peer)
        } else if isCharged {
            do throws(APIFailure) { try self.reserveBytes(bytes.count) } catch {
                return self.fail(error)
            }
        }
        var fields = self.page == nil && self.pageQuery == nil ? [] : DashboardHeaders.all
        if let allow { fields.append(("allow", allow)) }
        // A response to HEAD has the `Content-Length` of the GET response but no body.
        self.output.appendHead(
            status: status, type: type, .length(bytes.count), isLast: !self.isKeptAlive,
            fields: fields, body: self.isHead ? [] : bytes)
        self.writeEnd(releasing: isCharged ? bytes.count : 0)
    }

    /// Ends the response, of which `chargedBytes` count toward the memory quota until it is written.
    ///
    /// The next request is parsed only after the response has been fully written to the socket.
    private func writeEnd(releasing chargedBytes: Int = 0) {
        self.currentRequestID += 1
        // The next input may be malformed, and its error response needs a body.
        self.isHead = false
        self.mayHaveSideEffects = false
        self.cancelHandler = nil
        self.releaseBodyBytes()
        self.releaseResources()
        self.phase = .draining
        self.waitForClient()
        self.flush(releasing: chargedBytes) { isWritten in
            guard isWritten, case .draining = self.phase, self.isKeptAlive else {
                return self.close()
            }
            self.phase = .idle
            self.gate?.resume()
        }
    }

    private func handleTimeout() {
        guard case .responding(let request) = self.phase else { return self.close() }
        self.record(.noAnswer)
        self.isKeptAlive = false
        self.abandon()
        self.cancelHandler?()
        // Canceling may have made the handler respond.
        if case .responding = self.phase { self.fail(request.timeoutFailure) }
    }

    // MARK: - Channel

    /// Passes the encoded output to the channel.
    private func flush() {
        guard let bytes = self.output.take() else { return }
        self.gate?.context?.writeAndFlush(NIOAny(bytes), promise: nil)
    }

    /// Passes the encoded output to the channel, and waits until all output is in the socket.
    ///
    /// It then releases `chargedBytes` of the memory quota and calls `completion`, whose argument
    /// is `false` if the write failed.
    private func flush(releasing chargedBytes: Int, completion: @escaping (Bool) -> Void) {
        func finish(_ isWritten: Bool) {
            if chargedBytes > 0 { self.server.release(chargedBytes, .bytes, from: self.peer) }
            completion(isWritten)
        }
        let bytes = self.output.take() ?? ByteBuffer()
        guard let context = self.gate?.context else { return finish(false) }
        let written = context.eventLoop.makePromise(of: Void.self)
        context.writeAndFlush(NIOAny(bytes), promise: written)
        written.futureResult.assumeIsolated().whenComplete { finish((try? $0.get()) != nil) }
    }

    func close() {
        self.tearDown()
        self.gate?.context?.close(promise: nil)
    }

    /// Cancels the current request, and releases its timer and quotas.
    ///
    /// Repeated calls have no effect.
    func tearDown() {
        self.abandon()
        if case .streaming(let writer) = self.phase {
            self.server.release(writer.unsent.count, .bytes, from: self.peer)
            (writer.unsent, writer.refill) = ([], nil)
        }
        self.phase = .closed
        self.idleTag = 0
        self.releaseBodyBytes()
        self.releaseResources()
        self.timer.take()?.invalidate()
        let cancel = self.cancelHandler
        self.cancelHandler = nil
        cancel?()
    }
}
