package import HoldfastAPI
package import HoldfastCore
package import NIOCore
internal import NIOHTTP1
internal import NIOPosix

/// Shows how the cluster is, to machines and people, over TCP: it can be read, and nothing else.
///
/// Confined to the loop of the API.
package final class WatchServer {
    private static let connectionLimit = 64
    private static let idleTime = TimeAmount.seconds(15)
    /// So long an answer is good for everybody who asks, and longer if it took long to make: it may take
    /// a twentieth of the loop's time.
    private static let age = TimeAmount.seconds(1)
    private static let share: Int64 = 20
    /// One that takes longer to make is made ahead, for as long as somebody has asked lately.
    private static let slow = TimeAmount.milliseconds(30)
    private static let interest = TimeAmount.seconds(70)
    /// For so long the one before stands in while it is being made.
    private static let making = TimeAmount.seconds(2)

    private let address: PeerAddress
    private let machine: String?
    private let backend: HostBackends
    private let loop: any EventLoop
    private let figures: () -> HostFigures
    private var connectionCount = 0
    private var kept: (overview: KeptOverview, until: NIODeadline)?
    private var waiting: [(KeptOverview?) -> Void] = []
    private var isGathering = false
    private var lastQuestion = NIODeadline.distantPast
    private var ahead: Scheduled<Void>?

    /// - Parameters:
    ///   - address: Where to listen.
    ///   - machine: The full name of this machine, by which a browser may ask for it.
    ///   - backend: Of the API.
    ///   - loop: The API's.
    ///   - figures: What the agent has counted.
    package init(
        _ address: PeerAddress, machine: String?, backend: HostBackends, on loop: any EventLoop,
        figures: @escaping () -> HostFigures
    ) {
        self.figures = figures
        self.address = address
        self.machine = machine
        self.backend = backend
        self.loop = loop
    }

    /// Begins to serve.
    ///
    /// - Returns: Fails with the reason if it can't listen.
    package func listen() -> EventLoopFuture<Void> {
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        return ServerBootstrap(group: self.loop)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try bound.value.admit(channel) }
            }
            .bind(host: self.address.host, port: Int(self.address.port))
            .map { _ in }
    }

    private func admit(_ channel: any Channel) throws {
        guard self.connectionCount < Self.connectionLimit else {
            throw ChannelError.ioOnClosedChannel
        }
        self.connectionCount += 1
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        channel.closeFuture.whenComplete { _ in bound.value.connectionCount -= 1 }
        let pipeline = channel.pipeline.syncOperations
        try pipeline.addHandler(IdleStateHandler(readTimeout: Self.idleTime))
        try pipeline.configureHTTPServerPipeline(withErrorHandling: true)
        try pipeline.addHandler(WatchConnection(server: self))
    }

    /// Whether a browser would ask so for this machine, and not for a name that somebody else has
    /// pointed at it.
    func isOwn(_ name: String) -> Bool {
        let host =
            name.hasPrefix("[") ? name.prefix { $0 != "]" }.dropFirst() : name.prefix { $0 != ":" }
        return !host.contains(".") || IPLiteral(String(host)) != nil
            || String(host).lowercased() == self.machine?.lowercased()
    }

    /// Calls back with how things are, or were some seconds ago; `nil`: that can't be said.
    func look(_ answer: @escaping (KeptOverview?) -> Void) {
        self.lastQuestion = .now()
        if let kept, self.lastQuestion < kept.until { return answer(kept.overview) }
        self.waiting.append(answer)
        self.renew()
    }

    private func renew() {
        guard !exchange(&self.isGathering, with: true) else { return }
        self.ahead.take()?.cancel()
        let start = NIODeadline.now()
        self.gather { overview in
            self.isGathering = false
            self.kept = overview.map { ($0, .now() + Self.age) }
            for answer in exchange(&self.waiting, with: []) { answer(overview) }
            // The texts are made with the first answers.
            let now = NIODeadline.now()
            let end = now + max(Self.age, (now - start) * Self.share)
            let isMadeAhead = now - start > Self.slow && now < self.lastQuestion + Self.interest
            self.kept?.until = isMadeAhead ? end + Self.making : end
            guard isMadeAhead else { return }
            self.ahead = self.loop.assumeIsolated().scheduleTask(deadline: end) { self.renew() }
        }
    }

    private func gather(_ answer: @escaping (KeptOverview?) -> Void) {
        self.backend.cluster.status { status in
            guard case .success(let status) = status else { return answer(nil) }
            self.backend.cluster.hosts { hosts in
                self.backend.schedules.timers { timers in
                    self.keys([], after: nil) { keys in
                        answer(
                            KeptOverview(
                                of: Overview(
                                    status: status, hosts: (try? hosts.get().hosts) ?? [],
                                    keys: keys,
                                    timers: (try? timers.get().timers) ?? [],
                                    figures: self.figures())))
                    }
                }
            }
        }
    }

    private func keys(
        _ found: [KeyDocument], after last: Key?, _ answer: @escaping ([KeyDocument]) -> Void
    ) {
        let range = KeyRange(prefix: "", after: last, limit: 1000)
        self.backend.jobs.list(KeyQuery(range, withJobs: false)) { result in
            guard case .success(let page) = result else { return answer(found) }
            let all = found + page.keys
            guard let next = page.next.flatMap({ try? Key($0) }),
                all.count < Overview.loadedKeyCount
            else {
                return answer(all)
            }
            self.keys(all, after: next, answer)
        }
    }
}

