import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastSimulation

/// Mutation tests for task queues (C11) and for work that takes down its host (C12).
extension MutationTest {
    static var queueTests: [MutationTest] {
        let taskInvariants: Set<Violation.Rule> = [.queuePolicy, .tokensIncrease, .liveness]
        let randomizedMutants: [Mutant] = [
            .c11CompareAndSwap, .c11WaitsForEnd, .c11SlotRefusesUsers,
            .c11AtMostOnceIsHeld, .c11AboveLastRun, .c12LossesAreBounded, .c28DependentsWait,
        ]
        return randomizedMutants.map {
            Self.randomized(.queues, $0, violates: taskInvariants)
        }
            + Self.slotTests + Self.stagingTests + Self.hostLossTests + Self.runTests
            + Self.pacingTests + Self.dependencyTests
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
                queue.claim()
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

    private static var pacingTests: [MutationTest] {
        [
            Self.unit(.c26PauseHoldsTasks, "a task is added during a pause", .queuePolicy) {
                var queue = SingleSlotQueueHarness()
                queue.isPaused = true
                return queue.assign("a") == nil && queue.task("a")?.phase == .waiting
            },
            Self.unit(.c26UnclaimedTaskReturns, "a pause precedes the claim", .queuePolicy) {
                var queue = SingleSlotQueueHarness()
                queue.submit(queue.assign("a"))
                queue.isPaused = true
                queue.submit(queue.dispatch())
                queue.dispatch()
                return queue.slot?.shouldRun == false && queue.task("a")?.phase == .waiting
            },
            Self.unit(.c26PauseEnds, "a timed pause is over", .liveness) {
                let (start, end) = (WallTime(milliseconds: 0), WallTime(milliseconds: 9))
                var record = KeyRecord()
                record.queuePause = SchedulePause(since: start, until: end, note: "")
                return [start, end].map(record.isQueuePaused) == [true, false]
            },
            Self.unit(.c27PermitsAreCounted, "a new dispatcher takes over", .queuePolicy) {
                var queue = RateLimitedQueueHarness()
                queue.dispatch(with: queue.entries)
                queue.dispatch(with: queue.entries)
                return queue.assignedCount == 1
            },
            Self.unit(.c27CompareAndSwap, "a dispatcher has an old permit log", .queuePolicy) {
                var queue = RateLimitedQueueHarness()
                queue.dispatch(with: queue.entries)
                queue.dispatch(with: queue.entries.filter { $0.key.bucket == .tasks })
                return queue.assignedCount == 1
            },
            Self.unit(.c27NothingIsStaged, "a slot has run a short task", .queuePolicy) {
                var earlier = SingleSlotQueueHarness()
                earlier.submit(earlier.assign("z"))
                earlier.finishRun()
                earlier.dispatch()
                var queue = RateLimitedQueueHarness(concurrency: 1)
                queue.slot = earlier.slot
                queue.dispatch(with: queue.entries.merging(earlier.entries) { own, _ in own })
                return queue.assignedCount == 1
            },
        ]
    }

    private static var dependencyTests: [MutationTest] {
        [
            Self.unit(.c28OnlySuccessCounts, "a dependency fails", .queuePolicy) {
                Self.releaseConditions(after: .failed, token: 6) == []
            },
            Self.unit(.c28OldSuccessProvesNothing, "a cache has an earlier task", .queuePolicy) {
                Self.releaseConditions(after: .done, token: 4) == []
            },
            Self.unit(.c28ExpiryProvesSuccess, "a dependency expires in a failover", .liveness) {
                Self.releaseConditions(after: nil, token: 6).count == 1
            },
            Self.unit(.c28CompareAndSwap, "a release is delayed", .queuePolicy) {
                Self.releaseConditions(after: .done, token: 6) == [.token(9)]
            },
        ]
    }

    /// Returns the conditions of a controller's writes to a task that has the token 9.
    ///
    /// The task depends on one that had the token 5. That one now has `token` and `phase`, or has
    /// expired if `phase` is `nil`.
    private static func releaseConditions(after phase: QueuedTask.Phase?, token: Token)
        -> [EntryCondition]
    {
        guard let first = try? Key("a"), let second = try? Key("b") else { return [] }
        let now = WallTime(milliseconds: 0)
        var (task, dependency, dependent) = (
            QueuedTask(command: ["task"], added: now), EntryRecord(), EntryRecord()
        )
        task.phase = phase ?? .done
        dependency.token = token
        if phase == nil { dependency.deletionCause = .until } else { dependency.value = task.bytes }
        (task.phase, task.dependencies) = (.waiting, [TaskDependency(id: first, token: 5)])
        (dependent.token, dependent.value) = (9, task.bytes)
        let records = [first: dependency, second: dependent]
        var (controller, index) = (QueueController(), TaskIndex())
        index.update(second, before: nil, task) { records[$0] }
        let state = QueueController.CachedState(
            tasks: [Self.key: index], hosts: { _ in [] }, configuration: nil,
            entry: { QueuedTaskID($0).flatMap { records[$0.id] } }, key: { _ in KeyRecord() })
        return controller.operations(state, at: now).compactMap {
            guard case .changeEntry(_, .put(let put), _) = $0.request else { return nil }
            return put.condition
        }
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

/// A queue with two waiting tasks and a limit of one task per minute.
private struct RateLimitedQueueHarness {
    private static let now = WallTime(milliseconds: 0)

    private(set) var entries: [EntryID: EntryRecord] = [:]
    /// The record of the first slot.
    var slot: KeyRecord?
    private var queue = KeyRecord()
    private var counter: UInt64 = 0

    var assignedCount: Int { self.entries.values.count { $0.task?.assignment != nil } }

    init(concurrency: UInt16 = 2) {
        var (spec, policy) = (JobSpec(command: QueuePolicy.placeholderCommand), QueuePolicy())
        policy.concurrency = concurrency
        policy.rateLimit = RateLimit(count: 1, period: .seconds(60))
        spec.queue = policy
        self.queue.job = JobDefinition(
            spec: spec, generation: 1, isWanted: true, isTransient: false)
        for id in ["a", "b"] {
            guard let name = (try? Key(id)).flatMap({ QueuedTaskID($0, in: MutationTest.key) })
            else { continue }
            let task = QueuedTask(command: [id], added: Self.now)
            _ = self.perform(.write(task, name, if: .absent, at: Self.now))
        }
    }

    /// Runs two rounds of a new controller whose cache has the given entries.
    mutating func dispatch(with cached: [EntryID: EntryRecord]) {
        var (controller, index) = (QueueController(), TaskIndex())
        for (entry, record) in cached {
            if let name = QueuedTaskID(entry) { index.update(name.id, before: nil, record.task) }
        }
        var records = [MutationTest.key: self.queue]
        if let key = TaskAttempt.key(of: 1, in: MutationTest.key) { records[key] = self.slot }
        var state = QueueController.CachedState(
            tasks: [MutationTest.key: index],
            hosts: { _ in [PlacementOrder.Candidate(host: MutationTest.host, labels: [])] },
            configuration: nil, entry: { cached[$0] }, key: { [records] in records[$0] })
        state.voters = [MutationTest.host]
        for _ in 0..<2 {
            for operation in controller.operations(state, at: Self.now) {
                controller.receive(self.perform(operation.request), for: operation)
            }
        }
    }

    private mutating func perform(_ request: NodeRequest) -> NodeResponse {
        guard case .changeEntry(let entry, .put(let put), _) = request else { return .noQuorum }
        self.counter += 1
        let result = EntryRecordChange.put(put, request: MutationTest.nonce(1)).apply(
            to: self.entries[entry], counter: self.counter, isClosed: { _ in false },
            hasEnded: { _ in false })
        guard case .write(let record, nil) = result else {
            return .entry(self.entries[entry], .otherToken)
        }
        self.entries[entry] = record
        return .entry(record, nil)
    }
}

/// A test harness for a task queue with one slot, which applies changes directly to the records
/// without consensus.
private struct SingleSlotQueueHarness {
    private static let now = WallTime(milliseconds: 0)
    private static let nonce = MutationTest.nonce(1)

    var entries: [EntryID: EntryRecord] = [:]
    var isPaused = false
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
        var snapshot = QueueDispatcher.Snapshot(
            queue: JobDefinition(spec: spec, generation: 1, isWanted: true, isTransient: false),
            index: index, hosts: [PlacementOrder.Candidate(host: MutationTest.host, labels: [])],
            entry: { [entries] in entries[$0] }, slot: { [slot] _ in slot })
        snapshot.isPaused = self.isPaused
        var dispatcher = QueueDispatcher(MutationTest.key)
        let steps =
            dispatcher.steps(snapshot, at: Self.now)
            + dispatcher.steps(snapshot, at: WallTime(milliseconds: waitingMilliseconds))
        guard let step = steps.first else { return nil }
        switch step.action {
        case .run(_, let job): return job
        case .write(let task, _, _): self.write(task, step.task)
        case .read, .reserve, .release: break
        }
        return nil
    }

    /// Adds a task that is staged for the second turn, and returns the job that would run it.
    mutating func stage(_ id: String) -> JobSpec? {
        guard let name = Self.name(id) else { return nil }
        var task = QueuedTask(command: [id], added: Self.now)
        task.phase = .assigned(.init(slot: 1, turn: 2, entryToken: self.counter), isDeleted: false)
        (task.assignedHost, task.isStaged) = (MutationTest.host, true)
        self.write(task, name)
        return task.attempt(name, in: nil, preferring: nil)
    }

    mutating func submit(_ job: JobSpec?) {
        if let job { self.change(.run(job, request: Self.nonce)) }
    }

    mutating func claim() {
        self.change(.claim(session: MutationTest.session, nonce: Self.nonce, at: Self.now))
    }

    /// Claims the slot and ends its run with exit code 0.
    mutating func finishRun() {
        self.claim()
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
