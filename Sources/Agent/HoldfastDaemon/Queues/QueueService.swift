import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastServer
import HoldfastShell
import HoldfastSpec

/// Serves the API requests for queues and their tasks.
///
/// Confined to the API loop.
final class QueueService {
    /// The number of bytes of task records that are examined for one page of a list.
    private static let pageBytes = 128 * 1024
    private static let maxDelaySeconds = 365 * 86_400.0
    private static let maxEnvironmentVariables = Limits.environmentCount / 4
    /// The number of arguments that fit after any queue's command.
    private static let maxArguments = Limits.argumentCount - QueuePolicy.programWordLimit

    let context: APIServiceContext
    let waiters: QueueWaiters
    let verifier: QueueCacheVerifier
    /// The timestamp in the most recently generated task ID.
    private var lastIDMicroseconds: Int64 = 0

    var node: APILoopNodeClient { self.context.node }
    var now: WallTime { self.node.cache.clusterTime(at: NodeDriver.now()) }

    init(_ context: APIServiceContext) {
        self.context = context
        self.waiters = QueueWaiters(context.node)
        self.verifier = QueueCacheVerifier(context.node)
    }

    // MARK: Listing

    func queues(_ completion: @escaping ReplyHandler<QueueList>) {
        self.context.requireCompleteCache(
            "cannot list the queues", reading: .allKeys, .all(in: .tasks),
            onFailure: { completion(.failure($0)) }
        ) {
            let names = self.node.cache.queueKeys.union(self.node.cache.tasks.keys)
            let builder = self.context.documentBuilder
            completion(.success(QueueList(queues: names.sorted().map { builder.queue($0) })))
        }
    }

    func tasks(
        of queue: Key, _ range: KeyPageBounds, in states: Set<TaskDocument.State>,
        _ completion: @escaping ReplyHandler<TaskList>
    ) {
        self.context.requireCompleteCache(
            "cannot list the tasks of '\(queue)'", reading: .tasks(of: queue),
            onFailure: { completion(.failure($0)) }
        ) {
            guard self.isKnown(queue) else { return completion(.failure(self.unknownQueue(queue))) }
            let entryRange = KeyPageBounds(
                prefix: "\(queue.text)/\(range.prefix)",
                after: range.after.flatMap { QueuedTaskID($0, in: queue)?.entry.key },
                limit: range.limit)
            let entries = self.node.cache.entries.dropSortedPrefix {
                $0.bucket < .tasks || ($0.bucket == .tasks && entryRange.starts(after: $0.key))
            }
            var list = TaskList()
            var bytes = 0
            for (entry, cached) in entries {
                guard let name = QueuedTaskID(entry), entryRange.contains(entry.key) else { break }
                if let task = cached.record.task,
                    states.isEmpty || states.contains(self.displayedState(of: task, in: queue))
                {
                    list.tasks.append(self.describe(name, task))
                }
                bytes += entry.key.text.utf8.count + cached.record.valueSize
                if bytes > Self.pageBytes || list.tasks.count >= range.limit {
                    list.next = name.id.text
                    break
                }
            }
            completion(.success(list))
        }
    }

    /// Returns a task from this host's complete cache, or `nil` if the cache does not have it.
    func cachedTask(_ id: Key, in queue: Key) -> TaskDocument? {
        guard let name = QueuedTaskID(id, in: queue) else { return nil }
        var document = self.node.cache.entries[name.entry]?.record.task.map {
            self.describe(name, $0)
        }
        document?.blocked = self.blockage(of: id, in: queue)
        return document
    }

    /// Returns the state of a task, which is `pending` until its slot has reached a staged turn.
    ///
    /// The slot may start a staged task at any moment (C22). Deleting the task then stops it.
    private func displayedState(of task: QueuedTask, in queue: Key) -> TaskDocument.State {
        guard task.isStaged, task.state == .running, let assignment = task.assignment,
            let slot = TaskAttempt.key(of: assignment.slot, in: queue),
            assignment.turn > self.node.cache.keys[slot]?.record.lastTurn ?? 0
        else { return task.state }
        return .pending
    }

