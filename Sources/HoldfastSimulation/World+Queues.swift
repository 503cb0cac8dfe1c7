import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastRecords

/// Queues: their users, the schedulers of the agents, and the processes of tasks (C11, C12).
extension World {
    /// Requests of users per second.
    private static let queueRequestRate = 4.0
    /// The share of tasks that take down every host that they run on.
    private static let poisonShare = 0.06

    /// Runs once per tick.
    mutating func tendQueues() {
        guard self.settings.hasQueues else { return }
        for host in self.hosts.indices { self.lookAtQueuesSoon(host) }
        guard !self.isQuiet else { return self.startQueues() }
        for _ in 0..<self.drawCount(Self.queueRequestRate) { self.useQueue() }
    }

    // MARK: Users

    private mutating func useQueue() {
        let host = self.random.below(self.hosts.count)
        let name = self.random.pick(self.workload.names)
        guard let queue = self.workload.queues.first(where: { $0.key == name.queue }),
            let now = self.clusterTime(on: host)
        else { return }
        let declaration = self.chosen(queue.key)?.job
        if declaration?.isWanted != true, self.random.chance(0.5) {
            return self.start(queue, on: host)
        }
        switch self.random.below(50) {
        case 0..<28 where declaration != nil:
            let number = self.checker.tasks.add(
                name, queue.policy, isPoison: self.random.chance(Self.poisonShare))
            let task = QueuedTask(
                command: ["task", "\(number)"], priority: self.random.pick([0, 0, 1]), added: now,
                delay: self.random.pick([.zero, .zero, .milliseconds(500)]))
            self.send(.write(task, name, if: .absent, at: now), for: .adding(number), on: host)
        case 28..<34: self.send(.readEntry(name.entry, within: nil), for: .retrying(name), on: host)
        case 34..<44: self.send(.readEntry(name.entry, within: nil), for: .dropping(name), on: host)
        case 44..<46: self.send(.change(queue.key, .stop), for: .other, on: host)
        case 46: self.send(.change(queue.key, .remove), for: .other, on: host)
        default:
            // Users can name the key of a slot, too.
            let change = self.random.pick([RequestedChange.start, .restart, .stop, .remove])
            let slot = self.random.pick(queue.slots)
            self.send(.change(slot, change), for: .other, on: host)
        }
    }

    /// Declares and starts the queues that are deleted or stopped, so that all tasks can finish.
    private mutating func startQueues() {
        for queue in self.workload.queues where self.chosen(queue.key)?.job?.isWanted != true {
            self.start(queue, on: self.random.below(self.hosts.count))
        }
    }

    private mutating func start(_ queue: SimulatedQueue, on host: Int) {
        let isDeclared = self.chosen(queue.key)?.job != nil
        self.send(
            .change(queue.key, isDeclared ? .start : .declare(queue.spec)), for: .other, on: host)
    }

    /// Handles the response to a request of the queues.
    mutating func takeQueueResponse(_ id: RequestID, _ response: NodeResponse, _ host: Int) {
        guard let client = self.workload.clients.removeValue(forKey: id),
            let now = self.clusterTime(on: host)
        else { return }
        switch (client, response) {
        case (.scheduler(let operation), _):
            let isDone = self.workload.agents[host]?.scheduler.receive(response, for: operation)
            self.plan(
                .finishes(operation), on: host,
                after: isDone == true ? .zero : QueueScheduler.interval)
        case (.adding(let number), .entry(_, nil)):
            self.figures.tasks += 1
            self.checker.tasks.all[number].isAcknowledged = true
        case (.retrying(let name), .entry(let entry?, nil)):
            guard let task = entry.task?.retried(at: now) else { return }
            self.checker.tasks.all[TaskWatch.number(task.command)].releaseCount += 1
            self.send(.write(task, name, if: .token(entry.token), at: now), for: .other, on: host)
        case (.dropping(let name), .entry(let entry?, nil)):
            guard let task = entry.task else { return }
            self.checker.tasks.all[TaskWatch.number(task.command)].mayBeDropped = true
            self.send(
                .write(task.dropped, name, if: .token(entry.token), at: now), for: .other, on: host)
        default: break
        }
    }

    // MARK: Schedulers

    private func clusterTime(on host: Int) -> WallTime? {
        self.hosts[host].node?.clusterTime(at: self.hosts[host].clock.read(at: self.now))
    }

    private mutating func plan(_ event: QueueWorkload.Event, on host: Int, after delay: Duration) {
        self.queue.add(
            .queueEvent(host, life: self.hosts[host].agentLife, event), at: self.now + delay)
    }

    /// Sends a request from the loop of the API to the node; some requests are seconds late.
    private mutating func send(
        _ request: NodeRequest, for client: QueueWorkload.Client, on host: Int
    ) {
        let isLate = !self.isQuiet && self.random.chance(0.05)
        let delay = self.random.upTo(isLate ? .seconds(4) : .milliseconds(2))
        self.plan(.sends(request, client), on: host, after: delay)
    }

    /// Has the scheduler of a host look at its records, as the agent does after each change.
    mutating func lookAtQueuesSoon(_ host: Int) {
        guard self.settings.hasQueues, self.hosts[host].node != nil else { return }
        let life = self.hosts[host].agentLife
        if self.workload.agents[host]?.life != life {
            self.workload.agents[host] = .init(life: life, isRival: self.random.chance(0.5))
        }
        guard self.workload.agents[host]?.isLookDue == false else { return }
        self.workload.agents[host]?.isLookDue = true
        self.plan(.looks, on: host, after: self.random.upTo(.milliseconds(40)))
    }

