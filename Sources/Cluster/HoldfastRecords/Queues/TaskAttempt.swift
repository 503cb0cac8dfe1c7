package import HoldfastCore

/// Marks a job as one attempt of a queued task.
///
/// The job runs under a slot, which is one of the keys that the queue uses for its tasks (C11).
package struct TaskAttempt: Hashable, Sendable {
    /// A run of a slot that has ended.
    package struct FinishedTurn: Hashable, Sendable {
        package var id: Key
        package var assignment: QueuedTask.Assignment
        package var outcome: RunOutcome
    }

    /// The maximum number of `earlierTurns`.
    static let earlierTurnLimit = 16
    /// The duration below which a task counts as short (C22).
    package static let shortDuration = Duration.milliseconds(100)

    package var id: Key
    package var assignment: QueuedTask.Assignment
    /// A fencing token that is below this attempt's token, and at least as high as the tokens of
    /// the slot's earlier runs.
    package var tokenFloor: Token
    package var timeout: Duration?
    /// Whether the attempt was canceled, so that it is stopped or never starts.
    package var isCanceled: Bool
    /// Whether the slot must skip this turn, unless a host has already claimed it.
    package var isWithdrawn = false
    /// The turn through which the tasks' entries are known to have recorded the slot's runs.
    package var recordedThrough: UInt64 = 0
    /// The slot's runs after `recordedThrough` and before this attempt, oldest first.
    ///
    /// The slot sets it when it takes the turn. It also keeps the runs that the request lists here.
    package var earlierTurns: [FinishedTurn] = []
    /// The highest turn that the slot has skipped since it took this one, or 0.
    package var skippedThrough: UInt64 = 0

    package static func key(of slot: UInt16, in queue: Key) -> Key? {
        try? Key("\(Key.queueSlotPrefix)\(queue.text)/\(slot)")
    }

    /// Tells the slot which of its runs it may forget.
    ///
    /// It keeps the run of an unreadable task, which must not hold back those after it (P20).
    package mutating func acknowledgeRuns(
        of slot: KeyRecord?, isRecorded: (FinishedTurn) -> Bool,
        isUnreadable: (FinishedTurn) -> Bool
    ) {
        for turn in slot?.finishedTurns ?? [] {
            if !isRecorded(turn) {
                guard isUnreadable(turn) else { return }
                self.earlierTurns.append(turn)
            }
            self.recordedThrough = turn.assignment.turn
        }
    }

    package func matches(_ id: Key, _ assignment: QueuedTask.Assignment) -> Bool {
        self.assignment == assignment && self.id == id
    }
}

extension KeyRecord {
    /// The current or most recent task attempt, if this key is a queue slot.
    package var task: TaskAttempt? { self.job?.spec.task }

    /// Whether this key is a queue slot whose task has ended.
    ///
    /// Idle slots are hidden from users.
    package var isIdleSlot: Bool { self.holder == nil && self.kind == .task && !self.shouldRun }

    /// The highest turn that this slot has taken or skipped, or 0 if the key is not a slot.
    package var lastTurn: UInt64 {
        self.task.map { max($0.assignment.turn, $0.skippedThrough) } ?? 0
    }

    /// The runs that this slot keeps until their tasks have recorded them, oldest first.
    package var finishedTurns: [TaskAttempt.FinishedTurn] {
        guard let task = self.task else { return [] }
        // mutant c11WaitsForEnd: true
        guard self.isIdleSlot, let outcome = self.lastOutcome,
            // mutant c11IgnoresEarlierOutcome: true
            outcome.token > task.tokenFloor
        else { return task.earlierTurns }
        return task.earlierTurns + [
            .init(id: task.id, assignment: task.assignment, outcome: outcome)
        ]
    }

    /// The host on which the slot's last task exited by itself, and which may take a staged task.
    package var continuingHost: HostName? {
        guard let last = self.lastOutcome, last.cause == .spontaneous else { return nil }
        switch last.termination {
        case .exited, .signalled: return last.session.host
        case .launchFailed, .refused, .lost, .neverStarted: return nil
        }
    }

