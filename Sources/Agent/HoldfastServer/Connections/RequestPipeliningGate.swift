internal import Glibc
internal import HoldfastAPI
internal import HoldfastListeners
internal import NIOCore

/// The channel handler of a connection, which applies backpressure by parsing one request at a
/// time.
///
/// The parser never sees the next request before the previous response has been written to the
/// socket. Pipelined requests therefore wait as unparsed bytes: one read in this handler, and the
/// rest in the kernel. The gate parses only when ``FairRequestScheduler`` calls it, so writing a
/// response never starts the next request on the same stack.
final class RequestPipeliningGate: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer

    /// The size of one read from the socket, in bytes.
    static let readBytes = 8 * 1024
    /// The maximum number of unparsed bytes, which only a client that has half-closed its socket
    /// can reach.
    ///
    /// SwiftNIO reads such a socket to its end regardless of backpressure.
    private static let inputLimit = 256 * 1024
    /// The maximum number of heads and body pieces that one call to `parse` handles.
    private static let partLimit = 128

    private(set) var context: ChannelHandlerContext?
    private let connection: APIConnection
    private let parser = RequestParser()
    private var input = ByteBuffer()
    private var isReadPending = false
    /// Whether `parse` is running or is queued in the scheduler.
    private var isScheduled = false
    private var hasRead = false
    /// Whether the connection has left HTTP, so that its input goes to the next handler.
    private var isBypassed = false

    init(for connection: APIConnection) { self.connection = connection }

    /// Appends this handler and the parser to a pipeline.
    func install(in pipeline: ChannelPipeline) throws {
        try pipeline.syncOperations.addHandler(self)
        try self.parser.install(
            in: pipeline, maxFieldCount: self.connection.server.limits.maxHeaderCount)
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        self.connection.attach(to: self)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.connection.detach()
        self.context = nil
    }

    func channelInactive(context: ChannelHandlerContext) {
        // Free the input now. Handlers are removed only after this event loop iteration, in which
        // a thousand more clients may disconnect. The decoder keeps at most one head until then.
        self.input = ByteBuffer()
        self.connection.tearDown()
        context.fireChannelInactive()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        // The decoder would stop at the end of the input, although this handler still has some.
        if self.isBypassed { context.fireUserInboundEventTriggered(event) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        self.connection.handleChannelError()
    }

    func read(context: ChannelHandlerContext) {
        self.isReadPending = self.input.readableBytes > 0
        if !self.isReadPending { context.read() }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard context.channel.isActive else { return }
        guard !self.isBypassed else { return context.fireChannelRead(data) }
        let connection = self.connection
        guard self.input.readableBytes < Self.inputLimit else { return connection.close() }
        // Copying the bytes lets SwiftNIO reuse its receive buffer.
        self.input.discardReadBytes()
        self.input.writeImmutableBuffer(Self.unwrapInboundIn(data))
        let isFirst = !exchange(&self.hasRead, with: true)
        guard connection.acceptsInput, !exchange(&self.isScheduled, with: true) else { return }
        // A health check is cheap and must not wait behind a flood of requests from the same user.
        if isFirst, let prefix = connection.server.router.healthCheckPrefix,
            self.input.readableBytesView.starts(with: prefix)
        {
            return self.parse()
        }
        connection.server.scheduler.run(for: connection.peer.quotaID) { self.parse() }
    }

    /// Schedules parsing of the buffered input, or resumes reading if there is none.
    ///
    /// It never calls the parser directly.
    func resume() {
        guard !self.isScheduled else { return }
        if self.input.readableBytes == 0 {
            // An empty buffer still retains its storage.
            self.input = ByteBuffer()
            if exchange(&self.isReadPending, with: false) { self.context?.read() }
        } else if self.connection.acceptsInput {
            self.isScheduled = true
            self.connection.server.scheduler.enqueue(for: self.connection.peer.quotaID) {
                self.parse()
            }
        }
    }

    /// Passes all further input to `handler`.
    ///
    /// - Throws: An error if the channel has closed, or if the client sent data too early.
    func bypass(to handler: ChannelSplice) throws {
        guard let context = self.context, self.input.readableBytes == 0 else {
            throw ChannelError.ioOnClosedChannel
        }
        let options = context.channel.syncOptions
        try options?.setOption(.recvAllocator, value: AdaptiveRecvByteBufferAllocator())
        try PassedDescriptorDefense.protectReads(of: context.channel)
        // The connection has no timeout, so only these detect a client machine that has vanished.
        try? options?.setOption(.socketOption(.so_keepalive), value: 1)
        for (option, seconds) in [(TCP_KEEPIDLE, 15), (TCP_KEEPINTVL, 5)] {
            try? options?.setOption(.tcpOption(.init(rawValue: option)), value: .init(seconds))
        }
        try context.pipeline.syncOperations.addHandler(handler, position: .after(self))
        self.isBypassed = true
        self.resume()
    }

    /// Parses at most one request.
    private func parse() {
        var budget = Self.partLimit
        while budget > 0, self.input.readableBytes > 0, self.connection.acceptsInput {
            guard let count = self.parseNextPiece() else { break }
            budget -= max(1, count)
        }
        self.isScheduled = false
        self.resume()
    }

    /// Passes the next piece of input through the parser to the connection.
    ///
    /// - Returns: The number of parts in it, or `nil` if the request is complete or was rejected.
    private func parseNextPiece() -> Int? {
        let connection = self.connection
        let length = min(self.parser.pieceLength(of: self.input), Self.readBytes)
        let isHead = self.parser.isAtHead
        guard !isHead || connection.admitFraming(length),
            let piece = self.input.readSlice(length: length)
        else { return nil }
        self.context?.fireChannelRead(NIOAny(piece))
        let parts = self.parser.takeParts()
        var framingBytes = isHead ? 0 : length
        for part in parts {
            guard connection.acceptsInput else { return nil }
            switch part {
            case .head(let head): connection.receive(head)
            case .body(let bytes):
                framingBytes -= bytes.readableBytes
                connection.receive(bytes.readableBytesView)
            case .end:
                if connection.admitFraming(framingBytes) { connection.receiveEnd() }
                return nil
            case .malformed:
                connection.rejectMalformedRequest()
                return nil
            }
        }
        return connection.acceptsInput && connection.admitFraming(framingBytes) ? parts.count : nil
    }
}
