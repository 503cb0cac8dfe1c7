internal import Glibc
package import HoldfastCore
internal import HoldfastListeners
internal import HoldfastTrust
package import NIOCore
internal import NIOPosix
import Synchronization

/// Proxies client connections on this host to the running instances of jobs, on this host or on
/// others (C10).
///
/// The caller supplies the route to each job. Confined to a dedicated event loop.
package final class PortProxy {
    /// The location of a job's current run, according to the latest chosen record that this host
    /// knows.
    package struct Route: Equatable, Sendable {
        /// The fencing token of the current run.
        ///
        /// Streams to runs with a lower token are closed.
        package var token: Token
        /// The host of the run, or `nil` while no run can accept connections.
        package var host: HostName?
        /// The addresses at which the run listens, if it is on this host.
        ///
        /// The key is `PortProxy.mainPort`, or the number at which clients reach an extra port.
        package var targets: [UInt16: SocketAddress] = [:]
        package var processID: Int32 = 0
        /// How long the run may have no connection before it counts as idle, if it is on this host.
        package var idleTimeout: Duration?

        package init(token: Token) { self.token = token }
    }

    /// The other end of a stream that this host's agent opens for itself.
    package struct Destination: Sendable {
        package let host: HostName
        let frame: ProxyStreamFrame

        /// Returns the pipes of an attached run, whose host verifies the listener by a process of the run.
        package static func attachedRun(on host: HostName, name: AttachSocketName, processID: Int32)
            -> Self
        {
            Self(host: host, frame: .attach(name, processID: processID))
        }

        /// Returns the API that a host serves to members.
        package static func api(of host: HostName) -> Self { Self(host: host, frame: .api) }
    }

    /// The clients that wait for one port of a job.
    ///
    /// Each port has its own queue, so that a port that refuses connections delays no other.
    private final class ConnectQueue {
        let port: UInt16
        var waiting = CircularBuffer<ProxySocketEndpoint>()
        /// The number of connection attempts in progress, and the current limit on that number.
        var (connectingCount, connectLimit) = (0, 1)
        var isBackingOff = false

        init(port: UInt16) { self.port = port }
    }

    /// The route, the waiting clients and the open streams of one job.
    private final class JobConnections {
        var route = Route(token: 0)
        var queues: [UInt16: ConnectQueue] = [:]
        var endpoints: [ObjectIdentifier: (end: ProxySocketEndpoint, token: Token)] = [:]
        var admission = RunAdmission()
        /// The time at which the job last had a new client.
        var lastUse = NIODeadline.now()
        /// The reason to give a client of the shared socket that has waited in vain.
        var timeoutReply: [UInt8]?
        let share = ProxyStreamResourceLimits.JobShare()

        var hasWaitingClients: Bool {
            self.queues.values.contains {
                $0.connectingCount > 0 || $0.waiting.contains { !$0.isClosed }
            }
        }
    }

    /// The number that stands for a job's `port` or `socket`, as opposed to an extra port.
    package static let mainPort: UInt16 = 0

    /// The maximum number of concurrent connection attempts to one port of a job.
    ///
    /// The limit starts at 1 and grows by 1 with each success (slow start).
    private static let maxConcurrentConnects = 32
    private static let retryDelay = TimeAmount.milliseconds(20)
    /// How long the route to another host is kept without a client.
    private static let routeRetention = TimeAmount.seconds(10)
    private static let openTimeout = TimeAmount.seconds(10)
    /// The places of the runners' sockets, for a guard that is root or has the agent's user.
    private static let runnerSocketDirectories = [0, geteuid()].flatMap {
        RunPlan.socketDirectories(
            userID: $0,
            runtimeDirectory: getenv("XDG_RUNTIME_DIR").map { String(cString: $0) } ?? ""
        )
    }

    let loop: any EventLoop
    let budget: ProxyStreamResourceLimits
    private let host: HostName
    private let security: PeerTLSContext
    private let onDemand: (Key) -> Void
    private let serveAPI: (_ socket: CInt) -> Void
    private let socketBelongsToRun: (_ socket: CInt, _ processID: Int32) -> Bool
    private var jobs: [Key: JobConnections] = [:]
    /// The share of the memory pool that all attached runs and requests use together.
    private let agentShare = ProxyStreamResourceLimits.JobShare()
    private var peers: [HostName: PeerInfo] = [:]
    private var outboundLinks: [HostName: ProxyStreamMultiplexer] = [:]
    private var inboundLinks: [ProxyStreamMultiplexer] = []
    /// The inbound connections that have not completed their TLS handshake.
    private var unauthenticated = UnauthenticatedConnections()
    /// The deadline until which this host's runs are guaranteed to hold their keys.
    package var leaseDeadline = NIODeadline.distantPast

    /// Creates a proxy with no routes.
    ///
    /// - Parameters:
    ///   - host: The name of this host.
    ///   - security: This host's TLS credentials.
    ///   - loop: The event loop on which all calls are made.
    ///   - onDemand: Called when a client starts to wait for a job that has no route, or its run has
    ///     refused a client.
    ///   - serveAPI: Takes ownership of a socket that carries the requests of another member.
    ///   - socketBelongsToRun: Returns whether the given process, or one of its descendants, is
    ///     listening at the other end of a Unix socket.
    ///   - onMemoryFreed: Called a few seconds after the streams have freed a large amount of memory.
    package init(
        host: HostName, security: PeerTLSContext, loop: any EventLoop,
        onDemand: @escaping (Key) -> Void, serveAPI: @escaping (_ socket: CInt) -> Void,
        socketBelongsToRun: @escaping (_ socket: CInt, _ processID: Int32) -> Bool,
        onMemoryFreed: @escaping () -> Void
    ) {
        self.host = host
        self.security = security
        self.loop = loop
        self.onDemand = onDemand
        self.serveAPI = serveAPI
        self.socketBelongsToRun = socketBelongsToRun
        self.budget = ProxyStreamResourceLimits(loop: loop, onMemoryFreed: onMemoryFreed)
    }

    /// The result of a periodic check of all jobs.
    package struct Survey: Sendable {
        /// The jobs whose clients wait for a connection.
        package var awaited: [Key] = []
        /// The runs on this host that accept no more connections, and must be stopped (C39).
        package var idle: [(key: Key, token: Token)] = []
        /// The jobs whose routes were dropped, because they have no client and no run on this host.
        package var dropped: [Key] = []
    }

    /// Checks all jobs, and closes the runs that have been idle for their `idleTimeout` if `mayCloseRuns` is set.
    ///
    /// The connections of all hosts count, because they all pass through this proxy.
    package func survey(mayCloseRuns: Bool) -> Survey {
        var survey = Survey()
        let now = NIODeadline.now()
        for (key, job) in self.jobs {
            if job.hasWaitingClients {
                survey.awaited.append(key)
            } else if let timeout = job.route.idleTimeout {
                if mayCloseRuns { job.admission.closeIfIdle(for: timeout, at: now.nanoseconds) }
            } else if job.route.host != self.host, job.endpoints.isEmpty,
                job.route.host == nil || now > job.lastUse + Self.routeRetention
            {
                survey.dropped.append(key)
            }
            if job.admission.isClosed, job.route.host == self.host {
                survey.idle.append((key, job.route.token))
            }
        }
        for key in survey.dropped { self.jobs[key] = nil }
        self.jobs.shrink()
        return survey
    }

    private func connections(for key: Key) -> JobConnections {
        let job = self.jobs[key] ?? JobConnections()
        self.jobs[key] = job
        return job
    }

    /// Updates the route to the job `key`.
    package func set(_ route: Route, of key: Key) {
        let job = self.connections(for: key)
        guard route != exchange(&job.route, with: route) else { return }
        if route.host == self.host {
            job.admission.serve(route.token, at: NIODeadline.now().nanoseconds)
        }
        if route.host != nil { job.timeoutReply = nil }
        job.queues = job.queues.filter { !$1.waiting.isEmpty || $1.connectingCount > 0 }
        for queue in job.queues.values { queue.connectLimit = 1 }
        for (endpoint, token) in job.endpoints.values {
            if endpoint.onConnectResult != nil, token != job.route.token || job.route.host == nil {
                // No data from this client has been sent yet, so it can wait for the next run.
                endpoint.peer?.handle(.reset)
                endpoint.handle(.reset)
            } else if token < job.route.token {
                endpoint.runDidEnd()
            }
        }
        for queue in job.queues.values { self.connectWaitingClients(key, job, queue) }
    }

    /// Turns away the clients that wait for a job, because nothing will start it.
    ///
    /// The clients of the shared socket receive `reply`.
    package func refuseWaitingClients(of key: Key, reply: [UInt8]) {
        guard let job = self.jobs[key], job.route.host == nil else { return }
        for queue in job.queues.values {
            while let client = queue.waiting.popFirst() { client.refuse(reply) }
        }
    }

    /// Sets what the waiting clients of the shared socket receive when their time is up.
    package func explainWait(for key: Key, reply: [UInt8]) { self.jobs[key]?.timeoutReply = reply }

    // MARK: Clients

    /// Counts a socket against the file descriptor budget until it closes.
    ///
    /// - Throws: `ChannelError.ioOnClosedChannel` if too many sockets are open.
    func reserveDescriptor(for channel: any Channel, quarters: Int = 2) throws {
        guard self.budget.addSocket(quarters: quarters) else {
            channel.setResetOnClose(true)
            throw ChannelError.ioOnClosedChannel
        }
        channel.closeFuture.assumeIsolated().whenComplete { _ in self.budget.removeSocket() }
    }

    /// Queues a client until the job accepts its connection.
    ///
    /// The client is refused if `timeout` elapses first, by default with `timeoutReply`.
    func connect(
        _ client: ProxySocketEndpoint, to key: Key, port: UInt16, within timeout: Duration,
        timeoutReply: @escaping () -> [UInt8]
    ) {
        let job = self.connections(for: key)
        job.lastUse = .now()
        let queue = job.queues[port] ?? ConnectQueue(port: port)
        job.queues[port] = queue
        client.share = job.share
        let timer = self.loop.assumeIsolated().scheduleTask(in: TimeAmount(timeout)) {
            if !client.isOpen { client.refuse(job.timeoutReply ?? timeoutReply()) }
        }
        client.onClose = {
            timer.cancel()
            job.endpoints[ObjectIdentifier(client)] = nil
            while queue.waiting.first?.isClosed == true { queue.waiting.removeFirst() }
        }
        if queue.waiting.isEmpty, job.route.host == nil { self.onDemand(key) }
        queue.waiting.append(client)
        self.connectWaitingClients(key, job, queue)
    }

    private func connectWaitingClients(_ key: Key, _ job: JobConnections, _ queue: ConnectQueue) {
        while let host = job.route.host, !queue.isBackingOff,
            queue.connectingCount < queue.connectLimit,
            let client = queue.waiting.popFirst()
        {
            guard !client.isClosed else { continue }
            queue.connectingCount += 1
            job.endpoints[ObjectIdentifier(client)] = (client, job.route.token)
            client.onConnectResult = {
                self.handleConnectResult(client, isAccepted: $0, key, job, queue)
            }
            self.request(.open(key, job.route.token, port: queue.port), on: host, for: client)
        }
    }

    /// Sends the first frame of a client's stream to this host or to another.
    private func request(
        _ frame: ProxyStreamFrame, on host: HostName, for client: ProxySocketEndpoint
    ) {
        guard host != self.host else { return self.serve(frame, for: client) }
        guard let remote = self.link(to: host)?.makeStream() else { return client.handle(.reset) }
        (client.peer, remote.peer) = (remote, client)
        remote.handle(frame)
    }

    /// Opens a stream for this host's agent.
    ///
    /// - Returns: A socket for the stream, which the caller must close, or `nil` if it was not accepted.
    package func open(_ destination: Destination) -> EventLoopFuture<CInt?> {
        let client = ProxySocketEndpoint(budget: self.budget)
        client.share = self.agentShare
        let promise = self.loop.makePromise(of: CInt?.self)
        self.makeSocketPair(for: client) { socket in
            guard let socket else { return promise.succeed(nil) }
            let timer = self.loop.assumeIsolated().scheduleTask(in: Self.openTimeout) {
                client.reset()
            }
            client.onConnectResult = { isAccepted in
                timer.cancel()
                if isAccepted {
                    client.open()
                } else {
                    client.reset()
                    close(socket)
                }
                promise.succeed(isAccepted ? socket : nil)
            }
            self.request(destination.frame, on: destination.host, for: client)
        }
        return promise.futureResult
    }

    /// Attaches an endpoint to one socket of a new pair, and passes the other one to `completion`.
    func makeSocketPair(
        for endpoint: ProxySocketEndpoint, _ completion: @escaping (_ socket: CInt?) -> Void
    ) {
        var ends: [CInt] = [-1, -1]
        guard socketpair(AF_UNIX, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0, &ends) == 0
        else { return completion(nil) }
        let bound = NIOLoopBound((self, endpoint), eventLoop: self.loop)
        ClientBootstrap(group: self.loop).channelInitializer { channel in
            channel.eventLoop.makeCompletedFuture {
                try bound.value.0.reserveDescriptor(for: channel, quarters: 3)
                try bound.value.1.attach(to: channel)
            }
        }.withConnectedSocket(ends[0]).assumeIsolated().whenComplete { result in
            if case .success = result, !endpoint.isClosed { return completion(ends[1]) }
            close(ends[1])
            completion(nil)
        }
    }

    private func handleConnectResult(
        _ client: ProxySocketEndpoint, isAccepted: Bool, _ key: Key, _ job: JobConnections,
        _ queue: ConnectQueue
    ) {
        queue.connectingCount -= 1
        guard !isAccepted else {
            queue.connectLimit = min(queue.connectLimit + 1, Self.maxConcurrentConnects)
            client.open()
            // Continue in the next event loop iteration, because a local job can accept thousands
            // of connections without a delay.
            return self.loop.assumeIsolated().execute {
                self.connectWaitingClients(key, job, queue)
            }
        }
        job.endpoints[ObjectIdentifier(client)] = nil
        guard !client.isClosed else {
            return self.loop.assumeIsolated().execute {
                self.connectWaitingClients(key, job, queue)
            }
        }
        queue.waiting.prepend(client)
        queue.connectLimit = 1
        guard !exchange(&queue.isBackingOff, with: true) else { return }
        self.loop.assumeIsolated().scheduleTask(in: Self.retryDelay) {
            queue.isBackingOff = false
            if job.hasWaitingClients { self.onDemand(key) }
            self.connectWaitingClients(key, job, queue)
        }
    }

    // MARK: Jobs

    /// Handles the first frame of a stream to a run on this host.
    private func serve(_ frame: ProxyStreamFrame, for client: any ProxyStreamEndpoint) {
        switch frame {
        case .open(let key, let token, let port): self.open(key, token, port: port, for: client)
        case .attach(let name, let processID):
            guard
                let path = Self.runnerSocketDirectories.map({ $0 + "/" + name.fileName })
                    .first(where: { access($0, F_OK) == 0 }),
                let address = try? SocketAddress(unixDomainSocketPath: path)
            else { return client.handle(.reset) }
            // The lease is not checked. The stream belongs to one run, and a frozen run is silent.
            let endpoint = ProxySocketEndpoint(budget: self.budget)
            (endpoint.isJob, endpoint.share) = (true, self.agentShare)
            (endpoint.peer, client.peer) = (client, endpoint)
            self.connect(endpoint, to: address, ofRun: processID)
        case .api:
            let endpoint = ProxySocketEndpoint(budget: self.budget)
            endpoint.share = self.agentShare
            (endpoint.peer, client.peer) = (client, endpoint)
            self.makeSocketPair(for: endpoint) { socket in
                guard let socket else { return endpoint.reset() }
                self.serveAPI(socket)
                endpoint.peer?.handle(.accepted)
                endpoint.open()
            }
        default: client.handle(.reset)
        }
    }

    /// Connects a client to a run on this host, if the run has the given token and the lease is
    /// valid.
    private func open(_ key: Key, _ token: Token, port: UInt16, for client: any ProxyStreamEndpoint)
    {
        guard let job = self.jobs[key], let target = job.route.targets[port],
            .now() < self.leaseDeadline, job.admission.openStream(to: token)
        else { return client.handle(.reset) }
        let (endpoint, processID) = (ProxySocketEndpoint(budget: self.budget), job.route.processID)
        (endpoint.isJob, endpoint.share) = (true, job.share)
        (endpoint.peer, client.peer) = (client, endpoint)
        endpoint.mayForward = { .now() < self.leaseDeadline }
        job.endpoints[ObjectIdentifier(endpoint)] = (endpoint, token)
        endpoint.onClose = {
            job.endpoints[ObjectIdentifier(endpoint)] = nil
            job.admission.closeStream(to: token, at: NIODeadline.now().nanoseconds)
        }
        self.connect(endpoint, to: target, ofRun: processID)
    }

    /// Connects the job's end of a stream, and tells its peer the result.
    private func connect(
        _ endpoint: ProxySocketEndpoint, to target: SocketAddress, ofRun processID: Int32
    ) {
        let bound = NIOLoopBound((self, endpoint), eventLoop: self.loop)
        ClientBootstrap(group: self.loop).channelInitializer { channel in
            channel.eventLoop.makeCompletedFuture {
                if target.pathname != nil { PassedDescriptorDefense.protectClose(of: channel) }
                try bound.value.0.reserveDescriptor(for: channel, quarters: 3)
                try bound.value.1.attach(to: channel)
            }
        }.connect(to: target).assumeIsolated().whenComplete { result in
            // Verify the listener, because the path could lead to any socket that the agent can
            // access, including its own.
            let isExpectedSocket = try? result.get().pipeline.syncOperations
                .withUnsafeTransportIfAvailable(
                    of: CInt.self
                ) {
                    target.pathname == nil || self.socketBelongsToRun($0, processID)
                }
            guard isExpectedSocket == true, !endpoint.isClosed else { return endpoint.reset() }
            endpoint.peer?.handle(.accepted)
            endpoint.open()
        }
    }

    // MARK: Other hosts

    /// Updates the list of cluster members, and closes the connections to and from all other hosts.
    package func set(peers: [PeerInfo]) {
        let before = self.peers
        self.peers = Dictionary(peers.map { ($0.host, $0) }) { $1 }
        for host in self.outboundLinks.keys where self.peers[host] != before[host] {
            self.outboundLinks.removeValue(forKey: host)?.close()
        }
        for link in self.inboundLinks where link.key.map(self.isMember) == false { link.close() }
    }

    private func isMember(_ key: TLSPeerPublicKey) -> Bool {
        key.match(among: self.peers.values.map(\.key)) != nil
    }

    private func link(to host: HostName) -> ProxyStreamMultiplexer? {
        if let link = self.outboundLinks[host], !link.isClosed { return link }
        guard let peer = self.peers[host], let address = peer.address else { return nil }
        let link = ProxyStreamMultiplexer()
        self.outboundLinks[host] = link
        ClientBootstrap(group: self.loop).connectTimeout(ProxyStreamMultiplexer.handshakeTimeout)
            .connect(host: address.host, port: Int(address.port)).assumeIsolated().whenComplete {
                result in
                do {
                    let passes = self.security.passes.withLock { $0.text(for: host) }
                    try link.attach(to: result.get(), self.security, passes: passes ?? "") {
                        $0.authenticates(peer.key)
                    }
                } catch {
                    try? result.get().close(promise: nil)
                    link.close()
                }
            }
        return link.isClosed ? nil : link
    }

    /// Takes ownership of a socket that another host opened on the peer port to carry proxied
    /// streams.
    package func adopt(_ descriptor: CInt, hasPass: Bool) {
        self.inboundLinks.removeAll(where: \.isClosed)
        let this = NIOLoopBound(self, eventLoop: self.loop)
        _ = ClientBootstrap(group: self.loop).channelInitializer { channel in
            channel.eventLoop.makeCompletedFuture {
                try this.value.acceptInboundLink(channel, hasPass: hasPass)
            }
        }.withConnectedSocket(descriptor)
    }

    private func acceptInboundLink(_ channel: any Channel, hasPass: Bool) throws {
        let link = ProxyStreamMultiplexer(onOpen: self.serve)
        try link.attach(to: channel, self.security, isExpected: hasPass) { key in
            self.unauthenticated.remove(channel)
            return self.isMember(key)
        }
        channel.closeFuture.assumeIsolated().whenComplete { _ in
            self.unauthenticated.remove(channel)
            link.close()
        }
        self.inboundLinks.append(link)
        // The channel has no remote address until the next event loop iteration.
        self.loop.assumeIsolated().execute {
            guard link.key == nil, !link.isClosed else { return }
            self.unauthenticated.add(channel, hasPass: hasPass)?.close(promise: nil)
        }
    }
}

extension NIODeadline {
    fileprivate var nanoseconds: Int64 { Int64(clamping: self.uptimeNanoseconds) }
}
