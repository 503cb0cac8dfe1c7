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

    /// The number that stands for a job's `port` or `socket`, as opposed to an extra port.
    package static let mainPort: UInt16 = 0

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
    let host: HostName
    private let security: PeerTLSContext
    let report: (Event) -> Void
    private let serveAPI: (_ socket: CInt) -> Void
    let processes: any RunProcessInspector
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
    /// Whether idle runs are closed, which needs a quorum that could start them again (C39).
    package var mayCloseRuns = false {
        didSet {
            guard self.mayCloseRuns, !oldValue else { return }
            for job in self.jobs.values { job.didChange() }
        }
    }

    /// Creates a proxy with no routes.
    ///
    /// - Parameters:
    ///   - host: The name of this host.
    ///   - security: This host's TLS credentials.
    ///   - loop: The event loop on which all calls are made.
    ///   - processes: The source of facts about the processes of runs.
    ///   - report: Receives what the source of the routes must know.
    ///   - serveAPI: Takes ownership of a socket that carries the requests of another member.
    ///   - onMemoryFreed: Called a few seconds after the streams have freed a large amount of memory.
    package init(
        host: HostName, security: PeerTLSContext, loop: any EventLoop,
        processes: any RunProcessInspector,
        report: @escaping (Event) -> Void, serveAPI: @escaping (_ socket: CInt) -> Void,
        onMemoryFreed: @escaping () -> Void
    ) {
        self.host = host
        self.security = security
        self.loop = loop
        self.report = report
        self.serveAPI = serveAPI
        self.processes = processes
        self.budget = ProxyStreamResourceLimits(loop: loop, onMemoryFreed: onMemoryFreed)
    }

    /// Returns the connections of a job that has a client or a route.
    func existingConnections(for key: Key) -> JobConnections? { self.jobs[key] }

    func connections(for key: Key) -> JobConnections {
        let job = self.jobs[key] ?? JobConnections(key, self)
        self.jobs[key] = job
        return job
    }

    func drop(_ job: JobConnections, of key: Key) {
        guard self.jobs[key] === job else { return }
        self.jobs[key] = nil
        self.jobs.shrink()
        self.report(.routeUnused(key))
    }

    /// Updates the route to the job `key`.
    package func set(_ route: Route, of key: Key) {
        guard route.host != nil || self.jobs[key] != nil else { return }
        self.connections(for: key).set(route)
    }

    /// Notes that all processes of a run on this host are gone, and whether it has ended by itself with success.
    package func runDidExit(_ key: Key, _ token: Token, isClean: Bool) {
        self.jobs[key]?.runDidExit(token, isClean: isClean)
    }

    /// Aborts the streams to the runs of a host whose session has ended (C10).
    package func abortStreams(to host: HostName) {
        for job in self.jobs.values { job.abortStreams(to: host) }
    }

    /// Turns away the clients that wait for a job, because nothing will start it.
    package func turnAwayClients(of key: Key, with refusal: ClientRefusal) {
        self.jobs[key]?.turnAway(with: refusal)
    }

    /// Sets what the waiting clients receive when their time is up.
    package func explainWait(for key: Key, with refusal: ClientRefusal) {
        self.jobs[key]?.timeoutRefusal = refusal
    }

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

    /// Sends the first frame of a client's stream to this host or to another.
    func request(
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
        let endpoint = ProxySocketEndpoint(budget: self.budget)
        guard let job = self.jobs[key], .now() < self.leaseDeadline,
            let target = job.admit(endpoint, to: token, port: port)
        else { return client.handle(.reset) }
        endpoint.isJob = true
        endpoint.losesOutputOnReset = target.pathname == nil
        (endpoint.peer, client.peer) = (client, endpoint)
        let isServing = { job.route.token == token && job.route.host == self.host }
        let judge = ClosureJudge(
            mainProcessID: job.route.areProcessesVisible ? job.route.processID : nil, self,
            isSpared: job.route.stopsAllProcesses ? isServing : nil)
        judge.serverProcessID = job.route.serverProcessID
        endpoint.judge = judge
        // A run that has exited can add nothing to its answer.
        endpoint.mayForward = { judge.hasExitedCleanly != nil || .now() < self.leaseDeadline }
        self.connect(endpoint, to: target, ofRun: job.route.processID)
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
            guard case .success(let channel) = result, !endpoint.isClosed else {
                return endpoint.reset()
            }
            var server = endpoint.judge?.serverProcessID
            if target.pathname != nil {
                // Verify the listener, because the path could lead to any socket that the agent can
                // access, including its own.
                server =
                    try? channel.withSocketDescriptor {
                        self.processes.listener(of: $0, inRun: processID)
                    } ?? nil
                guard server != nil else { return endpoint.reset() }
            }
            endpoint.judge?.serverProcessID = server.flatMap {
                $0 == processID || self.processes.isExiting($0) ? nil : $0
            }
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
