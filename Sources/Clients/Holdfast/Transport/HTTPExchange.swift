internal import Glibc
internal import HoldfastCore
internal import HoldfastSystem
package import NIOCore
internal import NIOHTTP1
internal import NIOPosix
internal import SystemPackage

/// One HTTP request and its response, on a dedicated connection.
///
/// The connection closes when this object is deinitialized.
package final class HTTPExchange: Sendable {
    /// The TCP endpoint of an agent on another machine.
    package struct RemoteEndpoint: Sendable {
        package let host: String
        package let port: Int
        /// Creates the TLS handler for a connection.
        ///
        /// The caller supplies it because this library does not depend on TLS.
        package let makeTLSHandler: @Sendable () throws -> any ChannelHandler

        package init(
            host: String, port: Int,
            makeTLSHandler: @escaping @Sendable () throws -> any ChannelHandler
        ) {
            self.host = host
            self.port = port
            self.makeTLSHandler = makeTLSHandler
        }
    }

    private let channel: any Channel
    private let handler: NIOLoopBound<HTTPExchangeHandler>

    /// Takes over a channel, in the iteration of its event loop in which it has connected.
    ///
    /// The resolver may try several addresses at once, so each channel has its own handler.
    private init(_ channel: any Channel) throws {
        let handler = try channel.pipeline.syncOperations.handler(type: HTTPExchangeHandler.self)
        self.channel = channel
        self.handler = NIOLoopBound(handler, eventLoop: channel.eventLoop)
    }

    deinit { self.channel.close(promise: nil) }

    private static let maxConnectTimeout = Duration.seconds(5)
    private static let retryDelay = Duration.milliseconds(2)

    private static func connectTimeout(for request: Request) -> Duration {
        min(request.limited(request.timeout) ?? request.timeout, Self.maxConnectTimeout)
    }

    /// Connects to the agent and sends the request, without waiting for the response.
    ///
    /// The connection is retried while the agent's listen backlog is full.
    ///
    /// - Throws: `TransportFailure.connectFailed` or `.cancelled`. In both cases nothing was sent.
    package static func start(
        _ request: Request, at socket: String, or remote: RemoteEndpoint? = nil
    ) async throws(TransportFailure) -> HTTPExchange {
        // The process-wide event loop group starts on first use and needs no shutdown.
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let deadline = ContinuousClock.now + Self.connectTimeout(for: request)
        while true {
            do {
                return try await loop.flatSubmit {
                    Self.connect(request, at: socket, or: remote, on: loop)
                }.get()
            } catch {
                guard (error as? IOError)?.errnoCode == EAGAIN, .now < deadline else {
                    throw Self.connectFailure(error)
                }
            }
            do {
                try await Task.sleep(for: Self.retryDelay)
            } catch {
                throw .cancelled
            }
        }
    }

    /// Takes over a connection on which `request` has already been sent.
    ///
    /// - Throws: `TransportFailure.connectionLost` if the connection cannot be used.
    static func resume(
        _ request: Request, sentOn descriptor: CInt
    ) async throws(TransportFailure) -> HTTPExchange {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        do {
            return try await loop.flatSubmit {
                Self.bootstrap(request, on: loop) { SentRequest.DiscardingHandler() }
                    .withConnectedSocket(descriptor).flatMapThrowing { try HTTPExchange($0) }
            }.get()
        } catch {
            throw .connectionLost("\(error)")
        }
    }

    /// Opens the connection and sets up its pipeline.
    ///
    /// It must be called on `loop`.
    private static func connect(
        _ request: Request, at socket: String, or remote: RemoteEndpoint?, on loop: any EventLoop
    ) -> EventLoopFuture<HTTPExchange> {
        let bootstrap = Self.bootstrap(request, on: loop) {
            try remote?.makeTLSHandler()
                ?? AbstractSocketBindHandler(lockingFor: request.lockHolder)
        }
        let connecting =
            remote.map { bootstrap.connect(host: $0.host, port: $0.port) }
            ?? bootstrap.connect(unixDomainSocketPath: socket)
        return connecting.flatMapThrowing { try HTTPExchange($0) }
    }

    /// Returns a bootstrap whose pipeline has a transport handler between the socket and HTTP.
    private static func bootstrap(
        _ request: Request, on loop: any EventLoop,
        makeTransportHandler: @escaping @Sendable () throws -> any ChannelHandler
    ) -> ClientBootstrap {
        ClientBootstrap(group: loop)
            .connectTimeout(TimeAmount(Self.connectTimeout(for: request)))
            .channelOption(.autoRead, value: false)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let pipeline = channel.pipeline.syncOperations
                    try pipeline.addHandler(SocketShutdownHandler())
                    try pipeline.addHandler(makeTransportHandler())
                    try pipeline.addHTTPClientHandlers(leftOverBytesStrategy: .dropBytes)
                    try pipeline.addHandler(HTTPExchangeHandler(request))
                }
            }
    }

    static func connectFailure(_ error: any Error) -> TransportFailure {
        if let attempts = error as? NIOConnectionError {
            return attempts.connectionErrors.first.map { Self.connectFailure($0.error) }
                ?? .connectFailed("the host name does not resolve", isForbidden: false)
        }
        if case ChannelError.connectTimeout = error {
            return .connectFailed("the connection attempt timed out", isForbidden: false)
        }
        let errorNumber = (error as? IOError)?.errnoCode
        let reason =
            switch errorNumber {
            case ENOENT: "the socket does not exist"
            case ECONNREFUSED: "connection refused"
            case let errorNumber?: Errno(rawValue: errorNumber).fragment
            case nil: "\(error)"
            }
        return .connectFailed(reason, isForbidden: errorNumber == EACCES || errorNumber == EPERM)
    }

    // MARK: Reading the response

    /// Returns the next part of the response.
    ///
    /// It fails immediately if the task is canceled.
    private func next() async throws(TransportFailure) -> HTTPExchangeHandler.Part {
        try await withTaskCancellationHandler {
            await self.awaitNextPart()
        } onCancel: {
            self.onLoop { $0.abort(.cancelled) }
        }.get()
    }

    private func awaitNextPart() async -> Result<HTTPExchangeHandler.Part, TransportFailure> {
        await withCheckedContinuation { waiter in self.onLoop { $0.nextPart(waiter) } }
    }

    private func onLoop(_ body: @escaping @Sendable (HTTPExchangeHandler) -> Void) {
        let handler = self.handler
        self.channel.eventLoop.execute { body(handler.value) }
    }

    /// Reads the HTTP status code.
    ///
    /// Call it before reading the body.
    package func status() async throws(TransportFailure) -> Int {
        guard case .status(let status) = try await self.next() else {
            throw .malformed("the response has no status")
        }
        return status
    }

    /// Returns the `Content-Type` of a response whose status has been read.
    func contentType() async -> String? {
        await withCheckedContinuation { waiter in
            self.onLoop { waiter.resume(returning: $0.contentType) }
        }
    }

    /// Returns the next chunk of the response body, or `nil` at the end of the body.
    func nextChunk() async throws(TransportFailure) -> [UInt8]? {
        switch try await self.next() {
        case .bytes(let bytes): Array(buffer: bytes)
        case .end: nil
        case .status: throw .malformed("two responses to one request")
        }
    }

    /// Sets a timer that fails the exchange with `.timedOut` after the given time from now.
    ///
    /// `nil` leaves only the request's deadline.
    func setTimeout(_ timeout: Duration?) { self.onLoop { $0.setTimeout(timeout) } }

    /// Cancels the timeout and verifies that this client has not already closed the connection.
    ///
    /// The reader runs later than the event loop, so the timeout may fire after a part was
    /// delivered but before the reader handles it. After this method returns, only the agent,
    /// `close()` or cancellation of a reader can end the exchange.
    ///
    /// - Throws: The failure with which this client has already closed the connection.
    func cancelTimeout() async throws(TransportFailure) {
        let failure: TransportFailure? = await withCheckedContinuation { waiter in
            self.onLoop {
                $0.setTimeout(nil)
                waiter.resume(returning: $0.failure)
            }
        }
        if let failure, failure.isClientInitiated { throw failure }
    }

    /// Closes the connection.
    ///
    /// Repeated calls have no effect.
    func close() { self.onLoop { $0.abort(.cancelled) } }
}
