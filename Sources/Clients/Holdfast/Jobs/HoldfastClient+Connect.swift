internal import Glibc
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastJSON
internal import HoldfastSystem
internal import NIOCore
internal import NIOPosix

extension HoldfastClient {
    /// Connects to the `port` or `socket` of a job on any host, and starts the job if it is on demand.
    ///
    /// A stored template starts its key. The call waits up to the `timeout` of the job's port. The
    /// connection never leads to the process of another key. An end of file means that the job has closed
    /// it, and after any other end a read fails with `ECONNRESET`.
    ///
    ///     let socket = FileHandle(fileDescriptor: try await holdfast.connect("customer@7"), closeOnDealloc: true)
    ///     try socket.write(contentsOf: Data("order 10\n".utf8))
    ///
    /// - Parameter key: The key of the job.
    /// - Returns: The descriptor of a connected, blocking stream socket, which the caller must close.
    /// - Throws: ``HoldfastError/Code/notFound`` if there is no such job or template;
    ///   ``HoldfastError/Code/notPermitted`` if the user has no grant; ``HoldfastError/Code/conflict`` if
    ///   the job is stopped or has no port; ``HoldfastError/Code/notReady`` if it has failed to start or was
    ///   not ready in time; ``HoldfastError/Code/unavailable`` if there is no quorum or the template is full.
    public func connect(_ key: String) async throws(HoldfastError) -> CInt {
        try await self.connect(key, isFramed: false, timeout: nil)
    }

    /// Connects through the agent's shared socket, whose protocol `JobSocketDirectory` describes.
    package func connect(_ key: String, isFramed: Bool, timeout: Duration?)
        async throws(HoldfastError) -> CInt
    {
        guard (try? Key(key)) != nil else {
            throw HoldfastError(
                .badRequest(
                    "cannot connect", why: "the key is invalid",
                    next: "use 1 to \(Limits.keyBytes) bytes without control characters"))
        }
        let path = JobSocketDirectory(beside: try self.findSocket()).anyJobSocketPath
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let (line, promise) = (key + (isFramed ? "\n" : "\traw\n"), loop.makePromise(of: CInt.self))
        let connecting = ClientBootstrap(group: loop)
            // The job's first bytes follow the reply, and must stay in the socket.
            .channelOption(.recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: 1))
            .channelOption(.maxMessagesPerRead, value: 1)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(
                        ConnectReplyHandler(line, promise))
                }
            }.connect(unixDomainSocketPath: path)
        connecting.cascadeFailure(to: promise)
        let timer = timeout.map {
            loop.scheduleTask(in: TimeAmount($0)) {
                promise.fail(
                    APIFailure(
                        status: 424, summary: "cannot reach '\(key)'",
                        why: "the job has not accepted the connection in time",
                        next: "see 'holdfast show \(shell: key)'", exit: .notRunning))
            }
        }
        promise.futureResult.whenComplete { _ in
            timer?.cancel()
            connecting.whenSuccess { $0.close(promise: nil) }
        }
        do {
            return try await withTaskCancellationHandler {
                try await promise.futureResult.get()
            } onCancel: {
                promise.fail(CancellationError())
            }
        } catch let failure as APIFailure {
            throw HoldfastError(failure)
        } catch {
            let failure =
                error is CancellationError ? .cancelled : HTTPExchange.connectFailure(error)
            throw HoldfastError(failure, of: Request("GET", path: ""), at: path)
        }
    }
}

/// Names a key on the shared socket, and yields a duplicate of the socket once the agent has connected it.
private final class ConnectReplyHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let line: String
    private let promise: EventLoopPromise<CInt>
    private var reply: [UInt8] = []

    init(_ line: String, _ promise: EventLoopPromise<CInt>) {
        (self.line, self.promise) = (line, promise)
    }

    func channelActive(context: ChannelHandlerContext) {
        context.writeAndFlush(NIOAny(ByteBuffer(string: self.line)), promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.reply += Self.unwrapInboundIn(data).readableBytesView
        guard self.reply.last == 0x0A else { return }
        guard self.reply.count == 1 else {
            return self.promise.completeWith(
                Result { throw try JSON.decode(ConnectionRefusal.self, from: self.reply).failure })
        }
        let duplicate = try? context.pipeline.syncOperations.withUnsafeTransportIfAvailable(
            of: CInt.self
        ) {
            fcntl($0, F_DUPFD_CLOEXEC, 0)
        }
        guard let duplicate, duplicate >= 0 else {
            return self.promise.fail(IOError(errnoCode: EMFILE, reason: "fcntl"))
        }
        _ = fcntl(duplicate, F_SETFL, 0)
        self.promise.succeed(duplicate)
        context.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) { self.promise.fail(ChannelError.eof) }
    func errorCaught(context: ChannelHandlerContext, error: any Error) { self.promise.fail(error) }
}
