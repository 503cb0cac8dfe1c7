import Glibc
import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import HoldfastListeners
import HoldfastNode
import HoldfastRecords
import HoldfastServer
import HoldfastSpec
import HoldfastTransport
import NIOCore

/// Drives `KeyRouter`, and executes its effects on the proxy, the ports and the other hosts.
///
/// Confined to the API loop.
final class KeyRouterDriver {
    let offers: JobPortOffers
    private let context: APIServiceContext
    private let socketDirectory: JobSocketDirectory
    private var router = KeyRouter(randomness: SystemRandomness.seed())
    private var reservations: RunPortReservations
    private lazy var reconciler = Reconciler(self.node) {
        self.router.nextWakeUp(after: $0)
    } reconcile: {
        self.renewLease()
        self.router.reconcile(self.node.cache, at: $0).forEach(self.execute)
    }
    private var lastRequest: UInt64 = 0
    private var replyHandlers: [UInt64: (KeyAnswer) -> Void] = [:]
    private var node: APILoopNodeClient { self.context.node }

    init(_ context: APIServiceContext, _ configuration: HostConfiguration) {
        self.context = context
        self.offers = JobPortOffers(context.node, configuration)
        self.socketDirectory = JobSocketDirectory(beside: configuration.socket)
        self.reservations = RunPortReservations(directory: self.socketDirectory.path)
    }

    /// Starts the proxy, which passes the sockets with the requests of other members to `serveAPI`.
    func start(
        with listeners: Listeners, access: APIAuthorizationPolicy,
        serveAPI: @escaping @Sendable (_ socket: CInt) -> Void
    ) {
        guard let security = self.context.hostInfo.security else { return }
        let directory = self.socketDirectory
        // Other users cannot list the sockets, whose names would reveal jobs.
        if mkdir(directory.path, 0o711) == 0 { chmod(directory.path, 0o711) }
        let this = NIOLoopBound(self, eventLoop: self.node.loop)
        let box = self.node.portListeners
        box.eventLoop.execute { [host = self.node.host, logLoop = self.node.logs.loop] in
            let proxy = PortProxy(
                host: host, security: security, loop: box.eventLoop, processes: RunProcesses()
            ) { event in
                this.eventLoop.execute { this.value.receive(fromProxy: event) }
            } serveAPI: {
                serveAPI($0)
            } onMemoryFreed: {
                // Trimming the heap is slow, so it runs on the log loop, which has no urgent work.
                logLoop.execute {
                    var memory = MallocTrimmer()
                    memory.trimIfNeeded()
                }
            }
            let portListeners = JobPortListeners(proxy, sockets: listeners)
            box.value = portListeners
            let admission = KeyAdmission(portListeners, SharedSocketAccess(access: access))
            // If this fails, `holdfast connect` reports that the socket is missing.
            try? admission.listenOnSharedSocket(at: directory.anyJobSocketPath)
            try? admission.listenForHTTP(at: directory.path + "/.http")
        }
        self.node.streams.updatePeers()
        self.offers.start(with: listeners)
        self.receive(.proxyStarted)
    }

    // MARK: Inputs

    func receive(_ event: KeyRouter.Event) {
        self.router.receive(event)
        self.reconciler.schedule()
    }

    func observe(_ update: Learner.Update) {
        if case .key(let key, _, _) = update { self.offers.observe(key) }
        if self.router.observe(update) { self.reconciler.schedule() }
    }

    /// Asks about the run of a key for a request, and calls `completion` within a few seconds.
    func ask(_ question: KeyQuestion, about key: Key, _ completion: @escaping (KeyAnswer) -> Void) {
        self.lastRequest += 1
        self.replyHandlers[self.lastRequest] = completion
        self.receive(.request(self.lastRequest, key, question))
    }

    private func receive(fromProxy event: PortProxy.Event) {
        switch event {
        case .clientsWait(let key, let mayStart):
            self.receive(.clientsWait(key, mayStart: mayStart))
        case .clientsLeft(let key): self.receive(.clientsLeft(key))
        case .routeUnused(let key): self.receive(.routeUnused(key))
        case .runIsIdle(let key, let token): self.node.send(.runClosedAsIdle(key, token))
        // A reconciliation that is due has asked for its refresh earlier.
        case .needsCurrentRoutes(let promise): self.node.refresh { promise.succeed() }
        }
    }

    func receive(_ message: JobPortPeerMessage, from host: HostName) {
        switch message {
        case .listRequest(let checksum):
            self.offers.sendPortList(to: host, ifDifferentFrom: checksum)
        case .list(let ports): self.offers.receive(portList: ports)
        case .listenErrors(let texts, let omitted):
            self.offers.recordListenErrors(texts, omitted: omitted, of: host)
        case .question(let id, let key, let question):
            self.context.answer(question, about: key) {
                self.node.send(.port(.answer(id, $0)), to: host)
            }
        case .answer(let id, let answer): self.receive(.answer(id, answer, from: host))
        }
    }

