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
    /// The listener settings for one of a job's extra ports.
    package struct ExtraPort: Sendable {
        var address: SocketAddress
        var hasProxyHeader: Bool

        package init(address: SocketAddress, hasProxyHeader: Bool) {
            (self.address, self.hasProxyHeader) = (address, hasProxyHeader)
        }

        var number: UInt16 { UInt16(self.address.port ?? 0) }
    }

    /// The reason why this host cannot listen at an address of a job.
    package struct ListenError: Sendable {
        package var key: Key
        /// The port number, `[::1]:NUMBER`, or the file name of the socket.
        package var name: String
        package var why: String

        package init(key: Key, name: String, why: String) {
            (self.key, self.name, self.why) = (key, name, why)
        }
    }

    /// One listening socket of a job.
    private struct Binding: Hashable {
        var key: Key
        /// `PortProxy.mainPort`, or the number of an extra port.
        var port: UInt16
        var address: SocketAddress
        /// Whether this is the socket at ::1 that accompanies one at 127.0.0.1.
        var isCompanion = false

        var companion: Binding? {
            guard self.address.ipAddress == "127.0.0.1", let number = self.address.port,
                let address = try? SocketAddress(ipAddress: "::1", port: number)
            else { return nil }
            return Binding(key: self.key, port: self.port, address: address, isCompanion: true)
        }

        var name: String {
            guard let number = self.address.port else {
                return String(self.address.pathname?.split(separator: "/").last ?? "")
            }
            return self.isCompanion ? "[::1]:\(number)" : "\(number)"
        }
    }

    /// The listener settings for the ports and the socket of one job.
    package struct PortConfiguration: Sendable {
        /// The address to listen at, or `nil` if clients can reach the job only by its key.
        package var address: SocketAddress?
        /// How long a client may wait for the job to accept its connection.
        package var connectTimeout: Duration
        package var hasProxyHeader: Bool
        /// The access policy of a Unix socket, or `nil` for a TCP port, which is open to every
        /// user.
        package var policy: (any JobSocketAccessPolicy)?
        package var extraPorts: [ExtraPort] = []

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
    private let sockets: Listeners
    private var ports: [Key: PortConfiguration] = [:]
    private var listeners: [Binding: EventLoopFuture<any Channel>] = [:]
    /// The sockets that are open, opening, or waiting for a retry, without their companions.
    private var wanted: Set<Binding> = []
    private var opened: Set<Binding> = []
    /// The companions of the sockets that are open.
    private var companions: [Binding: Binding] = [:]
    private var errors: [Binding: String] = [:]

    package init(_ proxy: PortProxy, sockets: Listeners) {
        self.proxy = proxy
        self.sockets = sockets
    }

    /// The addresses at which this host cannot listen.
    package var listenErrors: [ListenError] {
        self.errors.map { ListenError(key: $0.key, name: $0.name, why: $1) }
    }

    /// Listens on exactly the given ports and closes all other listeners.
    ///
    /// A port of 127.0.0.1 is also served at ::1, if the host has that address. Addresses that
    /// failed earlier are retried.
    package func set(_ ports: [Key: PortConfiguration]) {
        var wanted: Set<Binding> = []
        for (key, port) in ports {
            if let address = port.address {
                wanted.insert(Binding(key: key, port: PortProxy.mainPort, address: address))
            }
            for extra in port.extraPorts {
                wanted.insert(Binding(key: key, port: extra.number, address: extra.address))
            }
        }
        for old in exchange(&self.wanted, with: wanted).subtracting(wanted) {
            self.close(old)
            if let companion = self.companions.removeValue(forKey: old) { self.close(companion) }
        }
        let previous = exchange(&self.ports, with: ports)
        for (key, port) in ports {
            let old = previous[key]?.policy.map { AnyHashable($0) }
            guard port.policy.map({ AnyHashable($0) }) != old, let address = port.address,
                self.listeners[Binding(key: key, port: PortProxy.mainPort, address: address)] != nil
            else { continue }
            self.applyPolicy(of: key)
        }
        for binding in Array(self.companions.values) + Array(wanted) { self.open(binding) }
    }

    /// Returns whether the main port of a job accepts connections at an address.
    package func isListening(for key: Key, at address: SocketAddress) -> Bool {
        self.opened.contains(Binding(key: key, port: PortProxy.mainPort, address: address))
    }

    private func close(_ binding: Binding) {
        self.opened.remove(binding)
        self.errors[binding] = nil
        self.listeners.removeValue(forKey: binding)?.whenSuccess { [sockets = self.sockets] in
            sockets.close($0)
        }
    }

    private func open(_ binding: Binding) {
        guard self.listeners[binding] == nil else { return }
        let listener = self.listen(at: binding.address) {
            try self.admit($0, to: binding.key, port: binding.port, isFramed: false)
        }
        self.listeners[binding] = listener
        listener.assumeIsolated().whenComplete { result in
            guard self.listeners[binding] === listener else { return }
            self.errors[binding] = nil
            guard case .failure(let error) = result else { return self.didOpen(binding) }
            let code = (error as? IOError)?.errnoCode
            // The host has no IPv6. The failed listener stays in place, so it is not retried.
            if binding.isCompanion, code == EAFNOSUPPORT || code == EADDRNOTAVAIL { return }
            self.listeners[binding] = nil
            self.errors[binding] = code.map { Errno(rawValue: $0).fragment } ?? "\(error)"
        }
    }

    private func didOpen(_ binding: Binding) {
        self.opened.insert(binding)
        if binding.address.pathname != nil { self.applyPolicy(of: binding.key) }
        // Only now, because ::1 would take the `localhost` clients of a program that has the port
        // at 127.0.0.1.
        guard let companion = binding.companion else { return }
        self.companions[binding] = companion
        self.open(companion)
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
                ProxyJobKeyReader {
                    try self.admit(channel, to: $0, port: PortProxy.mainPort, isFramed: true)
                })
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

    private func admit(_ channel: any Channel, to key: Key, port number: UInt16, isFramed: Bool)
        throws
    {
        let extra = self.ports[key]?.extraPorts.first { $0.number == number }
        guard let port = self.ports[key], extra != nil || number == PortProxy.mainPort else {
            throw ChannelError.ioOnClosedChannel
        }
        if extra == nil, let policy = port.policy {
            let isAdmitted = try channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(
                of: CInt.self
            ) { policy.admits($0) }
            guard isAdmitted == true else { throw JobSocketAccessDenied() }
        }
        let endpoint = ProxySocketEndpoint(
            budget: self.proxy.budget,
            header: extra?.hasProxyHeader ?? port.hasProxyHeader
                ? ProxyProtocolHeader.bytes(from: channel.remoteAddress, to: channel.localAddress)
                : nil)
        endpoint.isFramed = isFramed
        try endpoint.attach(to: channel)
        // The channel does not become active until the next event loop iteration.
        channel.eventLoop.assumeIsolated().execute {
            guard self.ports[key] != nil, !endpoint.isClosed else { return endpoint.reset() }
            self.proxy.connect(endpoint, to: key, port: number, within: port.connectTimeout)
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
