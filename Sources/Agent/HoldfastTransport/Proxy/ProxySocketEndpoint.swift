internal import Glibc
internal import HoldfastListeners
internal import NIOCore

/// A stream endpoint that is backed by the socket of a client or a job.
///
/// It uses credit-based flow control: it reads only as many bytes as its peer has granted, and
/// grants credit from the host's ``ProxyStreamResourceLimits``. Each direction closes independently.
/// A client reads an end of file only if the job has closed the connection itself (C43). Any other end
/// is a reset, which a client of a Unix socket gets through `UnreadByte`.
final class ProxySocketEndpoint: ChannelDuplexHandler, ProxyStreamEndpoint {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// The proxy's knowledge of the remote end's close of the socket.
    private enum Closure {
        case notSeen
        case awaitingJudge
        case deliberate
        case byDeath
    }

    /// The minimum credit that is required to read from the socket, in bytes.
    private static let minimumReadBytes = ProxyStreamFrame.initialWindow / 4
    /// The window size that a stream requests when it opens, in bytes.
    ///
    /// Smaller windows grow quickly, and larger ones slowly.
    private static let openingWindow = 64 * 1024
    /// The maximum number of unsent bytes in the kernel buffer of a TCP socket.
    private static let maxKernelUnsentBytes = 256 * 1024
    /// How long a TCP client may keep its side open after a whole answer from a run that is over.
    private static let lingerTime = TimeAmount.seconds(30)

    var peer: (any ProxyStreamEndpoint)?
    /// Called with whether the job accepted the connection.
    ///
    /// Set only while a client's connection attempt is pending.
    var onConnectResult: ((_ isAccepted: Bool) -> Void)?
    /// Called when a client that has named a key is connected, or else with the reason for its refusal.
    var onVerdict: ((_ refusal: ClientRefusal?, _ hasTimedOut: Bool) -> Void)?
    /// The bytes to send to the peer before any data from the socket.
    var header: ByteBuffer?
    /// Whether the route decides `header`, because the job has no listener on this host.
    var followsRoute = false
    let arrival = NIODeadline.now()
    /// Whether the client receives a length before each chunk, and a zero length at the end.
    var isFramed = false
    /// Whether the socket is connected to a job instead of a client.
    var isJob = false
    /// Whether a reset by the job can discard a part of its answer, which is so for TCP.
    var losesOutputOnReset = false
    /// The job's share of the stream budget.
    ///
    /// It must be set before the stream opens.
    var share = ProxyStreamResourceLimits.JobShare()
    var onClose: (() -> Void)?
    /// Returns whether data read from this socket may still be forwarded.
    var mayForward: () -> Bool = { true }
    /// The judge of a job's end of file.
    ///
    /// Without one, every end of file is forwarded.
    var judge: ClosureJudge?
    /// The reader of a Unix client, which replaces NIO's reads until the answer is complete.
    private(set) var unreadByte: UnreadByte?

    private let budget: ProxyStreamResourceLimits
    private var context: ChannelHandlerContext?
    private(set) var isOpen = false
    private(set) var isClosed = false
    /// The frames produced before the stream opened.
    ///
    /// NIO reads a socket on its own once the remote end has closed it.
    private var earlyFrames: [ProxyStreamFrame] = []
    /// The number of bytes that may still be read from the socket.
    private var credit = ProxyStreamFrame.initialWindow
    /// The number of bytes read from the socket since the last call to `releaseUnusedCredit`.
    private var recentBytes = 0
    /// A duplicate of the socket's descriptor, which stays open while the kernel still holds unread
    /// bytes before EOF.
    private var drainSocket: CInt?
    /// The keeper's copy of `drainSocket`, if it has one.
    private var drainReference: DescriptorDisposalClient.Reference?

