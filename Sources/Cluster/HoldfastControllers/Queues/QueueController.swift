package import HoldfastCore
package import HoldfastNode
package import HoldfastPaxos
package import HoldfastRecords

/// Runs one `QueueDispatcher` for each task queue, and converts its steps into node requests (C11).
///
/// Only the first live voter dispatches. A reconciliation examines the slots of the queues that have
/// unfinished tasks, and never scans the waiting tasks.
package struct QueueController: Controller {
    /// The cached records that the controller bases its decisions on.
    ///
    /// Any of them may be stale.
    package struct CachedState {
        var tasks: [Key: TaskIndex]
        /// Returns the hosts among which the tasks of a queue are placed.
        var hosts: (Placement) -> [PlacementOrder.Candidate]
        var entry: (EntryID) -> EntryRecord?
        var key: (Key) -> KeyRecord?
        package var isUnreadable: (RegisterID) -> Bool = { _ in false }
        var recoveryBase: Token
        package var voters: Set<HostName>
        /// The round trip to the farthest voter that runs jobs.
        var roundTrip = Duration.zero

        package init(
            tasks: [Key: TaskIndex], hosts: @escaping (Placement) -> [PlacementOrder.Candidate],
            configuration: ClusterConfiguration?,
            isReachable: (HostName) -> Bool = { _ in true },
            entry: @escaping (EntryID) -> EntryRecord?, key: @escaping (Key) -> KeyRecord?
        ) {
            self.recoveryBase = configuration?.origin?.base ?? 0
            self.voters = Set(configuration?.voters.map(\.host).filter(isReachable) ?? [])
            self.tasks = tasks
            self.hosts = hosts
            self.entry = entry
            self.key = key
        }
    }

    /// A request that the driver must send to the node on behalf of a queue.
    package struct Operation: Sendable {
        package let request: NodeRequest
        let queue: Key
        /// The dispatcher's step, or `nil` if the request reads the queue's definition.
        let step: QueueDispatcher.Step?
    }

    /// The interval at which the controller checks for due tasks.
    ///
    /// It is also the delay after a failed operation.
    package static let interval = Duration.milliseconds(250)
    /// The interval while a queue has staged tasks, whose slots continue without the controller.
    ///
    /// The writes of one round share their frames and commits, which costs far less than a round
    /// for each task.
    private static let batchInterval = Duration.milliseconds(30)

    private var dispatchers: [Key: QueueDispatcher] = [:]
    private var bursts: [Key: TaskBurst] = [:]
    /// The queues that have tasks but for which a quorum read found no definition.
    private var undeclared: Set<Key> = []
    /// The queues whose definition is being read.
    private var reading: Set<Key> = []

    /// Whether this host was the first live voter at the last reconciliation.
    private var isFirstVoter = true
    /// Whether any task was unfinished at the last reconciliation.
    private var hasTasks = false
    /// The queues that had staged tasks after the last reconciliation (C22).
    private var stagingQueues: Set<Key> = []

    /// Whether a rate limit allows the next task before the usual interval has passed (C27).
    private var isPermitImminent = false

    package init() {}

    var interval: Duration? {
        guard self.hasTasks else { return nil }
        if self.bursts.values.contains(where: \.isCollecting) {
            return .milliseconds(TaskBurst.pauseMilliseconds)
        }
        let isUrgent = !self.stagingQueues.isEmpty || self.isPermitImminent
        return isUrgent ? Self.batchInterval : Self.interval
    }

    func observe(_ update: Learner.Update) -> Bool {
        // The other hosts only need to notice that they must take over, for which rounds suffice.
        guard self.isFirstVoter || !self.hasTasks else { return false }
        switch update {
        case .key(_, let before, let now):
            guard now.record.kind == .task else { return false }
            return now.record.isIdleSlot
                || (self.stagingQueues.isEmpty && now.record.lastTurn != before?.lastTurn)
        case .entry(let entry, _, _):
            return QueuedTaskID(entry).map { !self.stagingQueues.contains($0.queue) } ?? false
        case .session, .host, .nextConfiguration, .unreadable: return false
        }
    }

    mutating func reconcile(_ cache: ClusterCache, at now: EventTime)
        -> [ControllerRequest<Operation>]
    {
        self.hasTasks = cache.tasks.values.contains { !$0.isIdle }
        self.isFirstVoter = cache.isFirstVoter(at: now)
        guard self.isFirstVoter else {
            self.standBy()
            return []
        }
        let accepting = cache.candidates(at: now)
        var state = CachedState(
            tasks: cache.tasks, hosts: { cache.candidates(for: $0, among: accepting) },
            configuration: cache.configuration,
            isReachable: { $0 == cache.host || !cache.isUnreachable($0, at: now) },
            entry: { cache.entries[$0]?.record }, key: { cache.keys[$0]?.record })
        state.isUnreadable = cache.unreadable.contains
        state.roundTrip = cache.health.longestRoundTrip
        return self.operations(state, at: cache.clusterTime(at: now)).map { .node($0.request, $0) }
    }

    /// Discards the dispatchers, because another host now dispatches the queues.
    package mutating func standBy() {
        self.dispatchers = [:]
        self.stagingQueues = []
        self.isPermitImminent = false
        self.bursts = [:]
    }

    /// Returns the next operations of all queues, ordered by queue name.
    ///
    /// - Parameters:
    ///   - cache: The records that this host has cached.
    ///   - now: The cluster time.
    /// - Returns: The operations that the driver must start.
    package mutating func operations(_ cache: CachedState, at now: WallTime) -> [Operation] {
        let queues = cache.tasks.filter { !$0.value.isIdle && !cache.isUnreadable(.key($0.key)) }
        self.dispatchers = self.dispatchers.filter { queues[$0.key] != nil }
        self.bursts = self.bursts.filter { cache.tasks[$0.key] != nil }
        for name in self.bursts.keys where queues[name] == nil {
            self.bursts[name]?.didBecomeIdle()
        }
        self.undeclared = self.undeclared.filter { queues[$0] != nil }
        var operations: [Operation] = []
        for (name, index) in queues.sorted(by: { $0.key < $1.key }) {
            let record = cache.key(name)
            // A host that has just started must not mistake a queue for a deleted one.
            guard record != nil || self.undeclared.contains(name) else {
                if self.reading.insert(name).inserted {
                    operations.append(Operation(request: .read(name), queue: name, step: nil))
                }
                continue
            }
            if self.collectsBurst(of: name, record?.job?.spec.queue, index, at: now) { continue }
            var queue = QueueDispatcher.Snapshot(
                queue: record?.job, index: index,
                hosts: cache.hosts(record?.job?.spec.placement ?? Placement()), entry: cache.entry,
                slot: cache.key)
            queue.recoveryBase = cache.recoveryBase
            queue.voters = cache.voters
            queue.roundTrip = cache.roundTrip
            queue.isUnreadable = cache.isUnreadable
            queue.isPaused = record?.isQueuePaused(at: now) == true
            operations += self.dispatchers[name, default: QueueDispatcher(name)].steps(
                queue, at: now
            )
            .map { Operation(request: Self.request($0, at: now), queue: name, step: $0) }
        }
        self.stagingQueues = Set(self.dispatchers.filter(\.value.hasStagedTasks).keys)
        self.isPermitImminent = self.dispatchers.values.lazy.compactMap(\.nextPermit).contains {
            .milliseconds($0.milliseconds - now.milliseconds) < Self.interval
        }
        return operations
    }

    private mutating func collectsBurst(
        of name: Key, _ policy: QueuePolicy?, _ index: TaskIndex, at now: WallTime
    ) -> Bool {
        // A queue with staged tasks already works in rounds. A rate limit or a backlog needs every round.
        let mayWait =
            !index.assigned.isEmpty && !self.stagingQueues.contains(name)
            && policy?.rateLimit == nil && index.waitingCount <= Int(policy?.concurrency ?? 0)
        self.bursts[name, default: TaskBurst()].observe(
            unfinishedCount: index.dependencies.count + index.waitingCount + index.assigned.count,
            mayWait: mayWait, at: now)
        return self.bursts[name]?.isCollecting == true
    }

    private static func request(_ step: QueueDispatcher.Step, at now: WallTime) -> NodeRequest {
        switch step.action {
        case .run(let slot, let spec): return .change(slot, .run(spec))
        case .read: return .readEntry(step.task.entry, within: nil)
        case .reserve(let reservation):
            // mutant c27CompareAndSwap: .any
            let condition: EntryCondition = .unchanged(reservation.previous)
            return .write(
                reservation.log.bytes, to: PermitLog.entry(of: step.task.queue), if: condition,
                keep: reservation.timeToLive, at: now)
        case .release(let task, let token):
            // mutant c28CompareAndSwap: .any
            let condition: EntryCondition = .token(token)
            return .write(task, step.task, if: condition, at: now)
        case .write(let task, let token, let keep):
            // mutant c11CompareAndSwap: .any
            let condition: EntryCondition = .token(token)
            return .write(task, step.task, if: condition, keep: keep, at: now)
        }
    }

    /// Returns the delay before a failed operation may be repeated, or `nil` after a success.
    package func backoff(after response: NodeResponse, for operation: Operation) -> Duration? {
        switch response {
        // A slot that already has the turn has taken it from the assigned host.
        case .chosen, .changed, .refused(.already, _): nil
        case .entry(_, nil) where operation.step != nil: nil
        default: Self.interval
        }
    }

    /// Ends an operation, so that the next operation for its task can start.
    @discardableResult
    package mutating func receive(_ response: NodeResponse, for operation: Operation) -> Bool {
        guard let step = operation.step else {
            if response == .chosen(nil) { self.undeclared.insert(operation.queue) }
            self.reading.remove(operation.queue)
            return true
        }
        if case .entry(let entry, nil) = response {
            self.dispatchers[operation.queue]?.handleReadResult(entry, for: step)
            self.dispatchers[operation.queue]?.handleChosenWrite(for: step)
        }
        self.dispatchers[operation.queue]?.finish(step)
        return !self.stagingQueues.contains(operation.queue)
    }
}

extension NodeRequest {
    /// Returns the request that writes a task, or deletes it if `task` is `nil`.
    package static func write(
        _ task: QueuedTask?, _ name: QueuedTaskID, if condition: EntryCondition,
        keep: Duration? = nil,
        at now: WallTime
    ) -> Self {
        .write(task?.bytes, to: name.entry, if: condition, keep: keep, at: now)
    }
}
