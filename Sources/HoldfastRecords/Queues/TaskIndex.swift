package import HoldfastCore

/// The tasks of one queue by their phases, so that nobody looks through all of them.
package struct TaskIndex: Sendable {
    private struct Place: Hashable, Comparable {
        var rank: Int8
        var time: Int64
        var id: Key

        static func < (left: Self, right: Self) -> Bool {
            (left.rank, left.time, left.id) < (right.rank, right.time, right.id)
        }
    }

    private var waiting = OrderedKeys<Place>()
    /// Those that have failed or are held, the newest first.
    private var troubled = OrderedKeys<Place>()
    package private(set) var assigned = OrderedMap<Key, QueuedTask>()
    package private(set) var doneCount = 0
    package private(set) var heldCount = 0

    package init() {}

    package var waitingCount: Int { self.waiting.count }
    package var failedCount: Int { self.troubled.count - self.heldCount }
    package var newestTrouble: Key? { self.troubled.first?.id }
    package var isIdle: Bool { self.waiting.isEmpty && self.assigned.isEmpty }
    package var isDone: Bool { self.isIdle && self.troubled.isEmpty }
    package var isEmpty: Bool { self.isDone && self.doneCount == 0 }

    package mutating func note(_ id: Key, before: QueuedTask?, _ now: QueuedTask?) {
        if let before { self.count(id, before, -1) }
        if let now { self.count(id, now, 1) }
    }

    private mutating func count(_ id: Key, _ task: QueuedTask, _ step: Int) {
        switch task.phase {
        case .waiting:
            let place = Place(rank: -task.priority, time: task.due.milliseconds, id: id)
            if step > 0 { self.waiting.insert(place) } else { self.waiting.remove(place) }
        case .assigned: self.assigned[id] = step > 0 ? task : nil
        case .done: self.doneCount += step
        case .failed, .held:
            let place = Place(
                rank: 0, time: -(task.attempts.last?.ending.at.milliseconds ?? 0), id: id)
            if step > 0 { self.troubled.insert(place) } else { self.troubled.remove(place) }
            if task.phase == .held { self.heldCount += step }
        }
    }

    /// The next ones to run: by priority, then by how long they have been due.
    func due(at now: WallTime, count: Int) -> [Key] {
        var (found, last) = ([Key](), Place?.none)
        while found.count < count, var next = self.waiting.keys(after: last, limit: 1).first {
            // All others of its priority are due later still.
            if next.time <= now.milliseconds { found.append(next.id) } else { next.time = .max }
            last = next
        }
        return found
    }
}