    func describe(_ name: QueuedTaskID, _ task: QueuedTask) -> TaskDocument {
        var document = TaskDocument(
            id: name.id.text, state: self.displayedState(of: task, in: name.queue),
            command: task.arguments ?? task.command,
            added: Timestamp.format(task.added))
        document.priority = Int(task.priority)
        document.attempts = task.attemptCount
        // The first stored attempt may belong to a task that this one has replaced.
        let attempts = task.attempts.suffix(Int(clamping: task.attemptCount))
        document.runs = attempts.map { RunDocument($0.outcome, includesOutput: true) }
        if task.isHeldByRecovery { document.recovered = true }
        if task.successor != nil { document.again = true }
        if !task.dependencies.isEmpty { document.waitingFor = task.dependencies.map(\.id.text) }
        if document.state == .pending { document.due = Timestamp.format(task.due) }
        document.slot = attempts.last.flatMap {
            TaskAttempt.key(of: $0.assignment.slot, in: name.queue)?.text
        }
        if let slot = task.assignment.flatMap({ TaskAttempt.key(of: $0.slot, in: name.queue) }),
            let record = self.node.cache.keys[slot]?.record, record.task?.id == name.id,
            let holder = record.holder
        {
            document.slot = slot.text
            document.host = holder.session.host.text
            document.token = record.token
        }
        return document
    }

    // MARK: Adding tasks

    func add(
        _ request: TaskRequest, to queue: Key, as role: JobRole, in scope: TaskScope,
        auditor: Auditor,
        _ completion: @escaping ReplyHandler<TaskDocument>
    ) {
        do throws(APIFailure) {
            try scope.check(request, for: queue)
            let name = try self.name(request.key, in: queue, scope)
            let after = try Self.dependencyNames(
                (request.after ?? []).map(scope.qualify), of: name)
            var task = try self.task(request, queue, after: after)
            task.role = role
            guard request.again != true || request.key != nil else {
                throw Self.invalidTaskError(queue, "'again' requires a key")
            }
            let action = "queue add \(TerminalSanitizer.shellQuote(name.id.text))"
            func write(_ new: QueuedTask, if condition: EntryCondition, isNew: Bool, tries: Int) {
                self.node.request(.write(new, name, if: condition, at: WallClock.read())) {
                    response in
                    if case .entry(let entry, let refusal?) = response, tries > 0 {
                        // The task that was to be replaced has just expired.
                        if refusal == .absent {
                            return write(task, if: .absent, isNew: isNew, tries: tries - 1)
                        }
                        if request.again == true, let entry,
                            let next = entry.task.flatMap(task.replacing)
                        {
                            if let failure = self.obstacle(toQueueing: next, name) {
                                return completion(.failure(failure))
                            }
                            return write(
                                next, if: .token(entry.token), isNew: isNew, tries: tries - 1)
                        }
                    }
                    auditor.record(action, of: queue, response, category: .task)
                    completion(self.result(ofAdding: name, response, isNewQueue: isNew))
                }
            }
            // A repeated request must find its task even after a dependency has expired.
            func reportExistingTask(or failure: APIFailure) {
                self.node.request(.readEntry(name.entry, within: nil)) { response in
                    guard case .entry(let entry, _) = response, let found = entry?.task,
                        request.again != true || task.replacing(found) == nil
                    else { return completion(.failure(failure)) }
                    completion(
                        self.result(ofAdding: name, .entry(entry, .exists), isNewQueue: false))
                }
            }
            // A refused task creates no queue.
            let newQueueFailure =
                request.create == true
                ? Self.commandFailure(
                    of: task, in: Self.newQueue(role: role), queue) : nil
            let creates =
                request.create == true && request.arguments == nil && newQueueFailure == nil
            // The dependencies are read first, so that a refused request creates no queue.
            self.resolve(after) { result in
                switch result {
                case .success(let dependencies):
                    task.dependencies = dependencies
                    self.ensureQueue(
                        queue, creatingAs: creates ? role : nil, auditor,
                        {
                            completion(
                                .failure($0.exitStatus == .unknownKey ? newQueueFailure ?? $0 : $0))
                        }
                    ) { spec, isNew in
                        if let failure = scope.mismatch(of: task, with: spec, queue) {
                            return completion(.failure(failure))
                        }
                        if let failure = Self.commandFailure(of: task, in: spec, queue) {
                            return reportExistingTask(or: failure)
                        }
                        write(task, if: .absent, isNew: isNew, tries: 5)
                    }
                case .failure(let failure) where failure.exitStatus == .unknownKey:
                    self.ensureQueue(
                        queue, creatingAs: nil, auditor,
                        {
                            completion(
                                .failure(creates && $0.exitStatus == .unknownKey ? failure : $0))
                        }
                    ) { _, _ in reportExistingTask(or: failure) }
                case .failure(let failure): completion(.failure(failure))
                }
            }
        } catch {
            completion(.failure(error))
        }
    }

