package import HoldfastCore

/// A command that stays in a queue until it has run.
///
/// It is stored as the value of a key-value entry (C11).
package struct QueuedTask: StoredRecord, Hashable, Sendable {
    /// The only slot and turn in which a task may run next.
    package struct Assignment: Hashable, Sendable {
        package var slot: UInt16
        /// The sequence number of this assignment within its slot.
        package var turn: UInt64
        /// The token of the task's entry before the assignment.
        ///
        /// It is unique among all assignments of the same task name.
        package var entryToken: Token

        package init(slot: UInt16, turn: UInt64, entryToken: Token) {
            self.slot = slot
            self.turn = turn
            self.entryToken = entryToken
        }
    }

    package enum Phase: Hashable, Sendable {
        case waiting
        case assigned(Assignment, isDeleted: Bool)
        case done
        /// The task has failed and has no retries left.
        case failed
        /// The task was interrupted and may run at most once, or was lost too often (C12).
        case held
    }

    package struct Attempt: Hashable, Sendable {
        package var assignment: Assignment
        package var outcome: RunOutcome
    }

    /// The maximum encoded size of a new task.
    ///
    /// The rest of its entry is reserved for the history of attempts.
    package static let byteLimit = 32 * 1024
    package static let priorities: ClosedRange<Int8> = -100...100
    private static let attemptLimit = 10
    /// The number of consecutive host shutdowns from which the task is suspected of causing them.
    private static let suspiciousShutdownCount = 4
    private static let format: UInt8 = 4

    package var phase = Phase.waiting
    /// The program and its arguments, or ``QueuePolicy/placeholderCommand`` and the arguments.
    @ByteEqual package var command: [String]
    package var environment: [EnvironmentVariable]
    /// The task's working directory, which applies only if the queue specifies none.
    @ByteEqual package var directory: String?
    /// The priority of the task.
    ///
    /// Tasks with a higher priority run first.
    package var priority: Int8
    /// The role of the client that added the task.
    package var role = JobRole.administrator
    /// Whether the task may hand work to a daemon, even if its queue may not.
    package var allowsOutsideWork = false
    package var added: WallTime
    /// The earliest cluster time at which the task may run next.
    package var due: WallTime
    /// The number of failures that were retried since the task was added or manually retried.
    package var failureCount: UInt32 = 0
    /// The number of runs that were lost with their host since the task was added or manually
    /// retried.
    package var lossCount: UInt32 = 0
    package var attemptCount: UInt64 = 0
    /// The task's most recent attempts, oldest first.
    package var attempts: [Attempt] = []
    /// Whether the task is held because it may have run on hosts that were lost (R8).
    package var isHeldByRecovery = false
    /// The host that hands the assigned task to its slot, or `nil` if the dispatcher does (C22).
    package var assignedHost: HostName?
    /// Whether the task was assigned while an earlier turn of its slot had yet to end (C22).
    package var isStaged = false
    /// The dependencies whose success the dispatcher has yet to record (C28).
    package var dependencies: [TaskDependency] = []
    /// The task that `queue add --again` has added during a run, which replaces this one once
    /// it is done or has failed.
    @Indirect package private(set) var successor: QueuedTask?
    /// The fields of a later release, which a rewrite keeps.
    var unknownFields = UnknownFields()

    package init(
        command: [String], environment: [EnvironmentVariable] = [], directory: String? = nil,
        priority: Int8 = 0, added: WallTime, delay: Duration = .zero
    ) {
        self.command = command
        self.environment = environment
        self.directory = directory
        self.priority = priority
        self.added = added
        self.due = Self.time(delay, after: added)
    }

    package var assignment: Assignment? {
        if case .assigned(let assignment, _) = self.phase { assignment } else { nil }
    }

    /// The arguments for the queue's program, or `nil` if the task has its own program.
    package var arguments: [String]? {
        self.command.starts(with: QueuePolicy.placeholderCommand)
            ? Array(self.command.dropFirst()) : nil
    }

    package var isDeleted: Bool { if case .assigned(_, true) = self.phase { true } else { false } }

    /// Returns the task's state after its assignment has ended, or `nil` if the task was deleted.
    ///
    /// An `outcome` of `nil` means that the task did not run.
    package func afterAssignment(_ outcome: RunOutcome?, _ queue: QueuePolicy, at now: WallTime)
        -> QueuedTask?
    {
        guard let assignment, !self.isDeleted else { return nil }
        var next = self
        next.phase = .waiting
        next.assignedHost = nil
        next.isStaged = false
        guard let outcome, outcome.termination != .neverStarted else { return next }
        next.attempts =
            self.attempts.suffix(Self.attemptLimit - 1) + [
                Attempt(assignment: assignment, outcome: outcome)
            ]
        next.attemptCount += 1
        func backOff(_ first: Duration, doublings: UInt32) {
            let policy = RestartPolicy(delay: first, maximumDelay: queue.maximumDelay)
            next.due = Self.time(KeyRecord.delay(after: doublings, policy), after: now)
        }
        // mutant c11AtMostOnceIsHeld: false
        let isAtMostOnce = queue.delivery == .atMostOnce
        // mutant c12ShutdownIsNotALoss: false
        let isShutdown = outcome.cause == .hostShutdown
        switch outcome.status {
        case .succeeded: next.phase = .done
        case .interrupted where isAtMostOnce, .none where isAtMostOnce: next.phase = .held
        case .interrupted where isShutdown:
            // C12: a task that reboots its host backs off, but is never held for that reason.
            let count = next.attempts.reversed().prefix { $0.outcome.cause == .hostShutdown }.count
            guard count >= Self.suspiciousShutdownCount else { break }
            backOff(queue.lostDelay, doublings: UInt32(count - Self.suspiciousShutdownCount))
        case .interrupted:
            // C12: the task may be the reason why its host died or missed its lease.
            next.lossCount += 1
            // mutant c12LossBacksOff: ()
            backOff(queue.lostDelay, doublings: self.lossCount)
            // mutant c12LossesAreBounded: false
            if next.lossCount > queue.lostRetries { next.phase = .held }
        case .failed, .none:
            backOff(queue.delay, doublings: self.failureCount)
            if self.failureCount < queue.retries {
                next.failureCount += 1
            } else {
                next.phase = .failed
            }
        }
        return self.successor?.replacing(ended: next) ?? next
    }

    /// Returns the task's state after `queue retry`: due now, with its retry counts reset.
    ///
    /// - Returns: `nil` if the task is running or done.
    package func retried(at now: WallTime) -> QueuedTask? {
        guard [.waiting, .failed, .held].contains(self.phase) else { return nil }
        var next = self
        // A task that a recovery held keeps its start time.
        if !self.isHeldByRecovery { next.due = min(self.due, now) }
        next.phase = .waiting
        next.isHeldByRecovery = false
        next.failureCount = 0
        next.lossCount = 0
        return next
    }

    /// Returns the entry's value after `queue add --again` has found `earlier` in it.
    ///
    /// A run that may have begun could miss what the caller has just changed, so this task follows it.
    ///
    /// - Returns: `nil` if `earlier` has yet to start, is held or is being deleted.
    package func replacing(_ earlier: QueuedTask) -> QueuedTask? {
        guard earlier.assignment != nil, !earlier.isDeleted else {
            return self.replacing(ended: earlier)
        }
        var next = earlier
        next.successor = self
        return next
    }

    /// Returns this new task in place of one that is done or has failed.
    ///
    /// It keeps the last earlier attempt, so that its fencing tokens are higher. That attempt does
    /// not count in `attemptCount`.
    private func replacing(ended earlier: QueuedTask) -> QueuedTask? {
        guard earlier.phase == .done || earlier.phase == .failed else { return nil }
        var next = self
        next.attempts = earlier.attempts.suffix(1)
        return next
    }

    /// The size that counts toward `byteLimit`.
    package var sizeWithoutAttempts: Int {
        var task = self
        task.attempts = []
        return task.bytes.count
    }

    /// The task's state after `queue delete`, or `nil` if it has no slot and can be deleted
    /// immediately.
    package var deleted: QueuedTask? {
        guard let assignment else { return nil }
        var next = self
        next.phase = .assigned(assignment, isDeleted: true)
        return next
    }

    private static func time(_ duration: Duration, after time: WallTime) -> WallTime {
        WallTime(milliseconds: time.milliseconds + duration.wholeNanoseconds / 1_000_000)
    }

    /// Returns the job that runs this task, with the settings of its queue.
    package func job(in queue: JobSpec) -> JobSpec {
        var spec = queue
        let overridden = Set(self.environment.map { ByteEqualString($0.name) })
        spec.environment =
            (queue.environment.filter { !overridden.contains(ByteEqualString($0.name)) }
            + self.environment)
            .sorted { ByteEqualString($0.name) < ByteEqualString($1.name) }
        // If the queue no longer has a program, the placeholder stays and the launch fails. An
        // argument must never become the program.
        spec.command =
            self.arguments.flatMap { arguments in queue.taskProgram.map { $0 + arguments } }
            ?? self.command
        spec.role = min(queue.role, self.role)
        if self.allowsOutsideWork { spec.refusesOutsideWork = false }
        // The state directory is the default working directory.
        if queue.directory == nil, queue.plan[.state].isEmpty {
            spec.directory = self.directory
        }
        spec.queue = nil
        spec.alertHooks = AlertHooks()
        spec.restart = RestartPolicy(condition: .never)
        spec.restart.moveAfter = queue.restart.moveAfter
        return spec
    }

    /// Returns the job that runs this task in its slot, or `nil` if the task is not assigned.
    ///
    /// The job prefers `host`, unless that is `nil`.
    package func attempt(_ name: QueuedTaskID, in queue: JobSpec?, preferring host: HostName?)
        -> JobSpec?
    {
        guard let assignment else { return nil }
        var task = self
        task.environment += [
            EnvironmentVariable(name: "HOLDFAST_QUEUE", value: name.queue.text),
            EnvironmentVariable(name: "HOLDFAST_TASK", value: name.id.text),
            EnvironmentVariable(name: "HOLDFAST_ATTEMPT", value: "\(self.attemptCount + 1)"),
        ]
        var spec = task.job(in: queue ?? JobSpec(command: []))
        if let host { spec.placement.prefer = [Label(name: "host", value: host.text)] }
        spec.task = TaskAttempt(
            id: name.id, assignment: assignment, tokenFloor: self.attempts.last?.outcome.token ?? 0,
            timeout: queue?.queue?.timeout, isCanceled: self.isDeleted)
        return spec
    }

    // MARK: Encoding

    private static let trailingFields: [OptionalFieldCodec<QueuedTask>] = [
        .init(
            1,
            .list(
                of: ByteCodec<TaskDependency> {
                    $0.write($1.id.text)
                    $0.write($1.token)
                } read: { (r) throws(WireFormatError) in
                    TaskDependency(id: try r.key(), token: try r.counter())
                }, limit: TaskDependency.limit), default: [], get: { $0.dependencies },
            set: { $0.dependencies = $1 }),
        .init(
            2,
            ByteCodec<QueuedTask> {
                $0.write($1.bytes)
            } read: { (r) throws(WireFormatError) in
                // A successor has none of its own, which bounds the recursion.
                try QueuedTask(
                    bytes: try r.blob(limit: Self.byteLimit),
                    fields: Self.trailingFields.filter { $0.number != 2 })
            }, get: { $0.successor }, set: { $0.successor = $1 }),
        .init(
            128, .bool, default: false, get: { $0.allowsOutsideWork },
            set: { $0.allowsOutsideWork = $1 }),
    ]

    package var bytes: [UInt8] {
        var out = ByteWriter()
        out.write(Self.format)
        out.write(list: self.command) { $0.write($1) }
        ByteCodec.environment.write(&out, self.environment)
        out.write(self.directory) { $0.write($1) }
        out.write(self.priority)
        out.write(self.added)
        out.write(self.role.rawValue)
        out.write(self.due)
        out.write(self.failureCount)
        out.write(self.lossCount)
        out.write(self.attemptCount)
        out.write(list: self.attempts) {
            $0.write($1.assignment)
            $0.write($1.outcome)
        }
        switch self.phase {
        case .waiting: out.write(UInt8(1))
        case .assigned(let assignment, let isDeleted):
            out.write(UInt8(2))
            out.write(assignment)
            out.write(isDeleted)
            out.write(self.assignedHost) { $0.write($1.text) }
            out.write(self.isStaged)
        case .done: out.write(UInt8(3))
        case .failed: out.write(UInt8(4))
        case .held: out.write(UInt8(self.isHeldByRecovery ? 16 : 5))
        }
        out.write(trailing: Self.trailingFields, of: self)
        out.write(self.unknownFields)
        return out.bytes
    }

    package init(bytes: [UInt8]) throws(WireFormatError) {
        try self.init(bytes: bytes, fields: Self.trailingFields)
    }

    private init(bytes: [UInt8], fields: [OptionalFieldCodec<Self>]) throws(WireFormatError) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.format else { throw .unknown }
        self.init(
            command: try ByteCodec.command.read(&input),
            environment: try ByteCodec.environment.read(&input),
            directory: try input.optional(ByteCodec.text().read),
            priority: try input.integer(in: Self.priorities), added: try input.wallTime())
        guard !self.command.isEmpty, let role = JobRole(rawValue: try input.byte()) else {
            throw .unknown
        }
        self.role = role
        self.due = try input.wallTime()
        self.failureCount = try input.integer()
        self.lossCount = try input.integer()
        self.attemptCount = try input.counter()
        self.attempts = try input.list(limit: Self.attemptLimit) { (r) throws(WireFormatError) in
            Attempt(assignment: try r.assignment(), outcome: try r.runOutcome())
        }
        switch try input.byte() {
        case 1: self.phase = .waiting
        case 2:
            self.phase = .assigned(try input.assignment(), isDeleted: try input.bool())
            self.assignedHost = try input.optional { (r) throws(WireFormatError) in
                try r.hostName()
            }
            self.isStaged = try input.bool()
        case 3: self.phase = .done
        case 4: self.phase = .failed
        case 5: self.phase = .held
        case 16:
            self.phase = .held
            self.isHeldByRecovery = true
        default: throw .unknown
        }
        self = try input.read(trailing: fields, into: self)
        self.unknownFields = try input.finishWithUnknownFields()
    }
}

extension EntryRecord {
    /// The entry's value decoded as a task, or `nil` if the value is not a task.
    package var task: QueuedTask? { self.decoded?.task ?? self.value(as: QueuedTask.self) }
}

extension ByteWriter {
    mutating func write(_ assignment: QueuedTask.Assignment) {
        self.write(assignment.slot)
        self.write(assignment.turn)
        self.write(assignment.entryToken)
    }
}

extension ByteReader {
    mutating func assignment() throws(WireFormatError) -> QueuedTask.Assignment {
        QueuedTask.Assignment(
            slot: try self.integer(in: 1...QueuePolicy.slotLimit), turn: try self.counter(),
            entryToken: try self.counter())
    }
}
