import Glibc
import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import HoldfastListeners
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastServer
import HoldfastSessions
import HoldfastSpec
import HoldfastTransport
import NIOCore

/// Configures the port loop with the jobs that have a port and the host on which each one runs
/// (C10).
///
/// Confined to the API loop.
final class JobPortProxyController {
    /// The number of rounds between requests or reports to other hosts.
    ///
    /// A received report expires after three times as many.
    private static let roundsPerReport = 4

    private let context: APIServiceContext
    private let portListeners: NIOLoopBoundBox<JobPortListeners?>
    private let address: String
    private let socketDirectory: JobSocketDirectory
    /// The user for jobs that specify none.
    private let defaultUser: String?
    private let owners: SocketOwnerIDLookup
    /// The keys that were last passed to the port listeners.
    private var offered: Set<Key> = []
    private var runPorts: RunPortAllocator
    /// On a non-voter, the port list that was last received from a voter.
    private var portsFromVoter: [Key: PublishedPort]?
    /// The keys whose ports have client connections on this host.
    private var keysWithClients: Set<Key> = []
    /// The voter's routes for the keys that have clients, which apply until a read has succeeded.
    private var routesFromVoter: [Key: PortProxy.Route] = [:]
    private var routes: [Key: PortProxy.Route] = [:]
    /// The hosts that were last passed to the proxy.
    private var peers: [PeerInfo] = []
    private var listenErrorRounds: [HostName: Int] = [:]
    private var round = 0
    /// The timer of the next round, if rounds are being skipped.
    private var idleTimer: Scheduled<Void>?
    /// The number of consecutive rounds in which this host has known all jobs that have ports.
    private var informedRounds = 0
    private var isUpdateScheduled = false
    private var node: APILoopNodeClient { self.context.node }

    /// Creates the port controller of a host.
    ///
    /// - Parameters:
    ///   - context: The node client and host information.
    ///   - configuration: The host configuration.
    ///   - portListeners: The box that `start` fills on the port loop.
    init(
        _ context: APIServiceContext, _ configuration: HostConfiguration,
        _ portListeners: NIOLoopBoundBox<JobPortListeners?>
    ) {
        self.context = context
        self.portListeners = portListeners
        self.address = configuration.ports
        self.defaultUser = configuration.user
        self.owners = SocketOwnerIDLookup(loop: context.node.loop)
        self.socketDirectory = JobSocketDirectory(beside: configuration.socket)
        self.runPorts = RunPortAllocator(directory: self.socketDirectory.path)
    }

    /// Starts the port proxy and the periodic rounds.
    ///
    /// The node client and the event loops retain this object.
    func start(with listeners: Listeners) {
        guard let security = self.context.hostInfo.security else { return }
        // Other users cannot list the sockets, whose names would reveal jobs.
        if mkdir(self.socketDirectory.path, 0o711) == 0 { chmod(self.socketDirectory.path, 0o711) }
        let (this, box) = (NIOLoopBound(self, eventLoop: self.node.loop), self.portListeners)
        let logLoop = self.node.logs.loop
        box.eventLoop.execute {
            [host = self.node.host, path = self.socketDirectory.anyJobSocketPath] in
            let proxy = PortProxy(host: host, security: security, loop: box.eventLoop) {
                key in
                this.eventLoop.execute { this.value.serveClients(of: key, hasWaitingClients: true) }
            } socketBelongsToRun: { socket, processID in
                APIClientIdentity.of(socket: socket).map {
                    ProcessAncestry.isListener($0.processID, userID: $0.userID, inRun: processID)
                }
                    ?? false
            }
            proxy.onMemoryFreed {
                // Trimming the heap is slow, so it runs on the log loop, which has no urgent work.
                logLoop.execute {
                    var memory = MallocTrimmer()
                    memory.trimIfNeeded()
                }
            }
            box.value = JobPortListeners(proxy, sockets: listeners)
            // If this fails, `holdfast connect` reports that the socket is missing.
            _ = try? box.value?.listenOnSharedSocket(at: SocketAddress(unixDomainSocketPath: path))
        }
        self.node.loop.execute { this.value.runRound() }
        self.node.loop.scheduleRepeatedTask(initialDelay: .zero, delay: self.roundInterval) {
            task in
            this.value.node.refresh {
                guard this.value.hasRequestedAllPorts() else { return }
                task.cancel()
                box.eventLoop.execute { listeners.closeUnused(.job) }
            }
        }
    }