    /// Returns an error if a task visibly hands work to a daemon and may not, or has a wrong script or variable.
    private static func commandFailure(of task: QueuedTask, in spec: JobSpec, _ queue: Key)
        -> APIFailure?
    {
        let job = task.job(in: spec)
        // The queue's own settings were checked when it was declared.
        var own = task.job(in: JobSpec(command: []))
        own.command = job.command
        own.refusesOutsideWork = job.refusesOutsideWork
        let hazard = JobHazard.outsideWork(of: queue, own) ?? JobHazard.hookVariable(of: queue, own)
        let finding = spec.isLiteral ? nil : ShellScriptProblem(in: job.command, isSet: job.maySet)
        guard
            let (problem, remedy) = hazard.map({ ($0.problem, $0.remedy) })
                ?? finding.map({ ("the script " + $0.problem, $0.remedy) })
        else { return nil }
        return APIFailure(
            status: 409, summary: "cannot add a task to '\(queue)'", why: problem,
            next: remedy + "; nothing was added", exit: .badData)
    }

    /// Returns an error if a running task cannot store its successor.
    private func obstacle(toQueueing task: QueuedTask, _ name: QueuedTaskID) -> APIFailure? {
        guard task.successor != nil, task.sizeWithoutAttempts > QueuedTask.byteLimit else {
            return nil
        }
        return APIFailure(
            status: 409, summary: "cannot add the task '\(name.id)' again",
            why: "it is running, and both tasks together exceed \(QueuedTask.byteLimit) bytes",
            next:
                "run 'holdfast queue wait \(shell: name.queue) \(shell: name.id)' first; nothing was added",
            exit: .temporary)
    }

    /// Returns the definition of a queue that `queue add --create` makes.
    private static func newQueue(role: JobRole) -> JobSpec {
        var spec = JobSpec(command: QueuePolicy.placeholderCommand)
        spec.queue = QueuePolicy()
        spec.role = role
        return spec.withDefaults()
    }

    private func result(ofAdding name: QueuedTaskID, _ response: NodeResponse, isNewQueue: Bool)
        -> Result<TaskDocument, APIFailure>
    {
        guard case .entry(let entry, let refusal) = response, let found = entry?.task else {
            return .failure(self.failure("add", name, response))
        }
        guard !found.isDeleted else { return .failure(Self.refusal("add", name, found)) }
        guard found.phase != .failed, found.phase != .held else {
            let retry = TaskDocument.retryCommand(name.id.text, in: name.queue.text)
            return .failure(
                APIFailure(
                    status: 409, summary: "cannot add the task '\(name.id)'",
                    why: "a task with this key "
                        + (found.phase == .held ? "is held and may have run" : "has failed"),
                    next: found.phase == .held
                        ? "check its effects, then run '\(retry)'; nothing was added"
                        : "replace it with --again, or run '\(retry)'; nothing was added",
                    exit: .negative))
        }
        var document = self.describe(name, found)
        document.created = refusal == nil
        document.didDefineQueue = isNewQueue ? true : nil
        return .success(document)
    }

