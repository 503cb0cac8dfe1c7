import Glibc
import HoldfastAPI
import HoldfastAddresses
import HoldfastCore
import HoldfastGuardCore
import HoldfastHandshake
import HoldfastLinux
import HoldfastListeners
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastServer
import HoldfastSessions
import HoldfastSpec
import HoldfastStorage
import HoldfastTransport
import Logging
import NIOCore
import NIOPosix
import SystemPackage

/// The agent of one host.
///
/// It opens the store, starts the listeners, connects to the guard and runs until it is stopped or
/// fails.
///
/// Stopping the agent stops no jobs. The guard keeps them running, and the next agent takes them
/// over (S11).
package final class Agent: Sendable {
    private let source: AgentConfiguration
    private let configuration: HostConfiguration
    private let userName = UserAccount.ownEntry?.name ?? "\(getuid())"
    /// The listen and advertise addresses, or `nil` if this host does not listen for peers.
    private let addressPlan: PeerListenAddressPlan?
    private let startupAdvice: DataDirectoryAdvice
    private let listeners: Listeners
    private let systemd: SystemdConnection?
    private let logger: Logger
    /// The lease loop.
    ///
    /// No work that can block on a user runs on it.
    private let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    private let apiGroup = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    private let logGroup = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    private let pipeGroup = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    // Each directory has its own loop, so that a hung one does not hide or delay the others (D6).
    private let dataGroup = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    private let sequenceGroup = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    private let portGroup = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    /// The listeners for job ports, confined to the port loop.
    private let portListeners: NIOLoopBoundBox<JobPortListeners?>
    private let lockClients = LockClientConnections()
    private let threads = NIOThreadPool(numberOfThreads: 1)
    private let loop: any EventLoop
    /// The state that is confined to the lease loop.
    ///
    /// It is `nil` until `start` creates it.
    private let leaseLoopState: NIOLoopBoundBox<LeaseLoopState?>

    init(
        _ source: AgentConfiguration, listeners: Listeners, systemd: SystemdConnection?,
        logger: Logger
    ) {
        let configuration = source.settings
        self.source = source
        self.listeners = listeners
        self.systemd = systemd
        self.startupAdvice = DataDirectoryAdvice(file: source.file, configuration: configuration)
        self.configuration = configuration
        self.addressPlan = PeerListenAddressPlan(configuration)
        self.logger = logger
        self.loop = self.group.next()
        self.portListeners = .makeBoxSendingValue(nil, eventLoop: self.portGroup.next())
        self.leaseLoopState = .makeBoxSendingValue(nil, eventLoop: self.loop)
    }

    /// Opens the store and the listeners, and returns once the agent is serving.
    ///
    /// - Throws: A user-facing error if the data directory, the log directory or a socket cannot be
    ///   opened.
    package func start() throws {
        do {
            try self.open()
        } catch let failure as FatalStoreError where !failure.isOutOfSpace {
            throw self.startupAdvice.explain(failure)
        }
    }

    /// Opens the store.
    ///
    /// A data directory that has another host's name and belongs to no cluster is emptied first.
    private func openStore(_ keys: HostKeyStore) throws(FatalStoreError) -> AcceptorStore {
        let directory = self.configuration.dataDirectory
        func open() throws(FatalStoreError) -> AcceptorStore {
            try DecommissionMarker.wipeIfMarked(directory)
            return try AcceptorStore(
                directory: directory, host: self.configuration.name,
                freshIdentity: try keys.loadOrCreate().fingerprint)
        }
        do {
            return try open()
        } catch {
            guard case .hostMismatch = error, StoreSummary(directory: directory)?.isUnused == true
            else { throw error }
            // A renamed host gets a new key, because this machine may be one of many clones.
            try DecommissionMarker.mark(directory, keepsFiles: false)
            return try open()
        }
    }

    private func open() throws {
        // Read the VM generation before drawing random numbers that a clone must not share (P2,
        // M4).
        let vmClock = VMPauseAndCloneDetector()
        self.threads.start()
        let keys = HostKeyStore(directory: self.configuration.dataDirectory)
        let store = try self.openStore(keys)
        try store.preallocateLog()
        let durable = try store.load()
        let key = try keys.loadOrCreate()
        if durable.configuration == nil, durable.acceptor != key.fingerprint {
            // The key file was lost. A host outside a cluster has no state to keep, so it starts
            // over. A damaged log can hide that it was in one.
            try DecommissionMarker.mark(
                self.configuration.dataDirectory, keepsFiles: durable.lostWrites != nil)
            AgentProcess.requestReexec()
        }
        StoredHostName.recordMachine(in: self.configuration.dataDirectory)
        let security = try PeerTLSContext(key)
        let crashHistory = CrashHistory(socket: self.configuration.socket, at: WallClock.read())
        try LogDirectory.create(self.configuration.logsDirectory)
        let (loop, state) = (self.loop, self.leaseLoopState)
        let apiLoop = self.apiGroup.next()
        let commands = Mailbox<NodeCommand>(to: loop)
        let notifications = Mailbox<NodeNotification>(to: apiLoop)
        let logs = LogCollector(
            directory: self.configuration.logsDirectory, loop: self.logGroup.next(),
            pipeLoop: self.pipeGroup.next(),
            journal: JournalForwarder(host: self.configuration.name, logger: self.logger),
            logger: self.logger)
        // The threads that lease renewal depends on outrank jobs: this loop, the committer and the
        // guard channel.
        loop.execute { CurrentThread.enableRealtimePriority() }
        // Under memory pressure, a heartbeat would otherwise wait for its code to be read from a busy disk.
        CurrentProcess.lockCode()
        CurrentThread.enableRealtimePriority(isInherited: true)
        let committer = try GroupCommitter(
            store: store,
            didCommit: { tickets in
                loop.execute { state.value?.driver.didCommit(through: tickets.upperBound) }
            },
            onFailure: { failure in
                guard failure.isOutOfSpace else { return self.terminate(failure) }
                // No further write is confirmed, so the wait is like a stalled disk (D2).
                notifications.post(.diskFull)
                _ = AgentProcess.report(failure)
                self.logger.critical("waiting for space; jobs keep running until the lease expires")
                repeat {
                    sleep(1)
                } while StoreReserve.isExhausted(
                    in: self.configuration.dataDirectory)
                AgentProcess.requestReexec()
            })
        CurrentThread.disableRealtimePriority()
        let sequences = self.startSequences(commands)
        let hostInfo = HostInfo(
            self.source, acceptor: durable.acceptor, security: security, crashHistory: crashHistory,
            advice: self.startupAdvice, sequences: sequences)
        let health = try loop.submit {
            let components = self.assemble(
                durable, security, committer, hostInfo, vmClock, logs, notifications, state,
                on: loop)
            state.value = components
            commands.open { components.driver.handle($0) }
            return components.driver.node.health(at: NodeDriver.now())
        }.wait()
        let peerWarning = try self.listenForPeers()
        let client = try apiLoop.flatSubmit {
            let node = APILoopNodeClient(
                host: self.configuration.name, health: health, commands: commands, logs: logs,
                dataLoop: self.dataGroup.next(), lockClients: self.lockClients,
                addresses: self.addressPlan, portListeners: self.portListeners, logger: self.logger,
                loop: apiLoop)
            node.rejectedConfiguration = self.source.rejection.map {
                .init(
                    file: ConfigurationFile.absolutePath(self.source.file),
                    copy: ConfigurationFile.absolutePath(self.source.lastGood.path), reason: $0)
            }
            let client = NIOLoopBound(node, eventLoop: apiLoop)
            // The node client and the API state live as long as the process.
            let api = APILoopState(
                configuration: self.configuration, hostInfo: hostInfo, node: node,
                sequences: sequences, logger: self.logger
            ) {
                guard self.source.hasNewGuardSocket else { return }
                self.dataGroup.next().execute { self.saveConfiguration(warning: client) }
            }
            notifications.open { api.receive($0) }
            api.space.start(directory: self.configuration.dataDirectory, store: hostInfo.store)
            DirectoryMonitor(
                node, api.space,
                data: DirectoryProbe(self.configuration.dataDirectory, hasStore: true)
            ).run()
            DeletedJobLogCleaner(APIServiceContext(node: node, hostInfo: hostInfo)).run()
            if let store = hostInfo.store { StoreMonitor(store, node).run() }
            if let peerWarning { self.waitForPeerAddress(warning: peerWarning, on: node) }
            return api.listen(with: self.listeners).map { client }
        }.wait()
        self.listeners.closeUnused(.host)
        try loop.submit { state.value?.start() }.wait()
        if !self.source.hasNewGuardSocket { self.saveConfiguration(warning: client) }
        self.startMemoryTrimming()
        self.logger.notice(
            "serving",
            metadata: [
                "host": "\(self.configuration.name)",
                "cluster": "\(Self.clusterName(of: durable))",
                "socket": "\(self.configuration.socket)",
                "listen": "\(self.addressPlan.map { "\($0.listen)" } ?? "nowhere")",
                "advertise": "\(self.addressPlan.map { "\($0.advertised)" } ?? "nothing")",
            ])
        let fallback = self.source.rejection.map { " with the last good configuration: \($0)" }
        self.systemd?.notify("READY=1\nSTATUS=serving\(fallback ?? "")")
        self.startWatchdog()
    }

    /// Saves the last good configuration, or warns in `holdfast status` that there is none.
    private func saveConfiguration(warning node: NIOLoopBound<APILoopNodeClient>) {
        do {
            try self.source.saveAsLastGood()
        } catch {
            let text =
                "cannot save the last good configuration as \(self.source.lastGood.path): "
                + "\(error.fragment). An error in the file would keep the agent from starting. "
                + "Pass a writable path to 'holdfastd --last-good'"
            self.logger.warning("\(text)")
            node.eventLoop.execute {
                node.value.setWarnings(.configuration, [text], about: "last good")
            }
        }
    }

    /// Starts listening for peers.
    ///
    /// - Returns: A warning if another user has bound the peer address. The agent then starts
    ///   without it.
    private func listenForPeers() throws -> String? {
        do {
            try self.loop.flatSubmit(self.startNetwork).wait()
            return nil
        } catch PeerListenError.addressInUse(let address) {
            let failure = PeerListenError.addressInUse(address)
            // The previous address is better than none.
            guard !self.source.isCausedByChange(failure),
                let warning = ListenAddressConflictDetector.warning(peerAddress: address)
            else { throw failure }
            return warning
        }
    }

    @Sendable private func startNetwork() -> EventLoopFuture<Void> {
        self.leaseLoopState.value?.listen() ?? self.loop.makeSucceededVoidFuture()
    }

    /// Shows `warning` in `holdfast status` and retries until the agent has bound its peer address.
    private func waitForPeerAddress(warning: String, on node: APILoopNodeClient) {
        node.setWarnings(.address, [warning], about: "listen")
        ListenAddressConflictDetector.retry(on: node.loop) {
            self.loop.flatSubmit(self.startNetwork).hop(to: node.loop)
        } onSuccess: {
            node.setWarnings(.address, [], about: "listen")
            self.logger.notice("listening for peers")
        }
    }

    /// Waits up to `limit` for a session release that is in progress to reach the other hosts.
    package func finishRelease(within limit: Duration) {
        let start = Clocks.read()
        while Clocks.read().holderElapsed(since: start) < limit {
            // Sleep first, because the guard's shutdown may not have been reported yet.
            usleep(20_000)
            let isReleasing = try? self.loop.submit {
                self.leaseLoopState.value?.driver.node.isReleasing ?? false
            }.wait()
            guard isReleasing == true else { return }
        }
    }

    /// Pings the systemd watchdog periodically from the lease loop, if the watchdog is enabled.
    private func startWatchdog() {
        guard let systemd = self.systemd, let timeout = systemd.watchdogTimeout else { return }
        let interval = TimeAmount.nanoseconds(timeout.wholeNanoseconds / 4)
        self.loop.scheduleRepeatedTask(initialDelay: .zero, delay: interval) { _ in
            systemd.feedWatchdog()
        }
    }

    /// The maximum size of the sequence messages that are queued for the lease loop.
    private static let sequenceBudgetBytes = 1024 * 1024

    /// Starts the sequence driver on its own loop.
    ///
    /// Startup does not wait for it, because its database may be large.
    ///
    /// The sequence state machine becomes active when the node driver sends it the member list.
    private func startSequences(_ relay: Mailbox<NodeCommand>) -> IDSequenceAllocatorClient {
        let loop = self.sequenceGroup.next()
        let commands = Mailbox<IDSequenceLoopCommand>(to: loop)
        let client = IDSequenceAllocatorClient(commands: commands)
        let budget = QueuedBytesLimit(bytes: Self.sequenceBudgetBytes)
        loop.execute {
            // The driver lives as long as the process.
            let driver = IDSequenceEffectDriver(
                host: self.configuration.name,
                path: "\(self.configuration.dataDirectory)/sequences.db", client: client,
                logger: self.logger, loop: loop
            ) { content, host in
                let frame = OpaquePeerMessage.sequence(content).bytes
                if budget.reserve(frame.count) { relay.post(.relay(frame, to: host, budget)) }
            }
            commands.open { driver.handle($0) }
        }
        return client
    }

    /// Returns freed heap memory to the system every minute.
    ///
    /// It runs on the log loop, which has no urgent work.
    private func startMemoryTrimming() {
        MallocTrimmer.setTrimThresholds()
        let loop = self.logGroup.next()
        let memory = NIOLoopBoundBox.makeBoxSendingValue(MallocTrimmer(), eventLoop: loop)
        loop.scheduleRepeatedTask(initialDelay: .minutes(1), delay: .minutes(1)) { _ in
            memory.value.trimIfNeeded()
        }
    }

    private func assemble(
        _ durable: DurableAcceptorState, _ security: PeerTLSContext, _ committer: GroupCommitter,
        _ hostInfo: HostInfo, _ vmClock: VMPauseAndCloneDetector?,
        _ logs: LogCollector, _ notifications: Mailbox<NodeNotification>,
        _ state: NIOLoopBoundBox<LeaseLoopState?>,
        on loop: any EventLoop
    ) -> LeaseLoopState {
        let (configuration, store) = (self.configuration, hostInfo.store)
        let peers = PeerEventHandler(logger: self.logger, notifications: notifications) {
            state.value?.driver
        }
        var randomness = SystemRandomness.seed()
        let incarnation = randomness.next()
        // A host without a listen address has no peer network.
        let network = self.addressPlan.map { addresses in
            PeerNetwork(
                localHost: configuration.name, incarnation: incarnation,
                directoryID: durable.acceptor,
                listenAddress: addresses.listen, advertisedAddress: addresses.advertised,
                silenceTimeout: configuration.lease.heartbeatInterval * 3, security: security,
                listeners: self.listeners, loop: loop, delegate: peers
            ) { [portListeners = self.portListeners] descriptor, hasPass in
                portListeners.eventLoop.execute {
                    if portListeners.value?.proxy.adopt(descriptor, hasPass: hasPass) == nil {
                        close(descriptor)
                    }
                }
            } onRouteChange: {
                notifications.post(.route($0, $1))
            }
        }
        network?.savedAddresses = self.addressPlan?.book.peers ?? [:]
        var settings = Self.settings(configuration, incarnation: incarnation)
        settings.address = self.addressPlan.map { "\($0.advertised)" } ?? ""
        settings.labels = FloatingAddressController.labels(of: configuration) ?? settings.labels
        settings.defaultJobUser = configuration.user ?? self.userName
        settings.engine = store?.engine ?? .builtin
        settings.vmGeneration = Self.vmGeneration(of: vmClock)
        invariant(settings.lease.validate().isEmpty, "S6: processes stop before a lease expires")
        let node = Node(
            settings: settings,
            durable: durable, randomness: randomness, now: NodeDriver.now())
        let driver = NodeDriver(
            node: node, committer: committer, network: network, peerEvents: peers,
            sequences: hostInfo.sequences,
            launchSpecBuilder: LaunchSpecBuilder(
                host: configuration.name,
                policy: HostJobLaunchPolicy(configuration, agentUserID: getuid()),
                logs: logs, threads: self.threads, loop: loop),
            vmClock: vmClock, logs: logs, notifications: notifications, lease: configuration.lease,
            logger: self.logger, loop: loop
        ) { request in
            store?.perform(request) { event in loop.execute { state.value?.driver.step(event) } }
        } onHalt: { failure in
            self.terminate(
                self.startupAdvice.explain(failure, members: state.value?.driver.node.members ?? [])
            )
        }
        let link = GuardConnectionManager(
            path: configuration.guardSocket, lockClients: self.lockClients, logger: self.logger
        ) { report in
            loop.execute {
                guard let driver = state.value?.driver else { return }
                switch report {
                case .report(let report, let pipe):
                    driver.guardReported(report, logPipe: pipe)
                case .lost(let isDead): driver.step(.guardLost(isDead: isDead))
                case .emptied: driver.step(.deadGuardProcessesExited)
                }
            }
        }
        return LeaseLoopState(
            configuration: configuration, driver: driver, network: network, guardChannel: link,
            logger: self.logger)
    }

    /// Returns the generation of this virtual machine, or `nil` if the hypervisor does not count
    /// clones.
    private static func vmGeneration(of vmClock: VMPauseAndCloneDetector?) -> VMGeneration? {
        guard let generation = vmClock?.last.generation, let boot = BootID.current else {
            return nil
        }
        return VMGeneration(bootID: boot, generation: generation)
    }

    static func settings(
        _ configuration: HostConfiguration, incarnation: UInt64
    ) -> NodeSettings {
        var settings = NodeSettings(
            host: configuration.name, incarnation: incarnation, labels: configuration.labels,
            address: "", lease: configuration.lease)
        settings.release = Version.text
        settings.timeZone = MachineTimeZone.nameUnlessUTC
        settings.needsCgroupsForJobs = !configuration.workWithoutCgroups.contains(.jobs)
        settings.needsCgroupsForLocks = !configuration.workWithoutCgroups.contains(.locks)
        return settings
    }

    private static func clusterName(of durable: DurableAcceptorState) -> String {
        switch Stored<ClusterConfiguration>(durable.configuration) {
        case .present(let configuration): configuration.name
        case .absent: "none"
        case .unreadable: "unknown"
        }
    }

    /// Records an unrecoverable failure and exits the process (D2, P13).
    private func terminate(_ failure: any UserFacingError) {
        CrashHistory.recordFailure(
            "\(failure.summary): \(failure.why)", socket: self.configuration.socket,
            at: WallClock.read())
        self.logger.critical("agent exiting; jobs keep running until the lease expires")
        // Print the advice directly, because the quoting of a log field would corrupt the commands
        // in it.
        exit(AgentProcess.report(failure))
    }
}

/// The agent's components that are confined to the lease loop: the node driver, the peer network
/// and the guard channel.
private final class LeaseLoopState {
    let driver: NodeDriver
    private let configuration: HostConfiguration
    private let network: PeerNetwork?
    private let guardChannel: GuardConnectionManager
    private let logger: Logger

    init(
        configuration: HostConfiguration, driver: NodeDriver, network: PeerNetwork?,
        guardChannel: GuardConnectionManager, logger: Logger
    ) {
        self.configuration = configuration
        self.driver = driver
        self.network = network
        self.guardChannel = guardChannel
        self.logger = logger
    }

    func listen() -> EventLoopFuture<Void> {
        self.network?.start() ?? self.driver.loop.makeSucceededVoidFuture()
    }

    func start() {
        for warning in HostInfo.warnings(self.configuration) {
            self.logger.warning("\(warning)")
        }
        self.driver.start(guardChannel: self.guardChannel)
        self.guardChannel.start()
    }
}
