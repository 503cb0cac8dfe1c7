import Glibc
import HoldfastAddresses
import HoldfastEngine
import HoldfastHandshake
import HoldfastStoreSettings
import HoldfastSystem
import NIOCore
import NIOHTTP1
import NIOPosix
import NIOSSL
import SystemPackage

/// One HTTP connection to an etcd member, with one request at a time.
///
/// Its initializer blocks, so it must not be called on an event loop.
final class EtcdConnection {
    struct Response: Sendable {
        var status: UInt = 0
        var body: [UInt8] = []
    }

    private let endpoint: EtcdSettings.Endpoint
    private let channel: any Channel
    /// The limit for a handshake, in which etcd lists every authority that it trusts.
    private static let handshakeBytes = 32 * 1024

    /// A closed channel has no handlers, but this one still knows why it was closed.
    private let collector: NIOLoopBound<ResponseCollector>

    /// Connects to a member.
    ///
    /// The TLS files are read each time, so that renewed certificates need no restart.
    init(
        to endpoint: EtcdSettings.Endpoint, _ settings: EtcdSettings, by deadline: NIODeadline,
        on loop: any EventLoop
    ) throws(StoreError) {
        self.endpoint = endpoint
        let context = endpoint.usesTLS ? try Self.context(settings) : nil
        do {
            (self.channel, self.collector) = try loop.flatSubmit {
                Self.connect(to: endpoint, context, by: deadline, on: loop).flatMapThrowing {
                    let handler = try $0.pipeline.syncOperations.handler(
                        type: ResponseCollector.self)
                    return ($0, NIOLoopBound(handler, eventLoop: loop))
                }
            }.wait()
        } catch {
            throw Self.explain(error, endpoint)
        }
    }

