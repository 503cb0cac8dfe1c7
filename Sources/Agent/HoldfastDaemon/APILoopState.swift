import Glibc
package import HoldfastAPI
import HoldfastAddresses
import HoldfastCore
import HoldfastGuardCore
import HoldfastHandshake
import HoldfastLinux
package import HoldfastListeners
import HoldfastNode
import HoldfastRecords
package import HoldfastServer
import HoldfastSessions
package import HoldfastSpec
import HoldfastTransport
package import Logging
package import NIOCore
import NIOPosix
import SystemPackage

/// The agent's components that are confined to the API loop: the node client, the API server and
/// its services.
package final class APILoopState {
    let node: APILoopNodeClient
    package let server: APIServer
    package let dashboard: Router
    package let space: SpaceMonitor
    private let statusPage: (address: PeerAddress, content: StatusPage)?
    private let remoteAPI: HostConfiguration.RemoteAPI?
    package let services: APIServices
    private let processes: BoundProcessWatcher
    private let numbers: HostSequenceNumberController
    private let problems: HostProblemReporter
    private let audit: AuditTrail
    private let memberRouter: Router
    private var onFirstGuard: (() -> Void)?

    /// Creates the services and controllers of a host.
    ///
    /// `access` and `limits` replace the access rules of `configuration` and the default limits.
    /// `onFirstGuard` is called once, when a guard first connects.
    package init(
        configuration: HostConfiguration, hostInfo: HostInfo, node: APILoopNodeClient,
        sequences: IDSequenceAllocatorClient, logger: Logger,
        access: APIAuthorizationPolicy? = nil, limits: APILimits = APILimits(),
        onFirstGuard: @escaping () -> Void
    ) {
        self.onFirstGuard = onFirstGuard
        self.node = node
        let processes = BoundProcessWatcher(node: node, logger: logger)
        let service = APIServices(
            node: node, hostInfo: hostInfo, configuration: configuration, sequences: sequences,
            processes: processes,
            restart: AgentReexec(directory: configuration.dataDirectory) { [loop = node.loop] in
                // Delay the re-exec so that the API response is sent first.
                loop.scheduleTask(in: .milliseconds(100)) { AgentProcess.requestReexec() }
            })
        self.space = service.admission.monitor
        service.membership.startPeerDiscovery()
        service.sequences.start()
        self.numbers = HostSequenceNumberController(
            node: node, sequences: service.sequences, relay: service.control.relay,
            directory: JobSocketDirectory(beside: configuration.socket).path, logger: logger
        )
        self.numbers.start(sequences)
        FloatingAddressController(node: node, configuration)
        self.problems = HostProblemReporter(service.cluster)
        self.problems.start()
        let audit = AuditTrail(node: node)
        let policy = HostJobLaunchPolicy(configuration, agentUserID: getuid())
        let prerequisites = PrerequisiteService(
            service.cluster.context, policy: policy)
        (self.services, self.processes) = (service, processes)
        self.audit = audit
        self.memberRouter = service.makeMemberRouter(prerequisites: prerequisites)
        self.remoteAPI = configuration.api
        let dashboard = MetricsService(service).makeRouter(prerequisites: prerequisites)
        self.dashboard = dashboard
        self.statusPage = configuration.http.map { address in
            let names = [
                configuration.name.text, LocalAddresses.hostName, address.host,
                configuration.advertise?.host,
            ]
            let site = StatusPage(
                names: names.compactMap { $0 }, router: dashboard,
                visibility: configuration.access.http)
            Self.trackFullHostName(for: site, node)
            return (address, site)
        }
        self.server = APIServer(
            path: configuration.socket,
            access: access ?? APIAuthorizationPolicy(configuration.access),
            limits: limits,
            router: service.makeRouter(policy: policy, prerequisites: prerequisites),
            dashboard: dashboard, auditsValues: configuration.auditsValues, on: node.loop
        ) { user, record in
            audit.append(record, by: user)
        } onFault: { report in
            logger.warning(
                "rejected API requests",
                metadata: [
                    "incident": "\(report.fault)", "client": "\(report.client)",
                    "count": "\(report.count)",
                ])
        }
    }

    /// Tells the status page the machine's full name, now and every minute, because DNS may be down at first.
    private static func trackFullHostName(for page: StatusPage, _ node: APILoopNodeClient) {
        node.blocking.run(in: .hostName, timeout: nil) {
            LocalAddresses.lookUpFullHostName()
        } then: { [weak page, weak node] name in
            if let name = name.flatMap(\.self) { page?.fullHostName = name }
            node?.loop.assumeIsolated().scheduleTask(in: .minutes(1)) { [weak page, weak node] in
                if let page, let node { Self.trackFullHostName(for: page, node) }
            }
        }
    }

    /// Delivers a notification from the lease loop to everything that it concerns.
    ///
    /// These switches have no default, so a new notification does not compile until it is connected here.
    package func receive(_ notification: NodeNotification) {
        self.node.receive(notification)
        switch notification {
        case .learned(let update):
            self.observe(update)
            self.services.routing.observe(update)
        case .missedChanges: self.services.entries.log.appendGap()
        case .diskFull: self.problems.reportFullDisk()
        case .guardProcess: self.onFirstGuard.take()?()
        case .guardRuns(let runs):
            let pairs = runs.compactMap { run in (try? Key(run.key)).map { ($0, run.token) } }
            self.services.routing.receive(.guardHasRuns(Dictionary(pairs, uniquingKeysWith: max)))
        case .runExited(let run, let exit): self.services.routing.runDidExit(run, exit)
        case .disconnected: self.services.routing.receive(.hostDisconnected)
        case .lock(let id, let update): self.services.locks.handle(update, for: id)
        case .relayed(let bytes, let host):
            if let message = try? OpaquePeerMessage(bytes: bytes) {
                self.receive(message, from: host)
            }
        case .route(let host, let route):
            self.node.addresses?.record(route, of: host)
            self.node.streams.updatePeers()
        case .members:
            self.services.membership.recordKey()
            self.node.streams.updatePeers()
        case .unauthenticatedRequest(let number, let request):
            self.services.membership.handleJoinRequest(request) {
                self.node.submit(.reply(number, $0))
            }
        case .controlled(let request, let result):
            self.services.control.relay.finish(request, with: result)
        case .watchProcess(let process): self.processes.startWatching(process)
        case .addressNeeded(let launch): self.node.reserveAddresses(for: launch)
        case .portNeeded(let launch): self.services.routing.launch(launch)
        case .numberNeeded(let launch, let number): self.numbers.assign(number, for: launch)
        // These concern only the node client.
        case .collected, .scheduled, .health, .response, .loopLag, .disk, .guardPrivileges,
            .refreshed, .event,
            .readZone:
            break
        }
    }

    private func observe(_ update: Learner.Update) {
        switch update {
        case .entry(let entry, let before, let now):
            // Changes to internal buckets would push the users' changes out of the log.
            if !entry.bucket.isInternal {
                self.services.entries.log.append(entry, before: before, now: now.record)
            }
            self.services.queues.waiters.observe(entry, now.record)
            self.services.queues.verifier.observe(entry, before: before, now.record)
        case .key(let key, _, _): self.services.jobs.waiters.reevaluate(key)
        case .unreadable(let register):
            if let key = register.jobKey { self.services.jobs.waiters.reevaluate(key) }
            if EntryID(register)?.bucket.isInternal == false {
                self.services.entries.log.appendGap()
            }
        case .session: self.services.jobs.waiters.reevaluateAll()
        case .host, .nextConfiguration: break
        }
    }

    private func receive(_ message: OpaquePeerMessage, from host: HostName) {
        switch message {
        case .audit(let batch): self.audit.receive(batch, from: host)
        case .port(let message): self.services.routing.receive(message, from: host)
        case .deadlockProbe(let probe): self.services.locks.handle(probe)
        case .clearLockQueue(let key): self.services.locks.rejectWaiters(for: key)
        case .hostProblems(let list): self.problems.receive(list, from: host)
        case .space(let message): self.services.admission.receive(message, from: host)
        // The lease loop passes these directly to the sequence loop.
        case .sequence: break
        }
    }
}