    mutating func take(_ event: QueueWorkload.Event, _ host: Int, _ life: UInt64) {
        guard self.hosts[host].agentLife == life, self.hosts[host].node != nil else { return }
        switch event {
        case .looks:
            self.workload.agents[host]?.isLookDue = false
            self.lookAtQueues(host)
        case .sends(let request, let client):
            self.workload.lastRequest += 1
            self.workload.clients[self.workload.lastRequest] = client
            self.note(host, "queue", "asks: \(Self.text(ofQueue: request))")
            self.tell(host, .requested(self.workload.lastRequest, request))
        case .finishes(let operation):
            self.workload.agents[host]?.scheduler.finish(operation)
            self.lookAtQueuesSoon(host)
        }
    }

    private mutating func lookAtQueues(_ host: Int) {
        guard !self.hosts[host].isHung, let node = self.hosts[host].node,
            var agent = self.workload.agents.removeValue(forKey: host)
        else { return }
        defer { self.workload.agents[host] = agent }
        let vitals = node.vitals(at: self.hosts[host].clock.read(at: self.now))
        let isRival = agent.isRival && !self.isQuiet
        guard
            isRival || vitals.isFirstVoter(self.names[host], isUp: { self.isUp($0, node, vitals) })
        else { return agent.scheduler.standBy() }
        self.refresh(&agent, from: node.knowledge, chance: isRival ? 0.4 : 1)
        let known = QueueScheduler.Knowledge(
            tasks: agent.tasks, hosts: node.candidates, configuration: self.configuration(of: host),
            entry: { [entries = agent.entries] in entries[$0] },
            key: { [keys = agent.keys] in keys[$0] })
        for operation in agent.scheduler.operations(known, at: vitals.clusterTime) {
            if isRival { self.figures.rivalOperations += 1 }
            self.send(operation.request, for: .scheduler(operation), on: host)
        }
    }

    private func isUp(_ other: HostName, _ node: Node, _ vitals: HostVitals) -> Bool {
        let heard = vitals.status.peers.first { $0.host == other }?.heard
        return node.knowledge.sessions[other]?.record.isOpen == true
            && heard.map { $0 < vitals.status.silence } == true
    }

    /// Copies each record that the node has learned with the given probability.
    private mutating func refresh(
        _ agent: inout QueueWorkload.Agent, from learner: Learner, chance: Double
    ) {
        for key in self.workload.keys where self.random.chance(chance) {
            agent.keys[key] = learner.keys[key]?.record
        }
        for name in self.workload.names where self.random.chance(chance) {
            let (before, record) = (agent.entries[name.entry], learner.entries[name.entry]?.record)
            guard before != record else { continue }
            agent.tasks[name.queue, default: TaskIndex()].note(
                name.id, before: before?.task, record?.task)
            agent.entries[name.entry] = record
        }
    }

    private static func text(ofQueue request: NodeRequest) -> String {
        switch request {
        case .change(let key, .run(let spec)):
            return "hand task \(spec.command[1]) to \(key), turn \(spec.task?.assignment.turn ?? 0)"
        case .change(let key, .declare): return "declare \(key)"
        case .changeEntry(let entry, .put(let put), _):
            guard let task = try? QueuedTask(bytes: put.value) else { return "put \(entry)" }
            return "put \(entry) if \(put.condition): task \(task.command[1]), \(task.phase)"
        default: return Self.text(request)
        }
    }

    // MARK: Processes

    /// Gives the process of a task a short life, and has a poison task take its host down.
    mutating func beginTask(_ host: Int, _ name: RunName) {
        guard let run = self.checker.tasks.orders[name] else { return }
        self.figures.taskRuns += 1
        self.checker.launchedTask(name, run)
        let life = self.random.upTo(self.random.chance(0.2) ? .seconds(2) : .milliseconds(400))
        self.hosts[host].children[name]?.lifeLeft = life
        guard self.checker.tasks.all[run.task].isPoison else { return }
        self.queue.add(.poisonStrikes(host, name), at: self.now + self.random.upTo(life))
    }

    mutating func strike(_ host: Int, _ name: RunName) {
        guard !self.isQuiet, let child = self.hosts[host].children[name], !child.isFrozen,
            child.guardLife == self.hosts[host].guardLife
        else { return }
        self.figures.poisonings += 1
        self.note(host, "child", "\(name) takes its host down")
        if self.random.chance(0.25), !self.hosts[host].isClone {
            self.cutPower(host)
            self.restartAll(host)
        } else {
            self.killGuard(host)
            self.restartGuard(host, after: self.restartDelay())
        }
    }

    // MARK: The end

    /// Requires that every task is done, failed or held, and that none has vanished (I17).
    mutating func requireFinishedTasks() {
        guard self.violation == nil, self.hasVoters else { return }
        var present: Set<Int> = []
        for name in self.workload.names {
            guard let task = self.chosenEntry(name.entry)?.task else { continue }
            let number = TaskWatch.number(task.command)
            present.insert(number)
            switch task.phase {
            case .done: self.checker.requireSuccess(of: number, "is done")
            case .failed: break
            case .held: self.figures.heldTasks += 1
            // A wall clock that was ahead has set the time.
            case .waiting where task.due > self.clusterTime: break
            case .waiting, .assigned:
                self.checker.fail(
                    .liveness, "task \(number) (\(name.entry)) is still \(task.phase)")
            }
        }
        for (number, task) in self.checker.tasks.all.enumerated()
        where task.isAcknowledged && !task.mayBeDropped && !present.contains(number) {
            self.checker.requireSuccess(of: number, "was acknowledged and is gone")
        }
    }
}
