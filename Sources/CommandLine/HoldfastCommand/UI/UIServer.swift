internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import NIOCore
internal import NIOHTTP1
internal import NIOPosix
internal import Synchronization

/// The loopback web server of `holdfast ui`.
///
/// It fetches pages from the agent and turns forms into API requests. Both use the caller's
/// connection, so the agent applies the caller's role and records the caller in the audit trail.
final class UIServer: Sendable {
    struct Response: Sendable {
        var status: Int
        var headers: [(String, String)]
        var body: [UInt8] = []

        static func text(_ status: Int, _ text: String) -> Response {
            Response(
                status: status, headers: [("content-type", "text/plain; charset=utf-8")],
                body: Array("\(text)\n".utf8))
        }
    }

    /// The maximum number of open connections, each of which serves one request.
    private static let maxConnections = 256
    private static let maxFormBytes = 16 * 1024

    private let client: HoldfastClient
    /// The session, which is created as soon as the port is known.
    private let session = Mutex<UISession?>(nil)
    private let connectionCount = Atomic(0)

    init(_ client: HoldfastClient) { self.client = client }

    /// Listens on a port of 127.0.0.1 until the process exits, and returns the one-time URL.
    ///
    /// Port 0 selects a free port.
    ///
    /// - Throws: `IOError` if the port cannot be used.
    func listen(port: Int) throws -> String {
        let channel = try ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelInitializer { self.accept($0) }
            .bind(to: SocketAddress(ipAddress: "127.0.0.1", port: port)).wait()
        let session = UISession(port: channel.localAddress?.port ?? port)
        self.session.withLock { $0 = session }
        return session.loginURL
    }

    private func accept(_ channel: any Channel) -> EventLoopFuture<Void> {
        channel.closeFuture.whenComplete { _ in
            self.connectionCount.subtract(1, ordering: .relaxed)
        }
        guard self.connectionCount.add(1, ordering: .relaxed).newValue <= Self.maxConnections else {
            return channel.close()
        }
        return channel.eventLoop.makeCompletedFuture {
            let pipeline = channel.pipeline.syncOperations
            try pipeline.configureHTTPServerPipeline()
            try pipeline.addHandlers(
                NIOHTTPServerRequestAggregator(maxContentLength: Self.maxFormBytes),
                UIRequestHandler(self))
        }
    }

    func respond(to head: HTTPRequestHead, body: String) async -> Response {
        let (decision, session) = self.session.withLock { ($0?.decide(head, body: body), $0) }
        guard let decision, let session else { return .text(503, "the server is starting") }
        switch decision {
        case .refuse(let status, let why): return .text(status, "error: \(why)")
        case .logIn(let cookie):
            return Response(
                status: 303, headers: [("set-cookie", cookie), ("location", session.prefix)])
        case .fetch(let target): return await self.fetch(target, session)
        case .act(let form):
            guard let action = UIAction(rawValue: form["do"] ?? ""), let key = form["key"] else {
                return .text(400, "error: the form does not name a known action and its subject")
            }
            let result: (name: String, message: String)
            do {
                let detail = form["detail"] ?? ""
                result = (
                    "notice", try await action.perform(on: key, detail: detail, with: self.client)
                )
            } catch {
                let failure: any UserFacingError =
                    error as? CommandFailure ?? self.client.failure(for: error)
                result = ("error", "\(failure.summary): \(failure.why). Hint: \(failure.next)")
            }
            let location = session.location(
                of: form["back"] ?? "", name: result.name, message: result.message)
            return Response(status: 303, headers: [("location", location)])
        }
    }

    private func fetch(_ target: String, _ session: UISession) async -> Response {
        do {
            let page = try await self.client.fetch(target)
            let type = page.contentType ?? "application/octet-stream"
            return Response(
                status: page.status, headers: [("content-type", type)],
                body: type.hasPrefix("text/html") ? session.addingToken(to: page.body) : page.body)
        } catch {
            let failure = self.client.failure(for: error)
            return .text(
                failure.status, "error: \(failure.summary): \(failure.why)\nhint: \(failure.next)")
        }
    }
}

/// Passes the first request of a connection to the server, and closes the connection afterward.
private final class UIRequestHandler: ChannelInboundHandler {
    typealias InboundIn = NIOHTTPServerRequestFull

    /// How long a client may take to send its request.
    private static let requestTimeout = TimeAmount.seconds(10)

    private let server: UIServer
    /// The timer that closes the connection, until the request has arrived.
    private var timer: Scheduled<Void>?

    init(_ server: UIServer) { self.server = server }

    func handlerAdded(context: ChannelHandlerContext) {
        let channel = context.channel
        self.timer = context.eventLoop.scheduleTask(in: Self.requestTimeout) {
            channel.close(promise: nil)
        }
    }

    func handlerRemoved(context: ChannelHandlerContext) { self.timer?.cancel() }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.close(promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard let timer = self.timer.take() else { return }
        timer.cancel()
        let request = Self.unwrapInboundIn(data)
        let (server, channel, head) = (self.server, context.channel, request.head)
        let body = request.body.map { String(buffer: $0) } ?? ""
        Task {
            let response = await server.respond(to: head, body: body)
            let headers =
                response.headers + DashboardHeaders.all + [
                    ("x-frame-options", "DENY"), ("connection", "close"),
                    ("content-length", "\(response.body.count)"),
                ]
            let responseHead = HTTPResponseHead(
                version: .http1_1, status: HTTPResponseStatus(statusCode: response.status),
                headers: HTTPHeaders(headers))
            let parts: [HTTPServerResponsePart] = [
                .head(responseHead), .body(.byteBuffer(ByteBuffer(bytes: response.body))),
            ]
            for part in parts { channel.write(part, promise: nil) }
            channel.writeAndFlush(HTTPServerResponsePart.end(nil)).whenComplete { _ in
                channel.close(promise: nil)
            }
        }
    }
}