extension APILoopState {
    package func listen(with listeners: Listeners) -> EventLoopFuture<Void> {
        self.server.listen(with: listeners).assumeIsolated().flatMap {
            let page = self.statusPage.map { page in
                self.serveIfPossible("http") {
                    HTTPClientTCPListener.listen(
                        at: page.address, with: listeners, on: self.node.loop,
                        receiveBytes: 16 * 1024
                    ) { try self.server.admit($0, to: page.content) }
                }
            }
            let remote = self.remoteAPI.map { self.listen($0, with: listeners) }
            // Job ports start last. By now no other agent has these sockets, and the host's own
            // addresses are bound.
            let this = NIOLoopBound(self, eventLoop: self.node.loop)
            self.services.routing.start(with: listeners, access: self.server.access) { socket in
                this.eventLoop.execute {
                    this.value.server.serveMember(on: socket, with: this.value.memberRouter)
                }
            }
            self.reportHandshakeFloods()
            return .andAllSucceed([page, remote].compactMap(\.self), on: self.node.loop)
        }.nonisolated()
    }

    /// Shows each flood in the status for a minute, for the life of the process.
    private func reportHandshakeFloods() {
        let warning = HandshakeBudget.takeFloodSource().map {
            "a flood of connections without a valid key comes mostly from \($0). Joins "
                + "and remote clients may be slow. Stop the program there, or block the address if no member has it"
        }
        self.node.setWarnings(.address, [warning], about: "handshakes")
        self.node.loop.assumeIsolated().scheduleTask(
            in: .seconds(warning == nil ? 2 : 60), self.reportHandshakeFloods)
    }