    /// Calls `body` with the definition of the queue, once it exists.
    ///
    /// If `role` is set, a missing queue is created with default settings.
    private func ensureQueue(
        _ queue: Key, creatingAs role: JobRole?, _ auditor: Auditor,
        _ onFailure: @escaping (APIFailure) -> Void,
        _ body: @escaping (JobSpec, _ isNew: Bool) -> Void
    ) {
        // Only a complete cache follows the changes to the queue's command.
        if self.node.isCacheComplete, let spec = self.node.cache.keys[queue]?.record.queueSpec {
            return body(spec, false)
        }
        let summary = "cannot add a task to '\(queue)'"
        self.context.read(queue, summary, onFailure) { record in
            if let spec = record?.queueSpec { return body(spec, false) }
            self.context.requireCompleteCache(
                summary, reading: .tasks(of: queue), onFailure: onFailure
            ) {
                self.createQueue(queue, as: role, auditor, onFailure, body)
            }
        }
    }

    private func createQueue(
        _ queue: Key, as role: JobRole?, _ auditor: Auditor,
        _ onFailure: @escaping (APIFailure) -> Void,
        _ body: @escaping (JobSpec, _ isNew: Bool) -> Void
    ) {
        // With default settings, the remaining tasks might run as another user, and more than once.
        guard
            self.node.cache.queueKeys.contains(queue)
                || self.node.cache.tasks[queue]?.isDone != false
        else {
            return onFailure(
                Self.invalidTaskError(
                    queue, "the queue was deleted but still has tasks",
                    "apply the queue's jobs file again, or remove the tasks with "
                        + "'holdfast queue delete'"))
        }
        guard let role else { return onFailure(self.unknownQueue(queue, isAdding: true)) }
        let spec = Self.newQueue(role: role)
        if let failure = self.context.validationFailure(for: [(queue, spec)])
            ?? self.node.cache.admissionFailure(for: [(queue, spec)])
            ?? self.context.incompleteWindowFailure(
                "cannot create the queue '\(queue)'", for: queue)
        {
            return onFailure(failure)
        }
        self.context.create(queue: queue, spec) { response in
            auditor.record("create queue", of: queue, response)
            switch response {
            case .changed: body(spec, true)
            case .refused(_, let record):
                if let found = record?.queueSpec { return body(found, false) }
                onFailure(
                    Self.invalidTaskError(
                        queue, "the name is in use by a job or a lock", "choose another name"))
            // Another host may have created the queue concurrently.
            default:
                self.node.request(.read(queue)) {
                    if case .chosen(let record) = $0, let found = record?.queueSpec {
                        return body(found, false)
                    }
                    onFailure(self.context.readFailure("cannot add a task to '\(queue)'", $0))
                }
            }
        }
    }

    /// Returns the name of a new task.
    ///
    /// If `key` is `nil`, it generates an ID that sorts by creation time.
    private func name(_ key: String?, in queue: Key, _ scope: TaskScope) throws(APIFailure)
        -> QueuedTaskID
    {
        if let why = QueuePolicy.validationError(forName: queue) {
            throw Self.invalidTaskError(queue, why)
        }
        self.lastIDMicroseconds = max(self.lastIDMicroseconds + 1, self.now.milliseconds * 1000)
        let text =
            key ?? String(self.lastIDMicroseconds, radix: 36)
            + String(Int.random(in: 60_466_176..<2_176_782_336), radix: 36)
        guard !text.isEmpty, let id = try? Key(scope.qualify(text)),
            let name = QueuedTaskID(id, in: queue)
        else {
            throw Self.invalidTaskError(
                queue,
                "a task key must be 1 to \(QueuedTaskID.idBytes - scope.prefix.utf8.count) bytes long and cannot "
                    + "contain control characters")
        }
        return name
    }

