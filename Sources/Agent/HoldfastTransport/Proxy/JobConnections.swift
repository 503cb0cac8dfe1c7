internal import HoldfastCore
internal import NIOCore

/// The route, the waiting clients and the open streams of one job.
///
/// Confined to the event loop of its `PortProxy`.
final class JobConnections {
    /// A client that has named the key, and waits to learn what kind of port the job has.
    struct Visitor {
        let client: ProxySocketEndpoint
        let mayStart: Bool
        /// Queues or refuses the client, if enough is known by now.
        let decide: () -> Void
    }

    /// The clients that wait for one port of a job.
    ///
    /// Each port has its own queue, so that a port that refuses connections delays no other.
    private final class ConnectQueue {
        let port: UInt16
        var waiting = CircularBuffer<ProxySocketEndpoint>()
        var connectingCount = 0
        /// The limit on `connectingCount`, which starts at 1 and grows by 1 with each success (slow start).
        var connectLimit = 1
        /// The end of the pause after the run has refused a client.
        var backoff: Scheduled<Void>?
        var backoffDelay = JobConnections.backoffDelays.lowerBound

        init(port: UInt16) { self.port = port }

        var isEmpty: Bool { self.connectingCount == 0 && self.waiting.isEmpty }
    }

    private static let maxConcurrentConnects = 32
    private static let backoffDelays = TimeAmount.milliseconds(5)...TimeAmount.milliseconds(160)
    /// How long a visitor may wait.
    private static let visitTimeout = TimeAmount.seconds(30)
    /// How long the route to another host is kept without a client.
    private static let routeRetention = TimeAmount.seconds(10)
    /// The time after which an idle run that has not stopped is reported again.
    private static let idleReportInterval = TimeAmount.seconds(1)

    let share = ProxyStreamResourceLimits.JobShare()
    private(set) var route = PortProxy.Route(token: 0)
    /// The reason to give a client that has waited in vain.
    var timeoutRefusal: ClientRefusal?
    private let key: Key
    private let proxy: PortProxy
    private var visitors: [ObjectIdentifier: Visitor] = [:]
    private var queues: [UInt16: ConnectQueue] = [:]
    private var endpoints:
        [ObjectIdentifier: (end: ProxySocketEndpoint, token: Token, host: HostName)] = [:]
    private var admission = RunAdmission()
    /// Whether the clients that were last reported as waiting may start the job, or `nil` if none were.
    private var reportedDemand: Bool?
    private var lastUse = NIODeadline.now()
    private var expiry: Scheduled<Void>?
    private var loop: NIOIsolatedEventLoop { self.proxy.loop.assumeIsolated() }

    init(_ key: Key, _ proxy: PortProxy) {
        self.key = key
        self.proxy = proxy
    }

    func set(_ route: PortProxy.Route) {
        defer { self.didChange() }
        let previous = exchange(&self.route, with: route)
        guard route != previous else { return }
        self.expiry.take()?.cancel()
        if route.host == self.proxy.host,
            (route.host, route.token) != (previous.host, previous.token)
        {
            self.lastUse = .now()
            self.admission.serve(route.token, at: self.lastUse.nanoseconds)
        }
        if route.host != nil { self.timeoutRefusal = nil }
        for (endpoint, token, _) in self.endpoints.values {
            if endpoint.onConnectResult != nil, token != route.token || route.host == nil {
                // No data from this client has been sent yet, so it can wait for the next run.
                endpoint.peer?.handle(.reset)
                endpoint.handle(.reset)
            } else if token < route.token {
                // The guard reports an exit before the key can have another run, unless it has died.
                endpoint.runDidExit(isClean: false)
            } else if route.host == self.proxy.host, route.processID != previous.processID {
                endpoint.judge?.follow(route.areProcessesVisible ? route.processID : nil)
            }
        }
        for queue in self.queues.values {
            queue.backoff.take()?.cancel()
            queue.backoffDelay = Self.backoffDelays.lowerBound
            queue.connectLimit = 1
            self.connectWaitingClients(of: queue)
        }
        self.decideVisitors()
    }