    /// Starts the listener for a field of the host configuration.
    ///
    /// A failure only causes a warning, because jobs can still run.
    private func serveIfPossible(
        _ field: String, _ listen: @escaping () -> EventLoopFuture<Void>
    ) -> EventLoopFuture<Void> {
        listen().assumeIsolated().recover { error in
            let warning = "cannot serve '\(field)' of the host configuration: "
            guard ListenAddressConflictDetector.isCause(of: error) else {
                let cause = (error as? IOError).map { Errno(rawValue: $0.errnoCode).fragment }
                return self.node.setWarnings(
                    .configuration, [warning + "\(cause ?? "\(error)"). See 'holdfast doctor'"],
                    about: field)
            }
            let cause = "the address is in use. Stop the process that uses it (see 'ss -tanp')"
            self.node.setWarnings(.configuration, [warning + cause], about: field)
            ListenAddressConflictDetector.retry(on: self.node.loop, listen) {
                self.node.setWarnings(.configuration, [], about: field)
            }
        }.nonisolated()
    }

    private func listen(
        _ api: HostConfiguration.RemoteAPI, with listeners: Listeners
    ) -> EventLoopFuture<Void> {
        let listener = Result {
            try TLSAPIListener(
                certificate: BoundedFileReader.read(api.certificate),
                key: BoundedFileReader.read(api.key),
                clientCA: BoundedFileReader.read(api.clientCA)
            ) { channel, name, address in
                let peer = APIClientIdentity(
                    name: name, address: address, role: api.roles[ByteEqualString(name)])
                try self.server.admit(channel, of: peer)
            }
        }
        return self.serveIfPossible("api") { [loop = self.node.loop] in
            switch listener {
            case .success(let listener): listener.listen(at: api.listen, with: listeners, on: loop)
            case .failure(let error): loop.makeFailedFuture(error)
            }
        }
    }
}

extension APIAuthorizationPolicy {
    /// Creates the API access rules from the `access` section of the host configuration.
    ///
    /// A group that does not exist admits no users, and `holdfast status` shows a warning.
    init(_ access: HostConfiguration.AccessControl) {
        let name = access.group ?? HostConfiguration.AccessControl.defaultGroup
        self.init(
            agentUserID: getuid(),
            adminGroupID: access.isGroupSuspended ? nil : UserAccount.groupID(of: name),
            operatorGroupID: access.operators.flatMap(UserAccount.groupID), others: access.others)
        (self.lockNames, self.quota) = (access.locks, access.quota)
        // No client has the highest ID. The grant of an unknown account still protects its names.
        self.grants = Dictionary(grouping: access.grants) { $0.accountID ?? .max }
        self.agentUserName = UserAccount.ownEntry?.name
        self.adminGroupName = name
    }
}