    /// Makes a queue slot take or skip a turn, or cancels the slot's current task.
    ///
    /// The slot accepts each turn only once, even if the request is delayed or duplicated (C11).
    func assigning(_ task: TaskAttempt, _ spec: JobSpec, _ request: Nonce, counter: UInt64)
        -> KeyRecordChange.Result
    {
        var next = self
        next.lastRequest = request
        let isSkipped = task.isCanceled || task.isWithdrawn
        if self.task?.matches(task.id, task.assignment) == true {
            // mutant c22WithdrawalSparesRun: isSkipped
            guard task.isCanceled || (task.isWithdrawn && self.holder == nil),
                self.shouldRun
            else { return .keep(.already) }
            next.job?.isWanted = false
            return .write(next)
        }
        // mutant c22SkippedTurnIsRefused: self.task?.assignment.turn ?? 0
        let lastTurn = self.lastTurn
        // mutant c11TurnIsTakenOnce: true
        guard task.assignment.turn > lastTurn else { return .keep(.declared) }
        if isSkipped, self.kind == .task {
            next.job?.spec.task?.skippedThrough = task.assignment.turn
            return .write(next)
        }
        // mutant c11OnlyWhileIdle: true
        guard self.isIdleSlot || !self.isInUse else { return .keep(.declared) }
        var task = task
        let kept = task.earlierTurns
        // mutant c11OutcomeIsKept: []
        task.earlierTurns = self.finishedTurns.filter {
            $0.assignment.turn > task.recordedThrough || kept.contains($0)
        }
        guard task.earlierTurns.count <= TaskAttempt.earlierTurnLimit else {
            return .keep(.declared)
        }
        task.tokenFloor = max(task.tokenFloor, self.token)
        task.skippedThrough = 0
        var spec = spec
        spec.task = task
        next.job = JobDefinition(
            spec: spec, generation: task.assignment.turn, isWanted: !isSkipped, isTransient: true,
            visibleRunFloor: self.visibleRunFloor(for: spec, counter: counter))
        next.idleReason = .none
        next.delay = .zero
        next.hostFailures = JobFailuresByHost()
        return .write(next)
    }
}

extension EntryRecord {
    /// Returns whether this chosen record proves that its task has left an assignment (C11).
    ///
    /// The assignment directly replaced the value with its `entryToken`, so any other value with a
    /// higher token came after the assignment.
    package func hasLeft(_ assignment: QueuedTask.Assignment) -> Bool {
        // mutant c11OldEntryProvesNothing: true
        guard self.token > assignment.entryToken else { return false }
        return self.task?.assignment != assignment
    }
}

extension ByteCodec<TaskAttempt> {
    static let task = Self {
        $0.write($1.id.text)
        $0.write($1.assignment)
        $0.write($1.tokenFloor)
        $0.write($1.recordedThrough)
        $0.write(list: $1.earlierTurns) {
            $0.write($1.id.text)
            $0.write($1.assignment)
            $0.write($1.outcome)
        }
        $0.write(Self.taskFields, of: $1)
    } read: { (r) throws(WireFormatError) in
        var task = TaskAttempt(
            id: try r.key(), assignment: try r.assignment(), tokenFloor: try r.counter(),
            isCanceled: false, recordedThrough: try r.counter())
        task.earlierTurns = try r.list(limit: TaskAttempt.earlierTurnLimit) {
            (r) throws(WireFormatError) in
            TaskAttempt.FinishedTurn(
                id: try r.key(), assignment: try r.assignment(), outcome: try r.runOutcome())
        }
        return try r.read(Self.taskFields, into: task)
    }

    private static let taskFields: [OptionalFieldCodec<TaskAttempt>] = [
        .init(1, \.timeout, .duration),
        .init(2, \.isCanceled, .bool, default: false),
        .init(3, \.isWithdrawn, .bool, default: false),
        .init(4, \.skippedThrough, .integer(in: 0...Limits.counter), default: 0),
    ]
}
