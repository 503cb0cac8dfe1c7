package import HoldfastCore

/// A command that is kept until it is done: the value of its entry (C11).
package struct QueuedTask: Hashable, Sendable {
    /// The one place at which a task may run next.
    package struct Assignment: Hashable, Sendable {
        package var slot: UInt16
        /// Counts the tasks of that slot.
        package var turn: UInt64
        /// The token that the entry had while the task waited: no other assignment of its name has the same.
        package var ticket: Token

        package init(slot: UInt16, turn: UInt64, ticket: Token) {
            (self.slot, self.turn, self.ticket) = (slot, turn, ticket)
        }
    }

    package enum Phase: Hashable, Sendable {
        case waiting
        case assigned(Assignment, isDropped: Bool)
        case done
        /// Its last retry has failed.
        case failed
        /// It was interrupted and may run at most once, or it was lost too often (C12).
        case held
    }

    package struct Attempt: Hashable, Sendable {
        package var assignment: Assignment
        package var ending: Ending
    }

    /// How many bytes a new task may have; the rest of its entry is for its attempts.
    package static let byteLimit = 32 * 1024
    package static let priorities: ClosedRange<Int8> = -100...100
    private static let attemptLimit = 10
    /// After this many shutdowns in a row, the task may be their cause.
    private static let suspiciousShutdownCount = 4
    private static let format: UInt8 = 2

    package var phase = Phase.waiting
    @Exact package var command: [String]
    package var environment: [EnvironmentVariable]
    /// Unless the queue names one.
    @Exact package var directory: String?
    /// Higher ones go first.
    package var priority: Int8
    package var added: WallTime
    /// When it may run next, by the cluster's clock.
    package var due: WallTime
    /// Since it was added, or retried by hand.
    package var failureCount: UInt32 = 0
    /// How many runs were lost with their host since the task was added or retried by hand.
    package var lossCount: UInt32 = 0
    package var attemptCount: UInt64 = 0
    /// The last ones, oldest first.
    package var attempts: [Attempt] = []
    /// Whether the task is held because it may have run on hosts that were lost (R8).
    package var isHeldByRecovery = false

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

    package var isDropped: Bool { if case .assigned(_, true) = self.phase { true } else { false } }

    /// The task once its assignment is over; `nil` if it was dropped.
    ///
    /// Without an ending it has not run.
    package func settled(_ ending: Ending?, _ queue: QueuePolicy, at now: WallTime) -> QueuedTask? {
        guard let assignment, !self.isDropped else { return nil }
        var next = self
        next.phase = .waiting
        guard let ending, ending.how != .neverStarted else { return next }
        next.attempts =
            self.attempts.suffix(Self.attemptLimit - 1) + [
                Attempt(assignment: assignment, ending: ending)
            ]
        next.attemptCount += 1
        func backOff(_ first: Duration, doublings: UInt32) {
            let policy = RestartPolicy(delay: first, maximumDelay: queue.maximumDelay)
            next.due = Self.time(KeyRecord.delay(after: doublings, policy), after: now)
        }
        // mutant c11AtMostOnceIsHeld: false
        let isAtMostOnce = queue.delivery == .atMostOnce
        // mutant c12ShutdownIsNoLoss: false
        let isShutdown = ending.cause == .hostEnding
        switch ending.outcome {
        case .succeeded: next.phase = .done
        case .interrupted where isAtMostOnce, .none where isAtMostOnce: next.phase = .held
        case .interrupted where isShutdown:
            // C12: a task that reboots its host is never held for that, but it is slowed down.
            let count = next.attempts.reversed().prefix { $0.ending.cause == .hostEnding }.count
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
        return next
    }

    /// The task after `queue retry`: due now, with all of its retries again.
    ///
    /// - Returns: `nil` if the task is running or done.
    package func retried(at now: WallTime) -> QueuedTask? {
        guard [.waiting, .failed, .held].contains(self.phase) else { return nil }
        var next = self
        // A task that a recovery held keeps its start time.
        if !self.isHeldByRecovery { next.due = min(self.due, now) }
        (next.phase, next.isHeldByRecovery) = (.waiting, false)
        (next.failureCount, next.lossCount) = (0, 0)
        return next
    }

    /// The task after `queue drop`; `nil` if it has no slot, so that it can be deleted at once.
    package var dropped: QueuedTask? {
        guard let assignment else { return nil }
        var next = self
        next.phase = .assigned(assignment, isDropped: true)
        return next
    }

    private static func time(_ span: Duration, after time: WallTime) -> WallTime {
        WallTime(milliseconds: time.milliseconds + span.wholeNanoseconds / 1_000_000)
    }

    /// What is launched for it, with the fields of its queue.
    package func job(in queue: JobSpec) -> JobSpec {
        var spec = queue
        let own = Set(self.environment.map { ExactText($0.name) })
        spec.environment =
            (queue.environment.filter { !own.contains(ExactText($0.name)) } + self.environment)
            .sorted { ExactText($0.name) < ExactText($1.name) }
        (spec.command, spec.directory) = (self.command, queue.directory ?? self.directory)
        (spec.queue, spec.watch, spec.restart) = (nil, JobWatch(), RestartPolicy(condition: .never))
        return spec
    }

    // MARK: Bytes

    package var bytes: [UInt8] {
        var out = ByteWriter()
        out.write(Self.format)
        out.write(list: self.command) { $0.write($1) }
        out.write(self.environment)
        out.write(self.directory) { $0.write($1) }
        out.write(self.priority)
        out.write(self.added)
        out.write(self.due)
        out.write(self.failureCount)
        out.write(self.lossCount)
        out.write(self.attemptCount)
        out.write(list: self.attempts) {
            $0.write($1.assignment)
            $0.write($1.ending)
        }
        switch self.phase {
        case .waiting: out.write(UInt8(1))
        case .assigned(let assignment, let isDropped):
            out.write(UInt8(2))
            out.write(assignment)
            out.write(isDropped)
        case .done: out.write(UInt8(3))
        case .failed: out.write(UInt8(4))
        case .held: out.write(UInt8(self.isHeldByRecovery ? 16 : 5))
        }
        return out.bytes
    }

    package init(bytes: [UInt8]) throws(MalformedBytes) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.format else { throw .unknown }
        self.init(
            command: try input.texts(limit: Limits.argumentCount),
            environment: try input.environment(), directory: try input.shortText(),
            priority: try input.integer(in: Self.priorities), added: try input.wallTime())
        guard !self.command.isEmpty else { throw .unknown }
        self.due = try input.wallTime()
        self.failureCount = try input.integer()
        self.lossCount = try input.integer()
        self.attemptCount = try input.ordinal()
        self.attempts = try input.list(limit: Self.attemptLimit) { (r) throws(MalformedBytes) in
            Attempt(assignment: try r.assignment(), ending: try r.ending())
        }
        switch try input.byte() {
        case 1: self.phase = .waiting
        case 2: self.phase = .assigned(try input.assignment(), isDropped: try input.bool())
        case 3: self.phase = .done
        case 4: self.phase = .failed
        case 5: self.phase = .held
        case 16: (self.phase, self.isHeldByRecovery) = (.held, true)
        default: throw .unknown
        }
        try input.finish()
    }
}

extension EntryRecord {
    /// Its value as a task.
    package var task: QueuedTask? { self.value.flatMap { try? QueuedTask(bytes: $0) } }
}

extension ByteWriter {
    mutating func write(_ assignment: QueuedTask.Assignment) {
        self.write(assignment.slot)
        self.write(assignment.turn)
        self.write(assignment.ticket)
    }
}

extension ByteReader {
    mutating func assignment() throws(MalformedBytes) -> QueuedTask.Assignment {
        QueuedTask.Assignment(
            slot: try self.integer(in: 1...QueuePolicy.slotLimit), turn: try self.ordinal(),
            ticket: try self.ordinal())
    }
}