    /// The flow control window, in bytes.
    ///
    /// It is the sum of the peer's credit, the bytes in flight, the buffered bytes and
    /// `writtenBytes`.
    private var window = ProxyStreamFrame.initialWindow
    /// The bytes that are waiting for the current write to finish.
    private var unsent = ByteBuffer()
    /// The total size of `unsent` and all pending writes, in bytes.
    private var bufferedBytes = 0
    /// The number of bytes written to the socket for which the peer has not been granted new credit
    /// yet.
    private var writtenBytes = 0
    private var pendingWrites = 0
    /// Whether the socket had an error, in which case EOF does not mean that the input is complete.
    private var hasFailed = false
    /// Whether the job has closed its socket without reading all input.
    ///
    /// Its output is still readable.
    private var wasReset = false
    private var isFlushDue = false
    /// Whether NIO is writing to a job.
    ///
    /// It reads then only after an error, just before it closes the channel.
    private var isFlushingToJob = false
    private var wantsToRead = true
    private var hasSentEnd = false
    /// Whether the other end has closed the stream deliberately.
    private(set) var hasReceivedEnd = false
    private var isHoldingByte = false
    private var closure = Closure.notSeen
    /// Whether all bytes before the end of file have been forwarded.
    private var hasReadAll = false
    /// Whether the peer has aborted the stream, which is reset once the client has the earlier bytes.
    private var isCut = false

    /// Creates an endpoint that is not attached to a channel yet.
    init(budget: ProxyStreamResourceLimits) { self.budget = budget }

