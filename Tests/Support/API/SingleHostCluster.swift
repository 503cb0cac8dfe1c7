internal import Glibc
package import HoldfastCore
package import HoldfastDaemon
internal import HoldfastLinux
package import HoldfastNode
internal import HoldfastRecords
internal import HoldfastSessions
package import HoldfastSpec
internal import HoldfastStorage
internal import Logging
internal import NIOConcurrencyHelpers
package import NIOCore
internal import NIOPosix
internal import Synchronization

/// A single-host cluster with a real node and store, and with a fake guard or none.
///
/// The node driver runs on one event loop, and the node client that the API uses runs on another.
package final class SingleHostCluster: Sendable {
    /// The event loop of the node client.
    package let loop: any EventLoop
    let sequences: IDSequenceAllocatorClient
    private let driverLoop: any EventLoop
    private let group = MultiThreadedEventLoopGroup(numberOfThreads: 2)
    private let threads = NIOThreadPool(numberOfThreads: 1)
    private let driver: NIOLoopBoundBox<NodeDriver?>
    private let sequenceDriver: NIOLoopBoundBox<IDSequenceEffectDriver?>
    private let client: NIOLoopBoundBox<APILoopNodeClient?>
    /// The services that receive the notifications of the node, once a test has created them.
    package let api: NIOLoopBoundBox<APILoopState?>
    private let committer: GroupCommitter
    /// The directory to remove at shutdown, unless it belongs to the caller.
    private let temporaryDirectory: String?
    private let failures = Mutex<[String]>([])

    /// The reasons for which the driver would have terminated the agent.
    package var haltReasons: [String] { self.failures.withLock { $0 } }

    /// Starts the host and waits until it has created its cluster.
    ///
    /// - Parameters:
    ///   - host: The name of the host.
    ///   - cluster: The name of the cluster to create, or `nil` to create none.
    ///   - directory: The directory for the host's data. By default, it is a temporary one.
    ///   - fakeGuard: The guard. With a guard, the host runs jobs and sequences, and this
    ///     initializer also waits for its lease.
    ///   - clock: The path of a file that simulates the virtual machine's clock device.
    ///   - leaseDuration: The duration of the host's lease.
    /// - Throws: An error if the store cannot be opened or the cluster does not form in time.
    package init(
        host: HostName = SingleHostCluster.host, cluster: String? = "test",
        directory: String? = nil,
        fakeGuard: FakeGuard? = nil, clock: String? = nil,
        leaseDuration: Duration = SingleHostCluster.longLease
    ) throws {
        let isTemporary = directory == nil
        let directory = try directory ?? TemporaryTestDirectory.make("daemon-test")
        self.temporaryDirectory = isTemporary ? directory : nil
        self.loop = self.group.next()
        self.driverLoop = self.group.next()
        self.driver = .makeBoxSendingValue(nil, eventLoop: self.driverLoop)
        self.sequenceDriver = .makeBoxSendingValue(nil, eventLoop: self.driverLoop)
        self.client = .makeBoxSendingValue(nil, eventLoop: self.loop)
        self.api = .makeEmptyBox(eventLoop: self.loop)
        let sequenceCommands = Mailbox<IDSequenceLoopCommand>(to: self.driverLoop)
        self.sequences = IDSequenceAllocatorClient(commands: sequenceCommands)
        self.threads.start()
        let store = try AcceptorStore(
            directory: directory + "/data", host: host, freshIdentity: Self.acceptor)
        let durable = try store.load()
        self.committer = try GroupCommitter(
            store: store,
            didCommit: { [driverLoop, driver] tickets in
                driverLoop.execute { driver.value?.didCommit(through: tickets.upperBound) }
            }, onFailure: { _ in })
        let logger = Self.logger
        let logs = LogCollector(directory: directory, loop: self.loop, logger: logger)
        let commands = Mailbox<NodeCommand>(to: self.driverLoop)
        let notifications = Mailbox<NodeNotification>(to: self.loop)
        let isRestart = durable.configuration != nil
        // A restarted agent must not repeat the random choices of its predecessor (P2).
        let seed: UInt64 = isRestart ? .random(in: 2...UInt64.max) : 1
        let health = try self.driverLoop.submit {
            let settings = Self.settings(of: host, incarnation: seed, leaseDuration: leaseDuration)
            let node = Node(
                settings: settings, durable: durable, randomness: SeededRandom(seed: seed),
                now: NodeDriver.now())
            let driver = NodeDriver(
                node: node, committer: self.committer, network: nil, peerEvents: nil,
                sequences: fakeGuard == nil ? nil : self.sequences,
                launchSpecBuilder: LaunchSpecBuilder(
                    host: host, policy: Self.policy { $0.users = .any }, threads: self.threads,
                    loop: self.driverLoop),
                vmClock: clock.flatMap { VMPauseAndCloneDetector(path: $0) }, logs: logs,
                notifications: notifications, lease: settings.lease, logger: logger,
                loop: self.driverLoop, onStoreRequest: { _ in },
                onHalt: { failure in self.failures.withLock { $0.append(failure.why) } })
            self.driver.value = driver
            commands.open { driver.handle($0) }
            if fakeGuard != nil {
                let sequences = IDSequenceEffectDriver(
                    host: host, path: directory + "/data/sequences.db", client: self.sequences,
                    logger: logger, loop: self.driverLoop
                ) { _, _ in }
                self.sequenceDriver.value = sequences
                sequenceCommands.open { sequences.handle($0) }
            }
            driver.start(guardChannel: fakeGuard ?? FakeGuard())
            fakeGuard?.connect { report, pipe in
                self.driverLoop.execute { self.driver.value?.guardReported(report, logPipe: pipe) }
            }
            return driver.node.health(at: NodeDriver.now())
        }.wait()
        try self.loop.submit {
            let client = APILoopNodeClient(
                host: host, health: health, commands: commands, logs: logs, lockClients: nil,
                addresses: nil,
                logger: logger, loop: self.loop)
            self.client.value = client
            notifications.open { [api = self.api] in api.value?.receive($0) ?? client.receive($0) }
        }.wait()
        if let cluster { self.request(.createCluster(name: cluster)) { _ in } }
        guard cluster != nil || isRestart else { return }
        for _ in 0..<60_000 {
            let isReady = self.driverLoop.submit { self.isReady(withLease: fakeGuard != nil) }
            if try isReady.wait() { return }
            usleep(1000)
        }
        throw TestFailure("the cluster did not form")
    }

    private func isReady(withLease needsLease: Bool) -> Bool {
        guard let health = self.driver.value?.node.health(at: NodeDriver.now()) else {
            return false
        }
        guard needsLease else { return health.status.configuration != nil }
        guard case .serving(_, _?) = health.status.session else { return false }
        return health.status.quorum.isAvailable && !health.status.isFenced
    }

    /// Runs `body` on the node client's event loop, and waits up to five minutes for it to complete
    /// the promise.
    package func run<T: Sendable>(
        _ body: @escaping @Sendable (APILoopNodeClient, EventLoopPromise<T>) -> Void
    ) throws -> T {
        let promise = self.loop.makePromise(of: T.self)
        self.loop.scheduleTask(in: .minutes(5)) { promise.fail(TestFailure("timed out")) }
        self.loop.execute {
            guard let client = self.client.value else { return }
            body(client, promise)
        }
        return try promise.futureResult.wait()
    }

    /// Sends a request to the node without waiting for the response.
    package func request(
        _ request: NodeRequest, _ completion: @escaping @Sendable (NodeResponse) -> Void
    ) {
        self.loop.execute { self.client.value?.request(request, completion) }
    }

    /// Passes `events` to the node in one turn of its driver.
    ///
    /// - Returns: The number of commits before that turn.
    @discardableResult
    package func runTurn(_ events: [NodeEvent]) throws -> UInt64 {
        try self.driverLoop.submit {
            for event in events { self.driver.value?.step(event) }
            return self.driver.value?.commitCount ?? 0
        }.wait()
    }

    /// Stops the node, so that it ignores all later requests.
    func stopNode() throws {
        try self.driverLoop.submit {
            self.driver.value?.stop()
            try self.sequenceDriver.value?.stop()
        }.wait()
    }

    /// Blocks the node's event loop while `body` runs, so that commands for the node queue up.
    package func withNodePaused(_ body: () async throws -> Void) async rethrows {
        let condition = ConditionLock(value: false)
        self.driverLoop.execute {
            condition.lock(whenValue: true)
            condition.unlock()
        }
        defer {
            condition.lock()
            condition.unlock(withValue: true)
        }
        try await body()
    }

    package func shutDown() throws {
        try self.stopNode()
        self.committer.stop()
        try self.threads.syncShutdownGracefully()
        try self.group.syncShutdownGracefully()
        self.temporaryDirectory.map(TemporaryTestDirectory.remove)
    }

    package static let host: HostName = {
        do { return try HostName("a") } catch { preconditionFailure("\(error)") }
    }()

    static let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    static let acceptor = Identifier128(high: 1, low: 1)

    /// Returns the API services for a host that has no peers.
    package func services(of client: APILoopNodeClient) -> APIServices {
        let api = APILoopState(
            configuration: HostConfiguration(
                name: Self.host, dataDirectory: "", logsDirectory: "",
                socket: "/nonexistent/holdfast.sock", guardSocket: "",
                listen: nil, users: .any),
            hostInfo: Self.info, node: client, sequences: self.sequences, logger: Self.logger
        ) {}
        self.api.value = api
        return api.services
    }

    package static let info = SingleHostCluster.info(of: SingleHostCluster.host)

    static func info(of host: HostName) -> HostInfo {
        HostInfo(
            host: host, acceptor: Self.acceptor, version: Version.text, users: "any", warnings: [],
            lease: .defaults())
    }

    /// The default duration of the lease.
    ///
    /// Without a guard, the host never considers itself to have a quorum, and would fail requests
    /// after two heartbeat intervals. The long lease makes that interval long.
    package static let longLease = Duration.seconds(180)

    /// Returns node settings that give each request one minute, so that a slow disk does not fail a
    /// test.
    private static func settings(
        of host: HostName, incarnation: UInt64, leaseDuration: Duration
    ) -> NodeSettings {
        var settings = NodeSettings(
            host: host, incarnation: incarnation, labels: [], address: "",
            lease: .defaults(leaseDuration: leaseDuration))
        settings.requestTimeout = .seconds(60)
        return settings
    }

    /// Returns the job policy of a host whose agent runs as the current user.
    package static func policy(_ change: (inout HostConfiguration) -> Void = { _ in })
        -> HostJobLaunchPolicy
    {
        var configuration = HostConfiguration(
            name: Self.host, dataDirectory: "data", logsDirectory: "logs", socket: "api.sock",
            guardSocket: "guard.sock", listen: nil)
        change(&configuration)
        return HostJobLaunchPolicy(configuration, agentUserID: getuid())
    }
}
