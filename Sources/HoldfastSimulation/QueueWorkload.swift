import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// The state of the queues in a world, outside of the cores.
struct QueueWorkload: Sendable {
    /// The sender of a request, which gets the response.
    enum Client: Sendable {
        case scheduler(QueueScheduler.Operation)
        /// A user who adds the task with this number.
        case adding(Int)
        /// A user who reads a task in order to retry it.
        case retrying(TaskName)
        /// A user who reads a task in order to drop it.
        case dropping(TaskName)
        /// A user who ignores the response.
        case other
    }

    enum Event: Sendable {
        case looks
        case sends(NodeRequest, Client)
        case finishes(QueueScheduler.Operation)
    }

    /// The part of one agent process that dispatches tasks.
    struct Agent: Sendable {
        let life: UInt64
        /// Whether it dispatches even while an earlier voter is up, and with older records.
        let isRival: Bool
        var scheduler = QueueScheduler()
        var isLookDue = false
        /// Copies of the node's records; each is refreshed independently of the others.
        var keys: [Key: KeyRecord] = [:]
        var entries: [EntryID: EntryRecord] = [:]
        var tasks: [Key: TaskIndex] = [:]
    }

    /// Requests of queues are numbered from here, apart from those that `History` numbers.
    static let firstRequest: RequestID = 1 << 40
    /// The ids are few, so that users add a task under an id that was used before.
    private static let idCount = 6

    let queues: [SimulatedQueue]
    let names: [TaskName]
    /// The keys of the queues and of their slots.
    let keys: [Key]
    var agents: [Int: Agent] = [:]
    var clients: [RequestID: Client] = [:]
    var lastRequest = Self.firstRequest

    /// Draws two queues, one for each kind of delivery; none if the world has no queues.
    init(_ settings: WorldSettings) {
        var random = Randomness(seed: settings.seed ^ 0x9E_0E5)
        let deliveries = settings.hasQueues ? QueuePolicy.Delivery.allCases : []
        self.queues = deliveries.map { SimulatedQueue($0, &random) }
        self.names = self.queues.flatMap { queue in
            (0..<Self.idCount).compactMap { index in
                (try? Key("t\(index)")).flatMap { TaskName($0, in: queue.key) }
            }
        }
        self.keys = self.queues.flatMap { [$0.key] + $0.slots }
    }
}

/// A queue as its users declare it.
struct SimulatedQueue: Sendable {
    let key: Key
    let policy: QueuePolicy
    let spec: JobSpec

    init(_ delivery: QueuePolicy.Delivery, _ random: inout Randomness) {
        guard let key = try? Key(delivery == .atMostOnce ? "once" : "again") else {
            preconditionFailure("the name of a queue is a valid key")
        }
        var policy = QueuePolicy()
        policy.delivery = delivery
        policy.atOnce = random.pick([1, 2, 2, 3])
        policy.retries = delivery == .atMostOnce ? 0 : random.pick([0, 1, 2])
        policy.lostRetries = random.pick([0, 1, 1, 2])
        policy.delay = random.pick([.zero, .milliseconds(300)])
        policy.lostDelay = random.pick([.zero, .milliseconds(300)])
        policy.maximumDelay = .seconds(1)
        policy.timeout = random.pick([nil, .seconds(1)])
        policy.keep = random.pick([.seconds(1), .seconds(3600)])
        var spec = JobSpec(command: QueuePolicy.noCommand)
        spec.queue = policy
        spec.stop = StopPolicy(grace: .milliseconds(300))
        spec.onQuorumLoss = random.pick([.freeze, .stop, .kill])
        (self.key, self.policy, self.spec) = (key, policy, spec)
    }

    var slots: [Key] {
        (1...self.policy.atOnce).compactMap { SlotTask.key(of: $0, in: self.key) }
    }
}