    /// Tells the proxy how a run has ended, which decides how its connections end (C43).
    func runDidExit(_ run: RunID, _ exit: RunExit) {
        guard let key = try? Key(run.key) else { return }
        self.receive(.runExited(key, run.token))
        guard self.router.ports.isHeld(by: key, run.token) else { return }
        var isClean = false
        if exit.cause == .natural, case .exited(let code) = exit.status {
            isClean = (self.node.cache.keys[key]?.record.job?.spec.successCodes ?? [0]).contains(
                code)
        }
        self.onProxy { [isClean] in $0.runDidExit(key, run.token, isClean: isClean) }
    }

    /// Assigns the ports or the private socket on which a run must listen, and continues the launch.
    func launch(_ launch: PendingLaunch) {
        guard let ports = launch.spec.port?.tcpPorts, let key = try? Key(launch.name.key) else {
            return
        }
        let token = launch.name.token
        let declared = self.offers.ports.values.flatMap(\.port.tcpPorts)
        let numbers = self.router.ports.assign(ports, to: key, token, declared: declared) {
            self.reservations.reserve($0, for: key, token)
        }
        do throws(LaunchPreparationError) {
            guard let numbers else {
                throw LaunchPreparationError(
                    reason:
                        "no free port in the range \(RunPorts.range.lowerBound)-\(RunPorts.range.upperBound)"
                )
            }
            try self.reservations.record(numbers, for: ports, of: key, token)
            var launch = launch
            launch.spec.environment += zip(ports, numbers).map {
                EnvironmentVariable(name: $0.variable, value: "\($1)")
            }
            if launch.spec.port?.endpoint == .privateSocket {
                let path = try self.reservations.makePrivateSocket(for: key, token)
                launch.spec.environment.append(
                    EnvironmentVariable(name: PrivateSocket.variable, value: path))
            }
            self.node.resume(with: launch)
        } catch {
            self.node.launch(launch, .failure(error))
        }
    }

    // MARK: Effects

    private func renewLease() {
        let health = self.node.cache.health
        var deadline = NIODeadline.distantPast
        if case .serving(_, let left?) = health.status.session, !health.status.isFenced {
            deadline =
                .uptimeNanoseconds(UInt64(clamping: health.at.clocks.monotonicNanoseconds))
                + TimeAmount(left)
        }
        self.onProxy { [deadline, hasQuorum = health.status.quorum.isAvailable] in
            $0.leaseDeadline = deadline
            $0.mayCloseRuns = hasQuorum
        }
    }

    private func execute(_ effect: KeyRouter.Effect) {
        switch effect {
        case .ask(self.node.host, let id, let key, let question):
            self.context.answer(question, about: key) {
                self.receive(.answer(id, $0, from: self.node.host))
            }
        case .ask(let voter, let id, let key, let question):
            self.node.send(.port(.question(id, key, question)), to: voter)
        case .reply(let number, let answer): self.replyHandlers.removeValue(forKey: number)?(answer)
        case .setRoute(let key, let route): self.set(route, of: key)
        case .abortStreams(let host): self.onProxy { $0.abortStreams(to: host) }
        case .explainWait(let key, let refusal):
            self.onProxy { [refusal = APIFailure(refusal).clientRefusal] in
                $0.explainWait(for: key, with: refusal)
            }
        case .turnAway(let key, let refusal): self.turnAwayClients(of: key, APIFailure(refusal))
        case .releasePorts(let key, let token):
            self.afterProxy { self.reservations.release(key, token) }
        case .releaseInheritedPorts(let runs): self.reservations.releaseInherited(except: runs)
        }
    }

    private func set(_ route: KeyRoute, of key: Key) {
        var converted = PortProxy.Route(token: route.token)
        converted.host = route.host
        if let run = route.localRun {
            converted.processID = run.processID
            converted.areProcessesVisible = ProcStat.hasMemory(run.processID)
            converted.serverProcessID = RunProcesses.server(below: run.processID)
            converted.stopsAllProcesses = run.spec.plan.stopsAllProcesses
            converted.idleTimeout = run.spec.port?.idleTimeout
            converted.targets = self.reservations.addresses(of: key, route.token, run.spec)
        }
        // A witness has no listeners.
        let isWitness = self.node.cache.isWitness(self.node.host)
        if let published = route.port {
            if published.port.hasListener, !isWitness {
                self.offers.learn(published, of: key)
            } else if published.isSocket {
                self.turnAwayClients(of: key, .socketOnWitness(key))
            } else {
                converted.keyPort = PortProxy.Route.KeyPort(
                    connectTimeout: published.port.connectTimeout,
                    hasProxyHeader: published.port.hasProxyHeader)
            }
        }
        self.onProxy { [converted] in $0.set(converted, of: key) }
    }

    private func turnAwayClients(of key: Key, _ failure: APIFailure) {
        self.onProxy { [refusal = failure.clientRefusal] in
            $0.turnAwayClients(of: key, with: refusal)
        }
    }

    private func onProxy(_ body: @escaping @Sendable (PortProxy) -> Void) {
        self.node.portListeners.eventLoop.execute { [box = self.node.portListeners] in
            if let proxy = box.value?.proxy { body(proxy) }
        }
    }

    /// Calls `body` once the proxy has applied all earlier effects.
    private func afterProxy(_ body: @escaping () -> Void) {
        self.node.portListeners.eventLoop.submit {}.hop(to: self.node.loop).assumeIsolated()
            .whenSuccess(body)
    }
}
