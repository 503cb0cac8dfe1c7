internal import HoldfastJSON

/// The body of `POST /v1/queues/{queue}/tasks`.
public struct TaskRequest: Codable, Sendable {
    /// The program and its arguments, which are not interpreted by a shell.
    ///
    /// It is required unless the queue has a `command`.
    public var command: [String]?
    /// The arguments to append to the queue's `command`.
    ///
    /// It is required if the queue has one.
    public var arguments: [String]?
    /// The environment variables to set for the task.
    public var env: [String: String]?
    /// The working directory of the task, unless its queue specifies one.
    public var directory: String?
    /// The ID of the task, 1 to 255 bytes, which also acts as a deduplication key.
    ///
    /// No task is added if the queue already has one with this ID. If the field is absent, the
    /// agent generates an ID.
    public var key: String?
    /// The number of seconds to wait before the task may run.
    public var delay: Double?
    /// The priority of the task, from -100 to 100.
    ///
    /// Tasks with a higher priority run first.
    public var priority: Int?
    /// Whether to create the queue with default settings if it does not exist.
    public var create: Bool?
    /// Whether the task replaces one with the same key that is done or has failed, or follows one that is running.
    public var again: Bool?
    /// The IDs of up to 100 tasks of the same queue that must succeed before this task runs.
    ///
    /// The tasks must exist.
    public var after: [String]?
    /// Whether the task may hand work to a daemon or another machine, as with its queue's `outside_work: allow`.
    public var outsideWork: Bool?

    /// The status of the error for a request that has `command` instead of `arguments`, or the
    /// reverse.
    package static let mismatchStatus = 422

    /// Creates a request for a task that runs `command` as soon as possible.
    public init(command: [String]) { self.command = command }

    /// Creates a request for a task that runs the queue's `command` with these arguments.
    public init(arguments: [String]) { self.arguments = arguments }

    enum CodingKeys: String, TypoSuggestingCodingKey {
        case command, arguments, env, directory, key, delay, priority, create, again, after
        case outsideWork = "outside_work"
    }
}

/// The JSON representation of a task in a queue.
///
/// Times are in RFC 3339 format.
public struct TaskDocument: Codable, Sendable {
    /// The lifecycle state of a task.
    public enum State: String, Codable, Hashable, Sendable, CaseIterable {
        /// The task is waiting for other tasks, for a free slot or for its due time.
        case pending
        /// The task is running or about to start.
        case running
        /// The task has succeeded.
        case done
        /// The task failed and has no retries left.
        case failed
        /// The task will not run again until an operator retries it.
        ///
        /// It was interrupted and may run at most once, was lost more often than `lost_retries`
        /// allows, or may have run before a recovery.
        case held
        /// The task has been deleted, or will be deleted once it has stopped.
        case deleted
        /// The agent reported a state that this version of the client does not know.
        case unknown
    }

    /// `true` if the task is held because it may have run before a recovery; otherwise absent.
    public var recovered: Bool?
    /// `true` if the task was added again during its run, and runs once more; otherwise absent.
    public var again: Bool?
    /// The ID of the task, unique within its queue.
    public var id: String
    /// The current lifecycle state.
    public var state: State
    /// The program and its arguments, or only the arguments if the queue supplies the program.
    public var command: [String]
    /// The priority of the task, from -100 to 100.
    public var priority = 0
    /// The time at which the task was added, in RFC 3339 format.
    public var added: String
    /// The earliest time at which a pending task may run.
    public var due: String?
    /// The IDs of the tasks that must still succeed before this task runs.
    ///
    /// It is absent if there are none.
    public var waitingFor: [String]?
    /// The reason why a pending task cannot run until an operator acts.
    ///
    /// It names a direct or indirect dependency that has failed, is held, no longer exists or
    /// depends on itself. It is set only in the response to reading a single task.
    public var blocked: String?
    /// The host of the current run.
    public var host: String?
    /// The fencing token of the current run.
    public var token: UInt64?
    /// The key whose logs contain the output of the current run, or of the last run if none is
    /// active.
    public var slot: String?
    /// The number of runs of this task that have ended.
    public var attempts: UInt64 = 0
    /// The outcomes of the last ten runs, oldest first.
    public var runs: [RunDocument] = []
    /// Whether the request added a new task instead of finding one with the same ID.
    ///
    /// It is set only in the response to adding a task.
    public var created: Bool?
    /// Set if adding the task also created its queue.
    public var didDefineQueue: Bool?

