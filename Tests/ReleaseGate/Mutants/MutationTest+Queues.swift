import HoldfastCore
import HoldfastRecords
import HoldfastSimulation

/// Mutation tests for task queues (C11) and for work that takes down its host (C12).
extension MutationTest {
    static var queueTests: [MutationTest] {
        let taskInvariants: Set<Violation.Rule> = [.queuePolicy, .tokensIncrease, .liveness]
        let randomizedMutants: [Mutant] = [
            .c11CompareAndSwap, .c11WaitsForEnd, .c11SlotRefusesUsers,
            .c11AtMostOnceIsHeld, .c11AboveLastRun, .c12LossesAreBounded,
        ]
        return randomizedMutants.map {
            Self.randomized(.queues, $0, violates: taskInvariants, maxSeeds: 60)
        }
            + Self.slotTests + Self.stagingTests + Self.hostLossTests + Self.runTests
    }

    private static var slotTests: [MutationTest] {
        [
            Self.unit(.c11TurnIsTakenOnce, "a delayed request does not rerun a task", .queuePolicy)
            {
                var queue = SingleSlotQueueHarness()
                let late = queue.assign("a")
                queue.submit(late)
                queue.finishRun()
                queue.dispatch()
                queue.submit(queue.assign("b"))
                queue.finishRun()
                queue.submit(late)
                return queue.slot?.isIdleSlot == true
            },
            Self.unit(.c11OnlyWhileIdle, "a busy slot rejects the next turn", .queuePolicy) {
                var queue = SingleSlotQueueHarness()
                var job = queue.assign("a")
                queue.submit(job)
                job?.task?.assignment.turn += 1
                queue.submit(job)
                return queue.slot?.task?.assignment.turn == 1
            },
            Self.unit(.c11OwnTurnOnly, "a task that lost its turn is not done", .queuePolicy) {
                var queue = SingleSlotQueueHarness()
                var job = queue.assign("a")
                job?.task?.assignment.entryToken += 1
                queue.submit(job)
                queue.finishRun()
                queue.dispatch()
                return queue.task("a")?.phase == .waiting
            },
            Self.unit(.c11OutcomeIsKept, "a slot resumes before a run is recorded", .queuePolicy) {
                var queue = SingleSlotQueueHarness()
                queue.submit(queue.assign("a"))
                queue.finishRun()
                queue.submit(queue.stage("b"))
                queue.dispatch()
                return queue.task("a")?.phase == .done
            },
            Self.unit(.c11IgnoresEarlierOutcome, "a task is canceled in its slot", .queuePolicy) {
                var queue = SingleSlotQueueHarness()
                queue.submit(queue.assign("a"))
                queue.finishRun()
                queue.dispatch()
                var job = queue.assign("b")
                queue.submit(job)
                job?.task?.isCanceled = true
                queue.submit(job)
                queue.dispatch()
                return queue.task("b")?.phase == .waiting
            },
            Self.unit(.c11OldEntryProvesNothing, "a dispatcher has an old entry", .queuePolicy) {
                var entry = EntryRecord()
                entry.token = 4
                entry.value = QueuedTask(command: ["a"], added: WallTime(milliseconds: 0)).bytes
                return !entry.hasLeft(.init(slot: 1, turn: 1, entryToken: 4))
            },
        ]
    }

    private static var stagingTests: [MutationTest] {
        [
            Self.unit(.c22SkippedTurnIsRefused, "a host takes a withdrawn task", .queuePolicy) {
                var queue = SingleSlotQueueHarness()
                queue.submit(queue.assign("a"))
                let late = queue.stage("b")
                queue.submit(queue.dispatch(waitingMilliseconds: 1000))
                queue.finishRun()
                queue.submit(late)
                return queue.slot?.isIdleSlot == true
            },
            Self.unit(.c22WithdrawalSparesRun, "a withdrawal arrives late", .queuePolicy) {
                var queue = SingleSlotQueueHarness()
                var job = queue.assign("a")
                queue.submit(job)
                job?.task?.isWithdrawn = true
                queue.submit(job)
                return queue.slot?.shouldRun == true
            },
            Self.unit(.c22StalledTasksReturn, "a task is staged behind a long one", .liveness) {
                var queue = SingleSlotQueueHarness()
                queue.submit(queue.assign("a"))
                _ = queue.stage("b")
                queue.submit(queue.dispatch(waitingMilliseconds: 1000))
                queue.dispatch()
                return queue.task("b")?.phase == .waiting
            },
        ]
    }

    private static var hostLossTests: [MutationTest] {
        [
            Self.unit(.c12LossBacksOff, "a lost task waits before it runs again", .queuePolicy) {
                let task = SingleSlotQueueHarness.task(after: .lost, .fenced, QueuePolicy())
                return task.map { $0.phase == .waiting && $0.due > $0.added } == true
            },
            Self.unit(.c12ShutdownIsNotALoss, "a shutdown does not hold a task", .liveness) {
                var policy = QueuePolicy()
                policy.lostRetries = 0
                let how = RunOutcome.Termination.signalled(15, dumpedCore: false)
                return SingleSlotQueueHarness.task(after: how, .hostShutdown, policy)?.phase
                    == .waiting
            },
            Self.unit(.c12ServiceBacksOff, "a service that is always lost backs off", .liveness) {
                SingleSlotQueueHarness.isFailoverDelayed(runMilliseconds: 100)
            },
            Self.unit(.c12LongRunResets, "an ordinary failover is never delayed", .liveness) {
                !SingleSlotQueueHarness.isFailoverDelayed(runMilliseconds: 60_000)
            },
        ]
    }
}

