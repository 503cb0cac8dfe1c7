import HoldfastControllers
import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastRecords

/// The queue workload: its clients, the agents' schedulers, and the processes of tasks (C11, C12).
extension Simulation {
    /// The number of client requests to queues per second.
    private static let queueRequestsPerSecond = 4.0
    /// The probability that a task crashes every host on which it runs.
    private static let poisonProbability = 0.06

    /// Advances the queue workload by one tick.
    mutating func stepQueues() {
        guard self.settings.hasQueues else { return }
        for host in self.hosts.indices { self.scheduleQueuePoll(host) }
        self.observePacing()
        guard !self.haveFaultsEnded else { return self.startQueues() }
        for _ in 0..<self.drawCount(Self.queueRequestsPerSecond * self.settings.clientActivity) {
            self.sendRandomQueueRequest()
        }
    }

    // MARK: Clients

    private mutating func sendRandomQueueRequest() {
        let host = self.random.below(self.hosts.count)
        let name = self.random.pick(self.workload.names)
        guard let queue = self.workload.queues.first(where: { $0.key == name.queue }),
            let now = self.clusterTime(on: host)
        else { return }
        let definition = self.chosen(queue.key)?.job
        if definition?.isWanted != true, self.random.chance(0.5) {
            return self.start(queue, on: host)
        }
        if self.workload.hasPauses, self.random.chance(0.2) {
            let end = WallTime(milliseconds: now.milliseconds + 1500)
            let pause = SchedulePause(since: now, until: self.random.pick([nil, end]), note: "")
            let isResume = self.chosen(queue.key)?.isQueuePaused(at: now) == true
            return self.send(
                .change(queue.key, .pauseQueue(isResume ? nil : pause)), for: .other, on: host)
        }
        switch self.random.below(50) {
        case 0..<28 where definition != nil:
            let isBurst = queue.hasShortTasks && self.random.chance(0.4)
            for name in isBurst ? self.workload.names.filter({ $0.queue == queue.key }) : [name] {
                let isPoison = !isBurst && self.random.chance(Self.poisonProbability)
                let number = self.checker.tasks.add(name, queue.policy, isPoison: isPoison)
                let isDelayed = !isBurst && self.random.chance(0.33)
                let task = QueuedTask(
                    command: ["task", "\(number)"], priority: self.random.pick([0, 0, 1]),
                    added: now, delay: isDelayed ? .milliseconds(500) : .zero)
                var after: [QueuedTaskID] = []
                if self.workload.hasDependencies, !isBurst {
                    after = self.workload.names.filter { $0.queue == queue.key && $0 != name }
                    after = after.filter { _ in self.random.chance(0.2) }
                }
                self.add(task, after: after, on: host, at: now)
            }
        case 28..<34: self.send(.readEntry(name.entry, within: nil), for: .retrying(name), on: host)
        case 34..<44: self.send(.readEntry(name.entry, within: nil), for: .deleting(name), on: host)
        case 44..<46: self.send(.change(queue.key, .stop), for: .other, on: host)
        case 46: self.send(.change(queue.key, .remove), for: .other, on: host)
        default:
            // Clients can also send commands to the key of a slot.
            let change = self.random.pick([RequestedJobChange.start, .restart, .stop, .remove])
            let slot = self.random.pick(queue.slots)
            self.send(.change(slot, change), for: .other, on: host)
        }
    }

    /// Reads the next dependency of a new task, or adds the task if none remains.
    private mutating func add(
        _ task: QueuedTask, after: [QueuedTaskID], on host: Int, at now: WallTime
    ) {
        let number = TaskCheckerState.number(task.command)
        guard let next = after.first else {
            let name = self.checker.tasks.all[number].name
            return self.send(
                .write(task, name, if: .absent, at: now), for: .adding(number), on: host)
        }
        let runs = Set(self.checker.tasks.all.filter { $0.name == next }.flatMap(\.runs))
        self.send(
            .readEntry(next.entry, within: nil),
            for: .resolving(task, remaining: after, earlierRuns: runs), on: host)
    }

    /// Applies and starts the queues that were deleted or stopped, so that all tasks can finish.
    private mutating func startQueues() {
        for queue in self.workload.queues where self.chosen(queue.key)?.job?.isWanted != true {
            self.start(queue, on: self.random.below(self.hosts.count))
        }
        // A timed pause must end by itself, unless a clock that was ahead set its end.
        let soon = WallTime(milliseconds: self.clusterTime.milliseconds + 3000)
        for queue in self.workload.queues
        where self.chosen(queue.key)?.isQueuePaused(at: soon) == true {
            let host = self.random.below(self.hosts.count)
            self.send(.change(queue.key, .pauseQueue(nil)), for: .other, on: host)
        }
    }