    package init(id: String, state: State, command: [String], added: String) {
        (self.id, self.state, self.command, self.added) = (id, state, command, added)
    }

    enum CodingKeys: String, CodingKey {
        case recovered, again, id, state, command, priority, added, due, host, token, slot,
            attempts, runs
        case created, blocked
        case waitingFor = "waiting_for"
        case didDefineQueue = "queue_defined"
    }
}

/// A page of tasks, sorted by ID.
public struct TaskList: Codable, Sendable {
    /// The tasks on this page.
    public var tasks: [TaskDocument] = []
    /// The value to pass as `after` to get the next page.
    ///
    /// It is absent on the last page.
    public var next: String?

    package init() {}
}

/// The number of tasks in each state for one queue.
public struct QueueDocument: Codable, Sendable {
    /// The name of the queue.
    public var queue: String
    /// The number of tasks that wait to run.
    public var pending = 0
    /// The number of tasks that are running or about to start.
    public var running = 0
    /// The number of retained tasks that have succeeded.
    public var done = 0
    /// The number of tasks that failed and have no retries left.
    public var failed = 0
    /// The number of tasks that wait for an operator to retry or delete them.
    public var held = 0
    /// The reason why the queue is not starting any tasks, other than its rate limit.
    public var note: String?
    /// `true` if the queue is paused; otherwise absent.
    public var paused: Bool?
    /// The end of a timed pause, in RFC 3339 format.
    public var pausedUntil: String?
    /// The queue's rate limit, such as `100/1m`.
    public var rateLimit: String?
    /// The time at which the rate limit allows the next task, in RFC 3339 format.
    ///
    /// It is absent unless the limit is reached.
    public var throttledUntil: String?
    /// The number of pending tasks that wait for other tasks.
    ///
    /// It is absent if there are none.
    public var dependent: Int?
    /// `true` if no task is running and dependencies block all pending tasks; otherwise absent.
    public var blocked: Bool?

    /// Whether no task is pending or running.
    public var isIdle: Bool { self.pending == 0 && self.running == 0 }

    package init(queue: String) { self.queue = queue }

    enum CodingKeys: String, CodingKey {
        case queue
        case pending = "pending"
        case running, done, failed, held, note, paused, dependent, blocked
        case pausedUntil = "paused_until"
        case rateLimit = "rate_limit"
        case throttledUntil = "throttled_until"
    }
}

/// The response to `GET /v1/queues`.
public struct QueueList: Codable, Sendable {
    /// The task counts of each queue.
    public var queues: [QueueDocument]

    package init(queues: [QueueDocument]) { self.queues = queues }
}

extension QueueDocument {
    /// The number of tasks that wait for others, for a person.
    ///
    /// It is `nil` if there are none, or if `note` reports them as blocked.
    package var dependencyText: String? {
        guard let count = self.dependent, self.blocked != true else { return nil }
        return "\(count) \(count == 1 ? "task waits" : "tasks wait") for other tasks"
    }

    /// The rate limit and whether it is reached, for a person, or `nil` if the queue has none.
    package var rateLimitText: String? {
        self.rateLimit.map { limit in
            "rate limit \(limit)" + (self.throttledUntil.map { " reached until \($0)" } ?? "")
        }
    }
}

extension TaskDocument {
    /// The first tasks that this one waits for, and why it is blocked, for a person.
    package var dependencyText: String? {
        guard let ids = self.waitingFor else { return nil }
        return "waiting for "
            + ids.prefix(3).map(TerminalSanitizer.shellQuote).joined(separator: ", ")
            + (ids.count > 3 ? " and \(ids.count - 3) more" : "")
            + (self.blocked.map { "; blocked because \($0)" } ?? "")
    }

    /// Returns the shell command that retries a held or failed task.
    package static func retryCommand(_ id: String, in queue: String) -> String {
        let words = [queue, id]
        let separator = words.contains { $0.hasPrefix("-") } ? ["--"] : []
        return "holdfast queue retry \(shell: separator + words)"
    }
}

extension TaskDocument.State {
    /// The states that a task can have.
    public static var allCases: [Self] { [.pending, .running, .done, .failed, .held, .deleted] }

    /// Whether a task in this state does not run again without an operator.
    public var isFinal: Bool { [.done, .failed, .held, .deleted].contains(self) }

    /// Decodes a state, and maps one that a later version added to ``unknown``.
    ///
    /// - Throws: `DecodingError` if the value is not a string.
    public init(from decoder: any Decoder) throws { self = try decoder.decodeCase(or: .unknown) }
}
