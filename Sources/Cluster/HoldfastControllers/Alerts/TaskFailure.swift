package import HoldfastCore
package import HoldfastRecords

/// The event that a task has failed permanently or was put on hold.
package struct TaskFailure: Hashable, Sendable {
    /// The slot and turn of the task's last run, which no other run of the queue has (C11).
    package struct ID: Hashable, Sendable {
        package var slot: UInt16
        package var turn: UInt64

        package init(slot: UInt16, turn: UInt64) { (self.slot, self.turn) = (slot, turn) }

        /// Returns the ID of a task's failure, or `nil` if the task is neither failed nor held.
        ///
        /// The tasks that one recovery has held share an ID with the slot 0.
        package init?(_ task: QueuedTask, entryToken: Token) {
            guard task.phase == .failed || task.phase == .held else { return nil }
            let last = task.isHeldByRecovery ? nil : task.attempts.last?.assignment
            self.init(slot: last?.slot ?? 0, turn: last?.turn ?? entryToken)
        }
    }

    package var id: ID
    package var task: Key
    package var alert: KeyAlert
    /// The cluster time at which this host first evaluated the failure.
    package var seenAt: WallTime

    package init(id: ID, task: Key, alert: KeyAlert, seenAt: WallTime) {
        (self.id, self.task, self.alert, self.seenAt) = (id, task, alert, seenAt)
    }
}

/// The task failures of one queue that were reported (C24).
///
/// The latest `capacity` failures are listed. An older one counts as reported, together with all
/// earlier turns of its slot.
package struct ReportedTaskFailures: Codable, Hashable, Sendable {
    /// The maximum number of listed failures, with which the value fits in half an entry.
    package static let capacity = 1024

    /// The slots of the listed failures, in the order in which they were reported.
    private var slots: [UInt16] = []
    /// The turn of each element of `slots`.
    private var turns: [UInt64] = []
    /// For each slot number, the highest turn that was dropped from the list.
    private var floors: [UInt64] = []

    package init() {}

    /// Returns a function that tells in constant time whether a failure was reported.
    package var membershipTest: (TaskFailure.ID) -> Bool {
        let (listed, floors) = (Set(zip(self.slots, self.turns).map(TaskFailure.ID.init)), floors)
        return { listed.contains($0) || $0.turn <= floors.dropFirst(Int($0.slot)).first ?? 0 }
    }

    package mutating func add(_ ids: [TaskFailure.ID]) {
        var seen: Set<TaskFailure.ID> = []
        for id in ids where seen.insert(id).inserted {
            self.slots.append(id.slot)
            self.turns.append(id.turn)
        }
        for (slot, turn) in zip(self.slots.dropLast(Self.capacity).map(Int.init), self.turns) {
            self.floors += repeatElement(0, count: max(0, slot + 1 - self.floors.count))
            self.floors[slot] = max(self.floors[slot], turn)
        }
        self.slots = self.slots.suffix(Self.capacity)
        self.turns = self.turns.suffix(Self.capacity)
    }
}