    private mutating func start(_ queue: SimulatedQueue, on host: Int) {
        let isDeclared = self.chosen(queue.key)?.job != nil
        var spec = queue.spec
        if self.settings.hasControllers {
            spec.alertHooks = ControllerWorkload.hooks(of: queue.key)
        }
        self.send(.change(queue.key, isDeclared ? .start : .declare(spec)), for: .other, on: host)
    }

    /// Routes the response to a request of the queue workload to its sender.
    mutating func handleQueueResponse(_ id: RequestID, _ response: NodeResponse, _ host: Int) {
        guard let client = self.workload.clients.removeValue(forKey: id),
            let now = self.clusterTime(on: host)
        else { return }
        if case .entry(let entry?, _) = response, case .deleting(let name) = client, entry.hasValue,
            entry.task == nil
        {
            self.checker.fail(.linearizable, "\(self.names[host]) denies the task \(name.entry)")
        }
        switch (client, response) {
        case (.scheduler(let operation), _):
            let delay = self.workload.agents[host]?.scheduler.backoff(
                after: response, for: operation)
            self.schedule(.finish(operation, response), on: host, after: delay ?? .zero)
        case (.adding(let number), .entry(_, nil)):
            self.statistics.tasks += 1
            self.checker.tasks.all[number].isAcknowledged = true
            // A client that builds a pipeline adds the next task at once, under an unused ID.
            guard self.workload.hasDependencies, !self.haveFaultsEnded, self.random.chance(0.6)
            else { return }
            let added = self.checker.tasks.all[number]
            let unused = self.workload.names.filter {
                $0.queue == added.name.queue && $0 != added.name
                    && self.chosenEntry($0.entry)?.hasValue != true
            }
            guard !unused.isEmpty else { return }
            let name = self.random.pick(unused)
            let next = self.checker.tasks.add(name, added.policy, isPoison: false)
            let task = QueuedTask(command: ["task", "\(next)"], added: now)
            self.add(task, after: [added.name], on: host, at: now)
        case (.resolving(var task, let remaining, let earlierRuns), .entry(let entry, nil)):
            // The client omits a dependency that does not exist.
            if let stored = TaskDependency.on(remaining[0].id, entry), let found = entry?.task {
                task.dependencies += stored
                let own = self.checker.tasks.all[TaskCheckerState.number(found.command)].runs
                self.checker.tasks.all[TaskCheckerState.number(task.command)].dependencies.append(
                    .init(
                        name: remaining[0], earlierRuns: earlierRuns.subtracting(own),
                        isStored: !stored.isEmpty))
            }
            self.add(task, after: Array(remaining.dropFirst()), on: host, at: now)
        case (.retrying(let name), .entry(let entry?, nil)):
            guard let task = entry.task?.retried(at: now) else { return }
            self.checker.tasks.all[TaskCheckerState.number(task.command)].retryCount += 1
            self.send(.write(task, name, if: .token(entry.token), at: now), for: .other, on: host)
        case (.deleting(let name), .entry(let entry?, nil)):
            guard let task = entry.task else { return }
            self.checker.tasks.all[TaskCheckerState.number(task.command)].mayBeDeleted = true
            self.send(
                .write(task.deleted, name, if: .token(entry.token), at: now), for: .other, on: host)
        default: break
        }
    }

    // MARK: Schedulers

    func clusterTime(on host: Int) -> WallTime? {
        self.hosts[host].node?.value.clusterTime(at: self.hosts[host].clock.read(at: self.now))
    }

    private mutating func schedule(
        _ event: QueueWorkload.Event, on host: Int, after delay: Duration
    ) {
        self.queue.add(
            .queueEvent(host, incarnation: self.hosts[host].agentIncarnation, event),
            at: self.now + delay)
    }

    /// Sends a request from the API loop to the node.
    ///
    /// Some requests are delayed by seconds.
    private mutating func send(
        _ request: NodeRequest, for client: QueueWorkload.Client, on host: Int
    ) {
        let isLate = !self.haveFaultsEnded && self.random.chance(0.05)
        let delay = self.random.duration(upTo: isLate ? .seconds(4) : .milliseconds(2))
        self.schedule(.send(request, client), on: host, after: delay)
    }