    private static func connect(
        to endpoint: EtcdSettings.Endpoint, _ context: NIOSSLContext?, by deadline: NIODeadline,
        on loop: any EventLoop
    ) -> EventLoopFuture<any Channel> {
        let address = endpoint.address
        let bootstrap = ClientBootstrap(group: loop)
            .connectTimeout(deadline - .now())
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let pipeline = channel.pipeline.syncOperations
                    if let context {
                        let name = address?.isNumeric == false ? address?.host : nil
                        try HandshakeGate(
                            adding: Self.tlsHandler(context, serverName: name), to: channel,
                            origin: "dialed as etcd", isExpected: true,
                            byteLimit: Self.handshakeBytes)
                    }
                    try pipeline.addHTTPClientHandlers()
                    try pipeline.addHandler(ResponseCollector())
                }
            }
        return address.map { bootstrap.connect(host: $0.host, port: Int($0.port)) }
            ?? bootstrap.connect(unixDomainSocketPath: endpoint.socketPath)
    }

    deinit { self.channel.close(promise: nil) }

    var isOpen: Bool { self.channel.isActive }

    /// Sends a request, which uses `GET` if it has no body.
    ///
    /// The result fails with a `StoreError` if the connection fails or the deadline passes. The
    /// connection is then unusable.
    func send(_ path: String, body: String?, token: String?, by deadline: NIODeadline)
        -> EventLoopFuture<Response>
    {
        let endpoint = self.endpoint
        let (channel, collector) = (self.channel, self.collector)
        var headers = HTTPHeaders([("Host", self.endpoint.address?.description ?? "localhost")])
        headers.add(name: "Content-Length", value: "\(body?.utf8.count ?? 0)")
        if let token { headers.add(name: "Authorization", value: token) }
        let head = HTTPRequestHead(
            version: .http1_1, method: body == nil ? .GET : .POST, uri: path, headers: headers)
        let buffer = ByteBuffer(string: body ?? "")
        return channel.eventLoop.flatSubmit {
            let promise = channel.eventLoop.makePromise(of: Response.self)
            let timeout = channel.eventLoop.scheduleTask(deadline: deadline) {
                promise.fail(ChannelError.connectTimeout(.zero))
            }
            collector.value.expect(promise)
            channel.write(HTTPClientRequestPart.head(head), promise: nil)
            channel.write(HTTPClientRequestPart.body(.byteBuffer(buffer)), promise: nil)
            channel.writeAndFlush(HTTPClientRequestPart.end(nil)).cascadeFailure(to: promise)
            return promise.futureResult.always { _ in timeout.cancel() }
        }.flatMapErrorThrowing { throw Self.explain($0, endpoint) }
    }

    /// Reads a file that the host configuration names.
    static func read(_ path: String, of field: String) throws(StoreError) -> [UInt8] {
        do {
            return try FileDescriptor.withFile(path, .readOnly, .nonBlocking) {
                try $0.read(upTo: 1 << 20)
            }
        } catch {
            throw StoreError(
                "cannot read \(path): \(error.fragment)",
                advice: "correct 'engine.etcd.\(field)', or let the agent's user read the file")
        }
    }

    /// Returns a handler that accepts only a certificate for `serverName`, or else for the address.
    ///
    /// By itself, NIOSSL also accepts one for any address to which the name resolves.
    private static func tlsHandler(_ context: NIOSSLContext, serverName: String?) throws
        -> NIOSSLClientHandler
    {
        try ._makeSSLClientHandler(context: context, serverHostname: serverName) {
            certificate, channel in
            channel.eventLoop.makeCompletedFuture {
                guard let name = serverName?.lowercased() else { return }
                let accepted = [name, "*" + name.drop { $0 != "." }]
                let isListed = certificate._subjectAlternativeNames().contains {
                    $0.nameType == .dnsName
                        && accepted.contains(
                            String(decoding: $0.contents, as: UTF8.self).lowercased())
                }
                guard isListed else { throw NIOSSLExtraError.failedToValidateHostname }
            }
        }
    }

    private static func context(_ settings: EtcdSettings) throws(StoreError) -> NIOSSLContext {
        func load<Value>(_ path: String?, of field: String, _ parse: ([UInt8]) throws -> Value)
            throws(StoreError) -> Value?
        {
            guard let path else { return nil }
            guard let value = try? parse(try Self.read(path, of: field)) else {
                _ = try Self.read(path, of: field)
                throw StoreError(
                    "\(path) is not a \(field == "key" ? "private key" : "certificate") in PEM format",
                    advice: "correct 'engine.etcd.\(field)'")
            }
            return value
        }
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.minimumTLSVersion = .tlsv12
        if let roots = try load(settings.ca, of: "ca", NIOSSLCertificate.fromPEMBytes) {
            configuration.trustRoots = .certificates(roots)
        }
        let chain = try load(
            settings.certificate, of: "certificate", NIOSSLCertificate.fromPEMBytes)
        configuration.certificateChain = (chain ?? []).map { .certificate($0) }
        configuration.privateKey = try load(settings.key, of: "key") { bytes in
            // Without the callback, an encrypted key would prompt on the terminal.
            .privateKey(try NIOSSLPrivateKey(bytes: bytes, format: .pem) { $0([UInt8]()) })
        }
        guard let context = try? NIOSSLContext(configuration: configuration) else {
            throw StoreError(
                "the client key for etcd does not match its certificate",
                advice: "correct 'engine.etcd.certificate' and 'engine.etcd.key'")
        }
        return context
    }

    private static let healthAdvice =
        "check that etcd is running and has a leader, and the network to it"

    /// Parts of BoringSSL's names for the TLS alerts with which a peer rejects a certificate.
    private static let certificateAlerts = [
        "ALERT_BAD_CERTIFICATE", "ALERT_UNSUPPORTED_CERTIFICATE", "ALERT_CERTIFICATE_",
        "ALERT_UNKNOWN_CA", "CERTIFICATE_REQUIRED",
    ]

    static func timeout(at endpoint: EtcdSettings.Endpoint) -> StoreError {
        StoreError("etcd at \(endpoint) did not respond in time", advice: Self.healthAdvice)
    }

    private static func explain(_ error: any Error, _ endpoint: EtcdSettings.Endpoint) -> StoreError
    {
        let check = Self.healthAdvice
        let scheme = "check whether the endpoint needs 'http://' or 'https://'"
        let text = "\(error)"
        switch error {
        case ChannelError.connectTimeout: return Self.timeout(at: endpoint)
        case let error as NIOConnectionError:
            guard let cause = error.connectionErrors.first else {
                return StoreError(
                    "cannot resolve the name of etcd at \(endpoint)",
                    advice: "correct 'engine.etcd.endpoints'")
            }
            return Self.explain(cause.error, endpoint)
        case let error as IOError where ![ECONNRESET, EPIPE].contains(error.errnoCode):
            return StoreError(
                "cannot reach etcd at \(endpoint): \(Errno(rawValue: error.errnoCode).fragment)",
                advice: check)
        case is HandshakeGate.TooLarge:
            return StoreError(
                "the TLS handshake of etcd at \(endpoint) exceeds \(Self.handshakeBytes / 1024) KiB",
                advice: "list only the authority of its clients in --trusted-ca-file")
        case is NIOSSLExtraError:
            return StoreError(
                "the certificate of etcd at \(endpoint) is for another name",
                advice: "use a name from the certificate in 'engine.etcd.endpoints'")
        case _ where text.contains("CERTIFICATE_VERIFY_FAILED"):
            return StoreError(
                "the certificate of etcd at \(endpoint) is not trusted, or has expired",
                advice: "set 'engine.etcd.ca' to the CA that signed it")
        case _ where Self.certificateAlerts.contains(where: text.contains):
            return StoreError(
                "etcd at \(endpoint) did not accept this host's client certificate",
                advice: "set 'engine.etcd.certificate' and 'key' to a pair that etcd trusts")
        case is HTTPParserError:
            return StoreError(
                "etcd at \(endpoint) does not respond with HTTP/1.1",
                advice: "if etcd has --listen-client-http-urls, list those URLs in "
                    + "'engine.etcd.endpoints'. Otherwise, \(scheme)")
        case ResponseCollector.Failure.tooLarge:
            return StoreError("the response of etcd at \(endpoint) is too large", advice: check)
        default:
            // TLS 1.3 rejects a client after the handshake, and a reset can discard the alert.
            let certificate =
                endpoint.usesTLS ? ", and whether etcd accepts this host's client certificate" : ""
            return StoreError(
                "etcd at \(endpoint) closed the connection without a valid response",
                advice: "\(check). If it is, \(scheme)\(certificate). If etcd has "
                    + "--listen-client-http-urls, use those URLs")
        }
    }
}

/// Completes the promise of the current request with its whole response.
private final class ResponseCollector: ChannelInboundHandler {
    typealias InboundIn = HTTPClientResponsePart

    enum Failure: Error { case tooLarge }

    private static let byteLimit = 64 << 20

    private var promise: EventLoopPromise<EtcdConnection.Response>?
    private var response = EtcdConnection.Response()
    /// The error that ended the connection, which may precede the request.
    private var failure: (any Error)?

    func expect(_ promise: EventLoopPromise<EtcdConnection.Response>) {
        if let failure = self.failure { return promise.fail(failure) }
        self.promise = promise
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch self.unwrapInboundIn(data) {
        case .head(let head): self.response = EtcdConnection.Response(status: head.status.code)
        case .body(let buffer):
            self.response.body += buffer.readableBytesView
            guard self.response.body.count > Self.byteLimit else { return }
            self.errorCaught(context: context, error: Failure.tooLarge)
        case .end: self.promise.take()?.succeed(exchange(&self.response, with: .init()))
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        self.failure = self.failure ?? error
        self.promise.take()?.fail(error)
        context.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.promise.take()?.fail(ChannelError.eof)
    }
}