/// A test harness for a task queue with one slot, which applies changes directly to the records
/// without consensus.
private struct SingleSlotQueueHarness {
    private static let now = WallTime(milliseconds: 0)
    private static let nonce = MutationTest.nonce(1)

    var entries: [EntryID: EntryRecord] = [:]
    private(set) var slot: KeyRecord?
    private var counter: UInt64 = 0

    private static func name(_ id: String) -> QueuedTaskID? {
        (try? Key(id)).flatMap { QueuedTaskID($0, in: MutationTest.key) }
    }

    func task(_ id: String) -> QueuedTask? {
        Self.name(id).flatMap { self.entries[$0.entry]?.task }
    }

    /// Adds a task and dispatches it.
    ///
    /// - Parameter id: The task's ID, which is also its command.
    /// - Returns: The job to submit to the slot, or `nil` if the task was not assigned.
    mutating func assign(_ id: String) -> JobSpec? {
        guard let name = Self.name(id) else { return nil }
        self.write(QueuedTask(command: [id], added: Self.now), name)
        self.dispatch()
        return self.dispatch()
    }

    /// Executes the first step of a new dispatcher.
    ///
    /// If that step submits a job to the slot, returns the job instead.
    @discardableResult
    mutating func dispatch(waitingMilliseconds: Int64 = 0) -> JobSpec? {
        var (spec, index) = (JobSpec(command: QueuePolicy.placeholderCommand), TaskIndex())
        spec.queue = QueuePolicy()
        for (entry, record) in self.entries {
            if let name = QueuedTaskID(entry) { index.update(name.id, before: nil, record.task) }
        }
        let snapshot = QueueDispatcher.Snapshot(
            queue: JobDefinition(spec: spec, generation: 1, isWanted: true, isTransient: false),
            index: index, hosts: [PlacementOrder.Candidate(host: MutationTest.host, labels: [])],
            entry: { [entries] in entries[$0] }, slot: { [slot] _ in slot })
        var dispatcher = QueueDispatcher(MutationTest.key)
        let steps =
            dispatcher.steps(snapshot, at: Self.now)
            + dispatcher.steps(snapshot, at: WallTime(milliseconds: waitingMilliseconds))
        guard let step = steps.first else { return nil }
        switch step.action {
        case .run(_, let job): return job
        case .write(let task, _, _): self.write(task, step.task)
        case .read: break
        }
        return nil
    }

    /// Adds a task that is staged for the second turn, and returns the job that would run it.
    mutating func stage(_ id: String) -> JobSpec? {
        guard let name = Self.name(id) else { return nil }
        var task = QueuedTask(command: [id], added: Self.now)
        task.phase = .assigned(.init(slot: 1, turn: 2, entryToken: self.counter), isDropped: false)
        (task.assignedHost, task.isStaged) = (MutationTest.host, true)
        self.write(task, name)
        return task.attempt(name, in: nil, preferring: nil)
    }

    mutating func submit(_ job: JobSpec?) {
        if let job { self.change(.run(job, request: Self.nonce)) }
    }

    /// Claims the slot and ends its run with exit code 0.
    mutating func finishRun() {
        self.change(.claim(session: MutationTest.session, nonce: Self.nonce, at: Self.now))
        let end = KeyRecordChange.ExitReport(
            termination: .exited(code: 0), cause: .spontaneous, endedAt: Self.now, duration: .zero)
        self.change(.free(nonce: Self.nonce, end))
    }

    private mutating func write(_ task: QueuedTask?, _ name: QueuedTaskID) {
        self.counter += 1
        self.entries[name.entry, default: EntryRecord()].token = self.counter
        self.entries[name.entry]?.value = task?.bytes
    }

    private mutating func change(_ change: KeyRecordChange, closedBelow epoch: Epoch = 0) {
        self.counter += 1
        let result = change.apply(to: self.slot, counter: self.counter) { $0.epoch < epoch }
        if case .write(let next) = result { self.slot = next }
    }

    /// Returns a task after its first run has ended in the given way.
    static func task(
        after how: RunOutcome.Termination, _ cause: RunOutcome.Cause, _ policy: QueuePolicy
    )
        -> QueuedTask?
    {
        var queue = SingleSlotQueueHarness()
        _ = queue.assign("a")
        let outcome = RunOutcome(
            token: 1, session: MutationTest.session, termination: how, cause: cause,
            endedAt: Self.now, duration: .zero)
        return queue.task("a")?.afterAssignment(outcome, policy, at: Self.now)
    }

    /// Returns whether any of 20 failovers of a service is delayed, if each run lasts
    /// `milliseconds`.
    static func isFailoverDelayed(runMilliseconds milliseconds: Int64) -> Bool {
        var service = SingleSlotQueueHarness()
        service.change(.declare(JobSpec(command: ["service"]), request: Self.nonce))
        return (Epoch(1)...21).contains { epoch in
            let session = SessionID(host: MutationTest.host, epoch: epoch)
            let now = WallTime(milliseconds: Int64(epoch) * milliseconds)
            service.change(.claim(session: session, nonce: Self.nonce, at: now), closedBelow: epoch)
            return service.slot?.holder?.session != session
        }
    }
}