    /// Returns a valid new task, whose dependencies have yet to be resolved.
    private func task(_ request: TaskRequest, _ queue: Key, after: [QueuedTaskID])
        throws(APIFailure) -> QueuedTask
    {
        guard let priority = Int8(exactly: request.priority ?? 0),
            QueuedTask.priorities.contains(priority)
        else { throw Self.invalidTaskError(queue, "the priority must be from -100 to 100") }
        guard (0...Self.maxDelaySeconds).contains(request.delay ?? 0) else {
            throw Self.invalidTaskError(queue, "the delay must be from 0 to 365 days")
        }
        guard (request.command == nil) != (request.arguments == nil) else {
            throw Self.invalidTaskError(
                queue, "the request must have either 'command' or 'arguments'")
        }
        let arguments = request.arguments ?? []
        guard arguments.count <= Self.maxArguments else {
            throw Self.invalidTaskError(queue, "a task has at most \(Self.maxArguments) arguments")
        }
        var task = QueuedTask(
            command: request.command ?? QueuePolicy.placeholderCommand + arguments,
            environment: (request.env ?? [:]).map(EnvironmentVariable.init),
            directory: request.directory, priority: priority, added: self.now,
            delay: .seconds(request.delay ?? 0))
        task.dependencies = after.map { TaskDependency(id: $0.id, token: 0) }
        task.allowsOutsideWork = request.outsideWork == true
        let size = task.bytes.count
        guard size <= QueuedTask.byteLimit, task.environment.count <= Self.maxEnvironmentVariables
        else {
            throw Self.invalidTaskError(
                queue,
                "the task has \(size) bytes and \(task.environment.count) environment "
                    + "variables; the limits are \(QueuedTask.byteLimit) bytes and "
                    + "\(Self.maxEnvironmentVariables) variables",
                "store large data elsewhere and pass the task a path or URL")
        }
        do throws(JobDocumentError) {
            var job = task.job(in: JobSpec(command: []))
            job.command = request.command ?? ["program"] + arguments
            _ = try JobDocument(job).spec()
        } catch {
            throw Self.invalidTaskError(queue, error.why)
        }
        return task
    }

    static func invalidTaskError(
        _ queue: Key, _ why: String, _ next: String = "correct the request"
    )
        -> APIFailure
    {
        APIFailure(
            status: 400, summary: "cannot add a task to '\(queue)'", why: why,
            next: next + "; nothing was added", exit: .badData)
    }

    // MARK: Task actions

    /// An operation on a single task.
    enum Action {
        case show
        /// Runs a failed, held or delayed task now, and resets its retries.
        case retry
        /// Deletes the task, and stops it first if it is running.
        case delete
    }

    /// Performs an action on a task, which must be in one of `states` unless that set is empty.
    func perform(
        _ action: Action, _ id: Key, of queue: Key, in states: Set<TaskDocument.State>,
        _ completion: @escaping ReplyHandler<TaskDocument>
    ) {
        let notFound = APIFailure(
            status: 404, summary: "cannot find the task '\(id)' of '\(queue)'",
            why: "the task was never added, was deleted, or is older than the queue's "
                + "'retention' period",
            next: "see 'holdfast queue list \(shell: queue)'",
            exit: .unknownKey)
        func reportMissing() {
            self.context.refreshAll { isComplete in
                let isKnown = !isComplete || self.isKnown(queue)
                completion(.failure(isKnown ? notFound : self.unknownQueue(queue)))
            }
        }
        guard let name = QueuedTaskID(id, in: queue) else { return reportMissing() }
        // Retry the compare-and-swap a few times, because the dispatcher may change the task first.
        func handle(_ response: NodeResponse, tries: Int) {
            guard case .entry(let entry, _) = response, tries > 0 else {
                return completion(.failure(self.failure("\(action)", name, response)))
            }
            guard let entry, let task = entry.task else { return reportMissing() }
            let next = action == .retry ? task.retried(at: self.now) : task.deleted
            let state = self.displayedState(of: task, in: queue)
            guard states.isEmpty || states.contains(state) else {
                return completion(.failure(Self.refusal("\(action)", name, task, state: state)))
            }
            guard action != .retry || next != nil else {
                return completion(.failure(Self.refusal("\(action)", name, task)))
            }
            if action == .show { return completion(.success(self.describe(name, task))) }
            var document = self.describe(name, next ?? task)
            if action == .delete { document.state = .deleted }
            self.node.request(.write(next, name, if: .token(entry.token), at: WallClock.read())) {
                if case .entry(_, nil) = $0 {
                    completion(.success(document))
                } else {
                    handle($0, tries: tries - 1)
                }
            }
        }
        self.node.request(.readEntry(name.entry, within: nil)) { handle($0, tries: 20) }
    }

    private static func command(showing name: QueuedTaskID) -> String {
        "holdfast queue show \(shell: name.queue) \(shell: name.id)"
    }

