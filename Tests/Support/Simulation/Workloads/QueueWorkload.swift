import HoldfastControllers
import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastRecords

/// The state of the simulated clients and dispatchers of task queues.
struct QueueWorkload: Sendable {
    /// The sender of a request, to which the response is routed.
    enum Client: Sendable {
        case scheduler(QueueController.Operation)
        /// A client that adds the task with this number.
        case adding(Int)
        /// A client that reads the dependencies of a task one by one, and then adds the task.
        case resolving(QueuedTask, remaining: [QueuedTaskID], earlierRuns: Set<RunID>)
        /// A client that reads a task in order to retry it.
        case retrying(QueuedTaskID)
        /// A client that reads a task in order to delete it.
        case deleting(QueuedTaskID)
        /// A client that ignores the response.
        case other
    }

    enum Event: Sendable {
        case poll
        case send(NodeRequest, Client)
        case finish(QueueController.Operation, NodeResponse)
    }

    /// The task dispatcher of one agent process.
    struct Agent: Sendable {
        let incarnation: UInt64
        /// Whether this agent dispatches with stale records, even while it is not the first voter.
        let isRival: Bool
        var scheduler = QueueController()
        var isPollScheduled = false
        /// Copies of the node's records.
        ///
        /// Each is refreshed independently of the others.
        var keys: [Key: KeyRecord] = [:]
        var entries: [EntryID: EntryRecord] = [:]
        var tasks: [Key: TaskIndex] = [:]
    }

    /// The first request ID of the queue workload, far above the IDs that `ResponseChecker`
    /// assigns.
    static let firstRequest: RequestID = 1 << 40
    /// The number of task IDs per queue.
    ///
    /// It is small, so that clients reuse IDs.
    private static let idCount = 6

    let queues: [SimulatedQueue]
    let names: [QueuedTaskID]
    /// The keys of the queues and of their slots.
    let keys: [Key]
    var agents: [Int: Agent] = [:]
    var clients: [RequestID: Client] = [:]
    var lastRequest = Self.firstRequest
    /// Whether clients pause and resume the queues (C26).
    let hasPauses: Bool
    /// Whether clients add tasks that depend on others (C28).
    let hasDependencies: Bool
    var pacing = QueuePacingState()

    /// Creates one random queue for each delivery guarantee, or none if the simulation has no
    /// queues.
    init(_ settings: SimulationSettings) {
        var random = SeededRandom(seed: settings.seed ^ 0x9E_0E5)
        let deliveries = settings.hasQueues ? QueuePolicy.Delivery.allCases : []
        // A recovery may lose recent pauses and permits.
        let isPaced = settings.plan.majorityLosses == 0
        let limit =
            isPaced && settings.seed % 5 == 1 ? RateLimit(count: 2, period: .seconds(2)) : nil
        self.hasPauses = isPaced && settings.seed % 5 == 2
        self.hasDependencies = settings.seed % 2 == 0
        self.queues = deliveries.map { SimulatedQueue($0, limit, &random) }
        self.names = self.queues.flatMap { queue in
            (0..<Self.idCount).compactMap { index in
                (try? Key("t\(index)")).flatMap { QueuedTaskID($0, in: queue.key) }
            }
        }
        self.keys = self.queues.flatMap { [$0.key] + $0.slots }
    }
}

/// The definition of a task queue that simulated clients apply.
struct SimulatedQueue: Sendable {
    let key: Key
    let policy: QueuePolicy
    let spec: JobSpec
    /// Whether most tasks are short enough to be staged, and arrive in bursts (C22).
    let hasShortTasks: Bool

    init(_ delivery: QueuePolicy.Delivery, _ rateLimit: RateLimit?, _ random: inout SeededRandom) {
        guard let key = try? Key(delivery == .atMostOnce ? "once" : "again") else {
            preconditionFailure("the name of a queue is a valid key")
        }
        var policy = QueuePolicy()
        (policy.delivery, policy.rateLimit) = (delivery, rateLimit)
        policy.concurrency = random.pick([1, 2, 2, 3])
        policy.retries = delivery == .atMostOnce ? 0 : random.pick([0, 1, 2])
        policy.lostRetries = random.pick([0, 1, 1, 2])
        policy.delay = random.pick([.zero, .milliseconds(300)])
        policy.lostDelay = random.pick([.zero, .milliseconds(300)])
        policy.maximumDelay = .seconds(1)
        policy.timeout = random.pick([nil, .seconds(1)])
        policy.retention = random.pick([.milliseconds(300), .seconds(1), .seconds(3600)])
        var spec = JobSpec(command: QueuePolicy.placeholderCommand)
        spec.queue = policy
        spec.stop = StopPolicy(grace: .milliseconds(300))
        spec.onQuorumLoss = random.pick([.freeze, .stop, .kill])
        (self.key, self.policy, self.spec) = (key, policy, spec)
        self.hasShortTasks = random.chance(0.6)
    }

    var slots: [Key] {
        (1...self.policy.concurrency).compactMap { TaskAttempt.key(of: $0, in: self.key) }
    }
}