    /// Adds this endpoint to `channel` as its last handler, and configures the socket.
    func attach(to channel: any Channel, isUnixClient: Bool = false) throws {
        if isUnixClient {
            self.unreadByte = try UnreadByte(of: channel)
            self.unreadByte?.notify(self.resumeReading)
            self.isHoldingByte = true
        }
        let this = NIOLoopBound(self, eventLoop: channel.eventLoop)
        try CloseOnErrorReceiveBufferAllocator.install(
            on: channel, readBytes: ProxyStreamFrame.maxDataBytes,
            readLimit: { this.value.readLimit(of: $0) },
            onError: { this.value.didSeeError() })
        try PassedDescriptorDefense.protectReads(of: channel) { this.value.hasFailed = true }
        try channel.pipeline.syncOperations.addHandler(self)
        // Set this now, so that the connection is also reset if this process dies.
        channel.setResetOnClose(true)
        try channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: true)
        // A Unix socket rejects this option, but its buffer is small anyway.
        try? channel.syncOptions?.setOption(
            .tcpOption(.notSentLowWatermark), value: Self.maxKernelUnsentBytes)
    }

    /// Opens the stream and starts forwarding data.
    func open() {
        self.isOpen = true
        self.onVerdict.take()?(nil, false)
        self.grant(window: Self.openingWindow)
        if let header = self.header.take() { self.forwardData(header) }
        for frame in exchange(&self.earlyFrames, with: []) { self.forward(frame) }
        self.resumeReading()
    }

    private func forward(_ frame: ProxyStreamFrame) {
        guard self.isOpen else { return self.earlyFrames.append(frame) }
        guard self.mayForward() else { return self.reset() }
        self.peer?.handle(frame)
    }

    private func didSeeError() {
        if self.isJob { self.wasReset = true } else { self.hasFailed = true }
    }

    private var mayLackOutput: Bool { self.wasReset && self.losesOutputOnReset }
    private var hasRunEnded: Bool { self.judge?.hasExitedCleanly != nil }

    // MARK: Frames from the peer

    func handle(_ frame: ProxyStreamFrame) {
        switch frame {
        case .open, .attach, .api: self.reset()
        case .accepted: self.onConnectResult.take()?(true)
        // A run that has ended must not receive more data (C10), and the kernel would drop its answer.
        case .data(let bytes) where self.hasRunEnded || self.context == nil:
            self.peer?.handle(.grantCredit(bytes.readableBytes))
        case .endOfStream where self.hasRunEnded, .responseComplete: break
        case .data(let bytes): self.enqueue(bytes)
        case .grantCredit(let count):
            self.credit += count
            if !self.isClosed { self.budget.scheduleReclaim(self) }
            self.resumeReading()
        case .releaseCredit(let count):
            let unused = count + exchange(&self.writtenBytes, with: 0)
            self.window = self.budget.resize(self.window, to: 0, unused: unused, in: self.share)
        case .endOfStream:
            self.writeUnsent()
            if self.isFramed { self.write(ByteBuffer(integer: UInt32(0)), payloadBytes: 0) }
            self.scheduleFlush()
            self.hasReceivedEnd = true
            self.closeOutputIfDrained()
        case .reset:
            self.peer = nil
            if let onConnectResult = self.onConnectResult.take() { return onConnectResult(false) }
            self.isCut = !self.hasReceivedEnd
            // Flush first, because a job that rejects a request may have sent an error message.
            self.writeUnsent()
            self.context?.flush()
            guard !self.isCut || !self.isJob else { return self.reset() }
            self.closeOutputIfDrained()
            // The client may read only after it has written all of its request.
            self.resumeReading()
        }
    }

    /// Queues data for writing, coalescing chunks in one buffer.
    ///
    /// Each separate write uses memory that the window does not account for.
    private func enqueue(_ bytes: ByteBuffer) {
        guard self.context != nil, !self.isClosed else { return }
        let count = bytes.readableBytes
        self.countBuffered(count)
        // Copy a small chunk, so that it does not retain the large buffer that it was read into.
        if self.unsent.readableBytes == 0, bytes.storageCapacity <= 2 * count {
            self.unsent = bytes
        } else {
            self.unsent.writeImmutableBuffer(bytes)
        }
        self.scheduleFlush()
    }

    private func countBuffered(_ count: Int) {
        self.bufferedBytes += count
        self.budget.addBuffered(count)
    }

    private func scheduleFlush() {
        guard let context, !exchange(&self.isFlushDue, with: true) else { return }
        context.eventLoop.assumeIsolated().execute {
            self.isFlushDue = false
            if self.pendingWrites == 0 { self.writeUnsent() }
            self.isFlushingToJob = self.isJob
            self.context?.flush()
            self.isFlushingToJob = false
        }
    }

    private func writeUnsent() {
        let count = self.unsent.readableBytes
        guard count > 0 else { return }
        if self.isFramed { self.write(ByteBuffer(integer: UInt32(count)), payloadBytes: 0) }
        self.write(exchange(&self.unsent, with: ByteBuffer()), payloadBytes: count)
    }

    private func write(_ bytes: ByteBuffer, payloadBytes: Int) {
        guard let context else { return }
        self.pendingWrites += 1
        context.write(Self.wrapOutboundOut(bytes)).assumeIsolated().whenSuccess {
            self.pendingWrites -= 1
            guard !self.isClosed else { return }
            self.countBuffered(-payloadBytes)
            self.writtenBytes += payloadBytes
            if self.writtenBytes >= self.window / 4 {
                let growth =
                    self.window < Self.openingWindow ? 3 * self.writtenBytes : self.writtenBytes / 8
                self.grant(window: self.window + growth)
            }
            if self.unsent.readableBytes > 0 { self.scheduleFlush() }
            self.closeOutputIfDrained()
        }
    }

    /// Resizes the window and grants all of its free space to the peer as credit.
    private func grant(window wanted: Int) {
        guard !self.isClosed else { return }
        let (before, written) = (self.window, exchange(&self.writtenBytes, with: 0))
        self.window = self.budget.resize(before, to: wanted, unused: written, in: self.share)
        let count = written + self.window - before
        if count > 0 { self.peer?.handle(.grantCredit(count)) }
    }

    /// Closes the socket's output once the peer has finished sending and all data is written.
    private func closeOutputIfDrained() {
        let isDone = self.hasSentEnd || self.peer == nil
        guard let context else { return isDone ? self.tearDown() : () }
        guard self.pendingWrites == 0 else { return }
        guard !self.isCut else { return self.resetOnceDelivered() }
        guard self.hasReceivedEnd else { return }
        context.channel.setResetOnClose(false)
        // TCP answers input after a close with a reset, which drops what the client has not received.
        if isDone, !self.hasSentEnd, !self.isJob, context.localAddress?.port != nil {
            let timer = context.eventLoop.scheduleTask(in: Self.lingerTime) {
                [channel = context.channel] in
                channel.close(promise: nil)
            }
            context.channel.closeFuture.whenComplete { _ in timer.cancel() }
            return context.close(mode: .output, promise: nil)
        }
        if isDone { self.unreadByte?.discardInput() } else { self.unreadByte?.release() }
        let wasHolding = exchange(&self.isHoldingByte, with: false)
        context.close(mode: isDone ? .all : .output, promise: nil)
        if wasHolding, !isDone { self.resumeReading() }
    }

    /// Resets a client once its TCP has acknowledged all bytes, because a reset discards the others.
    private func resetOnceDelivered(nextDelay: TimeAmount = .milliseconds(1)) {
        guard let context, !self.isClosed else { return }
        var count: CInt = 0
        if context.localAddress?.port != nil {
            _ = try? context.channel.withSocketDescriptor { ioctl($0, UInt(TIOCOUTQ), &count) }
        }
        guard count > 0 else { return self.reset() }
        context.eventLoop.assumeIsolated().scheduleTask(in: nextDelay) {
            self.resetOnceDelivered(nextDelay: min(nextDelay * 2, .seconds(1)))
        }
    }

    /// Notes the exit of the job's run, after which the stream only delivers what the job has written.
    func runDidExit(isClean: Bool) {
        guard let judge, !self.hasRunEnded else { return }
        judge.runDidExit(isClean: isClean)
        if self.hasSentEnd { self.reset() }
    }

    /// Ends the stream because the run's host is lost, unless the client only has yet to read a whole answer.
    func abort() {
        guard !self.isJob, self.hasReceivedEnd else { return self.reset() }
        self.peer?.handle(.reset)
        self.handle(.reset)
    }

    /// Turns away a client whose stream has not opened.
    func refuse(_ refusal: ClientRefusal?, hasTimedOut: Bool = false) {
        if let refusal { self.onVerdict.take()?(refusal, hasTimedOut) }
        self.reset()
    }

    /// Aborts the stream immediately at both endpoints.
    func reset() {
        self.context?.channel.setResetOnClose(true)
        self.tearDown()
        self.context?.close(promise: nil)
    }

    private func tearDown() {
        (self.isClosed, self.earlyFrames, self.unsent) = (true, [], ByteBuffer())
        self.closeDrainSocket()
        self.countBuffered(-self.bufferedBytes)
        self.window = self.budget.resize(self.window, to: 0, unused: self.window, in: self.share)
        self.budget.cancelReclaim(self)
        self.peer.take()?.handle(.reset)
        self.onVerdict = nil
        self.onConnectResult.take()?(false)
        self.onClose.take()?()
    }

    // MARK: Input from the socket

    func resumeReading() {
        guard self.isOpen, !self.isClosed else { return }
        // Input that nobody wants is read and dropped.
        if self.peer == nil { self.credit = ProxyStreamFrame.maxDataBytes }
        guard self.drainSocket == nil, !self.isHoldingByte else { return self.readDirectly() }
        guard self.wantsToRead, self.credit >= Self.minimumReadBytes else { return }
        // NIO loses a read that is requested before the channel is active, and asks again then.
        guard self.context?.channel.isActive == true else { return }
        self.wantsToRead = false
        self.context?.read()
    }

    private func forwardData(_ bytes: ByteBuffer) {
        self.credit -= bytes.readableBytes
        self.recentBytes += bytes.readableBytes
        self.forward(.data(bytes))
    }

    /// Releases to the peer any credit that exceeds the number of bytes read since the last call.
    func releaseUnusedCredit() {
        let kept = max(ProxyStreamFrame.initialWindow, exchange(&self.recentBytes, with: 0))
        if self.credit > kept {
            let count = exchange(&self.credit, with: kept) - kept
            self.peer?.handle(.releaseCredit(count))
        }
        if self.credit > ProxyStreamFrame.initialWindow, !self.isClosed {
            self.budget.scheduleReclaim(self)
        }
    }

    /// Returns the maximum size of NIO's next read, in bytes.
    ///
    /// After the remote end closes its side, NIO reads the socket to EOF regardless of
    /// backpressure, which can be megabytes. NIO treats a limit of 0 as EOF. The unread bytes stay
    /// in the kernel, and `readDirectly` reads them from a duplicate descriptor as credit
    /// arrives.
    private func readLimit(of socket: CInt) -> Int {
        if self.isFlushingToJob { self.didSeeError() }
        guard self.isHoldingByte || self.isFlushingToJob || self.credit < Self.minimumReadBytes
        else { return self.credit }
        guard !self.hasFailed, !self.isClosed, self.drainSocket == nil else { return 0 }
        var byte: UInt8 = 0
        let count =
            self.unreadByte?.availableBytes(in: socket)
            ?? recv(socket, &byte, 1, CInt(MSG_PEEK | MSG_DONTWAIT))
        // After a failed write, NIO would not report the end of file.
        if count > 0 || self.isFlushingToJob, self.budget.addSocket(quarters: 3) {
            let duplicate = fcntl(socket, F_DUPFD_CLOEXEC, 0)
            if duplicate >= 0 { self.drainSocket = duplicate } else { self.budget.removeSocket() }
            self.drainReference = self.drainSocket.flatMap(DescriptorDisposalClient.reference)
        }
        self.hasFailed = count != 0 && self.drainSocket == nil
        return 0
    }

    /// Reads without NIO, from the drain socket or through `unreadByte`.
    private func readDirectly() {
        while self.drainSocket != nil || self.isHoldingByte, !self.isClosed,
            self.credit >= Self.minimumReadBytes
        {
            guard let bytes = self.readBytes(upTo: min(self.credit, ProxyStreamFrame.maxDataBytes))
            else {
                return self.reset()
            }
            guard bytes.readableBytes == 0 else {
                self.forwardData(bytes)
                continue
            }
            guard self.drainSocket != nil else { return }
            self.closeDrainSocket()
            return self.didReadAll()
        }
    }

    private func readBytes(upTo size: Int) -> ByteBuffer? {
        guard let socket = self.drainSocket, !self.isHoldingByte else {
            return self.unreadByte?.read(upTo: size, from: self.drainSocket)
        }
        var bytes = ByteBuffer()
        var count = 0
        bytes.writeWithUnsafeMutableBytes(minimumWritableBytes: size) {
            errno = 0
            count = PassedDescriptorDefense.receive(
                from: socket, into: .init(rebasing: $0[..<size]))
            if count < 0, errno == ECONNRESET, self.isJob { (count, self.wasReset) = (0, true) }
            return max(0, count)
        }
        return count < 0 ? nil : bytes
    }

    private func closeDrainSocket() {
        guard let socket = self.drainSocket.take() else { return }
        Glibc.close(socket)
        self.drainReference = nil
        self.budget.removeSocket()
    }

    /// Notes that the remote end has closed the socket, although the kernel may still have its bytes.
    private func didSeeClosure() {
        guard self.closure == .notSeen else { return }
        guard let judge else { return self.closure = .deliberate }
        self.closure = .awaitingJudge
        judge.judge { isClosedByJob in
            guard !self.isClosed else { return }
            self.closure = isClosedByJob ? .deliberate : .byDeath
            if self.hasReadAll {
                self.endInput()
            } else if isClosedByJob, !self.mayLackOutput, self.drainSocket != nil {
                self.forward(.responseComplete)
            }
        }
    }

    private func didReadAll() {
        guard !self.hasReadAll else { return }
        self.didSeeClosure()
        self.hasReadAll = true
        self.endInput()
    }

    private func endInput() {
        guard self.closure != .awaitingJudge, !self.isClosed else { return }
        guard self.closure == .deliberate, !self.mayLackOutput else { return self.reset() }
        self.hasSentEnd = true
        self.forward(.endOfStream)
        if self.hasRunEnded { self.reset() } else { self.closeOutputIfDrained() }
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        let hasWrittenAll = self.hasReceivedEnd && self.pendingWrites == 0
        if let socket = self.drainSocket, self.isOpen, self.peer != nil {
            // Closing the channel did not send EOF, because the duplicate descriptor is still open.
            if hasWrittenAll { shutdown(socket, CInt(SHUT_WR)) }
            // The client may read only after it has written all of its request.
            if self.isJob, self.bufferedBytes > 0 {
                self.peer?.handle(.grantCredit(self.bufferedBytes))
            }
            self.didSeeClosure()
            return self.resumeReading()
        }
        // If the output was already closed, NIO reports the end of input only by closing the
        // channel.
        if hasWrittenAll, self.drainSocket == nil, !self.hasFailed, !self.isClosed {
            self.didReadAll()
        }
        let awaitsJudge = self.closure == .awaitingJudge && self.hasReadAll && self.peer != nil
        if !awaitsJudge { self.tearDown() }
    }

    func read(context: ChannelHandlerContext) {
        guard !self.isFlushingToJob else { return context.read() }
        self.wantsToRead = true
        self.resumeReading()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.forwardData(Self.unwrapInboundIn(data))
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case .inputClosed? = event as? ChannelEvent, !self.hasReadAll else { return }
        guard !self.hasFailed else { return self.reset() }
        guard self.drainSocket != nil else { return self.didReadAll() }
        self.didSeeClosure()
        self.resumeReading()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { self.reset() }
}

extension Channel {
    func setResetOnClose(_ isEnabled: Bool) {
        _ = (self as? any SocketOptionProvider)?.setSoLinger(
            linger(l_onoff: isEnabled ? 1 : 0, l_linger: 0))
    }
}
