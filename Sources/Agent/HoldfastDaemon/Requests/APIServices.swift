import HoldfastAPI
import HoldfastCore
import HoldfastServer
package import HoldfastSpec

/// The set of services that implement a host's API, one for each area.
///
/// Confined to the API loop. It lives as long as the process.
package final class APIServices {
    let routing: KeyRouterDriver
    let jobs: JobService
    let deployments: DeploymentService
    let control: RunControlService
    let locks: LockService
    let schedules: ScheduleService
    let entries: EntryService
    let cluster: ClusterService
    let sequences: IDSequenceService
    let membership: MembershipService
    let recovery: RecoveryService
    let queues: QueueService
    let admission: WriteAdmission

    /// Creates all API services of a host.
    ///
    /// - Parameters:
    ///   - node: The client for this host's node.
    ///   - hostInfo: Static information about this host.
    ///   - configuration: The host configuration.
    ///   - sequences: The client for this host's sequence state machine.
    ///   - processes: The watcher for bound processes. If it is `nil`, entries cannot be bound to a
    ///     process.
    ///   - restart: The action that re-executes the agent.
    package init(
        node: APILoopNodeClient, hostInfo: HostInfo, configuration: HostConfiguration,
        sequences: IDSequenceAllocatorClient,
        processes: BoundProcessWatcher? = nil, restart: AgentReexec = AgentReexec(directory: nil) {}
    ) {
        let context = APIServiceContext(node: node, hostInfo: hostInfo)
        let waiters = KeyStateWaiters(context)
        self.routing = KeyRouterDriver(context, configuration)
        self.jobs = JobService(context, waiters, self.routing)
        self.deployments = DeploymentService(context)
        self.control = RunControlService(context)
        self.locks = LockService(context, waiters)
        self.schedules = ScheduleService(context)
        self.entries = EntryService(context, processes)
        self.cluster = ClusterService(context)
        self.sequences = IDSequenceService(context, sequences)
        self.membership = MembershipService(context, restart: restart)
        self.recovery = RecoveryService(context)
        self.queues = QueueService(context)
        self.admission = WriteAdmission(context)
    }

    /// Returns a router that has a handler for every endpoint of the API.
    ///
    /// `policy` decides which users and groups an operator may choose for a job.
    func makeRouter(
        policy: HostJobLaunchPolicy, prerequisites: PrerequisiteService
    ) -> Router {
        let router = Router(AnyEndpoint.all)
        self.jobs.register(with: router, self.admission, policy: policy)
        self.deployments.register(
            with: router, self.admission, policy: policy, prerequisites: prerequisites)
        self.control.register(with: router)
        AttachService(self.cluster.context).register(with: router)
        self.locks.register(with: router, self.admission)
        self.schedules.register(with: router, policy: policy)
        self.entries.register(with: router, self.admission)
        self.cluster.register(with: router, prerequisites: prerequisites)
        self.sequences.register(with: router, self.admission)
        self.membership.register(with: router)
        self.recovery.register(with: router)
        self.queues.register(with: router, self.admission, policy: policy)
        AlertService(self.jobs).register(with: router)
        return router
    }

    /// Returns a router for the requests of other members.
    func makeMemberRouter(prerequisites: PrerequisiteService) -> Router {
        let router = Router(AnyEndpoint.forMembers)
        self.control.register(with: router)
        self.control.usage.register(withMemberRouter: router)
        self.cluster.node.logRelay.register(withMemberRouter: router)
        prerequisites.register(withMemberRouter: router)
        return router
    }
}
