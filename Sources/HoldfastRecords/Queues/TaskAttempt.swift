package import HoldfastCore

/// Marks a job as one attempt of a queued task.
///
/// The job runs under a slot, which is one of the keys that the queue uses for its tasks (C11).
package struct TaskAttempt: Hashable, Sendable {
    /// The prefix of the keys of all queue slots.
    package static let prefix = ".queue/"

    package var id: Key
    package var assignment: QueuedTask.Assignment
    /// A fencing token that is below this attempt's token, and at least as high as the tokens of
    /// the slot's earlier runs.
    package var tokenFloor: Token
    package var timeout: Duration?
    /// Whether the attempt was canceled, so that it is stopped or never starts.
    package var isCanceled: Bool

    package static func key(of slot: UInt16, in queue: Key) -> Key? {
        try? Key("\(Self.prefix)\(queue.text)/\(slot)")
    }

    func matches(_ id: Key, _ assignment: QueuedTask.Assignment) -> Bool {
        self.id == id && self.assignment == assignment
    }
}

extension KeyRecord {
    /// The current or most recent task attempt, if this key is a queue slot.
    package var task: TaskAttempt? { self.job?.spec.task }

    /// Whether this key is a queue slot whose task has ended.
    ///
    /// Idle slots are hidden from users.
    package var isIdleSlot: Bool { self.task != nil && self.holder == nil && !self.shouldRun }

    /// Assigns the next task to a queue slot, or cancels the slot's current task.
    ///
    /// The slot accepts each turn only once, even if the request is delayed or duplicated (C11).
    func assigning(_ task: TaskAttempt, _ spec: JobSpec, _ request: Nonce, counter: UInt64)
        -> KeyRecordChange.Result
    {
        var next = self
        next.lastRequest = request
        if self.task?.matches(task.id, task.assignment) == true {
            guard task.isCanceled, self.shouldRun else { return .keep(.already) }
            next.job?.isWanted = false
            return .write(next)
        }
        // mutant c11OnlyWhileIdle: true
        guard self.isIdleSlot || !self.isInUse,
            // mutant c11TurnIsTakenOnce: true
            task.assignment.turn > self.task?.assignment.turn ?? 0
        else { return .keep(.declared) }
        var spec = spec
        spec.task?.tokenFloor = max(task.tokenFloor, self.token)
        next.job = JobDefinition(
            spec: spec, generation: task.assignment.turn, isWanted: !task.isCanceled,
            isTransient: true,
            visibleRunFloor: self.visibleRunFloor(for: spec.user, counter: counter))
        (next.idleReason, next.delay, next.hostFailures) = (.none, .zero, JobFailuresByHost())
        return .write(next)
    }
}

extension ByteCodec<TaskAttempt> {
    static let task = Self {
        $0.write($1.id.text)
        $0.write($1.assignment)
        $0.write($1.tokenFloor)
        $0.write(Self.taskFields, of: $1)
    } read: { (r) throws(WireFormatError) in
        let task = TaskAttempt(
            id: try r.key(), assignment: try r.assignment(), tokenFloor: try r.counter(),
            isCanceled: false)
        return try r.read(Self.taskFields, into: task)
    }

    private static let taskFields: [OptionalFieldCodec<TaskAttempt>] = [
        .init(1, \.timeout, .duration),
        .init(2, \.isCanceled, .bool, default: false),
    ]
}
