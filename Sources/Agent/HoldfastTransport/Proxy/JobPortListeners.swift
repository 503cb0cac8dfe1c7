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

    /// The decisions about the clients of the shared socket, which need the cluster's records.
    package protocol SharedSocketPolicy: Sendable {
        /// Decides about a client of a key that has no listener on this host, and calls `completion` on any thread.
        func admit(
            _ socket: CInt, to key: Key, _ completion: @escaping @Sendable (Admission) -> Void)

        /// Returns the line that tells a client why it was refused.
        func reply(for refusal: Refusal) -> [UInt8]

        /// Returns the ID of a client's user.
        func user(of socket: CInt) -> UInt32?
    }

    package enum Admission: Sendable {
        case admit(PortConfiguration)
        /// The job has a listener, which this host is about to open.
        case retry
        case refuse(reply: [UInt8])
    }

    /// The reasons for which the port loop refuses a client of the shared socket.
    package enum Refusal: Error, Sendable {
        case invalidKey
        case deniedBySocket(Key)
        case timedOut(Key)
        /// The client's user already has this many connections.
        case tooManyConnections(Int)
    }

    package let proxy: PortProxy
    private let sockets: Listeners
    private var ports: [Key: PortConfiguration] = [:]
    private var listeners: [Binding: EventLoopFuture<any Channel>] = [:]
    /// The companions of the sockets that are open.
    private var companions: [Binding: Binding] = [:]
    private var errors: [Binding: String] = [:]
    /// The number of connections that each user has to the shared socket.
    private var sharedCounts: [UInt32?: Int] = [:]

    package init(_ proxy: PortProxy, sockets: Listeners) {
        self.proxy = proxy
        self.sockets = sockets
    }

    /// The addresses at which this host cannot listen.
    package var listenErrors: [ListenError] {
        self.errors.map { ListenError(key: $0.key, name: $0.name, why: $1) }
    }

    /// Replaces the listeners of the given jobs, where `nil` closes all of a job's.
    ///
    /// A port of 127.0.0.1 is also served at ::1, if the host has that address.
    package func update(_ changes: [Key: PortConfiguration?]) {
        var wanted: [Binding] = []
        for (key, port) in changes {
            let (previous, bindings) = (self.ports[key], Self.bindings(of: key, port))
            self.ports[key] = port
            for old in Self.bindings(of: key, previous) where !bindings.contains(old) {
                self.close(old)
                if let companion = self.companions.removeValue(forKey: old) {
                    self.close(companion)
                }
            }
            wanted += bindings
            if port?.policy.map({ AnyHashable($0) }) != previous?.policy.map({ AnyHashable($0) }),
                let main = bindings.first, self.listeners[main] != nil
            {
                self.applyPolicy(of: key)
            }
        }
        for binding in wanted { self.open(binding) }
    }

    /// Tries again to listen at the addresses that have failed.
    package func retry() {
        for binding in Array(self.errors.keys) { self.open(binding) }
    }

    private static func bindings(of key: Key, _ port: PortConfiguration?) -> [Binding] {
        guard let port else { return [] }
        let main = port.address.map { [Binding(key: key, port: PortProxy.mainPort, address: $0)] }
        return (main ?? [])
            + port.extraPorts.map { Binding(key: key, port: $0.number, address: $0.address) }
    }

    private func close(_ binding: Binding) {
        self.errors[binding] = nil
        self.listeners.removeValue(forKey: binding)?.whenSuccess { [sockets = self.sockets] in
            sockets.close($0)
        }
    }

    private func open(_ binding: Binding) {
        guard self.listeners[binding] == nil else { return }
        let listener = self.listen(at: binding.address) {
            guard let port = self.ports[binding.key] else { throw ChannelError.ioOnClosedChannel }
            try self.admit($0, to: binding.key, port, number: binding.port) { [] }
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
    /// Each client first sends a line with the key of the job to connect to. See `JobSocketDirectory`.
    package func listenOnSharedSocket(at address: SocketAddress, _ policy: any SharedSocketPolicy)
        -> EventLoopFuture<Void>
    {
        self.listen(at: address) { channel in
            try PassedDescriptorDefense.protectReads(of: channel)
            let user = try channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(
                of: CInt.self, policy.user)?.flatMap(\.self)
            // One user gets half of the clients' descriptors, and so cannot shut the others out.
            let limit = self.proxy.budget.descriptorQuarter
            guard self.sharedCounts[user, default: 0] < limit else {
                // The channel is not active yet, so it would drop the reply.
                let reply = policy.reply(for: .tooManyConnections(limit))
                _ = try channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(
                    of: CInt.self
                ) {
                    send($0, reply, reply.count, CInt(MSG_NOSIGNAL | MSG_DONTWAIT))
                }
                throw ChannelError.ioOnClosedChannel
            }
            self.sharedCounts[user, default: 0] += 1
            channel.closeFuture.assumeIsolated().whenComplete { _ in
                self.sharedCounts[user] = self.sharedCounts[user].flatMap { $0 > 1 ? $0 - 1 : nil }
            }
            try channel.pipeline.syncOperations.addHandler(
                ProxyJobKeyReader { line in
                    let isFramed = !line.hasSuffix("\traw")
                    guard let key = try? Key(String(line.dropLast(isFramed ? 0 : 4))) else {
                        return Self.refuse(channel, policy.reply(for: .invalidKey))
                    }
                    self.admitByKey(channel, to: key, isFramed: isFramed, policy)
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

    private func admitByKey(
        _ channel: any Channel, to key: Key, isFramed: Bool, _ policy: any SharedSocketPolicy,
        until deadline: NIODeadline = .now() + .seconds(30)
    ) {
        func admit(_ port: PortConfiguration) {
            do {
                let endpoint = try self.admit(channel, to: key, port, number: PortProxy.mainPort) {
                    policy.reply(for: .timedOut(key))
                }
                (endpoint.awaitsReply, endpoint.isFramed) = (true, isFramed)
                let pipeline = channel.pipeline.syncOperations
                pipeline.removeHandler(
                    try pipeline.handler(type: ProxyJobKeyReader.self), promise: nil)
            } catch {
                Self.refuse(channel, (error as? Refusal).map(policy.reply) ?? [])
            }
        }
        if let port = self.ports[key] { return admit(port) }
        let decision = channel.eventLoop.makePromise(of: Admission.self)
        decision.futureResult.assumeIsolated().whenSuccess { admission in
            guard channel.isActive else { return }
            switch admission {
            case .admit(let port): admit(port)
            case .refuse(let reply): Self.refuse(channel, reply)
            case .retry where .now() >= deadline:
                Self.refuse(channel, policy.reply(for: .timedOut(key)))
            case .retry:
                channel.eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(20)) {
                    self.admitByKey(
                        channel, to: key, isFramed: isFramed, policy, until: deadline)
                }
            }
        }
        let isAsked: Void? = try? channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(
            of: CInt.self
        ) { policy.admit($0, to: key) { decision.succeed($0) } }
        if isAsked == nil { decision.succeed(.refuse(reply: [])) }
    }

    private static func refuse(_ channel: any Channel, _ reply: [UInt8]) {
        channel.writeAndFlush(ByteBuffer(bytes: reply), promise: nil)
        channel.close(promise: nil)
    }

    @discardableResult
    private func admit(
        _ channel: any Channel, to key: Key, _ port: PortConfiguration, number: UInt16,
        timeoutReply: @escaping () -> [UInt8]
    ) throws -> ProxySocketEndpoint {
        let extra = port.extraPorts.first { $0.number == number }
        guard extra != nil || number == PortProxy.mainPort else {
            throw ChannelError.ioOnClosedChannel
        }
        if extra == nil, let policy = port.policy {
            let isAdmitted = try channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(
                of: CInt.self
            ) { policy.admits($0) }
            guard isAdmitted == true else { throw Refusal.deniedBySocket(key) }
        }
        let endpoint = ProxySocketEndpoint(
            budget: self.proxy.budget,
            header: extra?.hasProxyHeader ?? port.hasProxyHeader
                ? ProxyProtocolHeader.bytes(from: channel.remoteAddress, to: channel.localAddress)
                : nil)
        try endpoint.attach(to: channel)
        // The channel does not become active until the next event loop iteration.
        channel.eventLoop.assumeIsolated().execute {
            guard !endpoint.isClosed else { return endpoint.reset() }
            self.proxy.connect(
                endpoint, to: key, port: number, within: port.connectTimeout,
                timeoutReply: timeoutReply)
        }
        return endpoint
    }
}

/// Reads the first line from a client, which contains the key of the job to connect to.
///
/// The client waits for the reply before it sends more data.
private final class ProxyJobKeyReader: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    private var onLine: ((String) -> Void)?
    private var line: [UInt8] = []
    private var timer: Scheduled<Void>?

    init(_ onLine: @escaping (String) -> Void) { self.onLine = onLine }

    func handlerAdded(context: ChannelHandlerContext) {
        self.timer = context.eventLoop.scheduleTask(in: .seconds(10)) {
            [channel = context.channel] in channel.close(promise: nil)
        }
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.timer?.cancel()
        self.onLine = nil
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard self.onLine != nil else { return context.close(promise: nil) }
        self.line += Self.unwrapInboundIn(data).readableBytesView
        guard self.line.contains(0x0A) || self.line.count > Limits.keyBytes + 4 else { return }
        self.timer?.cancel()
        // Bytes that are not UTF-8 must not lead to the key that has their replacement character.
        let text =
            self.line.last == 0x0A ? String(validating: self.line.dropLast(), as: UTF8.self) : nil
        self.onLine.take()?(text ?? "")
    }
}
