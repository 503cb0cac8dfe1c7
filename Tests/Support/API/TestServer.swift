internal import Glibc
package import HoldfastAPI
package import HoldfastCore
package import HoldfastDaemon
package import HoldfastServer
package import HoldfastSpec
internal import HoldfastStorage
internal import NIOCore
internal import NIOPosix
internal import Synchronization

/// The API of a single-host cluster, on a Unix socket in a temporary directory.
///
/// The server, the services, the controllers, the node and the store are real, and the guard is a
/// ``FakeGuard``. The host is `h1` and the cluster is `dev`. To test a state that one host cannot
/// produce, such as a lost quorum, replace the handler of an endpoint with `override`.
package final class TestServer: Sendable {
    /// The objects that are confined to the server's event loop.
    package struct State {
        package var server: APIServer
        package var node: APILoopNodeClient
        var api: APILoopState

        package var space: SpaceMonitor { self.api.space }
    }

    /// One lifetime of the agent.
    private struct Agent: Sendable {
        let cluster: SingleHostCluster
        let state: NIOLoopBound<State>
    }

    package let directory: String
    package let socket: String
    package let fakeGuard = FakeGuard()
    let overrides = Mutex<[ObjectIdentifier: @Sendable (APIRequest<Any, Any>) throws -> Void]>([:])
    let received = Mutex<[(arguments: Arguments, body: [UInt8])]>([])
    let cancellations = Atomic(0)
    private let dataDirectory: String
    private let access: APIAuthorizationPolicy
    private let limits: APILimits
    private let leaseDuration: Duration
    private let agent = Mutex<Agent?>(nil)

    /// Starts the agent, and waits until it can run jobs.
    ///
    /// If `isInCluster` is `false`, the host has not created or joined a cluster yet.
    package init(
        access: APIAuthorizationPolicy? = nil, limits: APILimits = APILimits(),
        isInCluster: Bool = true, leaseDuration: Duration = SingleHostCluster.longLease
    ) throws {
        self.directory = try TemporaryTestDirectory.make("api")
        self.dataDirectory = try TemporaryTestDirectory.make("api-data", inMemory: true)
        self.socket = self.directory + "/holdfast.sock"
        self.access = access ?? APIAuthorizationPolicy(agentUserID: getuid())
        self.limits = limits
        self.leaseDuration = leaseDuration
        try self.start(cluster: isInCluster ? "dev" : nil)
    }

    private func start(cluster name: String?) throws {
        let host = try HostName("h1")
        let cluster = try SingleHostCluster(
            host: host, cluster: name, directory: self.dataDirectory, fakeGuard: self.fakeGuard,
            leaseDuration: self.leaseDuration)
        let state: NIOLoopBound<State> = try cluster.run { node, promise in
            let configuration = HostConfiguration(
                name: host, dataDirectory: self.dataDirectory + "/data",
                logsDirectory: self.dataDirectory, socket: self.socket, guardSocket: "",
                listen: nil, users: .any)
            let api = APILoopState(
                configuration: configuration,
                hostInfo: SingleHostCluster.info(of: host), node: node,
                sequences: cluster.sequences,
                logger: SingleHostCluster.logger, access: self.access, limits: self.limits
            ) {}
            cluster.api.value = api
            for route in api.server.router.routes { self.intercept(route) }
            let state = NIOLoopBound(
                State(server: api.server, node: node, api: api), eventLoop: node.loop)
            api.server.listen().map { state }.cascade(to: promise)
        }
        self.agent.withLock { $0 = Agent(cluster: cluster, state: state) }
    }

    /// Records each request to a route, and passes it to the override or to the real handler.
    private func intercept(_ route: Router.Route) {
        guard let real = route.handler else { return }
        let id = ObjectIdentifier(route.endpoint)
        route.handler = { request in
            // A test that has seen the request may remove the override at once.
            let override = self.overrides.withLock { $0[id] }
            self.received.withLock { $0.append((request.arguments, request.bytes)) }
            guard let override else { return try real(request) }
            try override(request)
        }
    }

    private func stopAgent() {
        guard let agent = self.agent.withLock({ $0.take() }) else { return }
        // Stop the node first, so that it does not react to the disconnecting clients.
        try? agent.cluster.stopNode()
        try? agent.cluster.loop.flatSubmit { agent.state.value.server.stop() }.wait()
        try? agent.cluster.shutDown()
    }

    /// The reasons for which the agent would have exited.
    package var haltReasons: [String] { self.agent.withLock { $0?.cluster.haltReasons } ?? [] }

    /// Stops the agent and removes its directory.
    package func stop() {
        self.stopAgent()
        TemporaryTestDirectory.remove(self.directory)
        TemporaryTestDirectory.remove(self.dataDirectory)
    }

    /// Stops the agent, calls `meanwhile`, and starts a new agent with the same store and guard.
    package func restart(meanwhile: () throws -> Void = {}) throws {
        self.stopAgent()
        try meanwhile()
        try self.start(cluster: nil)
    }

    /// Restarts the agent on a store in which `change` has rewritten each record.
    package func restart(rewriting change: (RegisterID, [UInt8]) throws -> [UInt8]) throws {
        try self.restart {
            let store = try AcceptorStore(
                directory: self.dataDirectory + "/data", host: HostName("h1"),
                freshIdentity: SingleHostCluster.acceptor)
            try store.commit(
                store.load().registers.map {
                    .accepted(
                        $0.key,
                        .init(ballot: $0.value.ballot, value: try change($0.key, $0.value.value)))
                },
                commitNumber: store.commitNumber + 1)
        }
    }

    /// Keeps the node from handling commands while `body` runs.
    ///
    /// The API still accepts requests.
    package func withNodePaused(_ body: () async throws -> Void) async throws {
        guard let cluster = self.agent.withLock({ $0?.cluster }) else {
            throw TestFailure("the agent is stopped")
        }
        try await cluster.withNodePaused(body)
    }

    /// Runs `body` on the server's event loop and returns its result.
    package func withState<Value: Sendable>(_ body: @escaping @Sendable (State) -> Value) throws
        -> Value
    {
        guard let state = self.agent.withLock({ $0?.state }) else {
            throw TestFailure("the agent is stopped")
        }
        return try state.eventLoop.submit { body(state.value) }.wait()
    }

    /// Schedules `body` on the server's event loop without waiting for it.
    package func execute(_ body: @escaping @Sendable (State) -> Void) {
        guard let state = self.agent.withLock({ $0?.state }) else { return }
        state.eventLoop.execute { body(state.value) }
    }

    /// Blocks until `condition` is true on the server's event loop, or throws after about 30
    /// seconds.
    package func waitUntil(
        _ event: String, _ condition: @escaping @Sendable (State) -> Bool
    ) throws {
        try Self.poll(for: event) { try self.withState(condition) }
    }

    /// Suspends until `condition` is true on the server's event loop, or throws after about 30
    /// seconds.
    ///
    /// The thread is free for other tasks between polls.
    package func waitUntil(
        _ event: String, _ condition: @escaping @Sendable (State) -> Bool
    ) async throws {
        for _ in 0..<3000 {
            if try self.withState(condition) { return }
            try await Task.sleep(for: .milliseconds(10))
        }
        throw TestFailure("timed out waiting for \(event)")
    }

    /// Blocks until `condition` is true on the calling thread, or throws after about 30 seconds.
    ///
    /// The condition may send requests.
    package static func poll(for event: String, _ condition: () throws -> Bool) throws {
        for _ in 0..<3000 {
            if try condition() { return }
            usleep(10_000)
        }
        throw TestFailure("timed out waiting for \(event)")
    }

    /// Starts serving the status page on a second Unix socket.
    ///
    /// - Returns: The path of that socket.
    package func serveStatusPage(
        names: [String] = [], visibility: HostConfiguration.AccessControl.Visibility = .state
    ) throws -> String {
        try self.listen { state in
            let page = StatusPage(names: names, router: state.api.dashboard, visibility: visibility)
            return { try state.server.admit($0, to: page) }
        }
    }

    /// Starts serving the API on another Unix socket, whose clients all have the identity `peer`.
    ///
    /// - Returns: The path of that socket.
    package func serve(as peer: APIClientIdentity) throws -> String {
        try self.listen { state in { try state.server.admit($0, of: peer) } }
    }

    /// Listens on a new socket until the agent stops.
    private func listen(
        _ makeAdmission: @escaping @Sendable (State) -> (any Channel) throws -> Void
    ) throws -> String {
        guard let loop = self.agent.withLock({ $0?.cluster.loop }) else {
            throw TestFailure("the agent is stopped")
        }
        let path = "\(self.directory)/\(UInt32.random(in: 0...UInt32.max)).sock"
        let admit = try self.withState { NIOLoopBound(makeAdmission($0), eventLoop: loop) }
        _ = try ServerBootstrap(group: loop).childChannelInitializer { channel in
            loop.makeCompletedFuture { try admit.value(channel) }
        }.bind(unixDomainSocketPath: path).wait()
        return path
    }
}

/// An error from a test helper, such as a failed system call or a wait that timed out.
package struct TestFailure: Error, CustomStringConvertible {
    package let description: String

    package init(_ description: String) {
        self.description = description
    }
}
