package import HoldfastCore

/// An index of one queue's tasks by phase, so that the dispatcher does not scan every task.
package struct TaskIndex: Sendable {
    fileprivate struct SortKey: Hashable, Comparable {
        var rank: Int8
        var timeMilliseconds: Int64
        var id: Key

        static func < (left: Self, right: Self) -> Bool {
            (left.rank, left.timeMilliseconds, left.id) < (
                right.rank, right.timeMilliseconds, right.id
            )
        }
    }

    /// The waiting tasks that have no dependencies.
    fileprivate var waiting = SortedKeySet<SortKey>()
    package private(set) var dependencies = TaskDependencyGraph()
    /// The failed and held tasks, newest first.
    private var failedOrHeld = SortedKeySet<SortKey>()
    package private(set) var assigned = SortedMap<Key, QueuedTask>()
    package private(set) var doneCount = 0
    package private(set) var heldCount = 0
    /// The latest time at which an attempt started that completed its task.
    package private(set) var lastSuccessStart: WallTime?
    /// The latest time at which an attempt started that failed its task permanently.
    package private(set) var lastFailureStart: WallTime?

    /// The attempts that this host has seen end in each of about the last 60 minutes with any.
    ///
    /// The key counts minutes since the Unix epoch.
    package private(set) var throughput: [Int64: (succeeded: Int, failed: Int)] = [:]

    package init() {}

    package var waitingCount: Int { self.waiting.count }
    /// The number of slots that have an assigned task.
    ///
    /// A slot can have several, of which at most one is running (C22).
    package var busySlotCount: Int { Set(self.assigned.map { $1.assignment?.slot }).count }
    /// The number of tasks that wait for other tasks, for a slot, or for their turn in one.
    package var pendingCount: Int {
        self.dependencies.count + self.waiting.count + self.assigned.count - self.busySlotCount
    }
    package var failedCount: Int { self.failedOrHeld.count - self.heldCount }
    package var newestFailedOrHeld: Key? { self.failedOrHeld.first?.id }
    /// The IDs of all failed and held tasks, oldest first.
    package var failedOrHeldIDs: [Key] { self.failedOrHeld.all.reversed().map(\.id) }
    /// Whether no task can run until a user adds or retries one.
    package var isIdle: Bool {
        self.waiting.isEmpty && self.assigned.isEmpty && self.dependencies.met.isEmpty
    }
    /// Whether tasks are pending, and all of them are blocked by their dependencies (C28).
    package var isBlocked: Bool { self.isIdle && self.dependencies.count > 0 }
    package var isDone: Bool { self.isIdle && !self.isBlocked && self.failedOrHeld.isEmpty }
    package var isEmpty: Bool { self.isDone && self.doneCount == 0 }

    /// Returns the IDs of up to `limit` failed or held tasks, newest first.
    package func failedOrHeldIDs(limit: Int) -> [Key] {
        self.failedOrHeld.keys(after: nil, limit: limit).map(\.id)
    }

    /// Updates the index after a task has changed.
    ///
    /// `nil` means that the task did not exist or was deleted. `entry` returns the cached record of
    /// a task after the change. Without it, no dependency is ever met.
    package mutating func update(
        _ id: Key, before: QueuedTask?, _ after: QueuedTask?,
        entry: (Key) -> EntryRecord? = { _ in nil }
    ) {
        self.dependencies.update(id, after, entry: entry)
        if let before { self.adjust(id, before, -1) }
        if let after { self.adjust(id, after, 1) }
        guard let after, let run = after.attempts.last?.outcome else { return }
        if run != before?.attempts.last?.outcome { self.count(run) }
        let start = WallTime(
            milliseconds: run.endedAt.milliseconds - run.duration.wholeNanoseconds / 1_000_000)
        if after.phase == .done {
            self.lastSuccessStart = max(start, self.lastSuccessStart ?? start)
        } else if after.phase == .failed {
            self.lastFailureStart = max(start, self.lastFailureStart ?? start)
        }
    }

    private mutating func count(_ run: RunOutcome) {
        let minute = run.endedAt.milliseconds / 60_000
        if run.status == .succeeded {
            self.throughput[minute, default: (0, 0)].succeeded += 1
        } else {
            self.throughput[minute, default: (0, 0)].failed += 1
        }
        guard self.throughput.count > 64, let oldest = self.throughput.keys.min() else { return }
        self.throughput[oldest] = nil
    }

    private mutating func adjust(_ id: Key, _ task: QueuedTask, _ delta: Int) {
        switch task.phase {
        case .waiting:
            // mutant c28DependentsWait: true
            guard task.dependencies.isEmpty else { return }
            let sortKey = SortKey(
                rank: -task.priority, timeMilliseconds: task.due.milliseconds, id: id)
            if delta > 0 { self.waiting.insert(sortKey) } else { self.waiting.remove(sortKey) }
        case .assigned: self.assigned[id] = delta > 0 ? task : nil
        case .done: self.doneCount += delta
        case .failed, .held:
            let sortKey = SortKey(
                rank: 0, timeMilliseconds: -(task.attempts.last?.outcome.endedAt.milliseconds ?? 0),
                id: id)
            if delta > 0 {
                self.failedOrHeld.insert(sortKey)
            } else {
                self.failedOrHeld.remove(sortKey)
            }
            if task.phase == .held { self.heldCount += delta }
        }
    }
}

/// A cursor over the tasks of a queue that are due, ordered by priority and then by due time.
struct DueTasks {
    private let index: TaskIndex
    private let now: WallTime
    private var last: TaskIndex.SortKey?

    init(_ index: TaskIndex, at now: WallTime) { (self.index, self.now) = (index, now) }

    /// Returns the next task for which `isIncluded` holds.
    mutating func next(where isIncluded: (Key) -> Bool) -> Key? {
        while let next = self.index.waiting.keys(after: self.last, limit: 1).first {
            self.last = next
            if next.timeMilliseconds > self.now.milliseconds {
                // The remaining tasks of this priority are not due either.
                self.last?.timeMilliseconds = .max
            } else if isIncluded(next.id) {
                return next.id
            }
        }
        return nil
    }
}