    func observe(_ key: Key, _ now: KeyRecord) {
        if now.job?.spec.plan.attachSecret != nil, now.holder?.session.host == self.node.host {
            // The agent of the run's client is about to connect.
            self.node.refresh { self.updatePeers() }
        }
        guard now.job?.spec.port != nil || self.routes[key] != nil else { return }
        self.scheduleUpdate()
        if self.idleTimer != nil { self.scheduleRound() }
    }

    /// Returns whether a listener was requested for every job port, so that the remaining inherited
    /// sockets are stale.
    ///
    /// It is called once per round. A host without a quorum does not know the jobs and keeps all
    /// sockets.
    private func hasRequestedAllPorts() -> Bool {
        let health = self.node.cache.health
        guard health.status.configuration != nil, !health.isRemoved else { return true }
        let isInformed =
            self.isVoter
            ? self.node.isCacheComplete && health.status.quorum.isAvailable
            : self.portsFromVoter != nil
        self.informedRounds = isInformed ? self.informedRounds + 1 : 0
        // Wait several rounds, because the last records may still be in flight.
        return self.informedRounds > 3 * Self.roundsPerReport
    }

    private var isVoter: Bool { self.node.cache.configuration?.voter(self.node.host) != nil }
    private var ports: [Key: PublishedPort] {
        (self.isVoter ? nil : self.portsFromVoter) ?? self.node.cache.ports
    }

    /// Whether rounds have nothing to do, because this voter knows of no port.
    private var isIdle: Bool {
        self.isVoter && self.ports.isEmpty && self.routes.isEmpty && self.listenErrorRounds.isEmpty
            && self.round > 3 * Self.roundsPerReport
    }

    private var roundInterval: TimeAmount {
        TimeAmount(
            min(self.node.cache.health.status.lease.heartbeatInterval / 2, .milliseconds(500)))
    }

    /// Schedules the next round.
    ///
    /// An idle controller runs only every second report round, to notice that it has lost its vote.
    private func scheduleRound() {
        self.idleTimer?.cancel()
        let count = self.isIdle ? 2 * Self.roundsPerReport : 1
        let timer = self.node.loop.assumeIsolated().scheduleTask(
            deadline: .nextMultiple(of: self.roundInterval * count)
        ) {
            self.idleTimer = nil
            self.round += count - 1 - self.round % count
            self.runRound()
        }
        self.idleTimer = count > 1 ? timer : nil
    }

    private func runRound() {
        self.round += 1
        self.scheduleRound()
        let isReportRound = self.round % Self.roundsPerReport == 0
        if isReportRound, self.node.cache.hosts.count > 1 {
            self.node.refresh {
                self.requestPortList()
                self.updatePeers()
            }
        }
        for (host, round) in self.listenErrorRounds
        where self.round - round > 3 * Self.roundsPerReport {
            self.recordListenErrors([:], omitted: 0, of: host)
        }
        guard !self.ports.isEmpty || !self.routes.isEmpty else { return }
        self.portListeners.eventLoop.submit { [box = self.portListeners] in
            let proxy = box.value?.proxy
            return (
                proxy?.keysWithClients ?? [:], proxy?.idleRuns ?? [], box.value?.listenErrors ?? []
            )
        }.hop(to: self.node.loop).assumeIsolated().whenSuccess { busy, idle, errors in
            for (key, token) in idle {
                let change = AutomaticJobChange.stopIdle(token)
                guard self.node.cache.keys[key].map({ change.affects($0.record) }) == true else {
                    continue
                }
                self.node.request(.change(key, .automatic(change))) { _ in }
            }
            self.keysWithClients.formIntersection(busy.keys)
            self.routesFromVoter = self.routesFromVoter.filter { busy[$0.key] != nil }
            for (key, hasWaiting) in busy {
                self.serveClients(of: key, hasWaitingClients: hasWaiting)
            }
            if isReportRound { self.reportListenErrors(errors) }
            self.scheduleUpdate()
        }
    }