    func runDidExit(_ token: Token, isClean: Bool) {
        for stream in self.endpoints.values where stream.token == token {
            stream.end.runDidExit(isClean: isClean)
        }
    }

    func abortStreams(to host: HostName) {
        for stream in self.endpoints.values
        where stream.host == host && stream.end.onConnectResult == nil {
            stream.end.abort()
        }
    }

    // MARK: Clients

    /// Keeps a visitor until it has decided, and refuses it with `timeoutRefusal` if that takes too long.
    func add(_ visitor: Visitor, timeoutRefusal: @escaping () -> ClientRefusal?) {
        let client = visitor.client
        let timer = self.refuse(
            client, at: client.arrival + Self.visitTimeout, with: timeoutRefusal)
        self.visitors[ObjectIdentifier(client)] = visitor
        client.onClose = {
            timer.cancel()
            self.visitors[ObjectIdentifier(client)] = nil
            self.didChange()
        }
        self.didChange()
    }

    func decideVisitors() {
        for visitor in self.visitors.values.sorted(by: { $0.client.arrival < $1.client.arrival }) {
            visitor.decide()
        }
    }

    /// Queues a client until the job accepts its connection, and refuses it if `timeout` elapses first.
    func connect(
        _ client: ProxySocketEndpoint, port: UInt16, within timeout: Duration,
        timeoutRefusal: @escaping () -> ClientRefusal?
    ) {
        let queue = self.queues[port] ?? ConnectQueue(port: port)
        self.queues[port] = queue
        queue.waiting.append(client)
        // A visitor leaves only now, so that the job is never without its clients.
        client.onClose.take()?()
        client.share = self.share
        let timer = self.refuse(
            client, at: client.arrival + TimeAmount(timeout), with: timeoutRefusal)
        client.onClose = {
            timer.cancel()
            self.lastUse = .now()
            self.endpoints[ObjectIdentifier(client)] = nil
            while queue.waiting.first?.isClosed == true { queue.waiting.removeFirst() }
            self.didChange()
        }
        self.connectWaitingClients(of: queue)
        self.didChange()
    }

    private func refuse(
        _ client: ProxySocketEndpoint, at deadline: NIODeadline,
        with fallback: @escaping () -> ClientRefusal?
    ) -> Scheduled<Void> {
        self.loop.scheduleTask(deadline: deadline) {
            if !client.isOpen {
                client.refuse(self.timeoutRefusal ?? fallback(), hasTimedOut: true)
            }
        }
    }

    /// Turns away the waiting clients, because nothing will start the job.
    func turnAway(with refusal: ClientRefusal) {
        for visitor in self.visitors.values { visitor.client.refuse(refusal) }
        for queue in self.queues.values where self.route.host == nil {
            while let client = queue.waiting.popFirst() { client.refuse(refusal) }
        }
        // The refusal has ended the search.
        self.reportedDemand = nil
        self.didChange()
    }

    private func connectWaitingClients(of queue: ConnectQueue) {
        while let host = self.route.host, queue.backoff == nil,
            queue.connectingCount < queue.connectLimit, let client = queue.waiting.popFirst()
        {
            guard !client.isClosed else { continue }
            queue.connectingCount += 1
            self.endpoints[ObjectIdentifier(client)] = (client, self.route.token, host)
            if client.followsRoute {
                let hasHeader = self.route.keyPort?.hasProxyHeader == true
                client.header = hasHeader ? ProxyProtocolHeader.bytes(from: nil, to: nil) : nil
            }
            client.onConnectResult = { self.finishConnecting(client, isAccepted: $0, queue) }
            self.proxy.request(
                .open(self.key, self.route.token, port: queue.port), on: host, for: client)
        }
    }

    private func finishConnecting(
        _ client: ProxySocketEndpoint, isAccepted: Bool, _ queue: ConnectQueue
    ) {
        queue.connectingCount -= 1
        if isAccepted {
            queue.connectLimit = min(queue.connectLimit + 1, Self.maxConcurrentConnects)
            queue.backoffDelay = Self.backoffDelays.lowerBound
            client.open()
        } else {
            self.endpoints[ObjectIdentifier(client)] = nil
            if !client.isClosed { self.retry(client, in: queue) }
        }
        // Continue in the next event loop iteration, because a local job can accept thousands
        // of connections without a delay.
        if !queue.waiting.isEmpty { self.loop.execute { self.connectWaitingClients(of: queue) } }
        self.didChange()
    }

