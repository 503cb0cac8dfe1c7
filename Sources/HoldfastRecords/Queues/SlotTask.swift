package import HoldfastCore

/// Makes a job one attempt of a task, under one of the keys that its queue has for that: a slot (C11).
package struct SlotTask: Hashable, Sendable {
    /// How the keys of slots begin.
    package static let prefix = ".queue/"

    package var id: Key
    package var assignment: QueuedTask.Assignment
    /// The token of its run is above this, and so are none of the slot's runs before.
    package var floor: Token
    package var timeout: Duration?
    /// Whether the task was dropped since: it is stopped, or never starts.
    package var isCalledOff: Bool

    package static func key(of slot: UInt16, in queue: Key) -> Key? {
        try? Key("\(Self.prefix)\(queue.text)/\(slot)")
    }

    func isSame(_ id: Key, _ assignment: QueuedTask.Assignment) -> Bool {
        self.id == id && self.assignment == assignment
    }
}

extension KeyRecord {
    /// What a slot runs, or ran last.
    package var task: SlotTask? { self.job?.spec.task }

    /// Whether this is a slot whose task is over; users are not shown those.
    package var isIdleSlot: Bool { self.task != nil && self.holder == nil && !self.isRunWanted }

    /// Gives a slot its next task, or calls the present one off.
    ///
    /// C11: each turn is taken once, however late or often this comes.
    func taking(_ task: SlotTask, _ spec: JobSpec, _ request: Nonce, counter: UInt64)
        -> KeyChange.Result
    {
        var next = self
        next.lastRequest = request
        if self.task?.isSame(task.id, task.assignment) == true {
            guard task.isCalledOff, self.isRunWanted else { return .keep(.already) }
            next.job?.isWanted = false
            return .write(next)
        }
        // mutant c11OnlyWhileIdle: true
        guard self.isIdleSlot || !self.isKnown,
            // mutant c11TurnIsTakenOnce: true
            task.assignment.turn > self.task?.assignment.turn ?? 0
        else { return .keep(.declared) }
        var spec = spec
        spec.task?.floor = max(task.floor, self.token)
        next.job = Declaration(
            spec: spec, generation: task.assignment.turn, isWanted: !task.isCalledOff,
            isTransient: true, ownRunsAbove: self.ownRunsAbove(for: spec.user, counter: counter))
        (next.rest, next.delay) = (.none, .zero)
        return .write(next)
    }
}

extension ByteWriter {
    mutating func write(_ task: SlotTask) {
        self.write(task.id.text)
        self.write(task.assignment)
        self.write(task.floor)
        self.write(task.timeout) { $0.write($1) }
        self.write(task.isCalledOff)
    }
}

extension ByteReader {
    mutating func slotTask() throws(MalformedBytes) -> SlotTask {
        SlotTask(
            id: try self.key(), assignment: try self.assignment(), floor: try self.ordinal(),
            timeout: try self.optional { (r) throws(MalformedBytes) in try r.configured() },
            isCalledOff: try self.bool())
    }
}