    /// Schedules a pass of a host's queue scheduler, as the agent does after each change.
    ///
    /// It drives `QueueController` directly, so that rivals can dispatch out of turn. A simulation
    /// with all controllers leaves the queues to `ControllerManager`.
    mutating func scheduleQueuePoll(_ host: Int) {
        guard self.settings.hasQueues, !self.settings.hasControllers, self.hosts[host].node != nil
        else { return }
        let incarnation = self.hosts[host].agentIncarnation
        if self.workload.agents[host]?.incarnation != incarnation {
            self.workload.agents[host] = .init(
                incarnation: incarnation, isRival: self.random.chance(0.5))
        }
        guard self.workload.agents[host]?.isPollScheduled == false else { return }
        self.workload.agents[host]?.isPollScheduled = true
        self.schedule(.poll, on: host, after: self.random.duration(upTo: .milliseconds(40)))
    }

    mutating func handle(_ event: QueueWorkload.Event, _ host: Int, _ incarnation: UInt64) {
        guard self.hosts[host].agentIncarnation == incarnation, self.hosts[host].node != nil else {
            return
        }
        switch event {
        case .poll:
            self.workload.agents[host]?.isPollScheduled = false
            self.pollQueues(host)
        case .send(let request, let client):
            self.workload.lastRequest += 1
            self.workload.clients[self.workload.lastRequest] = client
            self.log(host, "queue", "sends: \(Self.text(ofQueue: request))")
            self.deliverToAgent(host, .requested(self.workload.lastRequest, request))
        case .finish(let operation, let response):
            self.workload.agents[host]?.scheduler.receive(response, for: operation)
            self.scheduleQueuePoll(host)
        }
    }

    private mutating func pollQueues(_ host: Int) {
        guard !self.hosts[host].isHung, let node = self.hosts[host].node,
            var agent = self.workload.agents.removeValue(forKey: host)
        else { return }
        defer { self.workload.agents[host] = agent }
        let health = node.value.health(at: self.hosts[host].clock.read(at: self.now))
        let isRival = agent.isRival && !self.haveFaultsEnded
        guard
            isRival || health.isFirstVoter(self.names[host], isUp: { self.isUp($0, node, health) })
        else { return agent.scheduler.standBy() }
        self.refresh(&agent, from: node.value.cache, chance: isRival ? 0.4 : 1)
        var cached = QueueController.CachedState(
            tasks: agent.tasks, hosts: { node.value.candidates(for: $0) },
            configuration: self.configuration(of: host),
            entry: { [entries = agent.entries] in entries[$0] },
            key: { [keys = agent.keys] in keys[$0] })
        cached.isUnreadable = node.value.cache.unreadable.contains
        for operation in agent.scheduler.operations(cached, at: health.clusterTime) {
            if isRival { self.statistics.rivalOperations += 1 }
            self.send(operation.request, for: .scheduler(operation), on: host)
        }
    }

    private func isUp(_ other: HostName, _ node: NodeBox, _ health: NodeHealth) -> Bool {
        let sinceLastMessage = health.status.peers.first { $0.host == other }?.sinceLastMessage
        return node.value.cache.sessions[other]?.record.isOpen == true
            && sinceLastMessage.map { $0 < health.status.livenessTimeout } == true
    }

    /// Refreshes each of the scheduler's records from the node's cache, with probability `chance`.
    private mutating func refresh(
        _ agent: inout QueueWorkload.Agent, from learner: Learner, chance: Double
    ) {
        for key in self.workload.keys where self.random.chance(chance) {
            agent.keys[key] = learner.keys[key]?.record
        }
        for name in self.workload.names where self.random.chance(chance) {
            let (before, record) = (agent.entries[name.entry], learner.entries[name.entry]?.record)
            guard before != record else { continue }
            agent.entries[name.entry] = record
            let entries = agent.entries
            agent.tasks[name.queue, default: TaskIndex()].update(
                name.id, before: before?.task, record?.task
            ) { QueuedTaskID($0, in: name.queue).flatMap { entries[$0.entry] } }
        }
        for queue in self.workload.queues
        where queue.policy.rateLimit != nil && self.random.chance(chance) {
            let entry = PermitLog.entry(of: queue.key)
            agent.entries[entry] = learner.entries[entry]?.record
        }
    }