    /// Locates a job that has clients, and starts it if it is an on-demand job with waiting
    /// clients.
    ///
    /// It refuses those of a job that only an operator can start.
    private func serveClients(of key: Key, hasWaitingClients: Bool) {
        func start() {
            guard hasWaitingClients, let record = self.node.cache.keys[key]?.record,
                AutomaticJobChange.startForConnection.affects(record)
            else { return }
            self.node.request(.change(key, .automatic(.startForConnection))) { _ in }
        }
        func isDown() -> Bool {
            guard hasWaitingClients, let record = self.node.cache.keys[key]?.record else {
                return false
            }
            return record.holder == nil && !record.shouldRun && !record.isScheduled
                && !AutomaticJobChange.startForConnection.affects(record)
        }
        // Only a fresh record may turn clients away.
        guard !self.isVoter || isDown() else { return start() }
        if !self.isVoter, self.node.cache.health.status.store != nil,
            !self.keysWithClients.contains(key), let voter = self.voters.first
        {
            self.node.send(.port(.locationRequest(key)), to: voter)
        }
        self.node.request(.read(key)) { response in
            guard response.isChosen else { return }
            if isDown() {
                self.portListeners.eventLoop.execute { [box = self.portListeners] in
                    box.value?.proxy.refuseWaitingClients(of: key)
                }
            }
            self.keysWithClients.insert(key)
            self.routesFromVoter[key] = nil
            start()
            self.scheduleUpdate()
        }
    }

    /// Waits briefly until this host listens on a job's port or socket, and passes on its address or the problem.
    ///
    /// Both are `nil` on a host that serves no ports.
    func awaitEndpoint(
        of key: Key, attempts: Int = 100,
        _ completion: @escaping (_ endpoint: String?, _ problem: String?) -> Void
    ) {
        guard self.context.hostInfo.security != nil, !self.node.cache.isWitness(self.node.host)
        else { return completion(nil, nil) }
        guard let published = self.node.cache.ports[key] else {
            return completion(nil, "it has just been changed")
        }
        let problem = "\(self.node.host) cannot listen on \(published.port.name)"
        guard let address = try? self.listenAddress(of: published.port) else {
            return completion(nil, "\(problem): the path is too long")
        }
        // A non-voter would otherwise learn of the port with the next list.
        self.portsFromVoter?[key] = published
        self.portListeners.eventLoop.submit { [box = self.portListeners] in
            (
                box.value?.isListening(for: key, at: address) != false,
                box.value?.listenErrors.first { $0.key == key }?.why
            )
        }.hop(to: self.node.loop).assumeIsolated().whenSuccess { isListening, why in
            if isListening {
                let ip =
                    address.ipAddress.map { ["0.0.0.0": "127.0.0.1", "::": "::1"][$0] ?? $0 } ?? ""
                return completion(
                    address.pathname ?? (ip.contains(":") ? "[\(ip)]" : ip)
                        + ":\(address.port ?? 0)",
                    nil)
            }
            guard attempts > 0 else {
                return completion(nil, problem + (why.map { ": \($0)" } ?? " yet"))
            }
            self.scheduleUpdate()
            self.node.loop.assumeIsolated().scheduleTask(in: .milliseconds(20)) {
                self.awaitEndpoint(of: key, attempts: attempts - 1, completion)
            }
        }
    }

    // MARK: Routes

    private func scheduleUpdate() {
        guard !exchange(&self.isUpdateScheduled, with: true) else { return }
        self.node.refresh {
            self.isUpdateScheduled = false
            self.update()
        }
    }

    private func update() {
        let (ports, builder, cache) = (self.ports, self.context.documentBuilder, self.node.cache)
        var changes: [(Key, PortProxy.Route?)] = []
        for key in Set(ports.keys).union(self.routes.keys) {
            var route = ports[key] == nil ? nil : self.route(of: key, builder)
            if let known = route, known.host == nil, let other = self.routesFromVoter[key],
                other.token >= known.token
            {
                route = other
            }
            guard route != self.routes[key] else { continue }
            if route == nil { self.runPorts.release(key) }
            self.routes[key] = route
            changes.append((key, route))
        }
        // A witness is often in another network, where nobody expects the ports of the jobs.
        let offers = self.offers(for: cache.isWitness(self.node.host) ? [:] : ports)
        self.updatePeers()
        var leaseEnd = NIODeadline.distantPast
        if case .serving(_, let left?) = cache.health.status.session, !cache.health.status.isFenced
        {
            leaseEnd =
                .uptimeNanoseconds(UInt64(clamping: cache.health.at.clocks.monotonicNanoseconds))
                + TimeAmount(left)
        }
        self.portListeners.eventLoop.execute { [box = self.portListeners, changes, leaseEnd] in
            for (key, route) in changes { box.value?.proxy.set(route, of: key) }
            box.value?.proxy.leaseDeadline = leaseEnd
            box.value?.set(offers)
        }
    }

