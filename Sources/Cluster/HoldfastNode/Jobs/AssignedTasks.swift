import HoldfastCore
import HoldfastRecords

/// An index of the cached tasks that name this host and that it has not taken yet (C22).
struct AssignedTasks: Sendable {
    private struct Turn: Hashable {
        var slot: Key
        var number: UInt64
    }

    private var tasks: [Turn: QueuedTaskID] = [:]
    private var turns: [EntryID: Turn] = [:]

    /// Returns the task that is assigned to a turn of a slot.
    func task(in slot: Key, turn: UInt64) -> QueuedTaskID? {
        self.tasks[Turn(slot: slot, number: turn)]
    }

    /// Adds a task, and replaces any other task that competes for the same turn.
    mutating func insert(_ task: QueuedTaskID, in slot: Key, turn number: UInt64) {
        let turn = Turn(slot: slot, number: number)
        if let other = self.tasks.updateValue(task, forKey: turn) { self.turns[other.entry] = nil }
        self.turns[task.entry] = turn
    }

    mutating func remove(_ entry: EntryID) {
        if let turn = self.turns.removeValue(forKey: entry) { self.tasks[turn] = nil }
    }
}
