package import HoldfastCore
package import HoldfastPaxos
package import HoldfastRecords

/// Runs one `Dispatcher` per queue and turns its steps into requests to the node (C11).
///
/// It is not a part of `Node`, because its work grows with the number of tasks. The agent runs it on
/// the loop of the API, and the simulator runs it next to each node. A driver sends the request of
/// each operation, passes the response to `receive`, and then calls `finish`.
package struct QueueScheduler: Sendable {
    /// The chosen records that a host knows, each of which may be out of date.
    package struct Knowledge {
        var tasks: [Key: TaskIndex]
        var hosts: [Ranking.Candidate]
        var entry: (EntryID) -> EntryRecord?
        var key: (Key) -> KeyRecord?
        var recoveryBase: Token

        package init(
            tasks: [Key: TaskIndex], hosts: [Ranking.Candidate],
            configuration: ClusterConfiguration?,
            entry: @escaping (EntryID) -> EntryRecord?, key: @escaping (Key) -> KeyRecord?
        ) {
            self.recoveryBase = configuration?.origin?.base ?? 0
            (self.tasks, self.hosts, self.entry, self.key) = (tasks, hosts, entry, key)
        }
    }

    /// One request to the node.
    package struct Operation: Sendable {
        package let request: NodeRequest
        let queue: Key
        /// `nil` if the request reads the declaration of the queue.
        let step: Dispatcher.Step?
    }

    /// How often a driver looks for tasks that became due, and the pause after a failed operation.
    package static let interval = Duration.milliseconds(250)

    private var dispatchers: [Key: Dispatcher] = [:]
    /// Queues that have tasks, and of which a quorum has no record.
    private var undeclared: Set<Key> = []
    /// Queues whose declaration is being read.
    private var reading: Set<Key> = []

    package init() {}

    /// Discards the dispatchers, because another host dispatches now.
    package mutating func standBy() { self.dispatchers = [:] }

    /// Decides the next operations of all queues, in the order of their names.
    ///
    /// - Parameters:
    ///   - known: The records that this host knows.
    ///   - now: The cluster's time.
    /// - Returns: The operations to start.
    package mutating func operations(_ known: Knowledge, at now: WallTime) -> [Operation] {
        let queues = known.tasks.filter { !$0.value.isIdle }
        self.dispatchers = self.dispatchers.filter { queues[$0.key] != nil }
        self.undeclared = self.undeclared.filter { queues[$0] != nil }
        var operations: [Operation] = []
        for (name, index) in queues.sorted(by: { $0.key < $1.key }) {
            let record = known.key(name)
            // A host that has just started must not mistake a queue for a deleted one.
            guard record != nil || self.undeclared.contains(name) else {
                if self.reading.insert(name).inserted {
                    operations.append(Operation(request: .read(name), queue: name, step: nil))
                }
                continue
            }
            var queue = Dispatcher.Knowledge(
                queue: record?.job, index: index, hosts: known.hosts, entry: known.entry,
                slot: known.key)
            queue.recoveryBase = known.recoveryBase
            operations += self.dispatchers[name, default: Dispatcher(name)].steps(queue, at: now)
                .map { Operation(request: Self.request($0, at: now), queue: name, step: $0) }
        }
        return operations
    }

    private static func request(_ step: Dispatcher.Step, at now: WallTime) -> NodeRequest {
        switch step.action {
        case .hand(let slot, let spec): return .change(slot, .run(spec))
        case .read: return .readEntry(step.task.entry, within: nil)
        case .write(let task, let token, let keep):
            // mutant c11CompareAndSwap: .present
            let condition: EntryCondition = .token(token)
            return .write(task, step.task, if: condition, keep: keep, at: now)
        }
    }

    /// Handles the response to an operation.
    ///
    /// - Returns: Whether it succeeded. If not, the driver waits for `interval` before it calls
    ///   `finish`, so that a refused request is not repeated in a busy loop.
    package mutating func receive(_ response: NodeResponse, for operation: Operation) -> Bool {
        switch (response, operation.step) {
        case (.chosen(nil), nil): self.undeclared.insert(operation.queue)
        case (.entry(let entry, nil), let step?):
            self.dispatchers[operation.queue]?.found(entry, by: step)
        case (.chosen, _): break
        default: return false
        }
        return true
    }

    /// Ends an operation, so that the next one for its slot can start.
    package mutating func finish(_ operation: Operation) {
        if let step = operation.step {
            self.dispatchers[operation.queue]?.end(step)
        } else {
            self.reading.remove(operation.queue)
        }
    }
}

extension NodeRequest {
    /// Writes a task, or deletes it if `task` is `nil`.
    package static func write(
        _ task: QueuedTask?, _ name: TaskName, if condition: EntryCondition, keep: Duration? = nil,
        at now: WallTime
    ) -> Self {
        let put = task.map {
            EntryPut(
                value: $0.bytes, bindings: Bindings(until: keep), condition: condition, at: now)
        }
        return .changeEntry(
            name.entry,
            put.map { .put($0) } ?? .delete(EntryDeletion(condition: condition, at: now)),
            within: nil)
    }
}
