internal import Glibc
internal import NIOCore

/// The socket of a client or a job, as one end of a stream.
///
/// It reads only while less than a window of its bytes is unwritten at the other end. Either direction
/// ends by itself; what is cut short ends with a reset, so that nobody takes it for whole.
final class SocketEnd: ChannelDuplexHandler, StreamEnd {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    var other: (any StreamEnd)?
    /// Of a client that waits: is told whether the job took the connection.
    var onAnswer: ((_ isAccepted: Bool) -> Void)?
    /// Whether the client is told when the stream opens, and the length of each piece, 0 at the end.
    var isFramed = false
    var onClose: (() -> Void)?
    /// Whether what this socket says may still be passed on.
    var maySpeak: () -> Bool = { true }

    private var context: ChannelHandlerContext?
    private(set) var isOpen = false
    private(set) var isClosed = false
    /// What came before the stream was open: NIO reads all of a socket whose other side has ended.
    private var early: [Flow]
    private var unwritten = 0
    /// Bytes that were written here, and of which the other end doesn't know that.
    private var written = 0
    private var pendingWrites = 0
    /// Whether the socket had an error, after which its end is not that of what it had to say.
    private var isBroken = false
    private var isFlushDue = false
    private var wantsToRead = true
    private var (hasSaidAll, hasHeardAll) = (false, false)

    /// - Parameter header: What the other end gets before the bytes of this one.
    init(header: ByteBuffer? = nil) { self.early = header.map { [.data($0)] } ?? [] }

    /// Becomes the last handler of a channel.
    func attach(to channel: any Channel) throws {
        let this = NIOLoopBound(self, eventLoop: channel.eventLoop)
        try EndedByError.guarding(channel, readBytes: Flow.dataBytes) { this.value.isBroken = true }
        try channel.pipeline.syncOperations.addHandler(self)
        // So it ends with a reset also if this process dies.
        channel.endWithReset(true)
        try channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: true)
    }

    /// Lets bytes flow.
    func open() {
        self.isOpen = true
        if self.isFramed { self.write(ByteBuffer(string: "\n")) }
        for flow in self.early { self.say(flow) }
        self.early = []
        self.readOn()
    }

    private func say(_ flow: Flow) {
        guard self.isOpen else { return self.early.append(flow) }
        guard self.maySpeak() else { return self.cut() }
        if case .data(let bytes) = flow { self.unwritten += bytes.readableBytes }
        self.other?.take(flow)
    }

    private func readOn() {
        guard self.wantsToRead, self.isOpen, self.unwritten < Flow.window else { return }
        self.wantsToRead = false
        self.context?.read()
    }

    // MARK: From the other end

    func take(_ flow: Flow) {
        switch flow {
        case .open: self.cut()
        case .accepted: self.onAnswer.take()?(true)
        case .data(let bytes):
            if self.isFramed { self.write(ByteBuffer(integer: UInt32(bytes.readableBytes))) }
            self.write(bytes)
        case .took(let count):
            self.unwritten -= min(count, self.unwritten)
            self.readOn()
        case .end:
            if self.isFramed { self.write(ByteBuffer(integer: UInt32(0))) }
            self.hasHeardAll = true
            self.finish()
        case .cut:
            self.other = nil
            if let onAnswer = self.onAnswer.take() { return onAnswer(false) }
            // An answer that is whole is still written.
            guard !self.hasHeardAll else { return self.finish() }
            // A job that refuses a request may have said why.
            self.context?.flush()
            self.cut()
        }
    }

    private func write(_ bytes: ByteBuffer) {
        guard let context else { return }
        let count = bytes.readableBytes
        self.pendingWrites += 1
        // A small piece must not keep the large buffer that it was read into.
        let isWasteful = self.pendingWrites > 4 && bytes.storageCapacity > 4 * count
        context.write(
            Self.wrapOutboundOut(isWasteful ? ByteBuffer(bytes: bytes.readableBytesView) : bytes)
        )
        .assumeIsolated().whenSuccess {
            self.pendingWrites -= 1
            self.written += count
            if self.written >= Flow.window / 4 {
                self.other?.take(.took(exchange(&self.written, with: 0)))
            }
            self.finish()
        }
        guard !exchange(&self.isFlushDue, with: true) else { return }
        context.eventLoop.assumeIsolated().execute {
            self.isFlushDue = false
            self.context?.flush()
        }
    }

    /// Passes the end of the other side on, once all before it is written.
    private func finish() {
        guard self.hasHeardAll, self.pendingWrites == 0 else { return }
        self.context?.channel.endWithReset(false)
        self.context?.close(
            mode: self.hasSaidAll || self.other == nil ? .all : .output, promise: nil)
    }

    /// Ends the stream of a run that is over; an answer that is whole is still written.
    func outlive() {
        guard self.hasHeardAll else { return self.cut() }
        self.other?.take(.cut)
        self.take(.cut)
    }

    /// Ends the stream at once, at both ends.
    func cut() {
        self.context?.channel.endWithReset(true)
        self.end()
        self.context?.close(promise: nil)
    }

    private func end() {
        (self.isClosed, self.early) = (true, [])
        self.other.take()?.take(.cut)
        self.onAnswer.take()?(false)
        self.onClose.take()?()
    }

    // MARK: From the socket

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        // NIO tells of the second end of a socket only by closing it.
        if self.hasHeardAll, self.pendingWrites == 0, !self.hasSaidAll, !self.isBroken,
            !self.isClosed
        {
            self.say(.end)
        }
        self.end()
    }

    func read(context: ChannelHandlerContext) {
        self.wantsToRead = true
        self.readOn()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.say(.data(Self.unwrapInboundIn(data)))
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case .inputClosed? = event as? ChannelEvent else { return }
        guard !self.isBroken else { return self.cut() }
        self.hasSaidAll = true
        self.say(.end)
        self.finish()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { self.cut() }
}

extension Channel {
    func endWithReset(_ isSo: Bool) {
        _ = (self as? any SocketOptionProvider)?.setSoLinger(
            linger(l_onoff: isSo ? 1 : 0, l_linger: 0))
    }
}