    private static func refusal(
        _ verb: String, _ name: QueuedTaskID, _ task: QueuedTask, state: TaskDocument.State? = nil
    )
        -> APIFailure
    {
        APIFailure(
            status: 409, summary: "cannot \(verb) the task '\(name.id)'",
            why: task.isDeleted
                ? "the task was deleted and is being stopped"
                : "the task is \((state ?? task.state).rawValue)",
            next: "see '\(Self.command(showing: name))'; nothing was changed", exit: .negative)
    }

    private func failure(_ verb: String, _ name: QueuedTaskID, _ response: NodeResponse)
        -> APIFailure
    {
        self.context.failure(
            "cannot \(verb) the task '\(name.id)'", response, checkWith: Self.command(showing: name)
        )
    }
}

extension KeyAlert {
    /// Returns the alert of a task, with the command that releases the task if it is held.
    func withRetryHint(for name: QueuedTaskID) -> KeyAlert {
        guard self.kind == .held else { return self }
        var alert = self
        let command = TaskDocument.retryCommand(name.id.text, in: name.queue.text)
        alert.text += "; run it again with '\(command)'"
        return alert
    }

    /// Returns an alert that names no task, with the command that lists the tasks.
    func withListHint(for queue: Key) -> KeyAlert {
        var alert = self
        alert.text +=
            "; see 'holdfast queue list \(shell: queue) --failed'"
        return alert
    }
}

extension KeyRecord {
    fileprivate var queueSpec: JobSpec? { self.kind == .queue ? self.job?.spec : nil }
}

extension QueuedTask {
    var state: TaskDocument.State {
        switch self.phase {
        case .waiting: .pending
        case .assigned(_, let isDeleted): isDeleted ? .deleted : .running
        case .done: .done
        case .failed: .failed
        case .held: .held
        }
    }
}

extension KeyDocumentBuilder {
    /// Describes a queue, with `record` in place of its cached record if that is not `nil`.
    func queue(_ key: Key, _ record: KeyRecord? = nil) -> QueueDocument {
        let record = record ?? self.cache.keys[key]?.record
        let time = self.cache.clusterTime(at: self.now)
        let index = self.cache.tasks[key] ?? TaskIndex()
        var document = QueueDocument(queue: key.text)
        document.pending = index.pendingCount
        document.running = index.busySlotCount
        document.done = index.doneCount
        document.failed = index.failedCount
        document.held = index.heldCount
        if let record, let job = record.job, let policy = job.spec.queue {
            if !self.cache.hasHost(for: job.spec.placement, among: self.candidates) {
                document.note = self.cache.noHostReason(job.spec.placement)
            }
            if let limit = policy.rateLimit {
                document.rateLimit = limit.description
                document.throttledUntil = PermitLog(
                    self.cache.entries[PermitLog.entry(of: key)]?.record
                ).nextPermit(limit, at: time).map { Timestamp.format($0) }
            }
            if let pause = record.pause(at: time) {
                document.paused = true
                document.pausedUntil = pause.until.map { Timestamp.format($0) }
                document.note =
                    "paused\(pause == record.queuePause ? "" : " for maintenance") until \(document.pausedUntil ?? "resumed")"
                    + (pause.note.isEmpty ? "" : ": \(TerminalSanitizer.sanitize(pause.note))")
            }
            if !job.isWanted {
                let pause = document.paused == true ? document.note : nil
                document.note =
                    pause.map { "stopped, and \($0)" } ?? "stopped; use 'holdfast start' to resume"
            }
        } else {
            document.note = "deleted; apply the queue again, or delete its tasks"
        }
        if self.cache.firstUnreadable(inQueue: key) != nil {
            let text = "some of its records need a newer version of Holdfast; see 'holdfast status'"
            document.note = document.note.map { "\($0); \(text)" } ?? text
        }
        let count = index.dependencies.count
        if count > 0 { document.dependent = count }
        if index.isBlocked {
            let text = "\(count) \(count == 1 ? "task is" : "tasks are") blocked by dependencies"
            document.note = document.note.map { "\($0); \(text)" } ?? text
            document.blocked = true
        }
        return document
    }
}
