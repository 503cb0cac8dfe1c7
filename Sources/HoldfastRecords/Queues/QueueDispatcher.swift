package import HoldfastCore

/// Assigns the tasks of one queue to slots and records their results (C11).
///
/// Its input may be stale, several hosts may dispatch at once, and a step may be delayed or
/// duplicated. This is safe, because each step has a condition that the target register checks.
package struct QueueDispatcher: Sendable {
    /// The dispatcher's view of a queue, built from chosen records that may be stale.
    package struct Snapshot {
        /// The definition of the queue, or `nil` if the queue is not defined.
        var queue: JobDefinition?
        var index: TaskIndex
        var hosts: [PlacementOrder.Candidate]
        var entry: (EntryID) -> EntryRecord?
        var slot: (Key) -> KeyRecord?
        /// The base of the latest recovery (R7), or 0 if the cluster was never recovered.
        package var recoveryBase: Token = 0

        package init(
            queue: JobDefinition?, index: TaskIndex, hosts: [PlacementOrder.Candidate],
            entry: @escaping (EntryID) -> EntryRecord?, slot: @escaping (Key) -> KeyRecord?
        ) {
            self.queue = queue?.spec.queue == nil ? nil : queue
            (self.index, self.hosts, self.entry, self.slot) = (index, hosts, entry, slot)
        }
    }

    /// One request that the dispatcher needs to make for a task.
    package struct Step: Sendable {
        package enum Action: Sendable {
            /// Writes the task, or deletes it if it is `nil`, provided that its entry still has the
            /// given token.
            case write(QueuedTask?, ifToken: Token, timeToLive: Duration?)
            /// Runs the task as a job under the key of its slot.
            case run(Key, JobSpec)
            /// Checks with a quorum read whether the task still has this assignment.
            case read(QueuedTask.Assignment)
        }

        package var task: QueuedTaskID
        package var action: Action
        var slot: UInt16
    }

    private let name: Key
    /// The task of each slot for which a step is in flight.
    private var inFlightTasks: [UInt16: Key] = [:]
    /// For each slot, the turn whose end is known to be recorded in the task's entry.
    private var recordedTurns: [UInt16: UInt64] = [:]
    /// The host on which each slot was last asked to run.
    private var preferredHosts: [UInt16: HostName] = [:]

    package init(_ name: Key) { self.name = name }

    /// Records that a step has finished, regardless of its result.
    package mutating func finish(_ step: Step) { self.inFlightTasks[step.slot] = nil }

    /// Handles the result of the quorum read that `step` requested.
    package mutating func handleReadResult(_ entry: EntryRecord?, for step: Step) {
        guard case .read(let assignment) = step.action, entry?.task?.assignment != assignment else {
            return
        }
        self.recordedTurns[step.slot] = assignment.turn
    }

    /// Returns the steps to take next, and marks them as in flight.
    package mutating func steps(_ snapshot: Snapshot, at now: WallTime) -> [Step] {
        var (steps, occupied) = ([Step](), Set<UInt16>())
        func add(_ action: Step.Action?, _ id: Key, _ slot: UInt16) {
            guard let action, let task = QueuedTaskID(id, in: self.name) else { return }
            self.inFlightTasks[slot] = id
            steps.append(Step(task: task, action: action, slot: slot))
        }
        for (id, task) in snapshot.index.assigned {
            guard let slot = task.assignment?.slot else { continue }
            occupied.insert(slot)
            if self.inFlightTasks[slot] == nil {
                add(self.nextAction(id, task, snapshot, now), id, slot)
            }
        }
        self.preferredHosts = self.preferredHosts.filter { occupied.contains($0.key) }
        guard let queue = snapshot.queue, queue.isWanted, let policy = queue.spec.queue,
            snapshot.hosts.contains(where: { PlacementOrder.isEligible($0, queue.spec.placement) })
        else { return steps }
        // Slots that are still in use from an earlier, higher `concurrency` also count.
        occupied.formUnion(self.inFlightTasks.keys)
        let free = (1...policy.concurrency).filter { !occupied.contains($0) }.prefix(
            max(0, Int(policy.concurrency) - occupied.count))
        let inFlight = Set(self.inFlightTasks.values)
        var due = snapshot.index.due(at: now, count: free.count + inFlight.count).filter {
            !inFlight.contains($0)
        }[...]
        for slot in free {
            // R8: hosts may still know turns that the lost voters assigned, so new turns start
            // above them.
            // mutant r8TurnsRise: UInt64(0)
            let floor = snapshot.recoveryBase
            var record = TaskAttempt.key(of: slot, in: self.name).flatMap(snapshot.slot)
            if let turn = record?.task?.assignment.turn, turn <= floor { record = nil }
            guard let id = due.first, record?.isInUse != true || record?.isIdleSlot == true else {
                continue
            }
            // mutant c11OutcomeIsRecordedFirst: false
            if let last = record?.task, !self.isRecorded(last, snapshot) {
                add(.read(last.assignment), last.id, slot)
            } else if let entry = self.entry(id, snapshot), var task = entry.task {
                due.removeFirst()
                let turn = (record?.task?.assignment.turn ?? floor) + 1
                task.phase = .assigned(
                    .init(slot: slot, turn: turn, entryToken: entry.token), isDropped: false)
                add(.write(task, ifToken: entry.token, timeToLive: nil), id, slot)
            }
        }
        return steps
    }

    private func entry(_ id: Key, _ snapshot: Snapshot) -> EntryRecord? {
        QueuedTaskID(id, in: self.name).flatMap { snapshot.entry($0.entry) }
    }

    /// Returns whether the task's entry has recorded the slot's last run.
    ///
    /// The slot cannot be reused until then (C11).
    private func isRecorded(_ last: TaskAttempt, _ snapshot: Snapshot) -> Bool {
        self.recordedTurns[last.assignment.slot] == last.assignment.turn
            || self.entry(last.id, snapshot)?.task?.attempts.contains {
                $0.assignment == last.assignment
            } == true
    }

    /// Returns the next action for a task that is assigned to a slot.
    private mutating func nextAction(
        _ id: Key, _ task: QueuedTask, _ snapshot: Snapshot, _ now: WallTime
    )
        -> Step.Action?
    {
        guard let assignment = task.assignment,
            let key = TaskAttempt.key(of: assignment.slot, in: self.name)
        else { return nil }
        func finishAssignment(_ outcome: RunOutcome?) -> Step.Action? {
            var policy = snapshot.queue?.spec.queue ?? QueuePolicy()
            // The queue is no longer defined, so it is unknown whether the task may run twice.
            if snapshot.queue == nil { policy.delivery = .atMostOnce }
            let next = task.afterAssignment(outcome, policy, at: now)
            return self.entry(id, snapshot).map {
                .write(
                    next, ifToken: $0.token,
                    timeToLive: next?.phase == .done ? policy.retention : nil)
            }
        }
        let isCanceled = task.isDropped || snapshot.queue?.isWanted != true
        guard let record = snapshot.slot(key), let current = record.task,
            current.assignment.turn >= assignment.turn
        else {
            var spec = self.job(id, task, snapshot)
            spec.task = TaskAttempt(
                id: id, assignment: assignment, tokenFloor: task.attempts.last?.outcome.token ?? 0,
                timeout: snapshot.queue?.spec.queue?.timeout, isCanceled: isCanceled)
            return .run(key, spec)
        }
        // C11: another task got this turn, so this assignment will never run.
        // mutant c11OwnTurnOnly: true
        guard current.matches(id, assignment) else { return finishAssignment(nil) }
        // mutant c11WaitsForEnd: true
        if record.isIdleSlot {
            // mutant c11IgnoresEarlierOutcome: record.lastOutcome
            let outcome = record.lastOutcome.flatMap { $0.token > current.tokenFloor ? $0 : nil }
            return finishAssignment(outcome)
        }
        guard record.shouldRun, var spec = record.job?.spec else { return nil }
        // A task that requires hosts which no longer match its queue's placement would wait
        // forever.
        let isMisplaced =
            record.holder == nil && spec.placement.require != snapshot.queue?.spec.placement.require
            && !snapshot.hosts.contains { PlacementOrder.isEligible($0, spec.placement) }
        // The same applies to a dependency that the queue no longer has.
        let isOutdated =
            record.holder == nil && spec.dependencies != snapshot.queue?.spec.dependencies ?? []
        spec.task?.isCanceled = true
        return task.isDropped || isMisplaced || isOutdated ? .run(key, spec) : nil
    }

    /// Returns the job that runs a task.
    ///
    /// The job prefers the host with the fewest of the queue's tasks, and avoids the hosts of earlier
    /// attempts. The queue's own preferences apply instead, until the task has failed repeatedly
    /// (C15).
    private mutating func job(_ id: Key, _ task: QueuedTask, _ snapshot: Snapshot) -> JobSpec {
        var task = task
        task.environment += [
            ("QUEUE", self.name.text), ("TASK", id.text), ("ATTEMPT", "\(task.attemptCount + 1)"),
        ].map { EnvironmentVariable(name: "HOLDFAST_" + $0, value: $1) }
        var spec = task.job(in: snapshot.queue?.spec ?? JobSpec(command: []))
        let failureCount = task.attempts.count { $0.outcome.status == .failed }
        guard spec.placement.prefer.isEmpty || failureCount >= spec.restart.moveAfter ?? .max,
            let slot = task.assignment?.slot
        else { return spec }
        var loads = Dictionary(self.preferredHosts.values.map { ($0, 1) }, uniquingKeysWith: +)
        for (age, attempt) in task.attempts.reversed().enumerated().reversed() {
            loads[attempt.outcome.session.host] = .max - age
        }
        self.preferredHosts[slot] = PlacementOrder.order(
            snapshot.hosts, for: id, placement: spec.placement, lastOutcome: nil
        ).min { loads[$0] ?? 0 < loads[$1] ?? 0 }
        spec.placement.prefer =
            self.preferredHosts[slot].map { [Label(name: "host", value: $0.text)] } ?? []
        return spec
    }
}