    static func text(ofQueue request: NodeRequest) -> String {
        switch request {
        case .change(let key, .run(let spec)):
            let verb = spec.task?.isWithdrawn == true ? "withdraw" : "hand over"
            return
                "\(verb) task \(spec.command[1]) at \(key), turn \(spec.task?.assignment.turn ?? 0)"
        case .change(let key, .declare): return "declare \(key)"
        case .changeEntry(let entry, .put(let put), _):
            guard let task = try? QueuedTask(bytes: put.value) else { return "put \(entry)" }
            return "put \(entry) if \(put.condition): task \(task.command[1]), \(task.phase)"
        default: return Self.text(request)
        }
    }

    // MARK: Processes

    /// Gives a task's process a short lifetime, and schedules a crash of the host if the task is
    /// poisonous.
    mutating func startTask(_ host: Int, _ name: RunID) {
        guard let run = self.checker.tasks.launches[name] else { return }
        self.statistics.taskRuns += 1
        self.checker.checkTaskLaunch(name, run)
        self.checkPacing(ofTask: run.task)
        if self.checker.tasks.all[run.task].dependencies.contains(where: \.isStored) {
            self.statistics.dependentRuns += 1
        }
        let task = self.checker.tasks.all[run.task].name
        if self.chosenEntry(task.entry)?.task?.isStaged == true { self.statistics.stagedRuns += 1 }
        let isShort = self.workload.queues.contains { $0.key == task.queue && $0.hasShortTasks }
        let lifetime = self.random.duration(
            upTo: self.random.chance(0.2) ? .seconds(2) : .milliseconds(isShort ? 40 : 400))
        self.hosts[host].children[name]?.remainingLifetime = lifetime
        guard self.checker.tasks.all[run.task].isPoison else { return }
        self.queue.add(
            .poisonTaskCrashes(host, name), at: self.now + self.random.duration(upTo: lifetime))
    }

    mutating func crashFromPoisonTask(_ host: Int, _ name: RunID) {
        guard !self.haveFaultsEnded, let child = self.hosts[host].children[name], !child.isFrozen,
            child.guardIncarnation == self.hosts[host].guardIncarnation
        else { return }
        self.statistics.poisonTaskCrashes += 1
        self.log(host, "child", "\(name) crashes its host")
        if self.random.chance(0.25), !self.hosts[host].isClone {
            self.cutPower(host)
            self.restartAll(host)
        } else {
            self.killGuard(host)
            self.restartGuard(host, after: self.restartDelay())
        }
    }

    // MARK: Final checks

    /// Requires that every task is done, failed, held or blocked, and that none is lost (I17).
    mutating func requireFinishedTasks() {
        guard self.violation == nil, self.hasQuorum else { return }
        var present: Set<Int> = []
        for name in self.workload.names {
            guard let task = self.chosenEntry(name.entry)?.task else { continue }
            let number = TaskCheckerState.number(task.command)
            present.insert(number)
            switch task.phase {
            case .done: self.checker.requireSuccess(of: number, "is done")
            case .failed: break
            case .held: self.statistics.heldTasks += 1
            // A wall clock that was ahead set the task's due time.
            case .waiting where task.due > self.clusterTime: break
            case .waiting where self.isBlocked(task, in: name.queue): break
            case .waiting, .assigned:
                self.checker.fail(
                    .liveness, "task \(number) (\(name.entry)) is still \(task.phase)")
            }
        }
        for (number, task) in self.checker.tasks.all.enumerated()
        where task.isAcknowledged && !task.mayBeDeleted && !present.contains(number) {
            self.checker.requireSuccess(of: number, "was acknowledged and is gone")
        }
    }

    /// Returns whether a task has dependencies, and the chosen records show none of them as met.
    private func isBlocked(_ task: QueuedTask, in queue: Key) -> Bool {
        !task.dependencies.isEmpty
            && task.dependencies.allSatisfy { dependency in
                guard let id = QueuedTaskID(dependency.id, in: queue)?.entry,
                    let entry = self.chosenEntry(id), entry.token > dependency.token
                else { return true }
                // C28: a tombstone that was collected before the task arrived proves no success.
                let isCollected = self.hosts.allSatisfy {
                    $0.disk.durable.registers[id.register] == nil
                }
                guard !isCollected else { return true }
                return entry.task?.phase != .done && entry.deletionCause != .until
            }
    }
}
