internal import Glibc
package import HoldfastCore
package import HoldfastListeners
internal import HoldfastSystem
package import NIOCore
internal import NIOPosix
internal import SystemPackage

/// The listening sockets on which this host accepts clients for the ports of jobs.
///
/// Confined to the event loop of its `PortProxy`.
package final class JobPortListeners {
    /// The listener settings for the port or socket of one job.
    package struct PortConfiguration: Sendable {
        /// The address to listen at, or `nil` if clients can reach the job only by its key.
        package var address: SocketAddress?
        /// How long a client may wait for the job to accept its connection.
        package var connectTimeout: Duration
        package var hasProxyHeader: Bool
        /// The access policy of a Unix socket, or `nil` for a TCP port, which is open to every
        /// user.
        package var policy: (any JobSocketAccessPolicy)?

        package init(
            address: SocketAddress?, connectTimeout: Duration, hasProxyHeader: Bool,
            policy: (any JobSocketAccessPolicy)? = nil
        ) {
            self.policy = policy
            self.address = address
            self.connectTimeout = connectTimeout
            self.hasProxyHeader = hasProxyHeader
        }
    }

    package let proxy: PortProxy
    /// The error message for each job whose address this host cannot listen at.
    package private(set) var listenErrors: [Key: String] = [:]
    private let sockets: Listeners
    private var ports: [Key: PortConfiguration] = [:]
    private var listeners: [Key: EventLoopFuture<any Channel>] = [:]

    package init(_ proxy: PortProxy, sockets: Listeners) {
        self.proxy = proxy
        self.sockets = sockets
    }

    /// Listens on exactly the given ports and closes all other listeners.
    ///
    /// Addresses that failed earlier are retried.
    package func set(_ ports: [Key: PortConfiguration]) {
        for (key, old) in self.ports where ports[key]?.address != old.address {
            self.listenErrors[key] = nil
            self.listeners.removeValue(forKey: key)?.whenSuccess { [sockets = self.sockets] in
                sockets.close($0)
            }
        }
        let previous = exchange(&self.ports, with: ports)
        for (key, port) in ports where self.listeners[key] != nil {
            let old = previous[key]?.policy.map { AnyHashable($0) }
            if port.policy.map({ AnyHashable($0) }) != old { self.applyPolicy(of: key) }
        }
        for (key, port) in ports where self.listeners[key] == nil {
            guard let address = port.address else { continue }
            let listener = self.listen(at: address) { try self.admit($0, to: key, isFramed: false) }
            self.listeners[key] = listener
            listener.assumeIsolated().whenComplete { result in
                guard self.listeners[key] === listener else { return }
                guard case .failure(let error) = result else {
                    self.listenErrors[key] = nil
                    return self.applyPolicy(of: key)
                }
                self.listeners[key] = nil
                self.listenErrors[key] =
                    (error as? IOError).map {
                        Errno(rawValue: $0.errnoCode).fragment
                    }
                    ?? "\(error)"
            }
        }
    }

    private func applyPolicy(of key: Key) {
        guard let port = self.ports[key], let path = port.address?.pathname else { return }
        port.policy?.apply(to: path)
    }

    /// Listens on a socket that is shared by all jobs.
    ///
    /// Each client first sends a line with the key of the job to connect to.
    package func listenOnSharedSocket(at address: SocketAddress) -> EventLoopFuture<Void> {
        self.listen(at: address) { channel in
            try PassedDescriptorDefense.protectReads(of: channel)
            try channel.pipeline.syncOperations.addHandler(
                ProxyJobKeyReader { try self.admit(channel, to: $0, isFramed: true) })
        }.map { _ in
            // Every user may connect. `admit` checks the policy of the job that the client names.
            if let path = address.pathname { chmod(path, 0o666) }
        }
    }

    private func listen(
        at address: SocketAddress, _ admit: @escaping (any Channel) throws -> Void
    ) -> EventLoopFuture<any Channel> {
        let bound = NIOLoopBound((self.proxy, admit), eventLoop: self.proxy.loop)
        let bootstrap = ServerBootstrap(group: self.proxy.loop)
            .serverChannelOption(.maxMessagesPerRead, value: 64)
            .childChannelOption(.socketOption(.so_keepalive), value: 1)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try bound.value.0.reserveDescriptor(for: channel)
                    try bound.value.1(channel)
                }
            }
        return self.sockets.listen(
            bootstrap, forJobsAt: address, backlog: 4096, on: bound.eventLoop
        )
    }

    private func admit(_ channel: any Channel, to key: Key, isFramed: Bool) throws {
        guard let port = self.ports[key] else { throw ChannelError.ioOnClosedChannel }
        if let policy = port.policy {
            let isAdmitted = try channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(
                of: CInt.self
            ) { policy.admits($0) }
            guard isAdmitted == true else { throw JobSocketAccessDenied() }
        }
        let endpoint = ProxySocketEndpoint(
            budget: self.proxy.budget,
            header: port.hasProxyHeader
                ? ProxyProtocolHeader.bytes(from: channel.remoteAddress, to: channel.localAddress)
                : nil)
        endpoint.isFramed = isFramed
        try endpoint.attach(to: channel)
        // The channel does not become active until the next event loop iteration.
        channel.eventLoop.assumeIsolated().execute {
            guard self.ports[key] != nil, !endpoint.isClosed else { return endpoint.reset() }
            self.proxy.connect(endpoint, to: key, within: port.connectTimeout)
        }
    }
}

/// The error for a client that the access policy of a job's socket rejects.
private struct JobSocketAccessDenied: Error {}

/// Reads the first line from a client, which contains the key of the job to connect to.
///
/// The client waits for the reply before it sends more data.
private final class ProxyJobKeyReader: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    private let onKey: (Key) throws -> Void
    private var line: [UInt8] = []
    private var timer: Scheduled<Void>?

    init(_ onKey: @escaping (Key) throws -> Void) { self.onKey = onKey }

    func handlerAdded(context: ChannelHandlerContext) {
        self.timer = context.eventLoop.scheduleTask(in: .seconds(10)) {
            [channel = context.channel] in channel.close(promise: nil)
        }
    }

    func handlerRemoved(context: ChannelHandlerContext) { self.timer?.cancel() }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.line += Self.unwrapInboundIn(data).readableBytesView
        guard self.line.contains(0x0A) || self.line.count > Limits.keyBytes else { return }
        do {
            try self.onKey(Key(String(decoding: self.line.dropLast(), as: UTF8.self)))
            context.pipeline.syncOperations.removeHandler(self, promise: nil)
        } catch {
            let reply = error is JobSocketAccessDenied ? "!" : "?"
            context.channel.writeAndFlush(ByteBuffer(string: reply), promise: nil)
            context.close(promise: nil)
        }
    }
}