    /// Tells the proxy which hosts it may exchange streams with.
    private func updatePeers() {
        let peers = self.node.reachableMembers.filter { !$0.isLeaving }.map(PeerInfo.init)
        guard peers != exchange(&self.peers, with: peers) else { return }
        self.portListeners.eventLoop.execute { [box = self.portListeners] in
            box.value?.proxy.set(peers: peers)
        }
    }

    /// Takes ownership of a connected socket, and connects it to the pipes of an attached run.
    ///
    /// `completion` receives whether the run has accepted the connection.
    func connect(
        _ descriptor: CInt, to run: PortProxy.AttachedRun, _ completion: @escaping (Bool) -> Void
    ) {
        self.node.refresh {
            self.updatePeers()
            self.portListeners.eventLoop.flatSubmit { [box = self.portListeners] in
                guard let proxy = box.value?.proxy else {
                    close(descriptor)
                    return box.eventLoop.makeSucceededFuture(false)
                }
                return proxy.connect(descriptor, to: run)
            }.hop(to: self.node.loop).assumeIsolated().whenSuccess(completion)
        }
    }

    private func offers(for ports: [Key: PublishedPort]) -> [Key: JobPortListeners
        .PortConfiguration]
    {
        self.owners.refresh(Set(ports.values.compactMap(self.owner))) { self.scheduleUpdate() }
        var offers: [Key: JobPortListeners.PortConfiguration] = [:]
        for (key, published) in ports {
            var offer = JobPortListeners.PortConfiguration(
                address: try? self.listenAddress(of: published.port),
                connectTimeout: published.port.connectTimeout,
                hasProxyHeader: published.port.hasProxyHeader)
            offer.extraPorts = published.port.extraPorts.compactMap { port in
                (try? SocketAddress(ipAddress: self.address, port: Int(port.listen))).map {
                    .init(address: $0, hasProxyHeader: port.hasProxyHeader)
                }
            }
            if let owner = self.owner(of: published) {
                // While the lookup is pending, a new socket is not opened, and an open socket has
                // no owner.
                let ids = self.owners.resolved[owner]
                guard ids != nil || self.offered.contains(key) else { continue }
                offer.policy = JobSocketPermissions(
                    userID: ids?.user, groupID: ids?.group, mode: published.port.mode)
            }
            offers[key] = offer
        }
        self.offered = Set(offers.keys)
        return offers
    }

    /// Returns the user and group of a Unix socket, or `nil` for a TCP port.
    private func owner(of published: PublishedPort) -> SocketOwnerIDLookup.Names? {
        guard published.isSocket else { return nil }
        return SocketOwnerIDLookup.Names(
            user: published.user ?? self.defaultUser, group: published.port.group)
    }

    private func listenAddress(of port: JobPort) throws -> SocketAddress {
        switch port.endpoint {
        case .port(let number, _): try SocketAddress(ipAddress: self.address, port: Int(number))
        case .socket:
            try SocketAddress(unixDomainSocketPath: "\(self.socketDirectory.path)/\(port.name)")
        }
    }

    private func route(of key: Key, _ builder: KeyDocumentBuilder) -> PortProxy.Route {
        guard let record = self.node.cache.keys[key]?.record else { return .init(token: 0) }
        // A run that exited normally may still have data in flight. A lost run has none.
        let isLost =
            record.holder.map { self.node.cache.isClosed($0.session) }
            ?? (record.lastOutcome?.termination == .lost)
        var route = PortProxy.Route(token: record.token + (isLost ? 1 : 0))
        guard let holder = record.holder, case .running(let processID) = holder.phase,
            let spec = record.job?.spec,
            builder.phase(key, record) == .running
        else { return route }
        guard holder.session.host == self.node.host else {
            // A non-voter's cached record may be stale unless the host is polling the key.
            if self.isVoter || self.keysWithClients.contains(key) {
                route.host = holder.session.host
            }
            return route
        }
        (route.host, route.processID) = (self.node.host, processID)
        route.idleTimeout = spec.port?.idleTimeout
        for port in spec.port?.tcpPorts ?? [] {
            let target = self.runPorts.find(port, of: key, record.token)
                .flatMap { try? SocketAddress(ipAddress: "127.0.0.1", port: Int($0)) }
            route.targets[port.name.isEmpty ? PortProxy.mainPort : port.listen] = target
        }
        if case .socket(let path)? = spec.port?.endpoint {
            let start = path.text.hasPrefix("/") ? "" : (spec.directory ?? "") + "/"
            route.targets[PortProxy.mainPort] =
                try? SocketAddress(unixDomainSocketPath: start + path.text)
        }
        return route
    }