/// How things are, with the texts that were made of it: each is made once, however many ask.
final class KeptOverview {
    let status: StatusDocument
    private(set) lazy var page = self.overview.page
    private(set) lazy var metrics = self.overview.metrics
    private let overview: Overview

    init(of overview: Overview) {
        self.overview = overview
        self.status = overview.status
    }
}

/// One connection of a browser or a monitoring system.
private final class WatchConnection: ChannelInboundHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundOut = HTTPServerResponsePart

    private let server: WatchServer
    private var head: HTTPRequestHead?

    init(server: WatchServer) { self.server = server }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch Self.unwrapInboundIn(data) {
        case .head(let head): self.head = head
        // Nothing here takes a body.
        case .body: context.close(promise: nil)
        case .end: if let head = self.head { self.answer(head, context) }
        }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is IdleStateHandler.IdleStateEvent { context.close(promise: nil) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.close(promise: nil)
    }

    private func answer(_ head: HTTPRequestHead, _ context: ChannelHandlerContext) {
        guard head.method == .GET || head.method == .HEAD else {
            return self.send(.methodNotAllowed, "this can only be read\n", head, context)
        }
        guard self.server.isOwn(head.headers.first(name: "host") ?? "") else {
            return self.send(
                .misdirectedRequest,
                "ask for this host by its address, or by the name of the machine\n",
                head, context)
        }
        let path = head.uri.prefix { $0 != "?" }
        guard ["/", "/metrics", "/healthz", "/readyz"].contains(path) else {
            return self.send(
                .notFound, "there are /, /metrics, /healthz and /readyz\n", head, context)
        }
        guard path != "/healthz" else { return self.send(.ok, "ok\n", head, context) }
        let bound = NIOLoopBound((self, context), eventLoop: context.eventLoop)
        self.server.look { overview in
            let (connection, context) = bound.value
            guard context.channel.isActive else { return }
            guard let overview else {
                return connection.send(.serviceUnavailable, "this host can't say\n", head, context)
            }
            switch path {
            case "/metrics":
                connection.send(
                    .ok, overview.metrics, head, context,
                    type: "text/plain; version=0.0.4; charset=utf-8")
            case "/readyz":
                let isReady = overview.status.quorum.ok && overview.status.session.state == "open"
                connection.send(
                    isReady ? .ok : .serviceUnavailable, overview.status.summary + "\n", head,
                    context)
            default:
                connection.send(.ok, overview.page, head, context, type: "text/html; charset=utf-8")
            }
        }
    }

    private func send(
        _ status: HTTPResponseStatus, _ text: String, _ request: HTTPRequestHead,
        _ context: ChannelHandlerContext, type: String = "text/plain; charset=utf-8"
    ) {
        var headers = HTTPHeaders()
        headers.add(name: "content-type", value: type)
        headers.add(name: "content-length", value: "\(text.utf8.count)")
        if status == .methodNotAllowed { headers.add(name: "allow", value: "GET, HEAD") }
        headers.add(name: "cache-control", value: "no-store")
        headers.add(
            name: "content-security-policy",
            value: "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'")
        headers.add(name: "x-content-type-options", value: "nosniff")
        if !request.isKeepAlive { headers.add(name: "connection", value: "close") }
        let head = HTTPResponseHead(version: .http1_1, status: status, headers: headers)
        context.write(Self.wrapOutboundOut(.head(head)), promise: nil)
        if request.method != .HEAD {
            context.write(
                Self.wrapOutboundOut(.body(.byteBuffer(ByteBuffer(string: text)))), promise: nil)
        }
        let done = context.eventLoop.makePromise(of: Void.self)
        if !request.isKeepAlive {
            let channel = context.channel
            done.futureResult.whenComplete { _ in channel.close(promise: nil) }
        }
        context.writeAndFlush(Self.wrapOutboundOut(.end(nil)), promise: done)
    }
}
