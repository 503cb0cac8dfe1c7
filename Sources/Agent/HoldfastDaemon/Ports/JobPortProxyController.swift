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
    private let locator: KeyLocator
    private let portListeners: NIOLoopBoundBox<JobPortListeners?>
    private let address: String
    private let socketDirectory: JobSocketDirectory
    /// The user for jobs that specify none.
    private let defaultUser: String?
    private let owners: SocketOwnerIDLookup
    /// The keys that were last passed to the port listeners.
    private var offered: Set<Key> = []
    /// The keys whose listeners may have to change.
    private var changedOffers: Set<Key> = []
    /// The sockets whose paths are too long for this host.
    private var overlongSockets: [Key: String] = [:]
    private var runPorts: RunPortAllocator
    /// On a non-voter, the port list that was last received from a voter.
    private var portsFromVoter: [Key: PublishedPort]?
    /// The keys that the proxy has a route for, because they have a client or a run on this host.
    private var routed: Set<Key> = []
    private var changedRoutes: Set<Key> = []
    /// On a non-voter, the routes to other hosts that a voter has named.
    private var routesFromVoter: [Key: PortProxy.Route] = [:]
    /// The keys whose runs are being located, and the token to ask with after a pending answer.
    private var searches: [Key: (isActive: Bool, after: Token?)] = [:]
    /// The facts about this host on which all routes and listeners depend, as of the last update.
    private var role: (session: SessionID?, isVoter: Bool, isWitness: Bool) = (nil, false, false)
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
    ///   - locator: The source of the runs that clients wait for.
    ///   - configuration: The host configuration.
    ///   - portListeners: The box that `start` fills on the port loop.
    init(
        _ context: APIServiceContext, _ locator: KeyLocator, _ configuration: HostConfiguration,
        _ portListeners: NIOLoopBoundBox<JobPortListeners?>
    ) {
        (self.context, self.locator) = (context, locator)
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
    func start(
        with listeners: Listeners, access: APIAuthorizationPolicy,
        serveAPI: @escaping @Sendable (_ socket: CInt) -> Void
    ) {
        guard let security = self.context.hostInfo.security else { return }
        // Other users cannot list the sockets, whose names would reveal jobs.
        if mkdir(self.socketDirectory.path, 0o711) == 0 { chmod(self.socketDirectory.path, 0o711) }
        let (this, box) = (NIOLoopBound(self, eventLoop: self.node.loop), self.portListeners)
        let logLoop = self.node.logs.loop
        box.eventLoop.execute {
            [host = self.node.host, path = self.socketDirectory.anyJobSocketPath] in
            let proxy = PortProxy(host: host, security: security, loop: box.eventLoop) {
                key in
                this.eventLoop.execute { this.value.locateRun(of: key) }
            } serveAPI: {
                serveAPI($0)
            } socketBelongsToRun: { socket, processID in
                APIClientIdentity.of(socket: socket).map {
                    ProcessAncestry.isListener($0.processID, userID: $0.userID, inRun: processID)
                }
                    ?? false
            } onMemoryFreed: {
                // Trimming the heap is slow, so it runs on the log loop, which has no urgent work.
                logLoop.execute {
                    var memory = MallocTrimmer()
                    memory.trimIfNeeded()
                }
            }
            box.value = JobPortListeners(proxy, sockets: listeners)
            // If this fails, `holdfast connect` reports that the socket is missing.
            _ = try? box.value?.listenOnSharedSocket(
                at: SocketAddress(unixDomainSocketPath: path),
                SharedSocketAccess(access: access, controller: this))
        }
        self.invalidateAll()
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
        if self.offered.contains(key) || self.ports[key] != nil { self.changedOffers.insert(key) }
        if now.holder?.session.host == self.node.host, now.job?.spec.port != nil {
            self.routed.insert(key)
        }
        if self.routed.contains(key) || self.runPorts.contains(key) {
            self.changedRoutes.insert(key)
        } else if !self.changedOffers.contains(key) {
            return
        }
        self.scheduleUpdate()
    }

    /// Ends the routes to a host whose session has ended.
    func observe(_ host: HostName, before: SessionRecord?, _ now: SessionRecord) {
        guard let before, before.isOpen, now.proves(closed: before.epoch) else { return }
        for (key, route) in self.routesFromVoter where route.host == host {
            self.routesFromVoter[key] = PortProxy.Route(token: route.token + 1)
        }
        self.changedRoutes.formUnion(self.routed)
        self.scheduleUpdate()
    }

    private func invalidateAll() {
        self.changedRoutes.formUnion(self.routed)
        self.changedOffers.formUnion(self.offered.union(self.ports.keys))
        self.scheduleUpdate()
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

    private var isVoter: Bool { self.node.cache.isVoter }
    private var ports: [Key: PublishedPort] {
        (self.isVoter ? nil : self.portsFromVoter) ?? self.node.cache.ports
    }

    /// Whether rounds have nothing to do, because this voter knows of no port.
    private var isIdle: Bool {
        self.isVoter && self.ports.isEmpty && self.routed.isEmpty && self.listenErrorRounds.isEmpty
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
        self.releaseEndedRuns()
        let isReportRound = self.round % Self.roundsPerReport == 0
        if isReportRound, self.node.cache.hosts.count > 1 {
            self.node.refresh { self.requestPortList() }
        }
        for (host, round) in self.listenErrorRounds
        where self.round - round > 3 * Self.roundsPerReport {
            self.recordListenErrors([:], omitted: 0, of: host)
        }
        guard !self.ports.isEmpty || !self.routed.isEmpty || !self.offered.isEmpty else { return }
        if isReportRound { self.refreshOwners() }
        // C39: without a quorum, a run that is stopped could not start again.
        let mayCloseRuns = self.node.cache.health.status.quorum.isAvailable
        self.portListeners.eventLoop.submit { [box = self.portListeners] in
            box.value?.retry()
            return (box.value?.proxy.survey(mayCloseRuns: mayCloseRuns), box.value?.listenErrors)
        }.hop(to: self.node.loop).assumeIsolated().whenSuccess { survey, errors in
            for (key, token) in survey?.idle ?? [] { self.node.send(.runClosedAsIdle(key, token)) }
            for key in survey?.dropped ?? [] {
                if self.searches[key]?.isActive == false { self.searches[key] = nil }
                self.routesFromVoter[key] = nil
                if !self.runsHere(key) { self.routed.remove(key) }
            }
            for key in survey?.awaited ?? [] { self.locateRun(of: key) }
            if isReportRound { self.reportListenErrors(errors ?? []) }
            self.scheduleUpdate()
        }
    }

    /// Frees the ports of the runs that have ended while no agent was running.
    private func releaseEndedRuns() {
        // By then, the cache has the record of every run that the guard has reported.
        guard self.runPorts.hasInherited, self.informedRounds > 3 * Self.roundsPerReport,
            self.node.cache.health.openSession != nil
        else { return }
        self.runPorts.releaseInherited(
            except: self.node.cache.keys.filter { $1.record.holder?.session.host == self.node.host }
                .map { ($0, $1.record.token) })
    }

    private func runsHere(_ key: Key) -> Bool {
        let record = self.node.cache.keys[key]?.record
        return record?.holder?.session.host == self.node.host && record?.job?.spec.port != nil
    }

    /// Finds the run for the clients that wait for a job, and starts it if it is on demand.
    ///
    /// It refuses the clients of a job that only an operator can start.
    private func locateRun(of key: Key) {
        self.routed.insert(key)
        self.changedRoutes.insert(key)
        self.scheduleUpdate()
        let search = self.searches[key]
        guard search?.isActive != true else { return }
        // The route follows the cache, unless that has missed a change.
        if self.isVoter, let record = self.node.cache.keys[key]?.record,
            self.node.cache.readyHost(of: record) != nil, record.job?.spec.port != nil
        {
            return self.searches[key] = nil
        }
        self.searches[key] = (true, nil)
        self.locator.ask(.init(mayStart: true, after: search?.after), about: key) { answer in
            self.searches[key] = nil
            self.learnRoute(from: answer, of: key)
            switch answer.state {
            case .ready: break
            case .pending(let after, let failure):
                if self.routed.contains(key) { self.searches[key] = (false, after) }
                let reply = failure.connectionRefusal
                self.afterUpdate { $0.explainWait(for: key, reply: reply) }
            case .refused(let failure):
                let reply = failure.connectionRefusal
                self.afterUpdate { $0.refuseWaitingClients(of: key, reply: reply) }
            }
        }
    }

    private func afterUpdate(_ body: @escaping @Sendable (PortProxy) -> Void) {
        self.node.refresh {
            self.portListeners.eventLoop.execute { [box = self.portListeners] in
                if let proxy = box.value?.proxy { body(proxy) }
            }
        }
    }

    private func learnRoute(from answer: KeyLocator.Answer, of key: Key) {
        guard self.routed.contains(key) else { return }
        if case .ready(let token, let host) = answer.state, !self.isVoter {
            self.routesFromVoter[key] = PortProxy.Route(token: token)
            self.routesFromVoter[key]?.host = host == self.node.host ? nil : host
        } else {
            self.routesFromVoter[key]?.host = nil
        }
        self.changedRoutes.insert(key)
        self.scheduleUpdate()
    }

    /// Finds how a client of the shared socket connects to a key that has no listener on this host.
    ///
    /// The result is `nil` if this host is about to open one, or if the voter has not answered.
    func lookUp(
        _ key: Key, _ completion: @escaping ReplyHandler<JobPortListeners.PortConfiguration?>
    ) {
        self.locator.ask(.init(mayStart: false), about: key) { answer in
            guard let published = answer.port else {
                switch answer.state {
                case .pending: completion(.success(nil))
                case .refused(let failure): completion(.failure(failure))
                case .ready: completion(.failure(.unknownKey(key)))
                }
                return
            }
            guard !published.port.hasListener || self.role.isWitness else {
                self.portsFromVoter?[key] = published
                self.changedOffers.insert(key)
                self.scheduleUpdate()
                return completion(.success(nil))
            }
            guard !published.isSocket else {
                return completion(
                    .failure(
                        APIFailure(
                            status: 409, summary: KeyLocator.summary(key),
                            why: "a witness does not offer the sockets of jobs",
                            next: "connect on another host", exit: .badData)))
            }
            if case .ready = answer.state, !self.isVoter {
                self.routed.insert(key)
                self.learnRoute(from: answer, of: key)
            }
            completion(
                .success(
                    .init(
                        address: nil, connectTimeout: published.port.connectTimeout,
                        hasProxyHeader: published.port.hasProxyHeader)))
        }
    }

    // MARK: Routes

    private func scheduleUpdate() {
        if self.idleTimer != nil, !self.isIdle { self.scheduleRound() }
        guard !exchange(&self.isUpdateScheduled, with: true) else { return }
        self.node.refresh {
            self.isUpdateScheduled = false
            self.update()
        }
    }

    private func update() {
        let cache = self.node.cache
        let role = (cache.health.openSession, cache.isVoter, cache.isWitness(self.node.host))
        if role != exchange(&self.role, with: role) { self.invalidateAll() }
        let keys = exchange(&self.changedRoutes, with: [])
        let routes = keys.filter(self.routed.contains).map { ($0, self.route(of: $0)) }
        let ended = keys.filter {
            self.runPorts.contains($0)
                && cache.keys[$0]?.record.holder?.session.host != self.node.host
        }
        .map { ($0, cache.keys[$0]?.record.token ?? .max) }
        let offers = self.takeChangedOffers()
        var leaseEnd = NIODeadline.distantPast
        if case .serving(_, let left?) = cache.health.status.session, !cache.health.status.isFenced
        {
            leaseEnd =
                .uptimeNanoseconds(UInt64(clamping: cache.health.at.clocks.monotonicNanoseconds))
                + TimeAmount(left)
        }
        let applied = self.portListeners.eventLoop.submit { [box = self.portListeners, leaseEnd] in
            box.value?.proxy.leaseDeadline = leaseEnd
            for (key, route) in routes { box.value?.proxy.set(route, of: key) }
            box.value?.update(offers)
        }
        guard !ended.isEmpty else { return }
        // Another key may get the port only once no route leads to it.
        applied.hop(to: self.node.loop).assumeIsolated().whenSuccess {
            for (key, token) in ended { self.runPorts.release(key, through: token) }
        }
    }

    /// Returns the listeners of the keys that have changed, where `nil` stands for none.
    private func takeChangedOffers() -> [Key: JobPortListeners.PortConfiguration?] {
        var offers: [Key: JobPortListeners.PortConfiguration?] = [:]
        for key in exchange(&self.changedOffers, with: []) {
            self.overlongSockets[key] = nil
            // A witness is often in another network, where nobody expects the ports of the jobs.
            guard let published = self.ports[key], !self.role.isWitness else {
                if self.offered.remove(key) != nil { offers[key] = .some(nil) }
                continue
            }
            var offer = JobPortListeners.PortConfiguration(
                address: try? self.listenAddress(of: published.port),
                connectTimeout: published.port.connectTimeout,
                hasProxyHeader: published.port.hasProxyHeader)
            if offer.address == nil { self.overlongSockets[key] = published.port.name }
            offer.extraPorts = published.port.extraPorts.compactMap { port in
                (try? SocketAddress(ipAddress: self.address, port: Int(port.listen))).map {
                    .init(address: $0, hasProxyHeader: port.hasProxyHeader)
                }
            }
            if let owner = self.owner(of: published) {
                // While the lookup is pending, a new socket is not opened, and an open socket has
                // no owner.
                let ids = self.owners.resolved[owner]
                if ids == nil { self.changedOffers.insert(key) }
                guard ids != nil || self.offered.contains(key) else { continue }
                offer.policy = JobSocketPermissions(
                    userID: ids?.user, groupID: ids?.group, mode: published.port.mode)
            }
            offers[key] = offer
            self.offered.insert(key)
        }
        if !self.changedOffers.isEmpty { self.refreshOwners() }
        return offers
    }

    private func refreshOwners() {
        self.owners.refresh(Set(self.ports.values.lazy.compactMap(self.owner))) { hasChanged in
            if hasChanged { self.invalidateAll() } else { self.scheduleUpdate() }
        }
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

    private func route(of key: Key) -> PortProxy.Route {
        let (cache, record) = (self.node.cache, self.node.cache.keys[key]?.record ?? KeyRecord())
        // A run that exited normally may still have data in flight. A lost run has none.
        let isLost =
            record.holder.map { cache.isClosed($0.session) }
            ?? (record.lastOutcome?.termination == .lost)
        var route = PortProxy.Route(token: record.token + (isLost ? 1 : 0))
        let host = record.job?.spec.port == nil ? nil : cache.readyHost(of: record)
        guard host == self.node.host, let holder = record.holder, let spec = record.job?.spec,
            case .running(let processID) = holder.phase
        else {
            // A non-voter is not told when the record of another host's run changes.
            if self.isVoter { route.host = host }
            guard !self.isVoter, let named = self.routesFromVoter[key], named.token >= route.token
            else { return route }
            return named
        }
        guard holder.session == cache.health.openSession, !cache.health.stoppingRuns.contains(key)
        else { return route }
        (route.host, route.processID) = (self.node.host, processID)
        route.idleTimeout = spec.port?.idleTimeout
        let ports = spec.port?.tcpPorts ?? []
        for (port, number) in zip(ports, self.runPorts.find(ports, of: key, record.token)) {
            route.targets[port.name.isEmpty ? PortProxy.mainPort : port.listen] = number.flatMap {
                try? SocketAddress(ipAddress: "127.0.0.1", port: Int($0))
            }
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
            let numbers = try self.runPorts.allocate(
                ports, for: key, launch.name.token,
                avoiding: self.ports.values.flatMap(\.port.tcpPorts))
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
            self.invalidateAll()
        case .locationRequest(let key):
            guard let record = self.node.cache.keys[key]?.record,
                let holder = self.node.cache.readyHost(of: record)
            else { return }
            self.node.send(.port(.location(key, record.token, holder)), to: host)
        case .location: break
        case .question(let id, let key, let question):
            self.locator.receive(question, id, about: key, from: host)
        case .answer(let id, let answer): self.locator.receive(answer, id, from: host)
        case .listenErrors(let texts, let omitted):
            self.recordListenErrors(texts, omitted: omitted, of: host)
        }
    }

    private func reportListenErrors(_ errors: [JobPortListeners.ListenError]) {
        let errors =
            errors
            + self.overlongSockets.map { .init(key: $0, name: $1, why: "the path is too long") }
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