    /// Assigns the TCP ports on which a run must listen, and continues the launch.
    func launch(_ launch: PendingLaunch) {
        guard let ports = launch.spec.port?.tcpPorts, let key = try? Key(launch.name.key) else {
            return
        }
        do throws(LaunchPreparationError) {
            let numbers = try self.runPorts.allocate(ports, for: key, launch.name.token)
            var launch = launch
            launch.spec.environment += zip(ports, numbers).map {
                EnvironmentVariable(name: $0.variable, value: "\($1)")
            }
            self.node.resume(with: launch)
        } catch {
            self.node.launch(launch, .failure(error))
        }
    }

    // MARK: Peer messages

    private var voters: [HostName] { self.node.cache.configuration?.voters.map(\.host) ?? [] }

    private func requestPortList() {
        let reachable = self.voters.filter { self.node.cache.isReachable($0, at: NodeDriver.now()) }
        guard !self.isVoter, let voter = reachable.randomElement() else { return }
        let checksum =
            self.portsFromVoter.map { CRC32C.of(OpaquePeerMessage.port(.list($0)).bytes) } ?? 0
        self.node.send(.port(.listRequest(checksum)), to: voter)
    }

    func receive(_ message: JobPortPeerMessage, from host: HostName) {
        switch message {
        case .listRequest(let checksum):
            let list = OpaquePeerMessage.port(.list(self.ports)).bytes
            // A voter that has just started may not know all ports yet.
            guard self.node.isCacheComplete, self.round > 3 * Self.roundsPerReport,
                CRC32C.of(list) != checksum,
                list.count < Limits.peerFrameBytes - 4096
            else { return }
            self.node.send(.relay(list, to: host))
        case .list(let ports):
            self.portsFromVoter = ports
            self.scheduleUpdate()
        case .locationRequest(let key):
            guard let route = self.routes[key], let holder = route.host else { return }
            self.node.send(.port(.location(key, route.token, holder)), to: host)
        case .location(let key, let token, let holder):
            guard self.voters.contains(host), holder != self.node.host, self.ports[key] != nil,
                !self.keysWithClients.contains(key)
            else { return }
            var route = PortProxy.Route(token: token)
            route.host = holder
            self.routesFromVoter[key] = route
            self.scheduleUpdate()
        case .listenErrors(let texts, let omitted):
            self.recordListenErrors(texts, omitted: omitted, of: host)
        }
    }

    private func reportListenErrors(_ errors: [JobPortListeners.ListenError]) {
        var errors = errors
        for (key, published) in self.ports
        where (try? self.listenAddress(of: published.port)) == nil {
            errors.append(.init(key: key, name: published.port.name, why: "the path is too long"))
        }
        let all = Dictionary(grouping: errors, by: \.key).map { key, errors -> (Key, String) in
            // A job has at most 19 listeners, so the text fits in a peer message.
            let errors = errors.sorted { $0.name < $1.name }
            let first = errors.prefix(1).map { "\($0.name) for job '\(key)': \($0.why)" }
            let others = errors.dropFirst().map { ", nor on \($0.name): \($0.why)" }
            let text =
                "\(self.node.host) cannot listen on \((first + others).joined()) "
                + "(retrying; 'holdfast connect' still works on that host)"
            return (key, text)
        }.sorted { $0.0 < $1.0 }
        let texts = Dictionary(uniqueKeysWithValues: all.prefix(JobPortPeerMessage.maxListenErrors))
        let omitted = UInt32(all.count - texts.count)
        self.recordListenErrors(texts, omitted: omitted, of: self.node.host)
        for voter in self.voters where voter != self.node.host && !texts.isEmpty {
            self.node.send(.port(.listenErrors(texts, omitted: omitted)), to: voter)
        }
    }

    private func recordListenErrors(_ texts: [Key: String], omitted: UInt32, of host: HostName) {
        self.listenErrorRounds[host] = texts.isEmpty ? nil : self.round
        let errors = texts.sorted { $0.key < $1.key }.map {
            StatusDocument.PortError(host: host.text, key: $0.key.text, text: $0.value)
        }
        self.node.portErrors[host] = errors.isEmpty ? nil : errors
        let summary = "\(host) cannot listen for \(omitted) more \(omitted == 1 ? "job" : "jobs")"
        self.node.setWarnings(
            errors.map(\.text) + (omitted > 0 ? [summary] : []), about: "ports of \(host)")
    }
}
