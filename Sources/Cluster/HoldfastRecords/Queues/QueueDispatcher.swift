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
        /// The reachable voters, which learn every assignment and can take it themselves (C22).
        package var voters: Set<HostName> = []
        /// Whether the queue is paused at the time of the snapshot (C26).
        package var isPaused = false
        /// The round trip to the farthest of `voters`, which lengthens the wait for a slot (C22).
        package var roundTrip = Duration.zero
        /// Returns whether a record exists although `entry` and `slot` do not return it (P20).
        package var isUnreadable: (RegisterID) -> Bool = { _ in false }

        /// Whether the queue may start tasks.
        var isActive: Bool {
            // mutant c26PauseHoldsTasks: false
            let isPaused = self.isPaused
            return self.queue?.isWanted == true && !isPaused
        }

        package init(
            queue: JobDefinition?, index: TaskIndex, hosts: [PlacementOrder.Candidate],
            entry: @escaping (EntryID) -> EntryRecord?, slot: @escaping (Key) -> KeyRecord?
        ) {
            self.queue = queue?.kind == .queue ? queue : nil
            self.index = index
            self.hosts = hosts
            self.entry = entry
            self.slot = slot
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
            /// Takes the permits for this task and the others of its batch (C27).
            case reserve(Reservation)
            /// Writes the task without its met dependencies, provided that its entry still has the
            /// given token (C28).
            case release(QueuedTask, ifToken: Token)
        }

        package var task: QueuedTaskID
        package var action: Action
    }

    /// A compare-and-swap on the permit log of a queue (C27).
    package struct Reservation: Hashable, Sendable {
        package var log: PermitLog
        /// The entry that the log replaces.
        package var previous: EntryRecord?
        package var timeToLive: Duration
    }

    /// One slot, as a single call of `steps` sees it.
    private struct Slot {
        var key: Key
        var record: KeyRecord?
        /// The tasks whose turns the slot has not reached, in the order of their turns.
        var pending: [(id: Key, task: QueuedTask, assignment: QueuedTask.Assignment)] = []
        /// The highest turn that is taken, assigned or being assigned.
        var highestTurn: UInt64
        /// Whether a task that the slot has taken has yet to end.
        var isRunning = false
        /// Whether a task is returning to the queue, and must not be overtaken by a later one.
        var isBlocked = false
        var isBeingAssigned = false

        var lastTurn: UInt64 { self.record?.lastTurn ?? 0 }
        var isIdle: Bool { self.record?.isInUse != true || self.record?.isIdleSlot == true }
        var isOccupied: Bool { self.isRunning || self.isBeingAssigned || !self.pending.isEmpty }
    }

    /// The most recent change of a slot that has pending tasks.
    private struct Progress {
        var lastTurn: UInt64
        var since: WallTime
    }

    /// The maximum number of tasks that wait for their turn in one slot.
    private static let stagedTaskLimit = 8
    /// How long pending tasks wait for a slot that takes no turn, before the dispatcher acts.
    private static let stallMilliseconds: Int64 = 200
    /// The maximum number of `release` steps in flight.
    private static let releaseLimit = 64

    private let name: Key
    /// The assignment of each task for which a step is in flight.
    private var inFlight: [Key: QueuedTask.Assignment] = [:]
    /// The slots for which a quorum read is in flight.
    private var reading: Set<UInt16> = []
    /// The tasks for which a `release` step is in flight.
    private var releasing: Set<Key> = []
    /// For each slot, the turn through which quorum reads have shown its runs to be recorded.
    private var recordedTurns: [UInt16: UInt64] = [:]
    /// The host on which each slot was last asked to run.
    private var preferredHosts: [UInt16: HostName] = [:]
    private var progress: [UInt16: Progress] = [:]
    /// The reservation in flight, and the assignments that wait for it.
    private var reserving: (reservation: Reservation, steps: [Step])?
    /// The assignments whose permits are chosen, and which the next call of `steps` returns.
    private var permitted: [Step] = []
    /// The time of the next permit, if the last call of `steps` reached the rate limit.
    package private(set) var nextPermit: WallTime?
    /// Whether the last call of `steps` left staged tasks, so that the next call is not urgent.
    package private(set) var hasStagedTasks = false

    package init(_ name: Key) { self.name = name }

    /// Records that a step has finished, regardless of its result.
    package mutating func finish(_ step: Step) {
        switch step.action {
        case .read(let assignment): self.reading.remove(assignment.slot)
        case .release: self.releasing.remove(step.task.id)
        case .write, .run: self.inFlight[step.task.id] = nil
        case .reserve(let reservation):
            for held in self.endReservation(reservation) { self.inFlight[held.task.id] = nil }
        }
    }

    /// Records that the reservation of `step` was chosen, which must precede `finish`.
    package mutating func handleChosenWrite(for step: Step) {
        guard case .reserve(let reservation) = step.action else { return }
        self.permitted += self.endReservation(reservation)
    }

    /// Returns the assignments that waited for a reservation, or none if another dispatcher made it.
    private mutating func endReservation(_ reservation: Reservation) -> [Step] {
        guard let reserving = self.reserving, reserving.reservation == reservation else {
            return []
        }
        self.reserving = nil
        return reserving.steps
    }

    /// Handles the result of the quorum read that `step` requested.
    package mutating func handleReadResult(_ entry: EntryRecord?, for step: Step) {
        guard case .read(let assignment) = step.action, entry?.task?.assignment != assignment else {
            return
        }
        self.recordedTurns[assignment.slot] = assignment.turn
    }

    /// Returns the steps to take next, and marks them as in flight.
    package mutating func steps(_ snapshot: Snapshot, at now: WallTime) -> [Step] {
        var steps = exchange(&self.permitted, with: [])
        self.releaseDependents(snapshot, &steps)
        var slots: [UInt16: Slot] = [:]
        for (id, task) in snapshot.index.assigned {
            guard let assignment = task.assignment,
                var slot = slots.removeValue(forKey: assignment.slot)
                    ?? self.slot(assignment.slot, snapshot)
            else { continue }
            if assignment.turn > slot.lastTurn {
                slot.pending.append((id, task, assignment))
                slot.highestTurn = max(slot.highestTurn, assignment.turn)
            } else {
                let action = self.action(forReached: id, task, assignment, &slot, snapshot, now)
                self.add(action, id, assignment, to: &steps)
            }
            slots[assignment.slot] = slot
        }
        for (id, assignment) in self.inFlight where snapshot.index.assigned[id] == nil {
            guard var slot = slots[assignment.slot] ?? self.slot(assignment.slot, snapshot) else {
                continue
            }
            if assignment.turn > slot.lastTurn {
                slot.isBeingAssigned = true
                slot.highestTurn = max(slot.highestTurn, assignment.turn)
            } else if self.entry(id, snapshot)?.task?.phase == .waiting {
                slot.isBlocked = true
            }
            slots[assignment.slot] = slot
        }
        self.preferredHosts = self.preferredHosts.filter { slots[$0.key]?.isOccupied == true }
        self.progress = self.progress.filter { slots[$0.key]?.pending.isEmpty == false }
        self.hasStagedTasks = false
        for number in slots.keys.sorted() {
            guard var slot = slots[number] else { continue }
            slot.pending.sort { ($0.assignment.turn, $0.id) < ($1.assignment.turn, $1.id) }
            self.readUnprovenTurn(of: slot, snapshot, &steps)
            self.advancePending(&slot, snapshot, now, &steps)
            slots[number] = slot
        }
        self.nextPermit = nil
        if let limit = snapshot.queue?.spec.queue?.rateLimit {
            self.reserveDueTasks(slots, limit, snapshot, now, &steps)
        } else {
            self.assignDueTasks(slots, atMost: .max, snapshot, now, &steps)
        }
        return steps
    }

    private func slot(_ number: UInt16, _ snapshot: Snapshot) -> Slot? {
        guard let key = TaskAttempt.key(of: number, in: self.name),
            !snapshot.isUnreadable(.key(key))
        else { return nil }
        let record = snapshot.slot(key)
        // R8: hosts may still know turns that the lost voters assigned, so new turns start above
        // them.
        // mutant r8TurnsRise: UInt64(0)
        let floor = snapshot.recoveryBase
        return Slot(key: key, record: record, highestTurn: max(record?.lastTurn ?? 0, floor))
    }

    private func entry(_ id: Key, _ snapshot: Snapshot) -> EntryRecord? {
        QueuedTaskID(id, in: self.name).flatMap { snapshot.entry($0.entry) }
    }

    /// Adds a step, unless another step of the same task is in flight.
    private mutating func add(
        _ action: Step.Action?, _ id: Key, _ assignment: QueuedTask.Assignment,
        to steps: inout [Step]
    ) {
        guard let action, self.inFlight[id] == nil, let task = QueuedTaskID(id, in: self.name)
        else { return }
        self.inFlight[id] = assignment
        steps.append(Step(task: task, action: action))
    }

    /// Removes the dependencies that are met from the entries of their dependents (C28).
    private mutating func releaseDependents(_ snapshot: Snapshot, _ steps: inout [Step]) {
        for (id, met) in snapshot.index.dependencies.met {
            guard self.releasing.count < Self.releaseLimit else { return }
            guard !self.releasing.contains(id), let name = QueuedTaskID(id, in: self.name),
                let entry = snapshot.entry(name.entry), var task = entry.task
            else { continue }
            task.dependencies.removeAll(where: met.contains)
            self.releasing.insert(id)
            steps.append(Step(task: name, action: .release(task, ifToken: entry.token)))
        }
    }

    // MARK: Turns that the slot has reached

    /// Returns the next action for a task whose turn the slot has taken or passed.
    private func action(
        forReached id: Key, _ task: QueuedTask, _ assignment: QueuedTask.Assignment,
        _ slot: inout Slot, _ snapshot: Snapshot, _ now: WallTime
    ) -> Step.Action? {
        guard let record = slot.record else { return nil }
        // mutant c11WaitsForEnd: false
        if !record.isIdleSlot, record.task?.matches(id, assignment) == true {
            slot.isRunning = true
            return self.cancellation(of: task, slot.key, record, snapshot)
        }
        // C11: a task that is not listed did not run, because the slot skipped its turn or gave it
        // to another task.
        let turn = record.finishedTurns.first { $0.assignment.turn == assignment.turn }
        // mutant c11OwnTurnOnly: true
        let isOwn = turn?.assignment == assignment && turn?.id == id
        var policy = snapshot.queue?.spec.queue ?? QueuePolicy()
        // The queue is no longer defined, so it is unknown whether the task may run twice.
        if snapshot.queue == nil { policy.delivery = .atMostOnce }
        let next = task.afterAssignment(isOwn ? turn?.outcome : nil, policy, at: now)
        if let next, next.phase == .waiting, next.due <= now { slot.isBlocked = true }
        guard self.inFlight[id] == nil, let entry = self.entry(id, snapshot) else { return nil }
        return .write(
            next, ifToken: entry.token, timeToLive: next?.phase == .done ? policy.retention : nil)
    }

    /// Returns the action that cancels the slot's current task, if that task must not continue.
    private func cancellation(
        of task: QueuedTask, _ key: Key, _ record: KeyRecord, _ snapshot: Snapshot
    ) -> Step.Action? {
        guard task.isDeleted || record.holder == nil, record.shouldRun, var spec = record.job?.spec
        else { return nil }
        // A task that requires hosts which no longer match its queue's placement would wait
        // forever.
        let isMisplaced =
            spec.placement.require != snapshot.queue?.spec.placement.require
            && !snapshot.hosts.contains { PlacementOrder.isEligible($0, spec.placement) }
        // The same applies to a dependency that the queue no longer has.
        let isOutdated = spec.dependencies != snapshot.queue?.spec.dependencies ?? []
        if task.isDeleted || isMisplaced || isOutdated {
            spec.task?.isCanceled = true
            return .run(key, spec)
        }
        // C26: unlike a cancellation, a withdrawal spares a run that has started in the meantime.
        spec.task?.isWithdrawn = true
        // mutant c26UnclaimedTaskReturns: nil
        return snapshot.isActive ? nil : .run(key, spec)
    }

    /// Returns whether the task's entry is known to have recorded a run (C11).
    private func isRecorded(_ turn: TaskAttempt.FinishedTurn, _ snapshot: Snapshot) -> Bool {
        turn.assignment.turn <= self.recordedTurns[turn.assignment.slot] ?? 0
            || (snapshot.index.assigned[turn.id]?.assignment != turn.assignment
                && self.entry(turn.id, snapshot)?.hasLeft(turn.assignment) == true)
    }

    /// Reads the task of the slot's oldest run if the cache does not show what became of it.
    ///
    /// The task may have been deleted and garbage collected.
    private mutating func readUnprovenTurn(
        of slot: Slot, _ snapshot: Snapshot, _ steps: inout [Step]
    ) {
        guard
            let turn = slot.record?.finishedTurns.first(where: { !self.isRecorded($0, snapshot) }),
            snapshot.index.assigned[turn.id]?.assignment != turn.assignment,
            let task = QueuedTaskID(turn.id, in: self.name),
            !snapshot.isUnreadable(task.entry.register),
            self.reading.insert(turn.assignment.slot).inserted
        else { return }
        steps.append(Step(task: task, action: .read(turn.assignment)))
    }

    // MARK: Turns that the slot has yet to reach

    /// Hands the next pending task to an idle slot, or withdraws the pending tasks (C22).
    private mutating func advancePending(
        _ slot: inout Slot, _ snapshot: Snapshot, _ now: WallTime, _ steps: inout [Step]
    ) {
        guard let first = slot.pending.first, let last = slot.pending.last else { return }
        let number = first.assignment.slot
        var progress = self.progress[number] ?? Progress(lastTurn: slot.lastTurn, since: now)
        // The cluster time can move backward.
        if progress.lastTurn != slot.lastTurn || now < progress.since {
            progress = Progress(lastTurn: slot.lastTurn, since: now)
        }
        self.progress[number] = progress
        let travelMilliseconds = snapshot.roundTrip.wholeNanoseconds * 4 / 1_000_000
        let isStalled =
            now.milliseconds - progress.since.milliseconds >= Self.stallMilliseconds
            + travelMilliseconds
        // C27: tasks that were staged before the queue had a rate limit have no permits.
        let isLimited = snapshot.queue?.spec.queue?.rateLimit != nil
        let mayStart = snapshot.isActive && !(isLimited && last.task.isStaged)
        // A withdrawal skips all earlier turns too, so their tasks keep their order.
        // mutant c22StalledTasksReturn: false
        let isStuck = isStalled && first.task.isStaged
        if !mayStart || isStuck || slot.pending.contains(where: \.task.isDeleted) {
            slot.isBlocked = true
            var spec = self.job(last.id, last.task, slot, snapshot, preferring: nil)
            spec?.task?.isWithdrawn = true
            return self.add(spec.map { .run(slot.key, $0) }, last.id, last.assignment, to: &steps)
        }
        if last.task.isStaged { self.hasStagedTasks = true }
        guard first.task.assignedHost == nil || isStalled else { return }
        slot.isBlocked = true
        guard slot.isIdle, self.inFlight[first.id] == nil else { return }
        let host = self.preferredHost(first.id, first.task, number, snapshot)
        let spec = self.job(first.id, first.task, slot, snapshot, preferring: host)
        self.add(spec.map { .run(slot.key, $0) }, first.id, first.assignment, to: &steps)
    }

    private func job(
        _ id: Key, _ task: QueuedTask, _ slot: Slot, _ snapshot: Snapshot,
        preferring host: HostName?
    ) -> JobSpec? {
        var spec = QueuedTaskID(id, in: self.name).flatMap {
            task.attempt($0, in: snapshot.queue?.spec, preferring: host)
        }
        spec?.task?.acknowledgeRuns(of: slot.record) {
            self.isRecorded($0, snapshot)
        } isUnreadable: {
            QueuedTaskID($0.id, in: self.name).map { snapshot.isUnreadable($0.entry.register) }
                == true
        }
        return spec
    }

    /// Returns the host with the fewest of the queue's tasks, avoiding the hosts of earlier attempts.
    ///
    /// - Returns: `nil` if the queue's own preferences apply instead, which they do until the task
    ///   has failed repeatedly (C15).
    private mutating func preferredHost(
        _ id: Key, _ task: QueuedTask, _ slot: UInt16, _ snapshot: Snapshot,
        after last: RunOutcome? = nil
    ) -> HostName? {
        let failureCount = task.attempts.count { $0.outcome.status == .failed }
        guard let spec = snapshot.queue?.spec,
            spec.placement.prefer.isEmpty || failureCount >= spec.restart.moveAfter ?? .max
        else { return nil }
        self.preferredHosts[slot] = nil
        var loads = Dictionary(self.preferredHosts.values.map { ($0, 1) }, uniquingKeysWith: +)
        for candidate in snapshot.hosts where candidate.hasFailedDisk {
            loads[candidate.host] = .max / 2
        }
        for (age, attempt) in task.attempts.reversed().enumerated().reversed() {
            loads[attempt.outcome.session.host] = .max - age
        }
        self.preferredHosts[slot] = PlacementOrder.order(
            snapshot.hosts, for: id, placement: spec.placement, lastOutcome: last
        ).min { loads[$0] ?? 0 < loads[$1] ?? 0 }
        return self.preferredHosts[slot]
    }

    // MARK: Assigning tasks

    /// Plans as many assignments as the rate limit allows, and holds them back until their permits
    /// are chosen (C27).
    private mutating func reserveDueTasks(
        _ known: [UInt16: Slot], _ limit: RateLimit, _ snapshot: Snapshot, _ now: WallTime,
        _ steps: inout [Step]
    ) {
        guard self.reserving == nil, snapshot.index.waitingCount > 0,
            !snapshot.isUnreadable(PermitLog.entry(of: self.name).register)
        else { return }
        let previous = snapshot.entry(PermitLog.entry(of: self.name))
        var log = PermitLog(previous)
        var planned = [Step]()
        var held = [Step]()
        self.nextPermit = log.nextPermit(limit, at: now)
        let count = log.availableCount(limit, at: now)
        self.assignDueTasks(known, atMost: count, snapshot, now, &planned)
        for step in planned {
            if case .write = step.action { held.append(step) } else { steps.append(step) }
        }
        guard var step = held.first else { return }
        log.take(held.count, limit, at: now)
        let reservation = Reservation(log: log, previous: previous, timeToLive: limit.period * 2)
        self.reserving = (reservation, held)
        step.action = .reserve(reservation)
        steps.append(step)
    }

    /// Assigns the due tasks in order: first to the free slots, and then behind short tasks.
    private mutating func assignDueTasks(
        _ known: [UInt16: Slot], atMost permitCount: Int, _ snapshot: Snapshot, _ now: WallTime,
        _ steps: inout [Step]
    ) {
        guard snapshot.index.waitingCount > 0, let queue = snapshot.queue, snapshot.isActive,
            let policy = queue.spec.queue,
            snapshot.hosts.contains(where: { PlacementOrder.isEligible($0, queue.spec.placement) })
        else { return }
        // Slots that are still in use from an earlier, higher `concurrency` also count.
        var freeCount = Int(policy.concurrency) - known.values.count(where: \.isOccupied)
        guard freeCount >= 0 else { return }
        freeCount = min(freeCount, permitCount)
        var due = DueTasks(snapshot.index, at: now)
        var upcoming = due.next { self.inFlight[$0] == nil }
        var open: [(number: UInt16, slot: Slot, host: HostName, depth: Int)] = []
        func assign(_ number: UInt16, _ slot: inout Slot, to host: HostName?, isStaged: Bool) {
            guard let id = upcoming, let entry = self.entry(id, snapshot), var task = entry.task
            else { return }
            slot.highestTurn += 1
            let assignment = QueuedTask.Assignment(
                slot: number, turn: slot.highestTurn, entryToken: entry.token)
            task.phase = .assigned(assignment, isDeleted: false)
            task.assignedHost = host
            task.isStaged = isStaged
            self.add(
                .write(task, ifToken: entry.token, timeToLive: nil), id, assignment, to: &steps)
            upcoming = due.next { self.inFlight[$0] == nil }
        }
        for number in 1...policy.concurrency {
            guard let id = upcoming else { return }
            guard var slot = known[number] ?? self.slot(number, snapshot), !slot.isBlocked else {
                continue
            }
            var host = slot.pending.last?.task.assignedHost ?? slot.record?.holder?.session.host
            if !slot.isOccupied {
                guard freeCount > 0, slot.isIdle, let task = self.entry(id, snapshot)?.task else {
                    continue
                }
                freeCount -= 1
                self.readUnprovenTurn(of: slot, snapshot, &steps)
                host = self.takingHost(id, task, number, slot, queue.spec, snapshot)
                assign(number, &slot, to: host, isStaged: false)
            }
            guard let host, let record = slot.record, snapshot.voters.contains(host),
                self.mayContinue(record, on: host, number, queue.spec, snapshot)
            else { continue }
            self.preferredHosts[number] = host
            open.append((number, slot, host, Self.stagingDepth(record)))
        }
        // Tasks are staged in rounds, so that they start in about the order of the queue.
        for depth in 0..<UInt64(Self.stagedTaskLimit) {
            for index in open.indices
            where depth < open[index].depth
                && open[index].slot.highestTurn == open[index].slot.lastTurn + depth
            {
                // A task that has run before waits for a free slot, because its host matters (C15).
                guard let id = upcoming, self.entry(id, snapshot)?.task?.attempts.isEmpty == true
                else { return }
                let number = open[index].number
                let host = open[index].host
                assign(number, &open[index].slot, to: host, isStaged: true)
                self.hasStagedTasks = true
            }
        }
    }

    /// Returns the host that takes a task in a free slot, or `nil` if the dispatcher must hand the
    /// task to the slot.
    private mutating func takingHost(
        _ id: Key, _ task: QueuedTask, _ number: UInt16, _ slot: Slot, _ queue: JobSpec,
        _ snapshot: Snapshot
    ) -> HostName? {
        guard task.attempts.isEmpty, queue.dependencies.isEmpty, slot.highestTurn == slot.lastTurn
        else { return nil }
        // Only a quorum read can show that a garbage-collected task has recorded its run. The host
        // makes no such read, so it could never discard that outcome or the later ones.
        let finished = slot.record?.finishedTurns ?? []
        guard finished.allSatisfy({ self.entry($0.id, snapshot) != nil }) else { return nil }
        let last = slot.record?.lastOutcome
        // Short tasks stay on the slot's host if they can, because it has a prepared ballot (P6).
        let short = slot.record.map(Self.stagingDepth) ?? 0 > 0 ? last : nil
        let host =
            self.preferredHost(id, task, number, snapshot, after: short)
            ?? PlacementOrder.order(
                snapshot.hosts, for: slot.key, placement: queue.placement, lastOutcome: last
            ).first
        return host.flatMap { snapshot.voters.contains($0) ? $0 : nil }
    }

    /// Returns whether further tasks may be staged for the host of a slot.
    ///
    /// Staging ends when a better host appears, so that the slot becomes free and can move there.
    private func mayContinue(
        _ record: KeyRecord, on host: HostName, _ number: UInt16, _ queue: JobSpec,
        _ snapshot: Snapshot
    ) -> Bool {
        guard record.continuingHost == host, queue.dependencies.isEmpty else { return false }
        // mutant c27NothingIsStaged: true
        guard queue.queue?.rateLimit == nil else { return false }
        let eligible = snapshot.hosts.filter { PlacementOrder.isEligible($0, queue.placement) }
        guard let own = eligible.first(where: { $0.host == host }) else { return false }
        guard queue.placement.prefer.isEmpty, !own.hasFailedDisk else {
            let preference = PlacementOrder.preference(for: own, queue.placement)
            return eligible.allSatisfy {
                PlacementOrder.preference(for: $0, queue.placement) <= preference
            }
        }
        var loads: [HostName: Int] = [:]
        for (slot, host) in self.preferredHosts where slot != number {
            loads[host, default: 0] += 1
        }
        return eligible.allSatisfy { loads[$0.host] ?? 0 >= loads[host] ?? 0 }
    }

    /// Returns how many tasks like the slot's last one would start within `shortDuration`.
    ///
    /// After a skipped turn or a long run, it is 0 until the slot has finished a short task again.
    private static func stagingDepth(_ record: KeyRecord) -> Int {
        guard let last = record.lastOutcome, record.task?.skippedThrough == 0,
            record.holder?.status == nil
        else { return 0 }
        let count =
            TaskAttempt.shortDuration.wholeNanoseconds / max(1, last.duration.wholeNanoseconds)
        return min(Self.stagedTaskLimit, Int(count))
    }
}