    /// Puts back a client that the run has refused, because the route is stale or the run is not listening.
    private func retry(_ client: ProxySocketEndpoint, in queue: ConnectQueue) {
        queue.waiting.prepend(client)
        queue.connectLimit = 1
        guard queue.backoff == nil else { return }
        queue.backoff = self.loop.scheduleTask(in: queue.backoffDelay) {
            queue.backoff = nil
            self.connectWaitingClients(of: queue)
        }
        queue.backoffDelay = min(queue.backoffDelay * 2, Self.backoffDelays.upperBound)
    }

    // MARK: The run on this host

    /// Counts a stream to the local run, and returns its address, unless the stream is meant for another run.
    func admit(_ endpoint: ProxySocketEndpoint, to token: Token, port: UInt16) -> SocketAddress? {
        guard let target = self.route.targets[port], self.admission.openStream(to: token) else {
            return nil
        }
        endpoint.share = self.share
        self.endpoints[ObjectIdentifier(endpoint)] = (endpoint, token, self.proxy.host)
        endpoint.onClose = {
            self.lastUse = .now()
            self.endpoints[ObjectIdentifier(endpoint)] = nil
            self.admission.closeStream(to: token, at: self.lastUse.nanoseconds)
            self.didChange()
        }
        return target
    }

    // MARK: Reports

    /// Reports whether clients wait for a route, and starts the timer of a job that has none.
    func didChange() {
        let needsRoute = self.queues.values.contains {
            !$0.isEmpty
                && (self.route.host == nil || $0.backoffDelay > Self.backoffDelays.lowerBound)
        }
        let demand: Bool? =
            needsRoute
            ? true : self.visitors.isEmpty ? nil : self.visitors.values.contains(where: \.mayStart)
        if demand != exchange(&self.reportedDemand, with: demand) {
            self.proxy.report(
                demand.map { .clientsWait(self.key, mayStart: $0) } ?? .clientsLeft(self.key))
        }
        guard self.expiry == nil, let deadline = self.expiryDeadline else { return }
        self.scheduleExpiry(at: deadline)
    }

    /// The time at which the local run is idle or the route is dropped, or `nil` while the job is in use.
    ///
    /// The connections of all hosts count, because they all pass through the proxy of the run's host.
    private var expiryDeadline: NIODeadline? {
        let isLocal = self.route.host == self.proxy.host
        guard !isLocal || !self.admission.isClosed else { return .distantPast }
        guard self.endpoints.isEmpty, self.visitors.isEmpty,
            self.queues.values.allSatisfy(\.isEmpty)
        else { return nil }
        guard isLocal else {
            return self.route.host == nil ? .distantPast : self.lastUse + Self.routeRetention
        }
        guard let timeout = self.route.idleTimeout, self.proxy.mayCloseRuns else { return nil }
        return self.lastUse + TimeAmount(timeout)
    }

    private func scheduleExpiry(at deadline: NIODeadline) {
        self.expiry = self.loop.scheduleTask(deadline: deadline) {
            self.expiry = nil
            self.expire()
        }
    }

    private func expire() {
        let now = NIODeadline.now()
        guard let deadline = self.expiryDeadline, deadline <= now else { return self.didChange() }
        guard self.route.host == self.proxy.host else { return self.proxy.drop(self, of: self.key) }
        self.admission.closeIfIdle(for: self.route.idleTimeout ?? .zero, at: now.nanoseconds)
        if self.admission.isClosed { self.proxy.report(.runIsIdle(self.key, self.route.token)) }
        self.scheduleExpiry(at: now + Self.idleReportInterval)
    }
}

extension NIODeadline {
    fileprivate var nanoseconds: Int64 { Int64(clamping: self.uptimeNanoseconds) }
}
