import HoldfastCore
import HoldfastRecords
import HoldfastSimulation

/// Bugs in queues (C11), and in the handling of work that takes its host down (C12).
extension PlantedBug {
    static var aboutQueues: [PlantedBug] {
        let misrun: Set<Violation.Rule> = [.taskRuns, .tokensRise, .liveness]
        let inWorlds: [Mutant] = [
            .c11CompareAndSwap, .c11WaitsForEnd, .c11OwnEndOnly, .c11SlotRefusesUsers,
            .c11AtMostOnceIsHeld, .c11AboveLastRun, .c12LossesAreBounded,
        ]
        return inWorlds.map { Self.weather(.queues, $0, breaks: misrun, within: 60) }
            + Self.inSlots + Self.afterLosses
    }

    private static var inSlots: [PlantedBug] {
        [
            Self.core(.c11TurnIsTakenOnce, "a late order does not run a task again", .taskRuns) {
                var queue = QueueTrial()
                let late = queue.assign("a")
                queue.hand(late)
                queue.finishRun()
                queue.dispatch()
                queue.hand(queue.assign("b"))
                queue.finishRun()
                queue.hand(late)
                return queue.slot?.isIdleSlot == true
            },
            Self.core(.c11OnlyWhileIdle, "a slot that is busy refuses the next turn", .taskRuns) {
                var queue = QueueTrial()
                var order = queue.assign("a")
                queue.hand(order)
                order?.task?.assignment.turn += 1
                queue.hand(order)
                return queue.slot?.task?.assignment.turn == 1
            },
            Self.core(.c11OwnTurnOnly, "a task that lost its turn is not done", .taskRuns) {
                var queue = QueueTrial()
                var order = queue.assign("a")
                order?.task?.assignment.ticket += 1
                queue.hand(order)
                queue.finishRun()
                queue.dispatch()
                return queue.task("a")?.phase == .waiting
            },
            Self.core(.c11EndIsKept, "no turn follows an end that is not recorded", .taskRuns) {
                var queue = QueueTrial()
                queue.hand(queue.assign("a"))
                queue.finishRun()
                // This dispatcher has not heard of the first task.
                queue.entries = [:]
                return queue.assign("b") == nil
            },
        ]
    }

    private static var afterLosses: [PlantedBug] {
        [
            Self.core(.c12LossBacksOff, "a lost task waits before it runs again", .taskRuns) {
                let task = QueueTrial.task(after: .lost, .fenced, QueuePolicy())
                return task.map { $0.phase == .waiting && $0.due > $0.added } == true
            },
            Self.core(.c12ShutdownIsNoLoss, "a shutdown does not hold a task", .liveness) {
                var policy = QueuePolicy()
                policy.lostRetries = 0
                let how = Ending.How.signalled(15, dumpedCore: false)
                return QueueTrial.task(after: how, .hostEnding, policy)?.phase == .waiting
            },
            Self.core(.c12ServiceBacksOff, "a service that is always lost backs off", .liveness) {
                QueueTrial.isDelayed(afterLossesOfRunsOf: 100)
            },
            Self.core(.c12LongRunResets, "an ordinary failover is never delayed", .liveness) {
                !QueueTrial.isDelayed(afterLossesOfRunsOf: 60_000)
            },
        ]
    }
}

/// A queue with one slot, whose registers are changed directly.
private struct QueueTrial {
    private static let now = WallTime(milliseconds: 0)
    private static let nonce = PlantedBug.nonce(1)

    var entries: [EntryID: EntryRecord] = [:]
    private(set) var slot: KeyRecord?
    private var counter: UInt64 = 0

    private static func name(_ id: String) -> TaskName? {
        (try? Key(id)).flatMap { TaskName($0, in: PlantedBug.key) }
    }

    func task(_ id: String) -> QueuedTask? {
        Self.name(id).flatMap { self.entries[$0.entry]?.task }
    }

    /// Adds a task and dispatches it.
    ///
    /// - Returns: The order for the slot; `nil` if the task was not assigned.
    mutating func assign(_ id: String) -> JobSpec? {
        guard let name = Self.name(id) else { return nil }
        self.write(QueuedTask(command: [id], added: Self.now), name)
        self.dispatch()
        return self.dispatch()
    }

    /// Carries out the first step of a new dispatcher, except for an order, which it returns.
    @discardableResult
    mutating func dispatch() -> JobSpec? {
        var (spec, index) = (JobSpec(command: QueuePolicy.noCommand), TaskIndex())
        spec.queue = QueuePolicy()
        for (entry, record) in self.entries {
            if let name = TaskName(entry) { index.note(name.id, before: nil, record.task) }
        }
        let known = Dispatcher.Knowledge(
            queue: Declaration(spec: spec, generation: 1, isWanted: true, isTransient: false),
            index: index, hosts: [Ranking.Candidate(host: PlantedBug.host, labels: [])],
            entry: { [entries] in entries[$0] }, slot: { [slot] _ in slot })
        var dispatcher = Dispatcher(PlantedBug.key)
        guard let step = dispatcher.steps(known, at: Self.now).first else { return nil }
        switch step.action {
        case .hand(_, let order): return order
        case .write(let task, _, _): self.write(task, step.task)
        case .read: break
        }
        return nil
    }

    mutating func hand(_ order: JobSpec?) {
        if let order { self.change(.run(order, request: Self.nonce)) }
    }

    /// Runs the task of the slot successfully.
    mutating func finishRun() {
        self.change(.claim(session: PlantedBug.session, nonce: Self.nonce, at: Self.now))
        let end = KeyChange.Vacancy(how: .exited(code: 0), cause: .itself, at: Self.now, ran: .zero)
        self.change(.vacate(nonce: Self.nonce, end))
    }

    private mutating func write(_ task: QueuedTask?, _ name: TaskName) {
        self.counter += 1
        self.entries[name.entry, default: EntryRecord()].token = self.counter
        self.entries[name.entry]?.value = task?.bytes
    }

    private mutating func change(_ change: KeyChange, closedBelow epoch: Epoch = 0) {
        self.counter += 1
        let result = change.apply(to: self.slot, counter: self.counter) { $0.epoch < epoch }
        if case .write(let next) = result { self.slot = next }
    }

    /// A task after its first run has ended in the given way.
    static func task(after how: Ending.How, _ cause: Ending.Cause, _ policy: QueuePolicy)
        -> QueuedTask?
    {
        var queue = QueueTrial()
        _ = queue.assign("a")
        let ending = Ending(
            token: 1, session: PlantedBug.session, how: how, cause: cause, at: Self.now, ran: .zero)
        return queue.task("a")?.settled(ending, policy, at: Self.now)
    }

    /// Whether any of twenty failovers of a service is delayed; each run lasts `milliseconds`.
    static func isDelayed(afterLossesOfRunsOf milliseconds: Int64) -> Bool {
        var service = QueueTrial()
        service.change(.declare(JobSpec(command: ["service"]), request: Self.nonce))
        return (Epoch(1)...21).contains { epoch in
            let session = SessionID(host: PlantedBug.host, epoch: epoch)
            let now = WallTime(milliseconds: Int64(epoch) * milliseconds)
            service.change(.claim(session: session, nonce: Self.nonce, at: now), closedBelow: epoch)
            return service.slot?.holder?.session != session
        }
    }
}
