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
        /// The address to listen at, or `nil` if its path is too long for this host.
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
    private(set) var ports: [Key: PortConfiguration] = [:]
    private var listeners: [Binding: EventLoopFuture<any Channel>] = [:]
    /// The companions of the sockets that are open.
    private var companions: [Binding: Binding] = [:]
    private var errors: [Binding: String] = [:]
    private var isRetryScheduled = false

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
        for key in changes.keys { self.proxy.existingConnections(for: key)?.decideVisitors() }
    }

    /// Tries again to listen at the addresses that have failed.
    private func scheduleRetry() {
        guard !exchange(&self.isRetryScheduled, with: true) else { return }
        self.proxy.loop.assumeIsolated().scheduleTask(in: .milliseconds(500)) {
            self.isRetryScheduled = false
            for binding in Array(self.errors.keys) { self.open(binding) }
        }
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
            try self.admit($0, to: binding.key, port, number: binding.port)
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
            self.scheduleRetry()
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

    func listen(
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

    private func admit(
        _ channel: any Channel, to key: Key, _ port: PortConfiguration, number: UInt16
    ) throws {
        let extra = port.extraPorts.first { $0.number == number }
        guard extra != nil || number == PortProxy.mainPort else {
            throw ChannelError.ioOnClosedChannel
        }
        if extra == nil, let policy = port.policy {
            guard try channel.withSocketDescriptor(policy.admits) == true else {
                throw ChannelError.ioOnClosedChannel
            }
        }
        let client = ProxySocketEndpoint(budget: self.proxy.budget)
        if extra?.hasProxyHeader ?? port.hasProxyHeader {
            client.header = ProxyProtocolHeader.bytes(
                from: channel.remoteAddress, to: channel.localAddress)
        }
        try client.attach(to: channel, isUnixClient: port.address?.pathname != nil && extra == nil)
        // The channel does not become active until the next event loop iteration.
        channel.eventLoop.assumeIsolated().execute {
            guard !client.isClosed else { return client.reset() }
            self.proxy.connections(for: key).connect(
                client, port: number, within: port.connectTimeout
            ) { nil }
        }
    }
}
